"""The change log, which lists the keys that the latest schema changes have written (rule SC1).

A version is random and names one state of the catalog. A record is therefore true at every timestamp, so the log is
read outside the transaction and causes no conflict of its own. The log may lack any record.
"""

from collections.abc import Sequence

from argosy.node.base.codec import encode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.storage.key_encoding import CHANGE_LOG_KEY, VERSION_BYTES, VERSION_KEY, prefix_end
from argosy.sql.storage.mirror.sections import KINDS
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.catalog_log import Change, decode_log

RECORD_BYTES_MAX = 64 << 10
HISTORY_BYTES_MAX = 4 << 10  # for the records before the newest one


def _size(change: Change) -> int:
    return 2 * VERSION_BYTES + sum(map(len, change.keys))


def read_log(database: KvDatabase) -> Coro[list[Change]]:
    """Return the records, newest first."""
    return decode_log((yield from database.get(CHANGE_LOG_KEY)))


def log_change(transaction: KvTransaction, parent: bytes | None, log: Sequence[Change]) -> None:
    """Record the writes of a transaction that is about to replace the version `parent`, in front of `log`."""
    version = transaction.state.writes[transaction.range_key(VERSION_KEY)]
    assert version is not None, "a schema change writes a new catalog version"
    change = Change(version, parent, tuple(key for kind in KINDS for key in own_writes(transaction, kind.prefix)))
    if _size(change) > RECORD_BYTES_MAX:
        return
    records = [tuple(change)]
    size = 0
    for each in log:
        size += _size(each)
        if size > HISTORY_BYTES_MAX:
            break
        records.append(tuple(each))
    transaction.put(CHANGE_LOG_KEY, encode_plain(tuple(records)))


def own_writes(transaction: KvTransaction, prefix: bytes) -> dict[bytes, bytes | None]:
    """Return the buffered writes of a transaction under a prefix of the catalog."""
    state = transaction.state
    start = transaction.range_key(prefix)
    end = prefix_end(start)
    if state.writes.is_large:
        written: list[bytes] = []
        while key := transaction.first_write(written[-1] + b"\x00" if written else start, end):
            written.append(key)
    else:
        written = list(state.writes.keys_between(start, end))
    return {prefix + key[len(start) :]: state.writes[key] for key in written}
