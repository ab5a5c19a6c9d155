"""The reads and writes that one round of a commit sends, and the requests that carry them."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from argosy.ranges.base.keys import ETCD_SPACE, MAX_KEY, MIN_KEY
from argosy.txn.client.attempt.reads import ReadSet
from argosy.txn.client.spill.spans import Span, coalesce_spans
from argosy.txn.client.spill.writes import SpilledWrites
from argosy.txn.protocol.commit_request import CHUNK_BYTES_MAX, CommitRequest, CopyingCommitRequest, ExactCommitRequest
from argosy.txn.protocol.counters import KeyAdds, cbor_positions
from argosy.txn.requests.check import CheckKeys
from argosy.txn.requests.locked_commit import LockedCommit, LockedCommitRequest
from argosy.txn.requests.write import ExactCommit, OnePhaseCommit

REFRESH_ROWS_PER_SECOND: Final = 100_000  # the lowest rate assumed for the refresh of scanned rows (rule C5)
ITEM_OVERHEAD_BYTES: Final = 16  # the encoding overhead of each key

KeyWrite = tuple[bytes, bytes | None]
ChunkData = tuple[tuple[bytes, ...], tuple[Span, ...], tuple[KeyWrite, ...]]


@dataclass(slots=True)
class LockTerms:
    """The terms on which the leaders check an attempt's dependencies and release its locks (rules N13 and C9)."""

    owner_id: bytes
    dependencies: CheckKeys
    max_commit_ts: int
    check_ts: int  # a timestamp of the transaction that can replace the fresh one of rule C9


@dataclass(slots=True)
class CommitSet:
    """The read set and write set of a transaction.

    `reads` and `writes` are sorted by key. `scanned_rows` is the number of rows found in `spans`. With
    `find_conflict`, an abort by the coordinator costs one more request, which fetches `Aborted.key`.
    With `waits_for_locks`, the caller wants to know at once that a lock is in the way (rule N3).
    `min_commit_ts` is 0 except in a fresh commit (rule C7), which is also the only one that may have no writes.
    With `lock_terms`, `reads` holds the keys of their dependencies, and the node chooses the snapshot (rule N13).
    """

    start_ts: int
    priority: int
    reads: tuple[bytes, ...]
    spans: tuple[Span, ...]
    writes: tuple[KeyWrite, ...]
    scanned_rows: int = 0
    find_conflict: bool = False
    waits_for_locks: bool = False
    min_commit_ts: int = 0
    lock_terms: LockTerms | None = None
    copied_bytes: int = 0  # The size of the first value, if the coordinator fills that in (rule E16).
    spilled: SpilledWrites | None = None  # A large transaction has these in place of `writes`.
    adds: KeyAdds = ()  # The ranges replace the values of these keys (rule K6).

    @property
    def primary(self) -> bytes:
        """The lowest written key."""
        return self.writes[0][0] if self.spilled is None else self.spilled.first_key(MIN_KEY, MAX_KEY) or b""

    @property
    def size(self) -> int:
        """The approximate encoded size in bytes."""
        reads, spans, writes = self.reads, self.spans, self.writes
        size = ITEM_OVERHEAD_BYTES * (len(reads) + len(spans) + len(writes)) + sum(map(len, reads))
        if spans:
            size += sum([len(start) + len(end) for start, end in spans])
        return size + sum([len(key) + len(value or b"") for key, value in writes])

    @property
    def refresh_seconds(self) -> float:
        """The whole seconds that the coordinator may need to refresh the scanned rows."""
        return float(self.scanned_rows // REFRESH_ROWS_PER_SECOND)

    @property
    def is_exact(self) -> bool:
        """Whether it writes to the etcd key space, where each commit needs a timestamp of its own (rule G1)."""
        return self.writes[-1][0] >= ETCD_SPACE and ETCD_SPACE in {key[:1] for key, _ in self.writes}

    def command(self, txn_id: bytes, min_commit_ts: int) -> OnePhaseCommit | LockedCommit:
        """Return the command for a one-phase commit."""
        terms = self.lock_terms
        if terms is None:
            kind = ExactCommit if self.is_exact else OnePhaseCommit
            header = txn_id, self.start_ts, self.priority, min_commit_ts
            return kind(
                *header,
                self.reads,
                self.spans,
                self.writes,
                adds=self.adds,
                keeps_leases=bool(self.adds),
                cbor_adds=cbor_positions(self.adds),
            )
        commit = OnePhaseCommit(txn_id, self.start_ts, self.priority, min_commit_ts, (), (), self.writes)
        return LockedCommit(commit, terms.dependencies, terms.owner_id, terms.max_commit_ts)

    def request(self, txn_id: bytes, timeout: float, chunks: Sequence[ChunkData]) -> CommitRequest:
        """Return the request for a coordinator, which carries the last of the chunks."""
        reads, spans, writes = chunks[-1]
        kind = ExactCommitRequest if self.is_exact else CommitRequest
        header = txn_id, self.start_ts, self.priority, timeout, len(chunks) - 1
        request = kind(
            *header,
            reads,
            spans,
            writes,
            self.min_commit_ts,
            adds=self.adds,
            keeps_leases=bool(self.adds),
            cbor_adds=cbor_positions(self.adds),
        )
        if (terms := self.lock_terms) is not None:
            return LockedCommitRequest(
                **request.as_dict(),
                since_ts=terms.dependencies.since_ts,
                owner_id=terms.owner_id,
                max_commit_ts=terms.max_commit_ts,
            )
        if self.copied_bytes:
            return CopyingCommitRequest(**request.as_dict(), copied_bytes=self.copied_bytes)
        return request


def for_reads(reads: ReadSet, priority: int) -> CommitSet:
    """Return a commit set with this read set, and without writes."""
    spans = coalesce_spans(reads.spans) if reads.spans else ()
    return CommitSet(reads.ts, priority, tuple(sorted(reads.keys)), spans, (), reads.rows)


def split_into_chunks(commit_set: CommitSet) -> list[ChunkData]:
    """Split a commit set into chunks of about CHUNK_BYTES_MAX. The last chunk holds at least one write."""
    if commit_set.size <= CHUNK_BYTES_MAX:
        return [(commit_set.reads, commit_set.spans, commit_set.writes)]
    chunks: list[tuple[list[bytes], list[Span], list[KeyWrite]]] = [([], [], [])]
    bytes_left = CHUNK_BYTES_MAX

    def chunk_for(size: int) -> tuple[list[bytes], list[Span], list[KeyWrite]]:
        nonlocal bytes_left
        if bytes_left < size and any(chunks[-1]):
            chunks.append(([], [], []))
            bytes_left = CHUNK_BYTES_MAX
        bytes_left -= size
        return chunks[-1]

    for key in commit_set.reads:
        chunk_for(len(key) + ITEM_OVERHEAD_BYTES)[0].append(key)
    for span in commit_set.spans:
        chunk_for(len(span[0]) + len(span[1]) + ITEM_OVERHEAD_BYTES)[1].append(span)
    for write in commit_set.writes:
        chunk_for(len(write[0]) + len(write[1] or b"") + ITEM_OVERHEAD_BYTES)[2].append(write)
    return [(tuple(reads), tuple(spans), tuple(writes)) for reads, spans, writes in chunks]
