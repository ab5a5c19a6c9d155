"""The limits of declared types (sql_lite_frontend/base/declared.py), enforced with PostgreSQL's rules and errors."""

from collections.abc import Callable
from datetime import datetime, timedelta
from functools import lru_cache, partial
from typing import Any

from argosy.sql.base.declared import FRACTION_PLACES_MAX, make_fit, split_declared
from argosy.sql.base.errors import SqlError
from argosy.sql.base.postgres.numbers import INTEGER_BITS


def _range_check(type_name: str) -> Callable[[int], int]:
    high = 1 << INTEGER_BITS[type_name] - 1
    low = -high

    def check(value: int) -> int:
        if low <= value < high:
            return value
        raise SqlError("22003", f"{type_name} out of range")

    return check


# For each integer type, a function that returns its argument or raises 22003.
RANGE_CHECKS = {"int2": _range_check("smallint"), "int4": _range_check("integer"), "int8": _range_check("bigint")}


@lru_cache(256)
def postgres_fit(declared: str, explicit: bool = False) -> Callable[[Any], Any]:
    """Return a function that fits a non-NULL scalar to a declared type. Only an `explicit` cast cuts text."""
    name, size = split_declared(declared)
    if name in ("CHAR", "VARCHAR") and size is not None and not explicit:
        return partial(_fit_text, name, size)
    if name in ("SMALLINT", "INT4"):
        return RANGE_CHECKS["int2" if name == "SMALLINT" else "int4"]
    if name in ("TIMESTAMP", "TIMESTAMPTZ") and size is not None:
        return partial(_fit_timestamp, 10 ** (FRACTION_PLACES_MAX - size))
    return make_fit(declared, None)


def _fit_timestamp(unit: int, value: datetime) -> datetime:
    """Round to `unit` microseconds. A tie goes away from the year 2000, from which PostgreSQL counts."""
    excess = value.microsecond % unit
    rounds_up = 2 * excess > unit or (2 * excess == unit and value.year >= 2000)
    try:
        return value + timedelta(microseconds=unit * rounds_up - excess)
    except OverflowError:
        raise SqlError("22008", "timestamp out of range") from None


def _fit_text(name: str, length: int, text: str) -> str:
    if len(text) > length:
        if text[length:].strip(" "):
            type_name = "character" if name == "CHAR" else "character varying"
            raise SqlError("22001", f"value too long for type {type_name}({length})")
        text = text[:length]
    return text.rstrip(" ") if name == "CHAR" else text
