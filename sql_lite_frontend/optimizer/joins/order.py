"""The rule that orders inner joins by connectivity and estimated size.

The search is greedy. From each of several first inputs, it keeps adding the connected input that gives the fewest rows,
and the order with the lowest cost wins. Estimates are rough, so the written order stays unless it has an avoidable
cross product or another order is clearly cheaper. The unit of cost is one scanned row.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import reduce
from math import prod
from operator import and_

from argosy.sql.base.limits import KEY_LOOKUP_COST, KEYS_MAX, SPAN_LOOKUP_COST
from argosy.sql.expression.nodes import Field
from argosy.sql.optimizer.index_selection import best_access_path, select_indexes
from argosy.sql.optimizer.join_selection import is_constrained
from argosy.sql.optimizer.joins.estimates import ROWS_MAX, TableRows, estimate, selectivity
from argosy.sql.optimizer.joins.graph import EqualFields, JoinGraph, flatten, members
from argosy.sql.optimizer.visitor import map_children
from argosy.sql.planner import plan

BUILD_COST, PROBE_COST, OUTPUT_COST = 1.0, 0.4, 0.4  # per row of the right side, the left side and the result
REQUIRED_SHARE, REQUIRED_SAVING = 0.15, 2_000  # by how much another order must beat the written one
ALL_STARTS_MAX = 12  # With more inputs, only some are tried as the first.


def order_joins(node: plan.Node, table_rows: TableRows) -> plan.Node:
    """Reorder each tree of inner joins, and note the size of each table in it on its scan."""
    if not isinstance(node, plan.Join) or node.outer:
        return map_children(node, lambda each: order_joins(each, table_rows))
    inputs, conjuncts = flatten(node)
    graph = JoinGraph([order_joins(each, table_rows) for each in inputs], conjuncts)
    if _follows_keys(graph):
        return graph.build(range(len(inputs)))
    graph.inputs = [
        replace(each, table_rows=table_rows(each.table)) if isinstance(each, plan.Scan) else each
        for each in graph.inputs
    ]
    return graph.build(OrderSearch(graph, table_rows).best_order())


def _follows_keys(graph: JoinGraph) -> bool:
    """Return whether the written order reads part of one table and looks up all others, so that sizes do not matter."""
    scans = [each for each in graph.inputs if isinstance(each, plan.Scan)]
    if len(scans) < len(graph.inputs):
        return False
    first, *others = map(best_access_path, scans)
    if first.span.is_full or first.span.has_subquery:
        return False
    for number, scan in enumerate(others, 1):
        is_unique = _lookup(scan, graph.links((1 << number) - 1, number)[0])
        is_selective = scan.is_point or (bool(first.span.equal) and not scan.span.is_full)
        if is_unique is None or not (first.is_point or (is_unique and not is_selective)):
            return False
    return True


def _lookup(node: plan.Node, classes: Sequence[EqualFields]) -> bool | None:
    """Return whether an index for looking up rows by these join columns is unique, or None if there is no index."""
    if not isinstance(node, plan.Scan):
        return None
    positions = {each.position for each in node.fields if any(each in equal.fields for equal in classes)}
    indexes = [each for each in node.table.readable_indexes if each.columns[0] in positions]
    return any(each.unique and positions.issuperset(each.columns) for each in indexes) if indexes else None


def _streams(node: plan.Node) -> bool:
    """Return whether an input must come first: a hash table of it might be endless, or be rebuilt in each iteration."""
    return any(isinstance(each, plan.Recursive | plan.WorkTable) for each in plan.walk(node))


@dataclass(frozen=True, slots=True)
class PartialOrder:
    """The inputs that are joined so far, as a sequence and as a set, and the estimates for their join."""

    order: tuple[int, ...]
    joined: int
    rows: float
    cost: float


class OrderSearch:
    """The search for the order of one join graph."""

    def __init__(self, graph: JoinGraph, table_rows: TableRows) -> None:
        self._graph = graph
        self._rows, self._read = zip(*(estimate(each, table_rows) for each in graph.inputs), strict=True)
        self._sizes = [
            each.table_rows if isinstance(each, plan.Scan) else rows
            for each, rows in zip(graph.inputs, self._rows, strict=True)
        ]
        self._looks_up = [is_constrained(select_indexes(each)) for each in graph.inputs]
        classes = {id(each): each for classes in graph.classes for each in classes}
        self._distinct = {key: self._distinct_values(each) for key, each in classes.items()}

    def _distinct_values(self, equal: EqualFields) -> float:
        """Estimate the values in a class: those of a unique key in it, or else the rows of its smallest input."""
        owners = self._graph.owners
        unique = [
            self._sizes[owners[each]] for each in equal.fields if _is_unique(each, self._graph.inputs[owners[each]])
        ]
        return float(max(unique) if unique else min(self._sizes[owners[each]] for each in equal.fields))

    def best_order(self) -> tuple[int, ...]:
        """Return the numbers of the inputs in the order in which to join them."""
        inputs = self._graph.inputs
        pinned = [number for number, each in enumerate(inputs) if plan.reads_work_table(each)]
        pinned += [number for number, each in enumerate(inputs) if _streams(each)]
        starts = pinned[:1] or sorted(range(len(inputs)), key=self._rows.__getitem__)
        if len(starts) > ALL_STARTS_MAX:
            starts = [*starts[:2], starts[-1]]
        written = self._complete(pinned[0] if pinned else 0, as_written=True)
        best = min((self._complete(each, as_written=False) for each in starts), key=lambda each: each.cost)
        saving = written.cost - best.cost
        return best.order if saving > max(written.cost * REQUIRED_SHARE, REQUIRED_SAVING) else written.order

    def _complete(self, first: int, as_written: bool) -> PartialOrder:
        state = PartialOrder((first,), 1 << first, self._rows[first], self._read[first])
        remaining = [each for each in range(len(self._rows)) if each != first]
        while remaining:
            strengths = [self._connection(state.joined, each) for each in remaining]
            strongest = max(strengths)
            candidates = [each for each, strength in zip(remaining, strengths, strict=True) if strength == strongest]
            number = candidates[0] if as_written else min(candidates, key=lambda each: self._joined_rows(state, each))
            remaining.remove(number)
            rows = self._joined_rows(state, number)
            cost = state.cost + self._access_cost(state, number, rows) + OUTPUT_COST * rows
            state = PartialOrder((*state.order, number), state.joined | 1 << number, rows, cost)
        return state

    def _connection(self, joined: int, number: int) -> int:
        """Return 2 if an equality links the input to the joined ones, 1 if another condition does, and otherwise 0."""
        classes, edges = self._graph.links(joined, number)
        return 2 if classes or any(each.is_equality for each in edges) else 1 if edges else 0

    def _joined_rows(self, state: PartialOrder, number: int) -> float:
        classes, edges = self._graph.links(state.joined, number)
        combinations = min(prod(self._distinct[id(each)] for each in classes), ROWS_MAX)
        if len(classes) > 1:  # The columns of a composite key are not independent.
            for other in members(reduce(and_, (each.inputs for each in classes), state.joined)):
                combinations = min(combinations, self._sizes[other], self._sizes[number])
        share = prod(
            1 / min(self._sizes[other] for other in members(each.inputs))
            if each.is_equality
            else selectivity(each.conjunct)
            for each in edges
        )
        return float(min(max(1.0, state.rows * self._rows[number] * share / combinations), ROWS_MAX))

    def _access_cost(self, state: PartialOrder, number: int, rows: float) -> float:
        """Return the cost of a hash join or of lookups, whichever the executor will prefer."""
        probes = state.rows * (1 if self._connection(state.joined, number) == 2 else self._rows[number])
        cost: float = self._read[number] + BUILD_COST * self._rows[number] + PROBE_COST * probes
        is_unique = _lookup(self._graph.inputs[number], self._graph.links(state.joined, number)[0])
        if is_unique is None:
            return cost
        fetched = rows * self._sizes[number] / self._rows[number]
        lookups: float = state.rows * (KEY_LOOKUP_COST if is_unique else SPAN_LOOKUP_COST) + fetched
        if self._looks_up[state.order[0]]:
            return lookups
        return cost if state.rows > KEYS_MAX else min(cost, lookups)


def _is_unique(field: Field, node: plan.Node) -> bool:
    return isinstance(node, plan.Scan) and any(each.columns == (field.position,) for each in node.table.unique_indexes)
