"""The methods of both databases that ask about the cluster itself."""

from typing import TYPE_CHECKING

from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.upgrade import GetClusterVersion, UpgradeStatus
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import QUORUM_HINT, Unavailable

if TYPE_CHECKING:
    from argosy.api.asynchronous import AsyncRunner
    from argosy.api.sync import Runner


def _fetch_version(database: KvDatabase) -> Coro[int]:
    reply = yield from database.router.call_pd(GetClusterVersion(), database.timeout)
    if not isinstance(reply, UpgradeStatus):
        raise Unavailable(f"timed out waiting for the cluster version from the placement driver; {QUORUM_HINT}")
    return reply.version


class ClusterMethods:
    """The cluster methods of `Database`."""

    _core: KvDatabase
    _runner: "Runner"

    def cluster_version(self) -> int:
        """Return the cluster version, which never decreases. An operation of a later one raises `ClusterTooOld`."""
        return self._runner.run(_fetch_version(self._core))


class AsyncClusterMethods:
    """The cluster methods of `AsyncDatabase`."""

    _core: KvDatabase
    _runner: "AsyncRunner"

    async def cluster_version(self) -> int:
        """Return the cluster version, as `Database.cluster_version` does."""
        return await self._runner.run(_fetch_version(self._core))
