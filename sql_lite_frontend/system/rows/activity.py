"""The views of the cluster's sessions and of the statistics of their statements."""

from collections import Counter
from collections.abc import Iterator
from decimal import Decimal
from math import inf, sqrt

from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base.temporal import epoch_to_timestamptz
from argosy.sql.storage.databases import DEFAULT_NAMES
from argosy.sql.system.context import SystemContext
from argosy.sql.system.objects import DATABASE_OID, FIRST_ROLE_OID
from argosy.sql.system.rows.registry import Lifetime, Row, RowSource
from argosy.txn.activity.messages import SessionInfo

__dir__ = hide_date_classes(globals())

HIDDEN_QUERY = "<insufficient privilege>"


def _time(seconds: float | None) -> datetime | None:
    return epoch_to_timestamptz(seconds) if seconds else None


def _role_oid(context: SystemContext, user: int) -> int:
    return context.roles.own_oid if user == context.backend.user_number else FIRST_ROLE_OID + user


def _database_name(context: SystemContext, session: SessionInfo) -> str:
    """Return the name that pg_database shows. The default database has several."""
    if session.database_id == context.backend.database_id:
        return context.backend.database
    return session.database if session.database_id else DEFAULT_NAMES[0]


def _sessions(context: SystemContext) -> Iterator[Row]:
    backend, sessions = context.backend, context.sessions()
    for each in sessions.values():
        waits = each.process_id != backend.process_id  # This session was only waiting for the list.
        yield dict(
            datid=DATABASE_OID + each.database_id, datname=_database_name(context, each), pid=each.process_id,
            usesysid=_role_oid(context, each.user), usename=each.user_name, application_name=each.application,
            client_addr=each.client_host or None, client_port=each.client_port or None,
            backend_start=_time(each.started_at), xact_start=_time(each.transaction_started_at),
            query_start=_time(each.query_started_at), state_change=_time(each.state_changed_at),
            wait_event_type=(waits and each.wait_type) or None, wait_event=(waits and each.wait_event) or None,
            state=each.state, query_id=each.query_id or None, query=each.query, backend_type="client backend",
        )  # fmt: skip
    if backend.process_id not in sessions:
        yield dict(
            datid=context.database_oid, datname=backend.database, pid=backend.process_id,
            usesysid=context.roles.own_oid,
            usename=backend.user, application_name=context.setting("application_name"), state="active",
            backend_type="client backend",
        )  # fmt: skip


def _databases(context: SystemContext) -> Iterator[Row]:
    counts = Counter(each["datid"] for each in _sessions(context))
    return (dict(datid=oid, datname=name, numbackends=counts[oid]) for name, oid in context.databases.items())


def _gssapi(context: SystemContext) -> Iterator[Row]:
    for each in _sessions(context):
        yield dict(pid=each["pid"], gss_authenticated=False, encrypted=False, credentials_delegated=False)


def _statements(context: SystemContext) -> Iterator[Row]:
    for each in context.statements().statements:
        mean = each.seconds / each.calls
        deviation = sqrt(max(each.squares / each.calls - mean * mean, 0.0))
        yield dict(
            userid=_role_oid(context, each.user), dbid=DATABASE_OID + each.database_id, toplevel=True,
            queryid=each.query_id or None, query=each.query if each.query_id else HIDDEN_QUERY, calls=each.calls,
            total_exec_time=each.seconds * 1e3, min_exec_time=0.0 if each.shortest == inf else each.shortest * 1e3,
            max_exec_time=each.longest * 1e3, mean_exec_time=mean * 1e3, stddev_exec_time=deviation * 1e3,
            rows=each.rows, wal_bytes=Decimal(0), stats_since=_time(each.counted_since),
            minmax_stats_since=_time(each.extremes_since), range_requests=each.requests, retries=each.retries,
        )  # fmt: skip


def _statements_info(context: SystemContext) -> Iterator[Row]:
    statements = context.statements()
    yield dict(dealloc=statements.evictions, stats_reset=_time(statements.reset_at))


ROW_SOURCES = (
    RowSource("pg_stat_activity", _sessions, Lifetime.STATEMENT),
    RowSource("pg_stat_database", _databases, Lifetime.STATEMENT),
    RowSource("pg_stat_gssapi", _gssapi, Lifetime.STATEMENT),
    RowSource("pg_stat_statements", _statements, Lifetime.STATEMENT),
    RowSource("pg_stat_statements_info", _statements_info, Lifetime.STATEMENT),
)
