"""The names, defaults and accepted values of settings. They extend those of sql_lite_frontend/base/settings.py."""

import re
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, timedelta, timezone, tzinfo
from functools import lru_cache, partial
from math import inf
from typing import NamedTuple

from argosy.sql.base.datatypes.text_search.configurations import (
    CONFIGURATION_SETTING,
    DEFAULT_CONFIGURATION,
    configuration_name,
)
from argosy.sql.base.errors import SqlError
from argosy.sql.base.settings import (
    BOOLEANS,
    DURATION,
    DURATION_UNITS,
    SETTINGS,
    SIZE_LIMIT,
    TIMEOUT_LIMITS,
    TIMEOUTS,
    checked_value,
    seconds_of,
)
from argosy.sql.base.system.backend import SERVER_VERSION, Backend
from argosy.sql.base.system.extensions import TRIGRAM_THRESHOLDS
from argosy.sql.base.system.qualified import path_items
from argosy.sql.base.text_formats.dates import find_zone
from argosy.sql.base.text_formats.encodings import find_encoding

CONNECTIONS_MAX = 500  # per gateway, counting the clients that have logged in
VALUE_CHARS_MAX = 16_384
NAME_CHARS_MAX = 127
APPLICATION_NAME_CHARS_MAX = 63
MILLISECONDS_MAX = (1 << 31) - 1
MESSAGE_LEVELS = (
    "debug5",
    "debug4",
    "debug3",
    "debug2",
    "debug1",
    "debug",
    "log",
    "info",
    "notice",
    "warning",
    "error",
)
ISOLATION_LEVELS = ("serializable", "repeatable read", "read committed", "read uncommitted")
# The server tells the client the values of these, and every change.
REPORTED = (
    "application_name", "client_encoding", "datestyle", "default_transaction_read_only", "in_hot_standby",
    "integer_datetimes", "intervalstyle", "is_superuser", "server_encoding", "server_version", "session_authorization",
    "standard_conforming_strings", "timezone",
)  # fmt: skip
READ_ONLY = {
    SIZE_LIMIT: "0",
    "block_size": "8192",
    "data_checksums": "on",
    "in_hot_standby": "off",
    "integer_datetimes": "on",
    "is_superuser": "off",
    "lc_collate": "C",
    "lc_ctype": "C",
    "max_connections": str(CONNECTIONS_MAX),
    "max_function_args": "100",
    "max_identifier_length": "63",
    "max_index_keys": "32",
    "max_prepared_transactions": "0",
    "password_encryption": "scram-sha-256",
    "server_encoding": "UTF8",
    "server_version": SERVER_VERSION,
    "server_version_num": "170000",
}
_PLANNER_METHODS = (
    "bitmapscan", "hashagg", "hashjoin", "indexonlyscan", "indexscan", "material", "memoize", "mergejoin", "nestloop",
    "seqscan", "sort", "tidscan",
)  # fmt: skip
# No value of these can change a result.
_WITHOUT_EFFECT = {
    **{f"enable_{each}": "on" for each in _PLANNER_METHODS},
    "constraint_exclusion": "partition",
    "cursor_tuple_fraction": "0.1",
    "deadlock_timeout": "1s",
    "default_statistics_target": "100",
    "effective_cache_size": "4GB",
    "from_collapse_limit": "8",
    "geqo": "on",
    "join_collapse_limit": "8",
    "lc_messages": "C",
    "log_statement": "none",
    "max_parallel_maintenance_workers": "0",
    "max_parallel_workers": "0",
    "plan_cache_mode": "auto",
    "random_page_cost": "4",
    "seq_page_cost": "1",
    "tcp_keepalives_count": "0",
    "tcp_keepalives_idle": "0",
    "tcp_keepalives_interval": "0",
    "temp_buffers": "8MB",
}
# Only these values describe what Argosy does.
_FIXED = {
    "array_nulls": "on",
    "backslash_quote": "safe_encoding",
    "lc_monetary": "C",
    "lc_numeric": "C",
    "lc_time": "C",
    "quote_all_identifiers": "off",
    "transform_null_equals": "off",
}
# Only an admin can change these, so that no user can hide from the log and statistics, fill the log or lift a limit.
ADMIN_ONLY = {"log_min_duration_statement": "-1", "log_parameter_max_length": "0", "pg_stat_statements.track": "top"}
ADMIN_ONLY |= dict.fromkeys(TIMEOUT_LIMITS.values(), "0")
DEFAULTS = {name: each.default for name, each in SETTINGS.items()} | READ_ONLY | _WITHOUT_EFFECT | _FIXED
DEFAULTS |= {"search_path": '"$user", public', "role": "none", "session_authorization": ""} | ADMIN_ONLY
DEFAULTS |= TRIGRAM_THRESHOLDS | {CONFIGURATION_SETTING: DEFAULT_CONFIGURATION, "lock_timeout": "0"}

