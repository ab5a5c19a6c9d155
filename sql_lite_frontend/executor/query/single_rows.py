"""The input of plan nodes that take advisory locks, or call functions that use tables.

A job queue claims a row with `WHERE pg_try_advisory_lock(id) LIMIT 1`. Evaluating that for a whole batch would lock
every job in it, so such a node gets its input one row at a time.
"""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.executor.operators import Operator, OperatorFactory
from argosy.sql.expression import nodes
from argosy.sql.planner import effects, plan


class SingleRows:
    """An operator that passes on the rows of its source in batches of one."""

    def __init__(self, source: Operator) -> None:
        self._source = source
        self._rest = Rows()  # in reverse order
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next row."""
        rows = None
        if not self._rest:
            rows = yield from self._source.next()
            self._rest = (rows or [])[::-1]
        if self._rest:
            rows = [self._rest.pop()]
        self.exhausted = self._source.exhausted and not self._rest
        return rows


def input_for(
    node: plan.Filter | plan.Project | plan.ProjectSet | plan.Correlated, source: OperatorFactory
) -> OperatorFactory:
    """Return `source`, or its single rows if the node has advisory locks, a `TableCall` or a volatile subquery."""
    if isinstance(node, plan.Correlated):
        return (lambda execution: SingleRows(source(execution))) if effects.has_effect(node.query) else source
    if isinstance(node, plan.ProjectSet):
        expressions = (*node.arguments, *[each.stored for each in node.calls if each.stored])
    else:
        expressions = (node.condition,) if isinstance(node, plan.Filter) else node.expressions
    parts = (part for each in expressions if effects.is_volatile(each) for part in nodes.walk(each))
    if any(
        isinstance(each, nodes.Operation) and each.volatile and "advisory" in each.name for each in parts
    ) or nodes.calls_table_function(*expressions):
        return lambda execution: SingleRows(source(execution))
    return source
