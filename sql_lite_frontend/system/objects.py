"""The objects of one catalog version as PostgreSQL presents them: relations and constraints with OIDs.

A table, view or sequence has the OID that follows from its id, which no change of it alters. An index, a constraint, a
default or a view's rule has a hash of its owner's id and its own. Checks and foreign keys have no id, so their name
takes its place. Columns are numbered by position, and a hidden row id is left out together with its primary key.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any, NamedTuple
from zlib import crc32

from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.pg_types import ENUM_ARRAY_OFFSET, TYPES_BY_OID, PgType, enum_type, pg_type_of
from argosy.sql.base.datatypes.user_types import Composite, Domain, TypeDescriptor, nested_types
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import bare_name, schema_of, stored_name, written_name
from argosy.sql.base.system.relations import INFORMATION_SCHEMA, PG_CATALOG, PUBLIC, system_relations
from argosy.sql.base.types import TypeInfo
from argosy.sql.planner.stored.sequences import SEQUENCE_COLUMNS, row_key_sequence
from argosy.sql.planner.system.tables import system_type
from argosy.sql.storage.descriptors import (
    FIRST_EXPRESSION,
    Check,
    Column,
    ForeignKey,
    Index,
    Namespace,
    Sequence,
    Table,
    View,
)
from argosy.sql.storage.routines import Routine, Trigger
from argosy.sql.system.type_names import type_key

NAMESPACES = {PG_CATALOG: 11, PUBLIC: 2200, INFORMATION_SCHEMA: 13318}
# Argosy's objects have no owner. Each session sees its own user under this OID, as the owner of everything.
OWNER_OID = 10
# The role that owns the schema `public`. With any other owner, pg_dump would write statements that change the schema.
SCHEMA_OWNER, SCHEMA_OWNER_OID = "pg_database_owner", 6171
DATABASE_OID = 16384
FIRST_ROLE_OID, FIRST_MEMBER_OID = 1 << 15, 1 << 30
FIRST_ROW_KEY_ID = 1 << 29  # The sequences of `for_dumps` have ids that no stored object has.
OID_MAX = (1 << 31) - 1  # Some clients read OIDs as signed integers.


class Attribute(NamedTuple):
    """A column of a relation. `number` counts from 1."""

    number: int
    column: Column
    type_oid: int
    modifier: int

    @property
    def domain(self) -> PgType | None:
        """The domain of the column, or the array type of one. `type_oid` is then the base type."""
        column = self.column
        domain = column.declared if isinstance(column.declared, Domain) else column.domain
        return None if domain is None else pg_type_of(TypeInfo(column.type, True, domain), keeps_domain=True)


@dataclass(eq=False, slots=True)
class Relation:
    """A row of pg_class. `kind` is its relkind, and `source` is its descriptor, or None for a system relation.

    An index has the relation of its `table`. A table has `indexes` and `constraints`, and `is_referenced` if a foreign
    key refers to it. A sequence that belongs to a column has an `owner`. A user's table or view has a row type,
    with the OID `type_oid`. A composite type has a relation for its fields.
    """

    oid: int
    schema: str
    name: str
    kind: str
    attributes: tuple[Attribute, ...]
    source: Any = None
    comment: str = ""
    table: "Relation | None" = None
    indexes: list["Relation"] = field(default_factory=list)
    constraints: list["Constraint"] = field(default_factory=list)
    is_referenced: bool = False
    type_oid: int = 0
    owner: tuple["Relation", Attribute] | None = None

    @property
    def stored_name(self) -> str:
        """The name with the schema, as the catalog stores it."""
        return stored_name(self.schema, self.name)

    def text(self, qualified: bool) -> str:
        """Return the name as SQL, with its schema if `qualified`."""
        return quote_name(written_name(self.schema if qualified else "", self.name))

    @property
    def is_writable(self) -> bool:
        """Whether statements can change its rows."""
        return isinstance(self.source, Table)

    @property
    def has_triggers(self) -> bool:
        """Whether it has triggers, or foreign keys, which PostgreSQL enforces with them. Only then does psql look."""
        return (
            bool(getattr(self.source, "triggers", ()))
            or self.is_referenced
            or any(each.kind == "f" for each in self.constraints)
        )

    def attribute(self, name: str) -> Attribute | None:
        """Return the column with this name, or None."""
        return next((each for each in self.attributes if each.column.name == name), None)


@dataclass(eq=False, slots=True)
class Constraint:
    """A row of pg_constraint. `kind` is its contype, and `columns` holds column numbers.

    `index` enforces a key, or is the parent's index that a foreign key refers to. A foreign key has no `parent` while
    that table does not exist, which Argosy's dialect allows.
    """

    oid: int
    name: str
    kind: str
    table: Relation
    columns: tuple[int, ...]
    source: Any
    comment: str = ""
    index: Relation | None = None
    parent: Relation | None = None
    parent_columns: tuple[int, ...] = ()


def _attributes(columns: Iterable[Column]) -> tuple[Attribute, ...]:
    return tuple(Attribute(number, each, *type_key(each)) for number, each in enumerate(columns, 1))


@cache
def _system_relations() -> tuple[Relation, ...]:
    relations = []
    for each in system_relations().values():
        typed = ((column, system_type(column.type_name)) for column in each.columns)
        columns = (Column(column.name, info.type, column.not_null, declared=info.declared) for column, info in typed)
        relations.append(Relation(each.oid, each.schema, each.name, "v" if each.is_view else "r", _attributes(columns)))
    return tuple(relations)


class CatalogObjects:
    """All relations and constraints by OID, in the order of creation. `defaults` has the columns with an expression."""

    def __init__(self, sources: Iterable[Table | View | Sequence], schemas: Iterable[Namespace] = ()) -> None:
        self.schemas = list(schemas)
        self.namespaces = NAMESPACES | {each.name: FIRST_OBJECT_OID + each.id for each in self.schemas}
        self.relations = {each.oid: each for each in _system_relations()}
        self.constraints: dict[int, Constraint] = {}
        self.defaults: dict[int, tuple[Relation, Attribute]] = {}
        self.rules: dict[int, Relation] = {}
        self.row_types: dict[int, Relation] = {}
        self.enums: dict[int, EnumType] = {}
        self.types: dict[int, PgType] = {}  # the types that users have defined, and their array types
        self.user_types: dict[int, TypeDescriptor] = {}  # the composite types and the domains
        self.composites: dict[int, Relation] = {}
        self.domain_checks: dict[int, tuple[int, str, str]] = {}  # the OID of the domain, the name and the text
        self.labels: dict[int, tuple[int, int, str]] = {}  # the OID of each label's type, its number and its text
        self.routines: dict[int, Routine] = {}
        self.public_routines: frozenset[str] = frozenset()  # their names
        self.extensions: list[str] = []
        self.by_name = {(each.schema, each.name): each for each in self.relations.values()}
        self._member_oids: set[int] = set()
        created = [self._add_object(each) for each in sorted(sources, key=lambda each: each.id)]
        self.tables = [each for each in created if each.kind == "r"]
        self.views = [each for each in created if each.kind == "v"]
        self.sequences = [each for each in created if each.kind == "S"]
        self.triggers = {FIRST_OBJECT_OID + each.id: (own, each) for own in self.tables for each in own.source.triggers}
        for table in self.tables:
            self._add_members(table)
        for table in self.tables:
            for key in table.source.foreign_keys:
                self._add_foreign_key(table, key)
        for view in self.views:
            self.rules[self._member_oid(view, "rule", 0)] = view
        for each in (*self.tables, *self.views):
            each.type_oid = each.oid if each.kind == "r" else self._member_oid(each, "type", 0)
            self.row_types[each.type_oid] = each

    def for_dumps(self) -> "CatalogObjects":
        """Return these objects with each generated key as an identity column, which PostgreSQL can generate too."""
        sources = [each.source for each in (*self.views, *self.sequences)]
        for table in (each.source for each in self.tables):
            name = row_key_sequence(table)
            if name and self.find(name) is None:
                columns, position = list(table.columns), table.primary_key[0]
                columns[position] = replace(columns[position], autoincrement=True, sequence=name)
                sources.append(Sequence(FIRST_ROW_KEY_ID + table.id, name, owner_id=table.id))
                table = replace(table, columns=tuple(columns))
            sources.append(table)
        objects = CatalogObjects(sources, self.schemas)
        objects.add_types(self.enums.values(), self.extensions)
        objects.add_user_types(self.user_types.values())
        objects.add_routines(self.routines.values())
        return objects

    def add_types(self, enums: Iterable[EnumType], extensions: Iterable[str]) -> None:
        """Add the enum types and the extensions."""
        self.extensions += extensions
        for enum in sorted(enums, key=lambda each: each.id):
            kind = enum_type(enum.declared, False)
            self.enums[kind.oid] = enum
            self.types |= {kind.oid: kind, kind.array_oid: kind.array}
            for number, label in enumerate(enum.labels, 1):
                self.labels[self._member_oid(kind, "label", label)] = kind.oid, number, label

    def add_user_types(self, descriptors: Iterable[TypeDescriptor]) -> None:
        """Add the composite types and the domains, and the row types that columns and those types use."""
        used = [each.column.declared for table in (*self.tables, *self.views) for each in table.attributes]
        for each in descriptors:
            oid, declared = FIRST_OBJECT_OID + each.id, each.declared
            self.user_types[oid] = each
            used.append(declared)
            if isinstance(declared, Composite):
                fields = _attributes(
                    Column(name, kind, False, declared=typed) for name, kind, typed in declared.members
                )
                names = schema_of(each.name), bare_name(each.name)
                self.composites[oid] = self._add(Relation(oid, *names, "c", fields, type_oid=oid))
            elif isinstance(declared, Domain):
                for name, text in declared.checks:
                    self.domain_checks[self._member_oid(enum_type(declared, False), "c", name)] = oid, name, text
        for inner in (inner for outer in used for inner in nested_types(outer) if inner.id):
            for kind in (enum_type(inner, False), enum_type(inner, True)):
                self.types.setdefault(kind.oid, kind)

    def add_routines(self, routines: Iterable[Routine]) -> None:
        """Add the stored functions, and the row types that they take and return."""
        self.routines = {FIRST_OBJECT_OID + each.id: each for each in sorted(routines, key=lambda each: each.id)}
        self.public_routines = frozenset(each.name for each in self.routines.values() if schema_of(each.name) == PUBLIC)
        for each in self.routines.values():
            for oid in (each.result_oid, *(own.type_oid for own in each.parameters)):
                if (table := self.row_types.get(oid % ENUM_ARRAY_OFFSET)) is not None:
                    for kind in (enum_type(table.source.row_type, False), enum_type(table.source.row_type, True)):
                        self.types.setdefault(kind.oid, kind)

    def routine_of(self, trigger: Trigger) -> Routine:
        """Return the function of a trigger."""
        return self.routines[FIRST_OBJECT_OID + trigger.routine_id]

    def type_of(self, oid: int) -> PgType:
        """Return a type that exists."""
        return TYPES_BY_OID.get(oid) or self.types[oid]

    @property
    def indexes(self) -> list[Relation]:
        """The indexes of all tables."""
        return [index for table in self.tables for index in table.indexes]

    def find(self, stored: str) -> Relation | None:
        """Return the relation with this stored name, or None."""
        return self.by_name.get((schema_of(stored), bare_name(stored)))

    def namespace_oid(self, stored: str) -> int:
        """Return the OID of the schema of a stored name."""
        return self.namespaces[schema_of(stored)]

    def _member_oid(self, owner: Relation | PgType, kind: str, key: int | str) -> int:
        oid = FIRST_MEMBER_OID + crc32(f"{owner.oid} {kind} {key}".encode()) % (OID_MAX - FIRST_MEMBER_OID)
        while oid in self._member_oids:
            oid += 1
        self._member_oids.add(oid)
        return oid

    def _add(self, relation: Relation) -> Relation:
        self.relations[relation.oid] = relation
        self.by_name.setdefault((relation.schema, relation.name), relation)  # Argosy's indexes have names of their own.
        return relation

    def _add_object(self, source: Table | View | Sequence) -> Relation:
        columns: tuple[Column, ...]
        if isinstance(source, Sequence):
            kind, columns = "S", SEQUENCE_COLUMNS
        else:
            kind, columns = ("r", source.visible_columns) if isinstance(source, Table) else ("v", source.columns)
        oid = FIRST_OBJECT_OID + source.id
        return self._add(
            Relation(
                oid, schema_of(source.name), bare_name(source.name), kind, _attributes(columns), source, source.comment
            )
        )

    def _add_members(self, relation: Relation) -> None:
        table: Table = relation.source
        if not table.has_hidden_key:
            self._add_index(relation, table.primary_index, table.primary_key_constraint, table.primary_key_comment)
        for index in table.indexes:
            self._add_index(relation, index, index.name, index.comment)
        for check in table.checks:
            self._add_constraint(relation, "c", check.name, (), check, check.comment)
        for attribute in relation.attributes:
            column = attribute.column
            if (column.has_default and not identity_code(column)) or column.generated:
                self.defaults[self._member_oid(relation, "default", column.id)] = relation, attribute
            if column.sequence and (sequence := self.find(column.sequence)):
                sequence.owner = relation, attribute

    def _add_index(self, relation: Relation, index: Index, name: str, comment: str) -> None:
        columns = [
            relation.source.columns[each]
            if each < FIRST_EXPRESSION
            else Column("expr", index.expressions[each - FIRST_EXPRESSION].type, False)
            for each in (*index.columns, *index.included)
        ]
        oid, is_key = self._member_oid(relation, "index", index.id), index.is_primary or index.constraint
        created = self._add(Relation(oid, relation.schema, name, "i", _attributes(columns), index, comment, relation))
        relation.indexes.append(created)
        if is_key:
            kind, numbers = "p" if index.is_primary else "u", tuple(each + 1 for each in index.columns)
            self._add_constraint(relation, kind, name, numbers, index, comment).index = created

    def _add_constraint(
        self,
        table: Relation,
        kind: str,
        name: str,
        columns: tuple[int, ...],
        source: Index | Check | ForeignKey,
        comment: str,
    ) -> Constraint:
        oid = self._member_oid(table, kind, source.id if isinstance(source, Index) else name)
        constraint = self.constraints[oid] = Constraint(oid, name, kind, table, columns, source, comment)
        table.constraints.append(constraint)
        return constraint

    def _add_foreign_key(self, table: Relation, key: ForeignKey) -> None:
        numbers = tuple(each + 1 for each in table.source.positions_of(key.column_ids))
        constraint = self._add_constraint(table, "f", key.name, numbers, key, key.comment)
        parent = self.find(key.parent)
        if parent is None or parent.kind != "r":
            return
        constraint.parent, parent.is_referenced = parent, True
        named = [each.number - 1 for each in map(parent.attribute, key.parent_columns) if each is not None]
        positions = named if key.parent_columns else parent.source.primary_key
        constraint.parent_columns = tuple(each + 1 for each in positions if each < len(parent.attributes))
        unique = (each for each in parent.indexes if each.source.unique and each.source.is_plain)
        constraint.index = next((each for each in unique if sorted(each.source.columns) == sorted(positions)), None)


def identity_code(column: Column) -> str:
    """Return a column's attidentity. An AUTOINCREMENT key behaves like GENERATED BY DEFAULT."""
    if column.identity == "always":
        return "a"
    return "d" if column.autoincrement or column.identity in ("by default", "autoincrement") else ""
