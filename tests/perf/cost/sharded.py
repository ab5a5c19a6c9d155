"""The work and the sequential round trips of one client's operations, when each table and index has its own range."""

from collections.abc import Callable
from itertools import permutations
from typing import NamedTuple
from unittest.mock import patch

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import COORDINATION_SPACE, MIN_KEY, SQL_SPACE, USER_SPACE
from argosy.ranges.base.sql_layout import CATALOG_END, id_end
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.scheduler import policy
from argosy.testing.sim.network import Slowdown
from tests.perf.cost.calls import count_calls
from tests.perf.cost.load import POLL_SECONDS, REQUEST_SECONDS, REST_SECONDS, LoadMeter
from tests.perf.cost.operations import Operations

USER_SPLITS = (b"", b"account/1", b"b")  # A transfer has one account on each side of the second.
WARM_UP_RUN = 2  # Each run resolves the intents of the one before it (rule X7), so that work is counted.
COUNTED_RUNS = range(3, 8)
TIMED_RUNS = range(8, 11)
# These are simulated times.
ROUND_TRIP_SECONDS = 0.02
RESOLVE_SECONDS = 0.015  # for the work that follows a reply


class ShardedCost(NamedTuple):
    """The work of one operation on all nodes. `round_trips` are those in sequence until the client has its answer."""

    client_calls: int
    node_calls: int
    log_entries: int
    round_trips: int


class ShardedMeter(LoadMeter):
    """Three nodes, and the `database` of their client."""

    def __init__(self) -> None:
        super().__init__(ranges=1)
        self.database = self._database
        self._replicas = self._cluster.nodes[0].store.replicas.by_group

    def measure_all(self, operations: Operations) -> dict[str, ShardedCost]:
        """Load and shard the data, and measure each operation."""
        with patch.object(policy, "LEADER_RULES", ()):  # The scheduler would move leaders back to the first node.
            self._run(operations.load())
            for operation in operations.by_name.values():
                self._run(operation(1))
            self._run(self._shard())
            return {name: self._measure_one(operation) for name, operation in operations.by_name.items()}

    def _shard(self) -> Coro[None]:
        """Split at each table and index with rows. As in a large cluster, the timestamp oracle's node leads none."""
        rows = yield from self.database.with_keyspace(SQL_SPACE).scan(CATALOG_END)
        indexes = {SQL_SPACE + key[: id_end(key, id_end(key))] for key, _ in rows}
        keys = [*(USER_SPACE + each for each in USER_SPLITS), SQL_SPACE, *sorted(indexes), COORDINATION_SPACE]
        yield from self._split(keys, key_space=b"")
        for position, key in enumerate([MIN_KEY, *keys]):
            descriptor = yield from self._router.locate(key, REQUEST_SECONDS)
            assert descriptor is not None and descriptor.start == key, "the range has been split off"
            yield from self._request(MoveLeader(descriptor.group_id, 2 + position % 2))
        yield Sleep(REST_SECONDS)

    def _measure_one(self, operation: Callable[[int], Coro[object]]) -> ShardedCost:
        """Return the least counts of several runs, which leaves out periodic work and cold caches."""
        world = self._cluster.world
        samples = []
        self._run(operation(WARM_UP_RUN))
        world.run(RESOLVE_SECONDS)
        for number in COUNTED_RUNS:
            entries = self._count_log_entries()
            with count_calls() as calls:
                self._run(operation(number))
                world.run(RESOLVE_SECONDS)
            samples.append((calls["client"], calls["node"], self._count_log_entries() - entries))
        paths = permutations([*self._cluster.process_names(), self._client.name], 2)
        world.network.slowdowns.update({path: Slowdown(0.0, extra_seconds=ROUND_TRIP_SECONDS / 2) for path in paths})
        seconds = min(self._time(operation(number)) for number in TIMED_RUNS)
        world.network.heal()
        client_calls, node_calls, entries = map(min, zip(*samples, strict=True))
        return ShardedCost(client_calls, node_calls, entries, int(seconds / ROUND_TRIP_SECONDS))

    def _time(self, operation: Coro[object]) -> float:
        started_at = self._cluster.world.now
        self._run(operation)
        seconds = self._cluster.world.now - started_at
        self._cluster.world.run(POLL_SECONDS)
        return seconds

    def _count_log_entries(self) -> int:
        return sum(each.raft.log.last_index for group_id, each in self._replicas.items() if group_id != PD_GROUP_ID)
