"""A cluster of node processes on loopback. The processes and their temporary data directories are removed on exit."""

import signal
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing
from http.client import HTTPConnection, HTTPException

from argosy.bench.harness.admin import ClusterAdmin
from argosy.bench.harness.launcher import ARGOSY, Launcher, LoggedProcess
from argosy.bench.harness.processes import free_ports
from argosy.bench.results.errors import BenchFailed
from argosy.node.base.child_process import without_start_variables
from argosy.node.base.errors import NodeError
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.txn.protocol.errors import Unavailable

START_SECONDS_MAX = 90.0  # Nine nodes need 30 s on a slow processor.
POLL_SECONDS = 0.05
SETTLE_POLL_SECONDS = 0.25
STABLE_SECONDS = 5.0  # Longer than a range's cooldown between two moves.
SETTLE_SECONDS_MAX = 90.0
# The split threshold is out of reach, so a benchmark keeps exactly the ranges that it creates.
CLUSTER_SETTINGS = ClusterSettings(replicas=3, split_bytes=1 << 40)


def wait_for[T](
    description: str, probe: Callable[[], T | None], timeout: float = START_SECONDS_MAX, pause: float = POLL_SECONDS
) -> T:
    """Poll `probe` until it returns a truthy value, and return that value. Raises BenchFailed on timeout.

    `NodeError` and `Unavailable` count as a falsy result.
    """
    deadline = time.monotonic() + timeout
    last: object = "no response"
    while time.monotonic() < deadline:
        try:
            result = probe()
            if result:
                return result
            last = result
        except (NodeError, Unavailable) as error:
            last = error
        time.sleep(pause)
    raise BenchFailed(f"timed out after {timeout:.0f} s waiting for {description} (last result: {last})")


def is_healthy(address: str) -> bool:
    """Return whether a server of etcd's API at host:port passes its health check."""
    with closing(HTTPConnection(address, timeout=START_SECONDS_MAX)) as connection:
        try:
            connection.request("GET", "/health")
            return connection.getresponse().status == 200
        except OSError, HTTPException:
            return False


