"""The views of pg_catalog, and its tables about users and databases."""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from argosy.sql.base.arrays import Array
from argosy.sql.base.interval import Interval
from argosy.sql.base.system.named_oid import named_oid
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.system.builtins import DEFAULT_TABLESPACE_OID, UTF8
from argosy.sql.system.context import SystemContext
from argosy.sql.system.functions.lookup import to_alias
from argosy.sql.system.objects import OWNER_OID
from argosy.sql.system.printing.definitions import index_definition, view_definition
from argosy.sql.system.rows.registry import Lifetime, Row, rows_of
from argosy.sql.system.rows.relations import sequence_type
from argosy.sql.system.type_names import format_type

HIDDEN_PASSWORD = "********"  # PostgreSQL shows this for every role, whether or not it has a password.


@rows_of("pg_tables", Lifetime.USER)
def _tables(context: SystemContext) -> Iterator[Row]:
    for each in context.objects.relations.values():
        if each.kind == "r":
            yield dict(
                schemaname=each.schema, tablename=each.name, tableowner=context.backend.user,
                hasindexes=bool(each.indexes), hasrules=False, hastriggers=each.has_triggers, rowsecurity=False,
            )  # fmt: skip


@rows_of("pg_views", Lifetime.USER)
def _views(context: SystemContext) -> Iterator[Row]:
    for each in context.objects.relations.values():
        if each.kind == "v":
            owner = context.backend.user
            yield dict(schemaname=each.schema, viewname=each.name, viewowner=owner, definition=view_definition(each))


@rows_of("pg_indexes")
def _indexes(context: SystemContext) -> Iterator[Row]:
    for table in context.objects.tables:
        for each in table.indexes:
            yield dict(schemaname=PUBLIC, tablename=table.name, indexname=each.name, indexdef=index_definition(each))


@rows_of("pg_sequences", Lifetime.STATEMENT)
def _sequences(context: SystemContext) -> Iterator[Row]:
    for each in context.objects.sequences:
        source, oid = each.source, sequence_type(each)
        yield dict(
            schemaname=PUBLIC, sequencename=each.name, sequenceowner=context.backend.user,
            data_type=named_oid(oid, format_type(oid)), start_value=source.start, min_value=source.minimum,
            max_value=source.maximum, increment_by=source.increment, cycle=source.cycle, cache_size=source.cache,
            last_value=context.last_value(each),
        )  # fmt: skip


# Argosy keeps no statistics of its activity, so the counters in the pg_stat views are NULL.


@rows_of("pg_stat_user_tables pg_stat_all_tables", Lifetime.STATEMENT)
def _table_statistics(context: SystemContext) -> Iterator[Row]:
    for each in context.objects.tables:
        yield dict(relid=each.oid, schemaname=PUBLIC, relname=each.name, n_live_tup=context.size(each).rows)


@rows_of("pg_statio_user_tables pg_statio_all_tables")
def _table_reads(context: SystemContext) -> Iterator[Row]:
    for each in context.objects.tables:
        yield dict(relid=each.oid, schemaname=PUBLIC, relname=each.name)


@rows_of("pg_stat_user_indexes pg_stat_all_indexes pg_statio_user_indexes")
def _index_statistics(context: SystemContext) -> Iterator[Row]:
    for table in context.objects.tables:
        for each in table.indexes:
            yield dict(
                relid=table.oid, indexrelid=each.oid, schemaname=PUBLIC, relname=table.name, indexrelname=each.name
            )


# -- The session -----------------------------------------------------------------------------------------------------


@rows_of("pg_database pg_stat_database", Lifetime.STATEMENT)
def _databases(context: SystemContext) -> Iterator[Row]:
    for name, oid in context.databases.items():
        yield dict(
            oid=oid, datid=oid, datname=name, datdba=OWNER_OID, encoding=UTF8, datlocprovider="c", datallowconn=True,
            datconnlimit=-1, dattablespace=DEFAULT_TABLESPACE_OID, datcollate="C", datctype="C.UTF-8",
        )  # fmt: skip


@rows_of("pg_authid", Lifetime.STATEMENT)
def _authorizations(context: SystemContext) -> Iterator[Row]:
    for oid, each in context.roles.items():
        yield dict(
            oid=oid, rolname=each.name, rolsuper=each.is_admin, rolinherit=True, rolcreaterole=each.is_admin,
            rolcreatedb=each.can_write and each.can_login, rolcanlogin=each.can_login, rolreplication=False,
            rolbypassrls=False, rolconnlimit=-1,
        )  # fmt: skip


@rows_of("pg_roles", Lifetime.STATEMENT)
def _roles(context: SystemContext) -> Iterator[Row]:
    return (dict(each, rolpassword=HIDDEN_PASSWORD) for each in _authorizations(context))


@rows_of("pg_shadow", Lifetime.STATEMENT)
def _logins(context: SystemContext) -> Iterator[Row]:
    for oid, each in context.roles.items():
        if each.can_login:
            yield dict(
                usename=each.name, usesysid=oid, usecreatedb=False, usesuper=each.is_admin, userepl=False,
                usebypassrls=False,
            )  # fmt: skip


@rows_of("pg_user", Lifetime.STATEMENT)
def _users(context: SystemContext) -> Iterator[Row]:
    return (dict(each, passwd=HIDDEN_PASSWORD) for each in _logins(context))


@rows_of("pg_stat_activity", Lifetime.STATEMENT)
def _activity(context: SystemContext) -> Iterator[Row]:
    backend = context.backend
    yield dict(
        datid=context.database_oid, datname=backend.database, pid=backend.process_id, usesysid=OWNER_OID,
        usename=backend.user, application_name=context.setting("application_name"), state="active",
        backend_type="client backend",
    )  # fmt: skip


@rows_of("pg_settings", Lifetime.STATEMENT)
def _settings(context: SystemContext) -> Iterator[Row]:
    for each in context.backend.settings():
        default = each["reset_val"]
        kind = "bool" if default in ("on", "off") else "integer" if default.removeprefix("-").isdigit() else "string"
        source = "default" if each["setting"] == default else "session"
        yield dict(context="user", vartype=kind, source=source, boot_val=default, pending_restart=False) | dict(each)


@rows_of("pg_prepared_statements", Lifetime.STATEMENT)
def _prepared_statements(context: SystemContext) -> Iterator[Row]:
    for each in context.backend.prepared():
        lists = (name for name in ("parameter_types", "result_types") if each.get(name) is not None)
        yield {**each, **{name: Array(to_alias("regtype", context, oid) for oid in each[name]) for name in lists}}


@rows_of("pg_cursors", Lifetime.STATEMENT)
def _cursors(context: SystemContext) -> Iterable[Row]:
    return context.backend.cursors()


@rows_of("pg_timezone_names", Lifetime.STATEMENT)
def _time_zones(context: SystemContext) -> Iterator[Row]:
    from zoneinfo import ZoneInfo, available_timezones

    now = datetime.fromtimestamp(context.now(), UTC)
    for name in sorted(available_timezones()):
        local = now.astimezone(ZoneInfo(name))
        offset = (local.replace(tzinfo=UTC) - now).total_seconds()
        yield dict(
            name=name, abbrev=local.tzname(), utc_offset=Interval(0, 0, int(offset * 1e6)), is_dst=bool(local.dst())
        )
