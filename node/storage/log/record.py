"""The bytes of the journal: records, and the rows in them.

Owns the form of a record. A *row* is what a record holds of one group: a header (hard state, base), or a *piece* of
its log, or both. Each has an origin, a number that rises over all rows that were ever submitted. Does not own which
records are needed (node/storage/log/index.py) or LMDB (node/storage/log/store.py). Read next: node/storage/log/index.py.
"""

import struct
from collections.abc import Sequence
from typing import NamedTuple
from zlib import crc32

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.errors import RECOVERY_ADVICE, DiskError, Malformed
from argosy.node.raft.messages import Entry

RECORD_FORMAT = 1
CHECKSUM_BYTES = 4
_HEADER = struct.Struct(">8Q?")
_RUN = struct.Struct(">5Q")  # group, origin, first, count, term
_MIXED_TERMS = (1 << 64) - 1  # in place of the term: they differ, and stand beside

Terms = int | tuple[int, ...]


class GroupHeader(NamedTuple):
    """What a row says of a group besides its entries. `gone`: the group left the node."""

    group_id: int
    sequence: int
    min_sequence: int
    term: int
    vote: int
    commit: int
    base_index: int
    base_term: int
    destroyed: bool


class EntryRun(NamedTuple):
    """A part of a group's log: where it begins, and its entries as columns (`terms` one number if all are equal)."""

    group_id: int
    sequence: int
    first: int
    terms: Terms
    kinds: bytes
    bodies: Sequence[bytes]

    def subrange(self, first: int, last: int) -> "EntryRun":
        """The part from index `first` to `last`, both included."""
        begin, end = first - self.first, last - self.first + 1
        terms = self.terms if isinstance(self.terms, int) else self.terms[begin:end]
        return EntryRun(self.group_id, self.sequence, first, terms, self.kinds[begin:end], self.bodies[begin:end])

    def entries(self) -> list[Entry]:
        """The entries."""
        terms = [self.terms] * len(self.bodies) if isinstance(self.terms, int) else self.terms
        return list(map(Entry, terms, self.kinds, self.bodies))


def make_entry_run(group_id: int, sequence: int, first: int, entries: Sequence[Entry]) -> EntryRun:
    """The columns of entries. Terms never fall within a log (paper 5.3), so two looks tell whether all are equal."""
    terms, kinds, bodies = zip(*entries, strict=True)
    return EntryRun(group_id, sequence, first, terms[0] if terms[0] == terms[-1] else terms, bytes(kinds), bodies)


def record_key(number: int) -> bytes:
    """Where a record lies."""
    return number.to_bytes(8, "big")


def encode_record(number: int, headers: Sequence[GroupHeader], runs: Sequence[EntryRun]) -> bytes:
    """The bytes of a record: fixed columns, then the terms of pieces that have several, kinds, and bodies."""
    columns: list[bytes] = []
    mixed_terms: list[Terms] = []
    kinds = bytearray()
    bodies: list[bytes] = []
    for group_id, sequence, first, terms, kind, column in runs:
        count = len(column)
        if isinstance(terms, int):
            columns.append(_RUN.pack(group_id, sequence, first, count, terms))
        else:
            columns.append(_RUN.pack(group_id, sequence, first, count, _MIXED_TERMS))
            mixed_terms.append(terms)
        kinds += kind
        bodies += column
    packed = b"".join([_HEADER.pack(*header) for header in headers])
    body = encode_plain((RECORD_FORMAT, number, packed, b"".join(columns), mixed_terms, bytes(kinds), bodies))
    return crc32(body).to_bytes(CHECKSUM_BYTES, "big") + body


def decode_record(key: bytes, value: bytes) -> tuple[list[GroupHeader], list[EntryRun]]:
    """What `encode_record` was given. Raises `DiskError` naming a record that is torn or foreign."""
    number = int.from_bytes(key, "big")
    body = value[CHECKSUM_BYTES:]
    if not body or crc32(body) != int.from_bytes(value[:CHECKSUM_BYTES], "big"):
        raise DiskError(f"journal record {number} is torn: its checksum is wrong; {RECOVERY_ADVICE}")
    try:
        record_format, stored_number, packed, columns, mixed_terms, kinds, bodies = decode_plain(body)
        if record_format != RECORD_FORMAT or stored_number != number:
            raise DiskError(f"journal record {number} is foreign: form {record_format!r}, number {stored_number!r}")
        headers = list(map(GroupHeader._make, _HEADER.iter_unpack(packed)))
        return headers, _decode_runs(columns, mixed_terms, kinds, bodies)
    except (Malformed, ValueError, TypeError, struct.error, StopIteration) as error:
        raise DiskError(f"journal record {number} is foreign: {error}") from error


def _decode_runs(columns: bytes, mixed_terms: Sequence[Terms], kinds: bytes, bodies: Sequence[bytes]) -> list[EntryRun]:
    runs = []
    terms_iter = iter(mixed_terms)
    begin = 0
    for group_id, sequence, first, count, term in _RUN.iter_unpack(columns):
        end = begin + count
        terms = next(terms_iter) if term == _MIXED_TERMS else term
        runs.append(EntryRun(group_id, sequence, first, terms, kinds[begin:end], bodies[begin:end]))
        begin = end
    return runs
