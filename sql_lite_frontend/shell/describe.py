"""The commands that describe the connection, the database, and its tables, indexes and functions."""

from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import shown
from argosy.sql.base.rows import Row
from argosy.sql.base.values import ilike
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.dml import column_default
from argosy.sql.planner.stored.host_data import validity_of
from argosy.sql.shell.console.arguments import find_table, parse_name_list, parse_table_name, split_word
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_value
from argosy.sql.statements.reflection.definitions import foreign_key_text, object_statements, script_names
from argosy.sql.statements.reflection.objects import Catalog, read_catalog
from argosy.sql.statements.sql_text import format_type
from argosy.sql.storage.catalog import Column, Index, Sequence, Table
from argosy.sql.storage.databases import DEFAULT_DATABASE_ID, created_databases, keyspace_of
from argosy.sql.storage.descriptors import Check, ForeignKey, View
from argosy.sql.storage.terms import is_unbuilt
from argosy.txn.protocol.errors import PermissionDenied
lazy from argosy.sql.shell.shell import Shell

COLUMN_HEADERS = ("column", "type", "null", "default", "key")
CHECK_HEADERS = ("check", "condition")
INDEX_HEADERS = ("table", "index", "columns", "unique", "state")
SEQUENCE_HEADERS = ("sequence", "start", "increment", "minimum", "maximum", "cycle")


def describe(shell: "Shell", argument: str) -> None:
    """Describe a table, a view or a sequence, or list all tables if there is no argument."""
    if not argument:
        list_tables(shell, "")
        return
    name, catalog = parse_table_name(argument), shell.catalog.current(shell.session.transaction)
    if name in catalog.sequences:
        shell.show(SEQUENCE_HEADERS, iter([[_sequence_row(catalog.sequences[name])]]))
    elif view := catalog.views.get(name):
        shell.show(COLUMN_HEADERS[:2], iter([[(each.name, format_type(each)) for each in view.columns]]))
        shell.show(("query",), iter([[(view.text,)]]))
        _show_comments(shell, (view, *view.columns))
    else:
        _describe_table(shell, find_table(catalog.tables, name), catalog)


def _describe_table(shell: "Shell", table: Table, catalog: Catalog) -> None:
    shell.show(COLUMN_HEADERS, iter([[_column_row(table, position) for position in range(len(table.visible_columns))]]))
    if table.indexes:
        shell.show(INDEX_HEADERS[1:], iter([[_index_row(table, each)[1:] for each in table.indexes]]))
    if table.checks:
        rows = [(each.name, each.text + " NOT VALID" * (not each.validated)) for each in table.checks]
        shell.show(CHECK_HEADERS, iter([rows]))
    references: list[Row] = [
        (key.name, shown(child.name), foreign_key_text(child, key) + " NOT VALID" * (not key.validated))
        for child in catalog.tables.values()
        for key in child.foreign_keys
        if table.name in (child.name, key.parent)
    ]
    if references:
        shell.show(("foreign key", "table", "definition"), iter([references]))
    _show_comments(shell, (table, *table.columns, *table.indexes, *table.checks, *table.foreign_keys))


def _show_comments(shell: "Shell", objects: tuple[Table | View | Column | Index | Check | ForeignKey, ...]) -> None:
    if rows := [(shown(each.name), each.comment) for each in objects if each.comment]:
        shell.show(("name", "comment"), iter([rows]))


def list_views(shell: "Shell", _: str) -> None:
    """List all views."""
    views = shell.catalog.current(shell.session.transaction).views.values()
    shell.show(
        ("view", "columns", "reads"),
        iter([[(shown(each.name), len(each.columns), shown(", ".join(each.dependencies))) for each in views]]),
    )


def list_sequences(shell: "Shell", _: str) -> None:
    """List all sequences."""
    sequences = shell.catalog.current(shell.session.transaction).sequences.values()
    shell.show(SEQUENCE_HEADERS, iter([list(map(_sequence_row, sequences))]))


def _sequence_row(sequence: Sequence) -> Row:
    return shown(sequence.name), sequence.start, sequence.increment, sequence.minimum, sequence.maximum, sequence.cycle


