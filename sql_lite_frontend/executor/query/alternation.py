"""The plan nodes that must take turns, one row at a time, because they share a setting or a sequence (rule S5).

PostgreSQL passes each row through a whole plan before it computes the next. A node that computes a batch ahead gives
the same result, unless it conflicts with a node above it, or with a step of the write that takes its rows.
"""

from functools import cache

from argosy.sql.base.session_use import NO_USE, SessionUse, combined
from argosy.sql.executor.operators import OperatorFactory
from argosy.sql.executor.query.single_rows import SingleRows
from argosy.sql.executor.scan import PointPlan, build_values
from argosy.sql.planner import effects, plan


class Alternation:
    """The analysis of a query, or of the source of a write.

    `write_uses` has the uses of the nodes that compute their rows only as the write asks for them.
    """

    def __init__(self, root: plan.Root, hidden: SessionUse) -> None:
        """Analyze a plan. `hidden` stands for each of its stored functions and lazy subqueries."""
        self.write_uses: list[SessionUse] = []
        self._hidden = hidden
        # These have the ids of the nodes that must produce single rows: always, or if the write alternates.
        self._always: set[int] = set()
        self._for_write: set[int] = set()
        if hidden.used:
            top = root.source if isinstance(root, plan.Write) else root
            self._visit(top, above=NO_USE, feeds_write=top is not root, is_filtered=False)

    def _visit(self, node: plan.Node, above: SessionUse, feeds_write: bool, is_filtered: bool) -> None:
        own = effects.session_use(_evaluated_parts(node), self._hidden)
        if own.used and (producer := _producer(node, own, is_filtered)) is not None:
            if own.conflicts_with(above):
                self._always.add(id(producer))
            if feeds_write:
                self._for_write.add(id(producer))
                self.write_uses.append(own)
        for child in plan.children(node):
            if _streams(node, child):
                self._visit(child, combined((above, own)), feeds_write, is_filtered or isinstance(node, plan.Filter))
            elif isinstance(node, plan.Correlated):
                self._visit(child, above=NO_USE, feeds_write=False, is_filtered=False)
            else:
                self._visit(child, above=own, feeds_write=False, is_filtered=False)

    def wrap(self, node: plan.Node, batches: OperatorFactory) -> OperatorFactory:
        """Return the factory of a node, or one that produces single rows where those are needed."""
        is_always = id(node) in self._always
        if not (is_always or id(node) in self._for_write) or isinstance(batches, PointPlan):
            return batches

        @cache
        def single_rows() -> OperatorFactory:
            if isinstance(node, plan.Values) and effects.session_use(node.rows, self._hidden).used:
                return build_values(node, is_single=True)
            return lambda execution: SingleRows(batches(execution))

        if is_always:
            return single_rows()
        return lambda execution: (single_rows() if execution.alternates else batches)(execution)


def _evaluated_parts(node: plan.Node) -> object:
    """Return the expressions and subqueries that a node evaluates for each row."""
    match node:
        case plan.Values():
            return node.rows
        case plan.ProjectSet():
            return node.calls
        case plan.Apply() | plan.Lateral():
            return node.query
        case plan.Project() | plan.Filter() | plan.GroupBy():
            return tuple(plan.row_expressions(node))
    return ()


def _producer(node: plan.Node, own: SessionUse, is_filtered: bool) -> plan.Node | None:
    """Return the node whose batches decide how far `node` computes ahead, or None if it may always do so.

    In PostgreSQL, the plan decides when a condition reads a setting. Such a condition therefore keeps its batches, and
    so does a subquery below a filter, whose runs share their round trips.
    """
    match node:
        case plan.Values():
            return node
        case plan.Project() | plan.ProjectSet():
            return node.source
        case plan.Filter() if effects.has_own_effect(node.condition) or (
            own.changed and effects.runs_code(node.condition)
        ):
            return node.source
        case plan.Apply() | plan.Lateral() if not is_filtered:
            return node.source
    return None


def _streams(node: plan.Node, child: plan.Node) -> bool:
    """Return whether every plan of PostgreSQL would pass on a row of `child` before it asks for the next."""
    if isinstance(node, plan.SetOperation):
        return node.operator == "union" and node.all and not node.order
    return isinstance(node, (plan.Project, plan.ProjectSet, plan.Filter, plan.Limit, plan.Correlated)) and (
        child is node.source
    )
