"""A caller's side of a commit: one range by itself (C2, M4), several through a coordinator (C3).

Owns `Committing`: what may be told to the caller, from what came back of which copies (F1 to F3). Aborted is told
only where nothing can happen any more; silence asks for the attempt's fate, or is OutcomeUnknown.
A caller who gives up ends this side anywhere, as if he had died: what has left for one range happens there whole or not
at all, and an attempt over several is brought to its end by its coordinator.
Does not own what was read and written (txn/client/transaction.py) nor the coordinator's work (txn/coordinator/coordinator.py).
Read next: txn/coordinator/coordinator.py.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from argosy.node.base.coroutine import Coro, Send, Sleep
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader, Refused
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, Router, SendResult, write_timeout
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.protocol.commit_request import CHUNK_BYTES_MAX, CommitChunk, CommitRequest
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS, REFRESH_SPAN_KEYS_MAX, SPANS_MAX, TXN_LIVENESS_SECONDS
from argosy.txn.protocol.errors import SNAPSHOT_TOO_OLD_MESSAGE, Aborted, OutcomeUnknown, Unavailable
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
)
from argosy.txn.requests.read import CheckTxnStatus, QueryIntent
from argosy.txn.requests.resolve import RollbackKey
from argosy.txn.requests.write import OnePhaseCommit

ONE_PHASE_BYTES_MAX = 3 << 20  # of a Write; a larger attempt goes as C3 even in one range
ONE_PHASE_KEYS_MAX = 20_000  # likewise: all of them are one step of each replica
STATUS_CHECK_SECONDS = 1.5  # kept of the deadline for asking what became of an attempt
LOST_COORDINATOR_SECONDS = 0.5  # for a small commit to finish after its coordinator is lost; then it is aborted
LARGE_COMMIT_EXTRA_SECONDS = 10.0  # added to it for a commit that takes several messages
CHUNK_EXTRA_SECONDS = 0.5  # and for each of them
AVOID_COORDINATOR_SECONDS = 60.0  # for which another node coordinates, after one was silent or came to no end in time
ITEM_OVERHEAD_BYTES = 16  # what a key costs beside its bytes
# answers to a Commit after which nothing has happened
NOT_STARTED_REPLIES = frozenset((Busy, Refused, NotLeader, GroupNotFound))

Span = tuple[bytes, bytes]
KeyWrite = tuple[bytes, bytes | None]


class TxnIdGenerator:
    """Names of attempts: never two alike, among all clients (80 bits of chance) and in one (a count)."""

    __slots__ = ("_count", "_prefix")

    def __init__(self, rng: Callable[[], float]) -> None:
        self._prefix = b"".join(int(rng() * (1 << 40)).to_bytes(5, "big") for _ in range(2))
        self._count = 0

    def next(self) -> bytes:
        """A new name, 16 bytes."""
        self._count += 1
        return self._prefix + self._count.to_bytes(6, "big")


@dataclass(slots=True)
class CommitSet:
    """What an attempt read and wants to write. `reads` and `writes` ascend, and `writes` is not empty.

    `found`: how many rows stood in `spans`.
    """

    start_ts: int
    priority: int
    reads: tuple[bytes, ...]
    spans: tuple[Span, ...]
    writes: tuple[KeyWrite, ...]
    scanned_rows: int = 0

    @property
    def size(self) -> int:
        """About how many bytes it takes as a message."""
        reads, spans, writes = self.reads, self.spans, self.writes
        size = ITEM_OVERHEAD_BYTES * (len(reads) + len(spans) + len(writes)) + sum(map(len, reads))
        if spans:
            size += sum([len(start) + len(end) for start, end in spans])
        return size + sum([len(key) + len(value or b"") for key, value in writes])


class TxnCommitter:
    """Commits loads.

    1. An id whose Prewrites may have left never gets a Write (M4), and is handed to one coordinator once.
    2. A new id is taken only when nothing of the old one can happen any more.
    3. Any node may coordinate. The one that leads the primary's range is the nearest, but may not reach all others.
    """

    def __init__(self, router: Router, txn_ids: TxnIdGenerator) -> None:
        self._router = router
        self._txn_ids = txn_ids
        self._resolver = IntentResolver(router)
        self._avoided_until: dict[int, float] = {}  # nodes that do not coordinate, until when
        self.in_flight = 0  # commits that have begun and not ended

    def commit(self, commit_set: CommitSet, timeout: float) -> Coro[int]:
        """Its C. Raises Aborted, OutcomeUnknown or Unavailable."""
        deadline = self._router.now() + timeout
        txn_id, commit_ts = self._txn_ids.next(), 0
        small = len(commit_set.writes) <= ONE_PHASE_KEYS_MAX and commit_set.size <= ONE_PHASE_BYTES_MAX
        self.in_flight += 1
        try:
            if (
                small
                and len(commit_set.reads) + commit_set.scanned_rows <= REFRESH_SPAN_KEYS_MAX
                and (yield from self._is_single_range(commit_set, deadline))
            ):
                txn_id, commit_ts = yield from self._commit_one_phase(commit_set, txn_id, deadline)
            if not commit_ts:
                commit_ts = yield from self._commit_two_phase(commit_set, txn_id, deadline)
        finally:
            self.in_flight -= 1
        self._router.observe_timestamp(commit_ts)
        return commit_ts

    # -- one range ---------------------------------------------------------------------------------------------------

    def _is_single_range(self, commit_set: CommitSet, deadline: float) -> Coro[bool]:
        first, last = commit_set.writes[0][0], commit_set.writes[-1][0]
        descriptor = self._router.range_cache.find(first)
        if descriptor is None:
            descriptor = yield from self._router.locate(first, deadline - self._router.now())
        return descriptor is not None and last < descriptor.end

    def _commit_one_phase(self, commit_set: CommitSet, txn_id: bytes, deadline: float) -> Coro[tuple[bytes, int]]:
        """C2: (the id, C), or (the id to go on with as C3, 0)."""
        router, first = self._router, commit_set.writes[0][0]
        result, min_commit_ts, contended = SendResult(), commit_set.start_ts, False
        rpc_timeout = write_timeout(len(commit_set.writes))
        while True:
            message = OnePhaseCommit(
                txn_id,
                commit_set.start_ts,
                commit_set.priority,
                min_commit_ts,
                commit_set.reads,
                commit_set.spans,
                commit_set.writes,
            )
            remaining = deadline - router.now()
            result = yield from router.call(
                first, message, remaining, result=result, follow_range_change=False, rpc_timeout=rpc_timeout
            )
            reply = result.reply
            match reply:
                case Committed(commit_ts):
                    return txn_id, commit_ts
                case TxnAborted():
                    raise _abort_error(reply)
                case TimestampPushed():
                    contended = True
                    # where the oracle is away it costs only time (C1)
                    min_commit_ts = (yield from router.get_timestamps()) or min_commit_ts
                case Locked():
                    contended = True
                case OnePhaseRejected() | DiskFull(_, True):  # C3 sends the writes in pieces of any size.
                    if not result.ambiguous:
                        return txn_id, 0
                    commit_ts = yield from self.rollback_key(first, txn_id, commit_set.start_ts)
                    return (txn_id, commit_ts) if commit_ts else (self._txn_ids.next(), 0)
                case ReadConflict() | StartTsTooOld():
                    commit_ts = (
                        (yield from self.rollback_key(first, txn_id, commit_set.start_ts)) if result.ambiguous else 0
                    )
                    if commit_ts:
                        return txn_id, commit_ts
                    raise _abort_error(reply)
                case _ if reply is MOVED:
                    if result.ambiguous:
                        return txn_id, (
                            yield from self._query_after_range_change(
                                commit_set, txn_id, result.range_version, deadline
                            )
                        )
                    # Every copy was refused, so that none can happen any more: begin anew.
                    result = SendResult()
                    if not (yield from self._is_single_range(commit_set, deadline)):
                        return txn_id, 0
                case _:
                    raise write_error(result, contended)

    def _query_after_range_change(
        self, commit_set: CommitSet, txn_id: bytes, range_version: int, deadline: float
    ) -> Coro[int]:
        """M4: the C of a copy that was carried out before the range changed; 0 if none can be any more."""
        router, first = self._router, commit_set.writes[0][0]
        query = QueryIntent(first, txn_id, commit_set.start_ts)
        result = yield from router.call(first, query, deadline - router.now(), newer_than_version=range_version)
        if type(result.reply) is not QueryIntentResponse:
            raise OutcomeUnknown("the range changed while a write was under way, and nobody knows what became of it")
        assert not result.reply.is_intent, "an attempt that never sent a Prewrite has an intent"
        return int(result.reply.commit_ts)

    def rollback_key(self, key: bytes, txn_id: bytes, start_ts: int) -> Coro[int]:
        """F3 for one range: 0 once nothing of this id can happen any more, or the C at which it stands."""
        result = yield from self._router.call(key, RollbackKey(key, txn_id, start_ts, False), RPC_TIMEOUT_SECONDS_MAX)
        match result.reply:
            case RolledBack():
                return 0
            case RollbackRefused(commit_ts) if commit_ts:
                return commit_ts
        raise OutcomeUnknown("a write was not answered, and could not be barred: it may have happened")

    # -- several ranges ----------------------------------------------------------------------------------------------

    def _commit_two_phase(self, commit_set: CommitSet, txn_id: bytes, deadline: float) -> Coro[int]:
        """C3: to a coordinator (3), once; its silence is answered by asking for the fate."""
        router, primary, pause = self._router, commit_set.writes[0][0], 0.01
        chunks = split_into_chunks(commit_set)
        more = LARGE_COMMIT_EXTRA_SECONDS + CHUNK_EXTRA_SECONDS * len(chunks) if len(chunks) > 1 else 0.0
        deadline += more
        while (remaining := deadline - router.now()) > 0:
            descriptor = router.range_cache.find(primary)
            if descriptor is None:
                descriptor = yield from router.locate(primary, remaining)
            node = self._choose_coordinator(descriptor) if descriptor is not None else 0
            answer = None if descriptor is None else (yield from self._send_chunks(node, txn_id, chunks[:-1]))
            if descriptor is not None and type(answer) is Done:
                remaining = deadline - router.now()
                if remaining <= 0:
                    break
                reads, spans, writes = chunks[-1]
                timeout = min(max(remaining - STATUS_CHECK_SECONDS, remaining / 2), OPERATION_TIMEOUT_SECONDS + more)
                request = CommitRequest(
                    txn_id, commit_set.start_ts, commit_set.priority, timeout, len(chunks) - 1, reads, spans, writes
                )
                started_at = router.now()
                reply, liveness_timeout = yield from self._send_commit(
                    node, request, descriptor, (remaining + timeout) / 2
                )
                if type(reply) is Committed:
                    return reply.commit_ts
                if reply is None or router.now() - started_at >= TXN_LIVENESS_SECONDS:
                    self._avoided_until[node] = router.now() + AVOID_COORDINATOR_SECONDS
                if type(reply) not in NOT_STARTED_REPLIES:
                    commit_ts = yield from self._determine_outcome(
                        commit_set, txn_id, reply, deadline, liveness_timeout
                    )
                    self._avoided_until.pop(node, None)  # it took its time, but came to its end
                    return commit_ts
                answer = reply
            if descriptor is not None and (answer is None or type(answer) in (NotLeader, GroupNotFound)):
                # it may be dead, and any other replica's node may coordinate
                router.record_failure(descriptor, node, None)
                self._avoided_until[node] = router.now() + AVOID_COORDINATOR_SECONDS
            yield Sleep(pause * (0.5 + router.rng()))
            pause = min(pause * 2, 0.2)
        raise Unavailable("no node took the commit in time; nothing was written")

    def _send_commit(
        self, node: int, request: CommitRequest, descriptor: RangeDescriptor, timeout: float
    ) -> Coro[tuple[Any, float]]:
        """What the coordinator answers; where that is nothing, for how long it may yet be at work.

        Whether it stands still is told by a question that takes no time. What came in parts may keep it busy for long.
        """
        router, liveness_timeout = self._router, LOST_COORDINATOR_SECONDS if request.is_small else TXN_LIVENESS_SECONDS
        soon = max(TXN_LIVENESS_SECONDS, 2 * write_timeout(len(request.writes)))
        deadline = router.now() + (timeout if request.chunk_count else min(timeout, soon))
        reply = yield Send(node, 0, 0, request, deadline - router.now())
        if reply is None and not request.chunk_count and router.now() >= deadline:
            query = CheckTxnStatus(request.writes[0][0], request.txn_id, request.start_ts, 0.0)
            sign = yield Send(
                node, descriptor.group_id, descriptor.range_version, query, write_timeout(len(request.writes))
            )
            if type(sign) is TxnStatusResponse and sign.commit_ts is not None:
                return Committed(sign.commit_ts) if sign.commit_ts else TxnAborted(), 0.0
            if sign is not None:
                return None, OPERATION_TIMEOUT_SECONDS
            liveness_timeout = 0.0
        if reply is None:
            router.record_failure(descriptor, node, None)  # somebody else may know the fate
        return reply, liveness_timeout

    def _choose_coordinator(self, descriptor: RangeDescriptor) -> int:
        """Who leads the primary's range, or another of its nodes if that one is spared."""
        leader, now = self._router.range_cache.leader(descriptor), self._router.now()
        nodes = (leader, *[each.node for each in descriptor.replicas])
        return next((node for node in nodes if self._avoided_until.get(node, now) <= now), leader)

    def _send_chunks(self, node: int, txn_id: bytes, chunks: Sequence["ChunkData"]) -> Coro[Any]:
        """What is too large for one message goes ahead of it. Done, or what was answered in its place."""
        for number, (reads, spans, writes) in enumerate(chunks):
            reply = yield Send(node, 0, 0, CommitChunk(txn_id, number, reads, spans, writes), RPC_TIMEOUT_SECONDS_MAX)
            if type(reply) is not Done:
                return reply
        return Done()

    def _determine_outcome(
        self, commit_set: CommitSet, txn_id: bytes, reply: Any, deadline: float, liveness_timeout: float
    ) -> Coro[int]:
        """What an answer that is not Committed, or silence, comes to."""
        if type(reply) in (ReadConflict, TxnAborted, StartTsTooOld):
            raise _abort_error(reply)
        if type(reply) is DiskFull:
            raise Unavailable(f"{reply.reason}; nothing was written")
        remaining = max(deadline - self._router.now(), RPC_TIMEOUT_SECONDS)
        liveness_timeout = min(liveness_timeout, max(remaining - STATUS_CHECK_SECONDS, remaining / 2))
        status = yield from self._resolver.finalize_txn(
            commit_set.writes[0][0], txn_id, commit_set.start_ts, liveness_timeout, remaining
        )
        if status is None:
            raise OutcomeUnknown("the commit's coordinator did not answer, nor did who could know its fate")
        if not status.commit_ts:
            raise Aborted("the commit's coordinator did not finish, and the attempt was aborted")
        return status.commit_ts


