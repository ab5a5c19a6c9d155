"""The state of one attempt of a SQL transaction, besides its key-value writes."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from sys import maxsize
from typing import Any

from argosy.node.base import codec
from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.access import AccessRules
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import SAVEPOINTS_MAX, WRITE_OVERHEAD_BYTES
from argosy.sql.base.memory import RESERVATION_BYTES_MIN, HeldMemory
from argosy.sql.base.system.qualified import PUBLIC_PATH, SearchPath, is_temporary
from argosy.sql.executor.lifetimes import StatementState, TransactionScope
from argosy.sql.executor.session_state import Modes, Savepoint, SessionState
from argosy.sql.executor.spill.stored_rows import KeptRows
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.executor.statistics.cache import StatisticsCache
from argosy.sql.executor.undo import ON_ROLLBACK, Effect, Effects, Position, UndoLog
from argosy.sql.executor.validity.schedule import CheckSchedule
from argosy.sql.executor.writes.numbers import CommandNumbers
from argosy.sql.functions.environment import Environment, Sources
from argosy.sql.parser import ast
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.catalog_dependency import CatalogDependency
from argosy.sql.storage.counters import Counter
from argosy.sql.storage.notifications import NotificationOutbox
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.protocol.errors import Aborted
lazy from argosy.sql.executor.generation.restarts import after_restart
lazy from argosy.sql.executor.restart import Restart, StaleSnapshot
lazy from argosy.sql.storage.draws import Guard
lazy from argosy.sql.storage.namespaces import RELATIONS, Group, find_name, read_path

_READ_COMMITTED = ("read committed", "read uncommitted")


@dataclass(frozen=True, slots=True)
class PendingWork:
    """The work that a transaction leaves for its commit or for afterwards.

    `needs_cleanup` means that dropped data is to be purged, and `backfill` is the index that is still to be built.
    `new_storage` holds the storage ids of the tables that the transaction has created. `conversions` holds, by table
    id and column id, the storage in which a rewrite last gave a column new values. Storage ids only grow.
    """

    needs_cleanup: bool = False
    dropped_storage: tuple[bytes, ...] = ()  # the prefixes of tables and indexes
    backfill: Any = None
    checked_tables: tuple[Table, ...] = ()  # A check before the commit would conflict with a change of their schema.
    advances_checks: bool = False  # A write has compared an index, and a check is to record the result.
    role_edits: tuple[Callable[[AccessRules], AccessRules], ...] = ()  # The placement driver stores them afterwards.
    audited: tuple[str, ...] = ()  # the statements for the audit log
    new_storage: frozenset[int] = frozenset()
    conversions: Mapping[tuple[int, int], int] = field(default_factory=dict)


NO_WORK = PendingWork()


class Checkpoint(Position, dict=True):
    """A position in an attempt. The writes, locks, reads and open tables are logs already, so it notes their ends."""

    def attach(self, state: "TransactionState") -> "Checkpoint":
        """Let the checkpoint stand for the present state of an attempt, and return it."""
        self._state = state
        self._writes = state.transaction.open_savepoint()
        attempt = state.transaction.state
        self._reads = attempt.reads.position() if attempt.reads else None
        self._table_count = len(state.catalog.handles)
        self._search_count = len(state.catalog.searches)
        self._command_number = state.numbers.latest
        return self

    def restore(self, effects: Effects) -> None:
        """Undo the attempt's writes, locks or reads."""
        state = self._state
        if Effect.WRITES in effects:
            assert Effect.LOCKS in effects, "writes end together with their locks"
            state.numbers.undo_after(self._command_number)
            state.transaction.rollback_to_savepoint(self._writes)
        elif Effect.LOCKS in effects:
            state.give_up_locks(self._writes.lock_position)
        if Effect.READS in effects:
            state.transaction.state.restore_reads(self._reads)
            state.catalog.forget_searches(self._search_count)
        if Effect.READS in effects or (Effect.WRITES in effects and state.is_read_committed):
            state.catalog.close_tables(self._table_count, even_kept=True)

    def discard(self) -> None:
        """Release the savepoint of the writes."""
        self._state.transaction.release_savepoint(self._writes)


