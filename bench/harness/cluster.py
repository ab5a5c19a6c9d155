"""A cluster of real node processes on loopback, in directories of its own.

Owns the processes and their directories, both gone at the end. Does not own load (bench/harness/load_generator.py).
Read next: bench/harness/processes.py.
"""

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, TypeVar

from argosy.bench.harness.processes import free_ports, kill_and_clean_up
from argosy.bench.results.errors import BenchFailed
from argosy.cli.support.admin_client import AdminSession, list_ranges
from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.base.errors import NodeError
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus, ListNodes, NodeStatus, RangeStatus
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.runtime import remote
from argosy.txn.protocol.errors import Unavailable

START_SECONDS_MAX = 90.0  # nine nodes need thirty where a processor is slow
POLL_SECONDS = 0.05
BACKOFF_SECONDS_MAX = 2.0  # between two orders of the same split
REQUEST_TIMEOUT_SECONDS = 10.0
LOG_TAIL_LINES = 40  # of each node, shown when a measurement fails
CONCURRENT_SPLITS = 64
SETTLE_POLL_SECONDS = 0.25
STABLE_SECONDS = 5.0  # longer than a range rests between two moves
SETTLE_SECONDS_MAX = 90.0
RULES = ClusterSettings(replicas=3, split_bytes=1 << 40)  # the ranges of a measurement are those asked for, and stay so
T = TypeVar("T")


def wait_for(description: str, probe: Callable[[], T | None], timeout: float = START_SECONDS_MAX) -> T:
    """Ask until there is an answer that is true; what is refused or out of reach counts as no answer."""
    deadline = time.monotonic() + timeout
    last: object = "no answer"
    while time.monotonic() < deadline:
        try:
            result = probe()
            if result:
                return result
            last = result
        except (NodeError, Unavailable) as error:
            last = error
        time.sleep(POLL_SECONDS)
    raise BenchFailed(f"{description}: not within {timeout:.0f} s; last: {last}")


