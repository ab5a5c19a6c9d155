"""The state machine of a session's transactions, and the one loop that runs a statement."""

from contextlib import suppress
from datetime import datetime
from functools import partial
from operator import attrgetter
from typing import TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.points_in_time import read_point_in_time
from argosy.sql.executor.session_state import SessionState
from argosy.sql.executor.stored_code import NeedsCommit, NeedsDetach
from argosy.sql.executor.transaction_state import DEFAULT_MODES, NO_WORK, SqlSavepoint, TransactionState
from argosy.sql.parser import ast
from argosy.sql.session.loading import (
    StorageAttempts,
    reclaim,
)
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import cause_of, sql_error
from argosy.sql.session.statement_runs import run_statement
from argosy.sql.session.transactions.commit import adopt_outbox, finish_schema_change, prepare_commit
from argosy.sql.session.transactions.records import (
    IN_BLOCK,
    Cancellation,
    Conflict,
    Phase,
    Rules,
    Start,
    Usage,
    Work,
)
from argosy.sql.session.versions import require_postgres_version
from argosy.sql.storage.catalog import SchemaCache
from argosy.sql.storage.catalog_dependency import CatalogDependency
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.sql.storage.key_names import describe_key
from argosy.txn.client.reads.past import Snapshot, open_snapshot
from argosy.txn.client.retries.loop import RetryLoop
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import (
    Aborted,
    ArgosyError,
    BadInput,
    Deadlock,
    HistoryCollected,
    LockTimeout,
    PermissionDenied,
    Unavailable,
)

T = TypeVar("T")


