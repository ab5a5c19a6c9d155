"""The stored form of a *wide* NUMERIC, whose type has over 38 digits. Arrays and composite values can hold one too.

A value that has only zeros after its 38th digit is stored without them, and a reader adds them again. Every release
thus writes the same bytes for it, on which the comparisons of index entries rely.
"""

from collections.abc import Callable, Iterable
from decimal import Decimal
from functools import partial

from argosy.sql.base.arrays import elementwise
from argosy.sql.base.datatypes.builtin.fractions import Numeric
from argosy.sql.base.datatypes.definition import Converter, DataType
from argosy.sql.base.datatypes.user_types import Composite, Domain, base_type, map_fields
from argosy.sql.base.types import Typed, TypeInfo
from argosy.sql.base.values import DECIMAL_CONTEXT, SHORT_CONTEXT, SHORT_DIGITS, ZERO, round_to_scale

WideColumns = tuple[tuple[int, TypeInfo], ...]


def is_wide(declared: DataType | None) -> bool:
    """Return whether a type is a wide NUMERIC, or has such a field at any depth."""
    if type(declared) is Domain:
        return is_wide(declared.base_declared())
    if type(declared) is Composite:
        return any(is_wide(each.declared) for each in declared.members)
    return type(declared) is Numeric and declared.digits > SHORT_DIGITS


def wide_columns(columns: Iterable[Typed]) -> WideColumns:
    """Return the positions and types of the wide columns."""
    return tuple([(at, base_type(each)) for at, each in enumerate(columns) if each.declared and is_wide(each.declared)])


def zero_of(kind: Numeric) -> Decimal:
    """Return the zero whose addition gives a number all places of a type."""
    return round_to_scale(ZERO, kind.scale)


def zero_restorer(typed: Typed) -> Converter:
    """Return the function from the stored form of any type to its value."""
    return _converter(typed, lambda kind: partial(DECIMAL_CONTEXT.add, zero_of(kind)))


def zero_trimmer(typed: Typed) -> Converter:
    """Return the function from a value of any type to its stored form."""
    return _converter(typed, lambda _: _trim)


def _trim(value: Decimal) -> Decimal:
    short = SHORT_CONTEXT.plus(value)
    return short if short == value else value


def _converter(typed: Typed, of_numeric: Callable[[Numeric], Converter]) -> Converter:
    if not is_wide(typed.declared):
        return lambda value: value
    kind = base_type(typed).declared
    if isinstance(kind, Numeric):
        of_element = of_numeric(kind)
    else:
        assert isinstance(kind, Composite), "no other type is wide"
        of_element = partial(map_fields, [_converter(each, of_numeric) for each in kind.members])
    convert = elementwise(of_element, typed.type)
    return lambda value: None if value is None else convert(value)
