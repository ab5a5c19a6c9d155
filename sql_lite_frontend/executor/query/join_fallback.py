"""The switch from lookups to a hash join, which keeps a wrong estimate of the left rows from causing quadratic work."""

from collections.abc import Callable
from dataclasses import replace
from functools import cache

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.executor.join import HashJoin, JoinMatcher
from argosy.sql.executor.operators import Append, ExecutionContext, Operator, OperatorFactory
from argosy.sql.executor.query.lookup_join import KeyLookup, LookupJoin
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.expression.nodes import conjoin, split_conjuncts
from argosy.sql.optimizer.conditions import split_join_keys
from argosy.sql.planner import plan


class _Head:
    """An operator that emits the first `count` rows of its source. If there are more, `rest` then produces them."""

    def __init__(self, source: Operator, count: int) -> None:
        self._source = source
        self._count = count
        self.rest: Operator | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        rows = None if self.exhausted else (yield from self._source.next())
        if rows is None:
            self.exhausted = True
            return None
        if len(rows) > self._count:
            self.rest = Append(InMemoryScan(iter((rows[self._count :],))), self._source)
            rows = rows[: self._count]
        self._count -= len(rows)
        self.exhausted = self.rest is not None or self._source.exhausted
        return rows


class _Fallback:
    """An operator that emits the join of `head`, and then the one that `join_rest` creates for the remaining rows."""

    def __init__(self, head: _Head, join: Operator, join_rest: Callable[[Operator], Operator]) -> None:
        self._head = head
        self._join = join
        self._join_rest = join_rest
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of joined rows."""
        while (rows := (yield from self._join.next())) is None and self._head.rest is not None:
            self._join = self._join_rest(self._head.rest)
            self._head.rest = None
        self.exhausted = self._join.exhausted and self._head.rest is None
        return rows


def _as_hash_join(node: plan.Join, scan: plan.Scan) -> plan.Join:
    pairs, residual = split_join_keys(split_conjuncts(node.condition), scan)
    return plan.Join(
        node.left,
        replace(scan, index=scan.table.primary_index),
        node.kind,
        conjoin(*residual),
        left_keys=(*node.left_keys, *(each for each, _ in pairs)),
        right_keys=(*node.right_keys, *(each for _, each in pairs)),
        keeps_order=True,
    )


def build_bounded_lookups(
    node: plan.Join, left: OperatorFactory, build: Callable[[plan.Node], OperatorFactory]
) -> OperatorFactory:
    """Return the operator factory for a Join node with `lookups_max`. The hash join is compiled at its first use."""
    scan = node.right
    count = node.lookups_max
    assert isinstance(scan, plan.Scan) and count is not None, "the node is a bounded lookup join"
    matcher = JoinMatcher(node)
    lookup = KeyLookup(scan, len(node.right_keys))

    @cache
    def compile_hash_join() -> tuple[OperatorFactory, JoinMatcher]:
        hashed = _as_hash_join(node, scan)
        return build(hashed.right), JoinMatcher(hashed)

    def make(execution: ExecutionContext) -> Operator:
        def join_rest(rest: Operator) -> Operator:
            right, hash_matcher = compile_hash_join()
            return HashJoin(execution, rest, right(execution), hash_matcher)

        head = _Head(left(execution), count)
        return _Fallback(head, LookupJoin(execution, head, matcher, lookup), join_rest)

    return make
