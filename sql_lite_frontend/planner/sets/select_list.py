"""Planning of set-returning functions in the select list, in ORDER BY and in GROUP BY."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import sort_value
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site, UnboundCallError
from argosy.sql.planner.query.outputs import output_field
from argosy.sql.planner.subquery import ClauseBinder
lazy from argosy.sql.planner.sets.records import as_record


class SetPlanner:
    """A collector of the set-returning calls of one SELECT. Calls are accepted only from the binder in `clause`.

    Calls run side by side, except that one in the arguments of another runs before it. `levels` maps the field of
    each call to its depth in that nesting.
    """

    def __init__(self) -> None:
        self.clause: ClauseBinder | None = None
        self.levels: dict[Field, int] = {}
        self._values: dict[tuple[str, tuple[Expression, ...]], Expression] = {}
        self._pending: list[plan.SetCall] = []

    @property
    def inputs(self) -> list[Expression]:
        """The arguments of the calls that are not in the plan yet."""
        return [each for call in self._pending for each in call.arguments]

    @property
    def results(self) -> list[Field]:
        """The fields of those calls."""
        return [each for call in self._pending for each in call.fields]

    def bind(self, node: ast.Expression, clause: ClauseBinder) -> Expression | None:
        """Register a set-returning call and return its value. Returns None for any other node."""
        if clause is not self.clause or type(node) is not ast.Call:
            return None
        functions = rules_of(node.dialect).functions
        if node.name in ("case", "coalesce"):  # Their arguments are not always evaluated.
            for each in _calls_in(node):
                if functions.set_function(each.name):
                    raise misplaced(clause.binder.site(each.name, each.location))
        if (call := clause.bind_rows(node, in_from=False)) is None:
            return None
        key = call.name, call.arguments
        if key not in self._values:
            below = max((self.levels.get(each, 0) for each in nodes.referenced_fields(*call.arguments)), default=0)
            call = replace(call, fields=tuple(replace(each, name=each.name or call.name) for each in call.fields))
            self.levels |= dict.fromkeys(call.fields, below + 1)
            self._pending.append(call)
            self._values[key] = call.fields[0] if len(call.fields) == 1 else as_record(call.fields)
        return self._values[key]

    def rebind(self, rewrite: Callable[[Expression], Expression]) -> None:
        """Rewrite the arguments of the new calls, for a source with other fields."""
        self._pending = [replace(each, arguments=tuple(map(rewrite, each.arguments))) for each in self._pending]

    def can_follow(self, order: Sequence[Expression]) -> bool:
        """Return whether there are new calls, and no sort key needs them. They then run after DISTINCT ON."""
        if any(map(nodes.is_volatile, order)):  # The output would evaluate the key a second time.
            return False
        return bool(self._pending) and nodes.referenced_fields(*order).keys().isdisjoint(self.results)

    def attach(self, source: plan.Node) -> plan.Node:
        """Return `source` with the results of the new calls."""
        for level in sorted({self.levels[each.fields[0]] for each in self._pending}):
            source = plan.ProjectSet(
                source, tuple(each for each in self._pending if self.levels[each.fields[0]] == level)
            )
        self._pending = []
        return source


def misplaced(site: Site) -> SqlError:
    """Return the error for a set-returning function outside FROM and the select list."""
    hint = "call it in FROM, where it can use the columns of the tables before it"
    return UnboundCallError("0A000", f"set-returning function {site.name} is not allowed here", site.location, hint)


def distinct_on(
    source: plan.Node, order: Sequence[Expression], items: Sequence[ast.OrderByItem], count: int
) -> plan.Node:
    """Sort `source`, and keep the first of the rows that agree in the first `count` sort keys."""
    order = list(map(sort_value, order, items))
    fields = tuple(output_field(each, "order") for each in order)
    keys = tuple(
        plan.SortKey(field, each.descending, each.nulls_first) for field, each in zip(fields, items, strict=True)
    )
    rows = plan.Project(source, (*source.fields, *order), (*source.fields, *fields))
    return plan.DistinctOn(plan.Sort(rows, keys), fields[:count])


def _calls_in(node: ast.Call) -> Iterator[ast.Call]:
    """Yield the calls of an expression, except those inside a further CASE or COALESCE, which is checked by itself."""
    for each in node.arguments:
        while isinstance(each, ast.Cast):
            each = each.argument
        if isinstance(each, ast.Call) and each.name not in ("case", "coalesce"):
            yield each
            yield from _calls_in(each)
