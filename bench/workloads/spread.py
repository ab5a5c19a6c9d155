"""Puts, gets, transfers and YCSB A over keys that are spread evenly over the ranges of a cluster of any size.

Several processes can run one workload, because a reader can verify a value without knowing the writes of the others.
Every key starts with the layout's prefix.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from random import Random

from argosy.bench.workloads.distributions import Zipfian
from argosy.bench.workloads.keys import KEY_SPACE_SIZE, expected_value, numeric_key
from argosy.bench.workloads.transfers import INITIAL_BALANCE, transfer
from argosy.bench.workloads.ycsb import record_key, record_value
from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.history import Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import Row

KEYS_PER_RANGE = 500
ACCOUNTS_PER_RANGE = 2_000  # With fewer, conflicts would set the rate of transfers.
YCSB_RECORDS = 10_000
YCSB_VALUE_BYTES = 1_000
YCSB_SERIALS = 1_000_000


@dataclass(frozen=True, slots=True)
class KeyLayout:
    """`ranges` equal parts of the numeric keys, below `prefix`."""

    ranges: int
    prefix: str = ""

    def split_keys(self) -> list[bytes]:
        """Return the first key of every part but the first."""
        return [self.prefix.encode() + numeric_key(self._first(part)) for part in range(1, self.ranges)]

    def keys(self, count: int = KEYS_PER_RANGE, suffix: bytes = b"") -> list[bytes]:
        """Return `count` keys of each part, in order. They are those of `LoadGenerator` for the same parts."""
        keys, prefix = [], self.prefix.encode()
        for part in range(self.ranges):
            first = self._first(part)
            stride = (self._first(part + 1) - first) // count
            keys += [prefix + numeric_key(first + index * stride) + suffix for index in range(count)]
        return keys

    def _first(self, part: int) -> int:
        return KEY_SPACE_SIZE * part // self.ranges


class SpreadWorkload:
    """The base class. `inflight_factor` scales the number of concurrent steps, so that latencies are alike."""

    inflight_factor = 1.0

    def __init__(self, layout: KeyLayout, rng: Random) -> None:
        self._rng = rng
        self.keys = self._make_keys(layout)

    def _make_keys(self, layout: KeyLayout) -> list[bytes]:
        return layout.keys()

    def initial_rows(self) -> Iterator[Row]:
        """Return the rows that must exist before the first step."""
        return iter(())

    def step(self, database: KvDatabase) -> Coro[object]:
        """Run one operation. Raises `Violation` if it reads a wrong value."""
        raise NotImplementedError

    def verify(self, database: KvDatabase) -> Coro[None]:
        """Check the final state, after all steps have ended. Raises `Violation`."""
        yield from ()

    def pick_key(self) -> bytes:
        """Return a key, chosen uniformly."""
        return self.keys[int(self._rng.random() * len(self.keys))]


class Puts(SpreadWorkload):
    """Autocommit puts of 100 bytes."""

    def step(self, database: KvDatabase) -> Coro[object]:
        """Write one key."""
        key = self.pick_key()
        return database.put(key, expected_value(key))


class Gets(SpreadWorkload):
    """Linearizable gets of 100 bytes."""

    inflight_factor = 2.0

    def initial_rows(self) -> Iterator[Row]:
        """Return every key with its value."""
        return ((key, expected_value(key)) for key in self.keys)

    def step(self, database: KvDatabase) -> Coro[None]:
        """Read and verify one key."""
        key = self.pick_key()
        if (value := (yield from database.get(key))) != expected_value(key):
            raise Violation(f"get: {key!r} has the value {value!r:.60}, which was never written")


class Transfers(SpreadWorkload):
    """Transactions that move one unit between accounts in two different parts."""

    inflight_factor = 0.125

    def _make_keys(self, layout: KeyLayout) -> list[bytes]:
        return layout.keys(ACCOUNTS_PER_RANGE, b"/account")

    def initial_rows(self) -> Iterator[Row]:
        """Return every account with its initial balance."""
        return ((key, b"%d" % INITIAL_BALANCE) for key in self.keys)

    def pick_pair(self) -> tuple[bytes, bytes]:
        """Return two accounts in different parts. The layout must have at least two."""
        source = self._rng.randrange(len(self.keys))
        next_part = source - source % ACCOUNTS_PER_RANGE + ACCOUNTS_PER_RANGE
        target = (next_part + self._rng.randrange(len(self.keys) - ACCOUNTS_PER_RANGE)) % len(self.keys)
        return self.keys[source], self.keys[target]

    def step(self, database: KvDatabase) -> Coro[object]:
        """Run one transfer, retrying it on conflict."""
        return database.run(partial(transfer, *self.pick_pair()))

    def verify(self, database: KvDatabase) -> Coro[None]:
        """Check that the total balance has not changed."""
        balances: list[bytes | None] = []
        for first in range(0, len(self.keys), ACCOUNTS_PER_RANGE):  # One read of hundreds of ranges could time out.
            balances += yield from database.get_many(self.keys[first : first + ACCOUNTS_PER_RANGE])
        total, expected = sum(int(each or 0) for each in balances), len(self.keys) * INITIAL_BALANCE
        if total != expected:
            raise Violation(f"transfer: the total balance is {total}, expected {expected}")


class YcsbA(SpreadWorkload):
    """Half reads and half updates of zipfian records. The number of records does not depend on the layout."""

    inflight_factor = 0.25  # Most steps queue at the node with the hottest records.

    def __init__(self, layout: KeyLayout, rng: Random) -> None:
        super().__init__(layout, rng)
        self._ranks = Zipfian(rng)

    def _make_keys(self, layout: KeyLayout) -> list[bytes]:
        return [layout.prefix.encode() + record_key(number) + b"/record" for number in range(YCSB_RECORDS)]

    def initial_rows(self) -> Iterator[Row]:
        """Return every record, in key order."""
        return iter(sorted((key, record_value(number, 0, YCSB_VALUE_BYTES)) for number, key in enumerate(self.keys)))

    def step(self, database: KvDatabase) -> Coro[None]:
        """Update a record, or read one and check that its value is whole and belongs to it."""
        number = self._ranks(YCSB_RECORDS)
        if self._rng.random() < 0.5:
            value = record_value(number, self._rng.randrange(YCSB_SERIALS), YCSB_VALUE_BYTES)
            yield from database.put(self.keys[number], value)
            return
        value = (yield from database.get(self.keys[number])) or b""
        serial = value.partition(b";")[0].partition(b" ")[2]
        if not serial.isdigit() or value != record_value(number, int(serial), YCSB_VALUE_BYTES):
            raise Violation(f"ycsb: record {number} has the value {value[:40]!r}, which was never written for it")


SPREAD_WORKLOADS: dict[str, type[SpreadWorkload]] = {"put": Puts, "get": Gets, "transfer": Transfers, "ycsb-A": YcsbA}
