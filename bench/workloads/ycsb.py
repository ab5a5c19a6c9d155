"""The workloads A to F of the Yahoo! Cloud Serving Benchmark (Cooper et al., SoCC 2010).

A record is a single value (1,000 bytes by default, as in YCSB), and an update replaces all of it. A value encodes its
record number and a per-record write counter. A read is correct if a write of exactly that value was sent for the key. A
scan must be sorted, and must include every record whose insert was acknowledged before the scan began.
Read-modify-write is a transaction; all other operations are autocommit.
"""

from bisect import bisect_left, insort
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from itertools import pairwise
from random import Random

from argosy.bench.workloads import keys
from argosy.bench.workloads.distributions import KeyDistribution
from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row

SCAN_ROWS_MAX = 100
SCAN_PAGE_ROWS = 1_000
FNV_OFFSET, FNV_PRIME = 0xCBF29CE484222325, 0x100000001B3
OPERATIONS = ("read", "update", "insert", "scan", "modify")


@dataclass(frozen=True, slots=True)
class YcsbMix:
    """A workload's operations with their probabilities, and its key distribution."""

    description: str
    weights: tuple[tuple[str, float], ...]
    distribution: str


MIXES = {
    "A": YcsbMix("50 % reads, 50 % updates", (("read", 0.5), ("update", 0.5)), "zipfian"),
    "B": YcsbMix("95 % reads, 5 % updates", (("read", 0.95), ("update", 0.05)), "zipfian"),
    "C": YcsbMix("reads only", (("read", 1.0),), "zipfian"),
    "D": YcsbMix("95 % reads of new records, 5 % inserts", (("read", 0.95), ("insert", 0.05)), "latest"),
    "E": YcsbMix("95 % scans of up to 100 records, 5 % inserts", (("scan", 0.95), ("insert", 0.05)), "zipfian"),
    "F": YcsbMix("50 % reads, 50 % read-modify-writes", (("read", 0.5), ("modify", 0.5)), "zipfian"),
}


def record_key(number: int) -> bytes:
    """Return the key of a record. As in YCSB, FNV-1a scatters the record numbers over the key space."""
    digest = FNV_OFFSET
    for byte in number.to_bytes(8, "little"):
        digest = ((digest ^ byte) * FNV_PRIME) & 0xFFFFFFFFFFFFFFFF
    return keys.numeric_key(digest % keys.KEY_SPACE_SIZE)


