"""The way back to what an attempt was to write at some time.

Owns what has changed since then, and not a copy of all: that would cost the more the more is written already.
Read next: txn/client/transaction.py.
"""

from collections.abc import Iterable, Mapping
from typing import Any

_ABSENT: Any = object()


class Savepoint:
    """The writes of an attempt at some time, and their size, if it is told of each key before that changes."""

    __slots__ = ("_size", "_undo_log")

    def __init__(self, size: int) -> None:
        self._size = size
        self._undo_log: dict[bytes, Any] = {}

    def record(self, keys: Iterable[bytes], writes: Mapping[bytes, bytes | None]) -> None:
        """These keys are about to be written."""
        undo_log = self._undo_log
        for key in keys:
            if key not in undo_log:
                undo_log[key] = writes.get(key, _ABSENT)

    def restore(self, writes: Any) -> int:
        """Make the writes what they were. Returns their size."""
        for key, value in self._undo_log.items():
            if value is _ABSENT:
                writes.pop(key, None)
            else:
                writes[key] = value
        self._undo_log.clear()
        return self._size
