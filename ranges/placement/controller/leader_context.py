"""A leadership of group 0, and how its orders reach the groups that they are for.

Owns that nothing is ordered for a leadership that has ended. Does not own the orders (driver.py, merger.py,
departures.py). Read next: ranges/placement/controller/controller.py.
"""

from dataclasses import dataclass
from typing import Any

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.config import COMMAND_TIMEOUT_SECONDS
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.routing.router import Router


@dataclass(frozen=True, slots=True)
class LeaderContext:
    """A catalog that leads, its term, and the way to the leaders of ranges."""

    catalog: ClusterCatalog
    term: int
    router: Router

    @property
    def is_current(self) -> bool:
        """Whether it still leads in that term. To be asked after every wait."""
        return self.catalog.is_leader_in(self.term)

    def placement(self, group_id: int) -> Placement | None:
        """How the group is placed in truth, or None if it is not known."""
        return self.catalog.cluster_view.placement(group_id)

    def call_pd(self, message: Any) -> Coro[Any]:
        """Group 0's own answer; None if there was none in time, or nobody should be asked any more."""
        return (yield Send(LOCAL_NODE, PD_GROUP_ID, 0, message, COMMAND_TIMEOUT_SECONDS)) if self.is_current else None

    def call_leader(self, group_id: int, message: Any) -> Coro[Any]:
        """The answer of the group's leader; None if nobody answered or nobody should be asked any more."""
        if group_id == PD_GROUP_ID:
            return (yield from self.call_pd(message))
        entry = self.catalog.range_index.get(group_id) if self.is_current else None
        if entry is None:
            return None
        return (yield from self.router.call_group(entry.descriptor, message, COMMAND_TIMEOUT_SECONDS))
