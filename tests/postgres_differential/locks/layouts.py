"""The simulated clusters of the lock histories. Locks take other paths in one range, so some seeds keep to that."""

from random import Random
from typing import NamedTuple

from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS
from tests.sharding.sharder import Sharder
from tests.sql.support.interleavings import SimulatedConnections, steady_cluster


class Layout(NamedTuple):
    is_sharded: bool
    moves_per_step: int
    weight: int  # among the seeds


LAYOUTS = {
    "one-range": Layout(is_sharded=False, moves_per_step=0, weight=1),
    "sharded": Layout(is_sharded=True, moves_per_step=0, weight=2),
    "moving": Layout(is_sharded=True, moves_per_step=2, weight=2),
}


def layout_of(seed: int) -> str:
    return Random(f"layout of {seed}").choices(list(LAYOUTS), [each.weight for each in LAYOUTS.values()])[0]


class LayoutConnections(SimulatedConnections):
    """Connections to a new cluster, with the operations that give it a layout."""

    def __init__(self, layout: Layout) -> None:
        super().__init__(steady_cluster(3 if layout.is_sharded else 1))
        self._layout = layout
        self._sharder = Sharder(self.cluster.core.router)

    def shard(self) -> None:
        """Split the tables and indexes that are new or have grown."""
        moves = self._sharder.moves
        if self._layout.is_sharded:
            self.cluster.run(self._sharder.shard())
        if self._layout.moves_per_step and self._sharder.moves > moves:
            self.cluster.advance(COOLDOWN_SECONDS)

    def move_leaders(self) -> None:
        if self._layout.moves_per_step:
            self.cluster.run(self._sharder.move_leaders(self._layout.moves_per_step))
