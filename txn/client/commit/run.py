"""The commit of an attempt: one loop that plans, prepares and sends until the outcome is decided.

A caller may abandon a commit at any point, which is equivalent to a client crash. A one-phase commit is atomic anyway,
and a coordinator finishes a two-phase commit on its own.
"""

from typing import TYPE_CHECKING

from argosy.node.base.coroutine import Coro
from argosy.ranges.routing.router import SendResult
from argosy.txn.client.commit.backoff import CommitBackoff, remember_contest
from argosy.txn.client.commit.commit_set import CommitSet
from argosy.txn.client.commit.large import LargeCommit
from argosy.txn.client.commit.one_phase import OnePhaseSender, is_in_one_range
from argosy.txn.client.commit.plan import (
    CommitProtocol,
    choose_protocol,
    choose_validation,
    has_dependencies,
    may_repeat,
)
from argosy.txn.client.commit.prepare import prepare
from argosy.txn.client.commit.submission import Failed, Next, Submission, failed_by
from argosy.txn.client.commit.two_phase import TwoPhaseSender, start_at_check_ts
from argosy.txn.client.locks.committing import validate_deferred
from argosy.txn.client.revalidation import ALL_KEYS, next_snapshot
from argosy.txn.protocol.errors import Aborted, ArgosyError
from argosy.txn.protocol.replies import Committed

if TYPE_CHECKING:
    from argosy.txn.client.transaction import KvTransaction

Sender = OnePhaseSender | TwoPhaseSender | LargeCommit


def commit(transaction: "KvTransaction", find_conflict: bool) -> Coro[int]:
    """Commit as `KvTransaction.commit` describes. The attempt stays open if a guard or the hook raises."""
    state = transaction.state
    state.require_open()
    if state.terms.guards:
        return (yield from _commit_guarded(transaction, find_conflict))
    if state.terms.hook is not None:
        yield from state.terms.hook.before_commit(transaction)
    if not transaction.has_writes:  # rule C0
        state.end()
    elif has_dependencies(state):
        yield from _commit_and_unlock(transaction, find_conflict)
    else:
        yield from CommitLoop(transaction, find_conflict).run()
    state.activity.end()
    return state.commit_ts or state.start_ts


def _commit_guarded(transaction: "KvTransaction", find_conflict: bool) -> Coro[int]:
    """Verify the guards before the commit, and let them explain an abort (rule D2)."""
    guards = transaction.state.terms.guards
    for guard in guards:
        yield from guard.verify(transaction)
    transaction.state.terms.keep_guards(0)
    try:
        return (yield from commit(transaction, find_conflict))
    except Aborted as error:
        aborted = error
    try:
        for guard in guards:
            yield from guard.explain_abort(transaction.database.begin())
        raise aborted
    finally:
        del aborted  # The error's traceback refers to this frame.


def _commit_and_unlock(transaction: "KvTransaction", find_conflict: bool) -> Coro[None]:
    """Commit an attempt with dependencies, and release its locks whatever the outcome."""
    state = transaction.state
    if state.is_read_committed:
        next_snapshot(transaction, ALL_KEYS)
    failure: ArgosyError | None = None
    try:
        yield from CommitLoop(transaction, find_conflict).run()
    except ArgosyError as error:
        failure = error
    try:
        if state.locks is not None:
            yield from state.locks.release_unwanted()
        if isinstance(failure, Aborted):
            remember_contest(transaction, failure)
        if failure is not None:
            raise failure
    finally:
        failure = None  # The error's traceback refers to this frame.
    if state.locker is not None:
        state.locker.contested = frozenset()


