"""The index by which the system catalog finds descriptors, and the OIDs of their members.

A member, such as an index or a constraint, wants the OID that is a hash of its owner's id and its own. If an older
member has that, it takes the next free one in the same block. Only the owners in one block thus decide on its OIDs.
"""

from collections.abc import Hashable, Iterable, Iterator
from enum import IntEnum, auto
from zlib import crc32

from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.pg_types import ENUM_ARRAY_OFFSET
from argosy.sql.base.datatypes.user_types import Domain, TypeDescriptor
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.extensions import EXTENSIONS
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.qualified import bare_name, schema_of
from argosy.sql.planner.stored.sequences import row_key_sequence
from argosy.sql.storage.catalog_searches import used_type_ids
from argosy.sql.storage.descriptors import Column, Namespace, Sequence, Table, View
from argosy.sql.storage.routines import Overloads
from argosy.sql.system.objects import FIRST_MEMBER_OID, OID_MAX, identity_code

Descriptor = (
    Table | View | Sequence | EnumType | TypeDescriptor | Overloads | Namespace | str
)  # An extension is a name.
Member = tuple[str, int | str]  # a kind, and an id or a name
BLOCK_OIDS = 256


class Term(IntEnum):
    """The first item of a term. The comments describe the second."""

    OID = auto()  # an OID that follows from an id
    BLOCK = auto()  # the number of a block with the OID of a member
    NAME = auto()  # the bare name of the object or of a member
    QUALIFIED_NAME = auto()  # the schema and such a name
    SCHEMA = auto()  # the schema that holds the object
    READS = auto()  # the stored name of a foreign key's parent, or of a relation that a view reads
    OWNS = auto()  # the stored name of the sequence of a column
    USES_TYPE = auto()  # the id of a type
    HAS_ROW_KEY = auto()  # True, for a table whose key gets a sequence in dumps


def system_terms(descriptor: Descriptor) -> Iterator[tuple[Term, Hashable]]:
    """Yield the terms under which a descriptor is found."""
    if isinstance(descriptor, str):
        yield Term.OID, EXTENSIONS[descriptor].oid
        return
    yield Term.OID, FIRST_OBJECT_OID + object_id(descriptor)
    if isinstance(descriptor, Namespace):
        return
    stored = descriptor.routines[0].name if isinstance(descriptor, Overloads) else descriptor.name
    schema = schema_of(stored)
    yield Term.SCHEMA, schema
    for name in (bare_name(stored), *_member_names(descriptor)):
        yield Term.NAME, name
        yield Term.QUALIFIED_NAME, (schema, name)
    yield from ((Term.BLOCK, oid // BLOCK_OIDS) for oid in wanted_oids(descriptor).values())
    if isinstance(descriptor, (Table, View, TypeDescriptor)):
        yield from ((Term.USES_TYPE, each) for each in used_type_ids(descriptor))
    if isinstance(descriptor, Table):
        yield from ((Term.OID, FIRST_OBJECT_OID + each.id) for each in descriptor.triggers)
        yield from ((Term.READS, each.parent) for each in descriptor.foreign_keys)
        yield from ((Term.OWNS, each.sequence) for each in descriptor.visible_columns if each.sequence)
        if row_key_sequence(descriptor):
            yield Term.HAS_ROW_KEY, True
    elif isinstance(descriptor, View):
        yield from ((Term.READS, each) for each in descriptor.dependencies)
    elif isinstance(descriptor, Overloads):
        for routine in descriptor.routines:
            yield Term.OID, FIRST_OBJECT_OID + routine.id
            for oid in (routine.result_oid, *(each.type_oid for each in routine.parameters)):
                if oid > FIRST_OBJECT_OID:
                    yield Term.USES_TYPE, oid % ENUM_ARRAY_OFFSET - FIRST_OBJECT_OID


def object_id(descriptor: Descriptor) -> int:
    """Return the number by which descriptors sort in the order of their creation. Extensions come first."""
    if isinstance(descriptor, Overloads):
        return min(each.id for each in descriptor.routines)
    return -EXTENSIONS[descriptor].oid if isinstance(descriptor, str) else descriptor.id


def has_expression(column: Column) -> bool:
    """Return whether a column of a table has a row in pg_attrdef."""
    return bool((column.has_default and not (identity_code(column) or column.inherits_default)) or column.generated)


def wanted_oids(descriptor: Descriptor) -> dict[Member, int]:
    """Return the OIDs that the members of a descriptor have unless others take them."""
    owner = FIRST_OBJECT_OID + object_id(descriptor)
    return {
        (kind, key): FIRST_MEMBER_OID + crc32(f"{owner} {kind} {key}".encode()) % (OID_MAX - FIRST_MEMBER_OID)
        for kind, key in _members(descriptor)
    }


def assign_block(wanted: Iterable[int]) -> list[int]:
    """Return distinct OIDs for all members of one block, given those that they want, oldest first. Raises 54000."""
    taken: list[int] = []
    for oid in wanted:
        if len(taken) == BLOCK_OIDS:
            raise SqlError("54000", "too many constraints or labels have names with the same hash", hint="rename some")
        first = oid - oid % BLOCK_OIDS
        while oid in taken:
            oid = first + (oid + 1) % BLOCK_OIDS
        taken.append(oid)
    return taken


def _members(descriptor: Descriptor) -> Iterator[Member]:
    match descriptor:
        case Table():
            for index in (*(() if descriptor.has_hidden_key else (descriptor.primary_index,)), *descriptor.indexes):
                yield "index", index.id
                if index.is_primary or index.constraint:
                    yield index.constraint_kind, index.id
            yield from (("c", each.name) for each in descriptor.checks)
            yield from (("default", each.id) for each in descriptor.visible_columns if has_expression(each))
            yield from (("f", each.name) for each in descriptor.foreign_keys)
        case View():
            yield from (("rule", 0), ("type", 0))
        case EnumType():
            yield from (("label", each) for each in descriptor.labels)
        case TypeDescriptor():
            yield from (("c", each) for each in _member_names(descriptor))


def _member_names(descriptor: Descriptor) -> list[str]:
    if isinstance(descriptor, Table):
        return [*descriptor.constraint_names, *(each.name for each in descriptor.triggers)]
    if isinstance(descriptor, TypeDescriptor) and isinstance(descriptor.declared, Domain):
        return [name for name, _ in descriptor.declared.checks]
    return []