class Transactions:
    """The transactions of one client, in either dialect. Its coroutines raise SqlError.

    1. `state` is the open transaction. It is None while the `phase` is IDLE, and during a commit.
    2. A failed statement changes nothing. If the transaction was aborted or the database was unavailable, the
       transaction has `failed`. No savepoint can undo that, and COMMIT rolls back and raises an error.
    3. `is_fresh` is true until the transaction has produced a result. Until then it can begin again unnoticed.
    4. `_conflict` holds an attempt that was just aborted. It moves to `_reported` if the client gets the error.
       `_retries` holds the block's priority and its places in the queues of contended keys, which serve the next
       attempt whether the session or the client makes it.
    """

    def __init__(self, engine: EngineResources, session_state: SessionState, rules: Rules) -> None:
        self.session_state = session_state
        self.phase = Phase.IDLE
        self.state: TransactionState | None = None
        self.failed = False
        self.is_fresh = True
        self.usage = Usage()
        self.cancellation = Cancellation()
        session_state.locker.on_commit_wait = self.cancellation.on_commit_wait
        self._engine = engine
        self._rules = rules
        self._retries: RetryLoop | None = None
        self._conflict: Conflict | None = None
        self._reported: Conflict | None = None
        self._first_statement: object = None

    @property
    def transaction(self) -> KvTransaction | None:
        """The key-value transaction under `state`."""
        return None if self.state is None else self.state.transaction.published

    @property
    def savepoints(self) -> list[SqlSavepoint]:
        """The savepoints of the open transaction, oldest first."""
        return [] if self.state is None else self.state.savepoints

    # -- The loop of a statement -------------------------------------------------------------------------------------

    def run(self, work: Work[T]) -> Coro[T]:
        """Run work in the open transaction, or else in one of its own: begin, execute, retry if need be, and commit."""
        session = self.session_state
        is_alone = self.state is None
        for each in session.participants:
            each.start_statement()
        try:
            self.require_not_failed()
            if is_alone:
                work.start = self.start()
            elif self.is_fresh and work.params is not None and self._rules.retries_blocks:
                yield from self._prepare_first(work)
            while True:
                if work.writes and self._engine.database.context.cluster_version < self._rules.write_version:
                    yield from require_postgres_version(self._engine)
                state = self.state or self._begin_alone(work)
                body = partial(work.storage.run, work.body) if is_alone and work.storage else work.body
                try:
                    if work.writes:
                        state.require_writable()
                    result = yield from run_statement(body, state)
                    for each in session.participants:
                        yield from each.finish_statement()
                    if work.check is not None:
                        work.check(result)
                    if is_alone:
                        yield from self._commit(state, work.retries)
                    break
                except Exception as error:
                    if not (yield from self._recover(work, state, error)):
                        raise
                finally:
                    if is_alone:
                        self._end_attempt(state)
            if not is_alone and work.params is not None:
                self.is_fresh = False
            if session.locker.has_unwanted:
                yield from self.release_locks()
            if is_alone and (work.storage or state.pending is not NO_WORK):
                yield from self._after_commit(state)
            return result
        except ArgosyError as error:
            self._name_key(error)
            raise sql_error(error, work.text) from cause_of(error)
        finally:
            if is_alone:
                self._end_transaction()

    def _prepare_first(self, work: Work[T]) -> Coro[None]:
        """Let the first statement of a block be retried. If the client itself retries, the block keeps its priority."""
        previous = self._first_statement
        self._first_statement = work.text, work.params
        work.start = self.start()
        if (reported := self._reported) is None:
            return
        self._reported = None
        if previous == self._first_statement:
            self._conflict = reported
            yield from self.retry(work.start, is_by_client=True)
        else:
            self._conflict = self._retries = None

    def _begin_alone(self, work: Work[T]) -> TransactionState:
        database = self._engine.database
        if work.retries is None and (work.writes or work.commits):
            work.retries = RetryLoop(database, None, database.timeout, database.router.now() + database.timeout)
        state = self._new_state((work.retries or database).begin(), autocommit=True)
        state.commits = work.retries is not None
        return state

    def _recover(self, work: Work[T], state: TransactionState, error: Exception) -> Coro[bool]:
        """Clean up after a failed attempt, and return whether another one is to follow."""
        if isinstance(error, NeedsDetach):
            yield from error.results.detach_portals()
            return True
        if state.autocommit:
            self._end_attempt(state)
            yield from self.release_locks()
            is_retried = yield from self._retry_alone(work, state, error)
            if work.storage and not is_retried:
                yield from reclaim(self._engine, self.session_state.progress)
        else:
            is_survived = isinstance(error, Deadlock) and self._rules.survives_deadlock
            if isinstance(error, Aborted | Unavailable | PermissionDenied) and not is_survived:
                self.failed = True
                state.give_up_locks(0)
            self._note_conflict(state, error)
            yield from self.release_locks()
            is_retried = work.start is not None and (yield from self.retry(work.start))
            if work.start is not None and isinstance(error, ArgosyError):
                self.is_fresh = is_retried
        if is_retried:
            assert work.start is not None, "only work with a start is retried"
            self._forget_attempt(work.start)
            self.session_state.start_attempt()
        return is_retried

    def _retry_alone(self, work: Work[T], state: TransactionState, error: Exception) -> Coro[bool]:
        if (retries := work.retries) is not None:
            if isinstance(error, Aborted) and self.cancellation.error is None:
                self.cancellation.is_committing = False
                with suppress(Aborted):
                    yield from retries.prepare_retry(state.transaction.published, error)
                    self.usage.retries += 1
                    return True
            work.retries = None
            yield from retries.leave_queues()
        if isinstance(error, Aborted):
            self.cancellation.enter(is_committing=False)
            return work.storage is not None and work.storage.take_more_time()
        if not isinstance(error, NeedsCommit):  # Only running a statement shows what its functions and triggers do.
            return False
        work.commits = True
        if error.creates_storage:
            work.writes = True
            work.storage = StorageAttempts(self._engine)
        return True

    def _name_key(self, error: ArgosyError) -> None:
        """Note the row or table of a conflict on its error, for `sql_error`."""
        key = error.key if isinstance(error, Aborted | LockTimeout) else b""
        if key and (subject := describe_key(key, self._engine.schemas.known_tables())):
            error.add_note(subject)

    # -- Beginning and ending ----------------------------------------------------------------------------------------

    def begin(self, phase: Phase = Phase.EXPLICIT) -> None:
        """Begin a transaction, whose first read fixes its snapshot. Raises 25001 if one is already open."""
        if self.state is not None:
            raise SqlError("25001", "a transaction is already open", hint="run COMMIT or ROLLBACK first")
        self.state = self._new_state(self._engine.database.begin(), autocommit=False)
        self.phase = phase
        self.usage.transactions += 1

    def open(self, phase: Phase = Phase.IMPLICIT) -> None:
        """Begin a transaction unless one is open. An implicit one can become explicit."""
        if self.state is None:
            self.begin(phase)
        elif self.phase is Phase.IMPLICIT:
            self.phase = phase

    def set_snapshot(self, text: str) -> Coro[Snapshot]:
        """Execute SET TRANSACTION SNAPSHOT. The transaction is not fresh afterwards, so no retry reads the present."""
        self.require_not_failed()
        old = self.state
        if old is None:
            raise SqlError("25P01", "SET TRANSACTION SNAPSHOT needs an open transaction", hint="run BEGIN first")
        if not self.is_fresh or old.savepoints or old.transaction.has_writes or old.transaction.has_locks:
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
        self._end_attempt(old)
        self.state = state = self._new_state(snapshot.transaction, autocommit=False)
        self.is_fresh = False
        state.has_begun = True  # READ COMMITTED would take a new snapshot for each statement.
        state.set_modes(old.modes)
        state.set_local("transaction_read_only", "on")
        return snapshot

    def _new_state(self, transaction: KvTransaction, autocommit: bool) -> TransactionState:
        engine = self._engine
        schemas = SchemaCache() if transaction.state.read_only else engine.schemas  # No plan of the past is kept.
        catalog = CatalogDependency(schemas, engine.catalog_version, engine.workspace.pace)
        return TransactionState(
            transaction, autocommit, engine.sources, self.session_state, engine.workspace, engine.statistics, catalog
        )

    def commit(self) -> Coro[None]:
        """Commit the open transaction. It has ended even if this raises."""
        state = self.state
        assert state is not None, "a transaction is open"
        if self.failed:
            self.rollback()
            raise SqlError(
                "25P02", "the transaction was aborted earlier, so COMMIT rolled it back", hint="retry the transaction"
            )
        self.state = None
        try:
            try:
                yield from self._commit(state, None)
            except Aborted as error:
                self._note_conflict(state, error)
                raise
            finally:
                self._end_attempt(state)
            self._reported = None
            yield from self._leave_queues()
            yield from self._after_commit(state)
        except ArgosyError as error:
            self._name_key(error)
            yield from self.release_locks()
            raise sql_error(error) from cause_of(error)
        finally:
            self._end_transaction()

    def _commit(self, state: TransactionState, retries: RetryLoop | None) -> Coro[None]:
        transaction = state.transaction.published
        if state.commits:
            has_writes = yield from prepare_commit(state, self._engine)
            self.cancellation.enter(is_committing=has_writes)
            if retries is not None:
                yield from retries.commit(transaction)
            elif not self._rules.retries_blocks:
                yield from transaction.commit()
            elif has_writes:
                yield from self._engine.database.commit_resolving(transaction, find_conflict=True)
            self.cancellation.error = None
        elif state.outbox is not None:
            yield from self.run(Work(partial(adopt_outbox, state.outbox), commits=True))
        if state.modes is not DEFAULT_MODES:
            self.session_state.commit_settings(state)
        for each in self.session_state.participants:
            each.on_commit()

    def _after_commit(self, state: TransactionState) -> Coro[None]:
        if self._engine.ended_leases:
            yield from reclaim(self._engine, self.session_state.progress)
        if state.pending is not NO_WORK:
            yield from finish_schema_change(state, self._engine, self.cancellation)

    def rollback(self) -> None:
        """Roll back the open transaction, if there is one. This sends no request, so `clean_up` should follow."""
        if self.state is not None:
            self._end_attempt(self.state)
        self._end_transaction()

    def _end_attempt(self, state: TransactionState) -> None:
        """Roll back whatever an attempt has not committed. A query without locks stays open for its further rows."""
        if state.commits or state.transaction.has_locks:
            state.transaction.rollback()
        state.has_ended = True
        if self.state is state:
            self.state = None
        if self.state is None and state.modes is not DEFAULT_MODES:
            self.session_state.use_local_settings({})

    def _end_transaction(self) -> None:
        if self.state is not None:  # An abandoned coroutine is closed after the next transaction has begun.
            return
        self.phase = Phase.IDLE
        self.failed = False
        self.is_fresh = True
        for each in self.session_state.participants:
            each.end_transaction(0)

    # -- Errors and savepoints ---------------------------------------------------------------------------------------

    def require_not_failed(self) -> None:
        """Raise 25P02 if the open transaction has failed."""
        if self.failed:
            raise SqlError(
                "25P02",
                "the current transaction was aborted and accepts no more statements",
                hint="run ROLLBACK, then retry the transaction",
            )

    def fail(self) -> None:
        """Enter PostgreSQL's state after an error. An implicit transaction ends."""
        participants = self.session_state.participants
        for each in participants:
            each.on_failure()
        self._reported = self._conflict or self._reported
        self._conflict = None
        self.cancellation.clear()
        if self.phase not in IN_BLOCK:
            self.rollback()
            return
        self.phase = Phase.IN_ERROR
        if (state := self.state) is not None:  # As in PostgreSQL, others need not wait for the client's ROLLBACK.
            state.give_up_locks(state.savepoints[-1].writes.lock_position if state.savepoints else 0)
            for each in participants:
                each.end_transaction(len(state.savepoints))

    def use_savepoint(self, statement: ast.Savepoint | ast.Release | ast.RollbackTo) -> Coro[int]:
        """Execute SAVEPOINT, RELEASE or ROLLBACK TO, and return the number of savepoints that are left."""
        state = self.state
        if self.failed and isinstance(statement, ast.RollbackTo):
            # Frameworks answer any error in a nested block with ROLLBACK TO, and then report this error instead.
            message = "the whole transaction was aborted, which a savepoint cannot undo"
            raise SqlError("40001", message, hint="run ROLLBACK, then retry the transaction")
        self.require_not_failed()
        if state is None:
            raise SqlError("25P01", "savepoints can only be used in a transaction", hint="run BEGIN first")
        if isinstance(statement, ast.Savepoint):
            state.savepoint(statement.name)
        elif isinstance(statement, ast.Release):
            state.release(statement.name)
        else:
            state.rollback_to(statement.name)
            for each in self.session_state.participants:
                each.end_transaction(len(state.savepoints))
            yield from self.clean_up()
        self.phase = Phase.EXPLICIT
        for each in self.session_state.participants:
            each.keep_savepoints(len(state.savepoints))
        return len(state.savepoints)

    # -- Cleaning up -------------------------------------------------------------------------------------------------

    @property
    def has_unwanted_locks(self) -> bool:
        """Whether `release_locks` has anything to do."""
        return self.session_state.locker.has_unwanted

    def release_locks(self) -> Coro[None]:
        """Release the locks of what was rolled back. They would otherwise stay for up to another second."""
        return self.session_state.locker.release_unwanted()

    @property
    def needs_clean_up(self) -> bool:
        """Whether `clean_up` has anything to do."""
        for each in self.session_state.participants:
            if each.needs_clean_up(self.state is not None):
                return True
        has_leftovers = self.state is None and bool(self._retries or self._engine.ended_leases)
        return has_leftovers or self.session_state.locker.has_unwanted

    def clean_up(self) -> Coro[None]:
        """Give up the locks that were rolled back, and the turns and unpublished storage of ended transactions."""
        if self.state is None and self._retries is not None:
            yield from self._retries.leave_queues()
            if self._reported is None:
                self._retries = None
        yield from self.release_locks()
        for each in self.session_state.participants:
            if each.needs_clean_up(self.state is not None):
                yield from each.clean_up()
        if self.state is None:
            yield from reclaim(self._engine, self.session_state.progress)

    # -- Retries of blocks -------------------------------------------------------------------------------------------

    def start(self) -> Start:
        """Return the state of a fresh transaction for `retry`."""
        state = self.state
        drawn = self.session_state.drawn_values()
        if state is None:
            return Start(Phase.IMPLICIT, drawn, DEFAULT_MODES, ())
        return Start(self.phase, drawn, state.modes, tuple(map(attrgetter("name", "modes"), state.savepoints)))

    def _note_conflict(self, state: TransactionState, error: Exception) -> None:
        if isinstance(error, Aborted) and self._rules.retries_blocks:
            self.cancellation.is_committing = False
            self._conflict = None if isinstance(error, Deadlock) else Conflict(state.transaction.published, error)

    def retry(self, start: Start, is_by_client: bool = False) -> Coro[bool]:
        """Begin the block again after a conflict. Returns False if there was none, or if the time is up."""
        conflict = self._conflict
        if conflict is None:
            return False
        self._conflict = None
        self.cancellation.enter(is_committing=False)
        database = self._engine.database
        if self._retries is None:
            self._retries = RetryLoop(database, None, database.timeout)
        try:
            yield from self._retries.prepare_retry(conflict.transaction, conflict.error)
        except (Aborted, Unavailable):
            yield from self._leave_queues()
            if not is_by_client:
                return False
        self._restart(start)
        self.is_fresh = True
        self.usage.retries += not is_by_client
        return True

    def renew_if_unread(self) -> None:
        """Let the open transaction take a new snapshot, if it has done nothing that depends on its present one."""
        assert self.state is not None, "a transaction is open"
        transaction = self.state.transaction
        attempt = transaction.state
        if self.state.outbox or attempt.writes or attempt.spans or attempt.locks or attempt.is_read_committed:
            return
        if attempt.reads.keys() <= {transaction.range_key(VERSION_KEY)}:
            self._restart(self.start())

    def _restart(self, start: Start) -> None:
        """Replace the transaction with a new attempt, which has its settings and savepoints but no snapshot."""
        if self.state is not None:
            self._end_attempt(self.state)
        self._forget_attempt(start)
        self.state = state = self._new_state((self._retries or self._engine.database).begin(), autocommit=False)
        self.phase = start.phase
        self.failed = False
        for name, modes in start.savepoints:
            state.set_modes(modes)
            state.savepoint(name)
        state.set_modes(start.modes)

    def _forget_attempt(self, start: Start) -> None:
        self.session_state.restore_drawn(start.drawn)
        for each in self.session_state.participants:
            each.on_failure()

    def _leave_queues(self) -> Coro[None]:
        if (retries := self._retries) is not None:
            self._retries = None
            yield from retries.leave_queues()
