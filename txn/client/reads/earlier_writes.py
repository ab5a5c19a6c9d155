"""Reads of a transaction's write buffer as it was at a savepoint."""

from collections.abc import Iterable

from argosy.txn.client.savepoint import Savepoint
from argosy.txn.client.spill.runs import PAGE_BLOCKS, Changes, Page, RunFile, RunSet
from argosy.txn.client.spill.writes import PagedWrites, SpilledWrites, first_keys
lazy from argosy.txn.client.attempt.state import TxnState


class EarlierWrites(PagedWrites):
    """The writes that preceded an open savepoint.

    Each read undoes the later writes in its own result, so its cost does not depend on the size of the buffer. After a
    spill, it uses the state that the savepoint has saved.
    """

    def __init__(self, state: "TxnState", savepoint: Savepoint) -> None:
        self._state = state
        self._savepoint = savepoint
        self._loaded: SpilledWrites | None = None

    def find(self, keys: Iterable[bytes]) -> Changes:
        """Return the writes of those `keys` that have one."""
        saved = self._saved()
        return self._undone(self._state.writes.find(keys)) if saved is None else saved.find(keys)

    def page(self, first: bytes, last: bytes, reverse: bool = False, blocks: int = PAGE_BLOCKS) -> Page:
        """Return the writes at the start of [first, last), or at its end, in a page of bounded size."""
        state = self._state
        if (saved := self._saved()) is not None:
            return saved.page(first, last, reverse, blocks)
        if state.writes.spilled is not None:
            changes, first, last = state.writes.spilled.page(first, last, reverse, blocks)
            return Page(self._undone(changes), first, last)
        if not self._savepoint.size:  # The buffer was empty, so it need not be sorted.
            return Page({}, first, last)
        keys, first, last = first_keys(state.writes.keys_between(first, last, reverse), first, last, reverse, blocks)
        return Page(self.find(keys), first, last)

    def outlast_savepoint(self, empty_file: RunFile) -> None:
        """Copy the writes that are in memory, so that they remain readable after the savepoint has been removed."""
        state = self._state
        assert state.writes.savepoint is self._savepoint, "savepoints are removed newest first"
        if self._saved() is None:
            recent = dict(state.writes.recent)
            self._savepoint.undo(recent)
            stored = RunSet(empty_file) if state.writes.spilled is None else state.writes.spilled.stored
            self._loaded = SpilledWrites(RunSet(stored.file, stored.runs), recent)

    def _saved(self) -> SpilledWrites | None:
        saved = self._savepoint.saved
        if saved is not None and self._loaded is None:
            writes = saved.load()
            self._loaded = writes if isinstance(writes, SpilledWrites) else SpilledWrites(RunSet(saved.file), writes)
        return self._loaded

    def _undone(self, changes: Changes) -> Changes:
        """Return what some of the present writes were at the savepoint."""
        earlier = dict(changes)
        newest = self._state.writes.savepoint
        while newest is not self._savepoint:
            assert newest is not None, "the savepoint must be open while it is read"
            newest.undo_in_part(earlier)
            newest = newest.parent
        self._savepoint.undo_in_part(earlier)
        spilled = self._state.writes.spilled
        if spilled is not None and len(earlier) < len(changes):  # An undo log describes only what is in memory.
            earlier.update(spilled.stored.find(sorted(changes.keys() - earlier.keys())))
        return earlier
