"""Execution of a statement through the plan of its template (sql_lite_frontend/parser/templates.py).

Before anything runs, the literals go through all the conversions that the planner would apply to them. If one fails,
or if the template has no plan that is as good as the statement's own, the statement runs as it is written. Only that
path reports errors with a position.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache, partial

from argosy.node.base.coroutine import Coro
from argosy.node.base.records import Record
from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.datatypes.pg_types import text_decoder
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.settings import Settings
from argosy.sql.base.types import Type, Typed, TypeInfo
from argosy.sql.executor.builder import compile_bulk_plan
from argosy.sql.executor.recovery import Recovery, is_about_values
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.parser import ast
from argosy.sql.parser.literals import LITERAL_TYPES
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.parser.templates import Lifted
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binding.coercion import assignment_cast
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site
from argosy.sql.session.combining import may_combine
from argosy.sql.session.planned import execute_planned
from argosy.sql.session.planning import plan_ahead
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.storage.catalog import PlanKey, Schema
lazy from argosy.sql.executor.writes.command import Command
lazy from argosy.sql.planner.insert_rows import target_positions
lazy from argosy.sql.planner.pg_rules.casts import modifier_affects_reading


class _Converters(dict[type, Converter]):
    """The functions that give literals the type of one parameter, by the class of their values. Raises SqlError."""

    def __init__(self, target: Typed, dialect: Dialect, settings: Settings) -> None:
        self._target, self._dialect, self._zone = target, dialect, settings.zone

    def __missing__(self, kind: type) -> Converter:
        source, target = LITERAL_TYPES[self._dialect][kind], self._target
        if source is not Type.UNKNOWN:
            self[kind] = _converter(source, _parameter_type(target, self._dialect), self._dialect)
        elif target.type.element is Type.INTERVAL and target.declared is not None:
            raise SqlError("42804", "an array literal is read without the fields of its intervals, which needs a plan")
        else:
            self[kind] = text_decoder(target, self._zone)
        return self[kind]


class SharedPlan(Record):
    """A template under one catalog version. `parsed` is None if its statements need plans of their own.

    `checks` are the plan's computations from parameters alone, which the planner would have made for literals. An
    INSERT that has a NULL at one of the `not_null` positions runs `with_nulls`.
    """

    parsed: CachedStatement | None = None
    converters: Sequence[_Converters] = ()
    checks: Sequence[Callable[[Row], Value]] = ()
    not_null: Sequence[int] = ()
    with_nulls: CachedStatement | None = None

    def bind(self, literals: Rows) -> tuple[CachedStatement, Rows] | None:
        """Return the statement to run and its rows of parameters, or None if the literals do not suit this plan."""
        parsed, converters, rows = self.parsed, self.converters, Rows()
        if parsed is None:
            return None
        try:
            for values in literals if len(literals) == 1 else paced(literals):
                rows.append(row := tuple([to[type(each)](each) for to, each in zip(converters, values, strict=True)]))
                for check in self.checks:
                    check(row)
                if None in row and any(row[each] is None for each in self.not_null):
                    parsed = self.with_nulls or parsed
        except SqlError as error:
            if not is_about_values(error):
                raise
            return None
        return parsed, rows


def execute_lifted(parsed: CachedStatement, _: Row, engine: EngineResources, state: TransactionState) -> Coro[Result]:
    """Execute a statement whose literals are lifted, as `execute_planned` does any other."""
    lifted = parsed.lifted
    assert lifted is not None, "the statement has a template"
    look_up = partial(_look_up_and_run, lifted, engine, state)
    pinned = state.catalog.pinned_schema(state.transaction.state) if len(lifted.rows) == 1 else None
    if pinned and (bound := bind_cached(lifted, pinned[0], state.session.settings)):
        return execute_planned(bound[0], bound[1][0], engine, state, look_up=look_up)
    return look_up()


def _look_up_and_run(lifted: Lifted, engine: EngineResources, state: TransactionState) -> Coro[Result]:
    schema = yield from state.current_schema()
    if state.session.described_schema is not None:
        state.session.confirm_description(schema)
    bound = (yield from shared_plan(lifted.template, schema, state)).bind(lifted.rows)
    if bound and len(lifted.rows) == 1:
        return (yield from execute_planned(bound[0], bound[1][0], engine, state))
    if bound and (result := (yield from _insert_rows(*bound, schema, state))):
        return result
    return (yield from execute_planned(lifted.written, (), engine, state))


def insert_together(parsed: CachedStatement, params: Rows, state: TransactionState) -> Coro[bool]:
    """Execute a plain INSERT for each row of parameters, or of literals if it is lifted, as one statement.

    Returns False, having done nothing, if that could have another effect than separate statements have.
    """
    schema = yield from state.current_schema()
    if parsed.lifted is not None:
        if not (bound := (yield from shared_plan(parsed.lifted.template, schema, state)).bind(params)):
            return False
        parsed, params = bound
    prepared = (yield from plan_ahead(parsed, schema, state)).prepared
    if not (yield from may_combine(prepared, schema, state, is_separate=True)):
        return False
    return (yield from _insert_rows(parsed, params, schema, state)) is not None


def _insert_rows(parsed: CachedStatement, params: Rows, schema: Schema, state: TransactionState) -> Coro[Result | None]:
    """Execute an INSERT of several rows. Returns None, having done nothing, if it needs a plan of its own."""
    compiled = yield from plan_ahead(parsed, schema, state)
    compiled.bulk_rows = compiled.bulk_rows or compile_bulk_plan(compiled.prepared).bulk_rows
    if compiled.bulk_rows is None or compiled.prepared.uses_session:
        return None
    with Recovery(None) as recovery:
        rows = compiled.bulk_rows(compiled.with_environment(params, state.environment))
    if recovery.error is not None:
        return None
    source = InMemoryScan(rows[start : start + BATCH_ROWS] for start in range(0, len(rows), BATCH_ROWS))
    written = yield from compiled.run((), Command(state, schema, compiled.prepared), lambda _: source)
    return Result((), written.row_count, None, None, (), written.last_row_id, is_insert=True)


def _plan_key(template: CachedStatement, settings: Settings) -> PlanKey:
    return template.text, (SharedPlan, template.identity, settings.path_inputs, settings.zone)


def bind_cached(lifted: Lifted, schema: Schema, settings: Settings) -> tuple[CachedStatement, Rows] | None:
    """Return the result of `SharedPlan.bind`, or None if `schema` has no such plan yet."""
    shared: SharedPlan | None = schema.plans.get(_plan_key(lifted.template, settings))
    return None if shared is None else shared.bind(lifted.rows)


def shared_plan(template: CachedStatement, schema: Schema, state: TransactionState) -> Coro[SharedPlan]:
    """Return the plan of a template, and cache it."""
    key = _plan_key(template, state.session.settings)
    cached: SharedPlan | None = schema.plans.get(key)
    if cached is not None:
        return cached
    return (yield from schema.fill(state.transaction, _plan(template, schema, state), partial(schema.cache_plan, key)))


def _plan(template: CachedStatement, schema: Schema, state: TransactionState) -> Coro[SharedPlan]:
    with Recovery(None):
        return (yield from (_plan_insert if template.param_types is None else _plan_typed)(template, schema, state))
    return SharedPlan()


def _plan_typed(template: CachedStatement, schema: Schema, state: TransactionState) -> Coro[SharedPlan]:
    """Plan a template whose parameters have the types of their literals. Raises SqlError."""
    prepared = (yield from plan_ahead(template, schema, state)).prepared
    roots = (prepared.root, *(each.query for each in prepared.init_plans))
    scans = (each for root in roots for each in plan.walk(root) if isinstance(each, plan.Scan))
    if any(map(_may_miss_partial_index, scans)):
        return SharedPlan()
    if template.dialect is Dialect.POSTGRES and any(map(modifier_affects_reading, plan.operations_in(roots))):
        return SharedPlan()  # The type of a parameter has no modifier.
    if not plan.parameters_in(roots).issuperset(range(len(prepared.param_types))):
        return SharedPlan()  # The optimizer has removed a literal, and with it the check of its value.
    converters = [_Converters(each, template.dialect, state.session.settings) for each in prepared.param_types]
    parts = (each for each in plan.contents(roots, within_expressions=False) if isinstance(each, nodes.Operation))
    checks = dict.fromkeys(each for part in parts for each in _computations(part))
    return SharedPlan(template, converters, list(map(compile_scalar, checks)))


def _may_miss_partial_index(scan: plan.Scan) -> bool:
    """Return whether a partial index might serve a scan better. Only a constant can show that the index applies."""
    if scan.index.unique and len(scan.span.equal) == len(scan.index.columns):
        return False
    conjuncts = nodes.split_conjuncts(nodes.conjoin(scan.original_condition, scan.condition))
    compared = {each.position for each in nodes.referenced_fields(*filter(plan.parameters_in, conjuncts))}
    return any(
        each.predicate and each != scan.index and compared.intersection(each.inputs) for each in scan.table.indexes
    )


def _computations(expression: nodes.Expression) -> Iterator[nodes.Operation]:
    """Yield the largest parts of an expression that depend on nothing but the statement's parameters."""
    if not isinstance(expression, nodes.Operation):
        return
    inputs = [each for each in nodes.walk(expression) if not isinstance(each, (nodes.Operation, nodes.Constant))]
    if effects.is_volatile(expression) or any(type(each) is not nodes.Parameter or each.name for each in inputs):
        for each in expression.arguments:
            yield from _computations(each)
    elif inputs:
        yield expression


