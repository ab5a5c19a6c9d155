"""The tables of pg_catalog that describe the engine: its types, functions, operators and access methods."""

from collections.abc import Iterator
from functools import cache

from argosy.sql.base.arrays import vector
from argosy.sql.base.datatypes.pg_types import PG_TYPES, PgType, pg_type_of, type_modifier
from argosy.sql.base.datatypes.text_search.configurations import CONFIGURATIONS
from argosy.sql.base.datatypes.user_types import Domain
from argosy.sql.base.system.named_oid import NamedOid, named_oid
from argosy.sql.base.system.relations import PG_CATALOG
from argosy.sql.planner.system.listing import builtin_casts
from argosy.sql.system import builtins
from argosy.sql.system.context import SystemContext
from argosy.sql.system.groups import ObjectGroup
from argosy.sql.system.objects import NAMESPACES, OWNER_OID
from argosy.sql.system.printing.definitions import source_of
from argosy.sql.system.rows import routines
from argosy.sql.system.rows.registry import KeyedSource, Lifetime, Row, RowSource
from argosy.sql.system.rows.relations import node_tree
from argosy.sql.system.type_names import OIDS, type_schema

NAMESPACE = NAMESPACES[PG_CATALOG]
FIRST_CAST_OID = 10_100


def _function(name: str) -> NamedOid:
    return named_oid(builtins.oids_by_name()[name][0], name)


