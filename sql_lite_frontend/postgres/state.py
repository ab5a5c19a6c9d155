"""The state of a PostgreSQL session that statements can reach: settings, notices, advisory locks and channels."""

from collections.abc import Mapping
from datetime import tzinfo

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError, shown
from argosy.sql.base.rows import Value
from argosy.sql.base.settings import default_value
from argosy.sql.base.text_formats.dates import YearFirst
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.transaction_state import SessionState, TransactionState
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
    display_name,
    require_settable,
    standard_value,
    startup_settings,
    unrecognized,
    zone_of,
)
from argosy.sql.postgres.settings.formats import TextStyle
from argosy.sql.postgres.temporary import TemporarySchema
from argosy.sql.storage.descriptors import Namespace
from argosy.sql.storage.login_settings import LoginSettings
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction

CUSTOM_SETTINGS_MAX = 256
NOTICES_MAX = 1_000  # per statement
SAVED_SETTINGS_BYTES_MAX = 32 << 20  # the older values that the savepoints of one transaction keep
_ENTRY_BYTES = 40
_TRANSACTION_MODES = ("transaction_read_only", "transaction_isolation", "transaction_deferrable")
_AT_COMMIT = "="  # No name starts with this.


class PostgresState(SessionState):
    """Settings that roll back with their transaction.

    1. `settings` holds every setting's value outside a transaction. It is replaced, never changed, so its identity
       shows whether anything was set. `reset_values` holds the values for RESET.
    2. Inside a transaction, SET changes only `TransactionState.modes`, which savepoints restore. Without LOCAL, it
       adds a second entry there under the prefix `_AT_COMMIT`, which `commit_settings` moves to `settings`.
    """

    def __init__(
        self,
        engine: PostgresEngine,
        user: str,
        is_admin: bool,
        options: Mapping[str, str],
        process_id: int,
        login: LoginSettings,
    ) -> None:
        """Apply the settings of the database, and then the options of the startup packet. Raises SqlError."""
        settings = DEFAULTS | {"session_authorization": user, "is_superuser": "on" if is_admin else "off"}
        if login.postgres_defaults:
            settings["default_transaction_isolation"] = "read committed"
        super().__init__(engine.counters, Locker(engine.database, login.postgres_defaults, process_id), settings)
        engine.counters.honors_cache = login.postgres_defaults
        self.locks = AdvisoryLocks(self.locker, engine.database_id)
        self.calls = self.own_calls = PostgresCalls(self)
        self.listener = Listener(engine.feed)
        self.temporary = TemporarySchema(engine, self.on_commit)
        self.user = user
        self.notices: list[Notice] = []
        self.reset_values = self.settings
        self.saved_bytes = 0
        self._is_admin = True  # The settings of the database apply to every user.
        for name, value in login.database_settings:
            try:
                self.set_config(name, value, False, None)
            except SqlError:
                if name not in ADMIN_ONLY:  # Earlier releases have stored any value for these.
                    raise
        self._is_admin = is_admin
        for name, value in startup_settings(options):
            self.set_config(name, value, False, None)
        self.reset_values = self.settings

    def setting(self, name: str) -> str:
        """Return the value of a setting outside a transaction, or the default of a pragma."""
        value = self.settings.get(f"default_{name}" if name == "transaction_deferrable" else name)
        return default_value(name) if value is None else value

    def path_inputs(self, state: TransactionState | None) -> tuple[str, str, str]:
        """Return `search_path`, the user and the temporary schema."""
        local = None if state is None else state.modes.settings.get("search_path")
        return self.settings["search_path"] if local is None else local, self.user, self.temporary_schema

    def claim_temporary_schema(self, transaction: KvTransaction) -> Coro[Namespace]:
        """Return the session's temporary schema, which may have no descriptor yet."""
        namespace = yield from self.temporary.claim(transaction)
        self.temporary_schema = namespace.name
        return namespace

    def confirm_temporary_schema(self, catalog: bytes | int) -> Coro[None]:
        """Raise 57P01 if another gateway may have dropped the temporary schema."""
        return self.temporary.confirm(catalog)

    def release_temporary_schema(self) -> Coro[None]:
        """Drop the temporary schema, if there is one."""
        self.temporary_schema = ""
        return self.temporary.release()

    def current_setting(self, name: str, missing_ok: bool, state: TransactionState | None) -> str | None:
        """Return the value that is in effect. Raises 42704 for an unknown name, unless `missing_ok`."""
        name = name.lower()
        if name not in self.settings:
            if missing_ok:
                return None
            raise unrecognized(name)
        if state is None and name in _TRANSACTION_MODES:
            name = f"default_{name}"
        return (state or self).setting(name)

    def set_config(self, name: str, value: str | None, local: bool, state: TransactionState | None) -> str:
        """Check a value and assign it, or reset the setting for None. Returns the standard spelling of the value."""
        name = name.lower()
        require_settable(name)
        if name in ADMIN_ONLY and not self._is_admin:
            self.warn(admin_only_warning(name))
            return (state or self).setting(name)
        if value is None:
            value = self.reset_values.get(f"default_{name}" if name == "transaction_isolation" else name, "")
        else:
            value = standard_value(name, value, self.user, self.locker.is_firm)
        if name == "transaction_isolation" and state is not None and state.has_begun and value != state.setting(name):
            raise SqlError("25001", "SET TRANSACTION ISOLATION LEVEL must be called before any query")
        if name not in self.settings:
            if len(self.settings) >= len(DEFAULTS) + CUSTOM_SETTINGS_MAX:
                raise SqlError("54000", f"a session can have at most {CUSTOM_SETTINGS_MAX} custom settings")
            self.settings = self.settings | {name: ""}  # As in PostgreSQL, the name outlasts a rollback.
        self.assign(name, value, local, state)
        return value

    def assign(self, name: str, value: str, local: bool, state: TransactionState | None) -> None:
        """Give a setting a checked value. A `local` one has no effect outside a transaction."""
        local = local or name in _TRANSACTION_MODES
        if state is None:
            if not local:
                self.settings = self.settings | {name: value}
            return
        if state.savepoints:
            self.saved_bytes += len(value) + _ENTRY_BYTES * len(state.modes.settings)
            if self.saved_bytes > SAVED_SETTINGS_BYTES_MAX:
                raise SqlError("54000", "too many settings were changed under savepoints", hint="commit more often")
        state.set_local(name, value)
        if not local:
            state.set_local(_AT_COMMIT + name, value)

    def reset_all(self, state: TransactionState | None) -> None:
        """Execute RESET ALL."""
        for name in self.settings:
            value = self.reset_values.get(name, "")
            is_changed = value != self.settings[name] or (state is not None and name in state.modes.settings)
            if is_changed and name not in READ_ONLY and name not in _TRANSACTION_MODES:
                self.assign(name, value, False, state)

    def commit_settings(self, state: TransactionState) -> None:
        """Keep the values that a committed transaction has set for the session."""
        if changes := {name[1:]: value for name, value in state.modes.settings.items() if name[0] == _AT_COMMIT}:
            self.settings = self.settings | changes

    def text_style(self, state: TransactionState | None) -> TextStyle:
        """Return the settings on which the text of a value depends."""
        setting = (state or self).setting
        digits = int(setting("extra_float_digits"))
        return TextStyle(
            self.zone(state), setting("intervalstyle"), digits, setting("bytea_output"), setting("client_encoding")
        )

    def listing(self, state: TransactionState | None) -> list[tuple[str, str, str]]:
        """Return the name, the value and the value after RESET of each setting that is not a custom one."""
        values = [(name, self.current_setting(name, False, state) or "") for name in sorted(DEFAULTS)]
        return [(display_name(name), value, self.reset_values[name]) for name, value in values]

    def zone(self, state: TransactionState | None) -> tzinfo:
        """Return the zone that TimeZone names, with the order of DateStyle."""
        setting = (state or self).setting
        zone = zone_of(setting("timezone"))
        return YearFirst(zone) if setting("datestyle").endswith("YMD") else zone

    def notify(self, message: str, sqlstate: str = "00000") -> None:
        """Queue a notice for the client."""
        self._queue(Notice("NOTICE", sqlstate, shown(message)))

    def warn(self, message: str, sqlstate: str = "01000") -> None:
        """Queue a warning for the client."""
        self._queue(Notice("WARNING", sqlstate, shown(message)))

    def report(self, level: str, error: SqlError) -> None:
        """Queue what RAISE reports. Unlike another notice, it may be a repetition."""
        if len(self.notices) < NOTICES_MAX:
            self.notices.append(
                Notice(level.upper(), *error.postgres_wording, error.fields.get("detail", ""), error.hint, True)
            )

    def shown_value(self, value: Value, kind: TypeInfo, state: TransactionState) -> str:
        """Return the text of a value that is not NULL, under the session's settings."""
        return self.text_style(state).encoder(kind)(value)

    def _queue(self, notice: Notice) -> None:
        if len(self.notices) < NOTICES_MAX and notice not in self.notices:  # A retry repeats its notices.
            self.notices.append(notice)

    def drop_unwanted_notices(self, state: TransactionState | None) -> None:
        """Remove the notices below client_min_messages."""
        wanted = MESSAGE_LEVELS[MESSAGE_LEVELS.index((state or self).setting("client_min_messages")) :]
        self.notices[:] = [each for each in self.notices if each.severity.lower() in (*wanted, "info")]
