"""CREATE TABLE."""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.planner.check_constraints import add_check
from argosy.sql.statements.definition.columns import ROW_ID_COLUMN, build_column, with_generated_columns
from argosy.sql.statements.definition.foreign_keys import add_foreign_key
from argosy.sql.statements.table import add_index, column_positions
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.catalog_writes import Rng, allocate_id, put_table
from argosy.sql.storage.namespaces import require_no_type


def create_table(statement: ast.CreateTable, state: TransactionState, rng: Rng, short_names: bool) -> Coro[None]:
    """Execute CREATE TABLE. `short_names` is as in `Table`. Raises 42P07, 42P16 and others."""
    name, transaction = statement.table.name, state.transaction
    if not statement.columns and name == ast.SQLITE_SEQUENCE:  # A dump creates it, but it needs no table.
        return
    if kind := (yield from Schema(caching=False).kind_of(transaction, name)):
        if statement.if_not_exists:
            state.session.notify(f'relation "{name}" already exists, skipping', "42P07")
            return
        hint = "use CREATE TABLE IF NOT EXISTS to ignore an existing table"
        raise SqlError("42P07", f"{kind} {name} already exists", statement.table.location, hint)
    yield from require_no_type(transaction, name, statement.table.location)
    table = yield from _with_columns(statement, state, rng, short_names)
    for each in statement.indexes:
        table = yield from add_index(table, each, transaction, constraint=True)
    for check in statement.checks:
        table = add_check(table, check, state.session.settings.zone)
    for key in statement.foreign_keys:
        table = yield from add_foreign_key(table, key, state)
    put_table(table, transaction, rng)
    state.schedule(new_storage=state.pending.new_storage | {table.storage_id})


def _with_columns(statement: ast.CreateTable, state: TransactionState, rng: Rng, short_names: bool) -> Coro[Table]:
    """Return the table with its columns and its primary key, which is a hidden row id if none was declared."""
    if len(statement.columns) > COLUMNS_MAX:
        raise SqlError("54000", f"a table can have at most {COLUMNS_MAX} columns", statement.table.location)
    names = [each.name for each in statement.columns]
    for position, each in enumerate(statement.columns):
        if each.name in names[:position]:
            raise SqlError("42701", f"column {each.name} is defined more than once", each.location)
    key = column_positions(names, statement.primary_key, "the primary key")
    table = Table((yield from allocate_id(state.transaction)), statement.table.name, (), key, short_names=short_names)
    columns = []
    for position, each in enumerate(statement.columns):
        definition, is_only_key = replace(each, not_null=each.not_null or position in key), key == (position,)
        if each.generation == "autoincrement" and not is_only_key:
            raise SqlError("42P16", "AUTOINCREMENT is allowed only on an INTEGER PRIMARY KEY", each.location)
        column = yield from build_column(table, definition, state, rng)
        # As in SQLite, only a key that is spelled INTEGER is generated when a row has none.
        is_manual = is_only_key and each.type is Type.INTEGER and not (each.rowid_type or each.generation)
        columns.append(replace(column, manual_key=is_manual))
    if not key:
        key = (len(columns),)
        columns.append(ROW_ID_COLUMN)
    table = replace(table, columns=tuple(columns), primary_key=key, bucket_count=statement.bucket_count)
    table = with_generated_columns(table, statement.columns, state.session.settings.zone)
    is_default_name = statement.primary_key_name == table.primary_key_constraint
    return table if is_default_name else replace(table, primary_key_name=statement.primary_key_name)
