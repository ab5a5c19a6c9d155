"""The phases of a session, and the steps between them."""

from typing import Final

from argosy.node.base.codec import FastStruct
from argosy.node.base.coroutine import Coro
from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base.errors import HeldError, SqlError
from argosy.sql.executor.session_state import SessionState
from argosy.sql.executor.transaction_state import NO_WORK, TransactionState
from argosy.sql.executor.undo import ON_ROLLBACK, ONLY_LOCKS, Effect, Position
from argosy.sql.parser import ast
from argosy.sql.session.loading import reclaim
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import cause_of, sql_error
from argosy.sql.session.transactions.attempts import Failure, Transaction
from argosy.sql.session.transactions.records import Cancellation, Client, Rules, Usage, Work
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import (
    Aborted,
    ArgosyError,
    BadInput,
    HistoryCollected,
    LockTimeout,
)
lazy from argosy.sql.base.text_formats.points_in_time import read_point_in_time
lazy from argosy.sql.session.transactions.commit import after_commit
lazy from argosy.sql.storage.key_names import describe_key
lazy from argosy.txn.client.reads.past import Snapshot, open_snapshot

__dir__ = hide_date_classes(globals())

_ROLLBACK_HINT: Final = "run ROLLBACK, then retry the transaction"


class Idle(FastStruct):
    """The phase in which each statement is a transaction of its own."""


class Fresh(FastStruct):
    """An open transaction without results or writes, which can begin again unnoticed."""

    transaction: Transaction


class Active(FastStruct):
    """An open transaction that has results or writes."""

    transaction: Transaction


class InError(FastStruct):
    """PostgreSQL's block after an error. It accepts only its end, or ROLLBACK TO."""

    transaction: Transaction


class Committing(FastStruct):
    """A transaction whose commit is under way, or has failed while the caller may still `retry`."""

    transaction: Transaction


Open = Fresh | Active | InError
Phase = Idle | Open | Committing
IDLE: Final = Idle()