def _plan_insert(template: CachedStatement, schema: Schema, state: TransactionState) -> Coro[SharedPlan]:
    """Plan a template whose parameters take the types of their columns. Raises SqlError."""
    insert: ast.Insert = template.statement
    name = (yield from state.resolve(schema, insert.table)).name
    if rules_of(insert.dialect).ignores_case:
        name = yield from schema.spelling(state.transaction, name)
    table, width = (yield from schema.table(state.transaction, name)), template.param_spec.count
    if table is None or len(positions := target_positions(insert, table, width)) != width:
        return SharedPlan()
    columns = [table.columns[each] for each in positions]
    types = tuple(_parameter_type(each, insert.dialect) for each in columns)
    strict = tuple(each._replace(nullable=not column.not_null) for each, column in zip(types, columns, strict=True))
    parsed = replace(template, param_types=strict)
    yield from plan_ahead(parsed, schema, state)
    converters = [_Converters(each, insert.dialect, state.session.settings) for each in columns]
    not_null = [position for position, each in enumerate(columns) if each.not_null]
    return SharedPlan(parsed, converters, (), not_null, replace(template, param_types=types))


def _parameter_type(target: Typed, dialect: Dialect) -> TypeInfo:
    return value_type(target) if rules_of(dialect).keeps_declared_types else TypeInfo(target.type, True)


@lru_cache(128)
def _converter(source: Type, target: TypeInfo, dialect: Dialect) -> Converter:
    """Return the conversion of a literal for a column. It raises SqlError, as this function does if there is none."""
    literal = nodes.Parameter(0, source, False, is_lifted=True)
    if source is Type.NULL or (source is target.type and target.declared is None):
        return lambda same: same
    if dialect is Dialect.ARGOSY:
        convert = compile_scalar(assignment_cast(literal, target.type, "a column", -1))
    elif target.type is Type.ANY:
        raise SqlError("42804", "a column of type ANY needs a plan")
    else:
        convert = compile_scalar(rules_of(dialect).assign(literal, target, Site("a column")))
    return lambda value: convert((value,))
