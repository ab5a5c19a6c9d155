"""The commit of writes that lie in one range, with one log entry (rules C2, N13 and M4)."""

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.disk_messages import DiskFull
from argosy.ranges.routing.router import MOVED, write_timeout
from argosy.txn.client.commit.commit_set import CommitSet
from argosy.txn.client.commit.committer import TxnCommitter
from argosy.txn.client.commit.submission import Failed, Next, Outcome, Submission, unknown_because
from argosy.txn.client.errors import abort_error, is_last_chance
from argosy.txn.protocol.replies import (
    AddRefused,
    Committed,
    Locked,
    OnePhaseRejected,
    QueryIntentResponse,
    ReadConflict,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
)
from argosy.txn.requests.read import QueryIntent


def is_in_one_range(submission: Submission, commit_set: CommitSet) -> Coro[bool]:
    """Return whether one range is believed to hold the writes, and the dependencies that its leader must check."""
    router, first, last = submission.router, submission.primary, commit_set.writes[-1][0]
    if commit_set.lock_terms is not None:
        first = min(first, commit_set.reads[0])
        last = max(last, commit_set.reads[-1])
    descriptor = router.range_cache.find(first)
    if descriptor is None:
        descriptor = yield from router.locate(first, submission.seconds_left())
    return descriptor is not None and last < descriptor.end


class OnePhaseSender:
    """The sender of a `OnePhaseCommit`, an `ExactCommit` or a `LockedCommit`."""

    def __init__(self, committer: TxnCommitter, submission: Submission, commit_set: CommitSet) -> None:
        self.submission = submission
        self.commit_set = commit_set
        self._committer = committer
        self._min_commit_ts = commit_set.min_commit_ts or commit_set.start_ts
        if len(commit_set.writes) == 1:
            submission.conflict_key = submission.primary

    def send(self) -> Coro[Outcome]:
        """Send the command until the range's leader replies, and return what follows from that reply."""
        submission, commit_set = self.submission, self.commit_set
        result = yield from submission.router.call(
            submission.primary,
            commit_set.command(submission.txn_id, self._min_commit_ts),
            submission.seconds_left(),
            result=submission.result,
            follow_range_change=False,
            rpc_timeout=write_timeout(len(commit_set.writes)),
        )
        reply = result.reply
        if type(reply) is Committed:
            submission.has_released_locks = commit_set.lock_terms is not None
            return reply
        patience = 0.0 if commit_set.waits_for_locks else submission.seconds_left()
        match reply:
            case TxnAborted():
                submission.clear_doubt()
                return Failed(abort_error(reply))
            case TimestampPushed():
                submission.is_contended = True
                # Without a fresh timestamp, retrying with the old one is slower but still safe (rule C1).
                self._min_commit_ts = (yield from submission.router.get_timestamps()) or self._min_commit_ts
                return Next.SEND
            case Locked(intent) if not is_last_chance(intent, patience):
                submission.is_contended = True
                submission.conflict_key = intent.key
                return Next.SEND
            case ReadConflict() | StartTsTooOld() | Locked():
                return (yield from submission.roll_back()) or Failed(abort_error(reply))
            case AddRefused():
                return (yield from submission.roll_back()) or Next.READ_ADDS
            case OnePhaseRejected() | DiskFull(_, True):  # Two-phase commit can split the writes.
                return (yield from self._withdraw())
            case _ if reply is MOVED:
                return (yield from self._follow_range_change())
        return submission.give_up()

    def _withdraw(self) -> Coro[Outcome]:
        """Make way for another protocol. A rollback record bars the id, so that protocol then needs a new one."""
        submission = self.submission
        if submission.is_in_doubt:
            if (outcome := (yield from submission.roll_back())) is not None:
                return outcome
            submission.renew(self._committer.txn_ids.next(), submission.start_ts)
        return Next.REPLAN

    def _follow_range_change(self) -> Coro[Outcome]:
        submission = self.submission
        if submission.is_in_doubt:
            return (yield from self._query_after_range_change())
        # Every attempt was definitely rejected, so it is safe to start over.
        submission.result.range_version = 0
        submission.result.reason = ""
        return Next.SEND if (yield from is_in_one_range(submission, self.commit_set)) else Next.REPLAN

    def _query_after_range_change(self) -> Coro[Outcome]:
        """Find out whether an unanswered attempt was applied before a split or merge.

        The query uses a newer range version than any attempt did, so no attempt can be applied after it (rule M4).
        """
        submission = self.submission
        query = QueryIntent(submission.primary, submission.txn_id, submission.start_ts)
        result = yield from submission.router.call(
            query.key, query, submission.seconds_left(), newer_than_version=submission.result.range_version
        )
        if type(result.reply) is not QueryIntentResponse:
            cause = "the range was split or merged during the commit, and the transaction status could not be read"
            return Failed(None, unknown_because(cause, "commit"))
        assert not result.reply.is_intent, "a transaction that never sent a Prewrite has an intent"
        if result.reply.commit_ts:
            return Committed(result.reply.commit_ts)
        submission.clear_doubt()
        return Next.REPLAN