_SPELLINGS = {"datestyle": "DateStyle", "intervalstyle": "IntervalStyle", "timezone": "TimeZone"}
# As a setting these have summer time, whereas in a timestamp they are fixed offsets.
_SUMMER_TIME_ZONES = {
    "CET": "Europe/Brussels",
    "MET": "Europe/Brussels",
    "EET": "Europe/Athens",
    "WET": "Europe/Lisbon",
}
_DATE_ORDERS = {"MDY": "mdy|us|noneuro.*", "DMY": "dmy|euro.*", "YMD": "ymd"}
_CUSTOM_NAME = re.compile(r"[^\W\d][\w$]*(\.[^\W\d][\w$]*)+")
_HOURS_EAST = re.compile(r"[+-]?[0-9]{1,2}(\.[0-9]{1,6})?")
_INTERVAL_EAST = re.compile(r"(?i)interval\s*'([+-]?)([0-9]{1,2})(?::([0-9]{2}))?(?::00)?'.*")
_BRACKETED_ZONE = re.compile(r"<([+-])([0-9]{2})(?::([0-9]{2}))?>[+-][0-9:]+")
_OPTION_WORD = re.compile(r"(?:\\.|\S)+", re.DOTALL)


def display_name(name: str) -> str:
    """Return the spelling of a setting's name in results and reports."""
    return _SPELLINGS.get(name, name)


def unrecognized(name: str) -> SqlError:
    """Return the error for a setting that does not exist."""
    return SqlError("42704", f'unrecognized configuration parameter "{name[:NAME_CHARS_MAX]}"')


def _invalid(name: str, value: str, hint: str = "") -> SqlError:
    return SqlError("22023", f'invalid value for parameter "{display_name(name)}": "{value[:80]}"', hint=hint)


def _unsupported(name: str, value: str, hint: str) -> SqlError:
    return SqlError("0A000", f"{display_name(name)} = {value[:80]!r} is not supported", hint=hint)


def _duration(name: str, value: str) -> str:
    if not DURATION.fullmatch(value) or (milliseconds := round(seconds_of(value) * 1_000)) > MILLISECONDS_MAX:
        raise _invalid(name, value, "use milliseconds, or a number with one of the units us, ms, s, min, h and d")
    unit = next(unit for unit, size in DURATION_UNITS.items() if milliseconds % size == 0)
    return f"{milliseconds // DURATION_UNITS[unit]}{unit}" if milliseconds else "0"


@lru_cache(64)
def zone_of(name: str) -> tzinfo:
    """Return the time zone for a checked value of TimeZone."""
    if match := _BRACKETED_ZONE.fullmatch(name):
        return timezone(int(match[1] + "1") * timedelta(hours=int(match[2]), minutes=int(match[3] or 0)))
    return UTC if name.upper() in ("UTC", "ETC/UTC") else find_zone(_SUMMER_TIME_ZONES.get(name.upper(), name))


