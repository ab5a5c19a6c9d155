"""The rows that describe stored functions and triggers."""

from collections.abc import Iterator

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.pg_types import TYPES_BY_OID
from argosy.sql.base.lexical import quote_text
from argosy.sql.base.rows import Value
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.system.relations import PG_CATALOG, system_relations
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.system import builtins
from argosy.sql.system.catalog import CatalogObjects
from argosy.sql.system.context import SystemContext
from argosy.sql.system.groups import ObjectGroup
from argosy.sql.system.printing.definitions import source_of
from argosy.sql.system.rows.registry import KeyedSource, Lifetime, Row

PG_PROC, PG_TRIGGER, _CLASS, _TYPE, _NAMESPACE, _REWRITE, _ATTRDEF = (
    system_relations()[PG_CATALOG, f"pg_{each}"].oid
    for each in ("proc", "trigger", "class", "type", "namespace", "rewrite", "attrdef")
)
_EVENT_BITS = {"INSERT": 4, "DELETE": 8, "UPDATE": 16, "TRUNCATE": 32}


def _vector(items: tuple[int, ...]) -> Array:
    return Array(items, ((0, len(items)),))


def functions(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    """Yield the rows of pg_proc."""
    for oid, each in group.routines.items():
        own, is_plain = each.parameters, all(one.mode == "i" for one in each.parameters)
        variadic = next((context.objects.type_of(one.type_oid).element for one in own if one.mode == "v"), None)
        yield dict(
            oid=oid, proname=bare_name(each.name), pronamespace=context.objects.namespace_oid(each.name),
            proowner=context.roles.owner(context.roles.of_oid(oid, "function")),
            prolang=builtins.LANGUAGES[each.language], procost=100.0, prokind="f",
            prorows=1000.0 * each.returns_set, proisstrict=each.strict, proretset=each.returns_set, proparallel="u",
            provolatile=each.volatility[0], pronargs=len(each.input_oids), prorettype=each.result_oid,
            pronargdefaults=sum(bool(one.default) for one in own), provariadic=variadic.oid if variadic else 0,
            proargtypes=_vector(each.input_oids), prosrc=each.body,
            proargdefaults=f"{{ARGUMENTS {oid}}}" if any(one.default for one in own) else None,
            proallargtypes=None if is_plain else Array(one.type_oid for one in own),
            proargmodes=None if is_plain else Array(one.mode for one in own),
            proargnames=Array(one.name for one in own) if any(one.name for one in own) else None,
            proconfig=Array(map("=".join, each.settings)) if each.settings else None,
        )  # fmt: skip


def _triggers(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for oid, (table, each) in group.triggers.items():
        yield dict(
            oid=oid, tgrelid=table.oid, tgname=each.name, tgfoid=FIRST_OBJECT_OID + each.routine_id,
            tgtype=each.for_each_row + 2 * each.is_before + sum(map(_EVENT_BITS.__getitem__, each.events)),
            tgenabled=each.firing, tgnargs=len(each.arguments), tgqual=f"{{WHEN {oid}}}" if each.condition else None,
            tgattr=_vector(tuple(at + 1 for at in table.source.positions_of(each.column_ids))),
            tgargs="".join(f"{one}\0" for one in each.arguments).encode(),
        )  # fmt: skip


def _standard_triggers(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    database, counts = context.backend.database, dict[object, int]()
    for table, each in group.triggers.values():
        function, arguments = quote_name(context.objects.routine_of(each).name), map(quote_text, each.arguments)
        statement = f"EXECUTE FUNCTION {function}({', '.join(arguments)})"
        for event in (one for one in each.events if one != "TRUNCATE"):
            key = table.oid, event, each.is_before, each.for_each_row
            counts[key] = counts.get(key, 0) + 1
            yield dict(
                trigger_catalog=database, trigger_schema=table.schema, trigger_name=each.name, event_manipulation=event,
                event_object_catalog=database, event_object_schema=table.schema, event_object_table=table.name,
                action_order=counts[key], action_condition=source_of(each.condition) or None,
                action_statement=statement, action_orientation="ROW" if each.for_each_row else "STATEMENT",
                action_timing="BEFORE" if each.is_before else "AFTER",
            )  # fmt: skip


def _triggered_columns(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    database = context.backend.database
    for table, each in group.triggers.values():
        for position in table.source.positions_of(each.column_ids):
            yield dict(
                trigger_catalog=database, trigger_schema=table.schema, trigger_name=each.name,
                event_object_catalog=database, event_object_schema=table.schema, event_object_table=table.name,
                event_object_column=table.source.columns[position].name,
            )  # fmt: skip


def descriptions(group: ObjectGroup) -> Iterator[Row]:
    """Yield the rows of pg_description."""
    comments = [(oid, PG_PROC, each.comment) for oid, each in group.routines.items()]
    comments += [(oid, PG_TRIGGER, each.comment) for oid, (_, each) in group.triggers.items()]
    return (dict(objoid=oid, classoid=kind, description=text) for oid, kind, text in comments if text)


def dependencies(objects: CatalogObjects, group: ObjectGroup) -> Iterator[tuple[Value, ...]]:
    """Yield the rows of pg_depend, by which pg_dump orders its output."""
    for oid, each in group.routines.items():
        yield PG_PROC, oid, _NAMESPACE, objects.namespace_oid(each.name), 0, "n"
        for used in dict.fromkeys((each.result_oid, *(one.type_oid for one in each.parameters))):
            if used not in TYPES_BY_OID:
                yield PG_PROC, oid, _TYPE, used, 0, "n"
    for oid, (table, trigger) in group.triggers.items():
        yield PG_TRIGGER, oid, _CLASS, table.oid, 0, "a"
        yield PG_TRIGGER, oid, PG_PROC, FIRST_OBJECT_OID + trigger.routine_id, 0, "n"
    if not objects.routines:
        return
    trees: list[tuple[int, int, object]] = [
        (_REWRITE, oid, parse_view_query(each.source.text)) for oid, each in group.rules.items()
    ]
    texts = ((oid, each.column.default_text) for oid, (_, each) in group.defaults.items())
    for kind, user, tree in trees + [(_ATTRDEF, oid, parse_stored_expression(text)) for oid, text in texts if text]:
        called = {each.name for each in find_nodes(tree, ast.Call)}
        yield from ((kind, user, PG_PROC, oid, 0, "n") for oid, each in objects.routines.items() if each.name in called)


ROW_SOURCES = (
    KeyedSource("pg_trigger", _triggers),
    KeyedSource("triggers", _standard_triggers, Lifetime.USER),
    KeyedSource("triggered_update_columns", _triggered_columns, Lifetime.USER),
)
