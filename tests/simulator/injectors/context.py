"""The context that a fault injector receives."""

from collections.abc import Callable
from random import Random

lazy from argosy.testing.sim.cluster import SimCluster, SimNode


class FaultContext:
    """The cluster, random source and timers of one injected fault."""

    def __init__(self, cluster: "SimCluster", rng: Random, is_stopped: Callable[[], bool]) -> None:
        self.cluster = cluster
        self.network = cluster.world.network
        self.rng = rng
        self._is_stopped = is_stopped

    def after(self, delay_range: tuple[float, float], action: Callable[[], None]) -> float:
        """Run `action` after a random delay from `delay_range`, unless the nemesis stops first. Returns the delay."""
        seconds = self.rng.uniform(*delay_range)
        self.cluster.world.call_later(seconds, lambda: None if self._is_stopped() else action())
        return seconds

    def pick_running_node(self) -> "SimNode | None":
        """Return a random running node, or None."""
        up = [each for each in self.cluster.nodes if each.up]
        return self.rng.choice(up) if up else None

    def pick_expendable_node(self, min_survivors: int) -> "SimNode | None":
        """Return a random running node that can be lost permanently with at least `min_survivors` left, or None."""
        candidates = [each for each in self.cluster.nodes if each.up and not each.has_latent_corruption]
        candidates = [each for each in candidates if self.cluster.can_lose_node(each, min_survivors)]
        return self.rng.choice(candidates) if candidates else None

    def node_names(self) -> list[str]:
        """Return the names of all nodes that are not dead."""
        return [each.name for each in self.cluster.live_nodes()]
