"""The commands that describe the connection, the database, and its tables, indexes and functions."""

from typing import TYPE_CHECKING, Any

from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.values import ilike
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.functions.scalar import FUNCTIONS, PUBLIC_FUNCTIONS
from argosy.sql.parser.expression import OPERATOR_NAMES
from argosy.sql.planner.binder import SPECIAL_FORMS
from argosy.sql.planner.binding.clock import CLOCK_FORMS
from argosy.sql.planner.dml import column_default
from argosy.sql.shell.console.arguments import find_table, parse_name, parse_name_list, split_word
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_value
from argosy.sql.statements.sql_text import create_statements, format_type
from argosy.sql.storage.catalog import Column, Table

if TYPE_CHECKING:
    from argosy.sql.shell.shell import Shell

COLUMN_HEADERS = ("column", "type", "null", "default", "key")
CHECK_HEADERS = ("check", "condition")
NON_FUNCTION_FORMS = ("||", "->>", "in", "case")  # Special forms that are not written as function calls.
INDEX_HEADERS = ("table", "index", "columns", "unique", "state")


def describe(shell: "Shell", argument: str) -> None:
    """Show a table's columns, indexes and constraints, or list all tables if there is no argument."""
    if not argument:
        list_tables(shell, "")
        return
    table_name = parse_name(argument)
    table = find_table(shell.catalog.current_tables(shell.session.transaction), table_name)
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


def list_table_names(shell: "Shell", argument: str) -> None:
    """List the names of the tables that match a LIKE pattern, ignoring case. `*` also stands for any text."""
    pattern, rest = split_word(argument)
    if rest:
        raise ShellError(".tables takes one pattern", "put a pattern that contains spaces in quotes")
    tables = shell.catalog.current_tables(shell.session.transaction)
    shell.show(("table",), iter([[(each,) for each in tables if ilike(each, pattern.replace("*", "%") or "%")]]))


def show_schema(shell: "Shell", argument: str) -> None:
    """Print the statements that create the named tables, or all tables, and their indexes."""
    names = parse_name_list(argument)
    tables = shell.catalog.current_tables(shell.session.transaction)
    selected = [find_table(tables, each) for each in names or tables]
    shell.screen.show_script(f"{each};\n" for table in selected for each in create_statements(table, multiline=True))


def list_databases(shell: "Shell", _: str) -> None:
    """List the one database of the directory or cluster, with the names of its tables."""
    tables = shell.catalog.current_tables(shell.session.transaction)
    shell.show(("database", "tables"), iter([[(shell.connection.target, ", ".join(tables))]]))


def show_connection(shell: "Shell", _: str) -> None:
    """Print what the shell has opened or is connected to. This sends no request."""
    connection = shell.connection
    if connection.is_embedded:
        text = f"Using the data directory {connection.target}, whose node runs in this process."
    else:
        security = (
            "without TLS" if connection.tls_dir is None else f"with TLS and the certificate in {connection.tls_dir}"
        )
        text = f"Connected to the cluster at {connection.target}, {security}."
    shell.screen.page([escape_control_chars(text) + "\n"])


def list_indexes(shell: "Shell", _: str) -> None:
    """List all indexes, including primary keys."""
    tables = shell.catalog.current_tables(shell.session.transaction).values()
    shell.show(INDEX_HEADERS, iter([[row for each in tables for row in _index_rows(each)]]))


def list_functions(shell: "Shell", _: str) -> None:
    """List all functions, with a row per overload. Aggregates and special forms get one row without types."""
    overloads = [
        (each, ", ".join(map(str, overload.argument_types)), str(overload.return_type))
        for each in PUBLIC_FUNCTIONS
        for overload in FUNCTIONS[each]
    ]
    generic = {*AGGREGATES, *SPECIAL_FORMS, *CLOCK_FORMS}.difference(OPERATOR_NAMES, NON_FUNCTION_FORMS)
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
    return column.name, format_type(column), "" if column.not_null else "yes", _format_default(column), key


def _format_default(column: Column) -> str:
    value = column_default(column).value
    return "" if value is None else f"'{value}'" if isinstance(value, str) else format_value(value)
