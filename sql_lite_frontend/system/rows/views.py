"""The views of pg_catalog, and its tables about users and databases."""

from collections.abc import Iterable, Iterator
from datetime import UTC
lazy from zoneinfo import available_timezones

from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base.arrays import Array
from argosy.sql.base.interval import Interval
from argosy.sql.base.system.named_oid import named_oid
from argosy.sql.base.zone_files import load_zone
from argosy.sql.storage.key_encoding import table_prefix
from argosy.sql.system.builtins import DEFAULT_TABLESPACE_OID, UTF8
from argosy.sql.system.context import SystemContext
from argosy.sql.system.functions.lookup import to_alias
from argosy.sql.system.groups import ObjectGroup
from argosy.sql.system.objects import DATABASE_OID, Relation
from argosy.sql.system.printing.definitions import index_definition, view_definition
from argosy.sql.system.rows.registry import KeyedSource, Lifetime, Row, RowSource
from argosy.sql.system.rows.relations import sequence_type
from argosy.sql.system.type_names import format_type
from argosy.txn.access.privileges import DATABASE, Record

__dir__ = hide_date_classes(globals())


def _owner(context: SystemContext, relation: Relation) -> str:
    return context.roles.name(context.roles.of_relation(relation).owner)


def _tables(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.relations.values():
        if each.kind == "r":
            yield dict(
                schemaname=each.schema, tablename=each.name, tableowner=_owner(context, each),
                hasindexes=bool(each.indexes), hasrules=False, hastriggers=each.has_triggers,
                rowsecurity=each.has_row_security,
            )  # fmt: skip


def _views(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.relations.values():
        if each.kind == "v":
            owner = _owner(context, each)
            yield dict(schemaname=each.schema, viewname=each.name, viewowner=owner, definition=view_definition(each))


def _indexes(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for table in group.tables:
        for each in table.indexes:
            yield dict(
                schemaname=table.schema, tablename=table.name, indexname=each.name, indexdef=index_definition(each)
            )


def _sequences(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.sequences:
        source, oid = each.source, sequence_type(each)
        yield dict(
            schemaname=each.schema, sequencename=each.name, sequenceowner=_owner(context, each),
            data_type=named_oid(oid, format_type(oid)), start_value=source.start, min_value=source.minimum,
            max_value=source.maximum, increment_by=source.increment, cycle=source.cycle, cache_size=source.cache,
            last_value=context.last_value(each),
        )  # fmt: skip


# Argosy keeps no statistics of the use of tables and indexes, so the counters in these views are NULL.


def _table_statistics(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.tables:
        yield dict(relid=each.oid, schemaname=each.schema, relname=each.name, n_live_tup=context.size(each).rows)


def _table_reads(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.tables:
        yield dict(relid=each.oid, schemaname=each.schema, relname=each.name)


def _sequence_reads(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.sequences:
        yield dict(relid=each.oid, schemaname=each.schema, relname=each.name)


def _index_statistics(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for table in group.tables:
        for each in table.indexes:
            yield dict(
                relid=table.oid,
                indexrelid=each.oid,
                schemaname=table.schema,
                relname=table.name,
                indexrelname=each.name,
            )


# -- The session -----------------------------------------------------------------------------------------------------


def _databases(context: SystemContext) -> Iterator[Row]:
    for name, oid in context.databases.items():
        record = context.database_record(name) or Record(DATABASE, "database", name)
        yield dict(
            oid=oid, datname=name, encoding=UTF8, datlocprovider="c", datallowconn=True,
            datconnlimit=-1, dattablespace=DEFAULT_TABLESPACE_OID, datcollate="C",
            datctype=context.character_type(name), datdba=context.roles.owner(record), datacl=context.roles.acl(record),
        )  # fmt: skip


def _locks(context: SystemContext) -> Iterator[Row]:
    oids = {table_prefix(each.source.storage_id): each.oid for each in context.objects.tables}
    for each in context.locks():
        mode = each.mode.title().replace(" ", "") + "Lock"
        row: Row = dict(
            locktype=each.kind, pid=each.process_id or None, mode=mode, granted=each.is_granted, fastpath=False
        )
        if each.numbers:
            halves = divmod(each.numbers[0], 1 << 32) if len(each.numbers) == 1 else each.numbers[:2]
            classid, objid = (half % (1 << 32) for half in halves)
            database = DATABASE_OID + each.database_id
            yield dict(row, database=database, classid=classid, objid=objid, objsubid=len(each.numbers))
        else:  # The tables of other databases are unknown here.
            relation = oids.get(each.storage)
            yield dict(row, database=relation and context.database_oid, relation=relation)


def _settings(context: SystemContext) -> Iterable[Row]:
    return context.backend.settings()


def _prepared_statements(context: SystemContext) -> Iterator[Row]:
    for each in context.backend.prepared():
        lists = (name for name in ("parameter_types", "result_types") if each.get(name) is not None)
        yield {**each, **{name: Array(to_alias("regtype", context, oid) for oid in each[name]) for name in lists}}


def _cursors(context: SystemContext) -> Iterable[Row]:
    return context.backend.cursors()


def _time_zones(context: SystemContext) -> Iterator[Row]:
    now = datetime.fromtimestamp(context.now(), UTC)
    for name in sorted(available_timezones()):
        local = now.astimezone(load_zone(name))
        offset = (local.replace(tzinfo=UTC) - now).total_seconds()
        yield dict(
            name=name, abbrev=local.tzname(), utc_offset=Interval(0, 0, int(offset * 1e6)), is_dst=bool(local.dst())
        )


ROW_SOURCES = (
    KeyedSource("pg_tables", _tables, Lifetime.USER),
    KeyedSource("pg_views", _views, Lifetime.USER),
    KeyedSource("pg_indexes", _indexes),
    KeyedSource("pg_sequences", _sequences, Lifetime.STATEMENT),
    KeyedSource("pg_stat_user_tables pg_stat_all_tables", _table_statistics, Lifetime.STATEMENT),
    KeyedSource("pg_statio_user_tables pg_statio_all_tables", _table_reads),
    KeyedSource(
        "pg_stat_user_indexes pg_stat_all_indexes pg_statio_user_indexes pg_statio_all_indexes", _index_statistics
    ),
    KeyedSource("pg_statio_all_sequences", _sequence_reads),
    RowSource("pg_database", _databases, Lifetime.STATEMENT),
    RowSource("pg_locks", _locks, Lifetime.STATEMENT),
    RowSource("pg_settings", _settings, Lifetime.STATEMENT),
    RowSource("pg_prepared_statements", _prepared_statements, Lifetime.STATEMENT),
    RowSource("pg_cursors", _cursors, Lifetime.STATEMENT),
    RowSource("pg_timezone_names", _time_zones, Lifetime.STATEMENT),
)
