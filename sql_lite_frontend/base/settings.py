"""The settings of SET and PRAGMA, and the values that each of them accepts.

A setting is accepted if Argosy honours it, or if no value of it could change a result. Of the other settings, only the
values that describe what Argosy does anyway are accepted.
"""

import re
from collections.abc import Mapping
from datetime import UTC, tzinfo
from functools import cached_property, lru_cache
from math import inf
from typing import NamedTuple

from argosy.sql.base.errors import SqlError

VALUE_CHARS_MAX = 1_000
TIMEOUTS = ("statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout", "idle_session_timeout")
TIMEOUT_LIMITS = {each: f"argosy.max_{each}" for each in TIMEOUTS}  # An admin's settings, which cap the timeouts.
UNSET_TIMEOUT = ""  # This `lock_timeout` shows as 0, and leaves the limit to the client's timeout.
SIZE_LIMIT = "argosy.size_limit"
DURATION_UNITS = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1_000, "ms": 1, "us": 0.001}  # in milliseconds
DURATION = re.compile(r"\s*([0-9]{1,12}(?:\.[0-9]{0,12})?)\s*+(us|ms|s|min|h|d)?\s*")
BOOLEANS = {
    **dict.fromkeys(("on", "true", "yes", "1", "t", "y"), "on"),
    **dict.fromkeys(("off", "false", "no", "0", "f", "n"), "off"),
}


class Setting(NamedTuple):
    """A setting's default, and a regular expression for the accepted values. A `boolean` becomes `on` or `off`."""

    default: str
    accepted: str = ".*"
    boolean: bool = False


def _switch(default: str, accepted: str = "on|off") -> Setting:
    return Setting(default, accepted, boolean=True)


_NO_TIMEOUT = Setting("0", "0 *(ms|s|min)?")
_ISOLATION = Setting("serializable", "serializable|repeatable read|read (un)?committed")
_SCHEMA = r'("?(public|pg_catalog|\$user)"?)?'

SETTINGS: dict[str, Setting] = {
    "application_name": Setting(""),
    "bytea_output": Setting("hex", "hex"),
    "check_function_bodies": _switch("on"),
    "client_encoding": Setting("UTF8", "utf-?8|unicode|sql_ascii"),
    "client_min_messages": Setting("notice"),
    "datestyle": Setting("ISO, MDY", "iso(, *(mdy|ymd))?"),
    "default_table_access_method": Setting("heap", "heap"),
    "default_tablespace": Setting(""),
    "default_toast_compression": Setting("pglz"),
    "default_transaction_deferrable": _switch("off"),
    "default_transaction_isolation": _ISOLATION,
    "default_transaction_read_only": _switch("off"),
    "default_with_oids": _switch("off", "off"),
    "escape_string_warning": _switch("on"),
    "extra_float_digits": Setting("1", "[123]"),
    "idle_in_transaction_session_timeout": _NO_TIMEOUT,
    "idle_session_timeout": _NO_TIMEOUT,
    "intervalstyle": Setting("postgres", "postgres"),
    "jit": _switch("off"),
    "lock_timeout": Setting(UNSET_TIMEOUT),
    "maintenance_work_mem": Setting("64MB"),
    "max_parallel_workers_per_gather": Setting("0"),
    "row_security": _switch("on"),
    "search_path": Setting("public", f"{_SCHEMA}(, *{_SCHEMA})*"),
    "session_replication_role": Setting("origin", "origin|local|replica"),
    "standard_conforming_strings": _switch("on", "on"),
    "statement_timeout": _NO_TIMEOUT,
    "synchronize_seqscans": _switch("off"),
    "synchronous_commit": Setting("on"),
    "timezone": Setting("UTC", r"(etc/)?(utc|gmt)|z|[+-]?00?(:00)?"),
    "transaction_deferrable": _switch("off"),
    "transaction_isolation": _ISOLATION,
    "transaction_read_only": _switch("off"),
    "transaction_timeout": _NO_TIMEOUT,
    "work_mem": Setting("256MB"),
    "xmloption": Setting("content"),
}

PRAGMAS: dict[str, Setting] = {
    "auto_vacuum": Setting("0"),
    "automatic_index": _switch("on"),
    "busy_timeout": Setting("0"),
    "cache_size": Setting("-2000"),
    "cache_spill": Setting("1"),
    "case_sensitive_like": _switch("on", "on"),
    "count_changes": _switch("off", "off"),
    "defer_foreign_keys": _switch("off"),
    "encoding": Setting("UTF-8", "utf-?8"),
    "foreign_keys": _switch("on"),
    "fullfsync": _switch("off"),
    "ignore_check_constraints": _switch("off", "off"),
    "journal_mode": Setting("wal"),
    "journal_size_limit": Setting("-1"),
    "legacy_alter_table": _switch("off", "off"),
    "legacy_file_format": _switch("off"),
    "locking_mode": Setting("normal"),
    "mmap_size": Setting("0"),
    "page_size": Setting("4096"),
    "query_only": _switch("off"),
    "read_uncommitted": _switch("off"),
    "recursive_triggers": _switch("off"),
    "synchronous": Setting("2"),
    "temp_store": Setting("0"),
    "threads": Setting("0"),
    "trusted_schema": _switch("on"),
    "user_version": Setting("0", "0"),
    "wal_autocheckpoint": Setting("1000"),
    "writable_schema": _switch("off"),
}
# These pragmas start maintenance that Argosy does by itself.
MAINTENANCE_PRAGMAS = ("incremental_vacuum", "optimize", "shrink_memory", "wal_checkpoint")
# These last until the end of the transaction, even without SET LOCAL.
TRANSACTION_SETTINGS = ("transaction_read_only", "defer_foreign_keys")
_ALL_SETTINGS = SETTINGS | PRAGMAS