class ProcessCluster:
    """Node processes 1 … n, of which node k is `processes[k - 1]`; `addresses` likewise."""

    def __init__(self, directory: str | None = None) -> None:
        base = directory or os.environ.get("ARGOSY_BENCH_DIR")
        self.directory = Path(tempfile.mkdtemp(prefix="argosy-", dir=base))
        self.processes: list[subprocess.Popen[bytes]] = []
        self.addresses: list[str] = []

    def __enter__(self) -> "ProcessCluster":
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        if isinstance(error, Exception):  # not Ctrl-C
            self._print_logs()
        kill_and_clean_up(self.processes, self.directory)

    def start(self, count: int, rules: ClusterSettings | None = None) -> None:
        """Bring up that many nodes, and wait until group 0 knows all of them and all ranges are healthy."""
        self.add_node()
        wait_for("the first node answers", lambda: self.request(GetClusterStatus()))
        if rules is not None:
            self.request(SetSettings(rules))
        for _ in range(count - 1):
            self.add_node()
        self.wait_healthy(count)

    def start_settled(self, count: int, keys: Sequence[bytes] = (), rules: ClusterSettings = RULES) -> None:
        """Bring up that many nodes with ranges that begin at these keys, and wait until leaders move no more."""
        self.start(count, rules)
        self.split_at(keys, SETTLE_SECONDS_MAX)
        self.wait_settled(len(keys) + 1)
        self.wait_healthy(count)

    def wait_settled(self, ranges: int) -> None:
        """Wait until so many ranges of user keys have leaders, and neither these nor replicas move any more."""

        def placed() -> list[tuple[int, object]]:
            return [(found.leader, found.descriptor) for found in self.ranges() if found.descriptor.end > USER_SPACE]

        last, since = placed(), time.monotonic()

        def settled() -> bool:
            nonlocal last, since
            time.sleep(SETTLE_POLL_SECONDS)
            found = placed()
            if found != last:
                last, since = found, time.monotonic()
            stable = ranges == 1 or time.monotonic() - since >= STABLE_SECONDS
            return len(found) == ranges and all(leader for leader, _ in found) and stable

        wait_for("ranges that stay where they are", settled, SETTLE_SECONDS_MAX)

    def leaders(self) -> list[int]:
        """The node that leads each range of user keys, in key order; 0 where nobody has said so."""
        return [found.leader for found in self.ranges() if found.descriptor.end > USER_SPACE]

    def add_node(self) -> int:
        """Start one more node process, which joins the first node's cluster; returns its place, from 1."""
        address = f"127.0.0.1:{free_ports(1)[0]}"
        join = ["--join", ",".join(self.live_addresses())] if self.addresses else []
        self.addresses.append(address)
        self.processes.append(self._spawn(len(self.addresses), join))
        return len(self.addresses)

    def _spawn(self, slot: int, extra_args: list[str]) -> "subprocess.Popen[bytes]":
        command = [sys.executable, "-m", "argosy.cli", "start", "--data", str(self.directory / f"n{slot}")]
        command += ["--listen", self.addresses[slot - 1], *extra_args]
        with open(self.directory / f"n{slot}.log", "ab") as log:
            return subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def restart(self, slot: int, *extra_args: str) -> None:
        """Start a node that was killed again, on its directory; `extra` are options of `argosy start`."""
        self.processes[slot - 1] = self._spawn(slot, list(extra_args))

    def kill(self, slot: int) -> None:
        """SIGKILL a node, as a power cut would end it."""
        process = self.processes[slot - 1]
        process.send_signal(signal.SIGKILL)
        process.wait()

    def live_addresses(self) -> list[str]:
        """Addresses of the nodes whose processes run."""
        running = zip(self.addresses, self.processes, strict=False)
        return [address for address, process in running if process.poll() is None]

    def address(self) -> str:
        """All living nodes' addresses, as a client takes them. Raises BenchFailed if there are none."""
        living = self.live_addresses()
        if not living:
            raise BenchFailed("every node's process has ended")
        return ",".join(living)

    def request(self, message: Any) -> Any:
        """Group 0's answer to a message. Raises `Unavailable`, or BenchFailed if it was refused."""
        with remote.admin_client(self.address(), None) as control:
            reply = control(message)
        if isinstance(reply, Refused):
            raise BenchFailed(f"{message}: {reply.reason}")
        return reply

    def wait_healthy(self, nodes: int, timeout: float = START_SECONDS_MAX) -> None:
        """Wait until so many nodes are known and every range has its replicas, alive."""

        def healthy() -> bool:
            if len(self.live_addresses()) < nodes:
                raise BenchFailed(
                    f"{nodes} nodes are to be healthy, but only {len(self.live_addresses())} processes run"
                )
            status = self.request(GetClusterStatus())
            voters = (min(nodes, status.settings.replicas) - 1) // 2 * 2 + 1  # an odd number, as groups have it
            whole = all(sum(each.is_voter for each in found.descriptor.replicas) >= voters for found in self.ranges())
            safe = status.healthy and status.fault_tolerance >= (voters - 1) // 2  # group 0 counts too
            return bool(whole and safe and status.nodes >= nodes and not status.active_operators)

        wait_for(f"{nodes} healthy nodes", healthy, timeout)

    def nodes(self) -> tuple[NodeStatus, ...]:
        """Every node as group 0 sees it."""
        found: tuple[NodeStatus, ...] = self.request(ListNodes()).nodes
        return found

    def ranges(self) -> list[RangeStatus]:
        """Every range in key order."""
        return list_ranges(AdminSession(self.address(), None, as_json=False).request)

    def slot_of(self, node: int) -> int:
        """Which process a node id is."""
        address = next(each.address for each in self.nodes() if each.node == node)
        return self.addresses.index(address) + 1

    def split_at(
        self,
        keys: Sequence[bytes],
        timeout: float = START_SECONDS_MAX,
        progress: Callable[[int], None] = lambda done: None,
        key_space: bytes = USER_SPACE,
    ) -> None:
        """Split so that a range begins at each of these keys of a space, in rounds that halve: all splits of a round
        meet different ranges, and go on at once. `tell` hears how many are done."""
        done = 0
        with remote.open_connection(self.address(), None) as (connection, driver):

            def split_all(left: Iterator[bytes]) -> Coro[None]:
                nonlocal done
                for key in left:
                    yield from split(key)
                    done += 1
                    progress(done)

            def split(key: bytes) -> Coro[None]:
                reply: Any = None
                pause = POLL_SECONDS
                while not isinstance(reply, Done):
                    if connection.clock.now() > deadline:
                        raise BenchFailed(f"no split at {key!r} within {timeout:.0f} s; last: {reply}")
                    reply = yield from connection.core.router.call_pd(
                        AdminSplit(key_space + key), REQUEST_TIMEOUT_SECONDS
                    )
                    if not isinstance(reply, Done):
                        yield Sleep(pause)  # the range rests from another change, or the nodes are busy
                        pause = min(2 * pause, BACKOFF_SECONDS_MAX)

            def everything() -> Coro[None]:
                for level in _bisection_levels(keys):
                    left = iter(level)
                    yield from Gather(tuple(split_all(left) for _ in range(min(len(level), CONCURRENT_SPLITS))))

            deadline = connection.clock.now() + timeout
            driver.run(everything())

    def _print_logs(self) -> None:
        for path in sorted(self.directory.glob("*.log")):
            tail = path.read_text(errors="replace").splitlines()[-LOG_TAIL_LINES:]
            if tail:
                print(f"--- {path.name}", *tail, sep="\n", file=sys.stderr)


def _bisection_levels(keys: Sequence[bytes]) -> list[list[bytes]]:
    """The keys so that halves come first, each level between those before it."""
    levels, spans = [], [(0, len(keys))]
    while spans:
        level, deeper = [], []
        for first, last in spans:
            if first < last:
                middle = (first + last) // 2
                level.append(keys[middle])
                deeper += [(first, middle), (middle + 1, last)]
        levels.append(level)
        spans = deeper
    return levels
