"""One transaction over all its attempts: the retry loop and the commit."""

from functools import partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import HeldError
from argosy.sql.executor.lifetimes import TransactionScope
from argosy.sql.executor.session_state import DEFAULT_MODES
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.undo import ON_COMMIT, ON_RESTART, Effects, Position
from argosy.sql.planner.stored.host_data import without_own_checks
from argosy.sql.session.loading import StorageAttempts, reclaim
from argosy.sql.session.statement_runs import run_statement
from argosy.sql.session.transactions.records import Client, Work
from argosy.sql.storage.catalog import SchemaCache
from argosy.sql.storage.catalog_dependency import CatalogDependency
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.retries.loop import RetryLoop
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, Deadlock, PermissionDenied, Unavailable
lazy from argosy.sql.session.transactions.commit import audited_commit, prepare_commit
lazy from argosy.sql.storage.key_names import describe_key


class Failure(NamedTuple):
    """The end of an attempt that no savepoint can undo. After a `conflict`, another attempt can succeed."""

    conflict: Aborted | None = None


class Transaction:
    """A transaction, which owns its present attempt: the key-value transaction `attempt`, and SQL's `state` on top.

    `retries` holds its priority and its places in the queues of contended keys. A client that repeats a block after a
    conflict is recognized by its `first_statement`, and the new transaction inherits them.
    """

    def __init__(self, client: Client, autocommit: bool, commits: bool = True, is_explicit: bool = False) -> None:
        self._client = client
        self.scope = TransactionScope(autocommit, commits, client.session.undo.epoch)
        self.is_explicit = is_explicit
        self.first_statement: object = None
        self.failure: Failure | None = None
        self._contested = client.session.locker.contested
        self.retries = self._new_retries()
        self._began_as_query = not commits
        self._begin((self.retries if autocommit and commits else client.engine.database).begin())

    def _new_retries(self) -> RetryLoop:
        database = self._client.engine.database
        deadline = database.router.now() + database.timeout if self.scope.autocommit else None
        return RetryLoop(database, None, database.timeout, deadline)

    def _begin(self, attempt: KvTransaction) -> None:
        engine, session, _, _, _ = self._client
        schemas = SchemaCache() if attempt.state.read_only else engine.schemas  # No plan of the past is kept.
        catalog = CatalogDependency(schemas, engine.catalog_version, engine.workspace.pace, without_own_checks)
        self.attempt = attempt
        attempt.state.terms.depend_on(catalog)
        start_time = None if self.scope.autocommit else engine.sources.clock()
        lasting = engine.sources, engine.workspace, engine.statistics, engine.checks, session, session.undo
        self.state = TransactionState(*lasting, self.scope, SqlTransaction(attempt), catalog, start_time)

    def run[T](self, work: Work[T], may_retry: bool) -> Coro[T]:
        """Execute work, and commit it if it is the whole transaction. If it `may_retry`, a conflict repeats it."""
        engine, session, _, _, _ = self._client
        # A schema change is left out, because it may have read a descriptor that a check replaces.
        self.state.is_first_statement = not (
            work.storage or self.attempt.state.start_ts or self.state.catalog.version_ts
        )
        if engine.checks.pending and self.state.is_first_statement:
            yield from engine.checks.advance(session)
        start = session.undo.open(Position()) if may_retry else None
        try:
            while True:
                body = partial(work.storage.run, work.body) if self.scope.autocommit and work.storage else work.body
                try:
                    if work.writes:
                        self.state.require_writable()
                    result = yield from run_statement(body, self.state)
                    if work.check is not None:
                        work.check(result)
                    if self.scope.autocommit:
                        yield from self.commit()
                    break
                except Exception as error:
                    held = HeldError(error)
                yield from self._retry_or_raise(work, held, start)
                del held
            if session.locker.has_unwanted:
                yield from session.locker.release_unwanted()
            return result
        finally:
            if start is not None and start.is_open:
                session.undo.release(start)
            if self.scope.epoch == session.undo.epoch:
                for participant in session.participants:
                    participant.end_statement()

    def _retry_or_raise[T](self, work: Work[T], held: HeldError, start: Position | None) -> Coro[None]:
        """Begin another attempt at `start` after an error, if one can succeed."""
        engine, session, _, _, _ = self._client
        self.note_error(held.error)
        yield from session.locker.release_unwanted()
        if start is None:
            raise held.take()
        loading = self.state.transaction.loading if self.scope.autocommit else None
        if loading is not None and work.storage is None:  # Stored code has changed the schema.
            work.storage = StorageAttempts(engine, latest=loading)
        if (yield from self.retry(start)):
            return
        yield from self.retries.leave_queues()
        if self.scope.autocommit and isinstance(held.error, Aborted) and self._earns_more_time(work):
            self.retries = self._new_retries()
            self.renew(self.retries.begin(), start)
            return
        if loading is not None:
            yield from reclaim(engine, session.progress)
        raise held.take()

    def _earns_more_time[T](self, work: Work[T]) -> bool:
        """Return whether the next attempt would keep out the writers that have used up the time for retries."""
        contested = self._client.session.locker.contested
        if contested > self._contested:  # It raises barriers on more tables.
            self._contested = contested
            return True
        return work.storage is not None and work.storage.take_more_time()

    def note_error(self, error: BaseException) -> None:
        """Set `failure` if an error of a statement or of the commit has ended the attempt."""
        rules = self._client.rules
        is_survived = isinstance(error, Deadlock) and rules.survives_deadlock
        if self.scope.autocommit:
            self.end_attempt()
        elif not isinstance(error, (Aborted, Unavailable, PermissionDenied)) or is_survived:
            return
        self.state.give_up_locks(0)
        self.failure = Failure()
        if isinstance(error, Aborted) and (self.scope.commits if self.scope.autocommit else rules.retries_blocks):
            self._client.cancellation.is_committing = False
            row = describe_key(error.key, self._client.engine.schemas.known_tables())
            conflict = Aborted(
                f"it had a conflict on {row}" if row else str(error), error.key
            )  # This copy has no traceback.
            conflict.__cause__ = error.__cause__
            self.failure = Failure(conflict)

    def retry(self, position: Position) -> Coro[bool]:
        """Return to a position before the first result, in a new attempt. Returns False without a conflict or time."""
        if not (yield from self.wait_after_conflict()):
            return False
        self._client.usage.retries += 1
        self.renew(self.retries.begin(), position)
        return True

    def wait_after_conflict(self) -> Coro[bool]:
        """Back off, or choose the turns of the next attempt. Returns whether there was a conflict, and time is left."""
        if self.failure is None or (conflict := self.failure.conflict) is None:
            return False
        self.failure = Failure()
        self._client.cancellation.enter(is_committing=False)
        try:
            yield from self.retries.prepare_retry(self.attempt, conflict)
        except Aborted, Unavailable:
            return False
        return True

    def renew(self, attempt: KvTransaction, position: Position | None = None) -> None:
        """Return to a position, if there is one, and replace the attempt. It must not have written before that."""
        session = self._client.session
        if position is not None:
            session.undo.return_to(position, ON_RESTART)
        self.end_attempt()
        self._begin(attempt)
        self.failure = None
        for savepoint in reversed(list(session.savepoints())):
            savepoint.position.attach(self.state).is_open = True  # The restart may have undone its RELEASE.

    def commit(self) -> Coro[None]:
        """Commit the attempt. `after_commit` must follow."""
        engine, session, rules, _, cancellation = self._client
        state = self.state
        assert self.failure is None, "a failed attempt cannot commit"
        attempt = self.attempt
        if state.outbox is not None and not self.scope.commits:  # The notifications of a query cannot conflict.
            attempt.state.reads.clear()
            self.scope.commits = True
        if self.scope.commits:
            if self._began_as_query:
                self.retries.heed_hints()
            cancellation.enter(is_committing=(yield from prepare_commit(state, engine)))
            resolves = self.scope.autocommit or rules.retries_blocks
            commit = self.retries.commit(attempt, may_defer=self.scope.autocommit) if resolves else attempt.commit()
            yield from audited_commit(commit, state) if state.pending.audited else commit
            cancellation.error = None
        state.transaction.is_committed = True
        if session.modes is not DEFAULT_MODES:
            session.commit_settings()
        for each in session.participants:
            each.on_commit()
        self.end(ON_COMMIT)

    def end_attempt(self) -> None:
        """Roll back whatever the attempt has not committed. A query without locks stays open for its further rows."""
        if self.scope.commits or self.attempt.has_locks:
            self.state.transaction.rollback()

    def end(self, undone: Effects) -> None:
        """End the attempt and, unless the session has already moved on, the transaction."""
        self.end_attempt()
        if self.scope.epoch == self.state.undo.epoch:
            self._client.session.end_transaction(undone)
