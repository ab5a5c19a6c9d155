"""`\\d`, `\\dt` and `\\di`: what the catalog says, as rows; `\\df`: which functions there are.

Does not own what a descriptor holds (sql_lite_frontend/storage/catalog.py). Read next: sql_lite_frontend/shell/catalog_cache.py.
"""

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
NON_FUNCTION_FORMS = ("||", "in", "case")  # forms that are written otherwise
INDEX_HEADERS = ("table", "index", "columns", "unique", "state")


def describe(shell: "Shell", argument: str) -> None:
    """All tables, or the columns of one and what its rows are held to."""
    if not argument:
        list_tables(shell, "")
        return
    table_name = parse_name(argument)
    tables = shell.catalog.current_tables(shell.session.transaction)
    found = tables.get(table_name)
    if found is None:
        raise ShellError(
            f"there is no table {table_name}", f"there are: {', '.join(tables)}" if tables else "there are none"
        )
    shell.show(COLUMN_HEADERS, iter([[_column_row(found, position) for position in range(len(found.columns))]]))
    if found.indexes:
        shell.show(INDEX_HEADERS[1:], iter([[row[1:] for row in _index_rows(found)[1:]]]))
    if found.checks:
        shell.show(CHECK_HEADERS, iter([[(each.name, each.text) for each in found.checks]]))


def list_tables(shell: "Shell", _: str) -> None:
    """All tables."""
    found = shell.catalog.current_tables(shell.session.transaction).values()
    rows: list[tuple[Any, ...]] = [
        (each.name, len(each.columns), each.column_names(each.primary_key)) for each in found
    ]
    shell.show(("table", "columns", "primary key"), iter([rows]))


def list_indexes(shell: "Shell", _: str) -> None:
    """All indexes."""
    found = shell.catalog.current_tables(shell.session.transaction).values()
    shell.show(INDEX_HEADERS, iter([[row for each in found for row in _index_rows(each)]]))


def list_functions(shell: "Shell", _: str) -> None:
    """All functions: a row for each way to call one, and one for those that take what fits together."""
    overloads = [
        (each, ", ".join(map(str, overload.argument_types)), str(overload.return_type))
        for each in FUNCTIONS
        for overload in FUNCTIONS[each]
    ]
    rest = {*AGGREGATES, *SPECIAL_FORMS}.difference(OPERATOR_NAMES, NON_FUNCTION_FORMS)
    shell.show(("function", "takes", "gives"), iter([sorted([*overloads, *((each, "…", "") for each in rest)])]))


def _index_rows(table: Table) -> list[tuple[Any, ...]]:
    found: list[tuple[Any, ...]] = [(table.name, "primary key", table.column_names(table.primary_key), True, "ready")]
    for each in table.indexes:
        state = "building" if each.building else "ready"
        found.append((table.name, each.name, table.column_names(each.columns), each.unique, state))
    return found


def _column_row(table: Table, position: int) -> tuple[Any, ...]:
    column = table.columns[position]
    key = f"primary {table.primary_key.index(position) + 1}" if position in table.primary_key else ""
    return column.name, _format_type(column), "" if column.not_null else "yes", _format_default(column), key


def _format_type(column: Column) -> str:
    return f"NUMERIC({column.digits}, {column.scale})" if column.digits else str(column.type)


def _format_default(column: Column) -> str:
    value = column_default(column).value
    return "" if value is None else f"'{value}'" if isinstance(value, str) else format_value(value)
