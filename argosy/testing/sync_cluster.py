"""The sync API of the simulated cluster. Each call advances simulated time until it has its result."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.sync import Database
from argosy.node.base.clock import Duration, to_seconds
from argosy.testing.controls import ClusterControls, Network, NodeLabels, ReadyCluster, require_positive, split_at


class SimulatedCluster(ClusterControls):
    """A simulated cluster whose `database` has the same API as `with argosy.connect(...)`. It is single-threaded.

    Time passes only during database calls, `run_for`, `split`, `add_node` and `remove_node`.
    """

    def __init__(self, ready_cluster: ReadyCluster) -> None:
        super().__init__(ready_cluster)
        self.database = Database(ready_cluster.core, ready_cluster)

    def run_for(self, seconds: Duration) -> None:
        """Advance simulated time by `seconds`."""
        self._ready_cluster.advance(require_positive(to_seconds(seconds), "the duration of run_for"))

    def split(self, key: BytesOrStr) -> None:
        """Split a range at `key`, waiting for other changes to it to finish. Raises `Unavailable`."""
        self._ready_cluster.run(split_at(self._ready_cluster.core.router, as_bytes(key)))

    def add_node(self, labels: Mapping[str, str] | None = None) -> int:
        """Add an empty node, and return its id once it has joined. Raises `Unavailable`.

        Replicas move to the node as time passes.
        """
        return self._ready_cluster.run(self._ready_cluster.add_node(labels))

    def remove_node(self, node: int) -> None:
        """Decommission a node, running or not, and wait until its replicas have moved. Raises `Unavailable`."""
        self._ready_cluster.run(self._removal(node))


@contextmanager
def open_sync_cluster(
    nodes: int, seed: int, labels: NodeLabels | None = None, network: Network = "calm"
) -> Iterator[SimulatedCluster]:
    """Open a cluster with the sync API. The final checks may raise `Violation`, unless the block itself raised."""
    ready_cluster = ReadyCluster(nodes, seed, labels, network)
    try:
        yield SimulatedCluster(ready_cluster)
        ready_cluster.finish()
    finally:
        ready_cluster.close()
