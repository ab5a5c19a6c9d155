"""Access to libpg_query's parse tree, which has the form of JSON.

A field that can hold any kind of node holds `{kind: fields}`, and a field of a fixed kind holds the fields alone. A
field is absent if it is zero, false or empty. Each translation lists the fields that it understands, and any other is
rejected by name, so that no syntax is silently ignored.
"""

import re
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from argosy.sql.base.absent import unsupported as unsupported
from argosy.sql.base.dialect import Dialect
from argosy.sql.parser import ast
lazy from argosy.sql.parser.pg_query.translator import Translator

type Tree = Any  # any part of the JSON
Node = dict[str, Tree]

POSTGRES = Dialect.POSTGRES
SCHEMAS = ("public", "pg_catalog", "information_schema")
# The syntax that a kind of node or a field stands for, where its name does not say so.
SYNTAX_NAMES = {
    "CurrentOfExpr": "WHERE CURRENT OF",
    "JsonFuncExpr": "JSON_EXISTS, JSON_QUERY or JSON_VALUE",
    "RangeTableFunc": "XMLTABLE",
    "RangeTableSample": "TABLESAMPLE",
    "XmlExpr": "XML",
    "coldeflist": "a column definition list",
    "unique_keys": "WITH UNIQUE KEYS",
    "func_variadic": "VARIADIC",
    "indirection": "a subscript or a field name",
    "intoClause": "INTO",
    "is_program": "PROGRAM",
    "join_using_alias": "an alias for USING",
}
_WORD = re.compile(r"[A-Z]?[a-z]+")
_FILLER_WORDS = ("stmt", "expr", "clause", "constructor")


class Rule[T](NamedTuple):
    """The translation of one kind of node, which takes the translator and the node's fields."""

    translate: Callable[["Translator", Node], T]
    fields: frozenset[str]


def rule[T](translate: Callable[["Translator", Node], T], *fields: str) -> Rule[T]:
    """Return the rule for a translation that understands `fields`."""
    return Rule(translate, frozenset((*fields, "location")))


def unwrap(node: Node) -> tuple[str, Node]:
    """Return the kind and the fields of a node."""
    (item,) = node.items()
    return item


def strings(nodes: Iterable[Node] | None) -> tuple[str, ...]:
    """Return the values of a list of String nodes, such as the parts of a qualified name."""
    return tuple(each["String"].get("sval", "") for each in nodes or ())


def path_as_text(node: Node) -> Node:
    """Remove a cast to jsonpath, which is no type of its own. The functions that take a path read it from text."""
    kind = node.get("TypeCast", {}).get("typeName", {})
    is_path = strings(kind.get("names"))[-1:] == ("jsonpath",) and "arrayBounds" not in kind
    return node["TypeCast"]["arg"] if is_path else node


def syntax_name(name: str) -> str:
    """Return the words for a kind of node or a field in a message: `CreateTrigStmt` gives CREATE TRIG."""
    words = (each.upper() for each in _WORD.findall(name) if each.lower() not in _FILLER_WORDS)
    return SYNTAX_NAMES.get(name) or " ".join(words) or name


def call(name: str, arguments: tuple[ast.Expression, ...], location: int) -> ast.Call:
    """Return a call of an operator or a function in PostgreSQL's dialect."""
    return ast.Call(name, arguments, location, False, (), POSTGRES)


def negated(condition: ast.Expression) -> ast.Call:
    """Return NOT of a condition."""
    return call("not", (condition,), condition.location)
