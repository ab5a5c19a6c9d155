"""The methods of both databases that ask about the cluster itself."""

from typing import TYPE_CHECKING

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.runners import AsyncRunner, Runner
from argosy.txn.client.database import KvDatabase

if TYPE_CHECKING:
    from argosy.api.cluster_info import ClusterStatus, NodeInfo, RangeInfo


class ClusterMethods:
    """The cluster methods of `Database`."""

    _core: KvDatabase
    _runner: Runner

    def cluster_version(self) -> int:
        """Return the cluster version, which never decreases. An operation of a later one raises `ClusterTooOld`."""
        from argosy.txn.client.cluster_version import fetch_cluster_version

        return self._runner.run(fetch_cluster_version(self._core))

    def status(self) -> "ClusterStatus":
        """Return whether the cluster is healthy, and how many failures it survives."""
        from argosy.api.cluster_info import fetch_status

        return self._runner.run(fetch_status(self._core))

    def nodes(self) -> "list[NodeInfo]":
        """Return all nodes, ordered by id."""
        from argosy.api.cluster_info import fetch_nodes

        return self._runner.run(fetch_nodes(self._core))

    def ranges(self) -> "list[RangeInfo]":
        """Return all ranges in key order."""
        from argosy.api.cluster_info import fetch_ranges

        return self._runner.run(fetch_ranges(self._core))

    def split(self, key: BytesOrStr) -> None:
        """Make a range start at `key`, unless one does. Small ranges merge again after ten idle minutes."""
        from argosy.api.cluster_info import split_range

        self._runner.run(split_range(self._core, as_bytes(key)))


class AsyncClusterMethods:
    """The cluster methods of `AsyncDatabase`."""

    _core: KvDatabase
    _runner: AsyncRunner

    async def cluster_version(self) -> int:
        """Return the cluster version, as `Database.cluster_version` does."""
        from argosy.txn.client.cluster_version import fetch_cluster_version

        return await self._runner.run(fetch_cluster_version(self._core))

    async def status(self) -> "ClusterStatus":
        """Return whether the cluster is healthy, and how many failures it survives."""
        from argosy.api.cluster_info import fetch_status

        return await self._runner.run(fetch_status(self._core))

    async def nodes(self) -> "list[NodeInfo]":
        """Return all nodes, ordered by id."""
        from argosy.api.cluster_info import fetch_nodes

        return await self._runner.run(fetch_nodes(self._core))

    async def ranges(self) -> "list[RangeInfo]":
        """Return all ranges in key order."""
        from argosy.api.cluster_info import fetch_ranges

        return await self._runner.run(fetch_ranges(self._core))

    async def split(self, key: BytesOrStr) -> None:
        """Make a range start at `key`, unless one does. Small ranges merge again after ten idle minutes."""
        from argosy.api.cluster_info import split_range

        await self._runner.run(split_range(self._core, as_bytes(key)))
