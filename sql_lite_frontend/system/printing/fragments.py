"""Printed expressions, and the rules by which PostgreSQL puts them in parentheses.

The plain form has parentheses around every operator. The pretty form has them only where the parent asks for them.
"""

from collections.abc import Callable
from typing import NamedTuple

from argosy.sql.base.datatypes.definition import Writer
from argosy.sql.base.datatypes.pg_types import text_encoder
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.types import TypeInfo

# The kinds of fragments besides operators, whose kind is their symbol.
ATOM, CALL, TEST, QUANTIFIED, AND, OR, NOT = "atom", "call", "test", "quantified", "AND", "OR", "NOT"
_PRIORITIES = {"+": 1, "-": 1, "*": 2, "/": 2, "%": 2}


class Style(NamedTuple):
    """The choice of the pretty form, of names with the schema `public`, and of the format of constants.

    With `portable`, SQLite's functions are replaced by PostgreSQL's. `spell` writes a relation's stored name.
    """

    pretty: bool = False
    qualified: bool = False
    encoder: Callable[[TypeInfo], Writer] = text_encoder
    portable: bool = False
    spell: Callable[[str], str] = quote_name
    routines: frozenset[str] = frozenset()  # the stored functions in `public`


PLAIN = Style()


class Fragment(NamedTuple):
    """A printed expression and its type's OID, which is 0 if unknown. `literal` is the text of an untyped literal."""

    text: str
    kind: str
    type_oid: int
    literal: str | None = None


def operand(child: Fragment, parent: str, pretty: bool, is_left: bool = False) -> str:
    """Return the text of `child` inside an expression of the kind `parent`."""
    return child.text if not pretty or _is_simple(child.kind, parent, is_left) else f"({child.text})"


def _is_simple(child: str, parent: str, is_left: bool) -> bool:
    if child in (ATOM, CALL):
        return True
    if child in (AND, NOT):
        return parent in (AND, OR)
    if child == OR:
        return parent == OR
    if child in _PRIORITIES and parent in _PRIORITIES:
        return _PRIORITIES[child] + is_left > _PRIORITIES[parent]
    return child != QUANTIFIED and parent in (AND, OR, NOT)
