"""From a statement to what can be executed again and again: a plan for the parameters' types, and its functions.

Owns which maker stands for which node, and the tables that a statement names. Read next:
sql_lite_frontend/session/session.py.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.aggregation import build_aggregation
from argosy.sql.executor.join import build_join
from argosy.sql.executor.materialize import build_materialize, fallback_scan
from argosy.sql.executor.operators import (
    ExecutionContext,
    HashDistinct,
    OperatorFactory,
    build_limit,
    build_set_operation,
    build_sort,
    compile_map,
)
from argosy.sql.executor.scan import PointPlan, SpanEvaluator, build_map, build_scan, build_values, compile_bulk_values
from argosy.sql.executor.subquery import CompiledInitPlan, build_apply, run_init_plans
from argosy.sql.executor.write import WriteExecutor
from argosy.sql.expression.compiler import ParamRows, Rows
from argosy.sql.expression.nodes import Parameter, split_conjuncts, walk
from argosy.sql.optimizer.optimizer import optimize
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.dml import DmlPlanner
from argosy.sql.planner.select import plan_query, with_client_types
from argosy.sql.planner.subquery import PlanContext, Tables
from argosy.sql.storage.catalog import Schema, Table
from argosy.txn.client.transaction import KvTransaction


@dataclass(frozen=True, slots=True)
class Executable:
    """A prepared statement: of a write, `make` makes the operator of its source, and `writing` takes its rows.

    `many`, where rows are listed and the statement is for many rows of parameters: all its rows for them; `apart`: its
    rows in parts, each to be written as a statement. `kinds` are those of the result's columns. `point`, where all
    begins with one key of a table or index: its key for parameters. `one_row`, of a query for one row by its key: all
    that there is to it.
    """

    prepared: plan.PreparedPlan
    factory: OperatorFactory
    init_plans: tuple[CompiledInitPlan, ...] = ()
    writer: WriteExecutor | None = None
    bulk_rows: Callable[[ParamRows], Rows] | None = None
    bulk_batches: Callable[[ParamRows], Iterator[Rows]] | None = None
    column_types: tuple[TypeInfo, ...] = ()
    point_span: SpanEvaluator | None = None
    point_plan: PointPlan | None = None

    def first_key(self, params: tuple[Any, ...]) -> bytes | None:
        """The key that will be read first, if that can be told from the parameters."""
        if self.point_span is None:
            return None
        try:
            return self.point_span.point_key(params)
        except SqlError:  # whoever carries the plan out tells of it, if it is still the right plan then
            return None

    def start(self, transaction: KvTransaction, params: tuple[Any, ...]) -> Coro[ExecutionContext]:
        """An execution for these parameters, with the answers of all subqueries that need nothing from outside."""
        execution = ExecutionContext(transaction, params)
        if self.prepared.extra_params:
            execution = yield from run_init_plans(self.init_plans, self.prepared.extra_params, execution)
        return execution


def prepare(
    statement: Any, tables: Tables, param_types: Sequence[TypeInfo], param_positions: Mapping[str, int]
) -> plan.PreparedPlan:
    """The plan of a query, INSERT, UPDATE or DELETE. Raises SqlError."""
    context = PlanContext(tables, param_types, param_positions, plan_query)
    if isinstance(statement, ast.Query):
        made = with_client_types(plan_query(context, statement, None))
    else:
        made = DmlPlanner(context).build(statement)
    init_plans = tuple(replace(each, query=optimize(each.query)) for each in context.init_plans)
    return plan.PreparedPlan(optimize(made.root), made.columns, init_plans, context.extra_params)


Instrumenter = Callable[[Any, OperatorFactory], OperatorFactory]


def _uninstrumented(_: Any, factory: OperatorFactory) -> OperatorFactory:
    return factory


def compile_plan(prepared: plan.PreparedPlan, instrument: Instrumenter = _uninstrumented) -> Executable:
    """The plan with its functions; each node's maker is what `watch` makes of it."""
    init_plans = tuple(
        CompiledInitPlan(each.kind, each.position, build_operator(each.query, instrument))
        for each in prepared.init_plans
    )
    root = prepared.root
    made = build_operator(root.source if prepared.is_write else root, instrument)
    one_row = made if isinstance(made, PointPlan) and not prepared.extra_params else None
    point = None if prepared.extra_params else _point_span(root) if one_row is None else one_row.span
    if not prepared.is_write:
        return Executable(
            prepared, made, init_plans, column_types=_type_infos(root.fields), point_span=point, point_plan=one_row
        )
    column_types = () if root.returning is None else _type_infos(root.returning.expressions)
    return Executable(prepared, made, init_plans, WriteExecutor(root), column_types=column_types, point_span=point)


