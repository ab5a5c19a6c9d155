"""The rows of system tables as tuples. The rows of an object are computed when a statement first asks for them."""

import re
from collections.abc import Collection, Hashable, Iterable, Mapping
from functools import cache, lru_cache
from itertools import product
from typing import NamedTuple

from argosy.sql.base.arrays import Array
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.system.keys import TABLE_KEYS, Key
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID, named_oid
from argosy.sql.base.system.relations import INFORMATION_SCHEMA, SystemColumn, SystemRelation, system_relations
from argosy.sql.base.types import Type
from argosy.sql.planner.stored.defaults import named_by_type, named_by_view, relations_in_defaults, used_sequences
from argosy.sql.planner.system.tables import system_type
from argosy.sql.storage.descriptors import Namespace, Sequence, Table, View
from argosy.sql.storage.key_encoding import sequence_key
from argosy.sql.storage.routines import Overloads
from argosy.sql.system.catalog import CatalogObjects, Owner, in_order
from argosy.sql.system.context import SystemContext, TableParts, TableRows
from argosy.sql.system.groups import ObjectGroup, builtin_group
from argosy.sql.system.objects import NAMESPACES
from argosy.sql.system.rows import (
    activity,
    builtin,
    enums_and_extensions,
    ranges,
    relations,
    roles,
    routines,
    standard,
    statistics,
    views,
)
from argosy.sql.system.rows.registry import KeyedSource, Lifetime, Row, RowSource
from argosy.sql.system.terms import Term, object_id
from argosy.txn.access.privileges import NO_OWNER

_MODULES = (activity, builtin, enums_and_extensions, ranges, relations, roles, routines, standard, statistics, views)
ROW_SOURCES: dict[str, RowSource | KeyedSource] = {
    name: each for module in _MODULES for each in module.ROW_SOURCES for name in each.names.split()
}
BUILTIN_PARTS_KEPT = 256
_BLANKS = {Type.BOOLEAN: False, Type.INTEGER: 0, Type.REAL: 0.0, Type.TEXT: "", Type.BLOB: b""}

SCHEMAS_PER_NAME_MAX = 8  # With more schemas, a name is sought without them.
_NOT_NULL_CONSTRAINT = re.compile(r"\d+_(\d{1,10})_\d+_not_null")  # Its name has the OID of its table.


def find_rows(
    relation: SystemRelation,
    context: SystemContext,
    positions: tuple[int, ...],
    values: tuple[Value, ...],
    among: Mapping[str, Collection[Value]],
    counts_rows: bool = False,
) -> Rows:
    """Return the rows in which the columns at `positions` equal `values`, and key columns are `among` given values.

    Each row ends with its `tableoid`. Only with `counts_rows` does pg_class have `reltuples`, which takes a request.
    """
    if None in values or not all(among.values()):
        return []
    source = statistics.COUNTED_CLASSES if counts_rows else ROW_SOURCES[relation.name]
    parts = _parts(relation, source.lifetime, context)
    if isinstance(source, RowSource):
        if None not in parts:
            parts[None] = _as_tuples(relation, source.compute(context), context)
        return parts[None].find(positions, values)
    names = _layout(relation.schema, relation.name).names
    wanted = {**among, **{names[position]: (value,) for position, value in zip(positions, values, strict=True)}}
    keys = {key: wanted[column] for column, key in TABLE_KEYS[relation.name].items() if column in wanted}
    table = _KeyedTable(relation, source, context, parts)
    rows = [row for part in (table.builtin_part(), *table.parts_with(keys)) for row in part.find(positions, values)]
    for column, allowed in among.items():
        position = names.index(column)
        rows = [row for row in rows if row[position] in allowed]
    return rows


