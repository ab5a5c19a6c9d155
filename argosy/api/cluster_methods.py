"""The methods of both databases that ask about the cluster itself."""

from typing import TYPE_CHECKING

from argosy.txn.client.cluster_version import fetch_cluster_version
from argosy.txn.client.database import KvDatabase

if TYPE_CHECKING:
    from argosy.api.asynchronous import AsyncRunner
    from argosy.api.sync import Runner


class ClusterMethods:
    """The cluster methods of `Database`."""

    _core: KvDatabase
    _runner: "Runner"

    def cluster_version(self) -> int:
        """Return the cluster version, which never decreases. An operation of a later one raises `ClusterTooOld`."""
        return self._runner.run(fetch_cluster_version(self._core))


class AsyncClusterMethods:
    """The cluster methods of `AsyncDatabase`."""

    _core: KvDatabase
    _runner: "AsyncRunner"

    async def cluster_version(self) -> int:
        """Return the cluster version, as `Database.cluster_version` does."""
        return await self._runner.run(fetch_cluster_version(self._core))
