"""Which groups sleep, by the two ends of each pair of nodes, and a sum by which the ends compare (Z3).

Owns the sums: 64 bits, independent of order, kept up to date with each group that falls asleep or wakes.
Does not own when a group sleeps (node/raft/quiescence.py) nor the exchange (node/liveness/support.py).
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from argosy.node.base.intern import Interner

_MASK = (1 << 64) - 1
GroupTerm = tuple[int, int]  # group, term


def hash_group(group_id: int, term: int) -> int:
    """64 bits that stand for one sleeping group."""
    mix = (group_id * 0x9E3779B97F4A7C15 + term * 0xC2B2AE3D27D4EB4F + 1) & _MASK
    mix = ((mix ^ (mix >> 30)) * 0xBF58476D1CE4E5B9) & _MASK
    mix = ((mix ^ (mix >> 27)) * 0x94D049BB133111EB) & _MASK
    return mix ^ (mix >> 31)


class _Quiescence(NamedTuple):
    """How a group sleeps: led here or not, in which term, and the nodes at the other ends. Shared by all that do."""

    is_leader: bool
    term: int
    nodes: tuple[int, ...]


class QuiescedSet:
    """The groups that sleep on this node.

    1. A group is led here, or follows a leader elsewhere, or is awake; what was said last counts.
    2. A group costs one row; what is the same for many is held once.
    """

    def __init__(self) -> None:
        self.groups: dict[int, _Quiescence] = {}  # of each group that sleeps; only this class changes it
        self._interner = Interner[_Quiescence]()
        self._checksums: dict[tuple[bool, int], int] = {}  # (led, node)

    def __len__(self) -> int:
        return len(self.groups)

    def add_leader(self, group_id: int, term: int, nodes: Iterable[int]) -> None:
        """A group that is led here in this term sleeps, with followers on these nodes."""
        self._set(group_id, _Quiescence(True, term, tuple(sorted(nodes))))

    def has_leader(self, group_id: int, term: int) -> bool:
        """Whether that is what was said last of the group."""
        entry = self.groups.get(group_id)
        return entry is not None and entry.is_leader and entry.term == term

    def add_follower(self, group_id: int, term: int, node: int) -> None:
        """A group sleeps here that follows the leader of this term on `node`."""
        self._set(group_id, _Quiescence(False, term, (node,)))

    def discard(self, group_id: int) -> None:
        """A group is awake, or gone."""
        entry = self.groups.pop(group_id, None)
        if entry is not None:
            self._toggle_checksums(group_id, entry)

    def _set(self, group_id: int, entry: _Quiescence) -> None:
        previous = self.groups.get(group_id)
        if previous == entry:
            return
        if previous is not None:
            self._toggle_checksums(group_id, previous)
        self.groups[group_id] = self._interner.intern(entry)
        self._toggle_checksums(group_id, entry)

    def _toggle_checksums(self, group_id: int, entry: _Quiescence) -> None:
        """Into the sums, or out of them: the same, twice is nothing."""
        mix = hash_group(group_id, entry.term)
        for node in entry.nodes:
            self._checksums[entry.is_leader, node] = self._checksums.get((entry.is_leader, node), 0) ^ mix

    def leader_checksum(self, node: int) -> int:
        """The sum of those led here with a follower on `node`."""
        return self._checksums.get((True, node), 0)

    def follower_checksum(self, node: int) -> int:
        """The sum of those that follow a leader on `node`."""
        return self._checksums.get((False, node), 0)

    def led_groups(self, node: int) -> tuple[GroupTerm, ...]:
        """Those led here with a follower on `node`, in order."""
        return tuple(sorted(self._iter_groups(True, node)))

    def mismatched_groups(self, node: int, listed: Sequence[GroupTerm]) -> tuple[int, ...]:
        """The groups that follow a leader on `node` which does not list them, in order."""
        known = set(listed)
        return tuple(sorted(row[0] for row in self._iter_groups(False, node) if row not in known))

    def _iter_groups(self, is_leader: bool, node: int) -> Iterator[GroupTerm]:
        for group_id, entry in self.groups.items():
            if entry.is_leader == is_leader and node in entry.nodes:
                yield group_id, entry.term
