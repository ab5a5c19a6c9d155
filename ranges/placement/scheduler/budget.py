"""The budget of concurrent operators, which more urgent ones take from running copies.

The budget keeps concurrent snapshots within one connection's send buffer. Operators rank by their goals, except that a
client's request, new storage and then a repair come before all others. A repair obeys the required labels too, so it
loses nothing by passing a copy for a placement rule. Cancelling a copy removes only learners.
"""

from collections.abc import Iterator

from argosy.ranges.placement.protocol.config import HEAVY_RANGE_COST, LIGHT_REPAIRS_MAX, OPERATOR_BUDGET
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.goals import Reason
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, Operator


class Budget:
    """The costs of the operators that are running, or are planned in this round."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self._costs = {group: cost for group, cost in view.operator_costs.items() if group not in view.cancelled}

    def spend(self, candidates: Iterator[Operator], share: int, reason: Reason) -> Iterator[Operator]:
        """Yield the operators that fit. A heavy copy cancels the newest of the least urgent ones, if it must."""
        copies = self._view.copies
        outranked = [group for group in copies if self._costs.get(group, 0) > 1 and reason.outranks(copies[group])]
        outranked.sort(key=lambda group: copies[group].rank)
        allowance = min(share, self._remaining() + HEAVY_RANGE_COST * len(outranked))
        while allowance > 0 and (operator := next(candidates, None)) is not None:
            cost = self._view.operator_cost(operator.group_id)
            if self._remaining() <= 0 and cost > 1 and isinstance(operator, ChangeReplicas):
                victim = outranked.pop()
                self._view.cancel_copy(victim, reason)
                del self._costs[victim]
            self._costs[operator.group_id] = cost
            allowance -= cost
            yield operator

    def extra_light_repairs(self) -> int:
        """Return how many repairs of light ranges may start beyond the budget, because heavy ones have used it up."""
        return 0 if self._remaining() > 0 else max(0, LIGHT_REPAIRS_MAX - list(self._costs.values()).count(1))

    def _remaining(self) -> int:
        return OPERATOR_BUDGET - sum(self._costs.values())
