"""Expansion of views: before a statement is planned, each view that it reads becomes a subquery in FROM."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache

from argosy.node.base.coroutine import Coro
from argosy.sql.base.cache import TextBudget
from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.limits import QUERY_DEPTH_MAX
from argosy.sql.base.system.names import parse_name, quote_name
from argosy.sql.base.system.qualified import qualified_name, schema_of, written_name
from argosy.sql.base.system.relations import PUBLIC, find_system_relation
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.parser import parse
from argosy.sql.parser.stored import parse_postgres_query, postgres_source
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.stored.expressions import PARSE_CACHE_SIZE
from argosy.sql.planner.stored.sequences import ROW_KEY_SUFFIX, row_key_sequence, row_key_view, sequence_view
from argosy.sql.storage.catalog import Schema, View
from argosy.txn.client.transaction import KvTransaction

_REGCLASS = named_type("regclass").info.declared
VIEWS_PER_STATEMENT_MAX = 256  # counting each use, also by other views


@lru_cache(PARSE_CACHE_SIZE)
def parse_view_query(text: str) -> ast.Query:
    """Return the AST of a view's query, which is in either dialect."""
    _TEXTS.add(text)
    if (source := postgres_source(text)) is not None:
        return parse_postgres_query(source)
    query = parse(text).statement
    assert isinstance(query, ast.Query), "the text was a query when it was stored"
    return query


_TEXTS: TextBudget = TextBudget(parse_view_query.cache_clear)


def relation_literal(node: object) -> tuple[str, int] | None:
    """Return the written name in `nextval('s')` or `'t'::regclass` and the like, and its location, or else None."""
    if isinstance(node, ast.Call) and node.name in ("nextval", "currval", "setval") and node.arguments:
        literal = node.arguments[0]
    elif isinstance(node, ast.Cast) and node.declared == _REGCLASS and not node.type.element:
        literal = node.argument
    else:
        return None
    while isinstance(literal, ast.Cast):
        literal = literal.argument
    if not isinstance(literal, ast.Constant) or not isinstance(literal.value, str) or literal.value.isdigit():
        return None
    with suppress(SqlError):
        schema, name = parse_name(literal.value)
        return None if find_system_relation(schema, name) else (written_name(schema, name), literal.location)
    return None


def relation_literals(tree: object) -> dict[int, str]:
    """Return the stored name of each `relation_literal` in the tree of a stored text, by its location.

    One that is cast to text is left out, because `nextval('s'::text)` asks for whatever has that name when it runs.
    """
    casts = find_nodes(tree, ast.Cast)
    late = {each.argument.location for each in casts if each.type is Type.TEXT and type(each.argument) is ast.Constant}
    literals = filter(None, map(relation_literal, (*find_nodes(tree, ast.Call), *casts)))
    return {
        location: name.removeprefix(written_name(PUBLIC, "")) for name, location in literals if location not in late
    }


def with_relation_literal[T](node: T, stored: str) -> T:
    """Return a node that has a `relation_literal` with this object in its place, unless that was not found."""
    found = relation_literal(node)
    if found is None or not schema_of(stored):
        return node
    text = quote_name(qualified_name(stored))
    return rewrite(
        node,
        lambda each: (
            replace(each, value=text) if isinstance(each, ast.Constant) and each.location == found[1] else None
        ),
    )


def pin_literal(node: object) -> object:
    """Return a part of a stored text with `public` in its `relation_literal`, or None if it needs no change."""
    found = relation_literal(node)
    return None if found is None or SEPARATOR in found[0] else with_relation_literal(node, found[0])


def expand_views[T](
    statement: T,
    views: Mapping[str, View],
    query_of: Callable[[View], ast.Query] = lambda view: parse_view_query(view.text),
) -> T:
    """Return the statement with subqueries in place of `views`, which must include the views that those read.

    Raises 42809 if the statement writes to a view, and 54001 if it reads too many.
    """
    parts = (
        (statement.statement, *dict(statement.writes).values())
        if isinstance(statement, ast.WithWrites)
        else (statement,)
    )
    for each in parts:
        if isinstance(each, ast.Write) and each.table.name in views:
            message = f"cannot write to view {each.table.name}"
            raise SqlError("42809", message, each.table.location, "write to the tables that it reads")
    count = 0

    def expand(node: object, depth: int, location: int) -> ast.DerivedTable | None:
        nonlocal count
        if not isinstance(node, ast.TableName) or node.name not in views:
            return None
        count, view, location = count + 1, views[node.name], location if depth else node.location
        if depth == QUERY_DEPTH_MAX or count > VIEWS_PER_STATEMENT_MAX:
            message = f"a statement can read at most {VIEWS_PER_STATEMENT_MAX} views, nested {QUERY_DEPTH_MAX} deep"
            raise SqlError("54001", message, location)
        query = rewrite(query_of(view), lambda each: expand(each, depth + 1, location) or pin_literal(each))
        return ast.DerivedTable(query, node.alias, tuple(each.name for each in view.columns), True, location)

    return rewrite(statement, lambda each: expand(each, 0, -1))


def load_views(statement: object, schema: Schema, transaction: KvTransaction) -> Coro[dict[str, View]]:
    """Return the views that a statement names, and those that they read in turn.

    In PostgreSQL's dialect, a sequence is read as a view.
    """
    views: dict[str, View] = {}
    names = [
        (each.name, rules_of(each.dialect).reads_sequences_as_tables) for each in find_nodes(statement, ast.TableName)
    ]
    while names:
        name, reads_sequences = names.pop()
        if name in views:
            continue
        view = yield from schema.view(transaction, name)
        if view is None and reads_sequences and (sequence := (yield from schema.sequence(transaction, name))):
            view = sequence_view(sequence)
        if view is None and reads_sequences and name.endswith(ROW_KEY_SUFFIX):
            table = yield from schema.table(transaction, name.removesuffix(ROW_KEY_SUFFIX))
            if table is not None and row_key_sequence(table) and (yield from schema.table(transaction, name)) is None:
                view = row_key_view(table)
        if view is not None:
            views[name] = view
            names += [(each, postgres_source(view.text) is not None) for each in view.dependencies]
    return views
