"""Kills the placement driver's leader, and then a second member, while one client repeats each kind of operation.

The only range is first moved to the three nodes without the placement driver, so every pause is due to the control
plane.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import pairwise

from argosy.bench.harness.cluster import CLUSTER_SETTINGS, START_SECONDS_MAX, ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.workloads.transfers import INITIAL_BALANCE, transfer
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveReplica
from argosy.ranges.placement.protocol.messages import SetPdVoters
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

NODES = 6
INTERVAL_SECONDS = 0.05
STALENESS_SECONDS = 60
VALUE = b"%d" % INITIAL_BALANCE


@dataclass(slots=True)
class Probe:
    """An operation that is repeated throughout, and the times at which it has succeeded."""

    name: str
    operation: Callable[[], Coro[object]]
    successes: list[float] = field(default_factory=list)
    failed: int = 0


def run(seconds: float, progress: ProgressFn) -> list[ResultRow]:
    """Return a row for each kind of operation. Each phase lasts at least `seconds`."""
    progress(f"planes: starting {NODES} nodes for the outages")
    with ProcessCluster() as cluster:
        cluster.start(NODES, CLUSTER_SETTINGS)
        outages = Outages(cluster, seconds, progress)
        cluster.run(outages.run)
    return outages.rows()


def longest_pause(successes: Sequence[float], begin: float, end: float) -> float:
    """Return the longest time without a success between `begin` and `end`."""
    times = [begin, *(each for each in successes if begin < each < end), end]
    return round(max(later - earlier for earlier, later in pairwise(times)), 2)


class Outages:
    """One run of the faults and the probes. Times are in seconds since the probes began."""

    def __init__(self, cluster: ProcessCluster, seconds: float, progress: ProgressFn) -> None:
        self._cluster = cluster
        self._seconds = seconds
        self._progress = progress
        self._slots = {each.node: cluster.addresses.index(each.address) + 1 for each in cluster.nodes()}
        self._probes: list[Probe] = []
        self._events: dict[str, float] = {}
        self._started = 0.0

    def run(self, database: KvDatabase) -> Coro[None]:
        """Run the faults beside the probes."""
        yield from move_range_apart(database, set(self._slots))
        yield from database.bulk_load((key, VALUE) for key in (b"a", b"b", b"constant"))
        snapshot = yield from database.snapshot()
        self._probes = [
            Probe("put", partial(database.put, b"written", VALUE)),
            Probe("get", partial(database.get, b"constant")),
            Probe("transaction", partial(database.run, partial(transfer, b"a", b"b"))),
            Probe("scan in an open snapshot", partial(_scan, snapshot)),
            Probe("scan in a new stale snapshot", partial(_scan_stale, database)),
        ]
        self._started = time.monotonic()
        yield from Gather((self._cause_faults(database), *map(self._repeat, self._probes)))

    def rows(self) -> list[ResultRow]:
        """Return the result of each probe."""
        events = self._events
        return [
            {
                "peer": "argosy",
                "operation": "planes-outage",
                "shape": {"nodes": NODES, "probe": each.name},
                "leader_pause_seconds": longest_pause(each.successes, events["leader lost"], events["quorum lost"]),
                "quorum_pause_seconds": longest_pause(each.successes, events["quorum lost"], events["end"]),
                "failed": each.failed,
                "timeline": {"events": events, "successes": each.successes},
            }
            for each in self._probes
        ]

    def _now(self) -> float:
        return round(time.monotonic() - self._started, 2)

    def _repeat(self, probe: Probe) -> Coro[None]:
        while "end" not in self._events:
            try:
                yield from probe.operation()
                probe.successes.append(self._now())
            except Aborted, OutcomeUnknown, Unavailable:
                probe.failed += 1
            yield Sleep(INTERVAL_SECONDS)

    def _cause_faults(self, database: KvDatabase) -> Coro[None]:
        try:
            yield from self._wait_for_probes()
            yield from self._kill_leader(database, "leader lost")
            yield from self._wait_for_probes()
            slot = yield from self._kill_leader(database, "quorum lost")
            yield Sleep(self._seconds)
            self._cluster.restart(slot)
            self._events["member restarted"] = self._now()
            yield from self._wait_for_probes()
        finally:
            self._events["end"] = self._now()

    def _kill_leader(self, database: KvDatabase, event: str) -> Coro[int]:
        """Kill the placement driver's leader, and return its slot."""
        if not (yield from database.router.get_timestamps(timeout=START_SECONDS_MAX)):
            raise BenchFailed("the placement driver has no leader")
        slot = self._slots[database.router.range_cache.leaders[PD_GROUP_ID]]
        self._cluster.kill(slot)
        self._events[event] = self._now()
        self._progress(f"planes: {event}")
        return slot

    def _wait_for_probes(self) -> Coro[None]:
        """Let one phase pass, and then wait for a success of every probe."""
        yield Sleep(self._seconds)
        since = self._now()
        while waiting := [each.name for each in self._probes if not each.successes or each.successes[-1] < since]:
            if self._now() - since > START_SECONDS_MAX:
                raise BenchFailed(f"the operation '{waiting[0]}' did not succeed for {START_SECONDS_MAX:.0f} s")
            yield Sleep(INTERVAL_SECONDS)


def move_range_apart(database: KvDatabase, nodes: set[int]) -> Coro[None]:
    """Give the placement driver three of the six `nodes`, and move the only range to the others."""
    router = database.router
    yield from router.call_pd(SetPdVoters(3), START_SECONDS_MAX)
    deadline = router.now() + START_SECONDS_MAX
    while router.now() < deadline:
        descriptor = yield from router.locate(USER_SPACE, START_SECONDS_MAX)
        if descriptor is None:
            break
        holders = {each.node for each in descriptor.replicas}
        wanted = nodes.difference(router.range_cache.pd_nodes)
        if holders == wanted:
            return
        if holders - wanted and len(wanted) == len(holders):
            move = MoveReplica(descriptor.group_id, min(holders - wanted), min(wanted - holders))
            yield from router.call_pd(move, START_SECONDS_MAX)  # It is refused during the range's cooldown.
        yield Sleep(INTERVAL_SECONDS)
    raise BenchFailed("the range did not leave the nodes of the placement driver")


def _scan(snapshot: KvTransaction) -> Coro[None]:
    """Read a row by a scan, which unlike a get is never answered from the transaction's own cache."""
    rows = yield from snapshot.scan(b"c", b"d")
    if rows != [(b"constant", VALUE)]:
        raise BenchFailed(f"a snapshot returned the wrong rows: {rows}")


def _scan_stale(database: KvDatabase) -> Coro[None]:
    snapshot = yield from database.snapshot(staleness=STALENESS_SECONDS)
    yield from _scan(snapshot)