ChunkData = tuple[tuple[bytes, ...], tuple[Span, ...], tuple[KeyWrite, ...]]


def split_into_chunks(commit_set: CommitSet) -> list[ChunkData]:
    """The load in messages of limited size; the last of them holds at least one write."""
    if commit_set.size <= CHUNK_BYTES_MAX:
        return [(commit_set.reads, commit_set.spans, commit_set.writes)]
    chunks: list[tuple[list[bytes], list[Span], list[KeyWrite]]] = [([], [], [])]
    room = CHUNK_BYTES_MAX

    def place(size: int) -> tuple[list[bytes], list[Span], list[KeyWrite]]:
        nonlocal room
        if room < size and any(chunks[-1]):
            chunks.append(([], [], []))
            room = CHUNK_BYTES_MAX
        room -= size
        return chunks[-1]

    for key in commit_set.reads:
        place(len(key) + ITEM_OVERHEAD_BYTES)[0].append(key)
    for span in commit_set.spans:
        place(len(span[0]) + len(span[1]) + ITEM_OVERHEAD_BYTES)[1].append(span)
    for write in commit_set.writes:
        place(len(write[0]) + len(write[1] or b"") + ITEM_OVERHEAD_BYTES)[2].append(write)
    return [(tuple(reads), tuple(spans), tuple(writes)) for reads, spans, writes in chunks]


