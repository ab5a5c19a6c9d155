"""The conversion of Python objects, such as the keys and values of a mapping, to JSON."""

from collections.abc import Mapping, Set
from datetime import timedelta
from decimal import Decimal
from uuid import UUID

from argosy.node.base.dates import date, hide_date_classes
from argosy.sql.base import json_text
from argosy.sql.base.interval import DAYS_MAX, format_interval, from_timedelta
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value

__dir__ = hide_date_classes(globals())


def json_value(value: object, depth: int = 0) -> Value:
    """Return a value for `json_text.dump`, as `to_jsonb` does for the like types of SQL. Raises ValueError."""
    if value is None or isinstance(value, (str, int)):
        return value
    if isinstance(value, (float, Decimal)):
        number = Decimal(str(value))
        if abs(number.adjusted()) > json_text.EXPONENT_MAX:
            raise ValueError("the number is out of range")
        return number if number.is_finite() else str(number)
    if isinstance(value, bytes):
        return f"\\x{value.hex()}"
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, timedelta) and abs(value.days) < DAYS_MAX:
        return format_interval(from_timedelta(value))
    if not isinstance(value, (Mapping, Set, list, tuple)) or depth >= json_text.DEPTH_MAX:
        raise ValueError("JSON has no such value")
    elements = [json_value(each, depth + 1) for each in paced(list(value))]
    if isinstance(value, Set):
        return sorted(elements, key=lambda each: (0, each) if isinstance(each, (int, Decimal)) else (1, str(each)))
    if not isinstance(value, Mapping):
        return elements
    names = [each if isinstance(each, str) else json_text.dump(each, canonical=True) for each in elements]
    if len(set(names)) < len(names):
        raise ValueError("two keys have the same text")
    return {name: json_value(each, depth + 1) for name, each in zip(names, value.values(), strict=True)}
