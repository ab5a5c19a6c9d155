"""The calls of an operation on three simulated nodes under load, where operations share steps, frames and entries."""

from collections.abc import Callable
from functools import partial
from random import Random
from typing import NamedTuple

from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.cost.calls import count_calls
from argosy.bench.scenarios.cost.meter import SEED, start_cluster
from argosy.bench.workloads.keys import expected_value
from argosy.bench.workloads.spread import KEYS_PER_RANGE, KeyLayout, Transfers
from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import MIN_KEY, USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus, ListRanges, MoveLeader
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.testing.faults.membership import MembershipAdmin
from argosy.testing.runner.simulation import SimClient

NODES = 3
CLIENTS = 64
WARM_UP_OPERATIONS = 5 * CLIENTS
# These are simulated times.
MEASURED_SECONDS = 0.1  # one interval of Raft's heartbeats, so that their share is right
POLL_SECONDS = 0.5
REQUEST_SECONDS = 10.0
WAIT_SECONDS_MAX = 120.0


class LoadCost(NamedTuple):
    """The mean calls of one operation: in the client, and in all nodes together."""

    client_calls: int
    node_calls: int


class LoadMeter:
    """A cluster whose nodes lead `ranges` ranges in turn. It measures one load, of CLIENTS loops in one process."""

    def __init__(self, ranges: int) -> None:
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

        return self._measure([partial(put, number % self._layout.ranges) for number in range(CLIENTS)])

    def measure_transfers(self) -> LoadCost:
        """Measure transfers between accounts in different ranges."""
        workload = Transfers(self._layout, self._rng)
        self._run(self._database.bulk_load(workload.initial_rows()))
        return self._measure([partial(workload.step, self._database)] * CLIENTS)

    def _measure(self, operations: list[Callable[[], Coro[object]]]) -> LoadCost:
        for operation in operations:
            self._client.spawn(self._repeat(operation))
        self._run_until(lambda: self._completed >= WARM_UP_OPERATIONS)
        self._completed = 0
        with count_calls() as calls:
            self._cluster.world.run(MEASURED_SECONDS)
        return LoadCost(
            client_calls=round(calls["client"] / self._completed), node_calls=round(calls["node"] / self._completed)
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
        for _ in range(NODES - 1):
            yield from membership.join(self._cluster.add_node())
        while True:
            yield Sleep(POLL_SECONDS)
            status = yield from self._router.call_pd(GetClusterStatus(), REQUEST_SECONDS)
            if status is not None and status.fault_tolerance:
                return

    def _split(self, keys: list[bytes]) -> Coro[None]:
        """Split at the middle key, and then in both halves at once."""
        if keys:
            middle = len(keys) // 2
            request = AdminSplit(USER_SPACE + keys[middle])
            while (yield from self._router.call_pd(request, REQUEST_SECONDS)) != Done():
                yield Sleep(POLL_SECONDS)
            yield from Gather((self._split(keys[:middle]), self._split(keys[middle + 1 :])))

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
                if each.leader != (node := NODES - position % NODES)
            ]
            if not moves:
                return
            yield from Gather(tuple(self._router.call_pd(each, REQUEST_SECONDS) for each in moves))
