"""The definition of "the same value", for code that matches expressions or reuses results.

Equal values need not be the same. An expression can tell 1.0 from 1.00, 0 from -0, and '1 month' from '30 days', also
inside an array or a record. A JSON value is its text, so its numbers keep their scale.
"""

from collections.abc import Hashable
from decimal import Decimal

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.text import PaddedText
from argosy.sql.base.interval import Interval


def value_identity(value: object) -> Hashable:
    """Return a key that two values, or two rows, share only if no expression can tell them apart."""
    kind: object = type(value)
    if kind is int or kind is str or value is None:
        return value
    if isinstance(value, (tuple, list)):
        return tuple, *map(value_identity, value)
    if isinstance(value, (Decimal, float)):
        return kind, str(value)
    if isinstance(value, Interval):
        return kind, value.parts
    if isinstance(value, Array):
        return kind, value.shape, value_identity(value.items)
    return kind, value, isinstance(value, PaddedText) and value.length


def is_same_value(left: object, right: object) -> bool:
    """Return whether one value or row can stand for the other in any expression."""
    return left is right or (left == right and value_identity(left) == value_identity(right))
