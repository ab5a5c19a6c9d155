"""A simulated cluster for plain, synchronous programs: whoever calls lets time pass until the answer is there.

Owns `SimulatedCluster`. Does not own its commands (commands.py) nor its form for trio (virtual.py).
Read next: argosy/testing/trio_cluster.py.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.sync import Database
from argosy.testing.controls import ClusterControls, ReadyCluster, require_positive, split_at


class SimulatedCluster(ClusterControls):
    """A cluster whose `database` is the one that `with argosy.connect(...)` gives. For one thread.

    1. Time passes within a call of the database, within `run_for` and `split`, and nowhere else.
    """

    def __init__(self, ready_cluster: ReadyCluster) -> None:
        super().__init__(ready_cluster)
        self.database = Database(ready_cluster.core, ready_cluster)

    def run_for(self, seconds: float) -> None:
        """Let so many simulated seconds pass."""
        self._ready_cluster.advance(require_positive(seconds, "a time to run for"))

    def split(self, key: BytesOrStr) -> None:
        """Split the range that holds a key at it, once what else changes there is done. Raises `Unavailable`."""
        self._ready_cluster.run(split_at(self._ready_cluster.core.router, as_bytes(key)))


@contextmanager
def open_sync_cluster(nodes: int, seed: int) -> Iterator[SimulatedCluster]:
    """The plain form. Raises `Violation` at the end of the block, unless that raises by itself."""
    ready_cluster = ReadyCluster(nodes, seed)
    try:
        yield SimulatedCluster(ready_cluster)
        ready_cluster.finish()
    finally:
        ready_cluster.close()
