"""The writes to unpublished storage that are still in memory."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Any

from sortedcontainers import SortedDict

from argosy.txn.client.savepoint import UndoLog
from argosy.txn.client.transaction import KvTransaction, ScanPage

Changes = Mapping[bytes, bytes | None]
KEY_OVERHEAD_BYTES = 150  # the memory of a buffered write besides its key and value


class LoadBuffer:
    """The writes since the last spill.

    1. `spilled` is a snapshot that holds all earlier writes, or None if there were none. Together, the two are the
       content of the unpublished storage. A savepoint keeps the buffer, and thereby that content.
    2. `size` estimates the memory in bytes. It counts overwritten values too, which an undo log may hold.
    """

    def __init__(self, spilled: KvTransaction | None) -> None:
        self.spilled = spilled
        self.writes: Any = {}  # The first scan converts it to a SortedDict.
        self.size = 0

    def write(self, changes: Changes) -> None:
        """Buffer writes, where None means delete."""
        self.writes.update(changes)
        self.size += sum(map(len, changes)) + sum(map(len, filter(None, changes.values())))
        self.size += KEY_OVERHEAD_BYTES * len(changes)

    def find(self, keys: Iterable[bytes], hidden: Sequence[UndoLog]) -> dict[bytes, bytes | None]:
        """Return the writes of those `keys` that have one, without the changes in `hidden`, which is newest first."""
        found = {key: self.writes[key] for key in filter(self.writes.__contains__, keys)}
        for each in hidden:
            each.undo_in_part(found)
        return found

    def overlay(
        self, page: ScanPage, start: bytes, end: bytes, limit: int, reverse: bool, hidden: Sequence[UndoLog]
    ) -> ScanPage:
        """Merge the writes into a page of the spilled rows in [start, end), and return at most `limit` rows."""
        if type(self.writes) is dict:
            self.writes = SortedDict(self.writes)
        resume_key = page.resume_key
        if resume_key is not None:
            start, end = (resume_key, end) if reverse else (start, resume_key)
        own_keys = list(islice(self.writes.irange(start, end, (True, False), reverse), limit + 1))
        if not own_keys and len(page.rows) <= limit:
            return page
        merged = dict.fromkeys(own_keys) | dict(page.rows) | self.find(own_keys, hidden)
        keys = sorted(merged, reverse=reverse)
        if len(keys) > limit:
            del keys[limit:]
            resume_key = keys[-1] if reverse else keys[-1] + b"\x00"
        return ScanPage([(key, value) for key in keys if (value := merged[key]) is not None], resume_key)