class TransactionState(codec.FastStruct, eq=False):
    """One attempt of a SQL transaction. Every change that outlasts its statement registers in `undo`."""

    # These belong to the engine, the session or the transaction, and outlast the attempt.
    sources: Sources
    workspace: Workspace
    statistics: StatisticsCache
    checks: CheckSchedule
    session: SessionState
    undo: UndoLog
    scope: TransactionScope
    # These end with the attempt.
    transaction: SqlTransaction
    catalog: CatalogDependency
    start_time: float | None
    isolation: str | None = None  # The first statement fixes it.
    is_read_committed: bool = False
    is_first_statement: bool = False  # whether the running statement has begun without any earlier snapshot
    numbers: CommandNumbers = codec.field(default_factory=CommandNumbers)
    kept_rows: KeptRows = codec.field(default_factory=KeptRows)
    saved_settings_bytes: int = 0  # the older values that savepoints keep
    _write_memory: HeldMemory | None = None
    # These wait for its commit.
    pending: PendingWork = NO_WORK
    deferred_checks: list[Any] = codec.field(default_factory=list)
    rechecks: list[object] = codec.field(default_factory=list)  # passed checks, which READ COMMITTED repeats
    outbox: NotificationOutbox | None = None
    _reserved_ts: int = 0
    # This matters only while a statement runs.
    statement: StatementState = codec.field(default_factory=StatementState)

    def current_schema(self) -> Coro[Schema]:
        """Return the schema that the statement sees."""
        return self.catalog.current(self.transaction)

    def check_tables(self, tables: Iterable[Table | None]) -> Coro[None]:
        """Schedule the checks that tables need. A first statement begins them, and starts again to use the result."""
        may_begin = self.is_first_statement
        self.is_first_statement = False  # Later calls come from stored code, or follow effects.
        if self.checks.note(tables) and may_begin and (yield from self.checks.advance(self.session)):
            raise Restart(StaleSnapshot())

    def search_path(self, schema: Schema) -> Coro[SearchPath]:
        """Return the search path that is in effect."""
        if self.session.temporary_schema:
            yield from self.session.confirm_temporary_schema(schema.version or self.transaction.start_ts)
        inputs = self.session.settings.path_inputs
        if inputs is None:
            return PUBLIC_PATH
        setting, user, temporary = inputs
        return SearchPath((yield from schema.derived(self.transaction, read_path, setting, user)), temporary)

    def find_name(self, schema: Schema, group: Group, written: str) -> Coro[str]:
        """Return the stored name for a written one, as `namespaces.find_name` does along the present path."""
        return (yield from find_name(schema, self.transaction, (yield from self.search_path(schema)), group, written))

    def resolve(self, schema: Schema, table: ast.TableName) -> Coro[ast.TableName]:
        """Return a reference to a table, a view or a sequence with its stored name."""
        name = yield from self.find_name(schema, RELATIONS, table.written)
        return table if name == table.name and not self.session.settings.path_inputs else table.resolved(name)

    def presume_schema(self, schema: Schema, until_ts: int) -> None:
        """Use a `pinned_schema`. The statement's first read raises Restart if the pin does not cover it."""
        attempt = self.transaction.state

        def confirm() -> None:
            if attempt.start_ts > until_ts:
                raise Restart(StaleSnapshot())
            self.catalog.confirm(schema, attempt)
            self.session.described_schema = None

        self.catalog.presumed_until = until_ts
        attempt.call_on_snapshot(confirm)

    def start_statement(self) -> None:
        """Apply the settings for locks to the statement that follows. The first one fixes the isolation level."""
        locker, attempt = self.session.locker, self.transaction.state
        if self.isolation is None:
            self.isolation = self.session.settings.isolation if locker.is_pessimistic else "serializable"
            self.is_read_committed = self.isolation in _READ_COMMITTED
            if self.is_read_committed:
                attempt.use_read_committed()
        self.statement.kept_reads = ()
        attempt.use_locker(locker)
        attempt.activity.process_id = locker.process_id
        locker.rank = 0
        settings = self.session.settings
        locker.timeout, locker.is_timeout_chosen = settings.lock_seconds, settings.has_lock_timeout
        if not locker.is_timeout_chosen and locker.database.timeout < locker.timeout:
            locker.timeout = locker.database.timeout
        if loading := self.transaction.loading:
            loading.scanned_tables, loading.changed_tables = set(), []

    def allow_row_locks(self) -> None:
        """Raise 25006 if the transaction is read-only."""
        if self.session.settings.read_only or self.transaction.state.read_only:
            hint = "remove the locking clause, or use BEGIN READ WRITE"
            raise SqlError("25006", "cannot lock rows in a read-only transaction", hint=hint)

    def reserve_writes(self, count: int, size: int) -> Coro[None]:
        """Reserve memory for the buffered writes and `count` more, of `size` bytes. May wait, and raise 53200."""
        transaction = self.transaction
        if loading := transaction.loading:
            size += loading.buffered_bytes
        buffered = transaction.state.writes
        size += buffered.size + (count + len(buffered.recent)) * WRITE_OVERHEAD_BYTES
        if size > RESERVATION_BYTES_MIN:
            memory = self._write_memory = self._write_memory or self.workspace.hold("writes", transaction, maxsize)
            memory.add_bytes(size - memory.size)
            yield from memory.settle()

    def take_values(self, counter: Counter, count: int, floor: int | None = None) -> Coro[range]:
        """Draw values for this transaction, like `Counters.take`."""
        self.require_writable(counter.sequence or counter.owner)
        drawn_ahead = self.statement.drawn_ahead
        if drawn_ahead and floor is None and (ahead := drawn_ahead.get(counter)):
            drawn_ahead[counter] = ahead[count:]
            return ahead[:count]
        if counter.sequence and not (
            self.session.locker.is_pessimistic and self.session.counters.asks_leader_first(counter)
        ):
            yield from self.transaction.ensure_start_ts()  # A plan that turns out to be outdated must leave no gap.
        take = partial(self.session.counters.take, counter, count, floor)
        values = yield from self.change_counter(counter, take) if counter.sequence else take(None)
        self._reserved_ts = self.session.counters.reserved_ts
        return values

    def put_back(self, counter: Counter) -> None:
        """Return the values that were drawn ahead and not used."""
        if ahead := self.statement.drawn_ahead.pop(counter, None):
            self.session.counters.put_back(counter, ahead)

    def change_counter[T](self, counter: Counter, change: Callable[[Guard | None], Coro[T]]) -> Coro[T]:
        """Change the counter of a sequence, like `after_restart`."""
        try:
            return (yield from after_restart(self.transaction, counter, change))
        except Aborted:
            self.scope.commits = True  # Outside a block, a query is then retried like a write.
            raise

    def offer_snapshot_to_commit(self) -> None:
        """Spare the commit of a single statement its fresh timestamp, unless it must follow something (rule C9)."""
        attempt = self.transaction.state
        if self.scope.autocommit and self.outbox is None and self._reserved_ts < attempt.start_ts:
            attempt.terms.offer_timestamp(attempt.start_ts)

    def prepare_commit(self) -> None:
        """Make the commit follow the reservations of the values that were drawn, and publish no outdated schema.

        It could otherwise take effect at `start_ts` (rule C1), and a backup would hold rows that are ahead of their
        sequence.
        """
        if self._reserved_ts > self.transaction.start_ts > 0 and self.transaction.has_writes:
            self.transaction.require_fresh_commit()
        self.catalog.replace_outdated_version(self.transaction)

    def environment(self) -> Environment:
        """Return the clock and the randomness for a statement that starts now."""
        environment = self.sources.environment(self.start_time, self.session.settings.own_zone)
        self.start_time = environment.transaction_time
        functions = self.statement.session_functions
        return environment if functions is None else replace(environment, session=functions)

    def notify(self, channel: str, payload: str) -> None:
        """Send a notification at the commit. Raises 22023, 25006 or 54000."""
        self.require_present("notify")
        self._changing_outbox().notify(channel, payload)

    def listen(self, channel: str, listens: bool) -> None:
        """Execute LISTEN or UNLISTEN at the commit. Raises 0A000 or 54000."""
        if self.session.backend is None:
            raise SqlError("0A000", "LISTEN and UNLISTEN are supported only on a PostgreSQL connection")
        self._changing_outbox().subscribe(channel, listens)

    def _changing_outbox(self) -> NotificationOutbox:
        outbox = self.outbox = self.outbox or NotificationOutbox()
        self.undo.add(Effect.WRITES, outbox, outbox.restorer())
        return outbox

    def defer(self, check: object) -> None:
        """Leave a check to the commit."""
        self.undo.append(Effect.WRITES, self.deferred_checks, check)

    def replace_deferred(self, checks: list[object]) -> None:
        """Replace the checks that wait for the commit."""
        self.undo.save(Effect.WRITES, self, "deferred_checks")
        self.deferred_checks = checks

    def schedule(self, **work: Any) -> None:
        """Set fields of `pending`."""
        self.undo.save(Effect.WRITES, self, "pending")
        self.pending = replace(self.pending, **work)

    def audit(self, text: str) -> None:
        """Have a change of the schema or of rights logged at the commit, if the session has an audit log."""
        backend = self.session.backend
        if backend is not None and backend.audit is not None:
            self.schedule(audited=(*self.pending.audited, backend.audit.without_secrets(text)))

    # -- Settings ----------------------------------------------------------------------------------------------------

    def setting(self, name: str) -> str:
        """Return the value that a setting or a pragma has in this transaction."""
        return self.session.settings.value(name)

    @property
    def enforces_foreign_keys(self) -> bool:
        """Whether the connection has foreign keys turned on."""
        return self.session.settings.enforces_foreign_keys

    def set_local(self, name: str, value: str) -> None:
        """Change a setting until the transaction ends."""
        modes = self.session.modes
        self.set_modes(Modes({**modes.settings, name: value}, modes.deferred_constraints))

    def set_modes(self, modes: Modes) -> None:
        """Replace the session's `modes` until the transaction ends."""
        session = self.session
        if self.scope.epoch == self.undo.epoch:  # An interrupted statement may unwind after its transaction.
            self.undo.add(Effect.MODES, Modes, partial(session.use_modes, session.modes))
            session.use_modes(modes)

    def require_present(self, action: str) -> None:
        """Raise 25006 after SET TRANSACTION SNAPSHOT."""
        if self.transaction.state.read_only:
            message = f"cannot {action} in a transaction that reads the past"
            raise SqlError("25006", message, hint="end the transaction first")

    def require_writable(self, name: str = "") -> None:
        """Raise 25006 if the transaction is read-only, unless `name` is that of a temporary table or sequence."""
        if self.transaction.state.read_only:  # The check here saves every write a call.
            self.require_present("write")
        if self.session.settings.read_only and not is_temporary(name):
            raise SqlError("25006", "cannot write in a read-only transaction", hint="use BEGIN READ WRITE")

    # -- Undoing -----------------------------------------------------------------------------------------------------

    def open_checkpoint(self) -> Position:
        """Add a position for the present state to the undo log. The caller must release it."""
        return self.undo.open(Checkpoint().attach(self))

    def atomically[T](self, body: Coro[T], undone: Effects = ON_ROLLBACK) -> Coro[T]:
        """Run `body`, and undo its effects if it raises."""
        position = self.undo.open(Checkpoint().attach(self))
        try:
            return (yield from body)
        except BaseException:
            self.undo.return_to(position, undone)
            raise
        finally:
            self.undo.release(position)

    def add_savepoint(self, name: str) -> None:
        """Add a savepoint, which hides an older one of the same name. Raises 54000 if there are too many."""
        session = self.session
        depth = 0 if session.savepoint is None else session.savepoint.depth
        if depth == SAVEPOINTS_MAX:
            message = f"a transaction can have at most {SAVEPOINTS_MAX} savepoints"
            raise SqlError("54000", message, hint="RELEASE the savepoints that are no longer needed")
        position = Checkpoint(is_savepoint=True).attach(self)
        self.undo.save(Effect.MODES, session, "savepoint")
        session.savepoint = Savepoint(name, position, session.settings.read_only, depth + 1, session.savepoint)
        self.undo.open(position)

    def release_savepoint(self, name: str) -> None:
        """Remove a savepoint and all later ones, and keep the changes. Raises 3B001."""
        session = self.session
        depth = session.find_savepoint(name).depth
        self.undo.save(Effect.MODES, session, "savepoint")
        while session.savepoint is not None and session.savepoint.depth >= depth:
            self.undo.release(session.savepoint.position)
            session.savepoint = session.savepoint.outer

    def give_up_locks(self, position: int) -> None:
        """Let go of the locks after a `lock_position`, because the transaction must roll back at least that far."""
        if (locks := self.transaction.state.locks) is not None:
            locks.restore(position)
