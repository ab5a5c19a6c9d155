"""The client side of a commit: one-phase within a single range (rule C2), otherwise through a coordinator (rule C3).

This module decides which outcome the caller may be given (rules F1 to F3). It raises `Aborted` only if no request of
the transaction can still take effect. After a missing reply it looks up the transaction's status, and raises
`OutcomeUnknown` if that fails.

A caller may abandon a commit at any point, which is equivalent to a client crash. A one-phase commit is atomic anyway,
and a coordinator finishes a two-phase commit on its own.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from argosy.node.base.coroutine import Coro, Send, Sleep
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader, Refused
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import ETCD_SPACE
from argosy.ranges.base.messages import Intent
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.ranges.routing.router import MOVED, REJECTIONS, RPC_TIMEOUT_SECONDS, Router, SendResult, write_timeout
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.coordinator.commit_state import CommitState
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.protocol.commit_request import (
    CHUNK_BYTES_MAX,
    CommitChunk,
    CommitRequest,
    ConflictKeyResponse,
    CopyingCommitRequest,
    ExactCommitRequest,
    GetConflictKey,
)
from argosy.txn.protocol.config import (
    COMMIT_SECONDS_MAX,
    OPERATION_TIMEOUT_SECONDS,
    REFRESH_SPAN_KEYS_MAX,
    TXN_LIVENESS_SECONDS,
)
from argosy.txn.protocol.errors import (
    NO_TIMESTAMP_MESSAGE,
    QUORUM_HINT,
    SNAPSHOT_TOO_OLD_MESSAGE,
    Aborted,
    OutcomeUnknown,
    RequestRejected,
    Unavailable,
)
from argosy.txn.protocol.key_names import name_key
from argosy.txn.protocol.lease_names import leases_named_by
from argosy.txn.protocol.replies import (
    Committed,
    Locked,
    OnePhaseRejected,
    QueryIntentResponse,
    ReadConflict,
    RollbackRefused,
    RolledBack,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
    TxnStatusResponse,
    is_lock,
)
from argosy.txn.protocol.ticket import Ticket
from argosy.txn.requests.check import CheckKeys
from argosy.txn.requests.locked_commit import LockedCommit, LockedCommitRequest
from argosy.txn.requests.read import CheckTxnStatus, QueryIntent
from argosy.txn.requests.resolve import RollbackKey
from argosy.txn.requests.write import ExactCommit, OnePhaseCommit

ONE_PHASE_BYTES_MAX = 3 << 20  # A larger transaction uses two-phase commit even within one range.
ONE_PHASE_KEYS_MAX = 20_000  # Likewise, because each replica applies a one-phase commit in a single step.
STATUS_CHECK_SECONDS = 1.5  # the part of the timeout reserved for looking up the transaction's status
# How long a small commit may take to finish after its coordinator is lost, before the client aborts it.
LOST_COORDINATOR_SECONDS = 0.5
LARGE_COMMIT_EXTRA_SECONDS = 10.0  # added to the timeout of a commit that is sent in several chunks
CHUNK_EXTRA_SECONDS = 0.5  # added again for each chunk
WRITE_EXTRA_SECONDS = 0.0005  # and for each write, because small rows cost far more than their bytes suggest
REFRESH_ROWS_PER_SECOND = 100_000  # the lowest rate assumed for the refresh of scanned rows (rule C5)
COMMIT_PAUSE_SECONDS_MAX = 0.2  # between two attempts to find a coordinator
AVOID_COORDINATOR_SECONDS = 60.0  # how long a coordinator is avoided after it was unresponsive or too slow
ITEM_OVERHEAD_BYTES = 16  # the encoding overhead of each key
# Replies to a CommitRequest which guarantee that the coordinator did nothing.
NOT_STARTED_REPLIES = frozenset((Busy, Refused, NotLeader, GroupNotFound))
_CHECK_HINT = "check whether the writes were applied before retrying"
Span = tuple[bytes, bytes]
KeyWrite = tuple[bytes, bytes | None]


@dataclass(slots=True)
class LockTerms:
    """The fields that `LockedCommit` adds to a commit. `are_released` is set once a reply says that the locks are."""

    owner_id: bytes
    dependencies: CheckKeys
    max_commit_ts: int
    may_span_ranges: bool = False
    check_ts: int = 0  # a timestamp of the transaction that can replace the fresh one of rule C9
    are_released: bool = False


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
            return kind(txn_id, self.start_ts, self.priority, min_commit_ts, self.reads, self.spans, self.writes)
        commit = OnePhaseCommit(txn_id, self.start_ts, self.priority, min_commit_ts, (), (), self.writes)
        return LockedCommit(commit, terms.dependencies, terms.owner_id, terms.max_commit_ts)

    def request(self, txn_id: bytes, timeout: float, chunks: Sequence["ChunkData"]) -> CommitRequest:
        """Return the request for a coordinator, which carries the last of the chunks."""
        reads, spans, writes = chunks[-1]
        kind = ExactCommitRequest if self.is_exact else CommitRequest
        request = kind(
            txn_id, self.start_ts, self.priority, timeout, len(chunks) - 1, reads, spans, writes, self.min_commit_ts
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


class TxnIdGenerator:
    """A generator of unique transaction ids: 80 random bits per client, followed by a counter."""

    __slots__ = ("_count", "_prefix")

    def __init__(self, rng: Callable[[], float]) -> None:
        self._prefix = b"".join(int(rng() * (1 << 40)).to_bytes(5, "big") for _ in range(2))
        self._count = 0

    def next(self) -> bytes:
        """Return a new 16-byte id."""
        self._count += 1
        return self._prefix + self._count.to_bytes(6, "big")


class TxnCommitter:
    """The client-side driver of commits.

    1. A transaction id is handed to at most one coordinator, once. After its prewrites may have been sent, the id is
       never used for a one-phase commit (rule M4).
    2. A commit switches to a new id only when no request with the old id can still take effect.
    3. Any node can coordinate. The leader of the primary's range is preferred because it saves a hop, but it may be
       unable to reach the other ranges.
    """

    def __init__(self, router: Router, txn_ids: TxnIdGenerator) -> None:
        self._router = router
        self._txn_ids = txn_ids
        self._resolver = IntentResolver(router)
        self._avoided_until: dict[int, float] = {}  # when each avoided node may coordinate again
        self.in_flight = 0  # the number of commits in progress

    def next_txn_id(self) -> bytes:
        """Return the id for a commit that the caller drives itself."""
        return self._txn_ids.next()

    def commit(self, commit_set: CommitSet, timeout: float) -> Coro[int]:
        """Commit and return the commit timestamp. Raises Aborted, OutcomeUnknown or Unavailable.

        A commit with `lock_terms` returns 0 if the caller must check them. None of its requests can take effect then.
        """
        deadline = self._router.now() + timeout
        txn_id, commit_ts, result = self._txn_ids.next(), 0, SendResult()
        small = len(commit_set.writes) <= ONE_PHASE_KEYS_MAX and commit_set.size <= ONE_PHASE_BYTES_MAX
        self.in_flight += 1
        try:
            if (
                small
                and not commit_set.copied_bytes
                and len(commit_set.reads) + commit_set.scanned_rows <= REFRESH_SPAN_KEYS_MAX
                and (yield from self._is_single_range(commit_set, deadline))
            ):
                try:
                    txn_id, commit_ts = yield from self._commit_one_phase(commit_set, txn_id, deadline, result)
                except RequestRejected as denial:
                    raise denial_error(denial, result.ambiguous > 0) from None
            elif commit_set.lock_terms is not None and commit_set.lock_terms.may_span_ranges:
                commit_ts = yield from self._commit_checked(commit_set, commit_set.lock_terms, txn_id, deadline)
            if not commit_ts and commit_set.lock_terms is None:
                commit_ts = yield from self._commit_two_phase(commit_set, txn_id, deadline)
        except OutcomeUnknown as error:
            error.ticket = Ticket(self._router.cluster, txn_id, commit_set.writes[0][0], commit_set.start_ts).pack()
            raise
        finally:
            self.in_flight -= 1
        self._router.observe_timestamp(commit_ts)
        return commit_ts

    def commit_fresh(self, commit_set: CommitSet, timeout: float) -> Coro[int]:
        """Commit at or above a timestamp that is fetched now, so that the read set is always validated (rule C7)."""
        fresh_ts = yield from self._router.get_timestamps(1, timeout)
        if fresh_ts is None:
            raise Unavailable(NO_TIMESTAMP_MESSAGE)
        commit_set.min_commit_ts = fresh_ts
        if commit_set.writes:
            return (yield from self.commit(commit_set, timeout))
        yield from self.validate_reads(commit_set, timeout)
        return fresh_ts

    def validate_reads(self, commit_set: CommitSet, timeout: float) -> Coro[None]:
        """Raise Aborted unless the read set is unchanged at `min_commit_ts`. Raises Unavailable."""
        # Imported here because no other operation runs the coordinator's code in a client.
        # The transaction holds no intents, so it may wait for any other, as one with priority 0 does (rule C6).
        txn_id, deadline, reads = self._txn_ids.next(), self._router.now() + timeout, frozenset(commit_set.reads)
        txn = CommitState(txn_id, commit_set.start_ts, 0, deadline, (), (), reads, commit_set.spans, False)
        reply = yield from TxnCoordinator(self._router, self._resolver).validate_reads(txn, commit_set.min_commit_ts)
        if type(reply) in (ReadConflict, StartTsTooOld, Locked):
            raise abort_error(reply)
        if type(reply) is not Done:
            raise read_error(SendResult(reply))

    # -- One-phase commit --------------------------------------------------------------------------------------------

    def _is_single_range(self, commit_set: CommitSet, deadline: float) -> Coro[bool]:
        first, last = commit_set.writes[0][0], commit_set.writes[-1][0]
        if commit_set.lock_terms is not None:
            first = min(first, commit_set.reads[0])
            last = max(last, commit_set.reads[-1])
        descriptor = self._router.range_cache.find(first)
        if descriptor is None:
            descriptor = yield from self._router.locate(first, deadline - self._router.now())
        return descriptor is not None and last < descriptor.end

    def _commit_one_phase(
        self, commit_set: CommitSet, txn_id: bytes, deadline: float, result: SendResult
    ) -> Coro[tuple[bytes, int]]:
        """Try a one-phase commit. Returns (txn_id, commit_ts), or (the id to use for two-phase commit, 0)."""
        router, first, start_ts = self._router, commit_set.writes[0][0], commit_set.start_ts
        min_commit_ts, contended = commit_set.min_commit_ts or start_ts, False
        writes = commit_set.writes
        rpc_timeout, conflict_key = write_timeout(len(writes)), first if len(writes) == 1 else None
        while True:
            message = commit_set.command(txn_id, min_commit_ts)
            remaining = deadline - router.now()
            result = yield from router.call(
                first, message, remaining, result=result, follow_range_change=False, rpc_timeout=rpc_timeout
            )
            reply, time_left = result.reply, deadline - router.now()
            match reply:
                case Committed(commit_ts):
                    if commit_set.lock_terms is not None:
                        commit_set.lock_terms.are_released = True
                    return txn_id, commit_ts
                case TxnAborted():
                    raise abort_error(reply)
                case TimestampPushed():
                    contended = True
                    # Without a fresh timestamp, retrying with the old one is slower but still safe (rule C1).
                    min_commit_ts = (yield from router.get_timestamps()) or min_commit_ts
                case Locked(intent) if not is_last_chance(intent, 0.0 if commit_set.waits_for_locks else time_left):
                    contended, conflict_key = True, intent.key
                case OnePhaseRejected() | DiskFull(_, True):  # Two-phase commit can split the writes.
                    if not result.ambiguous:
                        return txn_id, 0
                    commit_ts = yield from self.rollback_key(first, txn_id, start_ts)
                    return (txn_id, commit_ts) if commit_ts else (self._txn_ids.next(), 0)
                case ReadConflict() | StartTsTooOld() | Locked():
                    commit_ts = (yield from self.rollback_key(first, txn_id, start_ts)) if result.ambiguous else 0
                    if commit_ts:
                        return txn_id, commit_ts
                    raise abort_error(reply)
                case _ if reply is MOVED:
                    if result.ambiguous:
                        query = self._query_after_range_change(commit_set, txn_id, result.range_version, deadline)
                        return txn_id, (yield from query)
                    # Every attempt was definitely rejected, so it is safe to start over.
                    result.range_version, result.reason = 0, ""
                    if not (yield from self._is_single_range(commit_set, deadline)):
                        return txn_id, 0
                case _:
                    raise write_error(result, contended, conflict_key)

    def _query_after_range_change(
        self, commit_set: CommitSet, txn_id: bytes, range_version: int, deadline: float
    ) -> Coro[int]:
        """Return the commit_ts of an unanswered one-phase commit after a split or merge, or 0 if it was not applied.

        The query uses a newer range version than any attempt did, so no attempt can be applied after it (rule M4).
        """
        router, first = self._router, commit_set.writes[0][0]
        query = QueryIntent(first, txn_id, commit_set.start_ts)
        result = yield from router.call(first, query, deadline - router.now(), newer_than_version=range_version)
        if type(result.reply) is not QueryIntentResponse:
            raise OutcomeUnknown(
                "commit outcome unknown: the range was split or merged during the commit, and the transaction "
                f"status could not be read; {_CHECK_HINT}"
            )
        assert not result.reply.is_intent, "a transaction that never sent a Prewrite has an intent"
        return int(result.reply.commit_ts)

    def rollback_key(self, key: bytes, txn_id: bytes, start_ts: int) -> Coro[int]:
        """Abort a single-range write by writing a rollback record on its first key (rule F3).

        Returns 0 once the write can never be applied, or its commit_ts if it has already committed.
        """
        result = yield from self._router.call(key, RollbackKey(key, txn_id, start_ts, False), RPC_TIMEOUT_SECONDS_MAX)
        match result.reply:
            case RolledBack():
                return 0
            case RollbackRefused(commit_ts) if commit_ts:
                return commit_ts
        raise OutcomeUnknown(
            f"write outcome unknown: the write got no response and could not be rolled back; {_CHECK_HINT}"
        )

    # -- Two-phase commit --------------------------------------------------------------------------------------------

    def _commit_checked(self, commit_set: CommitSet, terms: LockTerms, txn_id: bytes, deadline: float) -> Coro[int]:
        """Commit from a fresh timestamp, at which the ranges check the dependencies (rule C9). An abort returns 0."""
        if commit_set.size > CHUNK_BYTES_MAX or leases_named_by(commit_set.writes):
            return 0
        commit_set.start_ts = terms.check_ts or (
            yield from fresh_timestamp(self._router, deadline - self._router.now())
        )
        if commit_set.start_ts > terms.max_commit_ts:
            return 0
        try:
            return (yield from self._commit_two_phase(commit_set, txn_id, deadline))
        except Aborted:
            return 0

    def _commit_two_phase(self, commit_set: CommitSet, txn_id: bytes, deadline: float) -> Coro[int]:
        """Hand the commit to one coordinator (rule C3). If it does not reply, look up the transaction's status."""
        router, primary, pause = self._router, commit_set.writes[0][0], 0.01
        chunks = split_into_chunks(commit_set)
        extra_seconds = _extra_commit_seconds(commit_set, len(chunks))
        deadline += extra_seconds
        while (remaining := deadline - router.now()) > 0:
            descriptor = router.range_cache.find(primary)
            if descriptor is None:
                descriptor = yield from router.locate(primary, remaining)
            node = self._choose_coordinator(descriptor) if descriptor is not None else 0
            last_reply = None if descriptor is None else (yield from self._send_chunks(node, txn_id, chunks[:-1]))
            if descriptor is not None and type(last_reply) is Done:
                remaining = deadline - router.now()
                if remaining <= 0:
                    break
                timeout = min(
                    max(remaining - STATUS_CHECK_SECONDS, remaining / 2), OPERATION_TIMEOUT_SECONDS + extra_seconds
                )
                request = commit_set.request(txn_id, timeout, chunks)
                started_at = router.now()
                reply, liveness_timeout = yield from self._send_commit(
                    node, request, descriptor, (remaining + timeout) / 2, extra_seconds
                )
                if type(reply) is Committed:
                    if commit_set.lock_terms is not None:  # A status query leaves the coordinator no more time.
                        commit_set.lock_terms.are_released = liveness_timeout > 0
                    return reply.commit_ts
                if reply is None or router.now() - started_at >= TXN_LIVENESS_SECONDS + commit_set.refresh_seconds:
                    self._avoided_until[node] = router.now() + AVOID_COORDINATOR_SECONDS
                if type(reply) not in NOT_STARTED_REPLIES:
                    commit_ts = yield from self._determine_outcome(
                        commit_set, txn_id, reply, deadline, liveness_timeout, node
                    )
                    self._avoided_until.pop(node, None)  # The coordinator was slow, but it finished.
                    return commit_ts
                last_reply = reply
            if descriptor is not None and (last_reply is None or type(last_reply) in (NotLeader, GroupNotFound)):
                # The node may be dead. Any other node with a replica can coordinate.
                router.record_failure(descriptor, node, None)
                self._avoided_until[node] = router.now() + AVOID_COORDINATOR_SECONDS
            yield Sleep(pause * (0.5 + router.rng()))
            if pause == COMMIT_PAUSE_SECONDS_MAX:  # The route may be stale, or the placement driver down.
                yield from router.locate(primary, min(RPC_TIMEOUT_SECONDS, deadline - router.now()))
            pause = min(pause * 2, COMMIT_PAUSE_SECONDS_MAX)
        cause = f", and the placement driver does not respond; {QUORUM_HINT}" if router.is_pd_silent else ""
        raise Unavailable(f"no node accepted the commit in time{cause}; nothing was written")

    def _send_commit(
        self, node: int, request: CommitRequest, descriptor: RangeDescriptor, timeout: float, extra_seconds: float
    ) -> Coro[tuple[Any, float]]:
        """Send the commit request. Returns the reply or None, and how long to let a silent coordinator keep working.

        After a timeout, a status query that never waits shows whether the coordinator is stalled or only busy. A
        chunked commit gets the whole timeout instead, because it can keep a healthy coordinator busy for a long time.
        """
        router, liveness_timeout = self._router, LOST_COORDINATOR_SECONDS if request.is_small else TXN_LIVENESS_SECONDS
        probe_after = max(TXN_LIVENESS_SECONDS, 2 * write_timeout(len(request.writes))) + extra_seconds
        deadline = router.now() + (timeout if request.chunk_count else min(timeout, probe_after))
        reply = yield Send(node, 0, 0, request, deadline - router.now())
        if reply is None and not request.chunk_count and router.now() >= deadline:
            query = CheckTxnStatus(request.writes[0][0], request.txn_id, request.start_ts, 0.0)
            status = yield Send(
                node, descriptor.group_id, descriptor.range_version, query, write_timeout(len(request.writes))
            )
            if type(status) is TxnStatusResponse and status.commit_ts is not None:
                return Committed(status.commit_ts) if status.commit_ts else TxnAborted(), 0.0
            if status is None:
                liveness_timeout = 0.0
            elif status != NotLeader(descriptor.group_id, 0):  # A proxy that cannot reach the node sends that reply.
                return None, OPERATION_TIMEOUT_SECONDS
        if reply is None:
            router.record_failure(descriptor, node, None)  # Another node may know the outcome.
        return reply, liveness_timeout

    def _explain_abort(self, node: int, txn_id: bytes, fallback: Aborted) -> Coro[Aborted]:
        """Return an error with the conflicting key if the coordinator on `node` knows it, otherwise `fallback`."""
        reply = yield Send(node, 0, 0, GetConflictKey(txn_id), RPC_TIMEOUT_SECONDS)
        if type(reply) is not ConflictKeyResponse or reply.key is None:
            return fallback
        return blocked_error(reply.key)

    def _choose_coordinator(self, descriptor: RangeDescriptor) -> int:
        """Return the leader of the primary's range, or another node with a replica if the leader is being avoided."""
        leader, now = self._router.range_cache.leader(descriptor), self._router.now()
        nodes = (leader, *[each.node for each in descriptor.replicas])
        return next((node for node in nodes if self._avoided_until.get(node, now) <= now), leader)

    def _send_chunks(self, node: int, txn_id: bytes, chunks: Sequence["ChunkData"]) -> Coro[Any]:
        """Send the chunks that precede the commit request. Returns Done, or the first other reply."""
        for index, (reads, spans, writes) in enumerate(chunks):
            reply = yield Send(node, 0, 0, CommitChunk(txn_id, index, reads, spans, writes), RPC_TIMEOUT_SECONDS_MAX)
            if type(reply) in REJECTIONS:
                raise reply.error()
            if type(reply) is not Done:
                return reply
        return Done()

    def _determine_outcome(
        self, commit_set: CommitSet, txn_id: bytes, reply: Any, deadline: float, liveness_timeout: float, node: int
    ) -> Coro[int]:
        """Return the commit_ts or raise the right error, after a reply other than Committed or after no reply."""
        if type(reply) is TxnAborted and commit_set.find_conflict:
            raise (yield from self._explain_abort(node, txn_id, abort_error(reply)))
        if type(reply) in (ReadConflict, TxnAborted, StartTsTooOld):
            raise abort_error(reply)
        if type(reply) is DiskFull:
            raise Unavailable(f"{reply.reason}; nothing was written")
        if type(reply) in REJECTIONS:
            raise reply.error()
        # A coordinator gets this long only if it has answered the probe. It may then be waiting for an intent.
        ask_coordinator = commit_set.find_conflict and liveness_timeout == OPERATION_TIMEOUT_SECONDS
        remaining = max(deadline - self._router.now(), RPC_TIMEOUT_SECONDS)
        liveness_timeout = min(liveness_timeout, max(remaining - STATUS_CHECK_SECONDS, remaining / 2))
        try:
            status = yield from self._resolver.finalize_txn(
                commit_set.writes[0][0], txn_id, commit_set.start_ts, liveness_timeout, remaining
            )
        except RequestRejected as denial:
            raise denial_error(denial, True) from None
        if status is None:
            raise OutcomeUnknown(
                "commit outcome unknown: the coordinator did not respond and the transaction status could not "
                f"be read; {_CHECK_HINT}"
            )
        if not status.commit_ts:
            reason = "transaction aborted because its coordinator did not finish the commit; retry the transaction"
            if ask_coordinator:
                raise (yield from self._explain_abort(node, txn_id, Aborted(reason)))
            raise Aborted(reason)
        return status.commit_ts


