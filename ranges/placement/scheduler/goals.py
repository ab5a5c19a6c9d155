"""The order of the scheduler's goals, and the reasons for its operators (rule GO1)."""

from enum import Enum, IntEnum, auto


class Goal(IntEnum):
    """The goals, the most important first. No change for one goal sets back an earlier one."""

    LABELS = auto()
    FAULT_TOLERANCE = auto()
    ROOM = auto()
    HEALTH = auto()
    PREFERENCES = auto()
    BALANCE = auto()
    TEAMS = auto()


class Reason(Enum):
    """The reason for an operator, with its text in the history and the goal that it serves.

    An operator `is_pressing` if a client waits for it, or if one more failure could lose data meanwhile.
    """

    REQUEST = "requested by a client", Goal.LABELS, True
    NEW_STORAGE = "place new storage", Goal.LABELS, True
    DAMAGE = "remove a corrupt replica", Goal.FAULT_TOLERANCE, True
    REPAIR = "restore the number of replicas", Goal.FAULT_TOLERANCE, True
    BOUNDS = "follow the bounds of a placement rule", Goal.LABELS
    LABELS = "move to the required labels", Goal.LABELS
    SPREAD = "spread over failure domains", Goal.FAULT_TOLERANCE
    ROOM = "make room", Goal.ROOM
    EVICTION = "evict leaders", Goal.HEALTH
    PREFERRED_VOTER = "spread over failure domains", Goal.PREFERENCES
    PREFERENCE = "follow --prefer-leaders", Goal.PREFERENCES
    NEAR_DRIVER = "lead near the placement driver", Goal.PREFERENCES
    NEAR_DEMAND = "lead near the nodes that ask for timestamps", Goal.PREFERENCES
    SPLIT_BYTES = "exceeds --split-bytes", Goal.BALANCE
    SPLIT_LOAD = "exceeds --split-load", Goal.BALANCE
    LOAD = "relieve an overloaded node", Goal.BALANCE
    BYTES = "balance bytes", Goal.BALANCE
    REPLICAS = "balance replicas", Goal.BALANCE
    LEADERS = "balance leaders", Goal.BALANCE
    NEIGHBORS = "spread the leaders of a split", Goal.BALANCE
    MERGE = "small and idle", Goal.BALANCE
    TEAMS = "share ranges with fewer nodes", Goal.TEAMS

    def __init__(self, text: str, goal: Goal, is_pressing: bool = False) -> None:
        self.text = text
        self.goal = goal
        self.is_pressing = is_pressing
        self.rank = (not is_pressing, goal)

    def outranks(self, other: "Reason") -> bool:
        """Return whether an operator with this reason may cancel a copy with the other."""
        return self.rank < other.rank
