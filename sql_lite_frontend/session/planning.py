"""Planning of queries and writes, and the creation of their entries in the cache of a catalog version.

The planner is a pure function. `prepare_statement` gives it the statement, the types of the parameters and the search
path, which make up `plan_key`, and descriptors, which the catalog version covers. Statistics and the values of
parameters only choose among correct plans.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import UnresolvedTypeError, enum_of
from argosy.sql.base.datatypes.registry import SQL_TYPES
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import HeldError, SqlError
from argosy.sql.base.rows import Row
from argosy.sql.base.settings import Settings
from argosy.sql.base.system.qualified import SearchPath
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.builder import (
    compile_bulk_plan,
    compile_plan,
    load_named_tables,
    load_tables,
    prepare,
    table_names,
)
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.privileges import check_statement, with_hidden_rows
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.optimizer.estimates.knowledge import with_environment
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, ParameterSpec
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import UnboundCallError
from argosy.sql.planner.context import Tables
from argosy.sql.planner.plan import PreparedPlan, estimate_bytes
from argosy.sql.planner.routines.calls import load_binder
from argosy.sql.planner.routines.functions import load_functions, stored_names
from argosy.sql.storage.catalog import PlanKey, Schema, View
lazy from argosy.sql.executor.system.origins import compile_with_origins
lazy from argosy.sql.planner.stored.enums import resolve_types
lazy from argosy.sql.planner.stored.paths import find_uses, uses_in, with_names
lazy from argosy.sql.planner.stored.views import expand_views, load_views, parse_view_query
lazy from argosy.sql.statements.schema.spelling import with_stored_names

PLANNED_STATEMENTS = ast.Query | ast.Write | ast.WithWrites
VARIANTS_MAX = 16  # plans of one statement
VARIANT_CHARS_MAX = 16 << 10  # their number times the length of the statement


def plan_key(parsed: CachedStatement, params: Row, settings: Settings) -> PlanKey:
    """Return the key of a statement's plan in `Schema.plans`."""
    classes = tuple(map(type, params)) if parsed.param_types is None else ()
    return parsed.text, (parsed.identity, classes, settings.path_inputs)


def new_plan(parsed: CachedStatement, params: Row, schema: Schema, state: TransactionState) -> Coro[Executable]:
    """Plan a statement for an execution, and cache the plan. Raises SqlError."""
    keep = partial(schema.cache_plan, plan_key(parsed, params, state.session.settings))
    compiled = yield from schema.fill(state.transaction, _build_plan(parsed, params, schema, state), keep)
    if compiled.prepared.measures:
        compiled.variants[compiled.class_of(params, state)] = replace(compiled)  # The copy avoids a cycle.
    return compiled


