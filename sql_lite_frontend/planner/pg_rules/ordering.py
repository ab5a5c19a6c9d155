"""PostgreSQL's order of the types that have a sort key, such as jsonb and enums."""

from dataclasses import replace
from functools import partial
from operator import itemgetter

from argosy.sql.base.datatypes.builtin.records import RECORD, RowValue
from argosy.sql.base.datatypes.definition import Converter, SortKey
from argosy.sql.base.datatypes.pg_types import data_type, scalar_type
from argosy.sql.base.datatypes.registry import type_info
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Typed
from argosy.sql.expression.nodes import Constant, Expression
from argosy.sql.planner.binding.coercion import strict
from argosy.sql.planner.plan import NORMALIZED


def in_sort_order(value: Expression) -> Expression:
    """Return an expression that compares as PostgreSQL compares `value`. It is `value` for most types."""
    key = data_type(value).sort_key()
    return value if key is None else _apply(key, value)


def equality_key(value: Expression) -> Expression:
    """Return an expression in which each jsonb is normalized, so that 1 equals 1.0. It is `value` for most types."""
    normalize = data_type(value).normalizer()
    return value if normalize is None else _apply(SortKey(NORMALIZED, value.type, normalize), value)


def _apply(key: SortKey, value: Expression) -> Expression:
    if isinstance(value, Constant):
        return Constant(None if value.value is None else key.function(value.value), key.storage)
    return strict(key.name, (value,), key.storage, key.function)


def has_own_order(typed: Typed) -> bool:
    """Return whether a type has a sort key."""
    return scalar_type(typed).sort_key() is not None


def _reversible_key(typed: Typed) -> SortKey:
    """Return the sort key of a type. One without an inverse is paired with the value."""
    key = data_type(typed).sort_key()
    assert key is not None, "the type has no order of its own"
    if key.inverse is not None:
        return key
    paired = partial(_paired, key.function)
    return SortKey(f"{key.name}_pair", RECORD, paired, "paired_value", itemgetter(1))


def _paired(function: Converter, value: Value) -> RowValue:
    return RowValue((function(value), value))


def in_reversible_order(value: Expression) -> Expression:
    """Return `in_sort_order` for a type with `has_own_order`, in a form that `from_sort_order` can undo."""
    return _apply(_reversible_key(value), value)


def from_sort_order(position: Expression, typed: Typed) -> Expression:
    """Undo `in_reversible_order`."""
    result, key = type_info(scalar_type(typed), bool(typed.type.element)), _reversible_key(typed)
    assert key.inverse is not None, "the key is reversible"
    return replace(strict(key.inverse_name, (position,), result.type, key.inverse), declared=result.declared)