def coalesce_spans(spans: Sequence[Span], limit: int = SPANS_MAX) -> tuple[Span, ...]:
    """The same keys in spans that ascend and do not touch; wider ones where they would be more than `most`.

    More in V is safe: it costs conflicts, not correctness.
    """
    rows: list[Span] = []
    for start, end in sorted(spans):
        if rows and start <= rows[-1][1]:
            rows[-1] = (rows[-1][0], max(rows[-1][1], end))
        else:
            rows.append((start, end))
    while len(rows) > limit:
        rows = [(rows[place][0], rows[min(place + 1, len(rows) - 1)][1]) for place in range(0, len(rows), 2)]
    return tuple(rows)


def _abort_error(reply: Any) -> Aborted:
    match reply:
        case ReadConflict(key):
            key = key[1:]  # as its caller knows it, without its space
            return Aborted(f"{key!r} was changed outside of this transaction after it was read: try again", key)
        case StartTsTooOld():
            return Aborted(SNAPSHOT_TOO_OLD_MESSAGE)
    return Aborted("the attempt was not done in its time, or aborted by somebody who waited for it: try again")


def write_error(result: SendResult, contended: bool) -> Exception:
    """F2 and F3 at the deadline, or when full disks have refused the last copy."""
    if type(result.reply) is DiskFull:
        if result.ambiguous:
            return OutcomeUnknown(f"an earlier try got no answer and may still be applied; {result.reply.reason}")
        return Unavailable(f"{result.reply.reason}; nothing was written")
    if result.ambiguous:
        return OutcomeUnknown(f"nobody answered in time: it may have happened{result.reason and '; '}{result.reason}")
    if result.reason:
        return Unavailable(f"{result.reason}; nothing was written")
    if contended:
        return Aborted("it was in the way of others until its time was over: try again")
    return Unavailable("no leader of the range answered in time; nothing was written")


def read_error(result: SendResult) -> Unavailable:
    """A read whose last answer, if there was one, holds no rows."""
    reason = result.reply.reason if type(result.reply) is Refused else result.reason
    return Unavailable(reason or "no leader of the range answered a read in time")
