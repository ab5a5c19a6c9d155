"""Rewriting a table: a copy of its rows into new, unpublished storage.

The copy is planned like an INSERT ... SELECT. It runs beneath the row operation, and so has no events (rule S10).
"""

from collections.abc import Container, Mapping
from dataclasses import replace
from functools import partial
from itertools import filterfalse

from argosy.node.base.coroutine import Coro
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.executor.builder import compile_plan, prepare
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.generation.keys import KeyGenerator
from argosy.sql.executor.generation.session_functions import with_calls
from argosy.sql.executor.privileges import limited_access
from argosy.sql.executor.references.uniqueness import check_written
from argosy.sql.executor.writes.change import RowChange
from argosy.sql.executor.writes.command import Command
from argosy.sql.executor.writes.store import RowStore
from argosy.sql.expression.formulas import has_formula
from argosy.sql.expression.nodes import Expression, referenced_fields
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.plan import Insert, table_fields
from argosy.sql.planner.routines.calls import load_binder
from argosy.sql.planner.stored.defaults import bind_stored
from argosy.sql.planner.stored.expressions import parse_stored_expression, row_binder
from argosy.sql.planner.stored.kept_results import may_have_formulas
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.storage import discard_storage, with_new_storage
from argosy.sql.storage.catalog import Check, Table
from argosy.sql.storage.index_entries import split_by_terms
from argosy.sql.storage.key_encoding import table_prefix
from argosy.sql.storage.login_settings import require_room
from argosy.sql.storage.row_encoding import LAYOUT_VERSIONS_MAX

TARGET = ast.TableName("", "")  # No table has an empty name.
SHORT_DEFAULTS_BYTES = 64  # A rewrite above the size limit may store this much of added columns' defaults in each row.


def rewrite_table(
    context: SchemaContext,
    old: Table,
    new: Table,
    values: Mapping[str, ast.Expression] | None = None,
    narrowed: Container[str] = (),
) -> Coro[Table]:
    """Replace `old` with `new`, copy the rows and build all indexes. Raises the errors of an INSERT, and 53100.

    `values` maps column names to AST expressions over the old row. Other columns keep their values, or get their
    defaults if they are new. The expressions of the `narrowed` columns change no value that they accept.
    """
    if values or _can_grow(old, new):
        yield from require_room(context.transaction.database)
    context.will_read_all(old)
    new = yield from with_new_storage(context, old, new)
    new = replace(new, columns=tuple(replace(each, missing=b"") for each in new.columns))
    old_ids = {each.id for each in old.columns}
    target = _with_kept_results(old, new, {each for each in values or () if each not in narrowed})
    copied = [each.name for each in target.visible_columns if each.id in old_ids and not each.generated]
    outputs = tuple(ast.SelectItem((values or {}).get(name, ast.Column("", name)), name) for name in copied)
    query = ast.Select(outputs, ast.TableName(old.name, bare_name(old.name)))
    targets = tuple(ast.Column("", name) for name in copied)
    insert = ast.Insert(TARGET, targets, (), query, overriding="system", dialect=context.dialect)
    # Foreign keys are validated afterwards if the change can affect them, and a NULL must not become a generated key.
    target = replace(
        target,
        columns=tuple(replace(each, manual_key=each.name in copied) for each in target.columns),
        checks=tuple(each for each in target.checks if each.validated),
        triggers=(),  # The plan would leave NOT NULL to the row operation.
    )
    routines = None
    if find_nodes(outputs, ast.Call):
        routines = yield from load_binder(context.schema, context.transaction, (yield from context.path()))
    compiled = compile_plan(prepare(insert, {old.name: old, TARGET.name: target}, (), {}, routines=routines))
    copy = partial(_copy_beside_code, old) if compiled.prepared.calls_routines else _copy_rows
    yield from with_calls(copy(context, compiled), compiled.prepared, context.schema, context.state)
    converted = {(new.id, each.id): new.storage_id for each in new.columns if each.name in (values or ())}
    context.state.schedule(conversions={**context.state.pending.conversions, **converted})
    discard_storage(context, table_prefix(old.storage_id))
    return context.save(old, new)


def _with_kept_results(old: Table, new: Table, converted: Container[str]) -> Table:
    """Return `new` without the old formulas whose inputs the copy leaves as they are, so that their results stand."""
    if not may_have_formulas(old):
        return new
    binder = row_binder(table_fields(new, new.name))
    old_texts = {each.id: each.generated for each in old.columns}
    changed = {each.name for each in new.columns if each.name in converted or old_texts.get(each.id) != each.generated}

    def has_changed_input(value: Expression) -> bool:
        return any(each.name in changed for each in referenced_fields(value))

    def is_kept(check: Check) -> bool:
        condition = binder.bind_condition(parse_stored_expression(check.text))
        return check in old.checks and has_formula(condition) and not has_changed_input(condition)

    columns = list(new.columns)
    for position, column in enumerate(new.columns):
        if column.generated and column.name not in changed:
            value = bind_stored(column, column.generated, binder)
            if has_changed_input(value):
                changed.add(column.name)
            elif has_formula(value):
                columns[position] = replace(column, generated="")
    return replace(new, columns=tuple(columns), checks=tuple(filterfalse(is_kept, new.checks)))


def _can_grow(old: Table, new: Table) -> bool:
    """Return whether a copy stores much more than the rows do. Any other can free the space of dropped columns."""
    old_ids = {each.id for each in old.columns}
    has_long_defaults = sum(len(each.missing) for each in new.columns) > SHORT_DEFAULTS_BYTES
    return (
        has_long_defaults or any(each.id not in old_ids for each in new.columns) or len(new.indexes) > len(old.indexes)
    )


def _copy_beside_code(old: Table, context: SchemaContext, compiled: Executable) -> Coro[None]:
    """Copy rows with stored functions. These must not change the table, because the copy would lose that."""
    state = context.state
    state.statement.rewritten_tables += (old.id,)
    try:
        with Command(state, context.schema, replace(compiled.prepared, tables=(old,), targets=())):
            yield from _copy_rows(context, compiled)
    finally:
        state.statement.rewritten_tables = state.statement.rewritten_tables[:-1]


def _copy_rows(context: SchemaContext, compiled: Executable) -> Coro[None]:
    state = context.state
    insert = compiled.prepared.root
    assert isinstance(insert, Insert), "the copy has the plan of an INSERT"
    table = insert.table
    source = compiled.factory((yield from compiled.start(state.transaction, (), state)))
    yield from limited_access(context.schema, state)  # The generators check their sequences by it.
    generators = [KeyGenerator(table, each, context.schema, state) for each in insert.generated]
    change = RowChange(table, insert)
    store = RowStore(table, state)
    count = 0
    while (rows := (yield from source.next())) is not None:
        if count:
            state.session.progress(count, None)
        for generator in generators:
            rows = yield from generator.fill(rows, store)
        rows = change.checked_rows(rows)
        for part in split_by_terms(rows) if change.encoder.has_terms else (rows,):
            change.encoder.write(store, old_rows=[], new_rows=part)
            yield from store.flush()
            yield from state.workspace.pace(len(part))
        for index, values in change.encoder.deferrable_values(rows):
            yield from check_written(table, index, [(each,) for each in values], state)
        count += len(rows)


def save_layout(context: SchemaContext, old: Table, new: Table) -> Coro[Table]:
    """Store a descriptor with a new layout version. The table is rewritten only if it has too many versions."""
    if len(new.past_layouts) >= LAYOUT_VERSIONS_MAX:
        return (yield from rewrite_table(context, old, new))
    return context.save(old, new)
