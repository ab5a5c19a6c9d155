"""Savepoints in a transaction's write buffer."""

from collections.abc import Iterable, Mapping
from typing import Any, Protocol

from argosy.node.base.codec import FastStruct, field
lazy from argosy.txn.client.spill.writes import SavedWrites

_ABSENT: Any = sentinel("_ABSENT")


class UndoLog(FastStruct, eq=False, kw_only=True):
    """The earlier state of the keys that have changed in a buffer. A full copy would cost more as the buffer grows."""

    _undo_log: dict[bytes, Any] = field(default_factory=dict)

    def record(self, keys: Iterable[bytes], writes: Mapping[bytes, object]) -> None:
        """Save the current state of `keys`. Call this before writing them."""
        undo_log = self._undo_log
        for key in keys:
            if key not in undo_log:
                undo_log[key] = writes.get(key, _ABSENT)

    def merge_into(self, older: "UndoLog") -> None:
        """Pass the recorded changes on, so that an older log undoes them too. This log must not be used again."""
        if len(older._undo_log) < len(self._undo_log):
            self._undo_log.update(older._undo_log)
            older._undo_log = self._undo_log
        else:
            for key, value in self._undo_log.items():
                older._undo_log.setdefault(key, value)

    def undo(self, writes: Any) -> None:
        """Undo the recorded changes to `writes`."""
        for key, value in self._undo_log.items():
            if value is _ABSENT:
                writes.pop(key, None)
            else:
                writes[key] = value

    def undo_in_part(self, part: dict[bytes, bytes | None]) -> None:
        """Undo the recorded changes in a copy of some of the writes."""
        for key in self._undo_log.keys() & part.keys():
            if (value := self._undo_log[key]) is _ABSENT:
                del part[key]
            else:
                part[key] = value


class Savepoint(UndoLog):
    """An earlier state of a transaction's write buffer, which can be read and restored.

    Savepoints form a stack through `parent`, and only the newest one records. Once the buffer has moved to a temporary
    file, `saved` holds that state instead. The parent of such a savepoint has one too.
    """

    size: int  # the bytes that the buffer had in memory
    parent: "Savepoint | None"
    lock_position: int = 0
    guard_count: int = 0
    hook_position: int = 0
    saved: "SavedWrites | None" = None
    earlier_adds: UndoLog | None = None  # The pending adds stay in memory, so they have a log of their own.

    def log_of_adds(self) -> UndoLog:
        """Return `earlier_adds`, and create it if necessary."""
        if self.earlier_adds is None:
            self.earlier_adds = UndoLog()
        return self.earlier_adds

    def is_present_state(self, newest: "Savepoint | None") -> bool:
        """Return whether the buffer is known to be unchanged since this savepoint, given the newest savepoint."""
        return newest is self and self.saved is None and not self._undo_log

    def changed_keys(self) -> list[bytes]:
        """Return the keys that were written since the savepoint or the last spill, except under later savepoints."""
        return list(self._undo_log)

    def forget_changes(self, saved: "SavedWrites | None") -> None:
        """Empty the undo log, because the changes were undone, or because `saved` takes its place."""
        self.saved = saved
        self._undo_log.clear()


class SavepointFollower(Protocol):
    """A further buffer of writes, which follows the savepoints of a transaction."""

    def mark(self, savepoint: Savepoint) -> None:
        """Note a new savepoint."""

    def restore(self, savepoint: Savepoint) -> None:
        """Undo the writes since `savepoint`."""

    def release(self, savepoint: Savepoint) -> None:
        """Forget `savepoint` and all later ones."""
