"""A client that sends key-value requests for the keys of SQL, without any check of its own."""

from contextlib import suppress
from typing import NamedTuple

import argosy
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.privileges import database_id_of, record_key
from argosy.sql.watch.lookup import sql_database
from argosy.txn.access.editing import read_rules
from argosy.txn.client.keyspace import Keyspace
from argosy.txn.contention.lock_messages import ListLocks, LockKeys
from argosy.txn.contention.modes import KEY_SHARE
from argosy.txn.watch.messages import ChangesRequest


class Storage(NamedTuple):
    """The place of a table that has a sequence and an index, and a timestamp at which it existed."""

    database_id: int
    keyspace: Keyspace
    table: Table
    counter: bytes
    timestamp: int


def storage_of(admin, database, name):
    run = admin.runner.run
    snapshot = run(sql_database(admin._core, database)).begin()
    table = run(Schema().table(snapshot, name))
    sequence = run(Schema().sequence(snapshot, table.columns[0].sequence))
    counter = keys.sequence_counter_key(sequence.counter_id)
    return Storage(database_id_of(snapshot), snapshot.keyspace, table, counter, snapshot.start_ts)


def permitted(db, storage, only=None):
    """Return the names of the requests that the nodes serve. A permitted write deletes a key that has no value."""
    sql = db._core.with_keyspace(SQL_SPACE)
    sql.keyspace = storage.keyspace
    table = storage.table
    rows = table.prefix, keys.prefix_end(table.prefix)
    start, end = (SQL_SPACE + each for each in rows)
    index = table.index_prefix(table.indexes[0])
    channel = sql.keyspace.range_key(keys.NOTIFICATIONS_PREFIX)

    def send(key, message):
        yield from db.router.call(key, message, 30.0)

    def delete(prefix):
        return sql.delete(prefix + b"\xfe")

    requests = {
        "read rows": sql.scan(*rows),
        "read the past": sql.read_at(storage.timestamp).scan(*rows),
        "read index": sql.scan(index, keys.prefix_end(index)),
        "read statistics": sql.get(keys.statistics_key(table.storage_id)),
        "read sequence": sql.get(storage.counter),
        "read catalog": sql.get(keys.table_key(table.name)),
        "read all": sql.scan(table.prefix, b"\xff"),
        "watch": send(start, ChangesRequest(1, 1, start, end, start, storage.timestamp, 0, 0, False)),
        "listen": send(channel, ChangesRequest(1, 1, channel, channel + b"\xff", channel, 0, 0, 0, False)),
        "list locks": send(start, ListLocks(start, end)),
        "lock": send(start, LockKeys(bytes(TXN_ID_BYTES), 1, start, (start,), KEY_SHARE, 0, False, 0, 0.0, 0, 0)),
        "write rows": delete(table.prefix),
        "write index": delete(index),
        "write statistics": delete(keys.statistics_key(table.storage_id)),
        "write sequence": delete(storage.counter),
        "write catalog": delete(keys.table_key(table.name)),
        "write version": delete(keys.VERSION_KEY),
        "write grants": delete(record_key(storage.database_id, table.id)),
        "mark as dropped": delete(keys.dropped_key(table.prefix)),
        "notify": delete(keys.NOTIFICATIONS_PREFIX),
        "read users": read_rules(db.router, 30.0),
    }
    served = set()
    for name in only or requests:
        with suppress(argosy.PermissionDenied):
            db.runner.run(requests[name])
            served.add(name)
    if only is None:
        with suppress(argosy.PermissionDenied), db.lock(f"sql/advisory/{storage.database_id}/1"):
            served.add("advisory lock")
    return served
