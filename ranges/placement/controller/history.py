"""The recent operators of one node's controller, with their reasons. They are kept only in memory."""

from collections import deque
from dataclasses import dataclass

from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.conditions import RangeChange
from argosy.ranges.placement.protocol.config import HISTORY_MAX
from argosy.ranges.placement.scheduler.placement_index import Placement
lazy from argosy.ranges.placement.scheduler.operators import MergeRanges, MoveByLoad, Operator, SplitByLoad, SplitBySize


@dataclass(slots=True)
class HistoryEntry:
    """An operator that has begun. The controller sets its `outcome`, and any `obstacle` that has refused it."""

    started_at: float
    group_id: int
    change: str
    reason: str
    outcome: str = "running"
    is_done: bool = False
    obstacle: str = ""


class History:
    """The last HISTORY_MAX operators."""

    def __init__(self) -> None:
        self._entries: deque[HistoryEntry] = deque(maxlen=HISTORY_MAX)

    def begin(self, operator: Operator, before: Placement, reason: str, now: float) -> HistoryEntry:
        """Add an operator, and return its entry."""
        entry = HistoryEntry(now, operator.group_id, _describe(operator, before), reason)
        self._entries.append(entry)
        return entry

    def changes(self, now: float) -> tuple[RangeChange, ...]:
        """Return the operators, oldest first."""
        return tuple(
            RangeChange(now - each.started_at, each.group_id, each.change, each.reason, each.outcome)
            for each in self._entries
        )


def _describe(operator: Operator, before: Placement) -> str:
    """Describe a change. A split key is left out, because it is users' data."""
    match operator:
        case SplitBySize() | SplitByLoad():
            return "split"
        case MergeRanges():
            return f"merge into range {operator.left}"
        case MoveLeader():
            return f"leader {before.leader or '?'} -> {operator.node}"
        case MoveByLoad() if operator.voters == before.voters:
            return f"leader {before.leader or '?'} -> {operator.leader}"
    return f"replicas {' '.join(map(str, before.voters))} -> {' '.join(map(str, operator.voters))}"
