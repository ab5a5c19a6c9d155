"""The limits on the size of a statement's AST, and the WITH queries that count towards them at each use.

A WITH query is inlined at each use, and some operands appear several times in the AST. Each copy is counted, because
the size could otherwise double with each level of nesting.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import (
    CHAIN_OPERATORS_MAX,
    EXPRESSION_DEPTH_MAX,
    EXPRESSION_NODES_MAX,
    QUERIES_MAX,
    QUERY_DEPTH_MAX,
)
from argosy.sql.base.types import Type
from argosy.sql.parser import ast

RECURSION_HINT = "write it as first_rows UNION [ALL] SELECT … FROM {name} …"


def expression_too_deep(location: int) -> SqlError:
    """Return the error for an expression that exceeds `EXPRESSION_DEPTH_MAX`."""
    return SqlError("54001", f"expression is nested more than {EXPRESSION_DEPTH_MAX} levels deep", location)


def _chain_call(first: ast.Expression, steps: Sequence[ast.Call]) -> ast.Call:
    """Return an `ast.CHAIN`, given its operators with only their right operands. Raises 54001 if it is too long."""
    if len(steps) > CHAIN_OPERATORS_MAX:
        message = f"expression has a chain of more than {CHAIN_OPERATORS_MAX} operators"
        raise SqlError("54001", message, first.location, "group its parts with parentheses")
    lefts = [first, *(ast.Constant(None, Type.NULL, first.location) for _ in steps[1:])]
    calls = tuple(replace(step, arguments=(left, *step.arguments)) for left, step in zip(lefts, steps, strict=True))
    return ast.Call(ast.CHAIN, calls, first.location, dialect=steps[0].dialect)


class ExpressionBudget:
    """The base of a converter of expressions, which counts their nodes and tracks their depth."""

    def __init__(self, nodes_max: int = EXPRESSION_NODES_MAX) -> None:
        self._nodes_max = nodes_max
        self._depth = self._max_depth = self._node_count = 0

    @contextmanager
    def measure(self) -> Iterator[Callable[[], tuple[int, int]]]:
        """Yield a function that returns the node count and depth of the expressions converted inside the context."""
        before, deepest, self._max_depth = self._node_count, self._max_depth, self._depth
        yield lambda: (self._node_count - before, self._max_depth - self._depth)
        self._max_depth = max(deepest, self._max_depth)

    def count_reuse(self, size: tuple[int, int], location: int) -> None:
        """Count another use of expressions whose `size` came from `measure`. Raises 54001 if that exceeds a limit."""
        nodes, depth = size
        self._count_nodes(nodes)
        if not self._can_nest(depth):
            raise expression_too_deep(location)
        self._max_depth = max(self._max_depth, self._depth + depth)

    def long_chain[T](
        self, first: T, links: Sequence[tuple[ast.Call, T]], convert: Callable[[T], ast.Expression]
    ) -> ast.Call:
        """Convert a chain, given each operator without arguments and its right operand. Raises 54001.

        The operators are nested like those of a short chain if the depth allows it.
        """
        operands, depth = list[ast.Expression](), 0
        for position, operand in enumerate([first, *(right for _, right in links[: CHAIN_OPERATORS_MAX + 1])]):
            with self.measure() as size:
                operands.append(convert(operand))
                depth = max(depth + (position > 1), size()[1])
        steps = [replace(step, arguments=(right,)) for (step, _), right in zip(links, operands[1:], strict=False)]
        if not self._can_nest(depth):
            return _chain_call(operands[0], steps)
        self.count_reuse((0, depth), operands[0].location)
        nested = replace(steps[0], arguments=tuple(operands[:2]))
        for step in steps[1:]:
            nested = replace(step, arguments=(nested, *step.arguments))
        return nested

    def _can_nest(self, depth: int) -> bool:
        return self._depth + depth <= EXPRESSION_DEPTH_MAX

    def _count_nodes(self, nodes: int) -> None:
        self._node_count += nodes
        if self._node_count > self._nodes_max:
            raise SqlError("54001", f"statement has more than {self._nodes_max} expressions, counting each repetition")


class Cte(Record):
    """A WITH query and the cost of one use of it: its query count, query depth and expression size.

    `level` is the number of expression subqueries around its definition.
    """

    query: ast.Query
    columns: tuple[str, ...]
    query_count: int
    depth: int
    expression_size: tuple[int, int]
    level: int
    definition: ast.WithQuery


@dataclass(slots=True)
class RecursiveName:
    """The name of a query of WITH RECURSIVE inside its own definition."""

    uses: int = 0


class QueryBudget:
    """The base of a converter of queries, which counts them and holds the WITH queries that are in scope."""

    def __init__(self, expressions: ExpressionBudget) -> None:
        self._expression_budget = expressions
        self._ctes: dict[str, Cte | RecursiveName] = {}
        self._count = self._depth = self._max_depth = self._level = 0

    def _count_queries(self, count: int, depth: int, location: int) -> None:
        """Count `count` more queries, nested `depth` deep. Raises 54000 or 54001 if that exceeds a limit."""
        self._count += count
        if self._count > QUERIES_MAX:
            raise SqlError(
                "54000", f"statement has more than {QUERIES_MAX} queries, counting each use of a WITH query", location
            )
        if self._depth + depth > QUERY_DEPTH_MAX:
            raise SqlError("54001", f"queries are nested more than {QUERY_DEPTH_MAX} levels deep", location)
        self._max_depth = max(self._max_depth, self._depth + depth)

    def _define_cte(
        self,
        name: str,
        columns: tuple[str, ...],
        convert: Callable[[], ast.Query],
        recursive: bool,
        materialized: bool,
        location: int,
    ) -> None:
        """Add a WITH query, which `convert` returns, to the scope."""
        own_name = RecursiveName()
        if recursive:
            self._ctes[name] = own_name
        before, max_depth = self._count, self._max_depth
        self._max_depth = self._depth
        with self._expression_budget.measure() as size:
            query = convert()
            cost = size()
        depth, self._max_depth = self._max_depth - self._depth, max(max_depth, self._max_depth)
        count, self._count = self._count - before, before  # A WITH query counts only where it is used.
        if own_name.uses:
            query = _recursive_query(name, columns, query, own_name.uses, location)
        self._ctes[name] = Cte(query, columns, count, depth, cost, self._level, ast.WithQuery(materialized))

    def _resolve_cte(self, table: ast.TableName) -> ast.FromItem:
        """Return the WITH query that an unqualified name refers to, or else `table`."""
        cte, location = self._ctes.get(table.name), table.location
        if cte is None:
            return table
        if isinstance(cte, RecursiveName):
            cte.uses += 1
            return ast.WorkTable(table.name, table.alias, location)
        self._count_queries(cte.query_count, cte.depth, location)
        self._expression_budget.count_reuse(cte.expression_size, location)
        cte.definition.uses += 1
        levels_up = self._level - cte.level
        return ast.DerivedTable(
            cte.query, table.alias, cte.columns, True, location, levels_up, definition=cte.definition
        )


def _recursive_query(name: str, columns: tuple[str, ...], body: ast.Query, uses: int, location: int) -> ast.Query:
    """Return the query for a `body` that refers to its own name `uses` times. Raises 42P19 or 0A000.

    The body must have queries that give the first rows, and then queries that read the latest ones.
    """
    hint = RECURSION_HINT.format(name=name)
    if not isinstance(body, ast.SetOperation) or body.operator != "union":
        raise SqlError("42P19", f"recursive query {name} must be a UNION or a UNION ALL", location, hint)
    counts = [_direct_uses(each, name) for each in body.operands]
    if sum(counts) != uses:
        message = f"recursive query {name} can refer to itself only in FROM, not in a subquery of an expression"
        raise SqlError("42P19", message, location, hint)
    if max(counts) > 1:
        raise SqlError("42P19", f"each SELECT of recursive query {name} can refer to it only once", location)
    first = counts.index(1)
    if not first or 0 in counts[first:]:
        raise SqlError("42P19", f"recursive query {name} must begin with its non-recursive parts", location, hint)
    if body.order_by:
        hint = "order the outer query instead, for example by a path that the recursion builds"
        raise SqlError("0A000", "ORDER BY in a recursive query is not supported", location, hint)
    anchors = body.operands[:first]
    anchor = anchors[0] if first == 1 else replace(body, operands=anchors, limit=None, offset=None)
    steps = body.operands[first:]
    return ast.RecursiveQuery(
        name, columns, anchor, steps, body.all, (), body.limit, body.offset, location, body.dialect
    )


def _direct_uses(node: ast.Query | ast.FromItem | None, name: str) -> int:
    """Count the references to the work table in FROM, including those in its subqueries."""
    match node:
        case ast.WorkTable():
            return int(node.name == name)
        case ast.Select() | ast.JoinedTable():
            return sum(_direct_uses(each, name) for each in (node.source, *(join.table for join in node.joins)))
        case ast.DerivedTable():
            return _direct_uses(node.query, name)
    return 0
