"""The kept splits that follow a table or an index into new storage (docs/internals/placement.md#kept-splits)."""

from collections.abc import Callable, Collection, Iterable
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import BUCKET_BYTES, BUCKET_TAG
from argosy.sql.storage.descriptors import Index, Table
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import PermissionDenied
lazy from argosy.txn.placement.messages import GetKeptSplits, KeptSplits, SplitUnpublished

POLL_SECONDS: Final = 0.1
WAIT_SECONDS_MAX: Final = 15.0  # for each split; one that cannot be made must not prevent schema changes
ADVICE: Final = "run `argosy split` again"

Warn = Callable[[str], None]


def find_splits(transaction: KvTransaction, prefix: bytes, warn: Warn) -> Coro[Collection[bytes]]:
    """Return the keys of the kept splits in published storage."""
    database = transaction.database
    reply = yield from database.router.call_pd(GetKeptSplits(prefix), database.timeout)
    if isinstance(reply, KeptSplits):
        return reply.keys
    warn(_loss_warning(reply))
    return ()


def carried_splits(
    keys: Iterable[bytes], old: Table, old_index: Index, new: Table, new_index: Index, warn: Warn
) -> set[bytes]:
    """Return the splits of an index that correspond to those among `keys` in its predecessor."""
    old_prefix = old.index_prefix(old_index)
    suffixes = {each.removeprefix(old_prefix) for each in keys if each.startswith(old_prefix)}
    if suffixes and _first_key(old, old_index) != _first_key(new, new_index):
        subject = f"table {new.name!r}" if new_index.is_primary else f"index {new_index.name!r}"
        warn(f"the splits of {subject} have ended, because its key has changed; {ADVICE}")
        return set()
    if old_index.bucket_count != new_index.bucket_count:
        values = {each[BUCKET_BYTES:] for each in suffixes} if old_index.bucket_count else suffixes
        buckets = [BUCKET_TAG + bytes((each,)) for each in range(new_index.bucket_count)] or [b""]
        suffixes = {bucket + each for bucket in buckets for each in values}
    return {new.index_prefix(new_index) + each for each in suffixes}


def _first_key(table: Table, index: Index) -> object:
    """Return the facts that give the first value of an index's keys its meaning and its encoding."""
    column = table.key_column(index, index.columns[0])
    return column.id or column.name, column.type


def make_splits(transaction: KvTransaction, keys: Collection[bytes], warn: Warn) -> Coro[None]:
    """Split leased storage at each key. The highest comes first, so each new range is final and can get its leader."""
    router = transaction.database.router
    for key in sorted(keys, reverse=True):
        deadline = router.now() + WAIT_SECONDS_MAX
        while not isinstance(reply := (yield from _request_split(transaction, key)), Done):
            if not isinstance(reply, Refused) or not reply.retryable or router.now() >= deadline:
                warn(_loss_warning(reply))
                return
            yield Sleep(POLL_SECONDS)


def _request_split(transaction: KvTransaction, key: bytes) -> Coro[object]:
    transaction.state.activity.note()
    try:
        return (yield from transaction.database.router.call_pd(SplitUnpublished(key), WAIT_SECONDS_MAX))
    except PermissionDenied as error:
        return Refused(str(error))


def _loss_warning(reply: object) -> str:
    reason = reply.reason if isinstance(reply, Refused) else "the placement driver did not respond"
    return f"the new storage of a table may lack splits that the old one had ({reason}); {ADVICE}"
