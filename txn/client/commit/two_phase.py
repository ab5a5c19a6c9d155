"""The commit through a coordinator, which prewrites intents (rules C3 and C9)."""

from typing import Final

from argosy.node.base.coroutine import Coro, Send, Signal, Sleep, Spawn, Wait
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader, Refused
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.ranges.routing.router import REJECTIONS, RPC_TIMEOUT_SECONDS, write_timeout
from argosy.txn.client.commit.commit_set import CommitSet, split_into_chunks
from argosy.txn.client.commit.committer import TxnCommitter
from argosy.txn.client.commit.submission import Failed, Next, Outcome, Submission, unknown_because
from argosy.txn.client.errors import abort_error, blocked_error, write_error
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.protocol.commit_request import CommitChunk, ConflictKeyResponse, GetConflictKey
from argosy.txn.protocol.config import COMMIT_SECONDS_MAX, OPERATION_TIMEOUT_SECONDS, TXN_LIVENESS_SECONDS
from argosy.txn.protocol.errors import QUORUM_HINT, Aborted, Unavailable
from argosy.txn.protocol.replies import (
    AddRefused,
    Committed,
    ReadConflict,
    StartTsTooOld,
    TxnAborted,
    TxnStatusResponse,
)
from argosy.txn.requests.read import CheckTxnStatus

STATUS_CHECK_SECONDS: Final = 1.5  # the part of the timeout reserved for looking up the transaction's status
# The client aborts a small commit whose coordinator is lost, but no sooner than this long after sending it.
LOST_COORDINATOR_SECONDS: Final = 0.5
LARGE_COMMIT_EXTRA_SECONDS: Final = 10.0  # added to the timeout of a commit that is sent in several chunks
CHUNK_EXTRA_SECONDS: Final = 0.5  # added again for each chunk
WRITE_EXTRA_SECONDS: Final = 0.0005  # and for each write, because small rows cost far more than their bytes suggest
FIRST_PAUSE_SECONDS: Final = 0.01  # between two attempts to find a coordinator
PAUSE_SECONDS_MAX: Final = 0.2
# Replies to a CommitRequest which guarantee that the coordinator did nothing.
NOT_STARTED_REPLIES: Final = frozenset((Busy, Refused, NotLeader, GroupNotFound))


def start_at_check_ts(submission: Submission, commit_set: CommitSet) -> Coro[bool]:
    """Move `start_ts` to where the ranges will check the dependencies (rule C9). Returns False beyond the pin."""
    terms = commit_set.lock_terms
    assert terms is not None, "only a commit with locks has dependencies"
    commit_set.start_ts = terms.check_ts or (yield from fresh_timestamp(submission.router, submission.seconds_left()))
    submission.renew(submission.txn_id, commit_set.start_ts)
    return commit_set.start_ts <= terms.max_commit_ts


