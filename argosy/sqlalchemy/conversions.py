"""Conversions of parameters, literals and results, for the types whose defaults in SQLAlchemy do not fit."""

from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

from sqlalchemy import Dialect, types
from sqlalchemy.dialects import postgresql

from argosy.sql.base.datatypes.parameters import check_parameter
from argosy.sql.statements.sql_text import format_literal

Processor = Callable[[Any], Any]


class _TypedLiteral(types.TypeEngine[Any]):
    """A type whose literals name the type, so that they keep it where no column gives them one."""

    def literal_processor(self, dialect: Dialect) -> Processor:
        """Return the function that writes a value as SQL text."""
        return _format_literal


def _format_literal(value: Any) -> str:
    return format_literal(check_parameter(value))


def _number_processor(number_type: Any) -> Processor:
    """Return a function that converts a number to the Python type that `number_type` promises.

    It looks at each value, because one compiled statement can give INTEGER, NUMERIC or REAL as its parameters vary.
    """
    if not number_type.asdecimal:
        return lambda value: None if value is None else float(value)
    places = number_type._effective_decimal_return_scale

    def to_decimal(value: Any) -> Decimal | None:
        if isinstance(value, float):
            return Decimal(f"{value:.{places}f}")
        return None if value is None else Decimal(value)

    return to_decimal


def _from_text(convert: Processor) -> Processor:
    """Return a function that accepts a number as text, such as the id in a request's path, as other drivers do."""
    return lambda value: convert(value) if isinstance(value, str) else value


class _Integer(types.Integer):
    def bind_processor(self, dialect: Dialect) -> Processor:
        return _from_text(int)


class _Numeric(types.Numeric[Any]):
    def bind_processor(self, dialect: Dialect) -> Processor:
        return _from_text(Decimal)

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        return _number_processor(self)


class _Float(types.Float[Any]):
    def bind_processor(self, dialect: Dialect) -> Processor:
        return _from_text(float)

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        return _number_processor(self)


class _Date(types.Date):
    def literal_processor(self, dialect: Dialect) -> Processor:
        return lambda value: f"DATE '{value.isoformat()[:10]}'"  # The value may be a datetime.


class _Time(_TypedLiteral, types.Time):
    pass


class _DateTime(_TypedLiteral, types.DateTime):
    pass


class _Binary(_TypedLiteral, types.LargeBinary):
    pass


class _Interval(_TypedLiteral, postgresql.INTERVAL):
    @classmethod
    def adapt_emulated_to_native(cls, interval: Any, **kw: Any) -> "_Interval":  # type: ignore[override]
        return cls(precision=interval.second_precision)


class _JsonPath(types.JSON.JSONPathType):
    """The right operand of `#>`, which is text such as `{"items","0"}`."""

    def bind_processor(self, dialect: Dialect) -> Processor:
        return _format_path

    def literal_processor(self, dialect: Dialect) -> Processor:
        return lambda steps: format_literal(_format_path(steps))


def _format_path(steps: Sequence[str | int]) -> str:
    escaped = (str(each).replace("\\", "\\\\").replace('"', '\\"') for each in steps)
    return "{" + ",".join(f'"{each}"' for each in escaped) + "}"


IMPLEMENTATIONS: dict[type[types.TypeEngine[Any]], type[types.TypeEngine[Any]]] = {
    types.Integer: _Integer,
    types.Numeric: _Numeric,
    types.Float: _Float,
    types.Date: _Date,
    types.Time: _Time,
    types.DateTime: _DateTime,
    types.LargeBinary: _Binary,
    types.Interval: _Interval,
    postgresql.INTERVAL: _Interval,
    types.JSON.JSONPathType: _JsonPath,
}
