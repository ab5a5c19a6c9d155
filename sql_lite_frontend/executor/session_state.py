"""The state of a SQL session that outlasts its transactions, and the features that take part in them."""

from collections.abc import Callable, Hashable, Iterator, Mapping
from functools import partial
from typing import Any, Final, NamedTuple, Protocol

from argosy.node.base.coroutine import Coro
from argosy.node.base.records import Record
from argosy.ranges.placement.protocol.access import AccessRules
from argosy.sql.base.datatypes.pg_types import text_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.settings import SETTINGS, TRANSACTION_SETTINGS, Settings, checked_value
from argosy.sql.base.stacks import Stack
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.undo import Effect, Effects, UndoLog
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.counters import Counters
from argosy.sql.storage.descriptors import Namespace
from argosy.sql.storage.notifications import NotificationOutbox
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction
lazy from argosy.sql.executor.stored_code import CodeRunner
lazy from argosy.sql.executor.transaction_state import Checkpoint, TransactionState

GENERATIONS_MAX = 8  # Transactions that set the same values share their generations of the settings.
AT_COMMIT: Final = "="  # the prefix in `Modes.settings` of a value that outlasts the commit. No name starts with it.
LAST_SEQUENCE: Final = "last sequence"


class Modes(Record):
    """The effects of SET LOCAL, SET TRANSACTION and SET CONSTRAINTS. The mappings are replaced, never changed.

    `deferred_constraints` says whether a constraint is deferred, by name. The empty name stands for all others.
    """

    settings: Mapping[str, str]
    deferred_constraints: Mapping[str, bool]

    def defers(self, name: str, initially: bool) -> bool:
        """Return whether the checks of a deferrable constraint wait for the commit."""
        return self.deferred_constraints.get(name, self.deferred_constraints.get("", initially))


DEFAULT_MODES: Final = Modes({}, {})


class Savepoint(NamedTuple):
    """A savepoint of the SAVEPOINT statement. It is the newest of `depth`, and `outer` leads to the others."""

    name: str
    position: "Checkpoint"
    read_only: bool
    depth: int
    outer: "Savepoint | None"


class ConnectionCalls(Protocol):
    """The SQL functions that only a PostgreSQL connection can execute."""

    def call(self, name: str, arguments: tuple[Any, ...], state: "TransactionState", stack: Stack) -> Any:
        """Return the result of a function, or NotImplemented. It may wait on `stack`."""


class OpenResults(Protocol):
    """The results of earlier statements that the client has not read to their end."""

    def has_attached(self) -> bool:
        """Return whether any of them still reads from the transaction."""
        ...

    def detach_portals(self) -> Coro[None]:
        """Compute their remaining rows."""
        ...


class Participant:
    """A feature that follows the statements and transactions of a session. It enlists at its first use."""

    def end_statement(self) -> None:
        """Note that the last attempt of a statement has ended, in whatever way."""

    def before_commit(self, transaction: KvTransaction) -> Coro[None]:
        """Prepare for the commit of a transaction that has writes."""
        yield from ()

    def on_commit(self) -> None:
        """Note that the transaction has committed."""

    def needs_clean_up(self, in_transaction: bool) -> bool:
        """Return whether `clean_up` should run now."""
        return False

    def clean_up(self) -> Coro[None]:
        """Send the requests that the other methods could not wait for."""
        yield from ()


