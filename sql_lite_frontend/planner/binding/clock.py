"""Binding of the functions that read the clock or generate random values, and of SQLite's date functions.

A *stable* function, such as `now()`, has one value per statement and can narrow a scan like a parameter. A *volatile*
function, such as `random()`, has a new value at each call, so the optimizer must not copy or move it.

SQLite's date functions read the clock only if their time value is `'now'` or is left out. Otherwise they are immutable.
"""

from collections.abc import Callable
from functools import partial
from operator import attrgetter
from typing import Any

from argosy.sql.base.declared import FRACTION_PLACES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.base.temporal import to_timestamptz
from argosy.sql.base.types import NUMBER_TYPES, TEMPORAL_TYPES, Type
from argosy.sql.base.values import micros_to_timestamp
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.functions import environment as sources
from argosy.sql.functions.library import sqlite_dates
from argosy.sql.planner.binding.calls import bind_call
from argosy.sql.planner.binding.coercion import assignment_cast, cast, fit_declared, strict, to_result

Arguments = tuple[Expression, ...]
# Returns the parameter that holds the `Environment`, or raises 42P17 in an expression that must be immutable.
EnvironmentSource = Callable[[], Expression]
EnvironmentForm = Callable[[tuple[Expression, ...], EnvironmentSource, int], Expression]
# The keywords that are calls without parentheses, unless a column has that name.
CLOCK_KEYWORDS = {
    "current_timestamp": Type.TIMESTAMPTZ,
    "current_date": Type.DATE,
    "current_time": Type.TIME,
    "localtimestamp": Type.TIMESTAMP,
    "localtime": Type.TIME,
}


def _reading(name: str, seconds: Callable[[Any], float], environment: EnvironmentSource) -> Expression:
    def read(value: sources.Environment) -> Any:
        return to_timestamptz(micros_to_timestamp(round(seconds(value) * 1e6)))

    return Operation(name, (environment(),), Type.TIMESTAMPTZ, False, read, volatile=name == "clock_timestamp")


transaction_time = partial(_reading, "now", attrgetter("transaction_time"))


def _clock_form(name: str, sql_type: Type, read: Callable[[EnvironmentSource], Expression]) -> EnvironmentForm:
    def form(args: Arguments, environment: EnvironmentSource, location: int) -> Expression:
        value = cast(read(environment), sql_type, location)
        match args:
            case ():
                return value
            case (Constant(places, Type.INTEGER),) if (
                name in CLOCK_KEYWORDS and sql_type is not Type.DATE and places >= 0
            ):
                return fit_declared(value, f"{sql_type}({min(places, FRACTION_PLACES_MAX)})", None)
        raise SqlError("42883", f"wrong arguments for {name}", location)

    return form


def is_now(value: Expression) -> bool:
    """Return whether the expression is the literal `'now'`."""
    return isinstance(value, Constant) and value.type is Type.TEXT and value.value.strip().lower() == "now"


def _moment(args: Arguments, environment: EnvironmentSource, location: int) -> Expression:
    """Bind a time value and its modifiers to a TIMESTAMP."""
    value = transaction_time(environment) if not args or is_now(args[0]) else to_result(args[0])
    if value.type not in (*TEMPORAL_TYPES, *NUMBER_TYPES, Type.TEXT, Type.ANY, Type.NULL):
        raise SqlError("42804", f"expected a date, a timestamp, text or a number, not {value.type}", location)
    if value.type in TEMPORAL_TYPES and len(args) < 2:
        return cast(value, Type.TIMESTAMP, location)
    modifiers = (assignment_cast(each, Type.TEXT, "a date modifier", location) for each in args[1:])
    return strict("moment", (value, *modifiers), Type.TIMESTAMP, sqlite_dates.moment)


def _sqlite_form(sql_type: Type) -> EnvironmentForm:
    def form(args: Arguments, environment: EnvironmentSource, location: int) -> Expression:
        if len(args) == 1 and args[0].type in (sql_type, Type.TIMESTAMP, Type.TIMESTAMPTZ):
            return cast(args[0], sql_type, location)
        value = _moment(args, environment, location)
        keeps_fraction = (len(args) == 1 and not is_now(args[0])) or any(
            isinstance(each, Constant) and each.value in sqlite_dates.SUBSECOND_MODIFIERS for each in args[1:]
        )
        if not keeps_fraction:
            value = bind_call("date_trunc", (Constant("second", Type.TEXT), value), location)
        return cast(value, sql_type, location)

    return form


def _strftime(args: Arguments, environment: EnvironmentSource, location: int) -> Expression:
    return bind_call("strftime", (*args[:1], _moment(args[1:], environment, location)), location)


def _julianday(args: Arguments, environment: EnvironmentSource, location: int) -> Expression:
    return strict("julianday", (_moment(args, environment, location),), Type.REAL, sqlite_dates.julianday)


def _unixepoch(args: Arguments, environment: EnvironmentSource, location: int) -> Expression:
    return bind_call("date_part", (Constant("epoch", Type.TEXT), _moment(args, environment, location)), location)


def _age(args: Arguments, environment: EnvironmentSource, location: int) -> Expression:
    return bind_call(
        "age", (cast(transaction_time(environment), Type.DATE, location), *args) if len(args) == 1 else args, location
    )


def _random_form(name: str, types: tuple[Type, ...], sql_type: Type, function: Callable[..., Any]) -> EnvironmentForm:
    def form(args: Arguments, environment: EnvironmentSource, location: int) -> Expression:
        if len(args) != len(types):
            raise SqlError("42883", f"wrong number of arguments for {name}", location)
        values = tuple(assignment_cast(each, kind, name, location) for each, kind in zip(args, types, strict=True))
        nullable = any(each.nullable for each in values)
        return Operation(name, (environment(), *values), sql_type, nullable, function, volatile=True)

    return form


CLOCK_FORMS: dict[str, EnvironmentForm] = {
    **{name: _clock_form(name, sql_type, transaction_time) for name, sql_type in CLOCK_KEYWORDS.items()},
    **{name: _clock_form(name, Type.TIMESTAMPTZ, transaction_time) for name in ("now", "transaction_timestamp")},
    **{
        name: _clock_form(name, Type.TIMESTAMPTZ, partial(_reading, name, seconds))
        for name, seconds in (
            ("statement_timestamp", lambda each: each.statement_time),
            ("clock_timestamp", sources.present_time),
        )
    },
    "date": _sqlite_form(Type.DATE),
    "time": _sqlite_form(Type.TIME),
    "datetime": _sqlite_form(Type.TIMESTAMP),
    "strftime": _strftime,
    "julianday": _julianday,
    "unixepoch": _unixepoch,
    "age": _age,
    "random": _random_form("random", (), Type.REAL, sources.random_fraction),
    "randomblob": _random_form("randomblob", (Type.INTEGER,), Type.BLOB, sources.random_blob),
    **{
        name: _random_form(name, (), Type.UUID, sources.random_uuid)
        for name in ("gen_random_uuid", "uuidv4", "uuid_generate_v4")
    },
}
