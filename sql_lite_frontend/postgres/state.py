"""The state of a PostgreSQL session that statements can reach: settings, notices, advisory locks and channels."""

from collections.abc import Mapping

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError, shown
from argosy.sql.base.rows import Value
from argosy.sql.base.settings import SIZE_LIMIT, UNSET_TIMEOUT
from argosy.sql.base.system.backend import Backend
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.session_state import AT_COMMIT, SessionState
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.undo import Effect
from argosy.sql.postgres.advisory import AdvisoryLocks
from argosy.sql.postgres.connection_functions import PostgresCalls
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.errors import Notice
from argosy.sql.postgres.listening import Listener
from argosy.sql.postgres.settings.definitions import (
    ADMIN_ONLY,
    DEFAULTS,
    MESSAGE_LEVELS,
    READ_ONLY,
    admin_only_warning,
    require_permitted,
    require_settable,
    standard_value,
    startup_settings,
    unrecognized,
)
from argosy.sql.postgres.settings.generation import PostgresSettings
from argosy.sql.postgres.temporary import TemporarySchema
from argosy.sql.storage.descriptors import Namespace
from argosy.sql.storage.login_settings import LoginSettings
from argosy.sql.storage.notifications import NotificationOutbox
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction

CUSTOM_SETTINGS_MAX = 256
NOTICES_MAX = 1_000  # per statement
SAVED_SETTINGS_BYTES_MAX = 32 << 20  # the older values that the savepoints of one transaction keep
_ENTRY_BYTES = 40
_TRANSACTION_MODES = ("transaction_read_only", "transaction_isolation", "transaction_deferrable")


