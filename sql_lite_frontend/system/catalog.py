"""The objects of one catalog version. Each is built from its descriptor when a statement first asks for it."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.pg_types import ENUM_ARRAY_OFFSET, TYPES_BY_OID, PgType
from argosy.sql.base.datatypes.user_types import TypeDescriptor
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.qualified import bare_name, schema_of
from argosy.sql.base.system.relations import PUBLIC, system_relations
from argosy.sql.planner.stored.sequences import row_key_sequence
from argosy.sql.storage.descriptor_encoding import encode_descriptor, encode_table
from argosy.sql.storage.descriptors import Namespace, Sequence, Table, View
from argosy.sql.storage.key_encoding import sequence_key, table_key
from argosy.sql.storage.mirror.sections import Entry, Section
from argosy.sql.storage.routines import Overloads, Routine, Trigger
from argosy.sql.system.groups import ObjectGroup, builtin_group
from argosy.sql.system.objects import FIRST_MEMBER_OID, FIRST_ROW_KEY_ID, NAMESPACES, Constraint, Relation
from argosy.sql.system.terms import (
    BLOCK_OIDS,
    Descriptor,
    Member,
    Term,
    assign_block,
    object_id,
    system_terms,
    wanted_oids,
)

Owner = Entry[Descriptor]


class Sections(NamedTuple):
    """All descriptors of one catalog version."""

    tables: Section[Table]
    views: Section[View]
    sequences: Section[Sequence]
    enums: Section[EnumType]
    user_types: Section[TypeDescriptor]
    overloads: Section[Overloads]
    schemas: Section[Namespace]
    extensions: Section[str]


class ByOid[T]:
    """The objects of one kind by OID. `select` returns those of a group."""

    def __init__(self, objects: "CatalogObjects", select: Callable[[ObjectGroup], Mapping[int, T]]) -> None:
        self._objects = objects
        self._select = select
        self._found = dict(select(builtin_group()))

    def get(self, oid: int) -> T | None:
        """Return the object with an OID, or None."""
        if oid not in self._found and oid > FIRST_OBJECT_OID:
            for owner in self._objects.owners_of(oid):
                self._found.update(self._select(self._objects.group(owner)))
        return self._found.get(oid)

    def __contains__(self, oid: int) -> bool:
        return self.get(oid) is not None

    def __getitem__(self, oid: int) -> T:
        found = self.get(oid)
        assert found is not None, f"the object with the OID {oid} must exist"
        return found


class CatalogObjects:
    """The lookups of objects. An owner is the catalog's entry from which a group of objects follows."""

    def __init__(self, sections: Sections) -> None:
        self.sections = sections
        self.namespaces: Mapping[str, int] = _namespace_oids(sections.schemas)
        self.routines = _routines(sections.overloads)
        self.public_routines = frozenset(each.name for each in self.routines.values() if schema_of(each.name) == PUBLIC)
        self.extensions = sorted(each.descriptor for each in sections.extensions.entries())
        self.relations = ByOid(self, lambda group: group.relations)
        self.constraints = ByOid(self, lambda group: group.constraints)
        self.defaults = ByOid(self, lambda group: group.defaults)
        self.triggers = ByOid(self, lambda group: group.triggers)
        self.rules = ByOid(self, lambda group: group.rules)
        self.row_types = ByOid(self, lambda group: group.row_types)
        self.types = ByOid(self, lambda group: group.types)
        self.user_types = ByOid(self, lambda group: group.user_types)
        self.domain_checks = ByOid(self, lambda group: group.domain_checks)
        self._filled: list[Section[Descriptor]] = [each for each in sections if each.may_have_entries]
        self._groups: dict[Owner, ObjectGroup] = {}
        self._linked: set[Owner] = set()
        self._named: dict[tuple[str, str], Relation] = {}

    def owners(self, term: Term, value: Hashable) -> list[Owner]:
        """Return the owners that have a term."""
        return [each for section in self._filled for each in section.find(system_terms, (term, value))]

    def owners_of(self, oid: int) -> list[Owner]:
        """Return the few owners whose groups may have an OID."""
        if oid >= FIRST_MEMBER_OID:
            return self.owners(Term.BLOCK, oid // BLOCK_OIDS)
        elements = self.owners(Term.OID, oid - ENUM_ARRAY_OFFSET) if oid > ENUM_ARRAY_OFFSET else []
        return self.owners(Term.OID, oid) + elements

    @cached_property
    def all_owners(self) -> list[Owner]:
        """All owners, in the order of their creation."""
        return in_order(each for section in self._filled for each in section.entries())

    def group(self, owner: Owner) -> ObjectGroup:
        """Return the objects of an owner. The relations of other groups that they refer to may lack their own links."""
        group = self._unlinked(owner)
        if owner not in self._linked:
            for table in group.tables:
                self._link_table(table)
            for sequence in group.sequences:
                self._link_sequence(sequence)
            self._linked.add(owner)
        return group

    @cached_property
    def tables(self) -> list[Relation]:
        """All tables."""
        return [self.group(each).tables[0] for each in in_order(self.sections.tables.entries())]

    @cached_property
    def sequences(self) -> list[Relation]:
        """All sequences."""
        return [self.group(each).sequences[0] for each in in_order(self.sections.sequences.entries())]

    def named(self, schema: str, name: str) -> Relation | None:
        """Return the relation with a name, or None. An index of Argosy's dialect can share its name, and then loses."""
        key = (schema, name)
        if (builtin := system_relations().get(key)) is not None:
            return self.relations[builtin.oid]
        if key not in self._named:
            groups = map(self.group, in_order(self.owners(Term.QUALIFIED_NAME, key)))
            if found := [each for group in groups for each in group.relations.values() if each.name == name]:
                self._named[key] = min(found, key=lambda each: "rvSic".index(each.kind))
        return self._named.get(key)

    def find(self, stored: str) -> Relation | None:
        """Return the relation with this stored name, or None."""
        return self.named(schema_of(stored), bare_name(stored))

    def named_type(self, schema: str, name: str) -> PgType | None:
        """Return the one of `types` that has a name, or None."""
        owners = [
            each for own in {name, name.removeprefix("_")} for each in self.owners(Term.QUALIFIED_NAME, (schema, own))
        ]
        found = (each for owner in owners for each in self.group(owner).types.values() if each.name == name)
        return min(found, key=lambda each: each.oid, default=None)

    def namespace_oid(self, stored: str) -> int:
        """Return the OID of the schema of a stored name."""
        return self.namespaces[schema_of(stored)]

    def routine_of(self, trigger: Trigger) -> Routine:
        """Return the function of a trigger."""
        return self.routines[FIRST_OBJECT_OID + trigger.routine_id]

    def type_of(self, oid: int) -> PgType:
        """Return a type that exists."""
        return TYPES_BY_OID.get(oid) or self.types[oid]

    def for_dumps(self) -> "CatalogObjects":
        """Return these objects with each generated key as an identity column, which PostgreSQL can generate too."""
        sections = self.sections
        tables: dict[bytes, bytes] = {}
        sequences: dict[bytes, bytes] = {}
        for entry in sections.tables.find(system_terms, (Term.HAS_ROW_KEY, True)):
            table = entry.descriptor
            name = row_key_sequence(table)
            if self.find(name) is None:
                columns = list(table.columns)
                position = table.primary_key[0]
                columns[position] = replace(columns[position], autoincrement=True, sequence=name)
                tables[entry.key] = encode_table(replace(table, columns=tuple(columns)))
                sequence = Sequence(FIRST_ROW_KEY_ID + table.id, name, owner_id=table.id)
                sequences[sequence_key(name)] = encode_descriptor(sequence)
        return CatalogObjects(
            sections._replace(
                tables=sections.tables.with_values(tables), sequences=sections.sequences.with_values(sequences)
            )
        )

    def _unlinked(self, owner: Owner) -> ObjectGroup:
        if owner not in self._groups:
            self._groups[owner] = ObjectGroup(owner.descriptor, self._member_oids(owner))
        return self._groups[owner]

    def _member_oids(self, owner: Owner) -> dict[Member, int]:
        oids = wanted_oids(owner.descriptor)
        for block, count in Counter(each // BLOCK_OIDS for each in oids.values()).items():
            rivals = self.owners(Term.BLOCK, block)
            if count == len(rivals) == 1:
                continue
            wanted = {
                (rival, member): oid
                for rival in in_order(rivals)
                for member, oid in wanted_oids(rival.descriptor).items()
                if oid // BLOCK_OIDS == block
            }
            assigned = zip(wanted, assign_block(wanted.values()), strict=True)
            oids |= {member: oid for (rival, member), oid in assigned if rival is owner}
        return oids

    def _link_table(self, relation: Relation) -> None:
        table: Table = relation.source
        relation.is_referenced = self.sections.tables.has(system_terms, (Term.READS, table.name))
        for each in relation.constraints:
            if each.kind == "f" and (parent := self.sections.tables.get(table_key(each.source.parent))):
                _link_foreign_key(each, self._unlinked(parent).tables[0])

    def _link_sequence(self, sequence: Relation) -> None:
        name = sequence.source.name
        for owner in in_order(self.owners(Term.OWNS, name)):
            (table,) = self._unlinked(owner).tables
            sequence.owner = table, next(each for each in table.attributes if each.column.sequence == name)


def in_order(owners: Iterable[Owner]) -> list[Owner]:
    """Return the distinct owners in the order of their creation."""
    return sorted(dict.fromkeys(owners), key=lambda each: object_id(each.descriptor))


def _link_foreign_key(constraint: Constraint, parent: Relation) -> None:
    names = constraint.source.parent_columns
    named = [each.number - 1 for each in map(parent.attribute, names) if each is not None]
    positions = named if names else parent.source.primary_key
    unique = (each for each in parent.indexes if each.source.is_key and each.source.is_plain)
    constraint.parent = parent
    constraint.parent_columns = tuple(each + 1 for each in positions if each < len(parent.attributes))
    constraint.index = next((each for each in unique if sorted(each.source.columns) == sorted(positions)), None)


def _namespace_oids(schemas: Section[Namespace]) -> Mapping[str, int]:
    return NAMESPACES | {each.descriptor.name: FIRST_OBJECT_OID + each.descriptor.id for each in schemas.entries()}


def _routines(overloads: Section[Overloads]) -> Mapping[int, Routine]:
    routines = (each for entry in overloads.entries() for each in entry.descriptor.routines)
    return {FIRST_OBJECT_OID + each.id: each for each in sorted(routines, key=lambda each: each.id)}
