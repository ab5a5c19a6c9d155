"""PostgreSQL's order of the types that have a sort key, such as jsonb and enums. The other dialect compares text."""

from dataclasses import replace

from argosy.sql.base.datatypes.pg_types import data_type, scalar_type
from argosy.sql.base.datatypes.registry import type_info
from argosy.sql.base.types import Typed
from argosy.sql.expression.nodes import Constant, Expression
from argosy.sql.planner.binding.coercion import strict


def in_sort_order(value: Expression) -> Expression:
    """Return an expression that compares as PostgreSQL compares `value`. It is `value` for most types."""
    key = data_type(value).sort_key()
    if key is None:
        return value
    if isinstance(value, Constant):
        return Constant(None if value.value is None else key.function(value.value), key.storage)
    return strict(key.name, (value,), key.storage, key.function)


def has_own_order(typed: Typed) -> bool:
    """Return whether a type has a sort key from which `from_sort_order` can restore the value."""
    key = scalar_type(typed).sort_key()
    return key is not None and key.inverse is not None


def from_sort_order(position: Expression, typed: Typed) -> Expression:
    """Undo `in_sort_order` for a type with `has_own_order`, or its arrays."""
    result = type_info(scalar_type(typed), bool(position.type.element))
    key = data_type(result).sort_key()
    assert key is not None and key.inverse is not None, "the type has no order of its own"
    return replace(strict(key.inverse_name, (position,), result.type, key.inverse), declared=result.declared)
