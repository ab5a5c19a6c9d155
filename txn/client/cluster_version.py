"""The cluster version, for clients that encode stored bytes themselves or choose between requests."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.upgrade import GetClusterVersion, UpgradeStatus
from argosy.txn.protocol.errors import QUORUM_HINT, Unavailable
lazy from argosy.txn.client.database import KvDatabase

RECHECK_SECONDS = 10.0


def fetch_cluster_version(database: "KvDatabase", timeout: float | None = None) -> Coro[int]:
    """Ask the placement driver for the cluster version, which never decreases. Raises Unavailable."""
    reply = yield from database.router.call_pd(GetClusterVersion(), timeout or database.timeout)
    if not isinstance(reply, UpgradeStatus):
        raise Unavailable(f"timed out waiting for the cluster version from the placement driver; {QUORUM_HINT}")
    return reply.version


def has_cluster_version(database: "KvDatabase", needed: int, recheck_seconds: float = RECHECK_SECONDS) -> Coro[bool]:
    """Return whether the cluster is known to have reached a version. A negative answer may be `recheck_seconds` old."""
    context = database.context
    if context.cluster_version < needed and context.clock() >= context.version_known_at + recheck_seconds:
        context.cluster_version = yield from fetch_cluster_version(database)
        context.version_known_at = context.clock()
    return context.cluster_version >= needed
