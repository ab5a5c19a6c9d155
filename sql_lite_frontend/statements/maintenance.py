"""ANALYZE and VACUUM. Old versions are collected without being asked, so VACUUM only checks its names."""

from collections.abc import Sequence

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name, is_temporary, schema_of
from argosy.sql.executor.privileges import limited_access
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.validity.schedule import needs_check
from argosy.sql.parser import ast
from argosy.sql.parser.utility.postgres_ast import MaintainedTable, Maintenance
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.columns import column_position
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.descriptor_encoding import decode_table
from argosy.sql.storage.key_encoding import TABLES_PREFIX, prefix_end
from argosy.txn.access.privileges import MAINTAIN


def maintain(statement: Maintenance, state: TransactionState) -> Coro[None]:
    """Execute the statement. Raises 42P01."""
    tables = yield from _named_tables(statement.tables, (yield from state.current_schema()), state)
    if not statement.analyzes:
        return
    state.require_present("analyze")
    access = yield from limited_access((yield from state.current_schema()), state)
    for table in tables if statement.tables else (yield from _all_tables(state)):
        if is_temporary(table.name) and schema_of(table.name) != state.session.temporary_schema:
            continue
        if access and not (access.owns(access.database) or access.allows(access.record("table", table), MAINTAIN)):
            state.session.warn(f'permission denied to analyze "{bare_name(table.name)}", skipping it')
            continue
        if needs_check(table, takes_over=True):
            state.schedule(checked_tables=(*state.pending.checked_tables, table))
        if problem := (yield from state.statistics.analyze(table, state.transaction)):
            state.session.warn(f"could not store the statistics of table {bare_name(table.name)}: {problem}")


def _named_tables(targets: Sequence[MaintainedTable], schema: Schema, state: TransactionState) -> Coro[list[Table]]:
    """Return the tables among some relations."""
    tables = []
    for each in targets:
        name = (yield from state.resolve(schema, each.name)).name
        if rules_of(each.name.dialect).ignores_case:
            name = yield from schema.spelling(state.transaction, name)
        if table := (yield from schema.table(state.transaction, name)):
            _check_columns(table, each.columns, state)
            tables.append(table)
        elif not (yield from schema.kind_of(state.transaction, name)):
            raise SqlError("42P01", f'relation "{each.name.name}" does not exist')
    return tables


def _check_columns(table: Table, columns: Sequence[ast.Column], state: TransactionState) -> None:
    """Warn of each unknown column. Unlike in PostgreSQL, it is no error."""
    for each in columns:
        try:
            column_position(table, each)
        except SqlError as error:
            state.session.warn(error.message)


def _all_tables(state: TransactionState) -> Coro[list[Table]]:
    """Return all tables, without making the transaction depend on them."""
    tables = []
    start: bytes | None = TABLES_PREFIX
    while start is not None:
        page = yield from state.transaction.peek_page(start, prefix_end(TABLES_PREFIX), SCAN_ROWS_MAX, False)
        tables += [decode_table(stored) for _, stored in page.rows]
        start = page.resume_key
    return tables
