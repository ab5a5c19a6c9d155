"""PostgreSQL's transaction blocks on top of a `Session`: the failed state, interruption, and retries."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.transaction_state import DEFAULT_MODES, Modes, PendingWork, TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.postgres.advisory import lock_lost
from argosy.sql.postgres.errors import name_table
from argosy.sql.postgres.state import PostgresState
from argosy.sql.session.loading import reclaim
from argosy.sql.session.result import Result, translate_errors
from argosy.sql.session.session import Session, SqlEngine
from argosy.sql.session.versions import require_postgres_version
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.sql.storage.notifications import NotificationOutbox
from argosy.sql.storage.versions import POSTGRES_VERSION
from argosy.txn.client.retries.loop import RetryLoop
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, Deadlock, LockLost, Unavailable

T = TypeVar("T")
Check = Callable[[Result], None]


class Start(NamedTuple):
    """The state of a transaction that has produced no result yet, from which it can begin again."""

    explicit: bool
    modes: Modes
    savepoints: tuple[tuple[str, Modes], ...]


@dataclass(slots=True)
class Usage:
    """The number of transaction blocks that a session has opened, explicit or not, and of attempts that it repeated."""

    transactions: int = 0
    retries: int = 0


class Transactions(Session):
    """The transactions of one PostgreSQL connection.

    1. An open transaction is `explicit` after BEGIN. Otherwise it is implicit, and ends at the next Sync.
    2. `in_error` is true after any error in an explicit transaction. `failed` also means that no savepoint can help.
    3. `is_fresh` is true until the transaction has produced a result. Until then it can begin again unnoticed.
    4. `committing` is true from the start of a commit until it has failed or the next statement starts, except while
       it waits for a lock. The coroutine must not be closed then, because the client would be told that a committed
       transaction was cancelled.
    5. `_conflict` holds an attempt that was just aborted. It moves to `_reported` if the client gets the error.
       `_retries` holds the transaction's priority and its places in the queues of contended keys, which serve the next
       attempt whether the gateway or the client makes it.
    """

    survives_deadlock = True

    def __init__(self, engine: SqlEngine, settings: PostgresState) -> None:
        super().__init__(engine)
        settings.code = self.session_state.code
        self.session_state = self._settings = settings
        self._locks, self._listener = settings.locks, settings.listener
        self.explicit = self.in_error = self.committing = False
        self.session_state.locker.on_commit_wait = self._on_commit_wait
        self.is_fresh = True
        self.usage = Usage()
        self.interruption: SqlError | None = None
        self._retries: RetryLoop | None = None
        self._conflict: tuple[KvTransaction, Aborted] | None = None
        self._reported: tuple[KvTransaction, Aborted] | None = None
        self._first_statement: object = None
        self._latest_state: TransactionState | None = None
        self._check: Check | None = None

    # -- Statements --------------------------------------------------------------------------------------------------

    def note_activity(self) -> None:
        """Count a fetch or a piece of COPY data as work of the open transaction, even if a buffer serves it."""
        if self.state is not None:
            self.state.transaction.state.activity.note()

    def run(self, parsed: CachedStatement, params: tuple[Any, ...], check: Check | None = None) -> Coro[Result]:
        """Execute a statement of the engine in the open transaction, or else alone. `check` can refuse its result."""
        self._check = check
        self._settings.own_calls.start_statement()
        if self.state is None:
            return self._run_alone(parsed, params)
        return self._run_first(parsed, params) if self.is_fresh else self.execute_parsed(parsed, params)

    def _run_alone(self, parsed: CachedStatement, params: tuple[Any, ...]) -> Coro[Result]:
        self._latest_state = None
        try:
            result = yield from self.execute_parsed(parsed, params)
        finally:
            state, self._latest_state = self._latest_state, None
            self._locks.end_transaction()
        if state is None:  # This was a point read, which needs no transaction.
            return self._checked(result)
        if state.modes is not DEFAULT_MODES:
            self._settings.commit_settings(state)
        return result

    def _execute_statement(
        self, parsed: CachedStatement, params: tuple[Any, ...], state: TransactionState
    ) -> Coro[Result]:
        self._settings.own_calls.start_attempt()  # Through a cascade, any write may have run stored code.
        try:
            return self._checked((yield from super()._execute_statement(parsed, params, state)))
        except SqlError as error:
            if isinstance(parsed.statement, ast.Insert | ast.Update):
                name_table(error, parsed.statement.table.name)
            raise

    def _checked(self, result: Result) -> Result:
        if self._check is not None:
            self._check(result)
        return result

    def _run_first(self, parsed: CachedStatement, params: tuple[Any, ...]) -> Coro[Result]:
        """Execute the first statement of a transaction, and retry it after an abort."""
        signature, self._first_statement = self._first_statement, (parsed.text, params)
        start, locks_version, drawn = self.start(), self._locks.version, self._settings.drawn_values()
        if self._reported is not None:
            self._conflict, self._reported = self._reported, None
            if signature == self._first_statement:  # The client retries the transaction.
                yield from self.retry(start, new_deadline=True)
            else:
                self._conflict = self._retries = None
        while True:
            try:
                result = yield from self.execute_parsed(parsed, params)
                break
            except SqlError:
                if not (yield from self.retry(start)):
                    self.is_fresh = False
                    raise
                self._settings.restore_drawn(drawn)
        self.is_fresh = False
        if self._locks.version != locks_version and result.count < 0 and self._has_read_nothing():
            self._restart(self.start())  # What follows must see the writes of the lock's previous holder.
        return result

    def _has_read_nothing(self) -> bool:
        assert self.transaction is not None and self.state is not None, "a transaction is open"
        if self.state.outbox is not None:
            return False
        state, version_key = self.transaction.state, self.transaction.range_key(VERSION_KEY)
        return not (state.writes or state.spans or state.locks or state.is_read_committed) and state.reads.keys() <= {
            version_key
        }

    def within(self, body: Callable[[TransactionState], Coro[T]], writes: bool = False) -> Coro[T]:
        """Run `body` in the open transaction, or else in one of its own. Raises SqlError."""
        calls = self._settings.own_calls
        calls.start_statement()

        def attempt(state: TransactionState) -> Coro[T]:
            calls.start_attempt()
            return body(state)

        return translate_errors(self._run_in_transaction(attempt, writes))

    def run_standalone(self, body: Callable[[TransactionState], Coro[T]]) -> Coro[T]:
        """Run and commit `body`, which may create storage, while no transaction is open. Raises SqlError."""
        return translate_errors(self._run_with_storage(None, body))

    def _new_state(self, transaction: KvTransaction, autocommit: bool = True) -> TransactionState:
        state = super()._new_state(transaction, autocommit)
        self._latest_state = state if autocommit else None
        return state

    def _run_in_transaction(
        self, body: Callable[[TransactionState], Coro[T]], writes: bool = True, commits: bool = False
    ) -> Coro[T]:
        if writes and self.engine.cluster_version < POSTGRES_VERSION:  # Any REAL column could get NaN.
            yield from require_postgres_version(self.engine)
        try:
            return (yield from super()._run_in_transaction(body, writes, commits))
        except Aborted as error:
            self._conflict = (
                None if self.transaction is None or isinstance(error, Deadlock) else (self.transaction, error)
            )
            raise

    def _run_with_retries(self, attempt: Callable[[KvTransaction], Coro[T]]) -> Coro[T]:
        is_retry = False

        def run_attempt(transaction: KvTransaction) -> Coro[T]:
            nonlocal is_retry
            self.usage.retries += is_retry
            if is_retry:
                self._listener.fail()
            is_retry = True
            self.committing = False
            self.check_interruption()
            result = yield from attempt(transaction)
            yield from self._begin_commit(transaction)
            return result

        try:
            result = yield from self.engine.database.run(run_attempt)
        except LockLost as error:
            raise lock_lost(error) from None
        self.interruption = None
        self._listener.commit()
        return result

    def start_statement(self) -> None:
        """Forget the previous statement's commit, and any cancellation that came too late for it."""
        self.engine.workspace.start_turn()
        if self.committing:
            self.committing, self.interruption = False, None

    def fail(self) -> None:
        """Enter the state that follows an error. An implicit transaction ends."""
        self._listener.fail()
        self._reported = self._conflict or self._reported
        self.committing, self.interruption, self._conflict = False, None, None
        if self.explicit:
            self.in_error = True
            if (state := self.state) is not None:  # As in PostgreSQL, others need not wait for the client's ROLLBACK.
                state.give_up_locks(state.savepoints[-1].writes.lock_position if state.savepoints else 0)
                self._locks.end_transaction(len(state.savepoints))
        else:
            self.rollback()

    def check_interruption(self) -> None:
        """Raise the error of a cancellation that could not stop the coroutine."""
        if (error := self.interruption) is not None:
            self.interruption = None
            raise error

    # -- Blocks ------------------------------------------------------------------------------------------------------

    @property
    def savepoint_count(self) -> int:
        """The number of savepoints in the open transaction."""
        return 0 if self.state is None else len(self.state.savepoints)

    def open(self) -> None:
        """Open an implicit transaction, unless one is open. This sends no request."""
        if self.state is None:
            self.begin()
            self._settings.saved_bytes = 0
            self.usage.transactions += 1

    def set_modes(self, read_only: bool | None, isolation: str, deferrable: bool | None = None) -> None:
        """Apply the modes of a transaction that are given. Raises 25001 if it is too late for one."""
        if deferrable is not None:
            self._settings.assign("transaction_deferrable", "on" if deferrable else "off", True, self.state)
        if isolation:
            self._settings.set_config("transaction_isolation", isolation, True, self.state)
        state = self.state
        if read_only is False and state is not None and state.read_only and not self.is_fresh:
            raise SqlError("25001", "transaction read-write mode must be set before any query")
        self._set_access_mode(read_only)

    def _restore_access_mode(self, savepoint: str) -> None:
        """Undo a SET TRANSACTION READ ONLY since a savepoint. Unlike other settings, it does not outlast RELEASE."""
        state = self.state
        if state is None or not state.read_only:
            return
        if (saved := next((each for each in reversed(state.savepoints) if each.name == savepoint), None)) is not None:
            mode = saved.modes.settings.get("transaction_read_only")
            self._set_access_mode(self._settings.read_only if mode is None else mode == "on")

    def use_savepoint(self, statement: ast.Savepoint | ast.Release | ast.RollbackTo) -> Coro[None]:
        """Execute SAVEPOINT, RELEASE or ROLLBACK TO in an explicit transaction."""
        if isinstance(statement, ast.Release):
            self._restore_access_mode(statement.name)
        try:
            yield from self._execute_subtransaction_stmt(statement)
        except SqlError as error:
            missing = f'savepoint "{statement.name}" does not exist' if error.state == "3B001" else ""
            raise error.for_postgres(missing) from None
        self.in_error = False
        if isinstance(statement, ast.RollbackTo):
            self._locks.end_transaction(self.savepoint_count)
            yield from self._locks.release_unused()
        self._locks.keep_savepoints(self.savepoint_count)

    def commit(self) -> Coro[None]:
        """Commit the open transaction. It has ended even if this raises SqlError."""
        assert self.state is not None, "a transaction is open"
        try:
            yield from translate_errors(self._commit(self.state))
        except LockLost as error:
            raise lock_lost(error) from None
        finally:
            self.rollback()

    def _commit_writes(self, state: TransactionState) -> Coro[None]:
        transaction = state.transaction.published
        try:
            if loading := state.transaction.loading:
                yield from loading.prepare_commit()
            if transaction.has_writes:
                yield from self._begin_commit(transaction)
                yield from self.engine.database.commit_resolving(transaction, find_conflict=True)
        except Aborted as error:
            self.committing, self._conflict = False, (transaction, error)
            raise
        self.interruption = self._reported = None
        self._settings.commit_settings(state)
        self._listener.commit()
        yield from self._leave_queues()

    def _prepare_outbox(self, outbox: NotificationOutbox, transaction: KvTransaction) -> Coro[bytes | None]:
        if outbox.subscriptions:
            yield from self._listener.prepare(outbox.subscriptions)
        if (message_id := (yield from super()._prepare_outbox(outbox, transaction))) is not None:
            self._listener.expect(message_id, (channel for channel, _ in outbox.notifications))
        return message_id

    def _begin_commit(self, transaction: KvTransaction) -> Coro[None]:
        if self._locks.holds and transaction.has_writes:
            yield from self._locks.fence(transaction)
        self.check_interruption()
        self.committing = transaction.has_writes
        if self.committing:
            self._settings.temporary.note_commit()

    def _on_commit_wait(self, is_waiting: bool) -> None:
        """Let a commit be cancelled while it waits for a lock, also by a request that came during its last attempt."""
        self.committing = not is_waiting
        self.check_interruption()

    def _after_commit(self, pending: PendingWork) -> Coro[None]:
        if pending.backfill is not None:  # It can be cancelled, and the same statement resumes it.
            self.committing = False
        return super()._after_commit(pending)

    def rollback(self) -> None:
        """End the open transaction, if there is one. This sends no request, so `clean_up` should follow."""
        super().rollback()
        self.explicit, self.in_error, self.is_fresh = False, False, True
        self._locks.end_transaction()

    @property
    def has_unwanted_locks(self) -> bool:
        """Whether `release_locks` has anything to do."""
        return super().has_unwanted_locks or not all(each.is_wanted for each in self._locks.holds.values())

    def release_locks(self) -> Coro[None]:
        """Release the locks of rows and tables, and the advisory locks, that a rollback or an error has ended."""
        yield from super().release_locks()
        yield from self._locks.release_unused()

    @property
    def needs_clean_up(self) -> bool:
        """Whether an ended transaction may have left anything in the cluster."""
        has_leftovers = bool(self.engine.ended_leases) or self._settings.temporary.is_due
        return has_leftovers or self._retries is not None or self.has_unwanted_locks

    def clean_up(self) -> Coro[None]:
        """Give up the turns, locks and unpublished storage of the transactions that have ended."""
        if self._retries is not None:
            yield from self._retries.leave_queues()
            if self._reported is None:
                self._retries = None
        yield from self.release_locks()
        yield from reclaim(self.engine, self.progress)
        with suppress(SqlError):  # The commit has succeeded. The next statement tries again, and reports a failure.
            yield from self._settings.temporary.finish_commit()

    # -- Retries -----------------------------------------------------------------------------------------------------

    def start(self) -> Start | None:
        """Return the state of a fresh transaction for `retry`, or None if none is open."""
        state = self.state
        if state is None:
            return None
        return Start(self.explicit, state.modes, tuple([(each.name, each.modes) for each in state.savepoints]))

    def retry(self, start: Start | None, new_deadline: bool = False) -> Coro[bool]:
        """Begin the transaction again after a conflict. Returns False if there was none, or if the time is up."""
        conflict, self._conflict = self._conflict, None
        if conflict is None:
            return False
        self.check_interruption()
        database = self.engine.database
        if self._retries is None:
            self._retries = RetryLoop(database, None, database.timeout)
        try:
            yield from self._retries.prepare_retry(*conflict)
        except (Aborted, Unavailable):
            yield from self._leave_queues()
            if not new_deadline:
                return False
        self._restart(start)
        self.is_fresh = True
        self.usage.retries += not new_deadline  # The client's own retries are calls.
        return True

    def _restart(self, start: Start | None) -> None:
        """Replace the transaction with a new attempt, which has its settings and savepoints but no snapshot."""
        super().rollback()
        self._listener.fail()
        self.transaction = (self._retries or self.engine.database).begin()
        self.state = state = self._new_state(self.transaction, autocommit=False)
        self.explicit, self.in_error = start is not None and start.explicit, False
        if start is not None:
            for name, modes in start.savepoints:
                state.modes = modes
                state.savepoint(name)
            state.modes = start.modes

    def _leave_queues(self) -> Coro[None]:
        retries, self._retries = self._retries, None
        if retries is not None:
            yield from retries.leave_queues()
