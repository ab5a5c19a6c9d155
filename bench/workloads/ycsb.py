"""The mixes A to F of the Yahoo! Cloud Serving Benchmark (Cooper et al., SoCC 2010) over one-shot operations.

Owns the mixes and what is verified. A record is one value of YCSB's 1,000 bytes, and an update writes all of it. A
value says for which record it was written and as its how-manieth; it counts as right if just that was written (or is
on its way) for this key. A scan must be in order and miss no record that stood before it began. Read-modify-write is
a transaction. Does not own which record comes next. Read next: bench/workloads/distributions.py.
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
    """How often each operation comes, in parts of 1, and which records are asked for."""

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
    """The key of a record: numbers are scattered over the key space by FNV-1a, as YCSB does."""
    scattered = FNV_OFFSET
    for byte in number.to_bytes(8, "little"):
        scattered = ((scattered ^ byte) * FNV_PRIME) & 0xFFFFFFFFFFFFFFFF
    return keys.numeric_key(scattered % keys.KEY_SPACE_SIZE)


def record_value(number: int, serial: int, size: int) -> bytes:
    """The value that is written for a record as its `serial`-th, from 0."""
    text = b"%d %d;" % (number, serial)
    return (text * (size // len(text) + 1))[:size]


@dataclass(slots=True)
class RecordTracker:
    """What was written, by one mix or several in turn. `first` records of `size` bytes are to be there at first.

    `begun[n]` counts the writes of record n that were sent; the first `top` records stand.

    1. `standing` has the keys of all records whose insert was acknowledged, ascending.
    2. Every record below `top` is in `standing`.
    """

    initial_count: int
    value_bytes: int
    write_counts: list[int] = field(default_factory=list)
    numbers: dict[bytes, int] = field(default_factory=dict)
    acked_keys: list[bytes] = field(default_factory=list)
    acked_count: int = 0
    _acked_out_of_order: set[int] = field(default_factory=set)

    def allocate(self) -> int:
        """The number of a record that is to be inserted."""
        number = len(self.write_counts)
        self.write_counts.append(0)
        self.numbers[record_key(number)] = number
        return number

    def next_value(self, number: int) -> bytes:
        """What to write for it now."""
        serial = self.write_counts[number]
        self.write_counts[number] += 1
        return record_value(number, serial, self.value_bytes)

    def mark_inserted(self, number: int) -> None:
        """Its insert was acknowledged."""
        insort(self.acked_keys, record_key(number))
        self._acked_out_of_order.add(number)
        while self.acked_count in self._acked_out_of_order:
            self._acked_out_of_order.remove(self.acked_count)
            self.acked_count += 1

    def validate(self, key: bytes, value: bytes | None) -> str:
        """Why this is no value of this key; empty if it is one."""
        number = self.numbers.get(key)
        if number is None:
            return f"{key!r} was read, and never written"
        if value is None:
            return f"record {number} was written, and reads as absent"
        mine, _, rest = value.partition(b" ")
        serial = rest.partition(b";")[0]
        known = mine == b"%d" % number and serial.isdigit() and int(serial) < self.write_counts[number]
        if known and value == record_value(number, int(serial), self.value_bytes):
            return ""
        return f"record {number} reads as {value[:40]!r}…, which was never written for it"


class YcsbWorkload(Workload):
    """One of the mixes. `doing` is the operation of each client's present or last step."""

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
        self._weights = [part for _, part in self.mix.weights]

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Load the records that are to be there at first."""
        records = self.records
        numbers = sorted(
            (records.allocate() for _ in range(records.initial_count - len(records.write_counts))), key=record_key
        )
        rows = [(record_key(number), records.next_value(number)) for number in numbers]
        yield from self.retry_until_ok(lambda: database.bulk_load(iter(rows)))
        for number in numbers:
            records.mark_inserted(number)

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """One operation, by chance."""
        ((name, operation),) = self.rng.choices(self._operations, self._weights)
        self.current_operations[client] = name
        yield from self.run_operation(client, operation(database))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read everything back, page by page."""
        found = 0
        start = b""
        while True:
            _, rows = yield from self.retry_until_ok(partial(database.scan, start, None, SCAN_PAGE_ROWS))
            self._check_rows(rows)
            found += len(rows)
            if len(rows) < SCAN_PAGE_ROWS:
                break
            start = rows[-1][0] + b"\x00"
        if found < len(self.records.acked_keys):
            self._first_error = (
                self._first_error or f"{len(self.records.acked_keys)} records were written, {found} are there"
            )

    def check(self) -> None:
        """No read was wrong."""
        if self._first_error:
            raise Violation(f"ycsb: {self._first_error}")

    def _check_value(self, key: bytes, value: bytes | None) -> None:
        self._first_error = self._first_error or self.records.validate(key, value)

    def _check_rows(self, rows: list[Row]) -> None:
        for key, value in rows:
            self._check_value(key, value)
        if any(left[0] >= right[0] for left, right in pairwise(rows)):
            self._first_error = self._first_error or f"a scan is out of order behind {rows[0][0]!r}"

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
        found = {key for key, _ in rows}
        for key in expected:
            if key not in found and (last is None or key < last):
                self._first_error = self._first_error or f"a scan from {start!r} missed {key!r}"

    def _read_modify_write(self, database: KvDatabase) -> Coro[None]:
        number = self._pick_record()
        key = record_key(number)

        def body(transaction: KvTransaction) -> Coro[None]:
            self._check_value(key, (yield from transaction.get(key)))
            transaction.put(key, self.records.next_value(number))

        yield from database.run(body)


assert all({name for name, _ in mix.weights} <= set(OPERATIONS) for mix in MIXES.values()), "a mix names what there is"
assert all(abs(sum(part for _, part in mix.weights) - 1) < 1e-9 for mix in MIXES.values()), "the parts make 1"
