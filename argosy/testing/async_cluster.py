"""The async API of the simulated cluster, which is the same under asyncio and trio."""

from collections.abc import Mapping
from typing import Protocol

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.asynchronous import AsyncDatabase
from argosy.api.runners import AsyncRunner
from argosy.node.base.clock import Duration, to_seconds
from argosy.testing.controls import ClusterControls, ReadyCluster, require_positive, split_at


class SimulatedRunner(AsyncRunner, Protocol):
    """A runner whose tasks wait in simulated time."""

    async def sleep(self, seconds: float) -> None:
        """Wait for `seconds` of simulated time."""
        ...


class AsyncSimulatedCluster(ClusterControls):
    """A simulated cluster whose `database` has the same API as `async with argosy.connect(...)`.

    Any number of tasks may use it. Time passes when all tasks are blocked and at least one waits for the database or
    a method of this class. Under `argosy.testing.run`, it also passes when all tasks sleep, and the event loop's time
    equals `now`.
    """

    def __init__(self, ready_cluster: ReadyCluster, driver: SimulatedRunner) -> None:
        super().__init__(ready_cluster)
        self._driver = driver
        self.database = AsyncDatabase(ready_cluster.core, driver)

    async def run_for(self, seconds: Duration) -> None:
        """Wait until `seconds` of simulated time have passed."""
        await self._driver.sleep(require_positive(to_seconds(seconds), "the duration of run_for"))

    async def split(self, key: BytesOrStr) -> None:
        """Split a range at `key`, waiting for other changes to it to finish. Raises `Unavailable`."""
        await self._driver.run(split_at(self._ready_cluster.core.router, as_bytes(key)))

    async def add_node(self, labels: Mapping[str, str] | None = None) -> int:
        """Add an empty node, and return its id once it has joined. Raises `Unavailable`.

        Replicas move to the node as time passes.
        """
        return await self._driver.run(self._ready_cluster.add_node(labels))

    async def remove_node(self, node: int) -> None:
        """Decommission a node, running or not, and wait until its replicas have moved. Raises `Unavailable`."""
        await self._driver.run(self._removal(node))
