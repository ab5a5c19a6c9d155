"""The search for the order of a tree of joins, which chooses their methods and indexes along with it.

Plans grow by one input at a time, and only the cheapest plan for each set of inputs is extended. With many inputs, only
the cheapest sets of each size are. The first input provides the order of the rows, and the joins keep it.
"""

from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

from argosy.sql.base.pausing import paced
from argosy.sql.expression.nodes import Expression, Field, conjoin
from argosy.sql.optimizer.conditions import split_join_keys
from argosy.sql.optimizer.estimates.cost import Cost
from argosy.sql.optimizer.estimates.rows import padded
from argosy.sql.optimizer.estimates.selectivity import clamp
from argosy.sql.optimizer.search.join_graph import Input, JoinGraph
from argosy.sql.optimizer.search.join_methods import JoinStep, Method
from argosy.sql.optimizer.search.paths import Goal, Path, Search
from argosy.sql.planner import plan

BREADTH = 1_000  # Divided by the square of the number of inputs, it is the number of sets that are kept of each size.
NEGLIGIBLE_WORK = 20.0  # An order that saves less does not replace one that is nearer to the written order.


class _Partial(NamedTuple):
    """A plan for the inputs in `joined`. Its nodes are built only if it wins."""

    joined: int
    rows: float
    cost: Cost
    build: Callable[[], plan.Node]


class _Extension(NamedTuple):
    """A join with the filter that follows it, and the rows that both produce for each left row."""

    step: JoinStep
    condition: Expression | None
    growth: float
    is_connected: bool

    def build(self, left: _Partial, method: Method) -> plan.Node:
        """Return the plan of the join."""
        return plan.with_filter(method.build(left.build()), self.condition)


def join_paths(search: Search, root: plan.Node, goal: Goal) -> list[Path]:
    """Return the best path for a tree of joins, unless no input can provide the order."""
    paths = _OrderSearch(search, JoinGraph(root), goal).run()
    search.has_chosen |= not all(_follows_keys(each.node) for each in paths)
    return paths


def _follows_keys(node: plan.Node) -> bool:
    """Return whether a plan reads at most one row of each table, so that no statistics could improve it."""
    if not isinstance(node, plan.Join) or not isinstance(node.right, plan.Scan):
        return isinstance(node, plan.Scan) and node.is_point and node.span.is_single
    is_unique = node.right.index.is_unique_prefix(len(node.right_keys)) if node.lookup else _follows_keys(node.right)
    return is_unique and _follows_keys(node.left)


class _OrderSearch:
    """The search for one graph and one goal."""

    def __init__(self, search: Search, graph: JoinGraph, goal: Goal) -> None:
        self._search = search
        self._graph = graph
        self._goal = goal
        profiles = (search.estimator.profile(each.node) for each in graph.inputs)
        self._columns = {key: column for each in profiles for key, column in each.columns.items()}
        self._extensions: dict[tuple[int, int], _Extension] = {}
        # A hash table of a recursive query might be endless, or be rebuilt in each iteration.
        inner = {number: each.node for number, each in enumerate(graph.inputs) if each.kind == "inner"}
        self._streamed = [number for number, each in inner.items() if plan.reads_work_table(each)]
        self._streamed += [number for number, each in inner.items() if plan.work_tables_read(each)]

    def run(self) -> list[Path]:
        """Return the best path, if there is one."""
        count = len(self._graph.inputs)
        share = self._goal.share
        plans = list(filter(None, map(self._start, self._streamed[:1] or range(count))))
        for _ in range(count - 1):
            width = max(1, BREADTH // count**2) if self._search.is_thorough else 1
            if len(plans) > width:
                plans = sorted(plans, key=lambda each: each.cost.plus(rest=each.rows * count).at(share))[:width]
            best: dict[int, _Partial] = {}
            for candidate in (larger for each in plans for larger in paced(self._extend(each))):
                rival = best.setdefault(candidate.joined, candidate)
                if candidate.cost.at(share) < rival.cost.at(share) - NEGLIGIBLE_WORK:
                    best[candidate.joined] = candidate
            plans = list(best.values())
        return [Path(plan.with_filter(each.build(), conjoin(*self._graph.constant)), each.cost) for each in plans]

    def _start(self, number: int) -> _Partial | None:
        graph = self._graph
        first = graph.inputs[number]
        node = first.node if first.kind == "inner" else _as_inner_input(first)
        equal = dict[Expression, Expression](graph.equal_fields(number).items())
        order = tuple(each._replace(value=equal.get(each.value, each.value)) for each in self._goal.order)
        goal = Goal(order, self._goal.share)
        if node is None or not goal.uses_only(node.fields) or not (path := self._search.sorted_early(node, goal)):
            return None
        own = graph.conditions(0, number)[0] if first.kind == "inner" else ()
        build = partial(plan.with_filter, path.node, conjoin(*own))
        return _Partial(1 << number, self._search.estimator.rows(node), path.cost, build)

    def _extend(self, left: _Partial) -> Iterator[_Partial]:
        """Yield a plan with each input that can come next. A cross product is tried only if there is nothing else."""
        graph = self._graph
        ready = [
            number
            for number, required in enumerate(graph.required)
            if not left.joined >> number & 1 and not required & ~left.joined
        ]
        linked = (each for each in ready if graph.neighbors[each] & left.joined)
        can_swap = not self._goal.order and not self._streamed
        for number in [each for each in linked if self._extension(left.joined, each).is_connected] or ready:
            self._search.effort += 1
            extension = self._extension(left.joined, number)
            methods = extension.step.methods(left.cost, left.rows, self._goal, can_swap)
            method = min(methods, key=lambda each: each.cost.at(self._goal.share))
            rows = clamp(left.rows * extension.growth)
            yield _Partial(left.joined | 1 << number, rows, method.cost, partial(extension.build, left, method))

    def _extension(self, joined: int, number: int) -> _Extension:
        key = (joined & self._graph.neighbors[number], number)
        if key not in self._extensions:
            estimator = self._search.estimator
            node, kind, _ = self._graph.inputs[number]
            conjuncts, filters = self._graph.conditions(*key)
            step = JoinStep(self._search, estimator.over(self._columns), node, kind, conjuncts)
            growth = step.size.growth(kind)
            if filters:
                columns = {**self._columns, **padded(estimator.profile(node).columns, step.size.unmatched)}
                growth *= estimator.over(columns).of_all(filters)
            self._extensions[key] = _Extension(step, conjoin(*filters), growth, is_connected=bool(conjuncts))
        return self._extensions[key]


def _as_inner_input(right: Input) -> plan.Node | None:
    """Return the different keys of a semi-join's right side, with which an inner join has the same result."""
    pairs, residual = split_join_keys(right.conjuncts, right.node)
    keys = [key for _, key in pairs if isinstance(key, Field)]
    if right.kind != "semi" or residual or not keys or len(keys) < len(pairs):
        return None
    fields = tuple(dict.fromkeys(keys))
    return plan.Distinct(plan.Project(right.node, fields, fields))
