"""The functions that describe objects: their definitions, comments and properties."""

from collections.abc import Callable, Collection
from functools import partial

from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.base.datatypes.text_search.configurations import CONFIGURATIONS
from argosy.sql.base.datatypes.user_types import Domain
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.system.named_oid import NamedOid
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import qualified_name, schema_of
from argosy.sql.base.system.relations import PG_CATALOG, system_relations
from argosy.sql.base.system.signatures import VISIBILITY_KINDS
from argosy.sql.planner.system.listing import Routine
from argosy.sql.system import builtins, type_names
from argosy.sql.system.context import SystemContext
from argosy.sql.system.functions import routines
from argosy.sql.system.functions.lookup import to_alias, type_is_visible, type_name
from argosy.sql.system.objects import Attribute, Relation
from argosy.sql.system.printing import definitions
from argosy.sql.system.printing.expressions import BOOL
from argosy.sql.system.printing.fragments import Style
from argosy.sql.system.rows.relations import PG_CLASS, PG_NAMESPACE, PG_TYPE
from argosy.sql.system.rows.routines import PG_PROC
from argosy.sql.system.rows.tables import find_rows

ALL_WRITES = 28  # the bits of UPDATE, INSERT and DELETE in the result of pg_relation_is_updatable
_RELATION_KINDS = {"r": "table", "v": "view", "S": "sequence", "i": "index", "c": "composite type"}
_INDEX_METHOD_PROPERTIES = ("can_order", "can_unique", "can_multi_col", "can_exclude", "can_include")
_NAMED_CLASSES = builtins.PATTERN_CLASSES | builtins.GIN_CLASSES
_OPERATOR_CLASSES = [*builtins.OPERATOR_CLASSES.values(), *(each[:2] for each in _NAMED_CLASSES.values())]


def find_relation(context: SystemContext, name_or_oid: str | int, kinds: str = "rvSic") -> Relation | None:
    """Return the relation if it is of one of `kinds`, or else None. Raises 42P01 for a name that does not exist."""
    oid = to_alias("regclass", context, name_or_oid) if isinstance(name_or_oid, str) else name_or_oid
    relation = context.objects.relations.get(oid)
    return relation if relation is not None and relation.kind in kinds else None


def require_attribute(relation: Relation, name: str) -> Attribute:
    """Return a column. Raises 42703."""
    attribute = relation.attribute(name)
    if attribute is None:
        raise SqlError("42703", f'column "{name[:63]}" of relation "{relation.name}" does not exist')
    return attribute


def _style(context: SystemContext, pretty: bool) -> Style:
    return Style(
        pretty,
        context.qualifies_names,
        context.backend.text_encoder,
        context.is_dump,
        context.spell,
        context.objects.public_routines,
    )


def _expression(context: SystemContext, handle: str, _: int, pretty: bool = False) -> str | None:
    """Return the text of the expression for which `node_tree` has made a handle."""
    objects, (kind, _space, digits) = context.objects, handle.strip("{}").partition(" ")
    oid = int(digits) if digits.isascii() and digits.isdigit() and len(digits) < 12 else 0
    if kind == "DEFAULT" and oid in objects.defaults:
        return definitions.default_text(*objects.defaults[oid], _style(context, pretty))
    if kind == "CHECK" and oid in objects.domain_checks:
        return f"({definitions.source_of(objects.domain_checks[oid][2])})"
    if (
        kind == "DOMAIN"
        and oid in objects.user_types
        and isinstance(domain := objects.user_types[oid].declared, Domain)
    ):
        return definitions.source_of(domain.default)
    if kind == "CHECK" and oid in objects.constraints and objects.constraints[oid].kind == "c":
        return definitions.check_text(objects.constraints[oid], _style(context, pretty))
    if kind == "ARGUMENTS" and oid in objects.routines:
        return ", ".join(
            definitions.source_of(each.default) for each in objects.routines[oid].parameters if each.default
        )
    if kind == "WHEN" and oid in objects.triggers:
        return definitions.source_of(objects.triggers[oid][1].condition)
    index = objects.relations.get(oid)
    if index is None or index.table is None:
        return None
    if kind == "PREDICATE" and index.source.predicate:
        return definitions.print_expression(index.table, index.source.predicate, _style(context, pretty), BOOL).text
    return ", ".join(
        definitions.print_expression(index.table, each.text, _style(context, pretty)).text
        for each in index.source.expressions
    )


def _constraint(context: SystemContext, oid: int, pretty: bool = False) -> str | None:
    if oid in context.objects.domain_checks:
        return f"CHECK ({definitions.source_of(context.objects.domain_checks[oid][2])})"
    constraint = context.objects.constraints.get(oid)
    return None if constraint is None else definitions.constraint_definition(constraint, _style(context, pretty))


