"""What a fault has in hand when it is carried out: the cluster, a chance of its own, and time while the nemesis runs.

Owns `Strike` and how it picks whom to strike. Does not own what a fault does. Read next: argosy/testing/faults/node.py.
"""

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from argosy.testing.sim.cluster import SimCluster, SimNode


class FaultContext:
    """One fault under way."""

    def __init__(self, cluster: "SimCluster", rng: Random, is_stopped: Callable[[], bool]) -> None:
        self.cluster = cluster
        self.network = cluster.world.network
        self.rng = rng
        self._is_stopped = is_stopped

    def after(self, delay_range: tuple[float, float], action: Callable[[], None]) -> float:
        """Run something after some seconds of this span, unless all is calm by then; how many seconds."""
        seconds = self.rng.uniform(*delay_range)
        self.cluster.world.call_later(seconds, lambda: None if self._is_stopped() else action())
        return seconds

    def pick_running_node(self) -> "SimNode | None":
        """A node that runs."""
        up = [each for each in self.cluster.nodes if each.up]
        return self.rng.choice(up) if up else None

    def pick_expendable_node(self, min_survivors: int) -> "SimNode | None":
        """A running node whose disk may be lost for ever; so many others live on."""
        candidates = [each for each in self.cluster.nodes if each.up and not each.has_latent_corruption]
        candidates = [each for each in candidates if self.cluster.can_lose_node(each, min_survivors)]
        return self.rng.choice(candidates) if candidates else None

    def node_names(self) -> list[str]:
        """Of all nodes that are not dead."""
        return [each.name for each in self.cluster.live_nodes()]
