"""The functions that report on the session and the server, and the size functions."""

import re
from collections.abc import Callable
from decimal import ROUND_HALF_UP, Decimal
from functools import partial

from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.settings import SIZE_LIMIT
from argosy.sql.base.system.backend import SERVER_VERSION
from argosy.sql.base.system.qualified import TEMPORARY
from argosy.sql.base.temporal import epoch_to_timestamptz
from argosy.sql.base.values import INTEGER_MAX
from argosy.sql.system.builtins import DEFAULT_TABLESPACE_OID, TABLESPACES, UTF8
from argosy.sql.system.context import SystemContext
from argosy.sql.system.functions.definitions import find_relation
from argosy.sql.system.objects import DATABASE_OID, Relation
from argosy.txn.access.privileges import SELECT, USAGE

__dir__ = hide_date_classes(globals())

ENCODINGS = {0: "SQL_ASCII", UTF8: "UTF8", 8: "LATIN1", 16: "LATIN9", 24: "WIN1252"}
UNITS = ("bytes", "kB", "MB", "GB", "TB", "PB")
FORKS = ("main", "fsm", "vm", "init")
_SIZE = re.compile(r"\s*+([+-]?(?:\d{1,40}\.?\d{0,40}|\.\d{1,40})(?:e[+-]?\d{1,2})?)\s*+([a-z]*+)\s*+", re.IGNORECASE)


def _schemas(context: SystemContext, with_implicit: bool) -> Array:
    """Return the existing schemas in the search path."""
    listed = context.path.searched(with_temporary=TEMPORARY in context.path.schemas)
    return Array(context.searched if with_implicit else listed)


def _is_other_temporary(context: SystemContext, oid: int) -> bool:
    return any(each == oid and context.is_foreign_temporary(name) for name, each in context.objects.namespaces.items())


def _user_name(context: SystemContext, oid: int) -> str:
    return context.roles.users[oid].name if oid in context.roles.users else f"unknown (OID={int(oid)})"


def _encoding_number(_: SystemContext, name: str) -> int:
    spelled = re.sub("[-_]", "", name).upper().replace("UNICODE", "UTF8")
    return next((number for number, each in ENCODINGS.items() if each.replace("_", "") == spelled), -1)


def _relation_size(own: bool, indexes: bool, context: SystemContext, oid: int, fork: str = "main") -> int | None:
    if fork not in FORKS:
        raise SqlError("22023", "invalid fork name", hint=f"use one of {', '.join(FORKS)}")
    relation = context.objects.relations.get(oid)
    if relation is None:
        return None
    is_stored = relation.kind in "ri" and relation.source is not None and fork == "main"
    parts = [relation] * own + relation.indexes * indexes if is_stored else []
    return sum(context.size(each).bytes for each in parts)


def _total_size(context: SystemContext) -> int:
    return sum(_relation_size(True, True, context, each.oid) or 0 for each in context.objects.tables)


def _database_size(context: SystemContext, database: str | int) -> int | None:
    """Return the size of a database. A user that may not measure it gets that of its readable tables, or None."""
    if database in (context.backend.database, context.database_oid):
        if not context.roles.access.is_limited and context.setting(SIZE_LIMIT) == "0":
            return _total_size(context)  # This agrees with the sizes of the tables, but not with a limit's measurement.
        return context.database_size(context.backend.database_id) or _total_size(context)
    if database not in (*context.databases, *context.databases.values()):
        raise SqlError("3D000", f'database "{str(database)[:63]}" does not exist')
    return context.database_size(
        (context.databases[database] if isinstance(database, str) else database) - DATABASE_OID
    )


def _tablespace_size(context: SystemContext, tablespace: str | int) -> int:
    oid = TABLESPACES.get(tablespace) if isinstance(tablespace, str) else tablespace
    if oid not in TABLESPACES.values():
        raise SqlError("42704", f'tablespace "{str(tablespace)[:63]}" does not exist')
    return _total_size(context) if oid == DEFAULT_TABLESPACE_OID else 0


def _size_pretty(_: SystemContext, size: int | Decimal) -> str:
    """Write a size in the first unit in which it is below 10,240 after rounding."""
    magnitude = abs(int(size))
    if magnitude < 10 << 10:
        return f"{to_text(size)} bytes"
    halves = magnitude >> 9
    for unit in UNITS[1:]:
        if halves < (20 << 10) - 1 or unit == UNITS[-1]:
            break
        halves >>= 10
    return f"{'-' * (size < 0)}{(halves + 1) // 2} {unit}"


