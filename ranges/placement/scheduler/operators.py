"""Operators: the changes that the scheduler can request. `OperatorController` executes them."""

from dataclasses import dataclass

from argosy.ranges.placement.protocol.admin import MoveLeader


@dataclass(frozen=True, slots=True)
class ChangeReplicas:
    """An operator that places the group's voters on exactly these nodes and removes its learners."""

    group_id: int
    voters: tuple[int, ...]

    def __str__(self) -> str:
        return f"g{self.group_id} on " + " ".join(f"n{node}" for node in self.voters)


@dataclass(frozen=True, slots=True)
class RemoveDamaged:
    """An operator that checks the replicas on `voters` and removes all others. A later operator replaces them."""

    group_id: int
    voters: tuple[int, ...]

    def __str__(self) -> str:
        return f"g{self.group_id} keeps only " + " ".join(f"n{node}" for node in self.voters)


@dataclass(frozen=True, slots=True)
class SplitBySize:
    """An operator that splits the range at `split_key`, or else at the middle of its data."""

    group_id: int
    split_key: bytes | None = None

    def __str__(self) -> str:
        return f"g{self.group_id} split" + ("" if self.split_key is None else f" at {self.split_key!r}")


@dataclass(frozen=True, slots=True)
class SplitByLoad:
    """An operator that splits the range into `parts` with equal shares of its requests, if keys allow that."""

    group_id: int
    parts: int = 2

    def __str__(self) -> str:
        return f"g{self.group_id} split by load"


@dataclass(frozen=True, slots=True)
class MoveByLoad:
    """An operator that relieves a node, by placing the range's voters on these nodes and its leader on `leader`."""

    group_id: int
    voters: tuple[int, ...]
    leader: int

    def __str__(self) -> str:
        return f"g{self.group_id} led by n{self.leader} on " + " ".join(f"n{node}" for node in self.voters)


@dataclass(frozen=True, slots=True)
class MergeRanges:
    """An operator that merges the range into its left neighbor, the group `left`."""

    group_id: int
    left: int

    def __str__(self) -> str:
        return f"g{self.group_id} joins g{self.left}"


Operator = ChangeReplicas | RemoveDamaged | SplitBySize | SplitByLoad | MoveLeader | MoveByLoad | MergeRanges


def operator_groups(operator: Operator) -> tuple[int, ...]:
    """Return the groups that the operator reserves while it runs."""
    return (operator.left, operator.group_id) if isinstance(operator, MergeRanges) else (operator.group_id,)