def _index(context: SystemContext, oid: int, column: int = 0, pretty: bool = False) -> str | None:
    index = find_relation(context, oid, "i")
    if index is None:
        return None
    if column == 0:
        return definitions.index_definition(index, _style(context, pretty))
    return dict(enumerate(definitions.index_keys(index, _style(context, pretty)), 1)).get(column, "")


def _view(context: SystemContext, name_or_oid: str | int, _: Value = None) -> str | None:
    view = find_relation(context, name_or_oid, "v")
    return (
        None
        if view is None
        else definitions.view_definition(view, context.objects.public_routines if context.qualifies_names else None)
    )


def _rule(context: SystemContext, oid: int, _: bool = False) -> str | None:
    view = context.objects.rules.get(oid)
    if view is None:
        return None
    target, query = view.text(qualified=True), _view(context, view.oid)
    return f'CREATE RULE "_RETURN" AS\n    ON SELECT TO {target} DO INSTEAD {query}'


def _serial_sequence(context: SystemContext, table: str, column: str) -> str | None:
    relation = context.objects.relations.get(to_alias("regclass", context, table))
    sequence = "" if relation is None else require_attribute(relation, column).column.sequence
    return quote_name(qualified_name(sequence)) if sequence and relation and relation.kind == "r" else None


def _function(describe: Callable[[Routine], str]) -> Callable[[SystemContext, int], str | None]:
    return lambda _, oid: describe(builtins.functions()[oid]) if oid in builtins.functions() else None


def _function_definition(routine: Routine) -> str:
    head = f"CREATE OR REPLACE FUNCTION {PG_CATALOG}.{quote_name(routine.name)}({builtins.argument_list(routine)})"
    body = f"AS $function${routine.name}$function$"
    return f"{head}\n RETURNS {type_names.format_type(routine.result)}\n LANGUAGE internal\n{body}\n"


def _description(context: SystemContext, key: dict[int, int]) -> str | None:
    rows = find_rows(system_relations()[PG_CATALOG, "pg_description"], context, tuple(key), tuple(key.values()), {})
    return rows[0][3] if rows else None


def _object_description(context: SystemContext, oid: int, catalog: str | None = None) -> str | None:
    if catalog is None:
        return _description(context, {0: oid, 2: 0})
    relation = system_relations().get((PG_CATALOG, catalog))
    return None if relation is None else _description(context, {0: oid, 1: relation.oid, 2: 0})


def _builtin_visibility(oids: Callable[[], Collection[int]]) -> Callable[[SystemContext, int], bool | None]:
    return lambda _, oid: True if oid in oids() else None


def _relation_property(compute: Callable[[Relation], Value], context: SystemContext, oid: int, *_: Value) -> Value:
    relation = context.objects.relations.get(oid)
    return None if relation is None else compute(relation)


def _relation_is_visible(context: SystemContext, oid: int) -> Value:
    return _relation_property(context.is_visible, context, oid)


def _column_is_updatable(context: SystemContext, oid: int, number: int, _: bool) -> bool:
    relation = context.objects.relations.get(oid)
    return relation is not None and relation.is_writable and number > 0


def _replica_identity(context: SystemContext, oid: int) -> NamedOid | None:
    table = find_relation(context, oid, "r")
    keys = [each for each in table.indexes if each.source.is_primary] if table else []
    return to_alias("regclass", context, keys[0].oid) if keys else None


def _index_column_property(context: SystemContext, oid: int, column: int, name: str) -> bool | None:
    index = find_relation(context, oid, "i")
    if index is None or not 1 <= column <= len(index.attributes):
        return None
    if column > len(index.source.columns):
        return dict(orderable=False, distance_orderable=False, returnable=True).get(name.lower())
    descending = column - 1 in index.source.descending
    nulls_first = index.source.has_nulls_first(column - 1)
    properties = dict(asc=not descending, desc=descending, nulls_first=nulls_first, nulls_last=not nulls_first)
    constant = dict(orderable=True, distance_orderable=False, returnable=True, search_array=True, search_nulls=True)
    found = (properties | constant).get(name.lower())
    return found and index.source.method != "gin"


def _index_method_property(_: SystemContext, oid: int, name: str) -> bool | None:
    if oid not in builtins.INDEX_METHODS.values() or name.lower() not in _INDEX_METHOD_PROPERTIES:
        return None
    return oid == builtins.BTREE_OID or name.lower() == "can_multi_col"


def _pure(function: Callable[..., Value]) -> Callable[..., Value]:
    return lambda _, *arguments: function(*arguments)


# These describe kinds of objects that Argosy lacks, so no OID has a description.
_OF_MISSING_OBJECTS = (
    "pg_get_partkeydef", "pg_get_partition_constraintdef", "pg_get_statisticsobjdef",
    "pg_get_statisticsobjdef_columns", "pg_get_function_sqlbody", "pg_partition_root", "shobj_description",
    "pg_relation_filepath", "pg_stat_get_numscans", *(f"pg_{each}_is_visible" for each in VISIBILITY_KINDS),
)  # fmt: skip


