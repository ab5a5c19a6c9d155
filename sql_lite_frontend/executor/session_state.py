"""The state of a SQL session that outlasts its transactions, and the features that take part in them."""

from collections.abc import Callable, Hashable, Mapping
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.access import AccessRules
from argosy.sql.base.datatypes.pg_types import text_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.settings import SETTINGS, TRANSACTION_SETTINGS, Settings, checked_value
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.base.types import TypeInfo
from argosy.sql.storage.counters import Counters
from argosy.sql.storage.descriptors import Namespace
from argosy.sql.storage.notifications import NotificationOutbox
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction

if TYPE_CHECKING:
    from argosy.sql.executor.stored_code import CodeRunner
    from argosy.sql.executor.transaction_state import TransactionState

GENERATIONS_MAX = 8  # Transactions that set the same values share their generations of the settings.
DrawnValues = tuple[Mapping[int, int], int | None, int]


class ConnectionCalls(Protocol):
    """The SQL functions that only a PostgreSQL connection can execute."""

    def rewinder(self) -> Callable[[], None]:
        """Return the function that replays the calls from the present one on."""
        ...

    def call(
        self, name: str, arguments: tuple[Any, ...], state: "TransactionState", wait: Callable[..., NoReturn]
    ) -> Any:
        """Return the result of a function, or NotImplemented. `wait` restarts the statement after a request."""

    def sleep(self) -> Coro[None]:
        """Sleep for the time that the calls so far have asked for."""
        ...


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

    def start_statement(self) -> None:
        """Note that a new statement starts."""

    def start_attempt(self) -> None:
        """Note that the statement starts again."""

    def finish_statement(self) -> Coro[None]:
        """Undo what only an earlier attempt of the statement has done."""
        yield from ()

    def before_commit(self, transaction: KvTransaction) -> Coro[None]:
        """Prepare for the commit of a transaction that has writes."""
        yield from ()

    def on_commit(self) -> None:
        """Note that the transaction has committed."""

    def on_failure(self) -> None:
        """Note that a statement or a commit has failed. It may be retried."""

    def end_transaction(self, depth: int) -> None:
        """End the part of the transaction that ran under at least `depth` savepoints."""

    def keep_savepoints(self, depth: int) -> None:
        """Note that only `depth` savepoints remain."""

    def needs_clean_up(self, in_transaction: bool) -> bool:
        """Return whether `clean_up` should run now."""
        return False

    def clean_up(self) -> Coro[None]:
        """Send the requests that the other methods could not wait for."""
        yield from ()


class SessionState:
    """The state that a connection keeps between transactions. A rollback does not restore it.

    `settings` is the generation that is in effect now. `counters` is shared with the engine's other sessions.
    `locker` is firm if the session has PostgreSQL's isolation levels, and waits for locks without a limit of its own.
    `current_values` holds the result of `currval` by counter id, and `last_value` that of `lastval`. The mapping is
    replaced, never changed.
    """

    def __init__(self, counters: Counters, locker: Locker) -> None:
        self.counters = counters
        self.locker = locker
        self.settings = Settings({}, {})
        self.participants: list[Participant] = []
        self.progress: Callable[[int, int | None], None] = lambda done, total: None
        self.current_values: Mapping[int, int] = {}
        self.last_value: int | None = None
        self.last_row_id = 0
        self.calls: ConnectionCalls | None = None
        self.results: OpenResults | None = None
        self.backend: Any = None  # the `Backend` of a PostgreSQL session, for its system tables and functions
        self.rules = AccessRules()  # the newest that its own statements have read or written
        self.temporary_schema = ""  # It has a name from the session's first temporary object on.
        self.code: CodeRunner | None = None  # The session sets it.
        self.on_commit: dict[int, str] = {}  # the clauses of temporary tables, by table id
        self._generations: dict[Hashable, Settings] = {}  # by their local values

    def enlist(self, participant: Participant) -> None:
        """Let a feature follow the session from now on."""
        if participant not in self.participants:
            self.participants.append(participant)

    def start_attempt(self) -> None:
        """Tell the participants that the statement starts again."""
        for each in self.participants:
            each.start_attempt()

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

    def drawn_values(self) -> DrawnValues:
        """Return what `currval`, `lastval` and `last_insert_rowid` now report."""
        return self.current_values, self.last_value, self.last_row_id

    def rewinder(self) -> Callable[[], None]:
        """Return the function that work must call before it starts again from here. It undoes what a rollback keeps."""
        drawn = self.current_values, self.last_value, self.last_row_id
        rewind_calls = None if self.calls is None else self.calls.rewinder()

        def rewind() -> None:
            self.restore_drawn(drawn)
            if rewind_calls is not None:
                rewind_calls()

        return rewind

    def restore_drawn(self, drawn: DrawnValues) -> None:
        """Forget the values of an attempt that is retried without the client's knowledge."""
        self.current_values, self.last_value, self.last_row_id = drawn

    def assign(self, name: str, value: str, local: bool, state: "TransactionState | None") -> None:
        """Give a setting a checked value for the session or, if `local`, for the rest of the transaction."""
        local = local or name in TRANSACTION_SETTINGS
        if not local:
            self.change_settings({**self.settings.session, name: value})
        if state is not None and (local or name in state.modes.settings):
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

    def use_local_settings(self, local: Mapping[str, str]) -> None:
        """Put the values of a transaction into effect."""
        key = tuple(local.items())
        if key not in self._generations:
            if len(self._generations) == GENERATIONS_MAX:
                self._generations.clear()
            self._generations[key] = self._new_settings(self.settings.session, local)
        self.settings = self._generations[key]

    def _new_settings(self, values: Mapping[str, str], local: Mapping[str, str]) -> Settings:
        return Settings(values, local)

    def commit_settings(self, state: "TransactionState") -> None:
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
