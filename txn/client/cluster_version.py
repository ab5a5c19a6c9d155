"""The cluster version, for clients that encode stored bytes themselves."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.upgrade import GetClusterVersion, UpgradeStatus
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import QUORUM_HINT, Unavailable


def fetch_cluster_version(database: KvDatabase) -> Coro[int]:
    """Ask the placement driver for the cluster version, which never decreases. Raises Unavailable."""
    reply = yield from database.router.call_pd(GetClusterVersion(), database.timeout)
    if not isinstance(reply, UpgradeStatus):
        raise Unavailable(f"timed out waiting for the cluster version from the placement driver; {QUORUM_HINT}")
    return reply.version