def _time_zone(name: str, value: str) -> str:
    """Check a zone. A number or an interval counts eastward, and is shown in POSIX's form, which counts westward."""
    minutes = round(float(value) * 60) if _HOURS_EAST.fullmatch(value) else None
    if match := _INTERVAL_EAST.fullmatch(value):
        minutes = int(match[1] + "1") * (int(match[2]) * 60 + int(match[3] or 0))
    if minutes is not None:
        amount = f"{abs(minutes) // 60:02}" + (f":{abs(minutes) % 60:02}" if minutes % 60 else "")
        value = f"<-{amount}>+{amount}" if minutes < 0 else f"<+{amount}>-{amount}"
    try:
        zone = zone_of(value)
    except SqlError, ValueError:
        raise _invalid(name, value, "use a name such as 'Europe/Paris'") from None
    key: str = getattr(zone, "key", "Etc/UTC")
    return key if key.upper() == value.upper() else value.upper()


def _date_style(name: str, value: str) -> str:
    """Check a style. A value without an order stays so, because it keeps the order that is in effect."""
    words = set(value.lower().replace(",", " ").replace('"', "").split())
    orders = {order for word in words for order, spelling in _DATE_ORDERS.items() if re.fullmatch(spelling, word)}
    styles = {word for word in words if not re.fullmatch("|".join((*_DATE_ORDERS.values(), "default")), word)}
    if (
        len(orders) > 1
        or len(styles) > 1
        or not all(re.fullmatch("iso|sql|german|postgres.*", each) for each in styles)
    ):
        raise _invalid(name, value, "use ISO, with one of the orders MDY, DMY and YMD")
    if styles - {"iso"}:
        raise _unsupported(name, value, "dates are always written in the ISO format")
    return ", ".join(("ISO", *(orders or ["DEFAULT"] * ("default" in words))))


def _search_path(_: str, value: str) -> str:
    """Check the syntax of a path. It may list schemas that do not exist, which are skipped."""
    path_items(value)
    return value


def _choice(choices: tuple[str, ...], name: str, value: str) -> str:
    if value.lower() not in choices:
        raise _invalid(name, value, f"Available values: {', '.join(choices)}.")
    return value.lower()


def _fixed(name: str, value: str) -> str:
    if BOOLEANS.get(value.lower(), value.lower()) != _FIXED[name].lower():
        raise _unsupported(name, value, f"Argosy always behaves as with {name} = {_FIXED[name]!r}")
    return _FIXED[name]


def _duration_or_off(name: str, value: str) -> str:
    return "-1" if value.strip() == "-1" else _duration(name, value)


def _length_or_all(name: str, value: str) -> str:
    if not re.fullmatch(r"-1|[0-9]{1,9}", value.strip()):
        raise _invalid(name, value, "use a number of bytes, 0 for no values, or -1 for as much as possible")
    return str(int(value))


def _fraction(name: str, value: str) -> str:
    if not re.fullmatch(r"([0-9]++\.?[0-9]*|\.[0-9]+)(e-?[0-9]+)?", value.strip()) or float(value) > 1:
        raise _invalid(name, value, "use a number from 0 to 1")
    return f"{float(value):.15g}"


def _text_search_configuration(name: str, value: str) -> str:
    try:
        return f"pg_catalog.{configuration_name(value)}"
    except SqlError as error:
        raise _invalid(name, value, error.hint) from None


def _application_name(_: str, value: str) -> str:
    return re.sub("[^ -~]", "?", value[:APPLICATION_NAME_CHARS_MAX])


_CHECKS: dict[str, Callable[[str, str], str]] = {
    **dict.fromkeys((*TIMEOUTS, *TIMEOUT_LIMITS.values()), _duration),
    **dict.fromkeys(_FIXED, _fixed),
    **dict.fromkeys(TRIGRAM_THRESHOLDS, _fraction),
    CONFIGURATION_SETTING: _text_search_configuration,
    "application_name": _application_name,
    "bytea_output": partial(_choice, ("hex", "escape")),
    "client_encoding": lambda _, value: find_encoding(value).name,
    "client_min_messages": partial(_choice, MESSAGE_LEVELS),
    "datestyle": _date_style,
    "extra_float_digits": partial(_choice, tuple(map(str, range(-15, 4)))),
    "intervalstyle": partial(_choice, ("postgres", "iso_8601")),
    "log_min_duration_statement": _duration_or_off,
    "log_parameter_max_length": _length_or_all,
    "pg_stat_statements.track": partial(_choice, ("none", "top", "all")),
    "search_path": _search_path,
    "timezone": _time_zone,
}