class _KeyedTable(NamedTuple):
    """A table of `TABLE_KEYS` as one statement sees it."""

    relation: SystemRelation
    source: KeyedSource
    context: SystemContext
    parts: TableParts

    def builtin_part(self) -> TableRows:
        """Return the rows of the built-in objects, which are the same in all catalog versions."""
        if self.relation.name in ("pg_namespace", "schemata"):  # The owner and the grants of `public` can change.
            return self._part(builtin_group(), self.parts)
        backend = self.context.backend
        names = (self.context.roles.name(NO_OWNER), backend.database) if self.source.lifetime is Lifetime.USER else None
        return self._part(
            builtin_group(),
            self.parts if self.source.lifetime is Lifetime.STATEMENT else _builtin_parts(self.relation.oid, names),
        )

    def parts_with(self, keys: Mapping[Key, Collection[Value]]) -> list[TableRows]:
        """Return parts that include all other rows with these keys.

        The many rows of a wide key are kept as one part, whose hash indexes then serve a correlated subquery.
        """
        objects = self.context.objects
        is_wide = all(key >= Key.TYPE_KIND and len(values) == 1 for key, values in keys.items())
        name = tuple((key, *values) for key, values in keys.items()) if is_wide else ()
        if name in self.parts:
            return [self.parts[name]]
        owners = _find_owners(objects, keys)
        if owners is None:
            return [self._joined(None, objects.all_owners)]
        if is_wide and owners:
            return [self._joined(name, owners)]
        return [self._part(objects.group(each), self.parts) for each in owners]

    def _joined(self, name: Hashable, owners: list[Owner]) -> TableRows:
        if name not in self.parts:
            groups = map(self.context.objects.group, owners)
            found = (row for each in groups for row in self.source.compute(self.context, each))
            self.parts[name] = _as_tuples(self.relation, found, self.context)
        return self.parts[name]

    def _part(self, group: ObjectGroup, parts: TableParts) -> TableRows:
        if group not in parts:
            parts[group] = _as_tuples(self.relation, self.source.compute(self.context, group), self.context)
        return parts[group]


@lru_cache(BUILTIN_PARTS_KEPT)
def _builtin_parts(_table_oid: int, _user_and_database: tuple[str, str] | None) -> TableParts:
    return {}


def _parts(relation: SystemRelation, lifetime: Lifetime, context: SystemContext) -> TableParts:
    """Return the cache of a table's rows. A statement keeps it, even if another user replaces the shared one."""
    if (relation.oid, lifetime) not in context.statement_tables and lifetime is not Lifetime.STATEMENT:
        tables = context.cache().tables
        backend = context.backend
        names = (backend.database, context.path.temporary) if lifetime is Lifetime.USER else ()
        key = None if lifetime is Lifetime.CATALOG else (backend.user, context.roles.access.rules, *names)
        if relation.oid not in tables or tables[relation.oid][0] != key:
            tables[relation.oid] = key, {}
        context.statement_tables[relation.oid, lifetime] = tables[relation.oid][1]
    return context.statement_tables.setdefault((relation.oid, lifetime), {})


class _Layout(NamedTuple):
    names: tuple[str, ...]
    blank: Row  # the values of the columns that a row leaves out
    schema_columns: list[str]


@cache
def _layout(schema: str, name: str) -> _Layout:
    blank = {each.name: _blank(each) for each in system_relations()[schema, name].columns}
    schema_columns = [each for each in blank if each.endswith("_schema") or each == "schema_name"]
    return _Layout((*blank, "tableoid"), blank, schema_columns)


def _as_tuples(relation: SystemRelation, found: Iterable[Row], context: SystemContext) -> TableRows:
    _, blank, names = _layout(relation.schema, relation.name)
    if relation.schema == INFORMATION_SCHEMA:  # It hides the temporary objects of other sessions.
        found = (row for row in found if not any(context.is_foreign_temporary(row.get(each) or "") for each in names))
    # A merged dictionary keeps the order of the first, and has the names that the table lacks at its end.
    rows = (tuple({**blank, **row}.values())[: len(blank)] for row in found)
    return TableRows([(*each, relation.oid) for each in rows])


def _blank(column: SystemColumn) -> Value:
    if not column.not_null:
        return None
    return (
        named_oid(0, None)
        if column.type_name == "regproc"
        else _BLANKS.get(system_type(column.type_name).type, Array())
    )


