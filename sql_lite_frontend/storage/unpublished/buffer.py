"""The writes to unpublished storage that are still in memory."""

from collections.abc import Mapping
from itertools import islice
from typing import Any

from sortedcontainers import SortedDict

from argosy.txn.client.transaction import KvTransaction, ScanPage

Changes = Mapping[bytes, bytes | None]
KEY_OVERHEAD_BYTES = 150  # the memory of a buffered write besides its key and value


class LoadBuffer:
    """The writes since the last spill.

    1. `spilled` is a snapshot that holds all earlier writes, or None if there were none. Together, the two are the
       content of the unpublished storage. A savepoint keeps the buffer, and thereby that content.
    2. `journal` has an entry for each write under a savepoint: the keys, and the values that they had in the buffer.
    3. `size` estimates the memory in bytes. It counts overwritten values too, which the journal may hold.
    """

    def __init__(self, spilled: KvTransaction | None) -> None:
        self.spilled = spilled
        self.writes: Any = {}  # The first scan converts it to a SortedDict.
        self.journal: list[tuple[list[bytes], Changes]] = []
        self.size = 0

    def write(self, changes: Changes, undoable: bool) -> None:
        """Buffer writes, where None means delete."""
        writes = self.writes
        if undoable:
            self.journal.append((list(changes), {key: writes[key] for key in filter(writes.__contains__, changes)}))
        writes.update(changes)
        self.size += sum(map(len, changes)) + sum(map(len, filter(None, changes.values())))
        self.size += KEY_OVERHEAD_BYTES * len(changes)

    def undo(self, journal_length: int) -> None:
        """Undo the writes since the journal had this length."""
        while len(self.journal) > journal_length:
            keys, overwritten = self.journal.pop()
            for key in keys:
                del self.writes[key]
            self.writes.update(overwritten)

    def copy(self) -> "LoadBuffer":
        """Return a buffer with the same content, which later writes to this one do not change."""
        other = LoadBuffer(self.spilled)
        other.writes = dict(self.writes)
        return other

    def overlay(self, page: ScanPage, start: bytes, end: bytes, limit: int, reverse: bool) -> ScanPage:
        """Merge the writes into a page of the spilled rows in [start, end), and return at most `limit` rows."""
        if type(self.writes) is dict:
            self.writes = SortedDict(self.writes)
        resume_key = page.resume_key
        if resume_key is not None:
            start, end = (resume_key, end) if reverse else (start, resume_key)
        own_keys = list(islice(self.writes.irange(start, end, (True, False), reverse), limit + 1))
        if not own_keys and len(page.rows) <= limit:
            return page
        merged = dict(page.rows) | {key: self.writes[key] for key in own_keys}
        keys = sorted(merged, reverse=reverse)
        if len(keys) > limit:
            del keys[limit:]
            resume_key = keys[-1] if reverse else keys[-1] + b"\x00"
        return ScanPage([(key, value) for key in keys if (value := merged[key]) is not None], resume_key)
