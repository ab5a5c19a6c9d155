"""Planning of joins whose right side uses columns of the left side.

The right side is planned like a correlated subquery, in which each column of the left side is a parameter. The join
condition moves into it, where it can narrow a scan.
"""

from collections.abc import Sequence
from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.context import FurtherScope, OuterScope, PlanContext, QueryScope


def is_lateral(item: ast.FromItem) -> bool:
    """Return whether an item of FROM may use the columns of the items before it."""
    if isinstance(item, ast.JoinedTable):
        return is_lateral(item.source) or any(is_lateral(each.table) for each in item.joins)
    return isinstance(item, ast.TableFunction) or (isinstance(item, ast.DerivedTable) and item.lateral)


class LateralScope(OuterScope):
    """The columns of `left`, the items before a lateral one. `enclosing` has those that every item of FROM sees."""

    def __init__(self, context: PlanContext, left: QueryScope, enclosing: OuterScope | None) -> None:
        super().__init__(context, left)
        self._enclosing = enclosing

    def beyond(self, levels: int) -> OuterScope | None:
        """Return the outer columns of a WITH query, which never sees the items of this FROM clause."""
        further = None if self._enclosing is None else self._enclosing.beyond(levels)
        return None if further is None else FurtherScope(self, further)

    def join(
        self,
        left: plan.Node,
        right: plan.Node,
        join: ast.Join,
        condition: Expression | None,
        applies: Sequence[plan.Apply],
    ) -> plan.Lateral:
        """Return the plan of the join. `applies` are the correlated subqueries of `condition`. Raises 42P10."""
        if join.kind not in ("inner", "left"):
            message = f"the right side of a {join.kind.upper()} JOIN cannot refer to its left side"
            raise SqlError("42P10", message, join.table.location, "use an inner or a LEFT JOIN")
        left_fields = set(left.fields)

        def to_parameter(part: Expression) -> Expression | None:
            return self.parameter(part) if isinstance(part, Field) and part in left_fields else None

        for apply in applies:
            arguments = tuple(nodes.substitute(each, to_parameter) for each in apply.arguments)
            right = replace(apply, source=right, arguments=arguments)
        right = plan.with_filter(right, None if condition is None else nodes.substitute(condition, to_parameter))
        positions = tuple(each.position for each in self.correlated.values())
        return plan.Lateral(left, right, tuple(self.correlated), positions, join.kind == "left")