class ProcessCluster(Launcher, ClusterAdmin):
    """Node processes in slots 1 to n. Slot k has the process `processes[k - 1]` and the address `addresses[k - 1]`."""

    def __init__(self, directory: str | None = None) -> None:
        super().__init__(directory)
        self.processes: list[LoggedProcess] = []
        self.addresses: list[str] = []
        self._program: Sequence[str] = ARGOSY
        self._environment: dict[str, str] | None = None  # By default, the nodes inherit that of this process.

    @property
    def pids(self) -> list[int]:
        """The process id of each slot."""
        return [process.pid for process in self.processes]

    def start(self, count: int, settings: ClusterSettings | None = None) -> None:
        """Start `count` nodes, and wait until the placement driver knows all of them and all ranges are healthy."""
        self.add_node()
        wait_for("the first node to respond", lambda: self.request(GetClusterStatus()))
        if settings is not None:
            self.request(SetSettings(settings))
        for _ in range(count - 1):
            self.add_node()
        self.wait_healthy(count)

    def start_settled(
        self, count: int, keys: Sequence[bytes] = (), settings: ClusterSettings = CLUSTER_SETTINGS
    ) -> None:
        """Start `count` nodes, split at `keys`, and wait until leaders and replicas stop moving."""
        self.start(count, settings)
        self.split_at(keys, SETTLE_SECONDS_MAX)
        self.wait_settled(len(keys) + 1)
        self.wait_healthy(count)

    def wait_settled(
        self, ranges: int, timeout: float = SETTLE_SECONDS_MAX, on_move: Callable[[], None] = lambda: None
    ) -> None:
        """Wait until there are `ranges` user ranges, all have leaders, and no leader or replica moves any more."""

        def placements() -> list[tuple[int, object]]:
            return [(each.leader, each.descriptor) for each in self.ranges() if each.descriptor.end > USER_SPACE]

        last, since = placements(), time.monotonic()

        def settled() -> bool:
            nonlocal last, since
            time.sleep(SETTLE_POLL_SECONDS)
            current = placements()
            if current != last:
                last, since = current, time.monotonic()
                on_move()
            stable = ranges == 1 or time.monotonic() - since >= STABLE_SECONDS
            return len(current) == ranges and all(leader for leader, _ in current) and stable

        wait_for("the ranges to stop moving", settled, timeout)

    def leaders(self) -> list[int]:
        """Return the leader's node id for each user range in key order, or 0 where the leader is unknown."""
        return [status.leader for status in self.ranges() if status.descriptor.end > USER_SPACE]

    def busiest_leader(self, start: bytes = USER_SPACE) -> int:
        """Wait for a known leader, and return the id of the node that leads the most ranges from `start` on."""

        def count() -> Counter[int]:
            return Counter(each.leader for each in self.ranges() if each.leader and each.descriptor.end > start)

        return wait_for("a known leader", count).most_common(1)[0][0]

    def add_node(self, *extra_args: str) -> int:
        """Start another node process that joins the cluster, with more options of `argosy start`. Returns its slot."""
        address = f"127.0.0.1:{free_ports(1)[0]}"
        join = ["--join", ",".join(self.live_addresses())] if self.addresses else []
        self.addresses.append(address)
        self.processes.append(self._spawn(len(self.addresses), [*join, *extra_args]))
        return len(self.addresses)

    def _spawn(self, slot: int, extra_args: list[str]) -> LoggedProcess:
        options = ["--data", self.directory / f"n{slot}", "--listen", self.addresses[slot - 1], *extra_args]
        environment = self._environment or without_start_variables()
        return self.launch(f"n{slot}", *self._program, "start", *options, env=environment)

    def restart(self, slot: int, *extra_args: str) -> None:
        """Restart a killed node on its data directory. `extra_args` are options of `argosy start`."""
        self.processes[slot - 1] = self._spawn(slot, list(extra_args))

    def kill(self, slot: int) -> None:
        """Kill a node with SIGKILL, and wait for its process to exit."""
        self.processes[slot - 1].stop(signal.SIGKILL)

    def live_addresses(self) -> list[str]:
        """Return the addresses of the nodes whose processes are running."""
        running = zip(self.addresses, self.processes, strict=False)
        return [address for address, process in running if process.poll() is None]

    def address(self) -> str:
        """Return the comma-separated addresses of all running nodes. Raises BenchFailed if there are none."""
        addresses = self.live_addresses()
        if not addresses:
            raise self._exit_error("all node processes have exited")
        return ",".join(addresses)

    def wait_healthy(self, nodes: int, timeout: float = START_SECONDS_MAX) -> None:
        """Wait until the cluster has `nodes` nodes and every range is fully replicated on live nodes."""

        def healthy() -> bool:
            if len(self.live_addresses()) < nodes:
                raise self._exit_error(
                    f"expected {nodes} healthy nodes, but only {len(self.live_addresses())} processes are running"
                )
            status = self.request(GetClusterStatus())
            voters = (min(nodes, status.settings.replicas) - 1) // 2 * 2 + 1  # Groups have an odd number of voters.
            replicated = all(
                sum(replica.is_voter for replica in each.descriptor.replicas) >= voters for each in self.ranges()
            )
            # The fault tolerance also covers the placement driver's own group.
            safe = status.healthy and status.fault_tolerance >= (voters - 1) // 2
            return bool(replicated and safe and status.nodes >= nodes and not status.active_operators)

        wait_for(f"{nodes} healthy nodes", healthy, timeout)

    def slot_of(self, node: int) -> int:
        """Return the slot of the process that runs the node with this id."""
        address = next(each.address for each in self.nodes() if each.node == node)
        return self.addresses.index(address) + 1

    def _exit_error(self, summary: str) -> BenchFailed:
        exits = [process.describe() for process in self.processes if process.poll() is not None]
        return BenchFailed("\n".join([summary, *exits]))


class GatewayCluster(ProcessCluster):
    """A cluster whose node in slot k serves a gateway's protocol on `ports[k]`, also after a restart."""

    listen_option: str

    def __init__(self) -> None:
        super().__init__()
        self.ports: dict[int, int] = {}

    @property
    def endpoints(self) -> list[str]:
        """The host:port of each gateway."""
        return [f"127.0.0.1:{port}" for port in self.ports.values()]

    def _spawn(self, slot: int, extra_args: list[str]) -> LoggedProcess:
        port = self.ports.setdefault(slot, free_ports(1)[0])
        return super()._spawn(slot, [*extra_args, f"{self.listen_option}=127.0.0.1:{port}"])


class EtcdGatewayCluster(GatewayCluster):
    """A cluster that serves etcd's API."""

    listen_option = "--etcd-listen"

    def start(self, count: int, settings: ClusterSettings | None = None) -> None:
        """Start the nodes, and also wait until their gateways serve."""
        super().start(count, settings)
        wait_for("the gateways to serve", lambda: all(map(is_healthy, self.endpoints)))
