"""The `registers` workload: every kind of operation on single keys, each of which must be linearizable.

Registers come in pairs with no possible key between them, so a split at the second key separates adjacent keys.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.config import LARGE_MESSAGE_BYTES
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import READ_BYTES_MAX, VALUE_BYTES_MAX
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.workloads.base import OperationFields, Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from tests.simulator.checkers.linearizability import LinearizabilityChecker, RegisterOp

PAIRS = 3
LARGE_VALUE_BYTES = (LARGE_MESSAGE_BYTES - 100, LARGE_MESSAGE_BYTES, READ_BYTES_MAX + 1, VALUE_BYTES_MAX)
LARGE_VALUE_SECONDS = 2.0  # the mean time between large values, which bounds the memory of a run


class RegisterWorkload(Workload):
    """Gets, scans, puts, deletes and compare-and-sets. Every put writes a unique value."""

    name = "registers"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"register-%d%s" % (number, end) for number in range(PAIRS) for end in (b"", b"\x00")]
        self._checker = LinearizabilityChecker()
        self._last_observed: dict[tuple[int, bytes], bytes | None] = {}  # (client, key) -> last value read

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one operation on one key, or read a pair."""
        key = self.rng.choice(self.keys)
        roll = self.rng.random()
        if roll < 0.3:
            op_fields, observed = yield from self.run_operation(client, database.get(key))
            self._record_reads(op_fields, {key: observed})
        elif roll < 0.5:
            op_fields, values = yield from self.run_operation(client, self._read_pair(database, key))
            self._record_reads(op_fields, values or {})
        elif roll < 0.75:
            value = self._new_value()
            op_fields, _ = yield from self.run_operation(client, database.put(key, value))
            self._checker.record(RegisterOp(*op_fields, key, written=value))
        elif roll < 0.82:
            op_fields, _ = yield from self.run_operation(client, database.delete(key))
            self._checker.record(RegisterOp(*op_fields, key, written=None))
        else:
            yield from self._compare_and_set(client, database, key)

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read every key once more."""
        for key in self.keys:
            op_fields, value = yield from self.retry_until_ok(lambda key=key: database.get(key))  # type: ignore[misc]
            self._record_reads(op_fields, {key: value})

    def check(self) -> None:
        """Check that each key is linearizable."""
        self._checker.check()

    def _new_value(self) -> bytes:
        return b"%d" % self.next_unique_id()

    def _record_reads(self, op_fields: OperationFields, values: dict[bytes, bytes | None]) -> None:
        for key, value in values.items():
            self._checker.record(RegisterOp(*op_fields, key, observed=value))
            if op_fields[2] is Outcome.OK:
                self._last_observed[op_fields[3], key] = value

    def _read_pair(self, database: KvDatabase, key: bytes) -> Coro[dict[bytes, bytes | None]]:
        """Read a pair by gets or by a scan. A scan with a limit may cover only one of the two keys."""
        first = key.rstrip(b"\x00")
        pair = (first, first + b"\x00")
        if self.rng.random() < 0.4:
            return dict(zip(pair, (yield from database.get_many(pair)), strict=True))
        reverse, limit = self.rng.random() < 0.5, self.rng.choice((None, 1, 2))
        rows = dict((yield from database.scan(first, pair[1] + b"\x00", limit, reverse)))
        scanned_first = pair[1] if reverse else pair[0]
        covered = (scanned_first,) if limit == 1 and scanned_first in rows else pair
        return {each: rows.get(each) for each in covered}

    def _compare_and_set(self, client: int, database: KvDatabase, key: bytes) -> Coro[None]:
        """Write the key if it holds the value that this client last read. Definite aborts are retried."""
        expected, value = self._last_observed.get((client, key)), self._new_value()
        observed: list[bytes | None] = []

        def body(transaction: KvTransaction) -> Coro[None]:
            observed.append((yield from transaction.get(key)))
            if observed[-1] == expected:
                transaction.put(key, value)
                observed[-1] = expected if (yield from transaction.get(key)) == value else b"not what was just written"

        op_fields, _ = yield from self.run_operation(client, database.run(body))
        if observed and observed[-1] == expected:
            self._checker.record(RegisterOp(*op_fields, key, observed=expected, written=value))
        elif observed:
            self._record_reads(op_fields, {key: observed[-1]})


class BlobWorkload(RegisterWorkload):
    """The `blobs` workload: `registers` with some values up to the size limit, which other messages overtake."""

    name = "blobs"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.large_bytes_per_second = rng.choice((30e6, 120e6, 1200e6))
        self._large_at = 0.0

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Write a value that is never replaced, so that its range always has a large snapshot."""
        yield from self.retry_until_ok(lambda: database.put(self.keys[2] + b"\x00kept", bytes(LARGE_MESSAGE_BYTES)))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read every key once more. Then a transaction must be able to write and read two of the largest values."""
        yield from super().finish(database)
        keys, value = (b"first", b"the last"), b"v" * VALUE_BYTES_MAX

        def write(transaction: KvTransaction) -> Coro[None]:
            transaction.write_many(dict.fromkeys(keys, value))
            yield from ()

        yield from self.retry_until_ok(lambda: database.run(write))
        if (yield from self.retry_until_ok(lambda: database.get_many(keys)))[1] != [value, value]:
            raise Violation("the largest values were not read as they were written")

    def _new_value(self) -> bytes:
        value = super()._new_value()
        if self.clock() < self._large_at:
            return value
        self._large_at = self.clock() + self.rng.expovariate(1 / LARGE_VALUE_SECONDS)
        return value.ljust(self.rng.choices(LARGE_VALUE_BYTES, (3, 6, 2, 1))[0])
