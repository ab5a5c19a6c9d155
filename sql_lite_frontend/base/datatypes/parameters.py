"""The checks of the Python values that a program passes as parameters."""

from datetime import time, timedelta
from decimal import Decimal
from operator import index
from uuid import UUID

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base import temporal
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.datatypes.registry import SQL_TYPES, to_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.interval import from_timedelta
from argosy.sql.base.rows import Value
from argosy.sql.base.values import check_integer, check_real, normalize_numeric

__dir__ = hide_date_classes(globals())

PARAMETER_TYPE_NAMES = "None, bool, int, float, Decimal, str, bytes, date, datetime, time, timedelta, UUID"


def _check_text(value: str) -> str:
    try:
        if not value.isascii():
            value.encode("utf-8")
        return value
    except UnicodeEncodeError:
        raise SqlError("22023", "text parameter contains an unpaired surrogate") from None


def _check_datetime(value: datetime) -> datetime:
    if value.tzinfo is None:
        return value
    utc = temporal.to_timestamptz(value)
    return temporal.ZonedParameter.combine(utc.date(), utc.timetz())


def _check_time(value: time) -> time:
    if value.tzinfo is None:
        return value
    raise SqlError("22023", "TIME parameter must not have a time zone", hint="convert it to UTC and set tzinfo=None")


# Parameter validators by Python type. Types that are not listed need no validation.
PARAMETER_CHECKS: dict[type, Converter] = {
    int: check_integer,
    float: check_real,
    Decimal: normalize_numeric,
    str: _check_text,
    datetime: _check_datetime,
    time: _check_time,
    timedelta: from_timedelta,
    Array: to_text,  # Loaders pass arrays, whose Python class does not tell their SQL type.
    Infinity: repr,  # The same holds for infinite dates and timestamps.
}


def _to_builtin(value: Value) -> Value:
    """Convert a subclass or look-alike of a supported type (from numpy, pandas or enum) to that type.

    Raises 22023 if the value has no such equivalent.
    """
    try:
        if hasattr(value, "__index__"):
            return index(value)
        match value:
            case float():
                return float(value)
            case str():
                return str.__str__(value)
            case bytes() | bytearray() | memoryview():
                return bytes(value)
            case Decimal():
                return Decimal(value)
            case datetime():
                return datetime.combine(value.date(), value.timetz())
            case date():
                return date(value.year, value.month, value.day)
            case time():
                return time(value.hour, value.minute, value.second, value.microsecond, value.tzinfo)
            case timedelta():
                return timedelta(value.days, value.seconds, value.microseconds)
            case UUID():
                return UUID(int=value.int)
    except TypeError, ValueError:
        pass  # A numpy array has `__index__` and pandas' NaT is a datetime, but neither converts.
    supported_hint = f"supported types are {PARAMETER_TYPE_NAMES}"
    hint = "call .item() to get a plain Python value" if hasattr(value, "item") else supported_hint
    raise SqlError("22023", f"unsupported parameter type {type(value).__name__}", hint=hint)


def check_parameter(value: Value) -> Value:
    """Validate a parameter and return it as a value of a SQL type. Raises 22023 or 22003."""
    kind = type(value)
    check = PARAMETER_CHECKS.get(kind)
    if check is not None:
        return check(value)
    return value if kind in SQL_TYPES else check_parameter(_to_builtin(value))