ChunkData = tuple[tuple[bytes, ...], tuple[Span, ...], tuple[KeyWrite, ...]]


def _extra_commit_seconds(commit_set: CommitSet, chunk_count: int) -> float:
    """Return how much longer than an ordinary operation a two-phase commit may take because of its size."""
    seconds = CHUNK_EXTRA_SECONDS * chunk_count + WRITE_EXTRA_SECONDS * len(commit_set.writes)
    seconds = LARGE_COMMIT_EXTRA_SECONDS + seconds if chunk_count > 1 else 0.0
    return min(seconds + commit_set.refresh_seconds, COMMIT_SECONDS_MAX - OPERATION_TIMEOUT_SECONDS)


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


def is_last_chance(intent: Intent, seconds_left: float) -> bool:
    """Return whether a write must give up at a lock. An attempt that its deadline cuts off has an unknown outcome."""
    return is_lock(intent) and seconds_left < RPC_TIMEOUT_SECONDS


def conflict_error(range_key: bytes) -> Aborted:
    """Return the error for a key that has changed since the transaction read it."""
    key = range_key[1:]
    error = Aborted(
        f"transaction aborted: {name_key(range_key)} was changed by another transaction after this one read it; "
        "retry the transaction",
        key,
    )
    error.space = range_key[:1]
    return error


