"""The `sets` workload: each element is its own key, added to one or two sets at once and read by scans.

Every add inserts a row between existing ones, so a scan that misses a phantom loses an element. A set that has grown
large is replaced by a new one.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import Row
from tests.simulator.checkers.sets_counters import SetAdd, SetChecker, SetRead

SETS = 4
ELEMENTS_MAX = 100  # approximate size at which a set is replaced
# An element's position in the key is random, so that adjacent keys are written at different times.
POSITION_DIGITS = 4
POSITIONS = 10**POSITION_DIGITS


class SetWorkload(Workload):
    """Adds and scans of sets. A key has the set's name, a position and the element: `set-2-000/0042-17`."""

    name = "sets"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self._current_sets = [b"set-%d-000" % slot for slot in range(SETS)]
        self._all_sets = set(self._current_sets)
        self.keys = [b"%s/%d" % (name, half) for name in self._current_sets for half in (0, 5)]
        self._checker = SetChecker()

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Add an element, or read a set."""
        roll = self.rng.random()
        slot = self.rng.randrange(SETS)
        if roll < 0.45:
            yield from self._add(client, database, [slot])
        elif roll < 0.7:
            yield from self._add(client, database, [slot, (slot + 1) % SETS])
        else:
            name = self._current_sets[slot]
            op_fields, rows = yield from self.run_operation(
                client, self.random_scan(database, name + b"/", name + b"0")
            )
            self._checker.record(SetRead(*op_fields, name, _decode_elements(rows or [])))
            if rows and len(rows) > ELEMENTS_MAX and self._current_sets[slot] == name:
                self._current_sets[slot] = b"%s%03d" % (name[:-3], int(name[-3:]) + 1)
                self._all_sets.add(self._current_sets[slot])

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read every set that was ever written."""
        op_fields, rows = yield from self.retry_until_ok(lambda: self.random_scan(database, b"set-", b"set~"))
        rows_by_set: dict[bytes, list[Row]] = {name: [] for name in sorted(self._all_sets)}
        for key, value in rows:
            rows_by_set[key.partition(b"/")[0]].append((key, value))
        for name, set_rows in rows_by_set.items():
            self._checker.record(SetRead(*op_fields, name, _decode_elements(set_rows)))

    def check(self) -> None:
        """Check that no element was lost, or read without having been added."""
        self._checker.check()

    def _add(self, client: int, database: KvDatabase, slots: list[int]) -> Coro[None]:
        """Add an element to one set with a put, or to several with a write-only transaction."""
        element = self.next_unique_id()
        names = [self._current_sets[slot] for slot in slots]
        keys = [b"%s/%0*d-%d" % (name, POSITION_DIGITS, self.rng.randrange(POSITIONS), element) for name in names]

        def add_in_transaction() -> Coro[int]:
            transaction = database.begin()
            for key in keys:
                transaction.put(key, b"")
            return (yield from transaction.commit())

        op_fields, _ = yield from self.run_operation(
            client, add_in_transaction() if len(keys) > 1 else database.put(keys[0], b"")
        )
        for name in names:
            self._checker.record(SetAdd(*op_fields, name, element))


def _decode_elements(rows: list[Row]) -> frozenset[int]:
    return frozenset(int(key.rpartition(b"-")[2]) for key, _ in rows)