def _types(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    if group.is_builtin:
        yield from _builtin_types()
    for each in group.types.values():
        if each.oid not in group.row_types:
            namespace = context.objects.namespaces[type_schema(each)]
            owner = context.roles.owner(context.roles.of_oid((each.element or each).oid, "type"))
            yield {**_type_row(each), "typowner": owner, "typnamespace": namespace, **_user_type_fields(each)}
    types = group.types
    for oid, relation in group.row_types.items():
        yield dict(
            _record_type(), oid=oid, typname=relation.name, typtype="c",
            typowner=context.roles.owner(context.roles.of_relation(relation)),
            typnamespace=context.objects.namespaces[relation.schema],
            typcategory="C", typrelid=relation.oid, typarray=types[oid].array_oid if oid in types else 0,
        )  # fmt: skip


def _user_type_fields(kind: PgType) -> Row:
    domain = kind.declared
    if kind.element is None and kind.category == "C" and not isinstance(domain, Domain):
        return dict(typtype="c", typrelid=kind.oid)
    if not isinstance(domain, Domain):
        return {}
    base, collation = pg_type_of(domain.base, keeps_domain=True), pg_type_of(domain.base).collation
    if kind.element is not None:
        return dict(typcollation=collation)
    default = dict(typdefault=source_of(domain.default), typdefaultbin=node_tree("DOMAIN", kind.oid))
    return dict(
        default if domain.default else {}, typtype="d", typbasetype=base.oid, typnotnull=domain.not_null,
        typtypmod=type_modifier(domain.base), typndims=int(base.element is not None), typcollation=collation,
    )  # fmt: skip


@cache
def _builtin_types() -> list[Row]:
    return list(map(_type_row, PG_TYPES))


@cache
def _record_type() -> Row:
    return next(each for each in _builtin_types() if each["typname"] == "record")


def _type_row(kind: PgType) -> Row:
    names = ("typinput", "typoutput", "typreceive", "typsend")
    return dict(
        zip(names, map(_function, builtins.type_functions(kind)), strict=True),
        oid=kind.oid, typname=kind.name, typnamespace=NAMESPACE, typowner=OWNER_OID, typlen=kind.length,
        typbyval=kind.by_value, typtype=kind.kind, typcategory=kind.category, typispreferred=kind.preferred,
        typisdefined=True, typdelim=";" if (kind.element or kind).name == "box" else ",",
        typsubscript=_function("array_subscript_handler") if kind.element else named_oid(0, None),
        typelem=kind.element.oid if kind.element else 0, typarray=kind.array_oid, typalign=kind.alignment,
        typstorage=kind.storage, typtypmod=-1, typcollation=kind.collation,
    )  # fmt: skip


def _functions(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    yield from routines.functions(context, group)
    for oid, each in builtins.functions().items() if group.is_builtin else ():
        yield dict(
            oid=oid, proname=each.name, pronamespace=NAMESPACE, proowner=OWNER_OID, procost=1.0, prokind=each.kind,
            prolang=builtins.LANGUAGES["internal"], proisstrict=each.strict, provolatile=each.volatility,
            proparallel="s", pronargs=len(each.arguments), prorettype=each.result, proargtypes=vector(each.arguments),
            prosrc=each.name,
        )  # fmt: skip


def _operators(_: SystemContext) -> Iterator[Row]:
    for oid, each in builtins.operators().items():
        left, right = (0, *each.arguments)[-2:]
        yield dict(
            oid=oid, oprname=each.name, oprnamespace=NAMESPACE, oprowner=OWNER_OID, oprkind="b" if left else "l",
            oprleft=left, oprright=right, oprresult=each.result,
        )  # fmt: skip


def _casts(_: SystemContext) -> Iterator[Row]:
    for oid, (source, target, context) in enumerate(builtin_casts(), FIRST_CAST_OID):
        yield dict(oid=oid, castsource=source, casttarget=target, castcontext=context, castmethod="i")


def _access_methods(_: SystemContext) -> Iterator[Row]:
    yield dict(oid=builtins.HEAP_OID, amname="heap", amhandler=_function("heap_tableam_handler"), amtype="t")
    yield dict(oid=builtins.BTREE_OID, amname="btree", amhandler=_function("bthandler"), amtype="i")
    yield from (dict(oid=oid, amname=name, amtype="i") for name, oid in builtins.INDEX_METHODS.items() if name)


def _operator_classes(_: SystemContext) -> Iterator[Row]:
    for name, (oid, family) in builtins.OPERATOR_CLASSES.items():
        yield dict(
            oid=oid, opcmethod=builtins.BTREE_OID, opcname=f"{name.removeprefix('any')}_ops", opcnamespace=NAMESPACE,
            opcowner=OWNER_OID, opcfamily=family, opcintype=OIDS[name], opcdefault=True,
        )  # fmt: skip
    for name, (oid, family, kind) in (builtins.PATTERN_CLASSES | builtins.GIN_CLASSES).items():
        method = builtins.INDEX_METHODS["gin" * (name in builtins.GIN_CLASSES)]
        yield dict(
            oid=oid, opcmethod=method, opcname=name, opcnamespace=NAMESPACE, opcowner=OWNER_OID,
            opcfamily=family, opcintype=OIDS[kind], opcdefault=name == f"{kind.removeprefix('any')}_ops",
        )  # fmt: skip


def _operator_families(_: SystemContext) -> Iterator[Row]:
    names = {family: name.removeprefix("any") for name, (_, family) in builtins.OPERATOR_CLASSES.items()}
    names |= {2095: "text_pattern", 2097: "bpchar_pattern"}
    for oid, name in (names | {434: "datetime", 1970: "float", 1974: "network", 1976: "integer"}).items():
        yield dict(
            oid=oid, opfmethod=builtins.BTREE_OID, opfname=f"{name}_ops", opfnamespace=NAMESPACE, opfowner=OWNER_OID
        )
    for name, (_oid, oid, _kind) in builtins.GIN_CLASSES.items():
        gin = builtins.INDEX_METHODS["gin"]
        yield dict(oid=oid, opfmethod=gin, opfname=name, opfnamespace=NAMESPACE, opfowner=OWNER_OID)


def _collations(_: SystemContext) -> Iterator[Row]:
    for name, oid in builtins.COLLATIONS.items():
        provider = {"default": "d", "ucs_basic": "b"}.get(name, "c")
        locale = name if provider == "c" else None
        yield dict(
            oid=oid, collname=name, collnamespace=NAMESPACE, collowner=OWNER_OID, collprovider=provider,
            collisdeterministic=True, collencoding=builtins.UTF8 if provider == "b" else -1, collcollate=locale,
            collctype=locale, colllocale="C" if provider == "b" else None,
        )  # fmt: skip


def _languages(_: SystemContext) -> Iterator[Row]:
    for name, oid in builtins.LANGUAGES.items():
        yield dict(
            oid=oid, lanname=name, lanowner=OWNER_OID, lanpltrusted=name.endswith("sql"), lanispl=name == "plpgsql"
        )


def _text_search_configurations(_: SystemContext) -> Iterator[Row]:
    for name, oid in CONFIGURATIONS.items():
        yield dict(oid=oid, cfgname=name, cfgnamespace=NAMESPACE, cfgowner=OWNER_OID)


def _tablespaces(_: SystemContext) -> Iterator[Row]:
    for name, oid in builtins.TABLESPACES.items():
        yield dict(oid=oid, spcname=name, spcowner=OWNER_OID)


ROW_SOURCES = (
    KeyedSource("pg_type", _types, Lifetime.ROLES),
    KeyedSource("pg_proc", _functions, Lifetime.ROLES),
    RowSource("pg_operator", _operators),
    RowSource("pg_cast", _casts),
    RowSource("pg_am", _access_methods),
    RowSource("pg_opclass", _operator_classes),
    RowSource("pg_opfamily", _operator_families),
    RowSource("pg_collation", _collations),
    RowSource("pg_language", _languages),
    RowSource("pg_tablespace", _tablespaces),
    RowSource("pg_ts_config", _text_search_configurations),
)
