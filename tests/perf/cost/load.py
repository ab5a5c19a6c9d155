"""The work of an operation on simulated nodes under load, where operations share steps, frames and entries."""

from collections import Counter
from collections.abc import Callable
from functools import partial
from random import Random
from typing import NamedTuple

from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.keys import expected_value
from argosy.bench.workloads.spread import KEYS_PER_RANGE, KeyLayout, Transfers
from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import MIN_KEY, USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus, ListRanges, MoveLeader
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.testing.sim.builder import SimClient
from argosy.testing.sim.membership import MembershipAdmin
from tests.perf.cost.calls import count_calls
from tests.perf.cost.meter import SEED, start_cluster

NODES = 3
CLIENTS = 64
RANGES_PER_NODE = 16
# These are simulated times.
REST_SECONDS = 7.0  # longer than the pause between two moves of a range
POLL_SECONDS = 0.5
REQUEST_SECONDS = 10.0
WAIT_SECONDS_MAX = 600.0


class LoadCost(NamedTuple):
    """The mean work of one operation. `frames` and `socket_writes` include the client's; the rest are the nodes'."""

    client_calls: int
    node_calls: int
    frames: float
    socket_writes: float
    syncs: float
    steps: float


class LoadMeter:
    """A cluster whose nodes lead `ranges` ranges in turn. It measures one load, of `clients` loops in one process."""

    warm_up_seconds = 0.3  # in which the nodes notice that they are saturated
    measured_seconds = 0.1  # one interval of Raft's heartbeats, so that their share is right

    def __init__(self, ranges: int, nodes: int = NODES, clients: int = CLIENTS) -> None:
        self._nodes = nodes
        self._clients = clients
        self._cluster = start_cluster(ClusterSettings(merge_bytes=0))
        self._client = SimClient(self._cluster.world, "client", [self._cluster.nodes[0].address])
        self._router = self._client.client.router
        self._database = self._client.open_core()
        self._layout = KeyLayout(ranges)
        self._rng = Random(SEED)
        self._completed = 0
        self._run(self._join_nodes())
        self._run(self._split(self._layout.split_keys()))
        self._run(self._place_leaders())

    def measure_puts(self) -> LoadCost:
        """Measure puts. Each client keeps to one range, as in `argosy bench kv`."""
        keys = self._layout.keys()

        def put(part: int) -> Coro[object]:
            key = keys[part * KEYS_PER_RANGE + self._rng.randrange(KEYS_PER_RANGE)]
            return self._database.put(key, expected_value(key))

        return self._measure([partial(put, number % self._layout.ranges) for number in range(self._clients)])

    def measure_transfers(self) -> LoadCost:
        """Measure transfers between accounts in different ranges."""
        workload = Transfers(self._layout, self._rng)
        self._run(self._database.bulk_load(workload.initial_rows()))
        return self._measure([partial(workload.step, self._database)] * self._clients)

    def _measure(self, operations: list[Callable[[], Coro[object]]]) -> LoadCost:
        for operation in operations:
            self._client.spawn(self._repeat(operation))
        self._cluster.world.run(self.warm_up_seconds)
        self._completed = 0
        before = self._count_work()
        with count_calls() as calls:
            self._cluster.world.run(self.measured_seconds)
        work = self._count_work() - before
        return LoadCost(
            client_calls=round(calls["client"] / self._completed),
            node_calls=round(calls["node"] / self._completed),
            **{name: round(work[name] / self._completed, 2) for name in before},
        )

    def _count_work(self) -> Counter[str]:
        network = self._cluster.world.network
        return Counter(
            frames=network.frames_sent,
            socket_writes=network.socket_writes,
            syncs=sum(node.log_store.sync_count for node in self._cluster.nodes),
            steps=sum(node.stepper.steps for node in self._cluster.nodes),
        )

    def _repeat(self, operation: Callable[[], Coro[object]]) -> Coro[None]:
        while True:
            yield from operation()
            self._completed += 1

    def _run(self, coroutine: Coro[object]) -> None:
        results: list[object] = []
        self._client.spawn(coroutine, results.append)
        self._run_until(lambda: bool(results))

    def _run_until(self, condition: Callable[[], bool]) -> None:
        if not self._cluster.world.run(WAIT_SECONDS_MAX, condition):
            raise BenchFailed(f"the cluster was not ready within {WAIT_SECONDS_MAX:g} simulated seconds")

    def _join_nodes(self) -> Coro[None]:
        """Add the other nodes, and wait until they hold replicas of every group."""
        membership = MembershipAdmin(self._cluster, self._client.spawn, self._router, allow_eager=False)
        for _ in range(self._nodes - 1):
            yield from membership.join(self._cluster.add_node())
        while True:
            yield Sleep(POLL_SECONDS)
            status = yield from self._router.call_pd(GetClusterStatus(), REQUEST_SECONDS)
            if status is not None and status.fault_tolerance:
                return

    def _split(self, keys: list[bytes], key_space: bytes = USER_SPACE) -> Coro[None]:
        """Split at the middle key, and then in both halves at once."""
        if keys:
            middle = len(keys) // 2
            yield from self._request(AdminSplit(key_space + keys[middle]))
            yield from Gather((self._split(keys[:middle], key_space), self._split(keys[middle + 1 :], key_space)))

    def _request(self, request: AdminSplit | MoveLeader) -> Coro[None]:
        while (yield from self._router.call_pd(request, REQUEST_SECONDS)) != Done():
            yield Sleep(POLL_SECONDS)

    def _place_leaders(self) -> Coro[None]:
        """Deal out the leaders from the last node on, because the first one leads the placement driver."""
        while True:
            yield Sleep(POLL_SECONDS)
            listing = yield from self._router.call_pd(ListRanges(MIN_KEY, self._layout.ranges), REQUEST_SECONDS)
            if listing is None or len(listing.ranges) < self._layout.ranges:
                continue
            moves = [
                MoveLeader(each.descriptor.group_id, node)
                for position, each in enumerate(listing.ranges)
                if each.leader != (node := self._nodes - position % self._nodes)
            ]
            if not moves:
                return
            yield from Gather(tuple(self._router.call_pd(each, REQUEST_SECONDS) for each in moves))


class SpreadMeter(LoadMeter):
    """A cluster that places RANGES_PER_NODE ranges for each node by itself, and has a client for each range."""

    warm_up_seconds = 0.5  # The nodes also have to choose their first followers.
    measured_seconds = 0.2  # one interval of support messages

    def __init__(self, nodes: int) -> None:
        super().__init__(ranges=nodes * RANGES_PER_NODE, nodes=nodes, clients=nodes * RANGES_PER_NODE)

    def _place_leaders(self) -> Coro[None]:
        """Wait until the scheduler has come to rest."""
        previous = None
        while previous != (placement := self._placement()):
            previous = placement
            yield Sleep(REST_SECONDS)

    def _placement(self) -> list[dict[int, int]]:
        """Return each node's groups with their leaders."""
        nodes = [node.store.replicas.by_group for node in self._cluster.nodes]
        return [{group_id: replica.raft.leader for group_id, replica in each.items()} for each in nodes]
