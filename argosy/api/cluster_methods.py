"""The methods of both databases that ask about the cluster itself."""

from argosy.api.runners import AsyncRunner, Runner
from argosy.txn.client.cluster_version import fetch_cluster_version
from argosy.txn.client.database import KvDatabase


class ClusterMethods:
    """The cluster methods of `Database`."""

    _core: KvDatabase
    _runner: Runner

    def cluster_version(self) -> int:
        """Return the cluster version, which never decreases. An operation of a later one raises `ClusterTooOld`."""
        return self._runner.run(fetch_cluster_version(self._core))


class AsyncClusterMethods:
    """The cluster methods of `AsyncDatabase`."""

    _core: KvDatabase
    _runner: AsyncRunner

    async def cluster_version(self) -> int:
        """Return the cluster version, as `Database.cluster_version` does."""
        return await self._runner.run(fetch_cluster_version(self._core))
