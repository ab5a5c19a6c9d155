"""What a coordinator knows of one attempt to commit over several ranges.

Owns the attempt's keys, which of them it has read, and the message for some of its writes (C3).
Does not own its way (txn/coordinator/coordinator.py). Read next: txn/coordinator/coordinator.py.
"""

from bisect import bisect_left
from dataclasses import dataclass, field
from typing import Any

from argosy.ranges.routing.batching import BATCH_BYTES_MAX, KEY_COST_BYTES
from argosy.txn.protocol.commit_request import CommitChunk, CommitRequest
from argosy.txn.requests.write import Prewrite

SMALL_TXN_KEYS = 64  # each may have a message of its own at the same time

PrewriteItems = tuple[tuple[bytes, bytes | None, bool], ...]  # (key, value or None, is the key in V?)


@dataclass(slots=True)
class CommitState:
    """One attempt on its way.

    `keys` are W, of which the first is the primary. `reads` and `spans` are V, and `inside` says that it lies in W.
    `commits` are the C_k told so far. `over` is set once it cannot commit any more: what is still under way stops.
    `unsure`: a copy of a Prewrite was not answered, so that a C_k told may not be the first that its key had (C4).
    """

    txn_id: bytes
    start_ts: int
    priority: int
    deadline: float
    keys: tuple[bytes, ...]
    writes: PrewriteItems
    reads: frozenset[bytes]
    spans: tuple[tuple[bytes, bytes], ...]
    reads_in_write_set: bool
    key_commit_ts: dict[bytes, int] = field(default_factory=dict)
    failure: Any = None
    ambiguous: bool = False

    @property
    def is_small(self) -> bool:
        """May each range get what it is to write in one message, and all at once?"""
        return len(self.keys) <= SMALL_TXN_KEYS and sum(map(write_size, self.writes)) <= BATCH_BYTES_MAX

    def prewrite(self, writes: PrewriteItems, min_commit_ts: int) -> Prewrite:
        """The message for some of its writes, which get no C_k below `least`."""
        primary = self.keys[0]
        keys = self.keys if writes[0][0] == primary else ()
        return Prewrite(
            self.txn_id, self.start_ts, self.priority, min_commit_ts, writes, primary, keys, self.reads_in_write_set
        )

    def fail(self, reply: Any) -> None:
        """It cannot commit any more, for this reason, or for that which another of its messages has met before."""
        self.failure = self.failure or reply


def new_commit_state(request: CommitRequest, deadline: float, chunks: tuple[CommitChunk, ...] = ()) -> CommitState:
    """The attempt that somebody orders; `parts` have come ahead of the order."""
    rows: tuple[CommitChunk | CommitRequest, ...] = (*chunks, request)
    reads = frozenset([key for each in rows for key in each.reads])
    spans = tuple([span for each in rows for span in each.spans])
    writes = [write for each in rows for write in each.writes]
    keys = tuple([key for key, _ in writes])
    known = set(reads.intersection(keys))
    reads_in_write_set = not spans and len(known) == len(reads)
    for start, end in spans:
        known.update(keys[bisect_left(keys, start) : bisect_left(keys, end)])
    marked = tuple([(key, value, key in known) for key, value in writes])
    return CommitState(
        request.txn_id, request.start_ts, request.priority, deadline, keys, marked, reads, spans, reads_in_write_set
    )


def write_key(write: tuple[bytes, bytes | None, bool]) -> bytes:
    """For who cuts writes into pieces."""
    return write[0]


def write_size(write: tuple[bytes, bytes | None, bool]) -> int:
    """Likewise."""
    return len(write[0]) + len(write[1] or b"") + KEY_COST_BYTES
