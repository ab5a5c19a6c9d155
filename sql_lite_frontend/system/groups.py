"""The objects that follow from one descriptor, such as a table with its indexes, constraints and defaults."""

from collections.abc import Iterable, Iterator, Mapping
from functools import cache, cached_property

from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.definition import UserType
from argosy.sql.base.datatypes.pg_types import PgType, enum_type
from argosy.sql.base.datatypes.user_types import Composite, Domain, TypeDescriptor
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.qualified import bare_name, schema_of
from argosy.sql.base.system.relations import system_relations
from argosy.sql.planner.stored.sequences import SEQUENCE_COLUMNS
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
from argosy.sql.storage.routines import Overloads, Routine, Trigger
from argosy.sql.system.objects import FIRST_SYSTEM_ROW_TYPE_OID, NAMESPACES, Attribute, Constraint, Relation
from argosy.sql.system.terms import Descriptor, Member, has_expression
from argosy.sql.system.type_names import type_key


class ObjectGroup:
    """The objects of one descriptor by OID, or else the built-in ones. `CatalogObjects` links it to other groups."""

    def __init__(self, descriptor: Descriptor | None, member_oids: Mapping[Member, int]) -> None:
        self.is_builtin = descriptor is None
        self.schemas: list[Namespace] = []
        self.namespaces: dict[str, int] = {}
        self.relations: dict[int, Relation] = {}
        self.tables: list[Relation] = []
        self.views: list[Relation] = []
        self.sequences: list[Relation] = []
        self.constraints: dict[int, Constraint] = {}
        self.defaults: dict[int, tuple[Relation, Attribute]] = {}  # the columns with an expression
        self.triggers: dict[int, tuple[Relation, Trigger]] = {}
        self.rules: dict[int, Relation] = {}
        self.row_types: dict[int, Relation] = {}
        self.enums: dict[int, EnumType] = {}
        self.user_types: dict[int, TypeDescriptor] = {}  # a composite type or a domain
        self.composites: dict[int, Relation] = {}
        self.domain_checks: dict[int, tuple[int, str, str]] = {}  # the OID of the domain, the name and the text
        self.labels: dict[int, tuple[int, int, str]] = {}  # the OID of each label's type, its number and its text
        self.routines: dict[int, Routine] = {}
        self.extensions: list[str] = []
        self._descriptor, self._member_oids = descriptor, member_oids
        self._add(descriptor)

    @cached_property
    def types(self) -> dict[int, PgType]:
        """A user's type or a table's row type, and its array type."""
        source = self._descriptor
        declared = source.row_type if isinstance(source, Table) else getattr(source, "declared", None)
        kinds = (enum_type(declared, False), enum_type(declared, True)) if isinstance(declared, UserType) else ()
        return {each.oid: each for each in kinds}

    def _add(self, descriptor: Descriptor | None) -> None:
        match descriptor:
            case Table():
                self._add_table(descriptor)
            case View():
                self._add_view(descriptor)
            case Sequence():
                self.sequences.append(self._add_relation(descriptor, "S", SEQUENCE_COLUMNS))
            case EnumType():
                self._add_enum(descriptor)
            case TypeDescriptor():
                self._add_user_type(descriptor)
            case Overloads():
                self.routines = {FIRST_OBJECT_OID + each.id: each for each in descriptor.routines}
            case Namespace():
                self.schemas.append(descriptor)
                self.namespaces[descriptor.name] = FIRST_OBJECT_OID + descriptor.id
            case str():
                self.extensions.append(descriptor)
            case None:
                self.namespaces = NAMESPACES
                self.relations = {each.oid: each for each in _system_relations()}
                self.row_types = {each.type_oid: each for each in self.relations.values()}

    def _add_enum(self, enum: EnumType) -> None:
        oid = FIRST_OBJECT_OID + enum.id
        self.enums[oid] = enum
        for number, label in enumerate(enum.labels, 1):
            self.labels[self._member_oids["label", label]] = oid, number, label

    def _add_user_type(self, descriptor: TypeDescriptor) -> None:
        oid = FIRST_OBJECT_OID + descriptor.id
        declared = descriptor.declared
        self.user_types[oid] = descriptor
        if isinstance(declared, Composite):
            fields = _attributes(Column(name, kind, False, declared=typed) for name, kind, typed in declared.members)
            relation = Relation(oid, schema_of(descriptor.name), bare_name(descriptor.name), "c", fields, type_oid=oid)
            self.composites[oid] = self.relations[oid] = relation
        elif isinstance(declared, Domain):
            for name, text in declared.checks:
                self.domain_checks[self._member_oids["c", name]] = oid, name, text

    def _add_relation(self, source: Table | View | Sequence, kind: str, columns: Iterable[Column]) -> Relation:
        oid = FIRST_OBJECT_OID + source.id
        self.relations[oid] = Relation(
            oid, schema_of(source.name), bare_name(source.name), kind, _attributes(columns), source, source.comment
        )
        return self.relations[oid]

    def _add_view(self, view: View) -> None:
        relation = self._add_relation(view, "v", view.columns)
        relation.type_oid = self._member_oids["type", 0]
        self.views.append(relation)
        self.rules[self._member_oids["rule", 0]] = relation
        self.row_types[relation.type_oid] = relation

    def _add_table(self, table: Table) -> None:
        relation = self._add_relation(table, "r", table.visible_columns)
        relation.type_oid = relation.oid
        self.tables.append(relation)
        self.row_types[relation.type_oid] = relation
        self.triggers = {FIRST_OBJECT_OID + each.id: (relation, each) for each in table.triggers}
        if not table.has_hidden_key:
            self._add_index(relation, table.primary_index, table.primary_key_constraint, table.primary_key_comment)
        for index in table.indexes:
            self._add_index(relation, index, index.name, index.comment)
        for check in table.checks:
            self._add_constraint(relation, "c", check.name, (), check, check.comment)
        for key in table.foreign_keys:
            numbers = tuple(each + 1 for each in table.positions_of(key.column_ids))
            self._add_constraint(relation, "f", key.name, numbers, key, key.comment)
        for attribute in relation.attributes:
            if has_expression(attribute.column):
                self.defaults[self._member_oids["default", attribute.column.id]] = relation, attribute

    def _add_index(self, relation: Relation, index: Index, name: str, comment: str) -> None:
        columns = [
            relation.source.columns[each]
            if each < FIRST_EXPRESSION
            else Column("expr", index.expressions[each - FIRST_EXPRESSION].type, False)
            for each in (*index.columns, *index.included)
        ]
        oid = self._member_oids["index", index.id]
        created = Relation(oid, relation.schema, name, "i", _attributes(columns), index, comment, relation)
        self.relations[oid] = created
        relation.indexes.append(created)
        if index.is_primary or index.constraint:
            numbers = tuple(each + 1 if each < FIRST_EXPRESSION else 0 for each in index.columns)
            self._add_constraint(relation, index.constraint_kind, name, numbers, index, comment).index = created

    def _add_constraint(
        self,
        table: Relation,
        kind: str,
        name: str,
        columns: tuple[int, ...],
        source: Index | Check | ForeignKey,
        comment: str,
    ) -> Constraint:
        oid = self._member_oids[kind, source.id if isinstance(source, Index) else name]
        constraint = self.constraints[oid] = Constraint(oid, name, kind, table, columns, source, comment)
        table.constraints.append(constraint)
        return constraint


@cache
def builtin_group() -> ObjectGroup:
    """Return the group of the system relations and of the schemas that always exist."""
    return ObjectGroup(None, {})


def _attributes(columns: Iterable[Column]) -> tuple[Attribute, ...]:
    return tuple(Attribute(number, each, *type_key(each)) for number, each in enumerate(columns, 1))


def _system_relations() -> Iterator[Relation]:
    for type_oid, each in enumerate(system_relations().values(), FIRST_SYSTEM_ROW_TYPE_OID):
        typed = ((column, system_type(column.type_name)) for column in each.columns)
        columns = (Column(column.name, info.type, column.not_null, declared=info.declared) for column, info in typed)
        kind = "v" if each.is_view else "r"
        yield Relation(each.oid, each.schema, each.name, kind, _attributes(columns), type_oid=type_oid)
