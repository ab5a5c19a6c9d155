"""The alternatives for joining one more input: a hash table, lookups by key, or a correlated subquery."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import NamedTuple

from argosy.sql.base.limits import FEW_LOOKUPS
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter, conjoin, split_conjuncts
from argosy.sql.optimizer.conditions import KeyPair, equality, fixed_values, negation, split_join_keys
from argosy.sql.optimizer.constant_propagation import equated_fields
from argosy.sql.optimizer.estimates import cost
from argosy.sql.optimizer.estimates.cost import Cost
from argosy.sql.optimizer.estimates.selectivity import Selectivity
from argosy.sql.optimizer.filter_pushdown import push_conjuncts
from argosy.sql.optimizer.search.paths import Goal, Path, Search
from argosy.sql.optimizer.search.scans import fetch_cost, span_cost
from argosy.sql.planner import effects, plan
from argosy.sql.storage.catalog import Index

# A subquery must do less than this share of a hash join's work, because a wrong estimate multiplies it.
REPEATED_SHARE_MAX = 0.5
SHORT_RUN = 800.0  # the work of a few round trips, or of the first rows of a scan without bounds
LONG_RUN_FACTOR = 25  # It divides that share for a longer run, if the hash join has keys.
LOOKUP_OVERRUN_MAX = 2  # Lookups of spans give way to a hash join once they have cost so many times as much.


class Method(NamedTuple):
    """The cost of a join with that of its left side, and the function that builds it over the plan of that side."""

    cost: Cost
    build: Callable[[plan.Node], plan.Node]


class _Lookup(NamedTuple):
    """A scan whose index begins with the right operands of `keys`, and the work for one key."""

    scan: plan.Scan
    keys: list[KeyPair]
    work: float

    @property
    def is_unique(self) -> bool:
        """Whether a key has at most one row."""
        return self.scan.index.is_unique_prefix(len(self.keys))


class JoinStep:
    """The join of `right` to any left side that has the other fields of `conjuncts`."""

    def __init__(
        self,
        search: Search,
        selectivity: Selectivity,
        right: plan.Node,
        kind: plan.JoinKind,
        conjuncts: Sequence[Expression],
    ) -> None:
        self._search = search
        self._selectivity = selectivity
        self._right = right
        self._kind = kind
        self._conjuncts = conjuncts
        self._pairs, self._residual = split_join_keys(conjuncts, right)
        self._right_rows = search.estimator.rows(right)
        self._right_path = search.unordered(right)
        self.size = selectivity.join(self._pairs, self._residual, self._right_rows)
        self._candidates = selectivity.join(self._pairs, (), self._right_rows).matches
        self._left_keys = selectivity.distinct(left for left, _ in self._pairs)

    def methods(self, left: Cost, rows: float, goal: Goal, can_swap: bool) -> Iterator[Method]:
        """Yield the methods for a left side with so many rows. Unless it `can_swap`, that side is never stored."""
        if lookup := self._lookup:
            # Rows of unique keys are cached, so the first left rows need the most lookups.
            keys = min(rows, self._left_keys / goal.share) if lookup.is_unique else rows
            work = keys * lookup.work + self._probing(rows)
            yield Method(left.plus(first=cost.ROUND_TRIP, rest=work), partial(self._lookup_join, lookup))
        yield self.hashed(left, rows, keeps_order=bool(goal.order))
        if can_swap and self._kind == "inner":
            streamed = self._search.unordered(self._right, goal.share)
            work = self._right_rows * cost.HASH_PROBE + rows * self._candidates * cost.EVALUATION
            total = streamed.cost.plus(first=left.total + rows * cost.HASH_BUILD, rest=work)
            yield Method(total, partial(self._swapped_join, streamed.node))
        if subquery := self._subquery:
            runs = Cost(first=cost.ROUND_TRIP, rest=rows * subquery.cost.total)
            # A filter such as HAVING has no statistics. If few rows pass it, a limit spares none of the runs.
            is_guess = self._kind != "left" and goal.share < 1 and plan.contains(self._right, plan.Filter)
            yield Method(left.plus(*runs.delayed(float(is_guess))), subquery.build)

    def _probing(self, rows: float) -> float:
        stops_at_first = self._kind in ("semi", "anti") and not self._residual
        return rows * (cost.HASH_PROBE + (0 if stops_at_first else self._candidates * cost.EVALUATION))

    # -- hash joins --------------------------------------------------------------------------------------------------

    def hashed(self, left: Cost, rows: float, keeps_order: bool) -> Method:
        """Return the method that stores the right side."""
        work = self._right_path.cost.total + self._right_rows * cost.HASH_BUILD
        return Method(left.plus(first=work, rest=self._probing(rows)), partial(self._hash_join, keeps_order))

    def _hash_join(self, keeps_order: bool, left: plan.Node) -> plan.Join:
        return replace(self._join(left, self._right_path.node, self._pairs), keeps_order=keeps_order)

    def _swapped_join(self, streamed: plan.Node, stored: plan.Node) -> plan.Join:
        return self._join(streamed, stored, [(right, left) for left, right in self._pairs])

    def _join(self, left: plan.Node, right: plan.Node, keys: Sequence[KeyPair]) -> plan.Join:
        left_keys = tuple(each for each, _ in keys)
        right_keys = tuple(each for _, each in keys)
        return plan.Join(left, right, self._kind, conjoin(*self._residual), left_keys, right_keys)

    # -- lookups -----------------------------------------------------------------------------------------------------

    @cached_property
    def _lookup(self) -> _Lookup | None:
        scan = self._right
        if not isinstance(scan, plan.Scan):
            return None
        # A computed value might fail although the scan would never have needed it.
        fixed = [(value, key) for key, value in fixed_values(scan.condition).items() if type(value) is not Operation]
        values = {key: value for value, key in (*fixed, *reversed(self._pairs)) if value.type is key.type}
        lookups = (self._lookup_in(scan, each, values) for each in scan.table.readable_indexes)
        return min(filter(None, lookups), key=lambda each: (each.work, -len(each.keys)), default=None)

    def _lookup_in(self, scan: plan.Scan, index: Index, values: dict[Expression, Expression]) -> _Lookup | None:
        keys: list[KeyPair] = []
        for field in map(scan.key_expression, index.key_columns[: min(index.normalized, default=None)]):
            if field not in values:
                break
            keys.append((values[field], field))
        if not any(each in self._pairs for each in keys):
            return None
        estimator = self._search.estimator
        scan = replace(scan, index=index, original_condition=scan.condition)
        fetch = 0.0 if scan.is_covering else fetch_cost(estimator, scan)
        if index.is_unique_prefix(len(keys)):
            return _Lookup(scan, keys, fetch + (fetch_cost(estimator, scan) if index.is_primary else cost.KEY))
        table = estimator.table(scan)
        fields = {field for _, field in keys}
        on_keys = (each for each in split_conjuncts(scan.condition) if nodes.referenced_fields(each).keys() <= fields)
        entries = self._selectivity.join(keys, (), table.rows * estimator.over(table.columns).of_all(on_keys)).matches
        return _Lookup(scan, keys, span_cost(index) + entries * (cost.ROW + fetch))

    def _lookup_join(self, lookup: _Lookup, left: plan.Node) -> plan.Join:
        others = (equality(*each) for each in self._pairs if each not in lookup.keys)
        condition = conjoin(*others, *self._residual)
        scan = lookup.scan.producing({*lookup.scan.fields, *(key for _, key in lookup.keys)})
        join = replace(self._join(left, scan, lookup.keys), condition=condition, lookup=True)
        if lookup.is_unique:
            return join
        hashing = cost.UNBOUNDED_SCAN + self._search.estimator.table(lookup.scan).rows * (cost.ROW + cost.HASH_BUILD)
        return replace(join, lookups_max=max(FEW_LOOKUPS, int(LOOKUP_OVERRUN_MAX * hashing / lookup.work)))

    # -- correlated subqueries ---------------------------------------------------------------------------------------

    @cached_property
    def _subquery(self) -> Method | None:
        """The method that runs the right side for each left row, with the cost of one run.

        The condition moves into the right side, so it can use any index, below any node that lets a filter pass.
        """
        search = self._search
        tests_existence = self._kind in ("semi", "anti")
        if self._lookup and (self._lookup.is_unique or not (tests_existence or self._residual)):
            return None
        outer = [each for each in nodes.referenced_fields(*self._conjuncts) if each not in self._right.fields]
        if not outer or not search.is_thorough or effects.has_effect(self._right) or plan.work_tables_read(self._right):
            return None
        if not plan.contains(self._right, plan.Scan):
            return None
        parameters: dict[Expression, Parameter] = {each: search.new_parameter(each, str(each)) for each in outer}
        query = push_conjuncts(self._right, tuple(nodes.substitute(each, parameters.get) for each in self._conjuncts))
        if tests_existence:
            query = plan.Limit(plan.Project(query, (), ()), Constant(1, Type.INTEGER), None)
        path = search.unordered(query)
        share = REPEATED_SHARE_MAX / (LONG_RUN_FACTOR if self._pairs and path.cost.total > SHORT_RUN else 1)
        if path.cost.total > self._right_path.cost.total * share:
            return None
        positions = [each.position for each in parameters.values()]
        if self._pairs and any(_is_open_ended(each, positions) for each in plan.walk(path.node)):
            return None
        return Method(path.cost.plus(first=cost.SUBQUERY_RUN), partial(self._correlated_join, path.node, parameters))

    def _correlated_join(self, query: plan.Node, parameters: dict[Expression, Parameter], left: plan.Node) -> plan.Node:
        positions = tuple(each.position for each in parameters.values())
        if self._kind in ("inner", "left"):
            equal = tuple(filter(None, map(equated_fields, self._conjuncts)))
            return plan.Lateral(
                left, query, tuple(parameters), positions, outer=self._kind == "left", equal_fields=equal
            )
        result = Field("match", Type.BOOLEAN, False)
        exists = Operation("answer", (result,), Type.BOOLEAN, False)
        source = plan.Apply(left, "exists", query, tuple(parameters), positions, result)
        return plan.Filter(source, exists if self._kind == "semi" else negation(exists))


def _is_open_ended(node: plan.Root, outer: Sequence[int]) -> bool:
    """Return whether the `outer` parameters give a scan only one bound, so that each run may read most of its rows."""
    if not isinstance(node, plan.Scan) or plan.uses_parameters(node.span.equal, outer):
        return False
    return plan.uses_parameters(node.span.low, outer) != plan.uses_parameters(node.span.high, outer)


def written_join_path(search: Search, join: plan.Join) -> Path:
    """Return the path of a join that cannot move: a FULL JOIN, or one with a volatile condition."""
    selectivity = search.estimator.over(search.estimator.profile(join).columns)
    step = JoinStep(search, selectivity, join.right, join.kind, split_conjuncts(join.condition))
    left = search.unordered(join.left)
    method = step.hashed(left.cost, search.estimator.rows(join.left), keeps_order=False)
    return Path(method.build(left.node), method.cost)
