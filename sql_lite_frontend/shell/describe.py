"""The commands `\\d`, `\\dt`, `\\di` and `\\df`, which list tables, indexes and functions as result rows."""

from typing import TYPE_CHECKING, Any

from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.functions.scalar import FUNCTIONS
from argosy.sql.parser.expression import OPERATOR_NAMES
from argosy.sql.planner.binder import SPECIAL_FORMS
from argosy.sql.planner.dml import column_default
from argosy.sql.shell.console.arguments import parse_name
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_value
from argosy.sql.storage.catalog import Column, Table

if TYPE_CHECKING:
    from argosy.sql.shell.shell import Shell

COLUMN_HEADERS = ("column", "type", "null", "default", "key")
CHECK_HEADERS = ("check", "condition")
NON_FUNCTION_FORMS = ("||", "in", "case")  # Special forms that are not written as function calls.
INDEX_HEADERS = ("table", "index", "columns", "unique", "state")


def describe(shell: "Shell", argument: str) -> None:
    """Show a table's columns, indexes and constraints, or list all tables if there is no argument."""
    if not argument:
        list_tables(shell, "")
        return
    table_name = parse_name(argument)
    tables = shell.catalog.current_tables(shell.session.transaction)
    table = tables.get(table_name)
    if table is None:
        hint = f"existing tables: {', '.join(tables)}" if tables else "the database has no tables"
        raise ShellError(f"table {table_name} does not exist", hint)
    shell.show(COLUMN_HEADERS, iter([[_column_row(table, position) for position in range(len(table.columns))]]))
    if table.indexes:
        shell.show(INDEX_HEADERS[1:], iter([[row[1:] for row in _index_rows(table)[1:]]]))
    if table.checks:
        shell.show(CHECK_HEADERS, iter([[(each.name, each.text) for each in table.checks]]))


def list_tables(shell: "Shell", _: str) -> None:
    """List all tables."""
    tables = shell.catalog.current_tables(shell.session.transaction).values()
    rows: list[tuple[Any, ...]] = [
        (each.name, len(each.columns), each.column_names(each.primary_key)) for each in tables
    ]
    shell.show(("table", "columns", "primary key"), iter([rows]))


def list_indexes(shell: "Shell", _: str) -> None:
    """List all indexes, including primary keys."""
    tables = shell.catalog.current_tables(shell.session.transaction).values()
    shell.show(INDEX_HEADERS, iter([[row for each in tables for row in _index_rows(each)]]))


def list_functions(shell: "Shell", _: str) -> None:
    """List all functions, with a row per overload. Aggregates and special forms get one row without types."""
    overloads = [
        (each, ", ".join(map(str, overload.argument_types)), str(overload.return_type))
        for each in FUNCTIONS
        for overload in FUNCTIONS[each]
    ]
    generic = {*AGGREGATES, *SPECIAL_FORMS}.difference(OPERATOR_NAMES, NON_FUNCTION_FORMS)
    shell.show(("function", "takes", "gives"), iter([sorted([*overloads, *((each, "…", "") for each in generic)])]))


def _index_rows(table: Table) -> list[tuple[Any, ...]]:
    rows: list[tuple[Any, ...]] = [(table.name, "primary key", table.column_names(table.primary_key), True, "ready")]
    for each in table.indexes:
        state = "building" if each.building else "ready"
        rows.append((table.name, each.name, table.column_names(each.columns), each.unique, state))
    return rows


def _column_row(table: Table, position: int) -> tuple[Any, ...]:
    column = table.columns[position]
    key = f"primary {table.primary_key.index(position) + 1}" if position in table.primary_key else ""
    return column.name, _format_type(column), "" if column.not_null else "yes", _format_default(column), key


def _format_type(column: Column) -> str:
    return f"NUMERIC({column.digits}, {column.scale})" if column.digits else str(column.type)


def _format_default(column: Column) -> str:
    value = column_default(column).value
    return "" if value is None else f"'{value}'" if isinstance(value, str) else format_value(value)
