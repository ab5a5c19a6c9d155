"""The search for the descriptors whose rows can have given values in the key columns of a system table."""

import re
from collections.abc import Collection, Mapping
from itertools import product

from argosy.sql.base.rows import Value
from argosy.sql.base.system.keys import Key
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.planner.stored.defaults import named_by_type, named_by_view, relations_in_defaults, used_sequences
from argosy.sql.storage.descriptors import Namespace, Sequence, Table, View
from argosy.sql.storage.key_encoding import sequence_key
from argosy.sql.storage.routines import Overloads
from argosy.sql.system.catalog import CatalogObjects, Owner, in_order
from argosy.sql.system.objects import NAMESPACES
from argosy.sql.system.terms import Term, object_id

SCHEMAS_PER_NAME_MAX = 8  # With more schemas, a name is sought without them.
_NOT_NULL_CONSTRAINT = re.compile(r"\d+_(\d{1,10})_\d+_not_null")  # Its name has the OID of its table.


def find_owners(objects: CatalogObjects, keys: Mapping[Key, Collection[Value]]) -> list[Owner] | None:
    """Return a superset of the owners whose rows match all `keys`, or None if no key narrows them down."""
    for key in sorted(keys):
        if key is Key.NAME:
            return in_order(_by_names(objects, keys))
        found = [_by_value(objects, key, value) for value in keys[key]]
        if None not in found:
            return in_order(each for owners in found for each in owners or ())
    return None


def _by_names(objects: CatalogObjects, keys: Mapping[Key, Collection[Value]]) -> list[Owner]:
    names = {*keys[Key.NAME], *(each.removeprefix("_") for each in keys[Key.NAME])}  # An array type has that prefix.
    matches = filter(None, map(_NOT_NULL_CONSTRAINT.fullmatch, names))
    found = [each for match in matches for each in objects.owners_of(int(match[1]))]
    schemas = keys.get(Key.SCHEMA_NAME) or [_schema_name(objects, each) for each in keys.get(Key.SCHEMA_OID, ())]
    if 0 < len(schemas) <= SCHEMAS_PER_NAME_MAX:
        return found + [each for pair in product(schemas, names) for each in objects.owners(Term.QUALIFIED_NAME, pair)]
    return found + [each for name in names for each in objects.owners(Term.NAME, name)]


def _by_value(objects: CatalogObjects, key: Key, value: Value) -> list[Owner] | None:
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
