"""The clients of the endurance run. Each `step` is one operation, and raises BenchFailed if it reads wrong data.

Every write reads what it replaces. A write with an unknown outcome therefore cannot take effect after a later one.
"""

from collections.abc import Iterator
from hashlib import shake_128
from random import Random

from argosy import Database, Transaction, dbapi
from argosy.bench.results.errors import BenchFailed

VALUE_BYTES = 256
COUNT_BYTES = 8
QUEUE_ROWS = 500
SIDES = (b"a", b"b")


def key_of(side: bytes, pair: int) -> bytes:
    """Return one of the two keys of a pair, which are in different ranges and always have the same value."""
    return b"%s%09d" % (side, pair)


def _value(pair: int, count: int) -> bytes:
    return count.to_bytes(COUNT_BYTES, "big") + shake_128(b"%d %d" % (pair, count)).digest(VALUE_BYTES - COUNT_BYTES)


def initial_rows(pairs: int) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values before the first update."""
    return ((key_of(side, pair), _value(pair, 0)) for side in SIDES for pair in range(pairs))


class Updater:
    """The only writer of some pairs. `_possible` holds the counts of updates that each pair may have."""

    def __init__(self, db: Database, pairs: range, rng: Random) -> None:
        self._db = db
        self._pairs = pairs
        self._rng = rng
        self._possible = {pair: {0} for pair in pairs}

    def step(self) -> None:
        """Update both keys of a random pair in one transaction."""
        pair = self._rng.choice(self._pairs)

        def update(transaction: Transaction) -> int:
            count = self._checked_count(pair, transaction.get(key_of(SIDES[0], pair))) + 1
            self._possible[pair].add(count)
            for side in SIDES:
                transaction.put(key_of(side, pair), _value(pair, count))
            return count

        self._possible[pair] = {self._db.run(update)}

    def verify(self) -> None:
        """Check that every key has its last acknowledged update."""
        for side in SIDES:
            stored = dict(self._db.scan(prefix=side))
            for pair in self._pairs:
                self._checked_count(pair, stored.get(key_of(side, pair)))

    def _checked_count(self, pair: int, value: bytes | None) -> int:
        count = int.from_bytes((value or b"")[:COUNT_BYTES], "big")
        if value != _value(pair, count):
            raise BenchFailed(f"a value of pair {pair} is missing or damaged")
        if count not in self._possible[pair]:
            raise BenchFailed(f"pair {pair} has {count} updates instead of one of {sorted(self._possible[pair])}")
        return count


class QueueWorker:
    """The only user of a SQL table of QUEUE_ROWS jobs, whose head lies behind all the jobs that were deleted."""

    def __init__(self, connection: dbapi.Connection) -> None:
        self._connection = connection
        self._possible_heads = {0}
        connection.execute("CREATE TABLE jobs (id INTEGER PRIMARY KEY, payload BLOB)")
        connection.executemany("INSERT INTO jobs VALUES (?, ?)", [_job(each) for each in range(QUEUE_ROWS)])
        connection.commit()

    def step(self) -> None:
        """Take the oldest job and add a new one, in one transaction."""
        connection = self._connection
        head = self._checked_head(rows=1)
        connection.execute("DELETE FROM jobs WHERE id = ?", (head,))
        connection.execute("INSERT INTO jobs VALUES (?, ?)", _job(head + QUEUE_ROWS))
        self._possible_heads.add(head + 1)
        connection.commit()
        self._possible_heads = {head + 1}

    def verify(self) -> None:
        """Check that the table has exactly the jobs that were not taken."""
        self._checked_head(rows=QUEUE_ROWS + 1)

    def _checked_head(self, rows: int) -> int:
        self._connection.rollback()  # The previous step may have failed.
        self._connection.execute("BEGIN")
        jobs = self._connection.execute(f"SELECT id, payload FROM jobs ORDER BY id LIMIT {rows}").fetchall()
        for head in self._possible_heads:
            if jobs == [_job(head + each) for each in range(min(rows, QUEUE_ROWS))]:
                return head
        raise BenchFailed(f"the queue table does not hold the jobs from {min(self._possible_heads)} on")


def _job(number: int) -> tuple[int, bytes]:
    return number, _value(number, 0)


def scan_pairs(db: Database, pairs: int) -> None:
    """Scan all keys, and check that the snapshot shows each pair complete and equal."""
    values = [value for _, value in db.scan()]
    if len(values) != 2 * pairs:
        raise BenchFailed(f"a scan returned {len(values):,} keys instead of {2 * pairs:,}")
    if values[:pairs] != values[pairs:]:
        raise BenchFailed("a scan saw only one of the two writes of a transaction")
