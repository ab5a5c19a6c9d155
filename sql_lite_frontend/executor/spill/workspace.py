"""The memory, temporary storage and CPU time that the operators of one engine may use."""

from collections.abc import Callable
from io import BytesIO
from typing import IO, Any

from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.base.arrays import Array
from argosy.sql.base.limits import BATCH_WORK, ROW_OVERHEAD_BYTES, SPILL_BYTES_MAX, WORK_PER_STEP

POINTER_BYTES = 8


def estimate_row_bytes(row: tuple[Any, ...]) -> int:
    """Estimate the memory that a row takes, in bytes."""
    return ROW_OVERHEAD_BYTES + sum(
        len(each) if isinstance(each, str | bytes) else 32 if type(each) is not Array else _array_bytes(each)
        for each in row
    )


def _array_bytes(array: Array) -> int:
    return estimate_row_bytes(array.items) + POINTER_BYTES * len(array.items)


class Workspace:
    """The resources that the statements of one engine share.

    The engine performs no I/O, so its host supplies `open_file`, which returns an empty temporary file. The default
    keeps the bytes in memory. `memory_limit` applies to each operator, and None means `OPERATOR_MEMORY_MAX`.
    `disk_limit` applies to all open files together, whose size is `disk_used`.
    """

    slice_rows: int | None = None  # Tests set it to make the slices of a pushed-down scan smaller.

    def __init__(
        self,
        open_file: Callable[[], IO[bytes]] = BytesIO,
        memory_limit: int | None = None,
        disk_limit: int = SPILL_BYTES_MAX,
    ) -> None:
        self.open_file = open_file
        self.memory_limit = memory_limit
        self.disk_limit = disk_limit
        self.disk_used = 0
        self._work = 0

    def pace(self, rows: int) -> Coro[None]:
        """Account for a batch that needed no I/O, and return to the event loop once enough work has accumulated.

        Other coroutines run during that pause, and the statement can be cancelled there.
        """
        self._work += rows + BATCH_WORK
        if self._work >= WORK_PER_STEP:
            self._work = 0
            yield Sleep(0.0)
