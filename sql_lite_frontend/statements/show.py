"""The SHOW statements. Nodes and ranges are shown as last reported to the placement driver."""

from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.descriptor import format_replicas
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, SQL_SPACE
from argosy.ranges.placement.protocol.admin import (
    ListNodes,
    NodeStatus,
    RangeStatus,
)
from argosy.ranges.placement.scheduler.health import format_node_state, planes_of
from argosy.ranges.routing.router import Router
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError, shown
from argosy.sql.base.rows import Row, Rows
from argosy.sql.base.system.qualified import schema_of
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.statements.reflection.definitions import object_statements
from argosy.sql.statements.reflection.documents import catalog_row
from argosy.sql.statements.reflection.objects import Catalog, read_catalog
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.key_encoding import prefix_end, table_prefix
from argosy.sql.storage.key_notation import SqlNotation
from argosy.sql.storage.key_owners import find_owners
from argosy.txn.client.admin import ranges_between
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Unavailable

REQUEST_TIMEOUT_SECONDS = 10.0  # per request to the placement driver

TEXT, NUMBER = TypeInfo(Type.TEXT, False), TypeInfo(Type.INTEGER, False)
SHOW_COLUMNS: dict[str, dict[str, TypeInfo]] = {
    "tables": {"table": TEXT},
    "views": {"view": TEXT},
    "sequences": {"sequence": TEXT},
    "catalog": {"kind": TEXT, "name": TEXT, "description": TEXT},
    "create table": {"table": TEXT, "statement": TEXT},
    "nodes": {
        "node": NUMBER,
        "address": TEXT,
        "state": TEXT,
        "silent_ms": NUMBER,
        "replicas": NUMBER,
        "leads": NUMBER,
        "labels": TEXT,
        "placement_driver": TEXT,
        "range_replicas": NUMBER,
        "range_leaders": NUMBER,
    },
    "ranges": {
        "range": NUMBER,
        "starts": TEXT,
        "ends": TEXT,
        "replicas": TEXT,
        "leader": TypeInfo(Type.INTEGER),
        "bytes": NUMBER,
        "load": NUMBER,
    },
}


def execute_show(statement: ast.Show, router: Router, schema: Schema, transaction: KvTransaction) -> Coro[Rows]:
    """Return the rows of a SHOW statement.

    Raises 42P01 for an unknown table, and Unavailable if the placement driver does not respond.
    """
    if statement.subject == "nodes":
        reply = yield from _request(router, ListNodes())
        return list(map(_node_row, reply.nodes))
    if statement.subject != "ranges":
        return _catalog_rows(statement, (yield from read_catalog(transaction)))
    table = None
    if statement.table is not None:
        table = yield from schema.table(transaction, statement.table.name)
        if table is None:
            message = f"table {statement.table.name} does not exist"
            raise SqlError("42P01", message, statement.table.location, UNKNOWN_TABLE_HINT)
    start, end = MIN_KEY, MAX_KEY
    if table is not None:
        start, end = SQL_SPACE + table_prefix(table.storage_id), SQL_SPACE + prefix_end(table_prefix(table.storage_id))
    ranges = yield from ranges_between(transaction.database, start, end)
    bounds = [key for each in ranges for key in (each.descriptor.start, each.descriptor.end)]
    notation = SqlNotation((yield from find_owners(router, bounds)))
    return [_range_row(each, notation) for each in ranges]


def _catalog_rows(statement: ast.Show, catalog: Catalog) -> Rows:
    named = statement.table
    if statement.subject == "catalog":
        # The drivers that list the catalog know only `public`.
        names = (each for each in catalog.names if (each == named.name if named else schema_of(each) == PUBLIC))
        return [catalog_row(each, catalog) for each in names]
    if named is None:
        return [(shown(each),) for each in getattr(catalog, statement.subject)]
    if catalog.find(named.name) is None:
        raise SqlError("42P01", f"table {named.name} does not exist", named.location, UNKNOWN_TABLE_HINT)
    return [(shown(named.name), each) for each in object_statements(named.name, catalog)]


def _request(router: Router, message: object) -> Coro[Any]:
    reply = yield from router.call_pd(message, REQUEST_TIMEOUT_SECONDS)
    if reply is None or isinstance(reply, Refused):
        raise Unavailable("the placement driver did not respond; check that a majority of its nodes are running")
    return reply


def _node_row(node: NodeStatus) -> Row:
    labels = " ".join(f"{name}={value}" for name, value in node.labels)
    return (
        node.node,
        node.address,
        format_node_state(node),
        node.silent_milliseconds,
        node.replicas,
        node.leaders,
        labels,
        *planes_of(node),
    )


def _range_row(status: RangeStatus, notation: SqlNotation) -> Row:
    descriptor = status.descriptor
    start, end = notation.format(descriptor.start), notation.format(descriptor.end)
    return descriptor.group_id, start, end, format_replicas(descriptor), status.leader or None, status.size, status.load
