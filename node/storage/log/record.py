"""The encoding of the log store's records in LMDB.

For each of its groups, a record holds a header (hard state and log base), an entry run (consecutive log entries), or
both. Every header and run has a sequence number, which increases across all groups and records and gives the order of
replay.
"""

import struct
from collections.abc import Sequence
from typing import NamedTuple
from zlib import crc32

from argosy.node.base.codec import decode_plain, encode_plain_parts
from argosy.node.base.errors import RECOVERY_ADVICE, DiskError, Malformed
from argosy.node.raft.messages import Entry

RECORD_FORMAT = 1
CHECKSUM_BYTES = 4
_HEADER = struct.Struct(">8Q?")
_RUN = struct.Struct(">5Q")  # Group id, sequence, first index, number of entries, term.
_MIXED_TERMS = (1 << 64) - 1  # In place of a term, this means that the run's terms differ and are stored separately.

Terms = int | tuple[int, ...]


class GroupHeader(NamedTuple):
    """A group's hard state and log base. `destroyed` means that its replica was removed from this node."""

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
    """Consecutive log entries of a group, stored as columns. `terms` is a single number if all terms are equal."""

    group_id: int
    sequence: int
    first: int
    terms: Terms
    kinds: bytes
    bodies: Sequence[bytes]

    def subrange(self, first: int, last: int) -> "EntryRun":
        """Return the part of the run from index `first` to `last`, inclusive."""
        begin, end = first - self.first, last - self.first + 1
        terms = self.terms if isinstance(self.terms, int) else self.terms[begin:end]
        return EntryRun(self.group_id, self.sequence, first, terms, self.kinds[begin:end], self.bodies[begin:end])

    def entries(self) -> list[Entry]:
        """Return the run as a list of entries."""
        terms = [self.terms] * len(self.bodies) if isinstance(self.terms, int) else self.terms
        return list(map(Entry, terms, self.kinds, self.bodies))


def make_entry_run(group_id: int, sequence: int, first: int, entries: Sequence[Entry]) -> EntryRun:
    """Convert entries to a run. Terms never decrease within a log, so comparing the first and last is enough."""
    terms, kinds, bodies = zip(*entries, strict=True)
    return EntryRun(group_id, sequence, first, terms[0] if terms[0] == terms[-1] else terms, bytes(kinds), bodies)


def record_key(number: int) -> bytes:
    """Return the LMDB key of a record."""
    return number.to_bytes(8, "big")


def encode_record(number: int, headers: Sequence[GroupHeader], runs: Sequence[EntryRun]) -> bytes:
    """Encode a record: a checksum, the headers, the runs' fixed fields, their mixed terms, kinds and bodies."""
    columns: list[bytes] = []
    mixed_terms: list[Terms] = []
    kinds = bytearray()
    bodies: list[bytes] = []
    for group_id, sequence, first, terms, run_kinds, run_bodies in runs:
        count = len(run_bodies)
        if isinstance(terms, int):
            columns.append(_RUN.pack(group_id, sequence, first, count, terms))
        else:
            columns.append(_RUN.pack(group_id, sequence, first, count, _MIXED_TERMS))
            mixed_terms.append(terms)
        kinds += run_kinds
        bodies += run_bodies
    packed_headers = b"".join([_HEADER.pack(*header) for header in headers])
    fields = RECORD_FORMAT, number, packed_headers, b"".join(columns), mixed_terms, bytes(kinds)
    parts, checksum = encode_plain_parts(fields, bodies), 0
    for part in parts:
        checksum = crc32(part, checksum)
    return b"".join([checksum.to_bytes(CHECKSUM_BYTES, "big"), *parts])


def decode_record(key: bytes, value: bytes) -> tuple[list[GroupHeader], list[EntryRun]]:
    """Return the headers and runs of a record. Raises `DiskError` if it is corrupt or has an unknown format."""
    number = int.from_bytes(key, "big")
    body = memoryview(value)[CHECKSUM_BYTES:]
    if not body or crc32(body) != int.from_bytes(value[:CHECKSUM_BYTES], "big"):
        raise DiskError(f"Raft log record {number} is corrupt: its checksum is wrong; {RECOVERY_ADVICE}")
    try:
        record_format, stored_number, packed_headers, columns, mixed_terms, kinds, bodies = decode_plain(body)
        if record_format != RECORD_FORMAT or stored_number != number:
            raise DiskError(
                f"Raft log record {number} is invalid: it has format {record_format!r} and number {stored_number!r}"
            )
        headers = list(map(GroupHeader._make, _HEADER.iter_unpack(packed_headers)))
        return headers, _decode_runs(columns, mixed_terms, kinds, bodies)
    except (Malformed, ValueError, TypeError, struct.error, StopIteration) as error:
        raise DiskError(f"Raft log record {number} is invalid: {error}") from error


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