class CommitLoop:
    """The rounds of one commit (`txn/client/commit/plan.py`). `_sender` is that of the present round, once it has one.

    Another round begins only if no request of the last one can take effect, so at most one round commits.
    """

    def __init__(self, transaction: "KvTransaction", find_conflict: bool) -> None:
        self._transaction = transaction
        self._state = transaction.state
        self._committer = transaction.committer
        self._find_conflict = find_conflict
        self._is_first_round = True
        self._was_refused = False  # whether a range has refused an add
        self._sender: Sender | None = None
        self._backoff: CommitBackoff | None = None  # set once a round was aborted

    def run(self) -> Coro[None]:
        """Commit, and end the attempt. Raises Aborted, OutcomeUnknown, Unavailable, BadInput or an add's error."""
        state = self._state
        state.begin_preparing()
        outcome: Committed | Next | Aborted = Next.SEND
        try:
            while not isinstance(outcome, Committed):
                if isinstance(outcome, Aborted):
                    yield from self._back_off(outcome)
                elif outcome is Next.REPLAN:
                    self._replan()
                elif outcome is Next.READ_ADDS:
                    self._was_refused = True
                    self._end_round()
                try:
                    outcome = yield from (self._begin_round() if self._sender is None else self._send(self._sender))
                except Aborted as error:
                    if not may_repeat(state, error) or (self._backoff is not None and self._backoff.is_exhausted()):
                        raise
                    outcome = error.with_traceback(None)  # The error's traceback refers to this frame.
            state.record_commit(outcome.commit_ts)
        finally:
            self._committer.in_flight.discard(state)
            state.end()

    def _begin_round(self) -> Coro[Committed | Next]:
        """Choose the validation and the protocol, and do all that precedes the sending of writes."""
        state, committer = self._state, self._committer
        if state.reads.deferred:
            yield from validate_deferred(self._transaction)
        validation = choose_validation(state, self._is_first_round, self._backoff is not None, self._was_refused)
        commit_set = yield from prepare(self._transaction, validation, self._find_conflict, self._was_refused)
        if commit_set is None:
            return Next.REPLAN
        protocol = choose_protocol(commit_set, is_in_one_range=True)  # Only a commit that is small needs the route.
        if protocol is CommitProtocol.NOTHING:
            return Committed(commit_set.start_ts)
        if protocol is CommitProtocol.REFRESH:
            yield from committer.validate_reads(commit_set, state.timeout)
            return Committed(commit_set.min_commit_ts)
        self._sender = yield from self._new_sender(commit_set, protocol)
        return Next.REPLAN if self._sender is None else Next.SEND

    def _new_sender(self, commit_set: CommitSet, protocol: CommitProtocol | None) -> Coro[Sender | None]:
        """Return the sender of a round with writes, under a new id, or None if the round cannot commit."""
        state, committer = self._state, self._committer
        txn_id, primary = committer.txn_ids.next(), commit_set.primary
        submission = Submission(committer.router, txn_id, primary, commit_set.start_ts, state.timeout, SendResult())
        if protocol is CommitProtocol.LARGE:  # It is not in flight until it asks for its record.
            return LargeCommit(self._transaction, submission, commit_set)
        committer.in_flight.add(state)
        if protocol is CommitProtocol.ONE_PHASE:
            if (yield from is_in_one_range(submission, commit_set)):
                return OnePhaseSender(committer, submission, commit_set)
            protocol = choose_protocol(commit_set, is_in_one_range=False)
        if protocol is CommitProtocol.CHECKED and not (yield from start_at_check_ts(submission, commit_set)):
            return None
        return None if protocol is None else TwoPhaseSender(committer, submission, commit_set)

    def _send(self, sender: Sender) -> Coro[Committed | Next]:
        """Let the protocol take one step, and raise the error of a failure."""
        submission = sender.submission
        try:
            outcome = yield from sender.send()
        except ArgosyError as error:
            outcome = failed_by(error)
        if isinstance(outcome, Failed):
            try:
                raise submission.error_for(outcome)
            finally:
                del outcome  # The error's traceback refers to this frame.
        if isinstance(outcome, Committed):
            submission.router.observe_timestamp(outcome.commit_ts)
            if submission.has_released_locks and self._state.locks is not None:
                self._state.locks.on_released_by_commit()
        return outcome

    def _replan(self) -> None:
        """Continue with two phases after a leader has rejected one, or else with a new round."""
        sender = self._sender
        if sender is not None and sender.commit_set.lock_terms is None:
            self._sender = TwoPhaseSender(self._committer, sender.submission, sender.commit_set)
        else:
            self._end_round()

    def _back_off(self, failure: Aborted) -> Coro[None]:
        """End an aborted round, and wait before the next one."""
        self._end_round()
        self._backoff = self._backoff or CommitBackoff(self._transaction)
        yield from self._backoff.wait(failure)

    def _end_round(self) -> None:
        assert self._sender is None or not self._sender.submission.is_in_doubt, "two rounds could both commit"
        self._sender = None
        self._is_first_round = False
        self._committer.in_flight.discard(self._state)
        self._state.begin_preparing()
