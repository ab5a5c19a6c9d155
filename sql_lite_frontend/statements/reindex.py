"""REINDEX. An index is built again from the rows under a new id, so none of its old entries is read or kept."""

from collections.abc import Sequence
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import find_spelling
from argosy.sql.base.system.qualified import TEMPORARY, is_temporary, schema_of, sibling_name
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import Reindex
from argosy.sql.planner.stored.indexes import lacks_formulas
from argosy.sql.statements.alter.rebuild import rebuild_index
from argosy.sql.statements.alter.rewrite import rewrite_table
from argosy.sql.statements.namespaces.creation import schema_exists
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.key_forms import with_key_form
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.catalog_dependency import find_by_term, find_in_catalog
from argosy.sql.storage.descriptor_encoding import decode_table
from argosy.sql.storage.key_encoding import TABLES_PREFIX
from argosy.sql.storage.mirror.sections import TABLES
from argosy.sql.storage.terms import is_unbuilt

SQLITE_COLLATIONS = ("binary", "nocase", "rtrim")
DUPLICATE_HINT = "delete or change the duplicate rows, and run REINDEX again"


class Rebuild(NamedTuple):
    """A table, and those of its indexes that a statement rebuilds."""

    table: Table
    indexes: Sequence[Index]
    is_whole: bool = False  # whether the primary key is rebuilt too if its keys have an outdated form


def reindex(context: SchemaContext, statement: Reindex) -> Coro[None]:
    """Execute REINDEX. Raises 23505, 42P01, 42809, 3F000, or the error of an indexed expression."""
    if statement.target is None:
        rebuilds = yield from _find_all(context, statement)
    else:
        rebuilds = yield from _find_named(context, statement.kind, statement.target)
    for position, (table, _, is_whole) in enumerate(rebuilds):
        if is_whole and (yield from with_key_form(context, table, table.primary_index)) != table.primary_index:
            rebuilds[position] = Rebuild(table, (table.primary_index, *table.indexes))
    rebuilds = [each for each in rebuilds if each.indexes]
    for each in rebuilds:  # Each lock starts the statement again, so all come before the work.
        context.will_read_all(each.table)
    try:
        for each in rebuilds:
            yield from _rebuild(context, (yield from context.current(each.table)), each.indexes)
    except SqlError as error:
        if error.state == "23505":
            error.hint = DUPLICATE_HINT
        raise


def _rebuild(context: SchemaContext, table: Table, indexes: Sequence[Index]) -> Coro[None]:
    if any(each.is_primary for each in indexes):  # Its entries are the rows.
        table = yield from rewrite_table(context, table, table)
        # The rewrite has built all others.
        indexes = [each for each in indexes if is_unbuilt(table, each) or lacks_formulas(table, each)]
    for old in indexes:
        if old.is_inert and (yield from with_key_form(context, table, old)).is_inert:
            continue
        table = yield from rebuild_index(context, table, old)


def _whole(table: Table) -> Rebuild:
    return Rebuild(table, table.indexes, is_whole=True)


def _find_all(context: SchemaContext, statement: Reindex) -> Coro[list[Rebuild]]:
    """Return the work for a schema or a database. System tables have no indexes."""
    session = context.state.session
    name = statement.name
    if statement.kind == "schema":
        name = session.temporary_schema if name == TEMPORARY else name
        if not (yield from schema_exists(context, name)):
            raise SqlError("3F000", f'schema "{statement.name}" does not exist')
    elif name and session.backend is not None and name != session.backend.database:
        raise SqlError("0A000", f'cannot reindex database "{name}" from another one', hint="connect to it first")

    def select(_: bytes, stored: bytes) -> Rebuild | None:
        table = decode_table(stored)
        schema = schema_of(table.name)
        is_accessible = not is_temporary(table.name) or schema == session.temporary_schema
        return _whole(table) if is_accessible and (statement.kind == "database" or schema == name) else None

    return (
        [] if statement.kind == "system" else (yield from find_in_catalog(context.transaction, TABLES_PREFIX, select))
    )


def _find_named(context: SchemaContext, kind: str, target: ast.TableName) -> Coro[list[Rebuild]]:
    """Return the work for a table or an index or, if `kind` is empty, for whatever has the name."""
    tables = yield from find_by_term(context.transaction, TABLES, _names_in_lower_case, target.name.lower())
    found = {name: each for table in tables for name, each in _by_name(table, kind).items()}
    name = find_spelling(target.name, found) if context.rules.ignores_case else target.name
    if name in found:
        (yield from context.path()).require_accessible(name)
        return [found[name]]
    if not kind and name.lower() in SQLITE_COLLATIONS:
        return (yield from _find_all(context, Reindex("database")))
    if actual := (yield from context.schema.kind_of(context.transaction, name)):
        raise SqlError(
            "42809",
            f"{name} is a {actual}, but REINDEX needs the name of the {kind or 'table or index'}",
            target.location,
        )
    raise SqlError("42P01", f"{kind or 'table or index'} {name} does not exist", target.location)


def _names_in_lower_case(table: Table) -> list[str]:
    return [each.lower() for each in _by_name(table, "")]


def _by_name(table: Table, kind: str) -> dict[str, Rebuild]:
    """Return the work that the stored names of a table and its indexes stand for."""
    named: dict[str, Rebuild] = {}
    if kind != "table":
        for index in (table.primary_index, *table.indexes):
            named[sibling_name(table.name, index.name or table.primary_key_constraint)] = Rebuild(table, (index,))
    if kind != "index":
        named[table.name] = _whole(table)
    return named
