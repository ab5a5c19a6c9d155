"""The views of information_schema."""

from collections.abc import Iterator

from argosy.sql.base.datatypes.pg_types import TYPES_BY_OID, PgType, pg_type_of, type_modifier
from argosy.sql.base.datatypes.user_types import Domain
from argosy.sql.base.rows import Value
from argosy.sql.base.system.qualified import bare_name, is_temporary, schema_of
from argosy.sql.base.system.relations import PG_CATALOG
from argosy.sql.system import builtins, type_names
from argosy.sql.system.context import SystemContext
from argosy.sql.system.groups import ObjectGroup
from argosy.sql.system.objects import Attribute, Constraint, Relation, identity_code
from argosy.sql.system.printing.definitions import check_text, default_text, source_of, view_definition
from argosy.sql.system.rows.registry import KeyedSource, Lifetime, Row, RowSource
from argosy.sql.system.rows.relations import constraint_columns, sequence_type
from argosy.txn.access.privileges import NO_OWNER, PRIVILEGE_NAMES

CONSTRAINT_TYPES = {"p": "PRIMARY KEY", "u": "UNIQUE", "f": "FOREIGN KEY", "c": "CHECK"}
COLUMN_PRIVILEGES = ("SELECT", "INSERT", "UPDATE", "REFERENCES")
TABLE_PRIVILEGES = (*COLUMN_PRIVILEGES, "DELETE", "TRUNCATE", "TRIGGER")


def _yes(value: bool) -> str:
    return "YES" if value else "NO"


def _named(context: SystemContext, prefix: str, name: str, schema: str) -> dict[str, Value]:
    """Return the three columns that name an object, such as table_catalog, table_schema and table_name."""
    return {f"{prefix}_catalog": context.backend.database, f"{prefix}_schema": schema, f"{prefix}_name": name}


def _table(context: SystemContext, relation: Relation) -> dict[str, Value]:
    return _named(context, "table", relation.name, relation.schema)


def _tables_and_views(group: ObjectGroup) -> list[Relation]:
    return [each for each in group.relations.values() if each.kind in "rv"]


def _type_names(context: SystemContext, kind: PgType) -> dict[str, Value]:
    is_builtin = kind.oid in TYPES_BY_OID
    data_type = "ARRAY" if kind.element else kind.sql_name if is_builtin else "USER-DEFINED"
    return dict(_named(context, "udt", kind.name, type_names.type_schema(kind)), data_type=data_type)


def _type_columns(context: SystemContext, oid: int, modifier: int = -1) -> dict[str, Value]:
    fields = type_names.interval_type(oid, modifier)
    return dict(
        _type_names(context, type_names.find_type(oid)),
        character_maximum_length=type_names.character_length(oid, modifier),
        character_octet_length=type_names.octet_length(oid, modifier),
        numeric_precision=type_names.numeric_precision(oid, modifier),
        numeric_scale=type_names.numeric_scale(oid, modifier),
        numeric_precision_radix=type_names.numeric_radix(oid, modifier),
        interval_type=fields and fields + type_names.interval_places(modifier),
        datetime_precision=type_names.datetime_precision(oid, modifier),
    )  # fmt: skip


