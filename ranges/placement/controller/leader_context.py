"""The context in which the placement driver's leader sends requests. It sends none after its term has ended."""

from typing import Any

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send
from argosy.node.base.records import Record
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.config import COMMAND_TIMEOUT_SECONDS
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.routing.router import Router


class LeaderContext(Record):
    """The catalog, term and router of one leadership of the placement driver."""

    catalog: ClusterCatalog
    term: int
    router: Router

    @property
    def is_current(self) -> bool:
        """Whether this replica still leads in `term`. Check it after every wait."""
        return self.catalog.is_leader_in(self.term)

    def placement(self, group_id: int) -> Placement | None:
        """Return the group's actual placement, or None if the group is unknown."""
        return self.catalog.cluster_view.placement(group_id)

    def call_pd(self, message: Any) -> Coro[Any]:
        """Send a request to the local catalog. Returns the reply, or None on timeout or if the term has ended."""
        return (yield Send(LOCAL_NODE, PD_GROUP_ID, 0, message, COMMAND_TIMEOUT_SECONDS)) if self.is_current else None

    def call_leader(self, group_id: int, message: Any) -> Coro[Any]:
        """Send a request to the group's leader.

        Returns the reply, or None on timeout, if the group is unknown or if the term has ended.
        """
        if group_id == PD_GROUP_ID:
            return (yield from self.call_pd(message))
        entry = self.catalog.range_index.get(group_id) if self.is_current else None
        if entry is None:
            return None
        return (yield from self.router.call_group(entry.descriptor, message, COMMAND_TIMEOUT_SECONDS))
