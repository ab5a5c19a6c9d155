"""Endings, which delete all keys of some TTL leases at one timestamp without writing a row (rule E14).

`EndedView` lies between a range and its stored rows, and shows the tombstones that the endings stand for. No reader
above it can tell them from stored ones.
"""

from collections.abc import Iterator, Sequence
from struct import Struct, pack, unpack_from
from typing import Final, NamedTuple

from argosy.node.protocol.state_machine import HEAD_FIRST_BYTE, StateView, row_head, whole_value
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, VERSION_KIND, VERSION_SUFFIX, version_commit_ts, version_suffix
from argosy.ranges.state.statistics import NEVER
from argosy.ranges.state.version_rows import ATTACHED, LEASE_ID_BYTES, TOMBSTONE, version_lease

ENDED_LEASES_MAX: Final = 100_000  # in all endings of a range, whose durable state holds them
_HEADER: Final = Struct(">Q?I")  # the first two fields of an ending, and its number of leases


class Ending(NamedTuple):
    """The deletion at `ts` of each key whose version then names one of the leases."""

    ts: int
    covers_attachments: bool
    lease_ids: tuple[int, ...]

    def pack(self) -> bytes:
        """Return the stored form."""
        count = len(self.lease_ids)
        return _HEADER.pack(self.ts, self.covers_attachments, count) + pack(f">{count}Q", *self.lease_ids)


def unpack_endings(data: bytes) -> list[Ending]:
    """Decode a series of stored endings."""
    endings = []
    offset = 0
    while offset < len(data):
        ts, covers_attachments, count = _HEADER.unpack_from(data, offset)
        endings.append(Ending(ts, covers_attachments, unpack_from(f">{count}Q", data, offset + _HEADER.size)))
        offset += _HEADER.size + count * LEASE_ID_BYTES
    return endings


def ending_txn_id(ts: int) -> bytes:
    """Return the transaction id of an ending's tombstones, which is the same in all ranges."""
    return ts.to_bytes(TXN_ID_BYTES, "big")


class EndedView:
    """A `StateView` with the tombstones of `endings`, which ascend by timestamp.

    `get`, `get_many` and `scan` return only stored rows. They serve intents, records, sizes and garbage collection.
    """

    def __init__(self, stored: StateView, endings: Sequence[Ending]) -> None:
        self.stored = stored
        self.endings = endings
        self.get = stored.get
        self.value_size = stored.value_size
        self.get_many = stored.get_many
        self.scan = stored.scan
        self.block_bounds = stored.block_bounds
        self.segment_sizes = stored.segment_sizes
        self.put = stored.put
        self.put_many = stored.put_many
        self.delete = stored.delete
        self.note_empty = stored.note_empty
        # An id has several endings if it was used again, or if an open was interrupted.
        self._endings_by_lease: dict[int, tuple[Ending, ...]] = {}
        for ending in endings:
            added: dict[int, tuple[Ending, ...]] = dict.fromkeys(ending.lease_ids, (ending,))
            for lease_id in added.keys() & self._endings_by_lease.keys():
                added[lease_id] = (*self._endings_by_lease[lease_id], ending)
            self._endings_by_lease.update(added)

    def ended_at(self, prefix: bytes, commit_ts: int, lease_id: int) -> int:
        """Return the timestamp at which an ending deletes a version unless it was replaced before, or NEVER."""
        for ending in self._endings_by_lease.get(lease_id, ()):
            if commit_ts < ending.ts and (ending.covers_attachments or not prefix.startswith(ATTACHMENT_PREFIX)):
                return ending.ts
        return NEVER

    def _tombstone(self, prefix: bytes, suffix: bytes, row: bytes) -> tuple[bytes, bytes] | None:
        if suffix[0] != VERSION_KIND or row[0] < ATTACHED:
            return None
        ts = self.ended_at(prefix, version_commit_ts(suffix), version_lease(row))
        return None if ts == NEVER else (version_suffix(ts), bytes((TOMBSTONE,)) + ending_txn_id(ts))

    def rows(self, prefix: bytes, start: bytes = b"", cut: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Return the rows of a key from the suffix `start`."""
        return self.with_tombstones(prefix, self.stored.rows(prefix, start, cut), start)

    def with_tombstones(
        self, prefix: bytes, rows: Iterator[tuple[bytes, bytes]], start: bytes
    ) -> Iterator[tuple[bytes, bytes]]:
        """Yield `rows`, which are all those of a key from the suffix `start`, and the tombstones among them."""
        newer = VERSION_SUFFIX
        for suffix, row in rows:
            tombstone = self._tombstone(prefix, suffix, row)
            if tombstone is not None and start <= tombstone[0] and newer < tombstone[0]:
                yield tombstone
            yield suffix, row
            newer = suffix

    def first_row(self, prefix: bytes, cut: bool = False) -> tuple[bytes, bytes] | None:
        """Return the first row of a key."""
        first = self.stored.first_row(prefix, cut)
        return None if first is None else self._tombstone(prefix, *first) or first

    def first_heads(self, prefixes: list[bytes]) -> list[bytes]:
        """Return the `row_head` of each key's first row."""
        heads = self.stored.first_heads(prefixes)
        for position, (prefix, head) in enumerate(zip(prefixes, heads, strict=True)):
            first = self.stored.first_row(prefix, cut=True) if head and head[HEAD_FIRST_BYTE] >= ATTACHED else None
            if first is not None:
                heads[position] = row_head(self._tombstone(prefix, *first)) or head
        return heads

    def first_rows(
        self, start: bytes, end: bytes, reverse: bool = False, cut: bool = False
    ) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Yield the first row of each key in a span. The value of an ended key is never read whole."""
        for prefix, suffix, row in self.stored.first_rows(start, end, reverse, cut=True):
            if (tombstone := self._tombstone(prefix, suffix, row)) is not None:
                yield prefix, *tombstone
            else:
                yield prefix, suffix, row if cut else whole_value(self.stored, prefix, suffix, row)