def _schemata(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for name, oid in group.namespaces.items():
        owner = context.roles.name(context.roles.of_oid(oid, "schema").owner)
        yield dict(catalog_name=context.backend.database, schema_name=name, schema_owner=owner)


def _session(context: SystemContext) -> Iterator[Row]:
    yield dict(catalog_name=context.backend.database)


def _enabled_roles(context: SystemContext) -> Iterator[Row]:
    roles = context.roles
    for user in roles.users.values():
        if (
            context.backend.is_admin
            or user.name == context.backend.user
            or (user.sql and user.sql.id in roles.access.roles)
        ):
            yield dict(role_name=user.name)


def _applicable_roles(context: SystemContext) -> Iterator[Row]:
    enabled = {each["role_name"] for each in _enabled_roles(context)}
    for user in context.roles.users.values():
        for group in user.sql.member_of if user.sql and user.name in enabled else ():
            if group in context.roles.oids:
                yield dict(grantee=user.name, role_name=context.roles.name(group), is_grantable="NO")


def _character_sets(context: SystemContext) -> Iterator[Row]:
    collation = _named(context, "default_collate", "C", PG_CATALOG)
    yield dict(collation, character_set_name="UTF8", character_repertoire="UCS", form_of_use="UTF8")


def _collations(context: SystemContext) -> Iterator[Row]:
    return (
        dict(_named(context, "collation", each, PG_CATALOG), pad_attribute="NO PAD") for each in builtins.COLLATIONS
    )


# -- Relations -------------------------------------------------------------------------------------------------------


def _tables(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in _tables_and_views(group):
        kind = ("LOCAL TEMPORARY" if is_temporary(each.stored_name) else "BASE TABLE") if each.kind == "r" else "VIEW"
        yield dict(_table(context, each), table_type=kind, is_insertable_into=_yes(each.is_writable), is_typed="NO")


def _columns(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    with_default = {(table, attribute.number) for table, attribute in group.defaults.values()}
    by_type: dict[tuple[int, int], dict[str, Value]] = {}
    for relation in _tables_and_views(group):
        for attribute in relation.attributes:
            number, column, key = attribute.number, attribute.column, (attribute.type_oid, attribute.modifier)
            if key not in by_type:
                by_type[key] = _type_columns(context, *key)
            text = default_text(relation, attribute) if (relation, number) in with_default else None
            table, domain = _table(context, relation), attribute.domain
            if domain is not None and domain.element is None:
                table = dict(table, **_named(context, "domain", bare_name(domain.name), schema_of(domain.name)))
            own = column.domain if domain and not domain.element else None
            typed = by_type[key] | (_type_names(context, domain) if domain and domain.element else {})
            if column.collation:
                table = dict(table, **_named(context, "collation", column.collation, PG_CATALOG))
            yield dict(
                table | typed | _identity(context, attribute), column_name=column.name,
                ordinal_position=number, column_default=None if column.generated else text,
                is_nullable=_yes(not (column.not_null or (isinstance(own, Domain) and own.not_null))),
                dtd_identifier=str(number), is_self_referencing="NO",
                is_generated="ALWAYS" if column.generated else "NEVER",
                generation_expression=text if column.generated else None, is_updatable=_yes(relation.is_writable),
            )  # fmt: skip


def _identity(context: SystemContext, attribute: Attribute) -> dict[str, Value]:
    code = identity_code(attribute.column)
    sequence = context.objects.find(attribute.column.sequence) if code else None
    if sequence is None:
        return dict(is_identity="NO", identity_cycle="NO")
    source = sequence.source
    return dict(
        is_identity="YES", identity_generation="ALWAYS" if code == "a" else "BY DEFAULT",
        identity_start=str(source.start), identity_increment=str(source.increment), identity_cycle=_yes(source.cycle),
        identity_maximum=str(source.maximum), identity_minimum=str(source.minimum),
    )  # fmt: skip


def _domains(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.user_types.values():
        if isinstance(domain := each.declared, Domain):
            yield dict(
                _named(context, "domain", bare_name(each.name), schema_of(each.name))
                | _type_columns(context, pg_type_of(domain.base).oid, type_modifier(domain.base))
                | _type_names(context, pg_type_of(domain.base, keeps_domain=True)),
                domain_default=source_of(domain.default) if domain.default else None, dtd_identifier="1",
            )  # fmt: skip


def _domain_checks(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for type_oid, name, text in group.domain_checks.values():
        domain = group.user_types[type_oid].name
        yield dict(
            _named(context, "constraint", name, schema_of(domain))
            | _named(context, "domain", bare_name(domain), schema_of(domain)),
            check_clause=f"({source_of(text)})", is_deferrable="NO", initially_deferred="NO",
        )  # fmt: skip


def _composites(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.composites.values():
        names = _named(context, "user_defined_type", each.name, each.schema)
        yield dict(names, user_defined_type_category="STRUCTURED", is_instantiable="YES")


def _attributes(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    """Yield the fields of composite types. The `udt` columns name the composite type, not the type of the field."""
    for composite in group.composites.values():
        for each in composite.attributes:
            names = _type_names(context, each.domain or type_names.find_type(each.type_oid))
            declared = each.column.declared
            modifier = type_modifier(declared.base) if isinstance(declared, Domain) else each.modifier
            yield dict(
                _type_columns(context, each.type_oid, modifier)
                | _named(context, "udt", composite.name, composite.schema)
                | {f"attribute_{key}" if key.startswith("udt") else key: value for key, value in names.items()},
                attribute_name=each.column.name, ordinal_position=each.number, is_nullable="YES",
                dtd_identifier=str(each.number), is_derived_reference_attribute="NO",
            )  # fmt: skip


def _element_types(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for relation in _tables_and_views(group):
        for each in relation.attributes:
            if element := (each.domain or type_names.find_type(each.type_oid)).element:
                yield dict(
                    _named(context, "object", relation.name, relation.schema) | _type_names(context, element),
                    object_type="TABLE", collection_type_identifier=str(each.number), dtd_identifier=f"a{each.number}",
                )  # fmt: skip


def _views(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    flags = ("updatable", "insertable_into", "trigger_updatable", "trigger_deletable", "trigger_insertable_into")
    for each in _tables_and_views(group):
        if each.kind == "v":
            row = _table(context, each) | {f"is_{flag}": "NO" for flag in flags}
            yield dict(row, view_definition=view_definition(each), check_option="NONE")


def _view_tables(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for view in group.views:
        for name in view.source.dependencies:
            yield _named(context, "view", view.name, view.schema) | _named(
                context, "table", bare_name(name), schema_of(name)
            )


def _sequences(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.sequences:
        if each.owner is None or not identity_code(each.owner[1].column):
            source = each.source
            yield dict(
                _named(context, "sequence", each.name, each.schema) | _type_columns(context, sequence_type(each)),
                start_value=str(source.start), minimum_value=str(source.minimum), maximum_value=str(source.maximum),
                increment=str(source.increment), cycle_option=_yes(source.cycle),
            )  # fmt: skip


def _routine_names(context: SystemContext, oid: int, name: str, schema: str) -> dict[str, Value]:
    return _named(context, "specific", f"{name}_{oid}", schema) | _named(context, "routine", name, schema)


def _routine(context: SystemContext, result_oid: int, is_immutable: bool, is_strict: bool) -> dict[str, Value]:
    names = _type_names(context, context.objects.type_of(result_oid))
    return dict(
        {f"type_{key}" if key.startswith("udt") else key: value for key, value in names.items()},
        routine_type="FUNCTION", dtd_identifier="0", parameter_style="GENERAL", is_deterministic=_yes(is_immutable),
        sql_data_access="MODIFIES", is_null_call=_yes(is_strict), schema_level_routine="YES", max_dynamic_result_sets=0,
        security_type="INVOKER", as_locator="NO", is_udt_dependent="NO",
    )  # fmt: skip


def _routines(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for oid, own in group.routines.items():
        yield dict(
            _routine_names(context, oid, bare_name(own.name), schema_of(own.name))
            | _routine(context, own.result_oid, own.volatility == "immutable", own.strict),
            routine_body="SQL" if own.language == "sql" else "EXTERNAL", routine_definition=own.body,
            external_language=own.language.upper(),
        )  # fmt: skip
    for oid, each in builtins.functions().items() if group.is_builtin else ():
        yield dict(
            _routine_names(context, oid, each.name, PG_CATALOG)
            | _routine(context, each.result, each.volatility == "i", each.strict),
            routine_body="EXTERNAL", routine_definition=each.name, external_language="INTERNAL",
        )  # fmt: skip


def _parameters(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    modes = {"i": "IN", "v": "IN", "o": "OUT", "t": "OUT", "b": "INOUT"}
    for oid, routine in group.routines.items():
        specific = _named(context, "specific", f"{bare_name(routine.name)}_{oid}", schema_of(routine.name))
        for number, own in enumerate(routine.parameters, 1):
            yield dict(
                specific | _type_names(context, context.objects.type_of(own.type_oid)), ordinal_position=number,
                parameter_mode=modes[own.mode], parameter_name=own.name or None, is_result="NO", as_locator="NO",
                parameter_default=source_of(own.default) if own.default else None, dtd_identifier=str(number),
            )  # fmt: skip
    for oid, each in builtins.functions().items() if group.is_builtin else ():
        for number, type_oid in enumerate(each.arguments, 1):
            yield dict(
                _named(context, "specific", f"{each.name}_{oid}", PG_CATALOG) | _type_columns(context, type_oid),
                ordinal_position=number, parameter_mode="IN", is_result="NO", as_locator="NO",
                dtd_identifier=str(number),
            )  # fmt: skip


# -- Constraints -----------------------------------------------------------------------------------------------------


def _not_null_constraints(context: SystemContext, group: ObjectGroup) -> Iterator[dict[str, Value]]:
    """Yield a CHECK for each NOT NULL column, as the standard has it."""
    for table in group.tables:
        for number, column, _, _ in table.attributes:
            if column.not_null:
                name = f"{context.objects.namespaces[table.schema]}_{table.oid}_{number}_not_null"
                yield dict(
                    _named(context, "constraint", name, table.schema) | _table(context, table), constraint_type="CHECK",
                    check_clause=f"{column.name} IS NOT NULL", is_deferrable="NO", initially_deferred="NO",
                    enforced="YES",
                )  # fmt: skip


def _constraint(context: SystemContext, constraint: Constraint, table: Relation | None = None) -> dict[str, Value]:
    return _named(context, "constraint", constraint.name, constraint.table.schema) | _table(
        context, table or constraint.table
    )


def _standard_constraints(group: ObjectGroup) -> list[Constraint]:
    return [each for each in group.constraints.values() if each.kind in CONSTRAINT_TYPES]


def _constraints(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in _standard_constraints(group):
        yield dict(
            _constraint(context, each), constraint_type=CONSTRAINT_TYPES[each.kind], enforced="YES",
            is_deferrable=_yes(each.kind != "c" and each.source.deferrable),
            initially_deferred=_yes(each.kind != "c" and each.source.initially_deferred),
            nulls_distinct=_yes(not each.source.nulls_not_distinct) if each.kind == "u" else None,
        )  # fmt: skip
    yield from _not_null_constraints(context, group)


def _checks(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.constraints.values():
        if each.kind == "c":
            yield dict(_constraint(context, each), check_clause=check_text(each))
    yield from _domain_checks(context, group)
    yield from _not_null_constraints(context, group)


def _key_columns(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in _standard_constraints(group):
        parent_key = each.index.source.columns if each.kind == "f" and each.index else None
        for offset, number in enumerate(each.columns):
            yield dict(
                _constraint(context, each), column_name=each.table.attributes[number - 1].column.name,
                ordinal_position=offset + 1,
                position_in_unique_constraint=parent_key and parent_key.index(each.parent_columns[offset] - 1) + 1,
            )  # fmt: skip


def _constraint_columns(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in _standard_constraints(group):
        table = each.parent or each.table
        for number in each.parent_columns if each.kind == "f" else constraint_columns(each):
            yield dict(_constraint(context, each, table), column_name=table.attributes[number - 1].column.name)


def _constraint_tables(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    constraints = group.constraints.values()
    return (_constraint(context, each, each.parent) for each in constraints if each.parent or each.kind in "pu")


def _foreign_keys(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.constraints.values():
        if each.kind == "f":
            key, index = each.source, each.index
            is_constraint = index is not None and (index.source.is_primary or index.source.constraint)
            unique = _named(context, "unique_constraint", index.name, index.schema) if index and is_constraint else {}
            yield dict(
                _constraint(context, each) | unique, match_option="FULL" if key.match_full else "NONE",
                update_rule=key.on_update.upper(), delete_rule=key.on_delete.upper(),
            )  # fmt: skip


# -- Privileges ------------------------------------------------------------------------------------------------------


def _grants(context: SystemContext, relation: Relation, privileges: tuple[str, ...]) -> Iterator[dict[str, Value]]:
    """Yield the privileges on a relation. A limited user sees those that it has or has given."""
    roles = context.roles
    record = roles.of_relation(relation)
    can_grant = record.owner != NO_OWNER or context.backend.is_admin
    for each in roles.known(record.items, record.owner):
        name = PRIVILEGE_NAMES[each.letter]
        if roles.access.is_limited:
            is_shown = not roles.access.roles.isdisjoint((each.grantee, each.grantor))
        else:
            is_shown = each.grantee != NO_OWNER or context.backend.can_write or name == "SELECT"
        if is_shown and name in privileges:
            yield dict(
                grantor=roles.name(each.grantor), grantee=roles.name(each.grantee), privilege_type=name,
                is_grantable=_yes(each.is_grantable or (each.grantee == record.owner and can_grant)),
            )  # fmt: skip


def _table_privileges(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for relation in (*group.tables, *group.views):
        for each in _grants(context, relation, TABLE_PRIVILEGES):
            yield dict(each | _table(context, relation), with_hierarchy=_yes(each["privilege_type"] == "SELECT"))


def _column_privileges(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for relation in (*group.tables, *group.views):
        for each in _grants(context, relation, COLUMN_PRIVILEGES):
            for attribute in relation.attributes:
                yield dict(each | _table(context, relation), column_name=attribute.column.name)


def _routine_privileges(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    """Yield the privileges on stored functions, which everyone can call."""
    for oid, each in group.routines.items():
        owner = context.roles.name(context.roles.of_oid(oid, "function").owner)
        names = _routine_names(context, oid, bare_name(each.name), schema_of(each.name))
        for grantee in (owner, "PUBLIC"):
            yield dict(
                names, grantor=owner, grantee=grantee, privilege_type="EXECUTE", is_grantable=_yes(grantee == owner)
            )


def _usage_privileges(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for sequence in group.sequences:
        for each in _grants(context, sequence, ("USAGE",)):
            yield dict(each | _named(context, "object", sequence.name, sequence.schema), object_type="SEQUENCE")


ROW_SOURCES = (
    KeyedSource("schemata", _schemata, Lifetime.USER),
    RowSource("information_schema_catalog_name", _session, Lifetime.USER),
    RowSource("enabled_roles", _enabled_roles, Lifetime.STATEMENT),
    RowSource("applicable_roles", _applicable_roles, Lifetime.STATEMENT),
    KeyedSource("domain_constraints", _domain_checks, Lifetime.USER),
    KeyedSource("user_defined_types", _composites, Lifetime.USER),
    KeyedSource("routine_privileges role_routine_grants", _routine_privileges, Lifetime.USER),
    RowSource("character_sets", _character_sets, Lifetime.USER),
    RowSource("collations", _collations, Lifetime.USER),
    KeyedSource("tables", _tables, Lifetime.USER),
    KeyedSource("columns column_udt_usage", _columns, Lifetime.USER),
    KeyedSource("domains", _domains, Lifetime.USER),
    KeyedSource("attributes", _attributes, Lifetime.USER),
    KeyedSource("element_types", _element_types, Lifetime.USER),
    KeyedSource("views", _views, Lifetime.USER),
    KeyedSource("view_table_usage", _view_tables, Lifetime.USER),
    KeyedSource("sequences", _sequences, Lifetime.USER),
    KeyedSource("routines", _routines, Lifetime.USER),
    KeyedSource("parameters", _parameters, Lifetime.USER),
    KeyedSource("table_constraints", _constraints, Lifetime.USER),
    KeyedSource("check_constraints", _checks, Lifetime.USER),
    KeyedSource("key_column_usage", _key_columns, Lifetime.USER),
    KeyedSource("constraint_column_usage", _constraint_columns, Lifetime.USER),
    KeyedSource("constraint_table_usage", _constraint_tables, Lifetime.USER),
    KeyedSource("referential_constraints", _foreign_keys, Lifetime.USER),
    KeyedSource("table_privileges role_table_grants", _table_privileges, Lifetime.STATEMENT),
    KeyedSource("column_privileges role_column_grants", _column_privileges, Lifetime.STATEMENT),
    KeyedSource("usage_privileges role_usage_grants", _usage_privileges, Lifetime.STATEMENT),
)
