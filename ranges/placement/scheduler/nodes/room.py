"""The disk space of the nodes, with the moves that are planned or under way.

A node's *fill* is the share of its usable space that its rows take. Usable space is those rows and the room that is
left, so other programs' files lower it. The stores of one file system divide its free blocks equally. A move reserves
its room until its cooldown ends.

Sizes of ranges count their keys and values. `amplification` converts those to bytes on disk. It is at least 1, because
any one range may be incompressible. Only warnings, which concern many ranges, count on the measured `compression`.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from math import exp, inf
lazy from statistics import median_low

from argosy.node.storage.disk.space import UNLIMITED_BYTES
from argosy.ranges.placement.protocol.config import (
    AMPLIFICATION_MAX,
    GROWTH_AVERAGE_SECONDS,
    GROWTH_FILL_MAX,
    GROWTH_HORIZON_SECONDS,
    REPAIR_FILL,
)
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.topology import Policy


@dataclass(slots=True)
class Room:
    """The space of one node. A node that has reported none has no limit.

    `free` is the node's share of the room on its file system, and `growth` the bytes that writes will soon add.
    `shared_disk` identifies that file system, or is 0 if the node has a lower limit of its own. `incoming` and
    `outgoing` are the sizes of the replicas that are moving.
    """

    used: int = 0
    free: int = UNLIMITED_BYTES
    growth: float = 0.0
    amplification: float = 1.0
    shared_disk: int = 0
    incoming: int = 0
    outgoing: int = 0
    compression: float = 1.0

    def fill(self, added: int = 0) -> float:
        """Return the share of its usable space that the node will soon fill, with `added` more bytes of ranges."""
        return self._fill(self.incoming + added)

    def remaining_fill(self) -> float:
        """Return the fill without the replicas that are leaving.

        A report may already include a move. This estimate is then too low and `fill` too high, so neither causes a
        further move.
        """
        return self._fill(-self.outgoing)

    def _fill(self, change: int) -> float:
        usable = self.used + self.free
        if usable <= 0:
            return inf
        return (self.used + self.amplification * change) / usable + min(self.growth / usable, GROWTH_FILL_MAX)

    def spare(self) -> float:
        """Return the bytes of ranges that the node can still receive. Outgoing replicas still take room."""
        margin = (1 - REPAIR_FILL) * max(0, self.used + self.free)
        return (self.free - margin) / self.amplification - self.incoming

    def likely_spare(self) -> float:
        """Return `spare` for ranges that compress as well as the stored ones."""
        return (self.spare() + self.incoming) * self.compression - self.incoming

    def fits(self, size: int) -> bool:
        """Return whether a replica fits. A node refuses a snapshot unless it has room for twice its size."""
        return size < self.spare() and 2 * size <= self.free - self.amplification * self.incoming


class SpaceView:
    """The bytes of ranges on each node, their growth, and the room that running operators have reserved.

    `range_bytes` and `policy_bytes` count each range for the placement under which it is indexed.
    """

    def __init__(self) -> None:
        self.range_bytes: Counter[int] = Counter()
        self.policy_bytes: Counter[tuple[int, Policy]] = Counter()
        self.reservations: dict[int, dict[int, int]] = {}  # group id -> the bytes that each node gains or loses
        self._written: dict[int, float] = {}  # node -> the growth of its ranges, in which older bytes count less
        self._now = 0.0

    def count(self, placement: Placement, size: int) -> None:
        """Count a range on its nodes. The size may be negative."""
        for node in placement.nodes:
            self.range_bytes[node] += size
            self.policy_bytes[node, placement.policy] += size
            if not self.policy_bytes[node, placement.policy]:
                del self.policy_bytes[node, placement.policy]

    def record_growth(self, nodes: Iterable[int], size: int) -> None:
        """Record that writes have changed the size of a range on these nodes."""
        for node in nodes:
            self._written[node] = self._written.get(node, 0.0) + size

    def advance(self, now: float) -> None:
        """Let earlier growth fade."""
        weight = exp(min(0.0, self._now - now) / GROWTH_AVERAGE_SECONDS)
        self._now = now
        self._written = {node: size * weight for node, size in self._written.items() if abs(size) >= 1}

    def rooms(self, nodes: Mapping[int, NodeView]) -> dict[int, Room]:
        """Return the room of every node, for the caller to plan with."""
        rooms = {node: Room() for node in nodes}
        reports = {node: view.vitals for node, view in nodes.items() if view.vitals and view.vitals.capacity}
        sharers = Counter([vitals.file_system for node, vitals in reports.items() if nodes[node].is_responsive])
        ratios = [vitals.used / self.range_bytes[node] for node, vitals in reports.items() if self.range_bytes[node]]
        ratio = median_low(ratios or [1.0]) or 1.0
        amplification = min(max(1.0, ratio), AMPLIFICATION_MAX)
        for node, vitals in reports.items():
            share = vitals.reusable + vitals.free // max(1, sharers[vitals.file_system])
            rate = max(0.0, self._written.get(node, 0.0)) / GROWTH_AVERAGE_SECONDS
            has_own_limit = vitals.free > 0 and vitals.room < share
            rooms[node] = Room(
                used=vitals.used,
                free=min(vitals.room, share),
                growth=amplification * rate * GROWTH_HORIZON_SECONDS,
                amplification=amplification,
                compression=max(1.0, 1 / ratio),
                shared_disk=0 if has_own_limit else vitals.file_system,
            )
        for changes in self.reservations.values():
            reserve(rooms, changes)
        return rooms


def size_changes(before: tuple[int, ...], after: tuple[int, ...], size: int) -> dict[int, int]:
    """Return the bytes that each node gains or loses when a range changes its voters."""
    return {node: size if node in after else -size for node in set(before) ^ set(after)}


def reserve(rooms: Mapping[int, Room], changes: Mapping[int, int]) -> None:
    """Count the `size_changes` of a move."""
    for node in changes.keys() & rooms.keys():
        rooms[node].incoming += max(0, changes[node])
        rooms[node].outgoing += max(0, -changes[node])
