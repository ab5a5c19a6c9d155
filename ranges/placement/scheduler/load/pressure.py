"""The pressure on each node during one scheduling round, with the moves planned so far counted as done."""

from collections.abc import Sequence
from math import inf

from argosy.ranges.placement.protocol.config import BUSY_PERCENT, COUNT_MOVE_BUSY_PERCENT, COUNT_MOVE_FACTOR
from argosy.ranges.placement.scheduler.load.view import LoadView, RangeLoad
from argosy.ranges.placement.scheduler.placement_index import Placement


class ProjectedPressure:
    """The pressure on the nodes in service. `mean` is its mean at the start of the round."""

    def __init__(self, view: LoadView, nodes: Sequence[int]) -> None:
        self._view = view
        self.by_node = {node: view.pressure(node) for node in nodes}
        self.mean = sum(self.by_node.values()) / max(1, len(nodes))
        self._harmless = self.mean * COUNT_MOVE_FACTOR  # the pressure up to which any node may receive a range
        highest, busiest = max(self.by_node.values(), default=0.0), max(map(view.busy, nodes), default=0)
        if busiest < BUSY_PERCENT:
            self._harmless = max(self._harmless, highest * COUNT_MOVE_BUSY_PERCENT / busiest if busiest else inf)

    def changes(self, load: RangeLoad, target: Placement) -> dict[int, float]:
        """Return by how much the pressure on each affected node changes if the range moves to `target`."""
        before, after = load.shares(), load._replace(placement=target).shares()
        return {
            node: (after.get(node, 0) - before.get(node, 0)) * self._view.handicap(node)
            for node in (*before, *after)
            if node in self.by_node and after.get(node, 0) != before.get(node, 0)
        }

    def move(self, group_id: int, target: Placement) -> None:
        """Count the range's work for its new placement."""
        load = self._view.ranges.get(group_id)
        if load is not None:
            for node, change in self.changes(load, target).items():
                self.by_node[node] += change

    def allows_count_move(self, group_id: int, target: Placement) -> bool:
        """Return whether the range may move to `target` only to even out the counts.

        Each node that gains work must stay clear of overload, or below the pressure on a node that loses work. If it is
        busy, it must also be no busier than that node. If the move removes the leader, this must hold for each voter
        that may take over.
        """
        load = self._view.ranges.get(group_id)
        if load is None:
            return True
        staying = [node for node in load.placement.voters if node in target.voters]
        for leader in (target.leader,) if target.leader else staying or target.voters:
            changes = self.changes(load, target._replace(leader=leader))
            relieved = [node for node, change in changes.items() if change < 0]
            # A receiver that merely takes the place of an overloaded node would pass the overload on without end.
            limit = max([self._harmless, *[self.by_node[node] - 1 for node in relieved]])
            busy_limit = max([BUSY_PERCENT, *map(self._view.busy, relieved)])
            for node, change in changes.items():
                if change > 0 and (self.by_node[node] + change > limit or self._view.busy(node) > busy_limit):
                    return False
        return True
