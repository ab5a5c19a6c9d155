"""The operator of a Filter node."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows, Value
from argosy.sql.executor.operators import Operator, OperatorFactory, compile_map
from argosy.sql.executor.query.single_rows import input_for
from argosy.sql.executor.scan import InMemoryScan, PointPlan, build_gate, build_map
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import conjoin, split_conjuncts
from argosy.sql.planner import effects, plan


class OneTimeFilter:
    """An operator that passes on all rows or none, as a test decides when the first row is needed."""

    def __init__(self, source: Operator, test: Callable[[], Value]) -> None:
        self._source = source
        self._test: Callable[[], Value] | None = test  # until it has run
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        if self._test is not None and not self._test():
            self._source = InMemoryScan(iter(()))
        self._test = None
        rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        return rows


def build_filter(node: plan.Filter, source: OperatorFactory) -> OperatorFactory:
    """Return the factory of a filter. As in PostgreSQL, it evaluates a conjunct that only reads settings once."""
    conjuncts = split_conjuncts(node.condition)
    fixed = conjoin(*filter(effects.only_reads_settings, conjuncts))
    if fixed is None or isinstance(source, PointPlan):
        return build_gate(build_map(input_for(node, source), compile_map(node)), node.condition)
    rest = conjoin(*[each for each in conjuncts if not effects.only_reads_settings(each)])
    rows = source if rest is None else build_filter(replace(node, condition=rest), source)
    test = compile_scalar(fixed)
    return lambda execution: OneTimeFilter(rows(execution), partial(test, execution.params))
