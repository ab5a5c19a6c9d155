"""The memory, temporary storage and CPU time that the operators of one engine may use."""

from collections.abc import Callable
from io import BytesIO
from sys import maxsize
from typing import IO

from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.base.limits import BATCH_WORK, OPERATOR_MEMORY_MAX, SPILL_BYTES_MAX, TOTAL_MEMORY_MAX, WORK_PER_STEP
from argosy.sql.base.memory import HeldMemory, MemoryPool, Reservation
from argosy.sql.base.stacks import Stack, ThreadStack
from argosy.txn.client.transaction import KvTransaction

TURN_SECONDS = 0.004
FIRST_SLICE_ROWS = 16
SLICE_GROWTH_MAX = 32
BATCH_BYTES = 1 << 20  # With a clock, a batch of computed rows ends once it has this size.


class Workspace:
    """The resources that the statements of one engine share.

    The engine performs no I/O, so its host supplies `open_file`, which returns an empty temporary file. The default
    keeps the bytes in memory. `memory_limit` applies to each operator, and `pool` to all of them together.
    `disk_limit` applies to all open files together, whose size is `disk_used`.

    A host whose event loop serves other clients sets `clock`. Statements then pause between batches after a
    length of time, and otherwise after a number of rows. Such a host may change `turn_seconds`.
    """

    slice_rows: int | None = None  # The simulator sets it to make the slices of a pushed-down scan smaller.

    def __init__(
        self,
        open_file: Callable[[], IO[bytes]] = BytesIO,
        memory_limit: int = OPERATOR_MEMORY_MAX,
        disk_limit: int = SPILL_BYTES_MAX,
        pool: MemoryPool | None = None,
    ) -> None:
        self.open_file = open_file
        self.memory_limit = memory_limit
        self.pool = pool or MemoryPool(TOTAL_MEMORY_MAX)
        self.disk_limit = disk_limit
        self.disk_used = 0
        self.held_limit = maxsize  # A memory budget lowers the limit for the rows of one operator that cannot spill.
        self.clock: Callable[[], float] | None = None
        self.turn_seconds = TURN_SECONDS
        self.new_stack: Callable[[], Stack] = ThreadStack  # A host whose steps all run in one thread has a faster one.
        self._work = 0
        self._pause_at = 0.0
        self.has_new_statement = False  # Its first `pace` starts its turn, so a short one never reads the clock.

    @property
    def allowance(self) -> int:
        """The bytes that one more operator may hold in memory now."""
        return self.pool.allowance(self.memory_limit)

    def reserve(self, limit: int | None = None) -> Reservation:
        """Return an empty reservation for rows that can spill. `limit` replaces that of an operator."""
        return Reservation(self.pool, self.memory_limit if limit is None else limit)

    def hold(self, label: str, transaction: KvTransaction, limit: int | None = None) -> HeldMemory:
        """Return an empty reservation for rows that cannot spill. It waits only in a host that serves others."""
        if limit != maxsize:  # Buffered writes have a limit of their own.
            limit = min(limit or OPERATOR_MEMORY_MAX, self.held_limit)
        return HeldMemory(self.pool, limit, label, None if self.clock is None else id(transaction.state))

    def start_turn(self) -> None:
        """Note that a statement has just got the CPU, so that a short one never pauses."""
        self.has_new_statement = False
        if self.clock is not None:
            self._pause_at = self.clock() + self.turn_seconds

    def pace(self, rows: int, transaction: KvTransaction | None = None) -> Coro[None]:
        """Account for a batch that needed no I/O, and return to the event loop once enough work has accumulated.

        Other coroutines run during that pause, and the statement can be cancelled there. The work counts as
        activity of `transaction`, which thus keeps its snapshot (rule F7).
        """
        if transaction is not None:
            transaction.state.activity.note()
        if self.has_new_statement:
            self.start_turn()
        self._work += rows + BATCH_WORK
        if self._work >= WORK_PER_STEP if self.clock is None else self.clock() >= self._pause_at:
            self._work = 0
            yield Sleep(0.0)
            self.start_turn()
