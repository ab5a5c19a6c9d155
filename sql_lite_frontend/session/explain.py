"""Execution of EXPLAIN and EXPLAIN ANALYZE."""

from collections.abc import Iterator
from itertools import zip_longest

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import shown
from argosy.sql.base.rows import Row
from argosy.sql.base.system.qualified import SearchPath
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.builder import compile_plan
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.generation.session_functions import with_calls
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.command import Command
from argosy.sql.optimizer.estimates.knowledge import Knowledge, with_environment
from argosy.sql.optimizer.estimates.rows import Estimator
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.planner import plan
from argosy.sql.planner.plan import PreparedPlan
from argosy.sql.session.planning import parameter_types, prepare_statement
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.statements.explain.advice import SUGGESTION_PREFIX, suggest_index
from argosy.sql.statements.explain.profiler import Profiler, count_rows, format_reads
from argosy.sql.statements.explain.text import Annotator, counted, format_plan, locate_scans
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.key_encoding import VERSION_KEY


def execute_explain(
    parsed: CachedStatement, params: Row, engine: EngineResources, schema: Schema, state: TransactionState
) -> Coro[Result]:
    """Return the plan that a statement has for `params`. Without ANALYZE, their values may be missing."""
    explain = parsed.statement
    assert isinstance(explain, ast.Explain), "the statement must be EXPLAIN"
    types = parsed.param_types or parameter_types(params or (None,) * parsed.param_spec.count)
    values = params if len(params) == len(types) else None
    prepared = yield from prepare_statement(explain.statement, parsed.param_spec, schema, state, types, params=values)
    estimator = yield from _estimator(prepared, values, state)
    if explain.analyze:
        if prepared.takes_locks:
            state.allow_row_locks()
        lines = yield from _explain_analyze(prepared, params, estimator, engine, schema, state)
    else:
        range_notes = yield from locate_scans(prepared, engine.database, params)
        lines = format_plan(prepared, _estimates(prepared, estimator), lambda node: range_notes.get(id(node), ""))
    if explain.as_json:  # The PostgreSQL session makes one value of these rows.
        pairs = zip_longest(map(shown, lines), _rows_by_line(prepared, estimator))
        return Result(
            ("plan", "rows"), first_batch=list(pairs), column_types=(TypeInfo(Type.TEXT), TypeInfo(Type.INTEGER, True))
        )
    return Result(("plan",), first_batch=[(shown(line),) for line in lines], column_types=(TypeInfo(Type.TEXT),))


def _nodes(prepared: PreparedPlan) -> list[plan.Root]:
    return [node for root in (prepared.root, *(each.query for each in prepared.init_plans)) for node in plan.walk(root)]


def _estimator(prepared: PreparedPlan, params: Row | None, state: TransactionState) -> Coro[Estimator]:
    if prepared.tables:  # Ranges check the rights, and all else may have been cached before the user lost them.
        yield from state.transaction.database.get(VERSION_KEY)
    yield from state.statistics.have_changed([(each, None) for each in prepared.tables], state.transaction)
    position = None if prepared.calls_routines or prepared.uses_session else prepared.environment
    values = None if params is None else with_environment(params, position, state.environment)
    estimator = Estimator(Knowledge(state.statistics.known(prepared.tables), values, position))
    for subquery in prepared.init_plans:
        estimator.add_subquery(subquery)
    return estimator


def _estimates(prepared: PreparedPlan, estimator: Estimator) -> Annotator:
    """Describe the estimated rows of each node that can change their number."""
    parts = _nodes(prepared)
    looked_up = {id(each.right) for each in parts if isinstance(each, plan.Join) and each.lookup}
    notes = {}
    for node in reversed(parts):
        if not isinstance(node, (plan.Write, plan.Project, plan.Values)) and id(node) not in looked_up:
            notes[id(node)] = f"about {counted(round(estimator.rows(node)), 'row')}"
    return lambda node: notes.get(id(node), "")


def _rows_by_line(prepared: PreparedPlan, estimator: Estimator) -> Iterator[int | None]:
    """Yield the estimate for each line of `format_plan`. The right scan of a lookup join has none."""

    def of_tree(node: plan.Root) -> Iterator[int | None]:
        yield round(estimator.rows(node.source if isinstance(node, plan.Write) else node))
        for child in plan.children(node):
            is_looked_up = isinstance(node, plan.Join) and node.lookup and child is node.right
            yield from (None,) if is_looked_up else of_tree(child)

    yield from of_tree(prepared.root)
    for each in prepared.init_plans:
        yield next(of_tree(each.query))  # the heading of the subquery
        yield from of_tree(each.query)


def _explain_analyze(
    prepared: PreparedPlan,
    params: Row,
    estimator: Estimator,
    engine: EngineResources,
    schema: Schema,
    state: TransactionState,
) -> Coro[list[str]]:
    """Execute the statement and return the lines of EXPLAIN ANALYZE, with statistics for each operator."""
    range_notes = yield from locate_scans(prepared, engine.database, params)
    estimates = _estimates(prepared, estimator)
    profiler = Profiler(_nodes(prepared), engine.now, engine.database)
    path = yield from state.search_path(schema)
    started = engine.now()
    executable = compile_plan(prepared, profiler.instrument)
    run = with_calls(_execute(executable, params, Command(state, schema, prepared)), prepared, schema, state)
    count = yield from profiler.total.measure(run)  # Outside the stack, it also sees the requests of expressions.
    elapsed = engine.now() - started
    yield from profiler.finish()

    def note(node: plan.Root) -> str:
        return "; ".join(filter(None, (range_notes.get(id(node)), profiler.reads(node), profiler.annotation(node))))

    verb = "gave" if executable.writer is None else "wrote"
    return [
        *format_plan(prepared, estimates, note),
        *dict.fromkeys(_suggestions(prepared, profiler, estimator, path)),
        f"{verb} {count:,} rows in {elapsed * 1000:.1f} ms, without the commit; {format_reads(profiler.total)}",
    ]


def _execute(executable: Executable, params: Row, command: Command) -> Coro[int]:
    """Run the statement, and return the number of rows that it has produced or written."""
    if executable.prepared.targets:
        outcome = yield from executable.run(params, command)
        return max(outcome.row_count, len(outcome.rows))
    with command:
        execution = yield from executable.start(command.reader, params, command.state)
        return (yield from count_rows(executable.factory(execution)))


def _suggestions(prepared: PreparedPlan, profiler: Profiler, estimator: Estimator, path: SearchPath) -> Iterator[str]:
    for node in _nodes(prepared):
        stats = profiler.node_stats.get(id(node))
        if isinstance(node, plan.Scan) and stats is not None and stats.loops:
            keys = profiler.meters[id(node)].keys
            if statement := suggest_index(node, keys / stats.loops, stats.rows / stats.loops, estimator, path):
                yield SUGGESTION_PREFIX + statement