def record_value(number: int, serial: int, size: int) -> bytes:
    """Return the value of a record's write number `serial`, counted from 0."""
    text = b"%d %d;" % (number, serial)
    return (text * (size // len(text) + 1))[:size]


@dataclass(slots=True)
class RecordTracker:
    """The writes sent so far, shared by all workloads that run on one cluster.

    The database starts with `initial_count` records of `value_bytes` bytes. `write_counts[n]` is the number of writes
    sent for record n. Invariants:

    1. `acked_keys` holds the sorted keys of all records whose insert was acknowledged.
    2. Every record with a number below `acked_count` is in `acked_keys`.
    """

    initial_count: int
    value_bytes: int
    write_counts: list[int] = field(default_factory=list)
    numbers: dict[bytes, int] = field(default_factory=dict)
    acked_keys: list[bytes] = field(default_factory=list)
    acked_count: int = 0
    _acked_out_of_order: set[int] = field(default_factory=set)

    def allocate(self) -> int:
        """Allocate and return the number of a new record."""
        number = len(self.write_counts)
        self.write_counts.append(0)
        self.numbers[record_key(number)] = number
        return number

    def next_value(self, number: int) -> bytes:
        """Return the next value to write for a record, and count the write."""
        serial = self.write_counts[number]
        self.write_counts[number] += 1
        return record_value(number, serial, self.value_bytes)

    def mark_inserted(self, number: int) -> None:
        """Record that the insert of a record was acknowledged."""
        insort(self.acked_keys, record_key(number))
        self._acked_out_of_order.add(number)
        while self.acked_count in self._acked_out_of_order:
            self._acked_out_of_order.remove(self.acked_count)
            self.acked_count += 1

    def validate(self, key: bytes, value: bytes | None) -> str:
        """Return the reason why `value` is not valid for `key`, or "" if it is valid."""
        number = self.numbers.get(key)
        if number is None:
            return f"key {key!r} was read but never written"
        if value is None:
            return f"record {number} was written but is missing"
        record_number, _, rest = value.partition(b" ")
        serial = rest.partition(b";")[0]
        was_sent = record_number == b"%d" % number and serial.isdigit() and int(serial) < self.write_counts[number]
        if was_sent and value == record_value(number, int(serial), self.value_bytes):
            return ""
        return f"record {number} has the value {value[:40]!r}…, which was never written for it"


class YcsbWorkload(Workload):
    """One YCSB workload. `current_operations` maps each client to the operation of its current or last step."""

    name = "ycsb"

    def __init__(
        self,
        rng: Random,
        clock: Callable[[], float],
        mix: YcsbMix,
        records: "RecordTracker",
        distribution: KeyDistribution,
    ) -> None:
        super().__init__(rng, clock)
        self.mix = mix
        self.records = records
        self.keys = sorted(map(record_key, range(records.initial_count)))
        self.current_operations: dict[int, str] = {}
        self._distribution = distribution
        self._first_error = ""
        operations = {"read": self._read, "update": self._update, "insert": self._insert}
        operations |= {"scan": self._scan, "modify": self._read_modify_write}
        self._operations = [(name, operations[name]) for name, _ in self.mix.weights]
        self._weights = [weight for _, weight in self.mix.weights]

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Load the initial records, unless an earlier workload has loaded them."""
        records = self.records
        numbers = sorted(
            (records.allocate() for _ in range(records.initial_count - len(records.write_counts))), key=record_key
        )
        rows = [(record_key(number), records.next_value(number)) for number in numbers]
        yield from self.retry_until_ok(lambda: database.bulk_load(iter(rows)))
        for number in numbers:
            records.mark_inserted(number)

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one operation, chosen at random by its weight."""
        ((name, operation),) = self.rng.choices(self._operations, self._weights)
        self.current_operations[client] = name
        yield from self.run_operation(client, operation(database))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read back and verify all records, one page at a time."""
        row_count = 0
        start = b""
        while True:
            _, rows = yield from self.retry_until_ok(partial(database.scan, start, None, SCAN_PAGE_ROWS))
            self._check_rows(rows)
            row_count += len(rows)
            if len(rows) < SCAN_PAGE_ROWS:
                break
            start = rows[-1][0] + b"\x00"
        if row_count < len(self.records.acked_keys):
            self._first_error = (
                self._first_error
                or f"{len(self.records.acked_keys)} records were written, but only {row_count} were read back"
            )

    def check(self) -> None:
        """Raise Violation if any read was wrong."""
        if self._first_error:
            raise Violation(f"ycsb: {self._first_error}")

    def _check_value(self, key: bytes, value: bytes | None) -> None:
        self._first_error = self._first_error or self.records.validate(key, value)

    def _check_rows(self, rows: list[Row]) -> None:
        for key, value in rows:
            self._check_value(key, value)
        if any(left[0] >= right[0] for left, right in pairwise(rows)):
            self._first_error = self._first_error or f"the scan that starts with {rows[0][0]!r} is out of order"

    def _pick_record(self) -> int:
        return self._distribution(self.records.acked_count)

    def _read(self, database: KvDatabase) -> Coro[None]:
        key = record_key(self._pick_record())
        self._check_value(key, (yield from database.get(key)))

    def _update(self, database: KvDatabase) -> Coro[None]:
        number = self._pick_record()
        yield from database.put(record_key(number), self.records.next_value(number))

    def _insert(self, database: KvDatabase) -> Coro[None]:
        number = self.records.allocate()
        yield from database.put(record_key(number), self.records.next_value(number))
        self.records.mark_inserted(number)

    def _scan(self, database: KvDatabase) -> Coro[None]:
        start, limit = record_key(self._pick_record()), self.rng.randint(1, SCAN_ROWS_MAX)
        acked_keys = self.records.acked_keys
        index = bisect_left(acked_keys, start)
        expected = acked_keys[index : index + limit]
        rows = yield from database.scan(start, None, limit)
        self._check_rows(rows)
        last = rows[-1][0] if len(rows) == limit else None
        returned_keys = {key for key, _ in rows}
        for key in expected:
            if key not in returned_keys and (last is None or key < last):
                self._first_error = self._first_error or f"a scan from {start!r} missed {key!r}"

    def _read_modify_write(self, database: KvDatabase) -> Coro[None]:
        number = self._pick_record()
        key = record_key(number)

        def body(transaction: KvTransaction) -> Coro[None]:
            self._check_value(key, (yield from transaction.get(key)))
            transaction.put(key, self.records.next_value(number))

        yield from database.run(body)


assert all({name for name, _ in mix.weights} <= set(OPERATIONS) for mix in MIXES.values()), (
    "a mix has an unknown operation"
)
assert all(abs(sum(weight for _, weight in mix.weights) - 1) < 1e-9 for mix in MIXES.values()), "weights must sum to 1"