class TwoPhaseSender:
    """The sender of a `CommitRequest` of any kind, and of the chunks that precede it.

    At most one coordinator begins to work on a transaction id, once. If it does not reply, the client looks up the
    transaction's status. The id is never used for a one-phase commit afterwards (rule M4).
    """

    def __init__(self, committer: TxnCommitter, submission: Submission, commit_set: CommitSet) -> None:
        assert not submission.is_in_doubt, "a one-phase commit must not take effect beside the prewrites"
        self.submission = submission
        self.commit_set = commit_set
        self._committer = committer
        self._router = committer.router
        self._chunks = split_into_chunks(commit_set)
        self._extra_seconds = _extra_commit_seconds(commit_set, len(self._chunks))
        self._pause = FIRST_PAUSE_SECONDS
        submission.deadline += self._extra_seconds

    def send(self) -> Coro[Outcome]:
        """Offer the commit to one node, and pause if that does not accept it."""
        router, submission = self._router, self.submission
        if submission.seconds_left() <= 0:
            return self._timed_out()
        descriptor = router.range_cache.find(submission.primary)
        if descriptor is None:
            descriptor = yield from router.locate(submission.primary, submission.seconds_left())
        if descriptor is not None and (outcome := (yield from self._offer(descriptor))) is not None:
            return outcome
        yield Sleep(self._pause * (0.5 + router.rng()))
        if self._pause == PAUSE_SECONDS_MAX:  # The route may be stale, or the placement driver down.
            yield from router.locate(submission.primary, min(RPC_TIMEOUT_SECONDS, submission.seconds_left()))
        self._pause = min(self._pause * 2, PAUSE_SECONDS_MAX)
        return Next.SEND

    def _offer(self, descriptor: RangeDescriptor) -> Coro[Outcome | None]:
        """Return the outcome, or None if the chosen node has not begun to coordinate."""
        router, submission, committer = self._router, self.submission, self._committer
        node = committer.choose_coordinator(descriptor)
        reply = yield from self._send_chunks(node)
        if type(reply) is Done:
            if submission.seconds_left() <= 0:
                return self._timed_out()
            started_at = router.now()
            submission.raise_doubt()
            reply, liveness_timeout = yield from self._send_request(node, descriptor)
            if type(reply) is Committed:
                return reply
            if reply is None or router.now() - started_at >= TXN_LIVENESS_SECONDS + self.commit_set.refresh_seconds:
                committer.avoid(node)
            if type(reply) not in NOT_STARTED_REPLIES:
                return (yield from self._determine_outcome(node, reply, liveness_timeout))
            submission.clear_doubt()
        if reply is None or type(reply) in (NotLeader, GroupNotFound):
            # The node may be dead. Any other node with a replica can coordinate.
            router.record_failure(descriptor, node, None)
            committer.avoid(node)
        return None

    def _send_chunks(self, node: int) -> Coro[object]:
        """Send the chunks that precede the commit request. Returns Done, or the first other reply."""
        for index, (reads, spans, writes) in enumerate(self._chunks[:-1]):
            chunk = CommitChunk(self.submission.txn_id, index, reads, spans, writes)
            reply = yield Send(node, 0, 0, chunk, RPC_TIMEOUT_SECONDS_MAX)
            if isinstance(reply, REJECTIONS):
                raise reply.error()
            if type(reply) is not Done:
                return reply
        return Done()

    def _send_request(self, node: int, descriptor: RangeDescriptor) -> Coro[tuple[object, float]]:
        """Send the commit request. Returns the reply or None, and how long to let a silent coordinator keep working.

        After a timeout, a status query that never waits shows whether the coordinator is stalled or only busy. A
        chunked commit gets the whole timeout instead, because it can keep a healthy coordinator busy for a long time.
        """
        router, submission = self._router, self.submission
        remaining = submission.seconds_left()
        work_seconds = min(_before_status_check(remaining), OPERATION_TIMEOUT_SECONDS + self._extra_seconds)
        request = self.commit_set.request(submission.txn_id, work_seconds, self._chunks)
        rpc_timeout = write_timeout(len(request.writes))
        timeout = (remaining + work_seconds) / 2
        probe_after = max(TXN_LIVENESS_SECONDS, 2 * rpc_timeout) + self._extra_seconds
        deadline = router.now() + (timeout if request.chunk_count else min(timeout, probe_after))
        send, sent_at = Send(node, 0, 0, request, deadline - router.now()), router.now()
        if request.is_small:
            reply = yield send
            liveness_timeout = max(0.0, sent_at + LOST_COORDINATOR_SECONDS - router.now())
        else:
            reply = yield from self._send_unless_link_fails(send, descriptor)
            liveness_timeout = TXN_LIVENESS_SECONDS
        submission.has_released_locks = type(reply) is Committed and self.commit_set.lock_terms is not None
        if reply is None and not request.chunk_count and router.now() >= deadline:
            status = yield self._probe(node, descriptor, rpc_timeout)
            if type(status) is TxnStatusResponse and status.commit_ts is not None:
                return Committed(status.commit_ts) if status.commit_ts else TxnAborted(), 0.0
            if status is None:
                liveness_timeout = 0.0
            elif _is_from_node(status) and (router.is_reachable(node) or not request.is_small):
                return None, OPERATION_TIMEOUT_SECONDS
        if reply is None:
            router.record_failure(descriptor, node, None)  # Another node may know the outcome.
        return reply, liveness_timeout

    def _probe(self, node: int, descriptor: RangeDescriptor, timeout: float) -> Send:
        submission = self.submission
        query = CheckTxnStatus(submission.primary, submission.txn_id, submission.start_ts, 0.0)
        return Send(node, descriptor.group_id, descriptor.range_version, query, timeout)

    def _send_unless_link_fails(self, send: Send, descriptor: RangeDescriptor) -> Coro[object]:
        """Return the reply to a larger commit, or None as soon as its coordinator responds only through a proxy.

        The coordinator is then not too busy to respond, so the request or its reply may have been lost on the link.
        """
        node, is_reachable = send.node, self._router.is_reachable
        is_direct, has_ended = is_reachable(node), Signal()
        replies: list[object] = []
        yield Spawn(_transmit(send, replies, has_ended), is_awaited=True)
        while not (yield from Wait(has_ended, RPC_TIMEOUT_SECONDS)):
            if is_direct and not is_reachable(node):
                status = yield self._probe(node, descriptor, RPC_TIMEOUT_SECONDS)
                if _is_from_node(status) and not is_reachable(node):
                    break
        return replies[0] if replies else None

    def _determine_outcome(self, node: int, reply: object, liveness_timeout: float) -> Coro[Outcome]:
        """Return the outcome after a coordinator's reply other than Committed, or after none."""
        if type(reply) in (ReadConflict, TxnAborted, StartTsTooOld):
            return (yield from self._aborted(abort_error(reply), node, may_know_key=type(reply) is TxnAborted))
        if type(reply) is AddRefused:
            self.submission.clear_doubt()
            return Next.READ_ADDS
        if isinstance(reply, REJECTIONS) or type(reply) is DiskFull:
            self.submission.clear_doubt()
            return Failed(reply.error() if isinstance(reply, REJECTIONS) else write_error(reply))
        return (yield from self._look_up_status(node, liveness_timeout))

    def _look_up_status(self, node: int, liveness_timeout: float) -> Coro[Outcome]:
        """Finish the transaction like a request that has met its intent (rules X1 to X4)."""
        submission = self.submission
        remaining = max(submission.seconds_left(), RPC_TIMEOUT_SECONDS)
        patience = min(liveness_timeout, _before_status_check(remaining))
        status = yield from self._committer.resolver.finalize_txn(
            submission.primary, submission.txn_id, submission.start_ts, patience, remaining
        )
        if status is None:
            cause = "the coordinator did not respond and the transaction status could not be read"
            return Failed(None, unknown_because(cause, "commit"))
        if status.commit_ts:
            self._committer.stop_avoiding(node)  # The coordinator was slow, but it finished.
            return Committed(status.commit_ts)
        error = Aborted("transaction aborted because its coordinator did not finish the commit; retry the transaction")
        # A coordinator gets this long only if it has answered the probe. It may then be waiting for an intent.
        return (yield from self._aborted(error, node, may_know_key=liveness_timeout == OPERATION_TIMEOUT_SECONDS))

    def _aborted(self, error: Aborted, node: int, may_know_key: bool) -> Coro[Outcome]:
        """Return the outcome of a definite abort. The error names the conflicting key if the coordinator knows it."""
        self.submission.clear_doubt()
        if self.commit_set.lock_terms is not None:  # The client's own checks will show whether a dependency has failed.
            return Next.REPLAN
        if may_know_key and self.commit_set.find_conflict:
            reply = yield Send(node, 0, 0, GetConflictKey(self.submission.txn_id), RPC_TIMEOUT_SECONDS)
            if type(reply) is ConflictKeyResponse and reply.key is not None:
                error = blocked_error(reply.key)
                error.is_behind_lock, error.is_behind_turn = reply.is_lock, reply.is_turn
        return Failed(error)

    def _timed_out(self) -> Failed:
        cause = f", and the placement driver does not respond; {QUORUM_HINT}" if self._router.is_pd_silent else ""
        return Failed(Unavailable(f"no node accepted the commit in time{cause}; nothing was written"))


def _is_from_node(reply: object) -> bool:
    """Return whether a probe was answered by its node. A proxy that gets no answer is busy, or names no leader."""
    return reply is not None and type(reply) is not Busy and not (type(reply) is NotLeader and not reply.node)


def _transmit(send: Send, replies: list[object], has_ended: Signal) -> Coro[None]:
    reply = yield send
    replies.append(reply)
    has_ended.set()


def _before_status_check(seconds: float) -> float:
    """Return the part of the remaining time that leaves enough for looking up the transaction's status."""
    return max(seconds - STATUS_CHECK_SECONDS, seconds / 2)


def _extra_commit_seconds(commit_set: CommitSet, chunk_count: int) -> float:
    """Return how much longer than an ordinary operation a two-phase commit may take because of its size."""
    seconds = CHUNK_EXTRA_SECONDS * chunk_count + WRITE_EXTRA_SECONDS * len(commit_set.writes)
    seconds = LARGE_COMMIT_EXTRA_SECONDS + seconds if chunk_count > 1 else 0.0
    return min(seconds + commit_set.refresh_seconds, COMMIT_SECONDS_MAX - OPERATION_TIMEOUT_SECONDS)