def _identify_object(context: SystemContext, catalog: int, oid: int, column: int) -> RowValue:
    """Return the kind, schema, name and identity of a relation, type, function or schema that a user has defined."""
    objects = context.objects
    if catalog == PG_CLASS and not column and (relation := objects.relations.get(oid)):
        kind, name, identity = _RELATION_KINDS[relation.kind], relation.name, relation.text(qualified=True)
        return RowValue([kind, quote_name(relation.schema), quote_name(name), identity])
    if catalog == PG_TYPE and (found := objects.row_types.get(oid) or objects.types.get(oid)):
        schema = quote_name(found.schema if isinstance(found, Relation) else type_names.type_schema(found))
        return RowValue(["type", schema, quote_name(found.name), f"{schema}.{quote_name(found.name)}"])
    if catalog == PG_PROC and (routine := objects.routines.get(oid)):
        types = ",".join(type_name(context, each) or "" for each in routine.input_oids)
        identity = f"{quote_name(qualified_name(routine.name))}({types})"
        return RowValue(["function", quote_name(schema_of(routine.name)), None, identity])
    for name in (name for name, each in objects.namespaces.items() if (catalog, each) == (PG_NAMESPACE, oid)):
        return RowValue(["schema", None, quote_name(name), quote_name(name)])
    raise SqlError("0A000", "pg_identify_object knows only relations, schemas, and the types and functions of users")


FUNCTIONS: dict[str, Callable[..., Value]] = {
    "pg_identify_object": _identify_object,
    **dict.fromkeys(_OF_MISSING_OBJECTS, lambda *_: None),
    "format_type": lambda context, oid, modifier: type_name(context, oid, modifier) or type_names.format_type(oid),
    "oidvectortypes": lambda context, oids: ", ".join(type_name(context, each) or "???" for each in oids.items),
    "pg_get_expr": _expression,
    "pg_get_constraintdef": _constraint,
    "pg_get_indexdef": _index,
    "pg_get_viewdef": _view,
    "pg_get_ruledef": _rule,
    "pg_get_serial_sequence": _serial_sequence,
    "pg_get_triggerdef": routines.trigger_definition,
    "pg_get_functiondef": routines.for_stored(routines.definition, _function(_function_definition)),
    "pg_get_function_result": routines.for_stored(
        routines.result, _function(lambda routine: type_names.format_type(routine.result))
    ),
    "pg_get_function_arguments": routines.for_stored(routines.arguments, _function(builtins.argument_list)),
    "pg_get_function_identity_arguments": routines.for_stored(
        partial(routines.arguments, with_defaults=False), _function(builtins.argument_list)
    ),
    "obj_description": _object_description,
    "col_description": lambda context, oid, number: _description(context, {0: oid, 1: PG_CLASS, 2: number}),
    "pg_table_is_visible": _relation_is_visible,
    "pg_type_is_visible": type_is_visible,
    "pg_function_is_visible": routines.for_stored(routines.is_visible, _builtin_visibility(builtins.functions)),
    "pg_operator_is_visible": _builtin_visibility(builtins.operators),
    "pg_collation_is_visible": _builtin_visibility(builtins.COLLATIONS.values),
    "pg_ts_config_is_visible": _builtin_visibility(CONFIGURATIONS.values),
    "pg_opclass_is_visible": _builtin_visibility(lambda: [each[0] for each in _OPERATOR_CLASSES]),
    "pg_opfamily_is_visible": _builtin_visibility(lambda: [each[1] for each in _OPERATOR_CLASSES]),
    "pg_relation_is_publishable": partial(_relation_property, lambda relation: relation.is_writable),
    "pg_relation_filenode": partial(
        _relation_property, lambda relation: None if relation.kind in "vc" else relation.oid
    ),
    "pg_relation_is_updatable": lambda context, oid, _: ALL_WRITES * _column_is_updatable(context, oid, 1, False),
    "pg_column_is_updatable": _column_is_updatable,
    "pg_get_replica_identity_index": _replica_identity,
    "pg_index_column_has_property": _index_column_property,
    "pg_indexam_has_property": _index_method_property,
    "_pg_char_max_length": _pure(type_names.character_length),
    "_pg_char_octet_length": _pure(type_names.octet_length),
    "_pg_numeric_precision": _pure(type_names.numeric_precision),
    "_pg_numeric_precision_radix": _pure(type_names.numeric_radix),
    "_pg_numeric_scale": _pure(type_names.numeric_scale),
    "_pg_datetime_precision": _pure(type_names.datetime_precision),
}