def blocked_error(range_key: bytes) -> Aborted:
    """Return the error for a key that another transaction was writing or had locked."""
    key = range_key[1:]
    error = Aborted(
        f"transaction aborted: another transaction was writing {name_key(range_key)}; retry the transaction", key
    )
    error.is_blocked = True
    error.space = range_key[:1]
    return error


def abort_error(reply: Any) -> Aborted:
    """Return the error for a reply that has ended a transaction."""
    match reply:
        case ReadConflict(key):
            return conflict_error(key)
        case Locked(intent) if is_lock(intent):
            return blocked_error(intent.key)
        case StartTsTooOld():
            return Aborted(SNAPSHOT_TOO_OLD_MESSAGE)
    return Aborted(
        "transaction aborted because it timed out or was blocking another transaction; retry the transaction"
    )


def write_error(result: SendResult, contended: bool, conflict_key: bytes | None) -> Exception:
    """Return the error for a write that timed out or was rejected by a full disk.

    The outcome is unknown if any attempt went unanswered (rule F2). Otherwise nothing was written (rule F3).
    `conflict_key` is the range key on which a contended write waited, if it is known.
    """
    if type(result.reply) is DiskFull:
        if result.ambiguous:
            return OutcomeUnknown(
                "write outcome unknown: an earlier attempt got no response and may still be applied, and the "
                f"retry failed: {result.reply.reason}; {_CHECK_HINT}"
            )
        return Unavailable(f"{result.reply.reason}; nothing was written")
    if result.ambiguous:
        detail = f" ({result.reason})" if result.reason else ""
        return OutcomeUnknown(f"write outcome unknown: the cluster did not respond in time{detail}; {_CHECK_HINT}")
    if result.reason:
        return Unavailable(f"{result.reason}; nothing was written")
    if contended:
        key = None if conflict_key is None else conflict_key[1:]
        where = "" if conflict_key is None else f" on {name_key(conflict_key)}"
        error = Aborted(
            f"transaction aborted because it conflicted with other transactions{where} until it timed out; retry the "
            "transaction",
            key,
        )
        error.space = (conflict_key or b"")[:1]
        return error
    return Unavailable(f"the range's leader did not respond in time and nothing was written; {QUORUM_HINT}")


def denial_error(denial: RequestRejected, is_ambiguous: bool) -> Exception:
    """Return the error for a write that was rejected. An earlier, unanswered attempt may have been accepted."""
    if not is_ambiguous:
        return denial
    return OutcomeUnknown(f"write outcome unknown: an attempt got no response, and then: {denial}; {_CHECK_HINT}")


def read_error(result: SendResult) -> Unavailable:
    """Return the error for a read that timed out or was refused."""
    reason = result.reply.reason if type(result.reply) is Refused else result.reason
    return Unavailable(reason or f"the range's leader did not respond to a read in time; {QUORUM_HINT}")