def _type_infos(expressions: Sequence[Any]) -> tuple[TypeInfo, ...]:
    return tuple(TypeInfo(each.type, each.nullable) for each in expressions)


def _point_span(node: Any) -> SpanEvaluator | None:
    """The span of the one key that all of a plan begins with, if there is one."""
    while not isinstance(node, plan.Scan):
        node = getattr(node, "source", None)
        if node is None:
            return None
    return SpanEvaluator(node) if node.is_point and node.span.is_single else None


def compile_bulk_plan(prepared: plan.PreparedPlan) -> Executable:
    """The plan of a write with its functions, for many rows of parameters."""
    made = compile_plan(prepared)
    root = prepared.root
    if prepared.extra_params or not isinstance(root.source, plan.Values):
        return made
    bulk_rows = compile_bulk_values(root.source)
    if root.conflict is None or root.conflict.update is None:
        return replace(made, bulk_rows=bulk_rows)
    if len(root.source.rows) > 1 or not _can_batch_upsert(root.table, root.conflict.update):
        return made
    assert made.writer is not None, "an INSERT writes"
    bulk_batches = made.writer.split_batches
    return replace(made, bulk_batches=lambda param_rows: bulk_batches(bulk_rows(param_rows)))


def _can_batch_upsert(table: Table, update: plan.OnConflictUpdate) -> bool:
    """Is the same done for every row of parameters, and no key changed that another one of them may meet?"""
    keys = {position for each in table.unique_indexes for position in each.columns}
    parts = (part for each in (*update.row, *split_conjuncts(update.condition)) for part in walk(each))
    return keys.isdisjoint(update.set_positions) and not any(isinstance(part, Parameter) for part in parts)


def build_operator(node: Any, instrument: Instrumenter) -> OperatorFactory:
    """What makes the operators of a plan."""
    return instrument(node, _build_node(node, instrument))


def _build_node(node: Any, instrument: Instrumenter) -> OperatorFactory:
    match node:
        case plan.Scan():
            return build_scan(node)
        case plan.Values():
            return build_values(node)
        case plan.Join():
            return build_join(node, build_operator(node.left, instrument), build_operator(node.right, instrument))
        case plan.Apply():
            return build_apply(node, build_operator(node.source, instrument), build_operator(node.query, instrument))
        case plan.SetOperation():
            return build_set_operation(
                node, build_operator(node.left, instrument), build_operator(node.right, instrument)
            )
        case plan.Materialize():
            return build_materialize(node, build_operator(node.source, instrument), build_scan(fallback_scan(node)))
    source = build_operator(node.source, instrument)
    match node:
        case plan.Filter() | plan.Project():
            return build_map(source, compile_map(node))
        case plan.GroupBy():
            return build_aggregation(node, source)
        case plan.Sort():
            return build_sort(node, source)
        case plan.Limit():
            return build_limit(node, source)
    assert isinstance(node, plan.Distinct), f"{node!r} is no node of a plan"
    return lambda execution: HashDistinct(source(execution))


def load_tables(statement: Any, schema: Schema, transaction: KvTransaction) -> Coro[Tables]:
    """The tables that a statement names."""
    found = {}
    for name in dict.fromkeys(_table_names(statement)):
        found[name] = yield from schema.table(transaction, name)
    return found


def _table_names(node: Any) -> Iterator[str]:
    if isinstance(node, ast.TableName):
        yield node.name
    elif isinstance(node, tuple):
        for each in node:
            yield from _table_names(each)
    elif is_dataclass(node):
        for field in fields(node):
            yield from _table_names(getattr(node, field.name))
