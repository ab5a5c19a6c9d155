"""Savepoints in a transaction's write buffer."""

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from argosy.txn.client.spill.writes import SavedWrites

_ABSENT: Any = object()


class Savepoint:
    """An undo log that restores a transaction's write buffer to an earlier state.

    It records only the keys that change, because the cost of a full copy would grow with the buffer. Savepoints
    form a stack through `parent`, and only the newest one records. Once the buffer has moved to a temporary file,
    `saved` restores it instead. The parent of such a savepoint has one too.
    """

    __slots__ = ("_undo_log", "guard_count", "hook_position", "lock_position", "parent", "saved", "size")

    def __init__(self, size: int, parent: "Savepoint | None", lock_position: int = 0) -> None:
        self.lock_position = lock_position
        self.guard_count = self.hook_position = 0
        self.parent = parent
        self.size = size  # the bytes that the buffer had in memory
        self.saved: SavedWrites | None = None
        self._undo_log: dict[bytes, Any] = {}

    def record(self, keys: Iterable[bytes], writes: Mapping[bytes, bytes | None]) -> None:
        """Save the current state of `keys`. Call this before writing them."""
        undo_log = self._undo_log
        for key in keys:
            if key not in undo_log:
                undo_log[key] = writes.get(key, _ABSENT)

    def changed_keys(self) -> list[bytes]:
        """Return the keys that were written since the savepoint or the last spill, except under later savepoints."""
        return list(self._undo_log)

    def merge_into_parent(self) -> None:
        """Pass the recorded changes on, so that restoring the parent undoes them too."""
        if self.parent is not None:
            undo_log = self.parent._undo_log
            for key, value in self._undo_log.items():
                if key not in undo_log:
                    undo_log[key] = value

    def undo(self, writes: Any) -> None:
        """Undo the recorded changes to `writes`."""
        for key, value in self._undo_log.items():
            if value is _ABSENT:
                writes.pop(key, None)
            else:
                writes[key] = value

    def forget_changes(self, saved: "SavedWrites | None") -> None:
        """Empty the undo log, because the changes were undone, or because `saved` takes its place."""
        self.saved = saved
        self._undo_log.clear()