def default_value(name: str) -> str:
    """Return the default of a setting or a pragma."""
    return _ALL_SETTINGS[name].default


@lru_cache(64)
def seconds_of(duration: str) -> float:
    """Return the seconds of a timeout, or 0 if it is not a number with an optional unit."""
    match = DURATION.fullmatch(duration)
    return 0.0 if match is None else float(match[1]) * DURATION_UNITS[match[2] or "ms"] / 1_000


def find_setting(name: str, location: int = -1, pragma: bool = False) -> Setting:
    """Return the setting or pragma called `name`. Raises 0A000 if there is none."""
    setting = (PRAGMAS if pragma else SETTINGS).get(name)
    if setting is None:
        hint = "use SHOW TABLES and SHOW CREATE TABLE" if name.endswith(("_info", "_xinfo", "_list")) else ""
        raise SqlError("0A000", f"{'PRAGMA' if pragma else 'the setting'} {name[:60]} is not supported", location, hint)
    return setting


def checked_value(name: str, value: str | None, location: int = -1, pragma: bool = False) -> str:
    """Return `value` in its standard spelling, or the default for None. Raises 0A000 or 22023."""
    setting = find_setting(name, location, pragma)
    if value is None:
        return setting.default
    if len(value) > VALUE_CHARS_MAX:
        raise SqlError("22023", f"the value of {name} is longer than {VALUE_CHARS_MAX} characters", location)
    if setting.boolean:
        if value.lower() not in BOOLEANS:
            raise SqlError("22023", f"{name} must be on or off, not {value[:40]!r}", location)
        value = BOOLEANS[value.lower()]
    if not re.fullmatch(setting.accepted, value, re.IGNORECASE | re.DOTALL):
        hint = f"Argosy always behaves as with {name} = {setting.default!r}"
        raise SqlError("0A000", f"{name} = {value[:40]!r} is not supported", location, hint)
    # Every transaction is serializable, whichever level it asks for.
    return setting.default if setting is _ISOLATION else value


class Settings:
    """One generation of a session's settings and pragmas, and the facts that follow from them.

    `session` holds the values outside a transaction, and `local` those of the open one. Any change makes a new
    generation, so each fact is derived once, and identity shows whether anything has changed.
    """

    def __init__(self, session: Mapping[str, str], local: Mapping[str, str]) -> None:
        self.session = session
        self.local = local

    def value(self, name: str) -> str:
        """Return the value of a setting or a pragma."""
        if name == "transaction_read_only":
            return "on" if self.read_only else "off"
        if name == "lock_timeout" and not self.has_lock_timeout:
            return "0"
        if name in self.local:
            return self.local[name]
        if name == "transaction_isolation":
            name = "default_transaction_isolation"
        return self.session[name] if name in self.session else default_value(name)

    def changed_since(self, earlier: "Settings") -> list[str]:
        """Return the names that have another value than in an earlier generation."""
        if earlier is self:
            return []
        old, new = {**earlier.session, **earlier.local}, {**self.session, **self.local}
        return sorted({name for name, _ in old.items() ^ new.items()})

    @property
    def read_only_by_default(self) -> bool:
        """Whether a transaction is read-only unless it says otherwise."""
        return "on" in (self.session.get("default_transaction_read_only"), self.session.get("query_only"))

    @cached_property
    def read_only(self) -> bool:
        """Whether the transaction must not write."""
        mode = self.local.get("transaction_read_only")
        return self.read_only_by_default if mode is None else mode == "on"

    @cached_property
    def isolation(self) -> str:
        """The isolation level that the transaction asks for."""
        return self.value("transaction_isolation")

    @cached_property
    def has_lock_timeout(self) -> bool:
        """Whether `lock_timeout` is set, even if to 0."""
        return self.local.get("lock_timeout", self.session.get("lock_timeout", UNSET_TIMEOUT)) != UNSET_TIMEOUT

    @cached_property
    def lock_seconds(self) -> float:
        """The longest wait for a lock."""
        return seconds_of(self.value("lock_timeout")) or inf

    @property
    def statement_timeout(self) -> float:
        """The seconds that a statement may take, or 0 for no limit."""
        return 0.0

    @cached_property
    def enforces_foreign_keys(self) -> bool:
        """Whether foreign keys are turned on."""
        return self.value("foreign_keys") == "on" and self.value("session_replication_role").lower() != "replica"

    @cached_property
    def zone(self) -> tzinfo:
        """The time zone."""
        return UTC

    @property
    def own_zone(self) -> tzinfo | None:
        """The `zone` if the session can choose it. Otherwise its local time is that of the host."""
        return None

    @cached_property
    def path_inputs(self) -> tuple[str, str, str] | None:
        """`search_path`, the user and the temporary schema, or None if bare names always mean `public`."""
        path = self.local.get("search_path")  # Only stored code sets it here.
        return None if path is None else (path, "", "")
