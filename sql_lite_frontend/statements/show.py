"""SHOW: what there is, as rows: tables, the nodes of the cluster, its ranges.

Owns the columns, and how keys look to a person. Nodes and ranges are as group 0 last heard of them.
Read next: sql_lite_frontend/storage/catalog.py.
"""

from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.descriptor import format_replicas
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, SQL_SPACE, format_range_key
from argosy.ranges.placement.protocol.admin import ListNodes, ListRanges, NodeStatus, RangeStatus
from argosy.ranges.placement.scheduler.health import format_node_state
from argosy.ranges.routing.router import Router
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.storage.catalog import Schema, Table, all_tables
from argosy.sql.storage.key_encoding import index_prefix, prefix_end, table_prefix
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Unavailable

REQUEST_TIMEOUT_SECONDS = 10.0  # for one answer of group 0
RANGES_PAGE_SIZE = 256

TEXT, NUMBER = TypeInfo(Type.TEXT, False), TypeInfo(Type.INTEGER, False)
SHOW_COLUMNS: dict[str, dict[str, TypeInfo]] = {
    "tables": {"table": TEXT},
    "nodes": {
        "node": NUMBER,
        "address": TEXT,
        "state": TEXT,
        "silent_ms": NUMBER,
        "replicas": NUMBER,
        "leads": NUMBER,
        "labels": TEXT,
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
Rows = list[tuple[Any, ...]]
PrefixNames = list[tuple[bytes, str]]  # of tables and indexes, by what their keys begin with


def execute_show(statement: ast.Show, router: Router, schema: Schema, transaction: KvTransaction) -> Coro[Rows]:
    """The rows of SHOW. Raises 42P01 for a table that is not there, Unavailable where group 0 does not answer."""
    if statement.subject == "nodes":
        found = yield from _request(router, ListNodes())
        return [_node_row(each) for each in found.nodes]
    tables = yield from all_tables(transaction)
    if statement.subject == "tables":
        return [(each.name,) for each in tables]
    start, end = MIN_KEY, MAX_KEY
    if statement.table is not None:
        table = yield from schema.table(transaction, statement.table.name)
        if table is None:
            raise SqlError("42P01", f"there is no table {statement.table.name}", statement.table.location)
        start, end = SQL_SPACE + table_prefix(table.id), SQL_SPACE + prefix_end(table_prefix(table.id))
    ranges = yield from _list_ranges(router, start, end)
    names = [pair for table in tables for pair in _prefix_names(table)]
    return [_range_row(each, names) for each in ranges]


def _request(router: Router, message: Any) -> Coro[Any]:
    reply = yield from router.call_pd(message, REQUEST_TIMEOUT_SECONDS)
    if reply is None or isinstance(reply, Refused):
        raise Unavailable("group 0 does not answer: is a majority of its nodes running?")
    return reply


def _list_ranges(router: Router, start: bytes, end: bytes) -> Coro[list[RangeStatus]]:
    found: list[RangeStatus] = []
    key: bytes | None = start
    while key is not None and key < end:
        page = yield from _request(router, ListRanges(key, RANGES_PAGE_SIZE))
        found += [each for each in page.ranges if each.descriptor.start < end]
        key = page.resume_key
    return found


def _node_row(node: NodeStatus) -> tuple[Any, ...]:
    labels = " ".join(f"{name}={value}" for name, value in node.labels)
    return (
        node.node,
        node.address,
        format_node_state(node),
        node.silent_milliseconds,
        node.replicas,
        node.leaders,
        labels,
    )


def _range_row(status: RangeStatus, names: PrefixNames) -> tuple[Any, ...]:
    descriptor = status.descriptor
    start, end = (_format_key(each, names) for each in (descriptor.start, descriptor.end))
    return descriptor.group_id, start, end, format_replicas(descriptor), status.leader or None, status.size, status.load


def _prefix_names(table: Table) -> PrefixNames:
    pairs = [(SQL_SPACE + table.prefix, table.name)]
    pairs += [(SQL_SPACE + index_prefix(table.id, each.id), f"{table.name}.{each.name}") for each in table.indexes]
    return [*pairs, (SQL_SPACE + table_prefix(table.id), table.name)]


def _format_key(key: bytes, names: PrefixNames) -> str:
    """A range key: behind the name of a table or an index the rest of it; else as `argosy ranges` has it."""
    for prefix, name in names:
        if key.startswith(prefix):
            rest = key[len(prefix) :]
            return f"{name}/0x{rest.hex()}" if rest else name
    return format_range_key(key)