class Transactions:
    """The transactions of one client, in either dialect. Its coroutines raise SqlError."""

    def __init__(self, engine: EngineResources, session_state: SessionState, rules: Rules) -> None:
        self.session_state = session_state
        self.phase: Phase = IDLE
        self.usage = Usage()
        self.conflict_key = b""  # the range key of the last conflict that was reported, until the caller resets it
        self.cancellation = Cancellation()
        self.locker = session_state.locker
        self.locker.on_commit_wait = self.cancellation.on_commit_wait
        self._engine = engine
        self._client = Client(engine, session_state, rules, self.usage, self.cancellation)
        self._contended: Transaction | None = None  # the last block, if it has ended with a conflict or in a queue

    @property
    def state(self) -> TransactionState | None:
        """The attempt of the open transaction."""
        return self.phase.transaction.state if isinstance(self.phase, Open) else None

    @property
    def transaction(self) -> KvTransaction | None:
        """The key-value transaction under `state`."""
        return self.phase.transaction.attempt if isinstance(self.phase, Open) else None

    @property
    def is_in_block(self) -> bool:
        """Whether BEGIN has opened the transaction. An implicit one ends at the next Sync."""
        return not isinstance(self.phase, Idle) and self.phase.transaction.is_explicit

    @property
    def failed(self) -> bool:
        """Whether the open transaction was aborted. No savepoint can undo that, and COMMIT raises an error."""
        return isinstance(self.phase, Open) and self.phase.transaction.failure is not None

    # -- Statements --------------------------------------------------------------------------------------------------

    def run[T](self, work: Work[T]) -> Coro[T]:
        """Run work in the open transaction, or else in one of its own."""
        phase = self.phase
        assert not isinstance(phase, Committing), "a statement cannot start during a commit"
        try:
            if isinstance(phase, Idle):
                return (yield from self._run_alone(work))
            if phase.transaction.failure is not None:
                self.require_not_failed()
            if isinstance(phase, Fresh):
                return (yield from self._run_first(work, phase.transaction))
            return (yield from phase.transaction.run(work, may_retry=False))
        except ArgosyError as error:
            raise self._sql_error(error, work.text) from cause_of(error)

    def _run_alone[T](self, work: Work[T]) -> Coro[T]:
        transaction = Transaction(self._client, autocommit=True, commits=work.writes or work.commits)
        try:
            result = yield from transaction.run(work, may_retry=True)
        except BaseException:
            transaction.end(ON_ROLLBACK)
            raise
        state = transaction.state
        if state.transaction.loading or state.pending is not NO_WORK:
            yield from after_commit(state, self._engine, self.cancellation)
        return result

    def _run_first[T](self, work: Work[T], transaction: Transaction) -> Coro[T]:
        """Run work in a fresh transaction. If the client itself is retrying that, it keeps its priority."""
        may_retry = work.params is not None and self._client.rules.retries_blocks
        if may_retry:
            transaction.first_statement = work.text, work.params
        if may_retry and (earlier := self._contended) is not None:
            self._contended = None
            if earlier.first_statement == transaction.first_statement and (yield from earlier.wait_after_conflict()):
                transaction.retries = earlier.retries
                transaction.renew(earlier.retries.begin())
        result = yield from transaction.run(work, may_retry)
        if work.params is not None or transaction.state.transaction.has_writes:
            self.note_result()
        return result

    def note_result(self) -> None:
        """Note that the open transaction can no longer begin again unnoticed."""
        if isinstance(self.phase, Fresh):
            self.phase = Active(self.phase.transaction)

    def _sql_error(self, error: ArgosyError, text: str = "") -> ArgosyError:
        """Translate an error, and name the row or table of a conflict."""
        key = error.key if isinstance(error, (Aborted, LockTimeout)) else b""
        if key and (subject := describe_key(key, self._engine.schemas.known_tables())):
            error.add_note(subject)
        if isinstance(error, Aborted) and error.space:
            self.conflict_key = error.space + key
        return sql_error(error, text)

    # -- Beginning and ending ----------------------------------------------------------------------------------------

    def begin(self) -> None:
        """Begin a block, whose first read fixes its snapshot. Raises 25001 if a transaction is already open."""
        if self.phase is not IDLE:
            raise SqlError("25001", "a transaction is already open", hint="run COMMIT or ROLLBACK first")
        self.open(is_explicit=True)

    def open(self, is_explicit: bool = False) -> None:
        """Begin a transaction unless one is open. An implicit one can become explicit."""
        if isinstance(self.phase, Idle):
            self.phase = Fresh(Transaction(self._client, autocommit=False, is_explicit=is_explicit))
            self.usage.transactions += 1
        elif is_explicit:
            self.session_state.undo.save(Effect.SESSION, self.phase.transaction, "is_explicit")
            self.phase.transaction.is_explicit = True

    def set_snapshot(self, text: str) -> Coro[Snapshot]:
        """Execute SET TRANSACTION SNAPSHOT. The transaction is not fresh afterwards, so no retry reads the present."""
        self.require_not_failed()
        phase = self.phase
        if phase is IDLE:
            raise SqlError("25P01", "SET TRANSACTION SNAPSHOT needs an open transaction", hint="run BEGIN first")
        if not isinstance(phase, Fresh) or self.session_state.savepoint:
            raise SqlError("25001", "SET TRANSACTION SNAPSHOT must be called before any query")
        database = self._engine.database
        now = datetime.fromtimestamp(database.context.wall_clock(), self.session_state.settings.zone)
        try:
            snapshot = yield from open_snapshot(database, read_point_in_time(text, now))
            if (yield from snapshot.transaction.get(VERSION_KEY)) is None and self._engine.database_id:
                raise SqlError("3D000", "this database did not exist at that time")
        except (BadInput, HistoryCollected, Aborted) as error:
            raise SqlError("22023" if isinstance(error, BadInput) else "72000", str(error)) from error
        except ArgosyError as error:
            raise sql_error(error) from cause_of(error)
        phase.transaction.renew(snapshot.transaction)
        self.note_result()
        state = phase.transaction.state
        state.isolation = "serializable"  # READ COMMITTED would take a new snapshot for each statement.
        state.set_local("transaction_read_only", "on")
        return snapshot

    def commit(self) -> Coro[None]:
        """Commit the open transaction. It has ended even if this raises, unless the caller may `retry`."""
        assert isinstance(self.phase, Open), "a transaction is open"
        transaction = self.phase.transaction
        if transaction.failure is not None:
            self.rollback()
            message = "the transaction was aborted earlier, so COMMIT rolled it back"
            raise SqlError("25P02", message, hint="retry the transaction")
        self.phase = phase = Committing(transaction)
        try:
            yield from transaction.commit()
            self.phase = IDLE
            return (yield from after_commit(transaction.state, self._engine, self.cancellation))
        except BaseException as error:
            transaction.end_attempt()
            transaction.note_error(error)
            if self.phase is phase and not (transaction.failure and self.session_state.undo.restart_count):
                self.rollback()
            if not isinstance(error, ArgosyError):
                raise
            held = HeldError(self._sql_error(error))
            held.error.__cause__ = cause_of(error)
        yield from self.locker.release_unwanted()
        raise held.take()

    def rollback(self) -> None:
        """Roll back the open transaction, if there is one. This sends no request, so `clean_up` should follow."""
        phase = self.phase
        self.phase = IDLE
        if isinstance(phase, Open):
            phase.transaction.end_attempt()
        if not isinstance(phase, Idle):
            failure = phase.transaction.failure
            if (failure and failure.conflict) or phase.transaction.retries.is_queued:
                self._contended = phase.transaction
        self.session_state.end_transaction(ON_ROLLBACK)

    def retry(self, position: Position) -> Coro[bool]:
        """After a conflict, return to a position at which the transaction was fresh. Returns whether it could."""
        phase = self.phase
        if isinstance(phase, Idle) or not (position.is_open and position.is_repeatable):
            return False
        if is_retried := (yield from phase.transaction.retry(position)):
            self.phase = Fresh(phase.transaction)
        return is_retried

    def renew_if_unread(self) -> None:
        """Let the open transaction take a new snapshot, if it has done nothing that depends on its present one."""
        assert isinstance(self.phase, Open), "a transaction is open"
        state = self.phase.transaction.state
        attempt = state.transaction.state
        has_work = state.outbox or attempt.writes or attempt.locks or state.pending is not NO_WORK
        if not (has_work or attempt.is_read_committed) and attempt.reads.has_nothing_but(state.catalog.key):
            self.phase.transaction.renew(self._engine.database.begin())

    # -- Errors and savepoints ---------------------------------------------------------------------------------------

    def require_not_failed(self) -> None:
        """Raise 25P02 if the open transaction has failed."""
        if self.failed:
            message = "the current transaction was aborted and accepts no more statements"
            raise SqlError("25P02", message, hint=_ROLLBACK_HINT)

    def abort(self) -> None:
        """Let the open transaction, if there is one, accept nothing but its rollback."""
        if isinstance(self.phase, Open):
            self.phase.transaction.failure = Failure()

    def fail(self) -> None:
        """Enter PostgreSQL's state after an error. An implicit transaction ends."""
        self.cancellation.clear()
        if not (isinstance(self.phase, Open) and self.is_in_block):
            self.rollback()
            return
        self.phase = InError(self.phase.transaction)
        session = self.session_state
        # As in PostgreSQL, others need not wait for the client's ROLLBACK.
        session.undo.return_to(session.savepoint.position if session.savepoint else session.undo.start, ONLY_LOCKS)
        if session.savepoint is None:
            self.phase.transaction.state.give_up_locks(0)

    def use_savepoint(self, statement: ast.Savepoint | ast.Release | ast.RollbackTo) -> None:
        """Execute SAVEPOINT, RELEASE or ROLLBACK TO. This sends no request, so `clean_up` should follow."""
        if self.failed and isinstance(statement, ast.RollbackTo):
            # Frameworks answer any error in a nested block with ROLLBACK TO, and then report this error instead.
            message = "the whole transaction was aborted, which a savepoint cannot undo"
            raise SqlError("40001", message, hint=_ROLLBACK_HINT)
        self.require_not_failed()
        if not isinstance(self.phase, Open):
            raise SqlError("25P01", "savepoints can only be used in a transaction", hint="run BEGIN first")
        state = self.phase.transaction.state
        if isinstance(statement, ast.Savepoint):
            state.add_savepoint(statement.name)
        elif isinstance(statement, ast.Release):
            state.release_savepoint(statement.name)
        else:
            state.undo.return_to(state.session.find_savepoint(statement.name).position, ON_ROLLBACK)
        if isinstance(self.phase, InError):
            self.phase = Active(self.phase.transaction)

    # -- Cleaning up -------------------------------------------------------------------------------------------------

    @property
    def needs_clean_up(self) -> bool:
        """Whether `clean_up` has anything to do."""
        for each in self.session_state.participants:
            if each.needs_clean_up(self.phase is not IDLE):
                return True
        is_queued = self._contended is not None and self._contended.retries.is_queued
        has_storage = self.phase is IDLE and bool(self._engine.ended_leases)
        return is_queued or has_storage or self.locker.has_unwanted

    def clean_up(self) -> Coro[None]:
        """Give up the locks that were rolled back, and the turns and unpublished storage of ended transactions."""
        if self._contended is not None:
            yield from self._contended.retries.leave_queues()
        yield from self.locker.release_unwanted()
        for each in self.session_state.participants:
            if each.needs_clean_up(self.phase is not IDLE):
                yield from each.clean_up()
        if self.phase is IDLE:
            yield from reclaim(self._engine, self.session_state.progress)