def list_tables(shell: "Shell", _: str) -> None:
    """List all tables."""
    tables = shell.catalog.current_tables(shell.session.transaction).values()
    rows: list[Row] = [(shown(each.name), len(each.visible_columns), _key_names(each)) for each in tables]
    shell.show(("table", "columns", "primary key"), iter([rows]))


def list_table_names(shell: "Shell", argument: str) -> None:
    """List the names of the tables and views that match a LIKE pattern, ignoring case. `*` also stands for any text."""
    pattern, rest = split_word(argument)
    if rest:
        raise ShellError(".tables takes one pattern", "put a pattern that contains spaces in quotes")
    catalog = shell.catalog.current(shell.session.transaction)
    names = sorted(map(shown, (*catalog.tables, *catalog.views)))
    shell.show(("table",), iter([[(each,) for each in names if ilike(each, pattern.replace("*", "%") or "%")]]))


def show_schema(shell: "Shell", argument: str) -> None:
    """Print the statements that create the named objects, or all of them."""
    catalog = shell.catalog.current(shell.session.transaction)
    names = [(catalog.find(each) or find_table(catalog.tables, each)).name for each in parse_name_list(argument)]
    ordered = script_names(names or catalog.names, catalog)
    shell.screen.show_script(f"{each};\n" for name in ordered for each in object_statements(name, catalog, True))


def list_databases(shell: "Shell", _: str) -> None:
    """List the databases with the names of their tables. The default one appears as the directory or the address."""
    database = shell.engine.database
    created = shell.run(created_databases(database.begin()))
    rows: list[Row] = []
    for name, database_id in ((shell.connection.target, DEFAULT_DATABASE_ID), *created.items()):
        other = database.with_keyspace(SQL_SPACE)
        if database_id != DEFAULT_DATABASE_ID:
            other.keyspace = keyspace_of(database_id)
        own = shell.session.transaction if database_id == shell.engine.database_id else None
        try:
            rows.append((name, shown(", ".join(shell.run(read_catalog(own or other.begin())).tables))))
        except PermissionDenied:
            rows.append((name, None))
    shell.show(("database", "tables"), iter([rows]))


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
    registry, rows = rules_of(Dialect.ARGOSY).functions, []
    for name in registry.public_names():
        overloads = [each for each in registry.overloads.get(name, ()) if not each.is_exact]
        rows += [(name, ", ".join(map(str, each.argument_types)), str(each.return_type)) for each in overloads]
        if name in registry.forms or not overloads:
            rows.append((name, "…", ""))
    shell.show(("function", "takes", "gives"), iter([sorted(rows)]))


def _index_rows(table: Table) -> list[Row]:
    key = [(shown(table.name), "primary key", _key_names(table), True, "ready")] * (not table.has_hidden_key)
    return [*key, *(_index_row(table, each) for each in table.indexes)]


def _index_state(table: Table, index: Index) -> str:
    if index.is_inert:
        return "unbuilt" if is_unbuilt(table, index) else "unused"
    return "building" if index.building else validity_of(table, index).value


def _index_row(table: Table, index: Index) -> Row:
    keys = (
        table.key_column(index, each).name + " DESC" * (at in index.descending) for at, each in enumerate(index.columns)
    )
    columns = ", ".join(keys) + (index.predicate and f" WHERE {index.predicate}")
    return (
        shown(table.name),
        index.name,
        columns,
        index.declared_unique,
        _index_state(table, index),
    )


def _key_names(table: Table) -> str:
    return "" if table.has_hidden_key else table.column_names(table.primary_key)


def _column_row(table: Table, position: int) -> Row:
    column = table.columns[position]
    key = f"primary {table.primary_key.index(position) + 1}" if position in table.primary_key else ""
    return column.name, format_type(column), "" if column.not_null else "yes", _format_default(column), key


def _format_default(column: Column) -> str:
    if column.identity or column.generated:
        return f"generated {column.identity or 'always'} as {column.generated or 'identity'}"
    if column.autoincrement or column.default_text:
        return column.default_text or "autoincrement"
    value = column_default(column).value
    value = value[1] if isinstance(value, tuple) else value  # A tuple has the type ANY.
    return "" if value is None else f"'{value}'" if isinstance(value, str) else format_value(value)
