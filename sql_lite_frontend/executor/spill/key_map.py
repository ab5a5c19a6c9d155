"""A mapping of keys that moves to a temporary file when it outgrows a transaction's memory."""

from collections.abc import Collection, Iterable, Mapping
from operator import length_hint

from argosy.txn.client.context import MemoryLimits
from argosy.txn.client.spill.runs import END, Changes, RunFile, RunSet
lazy from argosy.txn.client.spill.writes import SpilledWrites, spill


class KeyMap:
    """Keys with a value or None. Its methods raise BadInput or Unavailable like the writes of a large transaction."""

    def __init__(self, limits: MemoryLimits) -> None:
        self._limits = limits
        self._recent: Changes = {}
        self._size = 0
        self._spilled: SpilledWrites | None = None

    def update(self, changes: Mapping[bytes, bytes | None]) -> None:
        """Add keys, or replace their values."""
        self._recent.update(changes)
        self._size += sum(map(len, changes)) + sum(map(length_hint, changes.values()))
        if len(self._recent) > self._limits.keys or self._size > self._limits.size:
            self._spill()

    def find(self, keys: Collection[bytes]) -> Changes:
        """Return those `keys` that are present, with their values."""
        found = {key: self._recent[key] for key in keys if key in self._recent}
        return found if self._spilled is None else self._spilled.find(keys) | found

    def pages(self) -> Iterable[Changes]:
        """Return all keys with their values, in pages of bounded size."""
        if self._spilled is None:
            return (self._recent,)
        return (page.changes for page in self._spill().pages(b"", END))

    def _spill(self) -> SpilledWrites:
        stored = RunSet(RunFile(self._limits.open_file)) if self._spilled is None else self._spilled.stored
        self._spilled = spill(stored, self._recent, new={}, newest=None)
        self._recent = {}
        self._size = 0
        return self._spilled
