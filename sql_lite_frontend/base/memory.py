"""The accounting of memory: estimates for rows, and the reservations of a budget that many statements share."""

from collections.abc import Sequence

from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import ROW_OVERHEAD_BYTES

Row = tuple[object, ...]
POINTER_BYTES = 8
SAMPLED_ROWS = 4  # per batch
RESERVATION_BYTES_MIN = 512 << 10  # This much is always granted, so a small statement neither spills nor waits.
SPILLING_SHARE = 0.75  # The rest of a budget is left for what cannot move to a temporary file.
WAIT_SECONDS_MAX = 30.0
POLL_SECONDS = 0.05


def estimate_row_bytes(row: Row) -> int:
    """Estimate the memory that a row takes, in bytes."""
    return ROW_OVERHEAD_BYTES + sum(
        len(each) if isinstance(each, (str, bytes)) else 32 if type(each) is not Array else _array_bytes(each)
        for each in row
    )


def _array_bytes(array: Array) -> int:
    return estimate_row_bytes(array.items) + POINTER_BYTES * len(array.items)


def estimate_batch_bytes(rows: Sequence[Row]) -> int:
    """Estimate the memory of a batch from a few of its rows."""
    if len(rows) <= SAMPLED_ROWS:
        return len(rows) * estimate_row_bytes(rows[0]) if rows else 0
    sample = rows[:: len(rows) // SAMPLED_ROWS + 1]
    return len(rows) * sum(map(estimate_row_bytes, sample)) // len(sample)


class MemoryPool:
    """A budget of `limit` bytes, of which `used` are reserved.

    1. A reservation that can spill is full once it exceeds what is left of `spilling_limit`. It therefore takes at most
       half of what it finds, and leaves some for the next.
    2. Any other reservation waits while `used` exceeds `limit`. One transaction at a time, the `borrower`, goes on
       regardless. Otherwise the waiting statements could hold all memory, and none would finish.
    3. Nothing waits while those other reservations, which are `held`, fit into what `spilling_limit` leaves for them.
       The minimums of many spilling operators can exceed a small budget for as long as they run.
    """

    def __init__(self, limit: int, spilling_limit: int | None = None) -> None:
        self.limit = limit
        self.spilling_limit = int(limit * SPILLING_SHARE) if spilling_limit is None else spilling_limit
        self.used = self.held = 0
        self.borrower: int | None = None
        self._ended_waits = 0

    def allowance(self, limit: int) -> int:
        """Return the size up to `limit` that a reservation which can spill may now have."""
        return min(limit, max(RESERVATION_BYTES_MIN, self.spilling_limit - self.used))

    @property
    def has_room(self) -> bool:
        """Whether a reservation that cannot spill may go on."""
        return self.used <= self.limit or self.held <= self.limit - self.spilling_limit

    def wait_for_room(self, owner: int | None = None) -> Coro[None]:
        """Wait until the budget is not exceeded, or `owner` may borrow.

        Raises 53200 if no waiting statement has got room for WAIT_SECONDS_MAX.
        """
        waited, ended = 0.0, self._ended_waits
        while not self.has_room and (owner is None or self.borrower not in (None, owner)):
            if waited >= WAIT_SECONDS_MAX:
                message = f"other statements and transactions are holding all {self.limit >> 20} MiB of SQL's memory"
                raise SqlError(
                    "53200", message, hint="try again later, or raise --memory or ARGOSY_SQL_TOTAL_MEMORY_MB"
                )
            yield Sleep(POLL_SECONDS)
            waited, ended = POLL_SECONDS + (waited if ended == self._ended_waits else 0.0), self._ended_waits
        self._ended_waits += waited > 0


class Reservation:
    """The estimated memory of something that can spill. It returns to the pool with the last reference.

    `is_full` stays set until `release`, because an operator that has begun to spill cannot go back.
    """

    __slots__ = ("_limit", "_pool", "is_full", "size")

    def __init__(self, pool: MemoryPool, limit: int) -> None:
        self._pool, self._limit = pool, limit
        self.size = 0
        self.is_full = False

    def __del__(self) -> None:
        self.release()

    def add(self, rows: Sequence[Row]) -> None:
        """Account for more rows."""
        self.add_bytes(estimate_batch_bytes(rows))

    def add_bytes(self, size: int) -> None:
        """Account for more memory, or for less if `size` is negative."""
        self.size += size
        self._pool.used += size
        if self.size > RESERVATION_BYTES_MIN or self.size > self._limit:
            self.is_full = self.is_full or self.size > self._pool.allowance(self._limit)

    def release(self) -> None:
        """Return all memory. The reservation can be used again."""
        self._pool.used -= self.size
        self.size, self.is_full = 0, False


class HeldMemory(Reservation):
    """The estimated memory of `label`, which cannot spill. Without an `owner` transaction, it never waits."""

    __slots__ = ("_has_borrowed", "_label", "_owner")

    def __init__(self, pool: MemoryPool, limit: int, label: str, owner: int | None) -> None:
        super().__init__(pool, limit)
        self._label, self._owner, self._has_borrowed = label, owner, False

    def add_bytes(self, size: int) -> None:
        """Account for more memory, or for less if `size` is negative."""
        super().add_bytes(size)
        self._pool.held += size

    def hold(self, rows: Sequence[Row]) -> Coro[None]:
        """Account for more rows, and `settle`."""
        self.add(rows)
        return self.settle()

    def settle(self) -> Coro[None]:
        """Raise 53200 if the size exceeds the limit, and wait while the pool has no room for it."""
        pool = self._pool
        if self.size > self._limit:
            message = f"{self._label} exceeds the memory limit of {self._limit >> 20} MiB"
            raise SqlError("53200", message, hint="select fewer rows or columns")
        if not pool.has_room and self.size > RESERVATION_BYTES_MIN and self._owner is not None:
            yield from pool.wait_for_room(self._owner)
            if not pool.has_room and pool.borrower is None:
                pool.borrower, self._has_borrowed = self._owner, True

    def release(self) -> None:
        """Return all memory, and the right to borrow."""
        self._pool.held -= self.size
        super().release()
        if self._has_borrowed:
            self._pool.borrower, self._has_borrowed = None, False
