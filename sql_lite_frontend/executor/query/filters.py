"""The operator of a Filter node."""

from collections.abc import Sequence

from argosy.sql.base.rows import Rows, Value
from argosy.sql.executor.operators import MapOperator, OperatorFactory, compile_map
from argosy.sql.executor.query.single_rows import input_for
from argosy.sql.executor.scan import PointPlan, build_gate, build_map
from argosy.sql.expression.compiler import BatchFunction, compile_filter
from argosy.sql.expression.nodes import conjoin, split_conjuncts
from argosy.sql.planner import effects, plan


class SettlingFilter:
    """The filter of one execution, which tests the `whole` condition until a row passes, and then only the `rest`."""

    def __init__(self, whole: BatchFunction, rest: BatchFunction | None) -> None:
        self._function: BatchFunction | None = whole
        self._rest = rest

    def apply(self, rows: Rows, params: Sequence[Value]) -> Rows:
        """Return the rows that pass."""
        kept = rows if self._function is None else self._function(rows, params)
        if kept:
            self._function = self._rest
        return kept


def build_filter(node: plan.Filter, source: OperatorFactory) -> OperatorFactory:
    """Return the factory of a filter.

    PostgreSQL evaluates a conjunct that only reads settings once. The rows that pass can change those settings, so the
    conjunct is dropped after the first of them. It keeps its place until then, because others may guard it.
    """
    conjuncts = split_conjuncts(node.condition)
    others = [each for each in conjuncts if not effects.only_reads_settings(each)]
    source = input_for(node, source)
    if len(others) == len(conjuncts) or isinstance(source, PointPlan) or effects.may_write(node):
        return build_gate(build_map(source, compile_map(node)), node.condition)
    whole = compile_filter(node.condition, node.source.fields)
    condition = conjoin(*others)
    rest = None if condition is None else compile_filter(condition, node.source.fields)
    return build_gate(
        lambda execution: MapOperator(execution, source(execution), SettlingFilter(whole, rest).apply), node.condition
    )
