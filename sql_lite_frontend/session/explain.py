"""Execution of EXPLAIN and EXPLAIN ANALYZE."""

from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import shown
from argosy.sql.base.rows import Row
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.builder import compile_plan
from argosy.sql.executor.generation.session_functions import with_calls
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.command import Command
from argosy.sql.optimizer.estimates.knowledge import Knowledge, with_environment
from argosy.sql.optimizer.estimates.rows import Estimator
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.planner import plan
from argosy.sql.planner.plan import PreparedPlan
from argosy.sql.session.planned import parameter_types, prepare_statement
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.session.versions import creates_non_finite, require_postgres_version
from argosy.sql.statements.explain import Annotator, Profiler, count_rows, format_plan, locate_scans
from argosy.sql.storage.catalog import Schema


def execute_explain(
    parsed: CachedStatement, params: Row, engine: EngineResources, schema: Schema, state: TransactionState
) -> Coro[Result]:
    """Return the plan that a statement has for `params`. Without ANALYZE, their values may be missing."""
    explain = parsed.statement
    assert isinstance(explain, ast.Explain), "the statement must be EXPLAIN"
    if creates_non_finite(parsed):
        yield from require_postgres_version(engine)
    types = parsed.param_types or parameter_types(params or (None,) * parsed.param_spec.count)
    values = params if len(params) == len(types) else None
    prepared = yield from prepare_statement(explain.statement, parsed.param_spec, schema, state, types, params=values)
    estimates = yield from _estimates(prepared, values, state)
    if explain.analyze:
        if prepared.takes_locks:
            state.allow_row_locks()
        run = partial(_explain_analyze, prepared, params, estimates, engine, schema, state)
        lines = yield from with_calls(run, prepared, schema, state)
    else:
        range_notes = yield from locate_scans(prepared, engine.database, params)
        lines = format_plan(prepared, estimates, lambda node: range_notes.get(id(node), ""))
    return Result(("plan",), first_batch=[(shown(line),) for line in lines], column_types=(TypeInfo(Type.TEXT),))


def _estimates(prepared: PreparedPlan, params: Row | None, state: TransactionState) -> Coro[Annotator]:
    """Describe the estimated rows of each node that can change their number."""
    yield from state.statistics.have_changed([(each, None) for each in prepared.tables], state.transaction)
    position = None if prepared.calls_routines or prepared.uses_session else prepared.environment
    values = None if params is None else with_environment(params, position, state.environment)
    estimator = Estimator(Knowledge(state.statistics.known(prepared.tables), values, position))
    parts = list(plan.walk(prepared.root))
    for subquery in prepared.init_plans:
        estimator.add_subquery(subquery)
        parts += plan.walk(subquery.query)
    looked_up = {id(each.right) for each in parts if isinstance(each, plan.Join) and each.lookup}
    notes = {}
    for node in reversed(parts):
        if not isinstance(node, plan.Write | plan.Project | plan.Values) and id(node) not in looked_up:
            rows = round(estimator.rows(node))
            notes[id(node)] = f"about {rows:,} row{'' if rows == 1 else 's'}"
    return lambda node: notes.get(id(node), "")


def _explain_analyze(
    prepared: PreparedPlan,
    params: Row,
    estimates: Annotator,
    engine: EngineResources,
    schema: Schema,
    state: TransactionState,
) -> Coro[list[str]]:
    """Execute the statement and return the lines of EXPLAIN ANALYZE, with statistics for each operator."""
    range_notes = yield from locate_scans(prepared, engine.database, params)
    profiler, started = Profiler(engine.now), engine.now()
    executable = compile_plan(prepared, profiler.instrument)
    if prepared.targets:
        outcome = yield from executable.run(params, Command(state, schema, prepared))
        count = max(outcome.row_count, len(outcome.rows))
    else:
        with Command(state, schema, prepared) as command:
            count = yield from count_rows(
                executable.factory((yield from executable.start(command.reader, params, state)))
            )
    elapsed = engine.now() - started

    def note(node: plan.Root) -> str:
        return "; ".join(filter(None, (range_notes.get(id(node)), profiler.annotation(node))))

    verb = "gave" if executable.writer is None else "wrote"
    return [
        *format_plan(prepared, estimates, note),
        f"{verb} {count:,} rows in {elapsed * 1000:.1f} ms, without the commit",
    ]
