"""The quiesced groups of a node, with checksums by which two nodes compare them (rule Z3).

Here and in the support protocol, every group without timers counts as quiesced, including a busy one that is steady.

A checksum is the XOR of a 64-bit hash of each (group, term). It does not depend on order, and is updated incrementally
whenever a group quiesces or wakes.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from argosy.node.base.intern import Interner

_MASK = (1 << 64) - 1
GroupTerm = tuple[int, int]  # A group id and a term.


def hash_group(group_id: int, term: int) -> int:
    """Return the 64-bit hash of a quiesced group in a term."""
    mix = (group_id * 0x9E3779B97F4A7C15 + term * 0xC2B2AE3D27D4EB4F + 1) & _MASK
    mix = ((mix ^ (mix >> 30)) * 0xBF58476D1CE4E5B9) & _MASK
    mix = ((mix ^ (mix >> 27)) * 0x94D049BB133111EB) & _MASK
    return mix ^ (mix >> 31)


def checksum_of(groups: Iterable[GroupTerm]) -> int:
    """Return the checksum of a list of groups."""
    checksum = 0
    for group_id, term in groups:
        checksum ^= hash_group(group_id, term)
    return checksum


class _Quiescence(NamedTuple):
    """The role and term of a quiesced replica, and the nodes of its followers or its leader."""

    is_leader: bool
    term: int
    nodes: tuple[int, ...]


class QuiescedSet:
    """The quiesced groups on this node.

    1. A group is a quiesced leader, a quiesced follower, or absent. The latest update wins.
    2. Each group costs one dict entry, because equal values are shared.
    """

    def __init__(self) -> None:
        self.groups: dict[int, _Quiescence] = {}  # Other classes may read this but must not change it.
        self._interner = Interner[_Quiescence]()
        self._checksums: dict[tuple[bool, int], int] = {}  # The key is (is_leader, peer node).

    def __len__(self) -> int:
        return len(self.groups)

    def add_leader(self, group_id: int, term: int, nodes: Iterable[int]) -> None:
        """Record a quiesced group that this node leads in `term`, with followers on `nodes`."""
        self._set(group_id, _Quiescence(True, term, tuple(sorted(nodes))))

    def has_leader(self, group_id: int, term: int) -> bool:
        """Return whether the group is recorded as a quiesced leader in `term`."""
        entry = self.groups.get(group_id)
        return entry is not None and entry.is_leader and entry.term == term

    def add_follower(self, group_id: int, term: int, node: int) -> None:
        """Record a quiesced group whose leader in `term` is on `node`."""
        self._set(group_id, _Quiescence(False, term, (node,)))

    def discard(self, group_id: int) -> None:
        """Remove a group that woke up or left this node."""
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
        """XOR a group into the checksums. A second call removes it again."""
        mix = hash_group(group_id, entry.term)
        for node in entry.nodes:
            self._checksums[entry.is_leader, node] = self._checksums.get((entry.is_leader, node), 0) ^ mix

    def leader_checksum(self, node: int) -> int:
        """Return the checksum of the groups that this node leads with a follower on `node`."""
        return self._checksums.get((True, node), 0)

    def follower_checksum(self, node: int) -> int:
        """Return the checksum of the groups whose leader is on `node`."""
        return self._checksums.get((False, node), 0)

    def led_groups(self, node: int) -> tuple[GroupTerm, ...]:
        """Return the sorted (group, term) pairs that this node leads with a follower on `node`."""
        return tuple(sorted(self._iter_groups(True, node)))

    def mismatched_groups(self, node: int, listed: Sequence[GroupTerm]) -> tuple[int, ...]:
        """Return the sorted groups that follow a leader on `node` but are missing from that node's list."""
        known = set(listed)
        return tuple(sorted(row[0] for row in self._iter_groups(False, node) if row not in known))

    def _iter_groups(self, is_leader: bool, node: int) -> Iterator[GroupTerm]:
        for group_id, entry in self.groups.items():
            if entry.is_leader == is_leader and node in entry.nodes:
                yield group_id, entry.term