class SessionState:
    """The state of a connection that outlasts an attempt. Its changes register in `undo`.

    `settings` is the generation that is in effect now. `counters` is shared with the engine's other sessions.
    `locker` is pessimistic if the session has `--postgres-defaults`.
    `drawn` holds the result of `currval` by sequence id, and the id for `lastval` under LAST_SEQUENCE.
    `modes` and `savepoint` belong to the open transaction.

    `described_schema` is the cached schema from which the next statement was described, until a snapshot confirms it.
    """

    def __init__(self, counters: Counters, locker: Locker) -> None:
        self.counters = counters
        self.locker = locker
        self.settings = Settings({}, {})
        self.participants: list[Participant] = []
        self.progress: Callable[[int, int | None], None] = lambda done, total: None  # for long statements
        self.undo = UndoLog()
        self.modes = DEFAULT_MODES
        self.savepoint: Savepoint | None = None
        self.drawn: dict[int | str, int] = {}
        self.last_row_id = 0
        self.unsteady_calls = 0  # Each may have changed a setting or read a sequence, and outdates the fixed values.
        self.described_schema: Schema | None = None
        self.calls: ConnectionCalls | None = None
        self.results: OpenResults | None = None
        self.backend: Any = None  # the `Backend` of a PostgreSQL session, for its system tables and functions
        self.rules = AccessRules()  # the newest that its own statements have read or written
        self.temporary_schema = ""  # It has a name from the session's first temporary object on.
        self.code: CodeRunner | None = None  # The session sets it.
        self.on_commit: dict[int, str] = {}  # the clauses of temporary tables, by table id
        self._generations: dict[Hashable, Settings] = {}  # by their local values

    def confirm_description(self, schema: Schema) -> None:
        """Raise 0A000 unless the statement's schema is the `described_schema`. It must have had no effect yet."""
        if schema is not self.described_schema:
            raise SqlError("0A000", "the schema has changed since the statement was described")
        self.described_schema = None

    def enlist(self, participant: Participant) -> None:
        """Let a feature follow the session from now on."""
        if participant not in self.participants:
            self.participants.append(participant)

    def savepoints(self) -> Iterator[Savepoint]:
        """Yield the savepoints of the open transaction, newest first."""
        savepoint = self.savepoint
        while savepoint is not None:
            yield savepoint
            savepoint = savepoint.outer

    def find_savepoint(self, name: str) -> Savepoint:
        """Return the newest savepoint with this name. Raises 3B001."""
        for savepoint in self.savepoints():
            if savepoint.name == name:
                return savepoint
        raise SqlError("3B001", f"savepoint {name} does not exist").for_postgres(f'savepoint "{name}" does not exist')

    def end_transaction(self, undone: Effects) -> None:
        """Undo these effects of the transaction, and make the others permanent."""
        self.undo.end_transaction(undone)
        for each in self.participants:
            each.end_statement()

    def publish(self, outbox: NotificationOutbox, transaction: KvTransaction) -> Coro[None]:
        """Add the notifications to a transaction that is about to commit."""
        yield from ()
        if outbox.notifications:
            outbox.write(transaction, 0)

    def claim_temporary_schema(self, transaction: KvTransaction) -> Coro[Namespace]:
        """Return the session's temporary schema, which may have no descriptor yet, and set `temporary_schema`."""
        raise SqlError("0A000", "temporary objects are supported only on a PostgreSQL connection")

    def confirm_temporary_schema(self, catalog: bytes | int) -> Coro[None]:
        """Raise 57P01 if `temporary_schema` may be lost under a catalog version, or in a past snapshot."""
        yield from ()

    def note_drawn(self, sequence_id: int, value: int, sets_lastval: bool = True) -> None:
        """Let `currval`, and unless told otherwise `lastval`, report a value."""
        self.undo.put(Effect.DRAWN_VALUES, self.drawn, sequence_id, value)
        if sets_lastval:
            self.undo.put(Effect.DRAWN_VALUES, self.drawn, LAST_SEQUENCE, sequence_id)

    def assign(self, name: str, value: str, local: bool, state: "TransactionState | None") -> None:
        """Give a setting a checked value for the session or, if `local`, for the rest of the transaction."""
        local = local or name in TRANSACTION_SETTINGS
        if not local:
            self.set_permanently(name, value)
        if state is not None and (local or name in self.modes.settings):
            state.set_local(name, value)
        elif name in TRANSACTION_SETTINGS and value == "on":
            raise SqlError("25P01", f"{name} applies to one transaction, and none is open", hint="run BEGIN first")

    def set_config(self, name: str, value: str | None, local: bool, state: "TransactionState | None") -> str:
        """Execute SET for stored code. The settings that only PostgreSQL connections have apply only there."""
        if value is not None and name in SETTINGS:
            self.assign(name, checked_value(name, value), local, state)
        elif name != "search_path":
            raise SqlError("0A000", f"setting {name} in a function is supported only on a PostgreSQL connection")
        elif state is not None:
            state.set_local(name, value or PUBLIC)
        return value or ""

    def checked_default(self, name: str, value: str | None) -> str | None:
        """Return the value that ALTER ROLE stores for a setting. Raises SqlError."""
        raise SqlError("0A000", "ALTER ROLE … SET is supported only on a PostgreSQL connection")

    def change_settings(self, values: Mapping[str, str]) -> None:
        """Replace the values that hold outside a transaction."""
        self._generations.clear()
        self.settings = self._new_settings(values, self.settings.local)

    def set_permanently(self, name: str, value: str) -> None:
        """Give a setting a value that no rollback takes back."""
        self.undo.add(Effect.SESSION, Settings, partial(self.change_settings, self.settings.session))
        self.change_settings({**self.settings.session, name: value})

    def use_modes(self, modes: Modes) -> None:
        """Put the modes of a transaction into effect."""
        self.modes = modes
        local = modes.settings
        key = tuple(local.items())
        if key not in self._generations:
            if len(self._generations) == GENERATIONS_MAX:
                self._generations.clear()
            self._generations[key] = self._new_settings(self.settings.session, local)
        self.settings = self._generations[key]

    def _new_settings(self, values: Mapping[str, str], local: Mapping[str, str]) -> Settings:
        return Settings(values, local)

    def commit_settings(self) -> None:
        """Keep the values that a committed transaction has set for the session, unless they took effect at once."""

    def notify(self, message: str, sqlstate: str = "00000") -> None:
        """Send a notice to the client, if its protocol has notices."""

    def warn(self, message: str, sqlstate: str = "01000") -> None:
        """Send a warning to the client, if its protocol has notices."""

    def report(self, level: str, error: SqlError) -> None:
        """Send what RAISE reports below the level of an exception, if the client's protocol has notices."""

    def shown_value(self, value: Value, kind: TypeInfo) -> str:
        """Return the text of a value that is not NULL, under the session's settings."""
        return text_encoder(kind, self.settings.zone)(value)
