"""The rows of system tables as tuples. Each table is computed when a statement first reads it."""

from functools import cache

from argosy.sql.base.arrays import Array
from argosy.sql.base.rows import Value
from argosy.sql.base.system.named_oid import named_oid
from argosy.sql.base.system.relations import INFORMATION_SCHEMA, SystemColumn, SystemRelation
from argosy.sql.base.types import Type
from argosy.sql.planner.system.tables import system_type
from argosy.sql.system.context import SystemContext, TableRows
from argosy.sql.system.rows import activity, builtin, enums_and_extensions, relations, routines, standard, views
from argosy.sql.system.rows.registry import Compute, Lifetime

_MODULES = (activity, builtin, enums_and_extensions, relations, routines, standard, views)
ROW_SOURCES = {name: each for module in _MODULES for each in module.ROW_SOURCES for name in each.names.split()}
_BLANKS = {Type.BOOLEAN: False, Type.INTEGER: 0, Type.REAL: 0.0, Type.TEXT: "", Type.BLOB: b""}


def table_rows(relation: SystemRelation, context: SystemContext) -> TableRows:
    """Return the rows of a system table as a statement sees them. Each ends with its `tableoid`."""
    found = context.statement_tables.get(relation.oid)
    if found is None:
        found = context.statement_tables[relation.oid] = _cached_rows(relation, context)
    return found


def _cached_rows(relation: SystemRelation, context: SystemContext) -> TableRows:
    if relation.name not in ROW_SOURCES:
        return TableRows([])
    _, compute, lifetime = ROW_SOURCES[relation.name]
    if lifetime is Lifetime.STATEMENT:
        return _compute(relation, compute, context)
    tables, backend = context.cache().tables, context.backend
    key = (backend.user, backend.database, context.path.temporary) if lifetime is Lifetime.USER else None
    cached = tables.get(relation.oid)
    if cached is None or cached[0] != key:
        cached = tables[relation.oid] = key, _compute(relation, compute, context)
    return cached[1]


def _compute(relation: SystemRelation, compute: Compute, context: SystemContext) -> TableRows:
    blank = {each.name: _blank(each) for each in relation.columns}
    # A merged dictionary keeps the order of the first, and has the names that the table lacks at its end.
    found = compute(context)
    if relation.schema == INFORMATION_SCHEMA:  # It hides the temporary objects of other sessions.
        names = [each for each in blank if each.endswith("_schema") or each == "schema_name"]
        found = (row for row in found if not any(context.is_foreign_temporary(row.get(each) or "") for each in names))
    rows = (tuple({**blank, **row}.values())[: len(blank)] for row in found)
    return TableRows([(*each, relation.oid) for each in rows])


@cache
def _blank(column: SystemColumn) -> Value:
    if not column.not_null:
        return None
    return (
        named_oid(0, None)
        if column.type_name == "regproc"
        else _BLANKS.get(system_type(column.type_name).type, Array())
    )
