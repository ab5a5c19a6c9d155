"""The coordinator's in-memory state for one two-phase commit."""

from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any

from argosy.node.base.coroutine import Signal
from argosy.ranges.routing.fanout import BATCH_BYTES_MAX, KEY_COST_BYTES
from argosy.txn.protocol.commit_request import CommitChunk, CommitRequest, ExactCommitRequest
from argosy.txn.protocol.counters import Addition, additions, cbor_positions
from argosy.txn.protocol.replies import AddRefused, Locked, ReadConflict, TxnAborted
from argosy.txn.requests.large import LargeNamingPrewrite, LargePrewrite, LargeRefresh
from argosy.txn.requests.locked_commit import CheckedPrewrite
from argosy.txn.requests.read import Refresh
from argosy.txn.requests.write import NamingPrewrite, Prewrite

SMALL_TXN_KEYS = 64  # Up to this many keys can each have their own message in flight at once.

PrewriteItems = tuple[tuple[bytes, bytes | None, bool], ...]  # (key, value or None, whether the key was read)


@dataclass(slots=True)
class CommitState:
    """The state of one two-phase commit.

    `keys` is the sorted write set, and its first key is the primary. `reads` and `spans` are the read set.
    `key_commit_ts` holds the commit timestamp that each prewritten key was given.

    `failure` is set once the transaction cannot commit, which stops the remaining prewrites. `ambiguous` is set if a
    Prewrite attempt went unanswered. A key may then have had an earlier intent with a different timestamp (rule C4).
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
    min_commit_ts: int = 0  # the client's lower bound for `commit_ts`, if it has one (rule C7)
    is_exact: bool = False  # whether `commit_ts` must be an oracle timestamp of its own (rule G1)
    adds: dict[bytes, Addition] | None = None  # the adds that replace the values of some writes (rule K6)
    keeps_leases: bool = False
    large_primary: bytes = b""  # set for a large transaction, of which `keys` is only a part (rule B2)
    key_commit_ts: dict[bytes, int] = field(default_factory=dict)
    failure: Any = None
    ambiguous: bool = False
    can_proceed: Signal = field(default_factory=Signal)  # set when all prewrites have ended, or one has lost a conflict
    final_ts: int | None = None  # the outcome, once the intents are queued for resolution
    lease_by_key: dict[bytes, int] | None = None  # the leases that the intents name (rule E10)
    # The terms of a commit with locks (rule C9). A prewrite checks the dependencies that `checks` has for its keys.
    owner_id: bytes = b""
    max_commit_ts: int = 0
    checks: dict[bytes, dict[bytes, int]] | None = None

    @property
    def is_small(self) -> bool:
        """Whether all writes can be sent at once, in one message per range."""
        return len(self.keys) <= SMALL_TXN_KEYS and sum(map(write_size, self.writes)) <= BATCH_BYTES_MAX

    def prewrite(self, writes: PrewriteItems, min_commit_ts: int) -> Prewrite:
        """Return the Prewrite for some of the writes. Only the message with the primary lists the write set."""
        min_commit_ts = max(min_commit_ts, self.min_commit_ts)
        primary = self.large_primary or self.keys[0]
        keys = self.keys if writes[0][0] == primary and not self.large_primary else ()
        is_implicit = self.reads_in_write_set and not self.large_primary
        fields = self.txn_id, self.start_ts, self.priority, min_commit_ts, writes, primary, keys, is_implicit
        adds = tuple([(key, self.adds[key]) for key, _, _ in writes if key in self.adds]) if self.adds else ()
        keeps = self.keeps_leases and bool(adds)
        cbor = cbor_positions(adds)
        if self.checks is not None:
            since_ts: dict[bytes, int] = {}
            for key, _, _ in writes:
                since_ts.update(self.checks.get(key, ()))
            return CheckedPrewrite(
                *fields,
                tuple(since_ts),
                tuple(since_ts.values()),
                self.owner_id,
                self.max_commit_ts,
                adds=adds,
                keeps_leases=keeps,
                cbor_adds=cbor,
            )
        if self.lease_by_key:
            lease_ids = tuple([self.lease_by_key.get(write[0], 0) for write in writes])
            if any(lease_ids):
                kind = LargeNamingPrewrite if self.large_primary else NamingPrewrite
                return kind(*fields, lease_ids, adds=adds, keeps_leases=keeps, cbor_adds=cbor)
        return (LargePrewrite if self.large_primary else Prewrite)(
            *fields, adds=adds, keeps_leases=keeps, cbor_adds=cbor
        )

    def refresh(self, commit_ts: int, keys: tuple[bytes, ...], spans: tuple[tuple[bytes, bytes], ...]) -> Refresh:
        """Return the Refresh for a part of the read set."""
        kind = LargeRefresh if self.large_primary else Refresh
        return kind(self.txn_id, self.start_ts, self.priority, commit_ts, keys, spans)

    def fail(self, reply: Any) -> None:
        """Record the reply that prevents the commit. The first failure is kept."""
        self.failure = self.failure or reply
        if type(self.failure) in (Locked, ReadConflict, TxnAborted, AddRefused):
            self.can_proceed.set()


def new_commit_state(request: CommitRequest, deadline: float, chunks: tuple[CommitChunk, ...] = ()) -> CommitState:
    """Build the state for a commit request and the chunks that preceded it."""
    messages: tuple[CommitChunk | CommitRequest, ...] = (*chunks, request)
    reads = frozenset([key for each in messages for key in each.reads])
    spans = tuple([span for each in messages for span in each.spans])
    writes = [write for each in messages for write in each.writes]
    keys = tuple([key for key, _ in writes])
    read_keys = set(reads.intersection(keys))
    is_exact = type(request) is ExactCommitRequest
    # An exact commit hides that it needs no refresh, so that no resolver commits it at a pushed timestamp (rule X2).
    reads_in_write_set = not spans and len(read_keys) == len(reads) and not is_exact
    for start, end in spans:
        read_keys.update(keys[bisect_left(keys, start) : bisect_left(keys, end)])
    items = tuple([(key, value, key in read_keys) for key, value in writes])
    return CommitState(
        request.txn_id,
        request.start_ts,
        request.priority,
        deadline,
        keys,
        items,
        reads,
        spans,
        reads_in_write_set,
        request.min_commit_ts,
        is_exact,
        additions(request.adds, request.cbor_adds) if request.adds else None,
        request.keeps_leases,
    )


write_key: Callable[[tuple[bytes, bytes | None, bool]], bytes] = itemgetter(0)


def write_size(write: tuple[bytes, bytes | None, bool]) -> int:
    """Return the cost of a write in bytes, for batching."""
    return len(write[0]) + len(write[1] or b"") + KEY_COST_BYTES