def parse_size(text: str) -> int:
    """Return the bytes of a size such as `10 GB`. Raises 22023 or 22003."""
    match = _SIZE.fullmatch(text)
    powers = {unit.lower(): power for power, unit in enumerate(UNITS)} | {"": 0, "b": 0}
    if match is None or match[2].lower() not in powers:
        raise SqlError("22023", f'invalid size: "{text[:63]}"', hint=f"the units are {', '.join(UNITS)}")
    size = int((Decimal(match[1]) * (1 << 10 * powers[match[2].lower()])).to_integral_value(ROUND_HALF_UP))
    if abs(size) > INTEGER_MAX:
        raise SqlError("22003", "bigint out of range")
    return size


def _readable_sequence(context: SystemContext, oid: int) -> Relation:
    sequence = find_relation(context, oid, "S")
    if sequence is None:
        raise SqlError("42809", f'"{oid}" is not a sequence')
    context.roles.access.require(context.roles.of_relation(sequence), SELECT + USAGE)
    return sequence


def _last_value(context: SystemContext, oid: int) -> int | None:
    return context.last_value(_readable_sequence(context, oid))


def _sequence_data(context: SystemContext, oid: int) -> list[tuple[int, bool]]:
    position = context.position(_readable_sequence(context, oid))
    return [(position.value, position.used)]


def _start_time(context: SystemContext) -> datetime | None:
    seconds = context.backend.started_at
    return None if seconds is None else epoch_to_timestamptz(seconds)


def _address(position: int, context: SystemContext) -> str | int | None:
    return None if context.backend.addresses is None else context.backend.addresses[position]


def _blocking_pids(context: SystemContext, process_id: int) -> Array:
    session = context.sessions().get(process_id)
    return Array(session.blockers if session else ())


def _constant(value: Value) -> Callable[..., Value]:
    return lambda *_: value


FUNCTIONS: dict[str, Callable[..., Value]] = {
    **dict.fromkeys(
        ("current_user", "current_role", "session_user", "user", "getpgusername"), lambda context: context.backend.user
    ),
    **dict.fromkeys(("current_database", "current_catalog"), lambda context: context.backend.database),
    **dict.fromkeys(("pg_is_in_recovery", "pg_is_wal_replay_paused", "pg_jit_available"), _constant(False)),
    "pg_trigger_depth": _constant(0),
    "pg_my_temp_schema": lambda context: context.objects.namespaces.get(context.path.temporary, 0),
    "pg_is_other_temp_schema": _is_other_temporary,
    "version": _constant(f"PostgreSQL {SERVER_VERSION} on Argosy, 64-bit"),
    "system_user": _constant(None),
    "current_schema": lambda context: next(iter(_schemas(context, False).items), None),
    "current_schemas": _schemas,
    "pg_backend_pid": lambda context: context.backend.process_id,
    "pg_blocking_pids": _blocking_pids,
    "pg_stat_clear_snapshot": _constant(""),  # Each statement lists the sessions again.
    "pg_postmaster_start_time": _start_time,
    **{
        f"inet_{name}": partial(_address, position)
        for position, name in enumerate(("client_addr", "client_port", "server_addr", "server_port"))
    },
    "pg_get_userbyid": _user_name,
    "pg_client_encoding": lambda context: context.setting("client_encoding"),
    "getdatabaseencoding": _constant(ENCODINGS[UTF8]),
    "pg_encoding_to_char": lambda _, number: ENCODINGS.get(number, ""),
    "pg_char_to_encoding": _encoding_number,
    "pg_tablespace_location": _constant(""),
    "pg_relation_size": partial(_relation_size, True, False),
    "pg_table_size": partial(_relation_size, True, False),
    "pg_indexes_size": partial(_relation_size, False, True),
    "pg_total_relation_size": partial(_relation_size, True, True),
    "pg_database_size": _database_size,
    "pg_tablespace_size": _tablespace_size,
    "pg_size_pretty": _size_pretty,
    "pg_size_bytes": lambda _, text: parse_size(text),
    "pg_sequence_last_value": _last_value,
    "pg_get_sequence_data": _sequence_data,
}
