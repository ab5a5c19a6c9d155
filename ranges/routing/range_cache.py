"""A cached copy of the routes: which group serves a key, who may lead it, where nodes live.

Owns what a client or node remembers of descriptors, leaders, addresses and group 0. Nothing here is the truth: a
range's log is (`argosy.ranges.state.state_machine`), and every message carries the span version that it was routed by (M1).
Does not own how wrong routes are repaired (ranges/routing/router.py). Read next: ranges/routing/router.py.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.descriptor import RangeDescriptor

KeyRoute = tuple[RangeDescriptor, int, slice]  # a range, the node that leads it, and which of some keys lie there


def key_before(end: bytes) -> bytes:
    """A key that lies in the range in which everything just below `end` lies: no range starts between the two."""
    if end[-1:] == b"\x00":
        return end[:-1]
    return end[:-1] + bytes((end[-1] - 1,)) + b"\xff" * (KEY_BYTES_MAX + 2)


class RangeCache:
    """Routes as far as they are known.

    1. The cached descriptors never overlap: where two would, the one with the larger epoch stands, and a newer one puts
       older ones out whole.
    2. `starts` ascends, and `starts[i]` is the start of `found[i]`.
    """

    __slots__ = ("_addresses", "_pd_nodes", "descriptors", "leaders", "starts")

    def __init__(self) -> None:
        self.starts: list[bytes] = []
        self.descriptors: list[RangeDescriptor] = []
        self.leaders: dict[int, int] = {}
        self._addresses: dict[int, str] = {}
        self._pd_nodes: tuple[int, ...] = ()

    # -- ranges ----------------------------------------------------------------------------------------------------

    def find(self, key: bytes) -> RangeDescriptor | None:
        """The descriptor of the range that holds the key, if it is known."""
        place = bisect_right(self.starts, key) - 1
        if place >= 0:
            descriptor = self.descriptors[place]
            if key < descriptor.end:
                return descriptor
        return None

    def route_keys(self, keys: Sequence[bytes]) -> list[KeyRoute]:
        """Where keys that ascend lie, range by range; empty unless all of that is known."""
        rows: list[KeyRoute] = []
        first = 0
        while first < len(keys):
            descriptor = self.find(keys[first])
            node = self.leaders.get(descriptor.group_id, 0) if descriptor is not None else 0
            if descriptor is None or not node:
                return []
            last = bisect_left(keys, descriptor.end, first)
            rows.append((descriptor, node, slice(first, last)))
            first = last
        return rows

    def update(self, descriptors: Iterable[RangeDescriptor]) -> None:
        """Take in what somebody said: where two overlap the newer one stands."""
        for descriptor in descriptors:
            if self.find(descriptor.start) != descriptor:  # most of what a look-up brings is known
                self._insert(descriptor)

    def _insert(self, new: RangeDescriptor) -> None:
        first = bisect_right(self.starts, new.start) - 1
        if first < 0 or self.descriptors[first].end <= new.start:
            first += 1
        last = bisect_left(self.starts, new.end)
        rows, place = [], new.start
        for old in self.descriptors[first:last]:
            if old.epoch > new.epoch:
                # What is left of an older one still leads to somebody who knows better (M1).
                if place < old.start:
                    rows.append(new.replace(start=place, end=old.start))
                rows.append(old)
                place = old.end
        if place < new.end:
            rows.append(new if place == new.start else new.replace(start=place))
        self.descriptors[first:last] = rows
        self.starts[first:last] = [each.start for each in rows]

    def evict(self, descriptor: RangeDescriptor) -> None:
        """It led nowhere: the next one who needs it looks it up again."""
        place = bisect_left(self.starts, descriptor.start)
        if place < len(self.descriptors) and self.descriptors[place] is descriptor:
            del self.starts[place]
            del self.descriptors[place]

    def check(self) -> None:
        """Assert the invariants."""
        assert self.starts == [each.start for each in self.descriptors], "starts and descriptors differ"
        pairs = zip(self.descriptors, self.descriptors[1:], strict=False)
        assert all(a.start < a.end <= b.start for a, b in pairs), "cached descriptors overlap"

    # -- leaders and nodes -------------------------------------------------------------------------------------------

    def leader(self, descriptor: RangeDescriptor) -> int:
        """The node to ask first: who led when last heard of, else the first voter; 0 if nobody is known."""
        hint = self.leaders.get(descriptor.group_id, 0)
        if hint:
            return hint
        return next((each.node for each in descriptor.replicas if each.is_voter), 0)

    def set_leader(self, group_id: int, node: int) -> None:
        """Somebody says that this node leads the group (0: nobody knows)."""
        if node:
            self.leaders[group_id] = node
        else:
            self.leaders.pop(group_id, None)

    def evict_leader(self, node: int) -> None:
        """Nobody knows who leads what this node did."""
        for group_id in [group_id for group_id, leader in self.leaders.items() if leader == node]:
            del self.leaders[group_id]

    def address(self, node: int) -> str | None:
        """The address of a node."""
        return self._addresses.get(node)

    def update_addresses(self, addresses: Iterable[tuple[int, str]]) -> None:
        """Where nodes say, or group 0 says, that they are."""
        self._addresses.update(addresses)

    def replace_addresses(self, addresses: tuple[tuple[int, str], ...]) -> None:
        """Group 0 says where all nodes are, unless nothing has changed: whom it does not name was removed."""
        self._addresses = dict(addresses) or self._addresses

    def nodes(self) -> tuple[int, ...]:
        """Every node whose address is known, in order."""
        return tuple(sorted(self._addresses))

    # -- group 0 -------------------------------------------------------------------------------------------------------

    def pd_addresses(self) -> tuple[tuple[int, str], ...]:
        """(node, address) of group 0's members, for handshakes; without an address it is no use to anybody."""
        known = ((node, self._addresses.get(node)) for node in self._pd_nodes)
        return tuple((node, address) for node, address in known if address is not None)

    @property
    def pd_nodes(self) -> tuple[int, ...]:
        """The nodes of group 0's members."""
        return self._pd_nodes

    def update_pd_nodes(self, nodes: Iterable[tuple[int, str]]) -> None:
        """Somebody names group 0's members: a handshake, or group 0 itself."""
        rows = tuple(nodes)
        if rows:
            self._addresses.update(rows)
            self._pd_nodes = tuple(node for node, _ in rows)
