"""Goals, candidate plans, and the state of one search."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, Parameter
from argosy.sql.optimizer.estimates import cost
from argosy.sql.optimizer.estimates.cost import Cost
from argosy.sql.optimizer.estimates.rows import Estimator
from argosy.sql.planner import effects, plan

EFFORT_MAX = 5_000  # After so many steps, a statement's search tries only the alternatives that it needs to finish.
PRESORTED_KEYS_MAX = 3  # the longest part of an order that is tried for an incremental sort
ORDER_NODES_MAX = 256  # A larger key is sorted where it stands. Each projection below could multiply its size.


class OrderKey(NamedTuple):
    """One key of an order. Unlike that of a `plan.SortKey`, its value can be any expression."""

    value: Expression
    descending: bool
    nulls_first: bool


Order = tuple[OrderKey, ...]


def order_of(keys: Iterable[plan.SortKey]) -> Order:
    """Return the order that a sort produces."""
    return tuple(OrderKey(each.field, each.descending, each.nulls_first) for each in keys)


def sort_keys(order: Order) -> tuple[plan.SortKey, ...] | None:
    """Return the keys of a sort that produces `order`, or None if a value would have to be computed first."""
    keys = tuple(plan.SortKey(value, *flags) for value, *flags in order if isinstance(value, Field))
    return keys if len(keys) == len(order) else None


class Goal(NamedTuple):
    """The order that the rows of a node must have, and the share of them that will probably be read."""

    order: Order = ()
    share: float = 1.0

    def through(self, values: Mapping[Expression, Expression]) -> "Goal":
        """Return the goal for the input of a node whose fields have these values."""
        order = tuple(each._replace(value=nodes.substitute(each.value, values.get)) for each in self.order)
        return Goal(order, self.share)

    def uses_only(self, fields: Iterable[Field]) -> bool:
        """Return whether the order depends on nothing but `fields`, and is small enough to be passed on."""
        values = [each.value for each in self.order]
        if any(nodes.is_larger(each, ORDER_NODES_MAX) for each in values):
            return False
        return nodes.referenced_fields(*values).keys() <= set(fields) and not any(map(effects.is_volatile, values))


class Path(NamedTuple):
    """A plan whose methods are chosen, and its cost."""

    node: plan.Node
    cost: Cost


class Promise(NamedTuple):
    """The claim that the rows of a node have an order without a sort."""

    node: plan.Node
    order: Order


class Search:
    """The search for the plans of one statement. `alternatives` yields the candidates for a node and a goal.

    `has_chosen` stays false while no estimate has mattered. Such a plan is valid whatever the statistics are.
    """

    def __init__(
        self,
        estimator: Estimator,
        new_parameter: Callable[[Field, str], Parameter],
        alternatives: Callable[["Search", plan.Node, Goal], Iterable[Path]],
    ) -> None:
        self.estimator = estimator
        self.new_parameter = new_parameter
        self._alternatives = alternatives
        self._best: dict[tuple[int, Goal], tuple[plan.Node, Path | None]] = {}
        self.promises: dict[int, list[Promise]] = {}  # by the identity of their node
        self.effort = 0
        self.has_chosen = False

    @property
    def is_thorough(self) -> bool:
        """Whether the search may still try optional alternatives."""
        return self.effort < EFFORT_MAX

    def cheapest(self, paths: Iterable[Path], share: float) -> Path | None:
        """Return the path that produces the first `share` of its rows with the least work, or the first of several."""
        candidates = list(paths)
        self.has_chosen |= len(candidates) > 1
        return min(candidates, key=lambda each: each.cost.at(share), default=None)

    def best(self, node: plan.Node, goal: Goal) -> Path | None:
        """Return the cheapest path for a goal, or None if only a sort above the node can produce the order."""
        key = (id(node), goal)
        if key not in self._best:
            self.effort += 1
            self._best[key] = node, self.cheapest(self._alternatives(self, node, goal), goal.share)
        return self._best[key][1]

    def unordered(self, node: plan.Node, share: float = 1.0) -> Path:
        """Return the cheapest path whose rows may have any order."""
        path = self.best(node, Goal(share=share))
        assert path is not None, "every node has a path without an order"
        return path

    def without_sort(self, node: plan.Node, goal: Goal) -> Path | None:
        """Like `best`, for an order that no node of the plan will state. It is recorded for the verification."""
        path = self.best(node, goal)
        if path is not None:
            self.promises.setdefault(id(path.node), []).append(Promise(path.node, goal.order))
        return path

    def sorted_early(self, node: plan.Node, goal: Goal) -> Path | None:
        """Like `best`, but also try a sort if a limit can then spare the nodes above most of their work."""
        if goal.order and goal.share < 1 and (keys := sort_keys(goal.order)):
            return self.cheapest(self.sorts(node, keys, goal.share), goal.share)
        return self.best(node, goal)

    def sorts(self, node: plan.Node, keys: tuple[plan.SortKey, ...], share: float) -> Iterator[Path]:
        """Yield the ways to put a node's rows in order: without a sort, with a full one, or with an incremental one."""
        order = order_of(keys)
        if path := self.without_sort(node, Goal(order, share)):
            yield path
            if not path.cost.rest:  # It reads one row by its key.
                return
        for count in range(min(len(keys), PRESORTED_KEYS_MAX + 1)):
            runs = self.estimator.groups(node, (each.field for each in keys[:count]))
            path = self.best(node, Goal(order[:count], min(1.0, share + 1 / runs)))
            if path is None:
                return
            work = path.cost.plus(rest=cost.sorting(self.estimator.rows(node), runs))
            yield Path(plan.Sort(path.node, keys, presorted=count), work.delayed(1 / runs))
            if share == 1 or not self.is_thorough:
                return
