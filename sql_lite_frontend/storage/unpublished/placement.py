"""The wait for unpublished storage to reach the nodes that a placement rule requires."""

from collections.abc import Mapping
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.versions import RULES_VERSION
from argosy.sql.storage.privileges import database_id_of
from argosy.txn.client.cluster_version import has_cluster_version
from argosy.txn.client.transaction import KvTransaction

POLL_SECONDS: Final = 0.2
WAIT_SECONDS_MAX: Final = 30.0  # A rule that cannot be met must not prevent schema changes.


def is_outside(transaction: KvTransaction, table_ids: Mapping[bytes, int]) -> Coro[bool]:
    """Return whether one of the prefixes lies outside the labels that its table's rule requires."""
    database = transaction.database
    if not table_ids or not (yield from has_cluster_version(database, RULES_VERSION)):
        return False
    from argosy.txn.placement.messages import GetStoragePlacement, StoragePlacement

    for prefix, table_id in table_ids.items():
        request = GetStoragePlacement(database_id_of(transaction), table_id, prefix)
        reply = yield from database.router.call_pd(request, database.timeout)
        if reply is None or (isinstance(reply, StoragePlacement) and reply.is_outside):
            return True
    return False


def wait_until_placed(transaction: KvTransaction, table_ids: Mapping[bytes, int]) -> Coro[None]:
    """Give the cluster time to move the empty ranges of prefixes, which it knows from their leases."""
    now = transaction.database.router.now
    deadline = now() + WAIT_SECONDS_MAX
    while now() < deadline and (yield from is_outside(transaction, table_ids)):
        transaction.state.activity.note()
        yield Sleep(POLL_SECONDS)