class PostgresState(SessionState):
    """Settings that roll back with their transaction.

    1. `reset_values` holds the values for RESET.
    2. Inside a transaction, SET changes only `modes`, which savepoints restore. Without LOCAL, it
       adds a second entry there under the prefix `AT_COMMIT`, which `commit_settings` makes permanent.
    """

    settings: PostgresSettings

    def __init__(
        self,
        engine: PostgresEngine,
        user: str,
        rights: Backend,
        options: Mapping[str, str],
        process_id: int,
        login: LoginSettings,
    ) -> None:
        """Apply the settings of the database, and then the options of the startup packet. Raises SqlError."""
        settings = DEFAULTS | {"session_authorization": user, "is_superuser": "on" if rights.is_admin else "off"}
        settings[SIZE_LIMIT] = str(login.size_limit)
        if login.postgres_defaults:
            settings["default_transaction_isolation"] = "read committed"
        else:
            settings["lock_timeout"] = UNSET_TIMEOUT
        super().__init__(engine.counters, Locker(engine.database, login.postgres_defaults, process_id))
        self.user = user
        self.change_settings(settings)
        engine.counters.honors_cache = login.postgres_defaults
        self.locks = AdvisoryLocks(self, engine.database_id)
        self.calls = self.own_calls = PostgresCalls(self)
        self.listener = Listener(engine.feed)
        self.temporary = TemporarySchema(engine, self.on_commit)
        self.notices: list[Notice] = []
        self.reset_values = self.settings.session
        self._rights = Backend()  # The settings of the database apply to every user.
        for name, value in login.database_settings:
            try:
                self.set_config(name, value, False, None)
            except SqlError:
                if name not in ADMIN_ONLY:  # Earlier releases have stored any value for these.
                    raise
        self._rights = rights
        for name, value in startup_settings(options):
            self.set_config(name, value, False, None)
        self.reset_values = self.settings.session

    def _new_settings(self, values: Mapping[str, str], local: Mapping[str, str]) -> PostgresSettings:
        return PostgresSettings(values, local, self.user, self.temporary_schema)

    def publish(self, outbox: NotificationOutbox, transaction: KvTransaction) -> Coro[None]:
        """Prepare the channels of a transaction that is about to commit, and add its notifications to it."""
        self.enlist(self.listener)
        self.undo.add(Effect.WRITES, self.listener, self.listener.on_failure)
        if outbox.subscriptions:
            yield from self.listener.prepare(outbox.subscriptions)
        if outbox.notifications:
            message_id = outbox.write(transaction, self.backend.process_id)
            self.listener.expect(message_id, (channel for channel, _ in outbox.notifications))

    def claim_temporary_schema(self, transaction: KvTransaction) -> Coro[Namespace]:
        """Return the session's temporary schema, which may have no descriptor yet."""
        namespace = yield from self.temporary.claim(transaction)
        self.enlist(self.temporary)
        self._name_temporary_schema(namespace.name)
        return namespace

    def confirm_temporary_schema(self, catalog: bytes | int) -> Coro[None]:
        """Raise 57P01 if another gateway may have dropped the temporary schema."""
        return self.temporary.confirm(catalog)

    def release_temporary_schema(self) -> Coro[None]:
        """Drop the temporary schema, if there is one."""
        self._name_temporary_schema("")
        return self.temporary.release()

    def _name_temporary_schema(self, name: str) -> None:
        self.temporary_schema = name
        self.change_settings(self.settings.session)  # The search path depends on it.

    def current_setting(self, name: str, missing_ok: bool) -> str | None:
        """Return the value that is in effect. Raises 42704 for an unknown name, unless `missing_ok`."""
        name = name.lower()
        if name not in self.settings.session:
            if missing_ok:
                return None
            raise unrecognized(name)
        return self.settings.value(name)

    def set_config(self, name: str, value: str | None, local: bool, state: TransactionState | None) -> str:
        """Check a value and assign it, or reset the setting for None. Returns the standard spelling of the value."""
        name = name.lower()
        require_settable(name)
        require_permitted(name, value, self._rights)
        if name in ADMIN_ONLY and not self._rights.is_admin:
            self.warn(admin_only_warning(name))
            return self.settings.value(name)
        if value is None:
            value = self.reset_values.get(f"default_{name}" if name == "transaction_isolation" else name, "")
        else:
            value = standard_value(name, value, self.user, self.locker.is_pessimistic)
        if name == "datestyle" and value in ("ISO", "ISO, DEFAULT"):
            value = self.settings.value(name) if value == "ISO" else self.reset_values[name]
        if name == "transaction_isolation" and state is not None and state.isolation and value != state.setting(name):
            raise SqlError("25001", "SET TRANSACTION ISOLATION LEVEL must be called before any query")
        if name not in self.settings.session:
            if len(self.settings.session) >= len(DEFAULTS) + CUSTOM_SETTINGS_MAX:
                raise SqlError("54000", f"a session can have at most {CUSTOM_SETTINGS_MAX} custom settings")
            self.set_permanently(name, "")  # As in PostgreSQL, the name outlasts a rollback.
        self.assign(name, value, local, state)
        return value

    def checked_default(self, name: str, value: str | None) -> str | None:
        """Return the value that ALTER ROLE stores for a setting. Raises SqlError."""
        if name in ("role", "session_authorization") or name.startswith("transaction_"):
            raise SqlError("0A000", f"ALTER ROLE cannot set {name}", hint="set it in the session instead")
        require_settable(name)
        require_permitted(name, value, self._rights)
        if name in ADMIN_ONLY and not self._rights.is_admin:
            raise SqlError("42501", f'permission denied to set parameter "{name}"')
        return None if value is None else standard_value(name, value, self.user, has_levels=True)

    def assign(self, name: str, value: str, local: bool, state: TransactionState | None) -> None:
        """Give a setting a checked value. A `local` one has no effect outside a transaction."""
        local = local or name in _TRANSACTION_MODES
        if state is None:
            if not local:
                self.set_permanently(name, value)
            return
        if self.savepoint is not None:
            state.saved_settings_bytes += len(value) + _ENTRY_BYTES * len(self.modes.settings)
            if state.saved_settings_bytes > SAVED_SETTINGS_BYTES_MAX:
                raise SqlError("54000", "too many settings were changed under savepoints", hint="commit more often")
        state.set_local(name, value)
        if not local:
            state.set_local(AT_COMMIT + name, value)

    def reset_all(self, state: TransactionState | None) -> None:
        """Execute RESET ALL."""
        for name in self.settings.session:
            value = self.reset_values.get(name, "")
            is_changed = value != self.settings.session[name] or (state is not None and name in self.modes.settings)
            if is_changed and name not in READ_ONLY and name not in _TRANSACTION_MODES:
                self.assign(name, value, False, state)

    def commit_settings(self) -> None:
        """Keep the values that a committed transaction has set for the session."""
        if changes := {name[1:]: value for name, value in self.modes.settings.items() if name[0] == AT_COMMIT}:
            self.change_settings({**self.settings.session, **changes})

    def listing(self) -> list[tuple[str, str, str]]:
        """Return the name, the value and the value after RESET of each setting that is not a custom one."""
        resets = {**self.reset_values, "lock_timeout": self.reset_values["lock_timeout"] or "0"}
        return [(name, self.current_setting(name, False) or "", resets[name]) for name in sorted(DEFAULTS)]

    def notify(self, message: str, sqlstate: str = "00000") -> None:
        """Queue a notice for the client."""
        self.queue_notice(Notice("NOTICE", sqlstate, shown(message)))

    def warn(self, message: str, sqlstate: str = "01000") -> None:
        """Queue a warning for the client."""
        self.queue_notice(Notice("WARNING", sqlstate, shown(message)))

    def report(self, level: str, error: SqlError) -> None:
        """Queue what RAISE reports."""
        self.queue_notice(Notice(level.upper(), *error.postgres_wording, error.fields.get("detail", ""), error.hint))

    def shown_value(self, value: Value, kind: TypeInfo) -> str:
        """Return the text of a value that is not NULL, under the session's settings."""
        return self.settings.text_style.encoder(kind)(value)

    def queue_notice(self, notice: Notice) -> None:
        """Add a notice to those that wait for the client."""
        if len(self.notices) < NOTICES_MAX:
            self.undo.append(Effect.NOTICES, self.notices, notice)

    def drop_unwanted_notices(self) -> None:
        """Remove the notices below client_min_messages."""
        wanted = MESSAGE_LEVELS[MESSAGE_LEVELS.index(self.settings.value("client_min_messages")) :]
        self.notices[:] = [each for each in self.notices if each.severity.lower() in (*wanted, "info")]