class Tracking(NamedTuple):
    """The settings that say which statements are counted and logged, and how much of their values."""

    has_statistics: bool
    slow_seconds: float
    value_bytes: int


def tracking_of(setting: Callable[[str], str]) -> Tracking:
    """Return the meaning of the values that `setting` reports."""
    slow = setting("log_min_duration_statement")
    seconds = inf if slow == "-1" else seconds_of(slow)
    return Tracking(setting("pg_stat_statements.track") != "none", seconds, int(setting("log_parameter_max_length")))


def admin_only_warning(name: str) -> str:
    """Return the warning for another user's change. The change is ignored, and is no error."""
    return f'only an admin can set parameter "{name}", so it is unchanged'


def require_permitted(name: str, value: str | None, rights: Backend) -> None:
    """Raise 42501 if a user would change an admin's limit, or turn off the triggers and foreign keys of others."""
    if not rights.is_admin and (name == SIZE_LIMIT or name in TIMEOUT_LIMITS.values()):
        raise SqlError("42501", f'permission denied to set parameter "{name}"', hint="only an admin can change it")
    if name == "session_replication_role" and value is not None and rights.role_id and not rights.can_write:
        hint = "the owner of a table can use ALTER TABLE ... DISABLE TRIGGER USER"
        raise SqlError("42501", f'permission denied to set parameter "{name}"', hint=hint)


def require_settable(name: str) -> None:
    """Raise 42704, 42602 or 55P02 unless a session can change the setting with this lower-case name."""
    if name in READ_ONLY:
        hint = "an admin can set it with ALTER DATABASE" if name == SIZE_LIMIT else ""
        raise SqlError("55P02", f'parameter "{name}" cannot be changed', hint=hint)
    if name not in DEFAULTS and "." not in name:
        raise unrecognized(name)
    if name not in DEFAULTS and (len(name) > NAME_CHARS_MAX or not _CUSTOM_NAME.fullmatch(name)):
        raise SqlError("42602", f'invalid configuration parameter name "{name[:NAME_CHARS_MAX]}"')


def standard_value(name: str, value: str, user: str, has_levels: bool) -> str:
    """Return the standard spelling of a value for a settable setting. Raises 22023 or 0A000.

    Unless the session `has_levels`, every isolation level becomes `serializable`.
    """
    if len(value) > VALUE_CHARS_MAX:
        raise SqlError("22023", f"the value of {name} is longer than {VALUE_CHARS_MAX} characters")
    if name in ("role", "session_authorization") and value != user and (name, value.lower()) != ("role", "none"):
        raise _unsupported(name, value, "connect as that user instead")
    if has_levels and name in ("transaction_isolation", "default_transaction_isolation"):
        return _choice(ISOLATION_LEVELS, name, value)
    if name in _CHECKS:
        return _CHECKS[name](name, value)
    return checked_value(name, value) if name in SETTINGS else value


def startup_settings(options: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the names and values that a startup packet sets, in order. Raises 42601 for a malformed `options`."""
    words = (re.sub(r"(?s)\\(.)", r"\1", each) for each in _OPTION_WORD.findall(options.get("options", "")))
    for word in words:
        name, equals, value = (next(words, "") if word == "-c" else word[2:]).partition("=")
        if word[:2] not in ("-c", "--") or not equals:
            message = f"invalid command-line argument for server process: {word[:80]}"
            raise SqlError("42601", message, hint="write -c name=value")
        yield name.lower().replace("-", "_"), value
    yield from ((name.lower(), value) for name, value in options.items() if name not in ("options", "user", "database"))
