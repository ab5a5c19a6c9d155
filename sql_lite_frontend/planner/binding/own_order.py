"""Enum, inet and JSONB values in Argosy's dialect. They are text, but compare and sort in the order of their type."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from argosy.sql.base.datatypes.builtin.documents import Jsonb
from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.builtin.inet import Inet
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, Typed
from argosy.sql.expression.nodes import Constant, Expression, Parameter, is_literal
from argosy.sql.planner.binding.coercion import fit_declared, strict
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site

ORDERINGS = ("<", "<=", ">", ">=")
_JSONB_KEY = Jsonb().sort_key().function


def ordered_type(*values: Typed) -> Enumeration | Inet | None:
    """Return the first enum or inet type of the values, or of their elements."""
    return next((each.declared for each in values if isinstance(each.declared, (Enumeration, Inet))), None)


def in_type_order(value: Expression) -> Expression:
    """Return an expression that sorts as `value` should. It is `value` for other types."""
    if value.type is Type.JSONB:
        return strict("jsonb_text_order", (value,), Type.BLOB, _jsonb_key)
    return rules_of(Dialect.POSTGRES).in_sort_order(value) if ordered_type(value) else value


def from_type_order(key: Expression, typed: Typed) -> Expression:
    """Undo `in_type_order` for a value of this type that is not an array."""
    if typed.type is Type.JSONB:
        return strict(
            "jsonb_of_order", (key,), Type.JSONB, lambda key: key.rpartition(b"\x00")[2].decode(errors="surrogatepass")
        )
    kind = ordered_type(typed)
    assert kind is not None, "the type has an order of its own"
    order = kind.sort_key()
    assert order.inverse is not None, "the key is reversible"
    return replace(strict(order.inverse_name, (key,), Type.TEXT, order.inverse), declared=kind)


def _jsonb_key(text: str) -> bytes:
    """Return PostgreSQL's sort key, and then the text, which has no zero byte. Only the same text is then equal."""
    return b"%b\x00%b" % (_JSONB_KEY(text), text.encode(errors="surrogatepass"))


def sort_keys(values: Sequence[Expression], site: Site) -> tuple[Expression, ...]:
    """Return operands, one of which has an `ordered_type`, in that order. Text must be a value of that type."""
    kind = ordered_type(*values)
    if any(ordered_type(each) not in (None, kind) for each in values):
        message = f"the operands of {site.name} have different types"
        raise SqlError("42804", message, site.location, "use CAST(… AS TEXT) to compare them as text")
    fits = (Type.TEXT, Type.TEXT.array)
    return tuple(in_type_order(_fitted(each, kind) if each.type in fits else each) for each in values)


def with_typed_literals(values: Sequence[Expression]) -> tuple[Expression, ...]:
    """Give the literals among alternative results the `ordered_type` of the others, unless one does not fit that."""
    others = [each for each in values if each.type is not Type.NULL and (each.declared or not _is_written(each))]
    if (kind := ordered_type(*others)) and all(each.declared == kind and each.type is Type.TEXT for each in others):
        with suppress(SqlError):
            return tuple(_fitted(each, kind) if each.type is Type.TEXT else each for each in values)
    return tuple(values)


def with_canonical_addresses(values: Sequence[Expression]) -> tuple[Expression, ...]:
    """Spell the literals that are compared with an inet as it is stored, so that equal addresses are equal text."""
    if not isinstance(kind := ordered_type(*values), Inet):
        return tuple(values)
    return tuple(
        replace(_fitted(each, kind), declared=None) if each.type is Type.TEXT and _is_written(each) else each
        for each in values
    )


def _is_written(value: Expression) -> bool:
    return isinstance(value, (Constant, Parameter)) and is_literal(value)


def _fitted(value: Expression, kind: Enumeration | Inet | None) -> Expression:
    if kind is None or value.declared == kind:
        return value
    if isinstance(value, Constant) and value.type is Type.TEXT:
        return Constant(None if value.value is None else kind.fit(None)(value.value), Type.TEXT, kind)
    return fit_declared(value, kind, None)