def _find_owners(objects: CatalogObjects, keys: Mapping[Key, Collection[Value]]) -> list[Owner] | None:
    """Return a superset of the owners whose rows match all `keys`, or None if no key narrows them down."""
    for key in sorted(keys):
        if key is Key.NAME:
            return in_order(_owners_by_names(objects, keys))
        found = [_owners_by_value(objects, key, value) for value in keys[key]]
        if None not in found:
            return in_order(each for owners in found for each in owners or ())
    return None


def _owners_by_names(objects: CatalogObjects, keys: Mapping[Key, Collection[Value]]) -> list[Owner]:
    names = {*keys[Key.NAME], *(each.removeprefix("_") for each in keys[Key.NAME])}  # An array type has that prefix.
    matches = filter(None, map(_NOT_NULL_CONSTRAINT.fullmatch, names))
    found = [each for match in matches for each in objects.owners_of(int(match[1]))]
    schemas = keys.get(Key.SCHEMA_NAME) or [_schema_name(objects, each) for each in keys.get(Key.SCHEMA_OID, ())]
    if 0 < len(schemas) <= SCHEMAS_PER_NAME_MAX:
        return found + [each for pair in product(schemas, names) for each in objects.owners(Term.QUALIFIED_NAME, pair)]
    return found + [each for name in names for each in objects.owners(Term.NAME, name)]


def _owners_by_value(objects: CatalogObjects, key: Key, value: Value) -> list[Owner] | None:
    match key:
        case Key.OID_OR_ZERO | Key.PARENT_OID if value == 0:
            return None
        case Key.OID | Key.OID_OR_ZERO:
            return objects.owners_of(value)
        case Key.SCHEMA_ITSELF:
            return objects.owners_of(objects.namespaces.get(value, 0))
        case Key.PARENT_OID:
            return _with_readers(objects, objects.owners_of(value))
        case Key.PARENT_NAME:
            return _with_readers(objects, objects.owners(Term.NAME, value))
        case Key.USED_OID:
            return _dependents(objects, value)
        case Key.TYPE_KIND if value not in ("b", "c"):  # Those are the kinds of a row type and of its array type.
            return [*objects.sections.enums.entries(), *objects.sections.user_types.entries()]
        case Key.SCHEMA_OID:
            return objects.owners(Term.SCHEMA, _schema_name(objects, value))
        case Key.SCHEMA_NAME:
            return objects.owners(Term.SCHEMA, value)
    return None


def _schema_name(objects: CatalogObjects, oid: int) -> str:
    """Return the name of the schema with an OID, or an empty string."""
    created = (each.descriptor.name for each in objects.owners_of(oid) if isinstance(each.descriptor, Namespace))
    return next(created, "") or next((name for name, each in NAMESPACES.items() if each == oid), "")


def _with_readers(objects: CatalogObjects, owners: list[Owner]) -> list[Owner]:
    names = (each.descriptor.name for each in owners if isinstance(each.descriptor, (Table, View, Sequence)))
    return owners + [each for name in names for each in objects.owners(Term.READS, name)]


def _dependents(objects: CatalogObjects, oid: int) -> list[Owner] | None:
    if schema := _schema_name(objects, oid):
        return objects.owners(Term.SCHEMA, schema)
    if oid <= FIRST_OBJECT_OID:
        return None
    owners = objects.owners_of(oid)
    found = _with_readers(objects, owners)
    for used in (each.descriptor for each in owners):
        found += objects.owners(Term.USES_TYPE, object_id(used))
        if isinstance(used, Overloads):  # Any stored text can call a function.
            return None
        if isinstance(used, (Table, View, Sequence)):
            found += objects.sections.tables.find(relations_in_defaults, used.name)
            found += objects.sections.views.find(named_by_view, used.name)
            found += objects.sections.user_types.find(named_by_type, used.name)
        if isinstance(used, Sequence):
            found += objects.sections.tables.find(used_sequences, used.name)
        elif isinstance(used, Table):
            keys = (sequence_key(each.sequence) for each in used.columns if each.sequence)
            found += filter(None, map(objects.sections.sequences.get, keys))
    return found