def plan_variant(
    cached: Executable, parsed: CachedStatement, params: Row, schema: Schema, state: TransactionState
) -> Coro[Executable]:
    """Return the plan for the class of an execution's values. The longer a statement is, the fewer plans it keeps."""
    variants = cached.variants
    key = cached.class_of(params, state)
    if key in variants:
        return variants[key]

    def keep(variant: Executable) -> None:
        if variants and len(variants) >= min(VARIANTS_MAX, VARIANT_CHARS_MAX // len(parsed.text)):
            del variants[next(iter(variants))]
        variants[key] = variant
        cache_key = plan_key(parsed, params, state.session.settings)
        if schema.plans.get(cache_key) is cached:
            schema.cache_plan(cache_key, cached)  # The entry has grown.

    return (yield from schema.fill(state.transaction, _build_plan(parsed, params, schema, state), keep))


def plan_ahead(parsed: CachedStatement, schema: Schema, state: TransactionState) -> Coro[Executable]:
    """Return a plan before the parameters have values. It is also cached for the types that it has inferred."""
    settings = state.session.settings
    key = plan_key(parsed, (), settings)

    def keep(compiled: Executable) -> None:
        schema.cache_plan(key, compiled)
        inferred_key = plan_key(with_inferred_types(parsed, compiled), (), settings)
        if inferred_key not in schema.plans:
            schema.cache_plan(inferred_key, compiled)

    cached: Executable | None = schema.plans.get(key)
    return cached or (yield from schema.fill(state.transaction, _build_plan(parsed, None, schema, state), keep))


def with_inferred_types(parsed: CachedStatement, compiled: Executable) -> CachedStatement:
    """Return a statement with the parameter types of its plan. It may outlive the present labels of an enum type."""
    if not any(each.type is Type.UNKNOWN or enum_of(each) for each in parsed.param_types or ()):
        return parsed
    return replace(parsed, param_types=tuple(map(_without_labels, compiled.prepared.param_types)))


def _without_labels(info: TypeInfo) -> TypeInfo:
    enum = enum_of(info)
    return TypeInfo(info.type, True, replace(enum, labels=None) if enum else info.declared)


def bulk_plan(
    parsed: CachedStatement, types: tuple[TypeInfo, ...], schema: Schema, state: TransactionState
) -> Coro[Executable]:
    """Return the plan of a write for many rows of parameters of these types. Raises SqlError."""
    text, inputs = plan_key(parsed, (), state.session.settings)
    key = text, (inputs, types)
    cached: Executable | None = schema.plans.get(key)
    if cached is not None and not (yield from is_outdated(cached.prepared, state)):
        return cached

    def build() -> Coro[Executable]:
        prepared = yield from prepare_statement(parsed.statement, parsed.param_spec, schema, state, types)
        return compile_bulk_plan(prepared)

    return (yield from schema.fill(state.transaction, build(), partial(schema.cache_plan, key)))


def _build_plan(
    parsed: CachedStatement, params: Row | None, schema: Schema, state: TransactionState
) -> Coro[Executable]:
    param_types = parameter_types(params or ()) if parsed.param_types is None else parsed.param_types
    try:
        prepared = yield from prepare_statement(
            parsed.statement, parsed.param_spec, schema, state, param_types, parsed.for_client, params
        )
    except SqlError as error:
        if error.state != "42883" or parsed.dialect is not Dialect.ARGOSY:
            raise
        unknown = error.with_traceback(None)
    else:
        return _compile(prepared, parsed.dialect)
    name = unknown.message.removeprefix("function ").removesuffix(" does not exist")
    if name in (yield from load_functions(schema, state.transaction)).bare_names:
        message = f"{name} is a stored function, which only PostgreSQL's dialect can call"
        raise SqlError("42883", message, unknown.offset, 'use --dialect postgres (dialect="postgres" in Python)')
    try:
        raise unknown
    finally:
        del unknown  # The error's traceback refers to this frame.


def _compile(prepared: PreparedPlan, dialect: Dialect) -> Executable:
    if not rules_of(dialect).reports_column_origins:
        return compile_plan(prepared)
    return compile_with_origins(prepared)


def parameter_types(params: tuple[Any, ...]) -> tuple[TypeInfo, ...]:
    """Return the types for which a statement with these parameter values is planned."""
    return tuple(TypeInfo(SQL_TYPES[type(each)], each is None) for each in params)


def prepare_statement(
    statement: Any,
    param_spec: ParameterSpec,
    schema: Schema,
    state: TransactionState,
    param_types: Sequence[TypeInfo],
    for_client: bool = True,
    params: Row | None = None,
) -> Coro[PreparedPlan]:
    """Load the tables of a statement and plan it for `params`, if known."""
    if not isinstance(statement, PLANNED_STATEMENTS):
        raise SqlError("0A000", "EXPLAIN supports only queries, INSERT, UPDATE and DELETE")
    path = yield from state.search_path(schema)
    statement = yield from _along_path(statement, path, schema, state)
    names = table_names(statement)
    for name in names:
        path.require_accessible(name)
    statement, tables = yield from _with_tables(statement, names, schema, state)
    state.is_first_statement &= for_client
    yield from state.check_tables(tables.values())
    values = None if params is None else partial(with_environment, params, environment=state.environment)

    def plan() -> PreparedPlan:
        known = state.statistics.known(tables.values())
        return prepare(statement, tables, param_types, param_spec.positions, known, routines, for_client, values)

    has_types, load_routines = False, partial(load_binder, schema, state.transaction, path)
    routines = (yield from load_routines()) if _reads_setting_beside_trigger(statement, tables) else None
    try:
        while True:  # Few statements name a user's type or function, so those are loaded on demand.
            try:
                prepared = plan()
                break
            except (UnresolvedTypeError, UnboundCallError) as error:
                held = HeldError(error)
            is_type = isinstance(held.error, UnresolvedTypeError)
            if is_type and not has_types:
                statement, param_types = yield from resolve_types(statement, param_types, schema, state.transaction)
                has_types = True
            elif is_type or routines or not (routines := (yield from load_routines())):
                raise held.take()
            del held
        if prepared.builtin_calls and (yield from _has_stored_namesake(prepared, schema, state)):
            routines = yield from load_routines()
            prepared = plan()
        if (yield from is_outdated(prepared, state)):  # Only planning shows which statistics matter.
            prepared = plan()
    except RecursionError:
        raise SqlError("54001", "statement has too many joins in nested queries", hint="split it up") from None
    return replace(prepared, names_user_type=has_types, held_bytes=estimate_bytes((prepared.root, prepared.init_plans)))


def _has_stored_namesake(prepared: PreparedPlan, schema: Schema, state: TransactionState) -> Coro[bool]:
    """Return whether a stored function has the name of a built-in one that a plan calls."""
    return not prepared.builtin_calls.isdisjoint((yield from schema.derived(state.transaction, stored_names)))


def _along_path[T](statement: T, path: SearchPath, schema: Schema, state: TransactionState) -> Coro[T]:
    """Return a statement with the stored names of its tables and types."""
    if path.is_public:
        return statement
    return with_names(statement, (yield from find_uses(uses_in(statement), path, schema, state.transaction)))


def _reads_setting_beside_trigger(statement: Statement, tables: Tables) -> bool:
    """Return whether the plan of a write depends on what the functions of its triggers do."""
    if isinstance(statement, ast.Query) or not any(each and each.triggers for each in tables.values()):
        return False
    return any(each.name == "current_setting" for each in find_nodes(statement, ast.Call))


def _with_tables(
    statement: Statement, names: list[str], schema: Schema, state: TransactionState
) -> Coro[tuple[Statement, Tables]]:
    """Check a statement's privileges. Returns it with subqueries in place of its views, and its tables."""
    tables = yield from load_named_tables(names, schema, state.transaction)
    if None not in tables.values():
        access = yield from check_statement(statement, schema, state)
        return statement if access is None else with_hidden_rows(statement, tables, access), tables
    statement = yield from with_stored_names(statement, schema, state.transaction)
    access = yield from check_statement(statement, schema, state)
    views = yield from load_views(statement, schema, state.transaction)
    expanded = expand_views(statement, views)
    tables = yield from load_tables(expanded, schema, state.transaction)
    if access is None:
        return expanded, tables

    def query_of(view: View) -> ast.Query:
        record = access.record("view", view)  # The view of a generated key has the id of its table.
        reader = access.of_role(record.owner) if record.kind == "view" else access
        return with_hidden_rows(parse_view_query(view.text), tables, reader)

    return expand_views(with_hidden_rows(statement, tables, access), views, query_of), tables


def is_outdated(prepared: PreparedPlan, state: TransactionState) -> Coro[bool]:
    """Return whether the statistics have changed so much that the statement should be planned again."""
    return state.statistics.have_changed(prepared.statistics, state.transaction)
