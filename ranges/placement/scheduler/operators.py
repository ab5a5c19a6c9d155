"""What the policy may decide: the closed list of moves.

Owns their forms. Does not own how they are carried out (driver.py). Read next: ranges/placement/scheduler/policy.py.
"""

from dataclasses import dataclass

from argosy.ranges.placement.protocol.admin import MoveLeader


@dataclass(frozen=True, slots=True)
class ChangeReplicas:
    """Move: these nodes shall hold the group's voters, and nobody a learner."""

    group_id: int
    voters: tuple[int, ...]

    def __str__(self) -> str:
        return f"g{self.group_id} on " + " ".join(f"n{node}" for node in self.voters)


@dataclass(frozen=True, slots=True)
class RemoveDamaged:
    """Move: check the replicas on `voters`, then remove all others. A later move adds their replacements."""

    group_id: int
    voters: tuple[int, ...]

    def __str__(self) -> str:
        return f"g{self.group_id} keeps only " + " ".join(f"n{node}" for node in self.voters)


@dataclass(frozen=True, slots=True)
class SplitBySize:
    """Move: split the group's range about its middle, or at `at`."""

    group_id: int
    split_key: bytes | None = None

    def __str__(self) -> str:
        return f"g{self.group_id} split" + ("" if self.split_key is None else f" at {self.split_key!r}")


@dataclass(frozen=True, slots=True)
class SplitByLoad:
    """Move: split the group's range about the middle of what it is asked for, if there is one."""

    group_id: int

    def __str__(self) -> str:
        return f"g{self.group_id} split by load"


@dataclass(frozen=True, slots=True)
class MergeRanges:
    """Move: the group's range joins its left neighbour, which `left` serves."""

    group_id: int
    left: int

    def __str__(self) -> str:
        return f"g{self.group_id} joins g{self.left}"


Operator = ChangeReplicas | RemoveDamaged | SplitBySize | SplitByLoad | MoveLeader | MergeRanges


def operator_groups(operator: Operator) -> tuple[int, ...]:
    """Every group that nothing else may be done with meanwhile."""
    return (operator.left, operator.group_id) if isinstance(operator, MergeRanges) else (operator.group_id,)
