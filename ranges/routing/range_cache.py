"""The range cache: a client's or node's copy of descriptors, leaders and node addresses.

Any entry may be stale. That is safe because each request carries the range version that it was routed by, and the range
rejects a mismatch (rule M1). `Router` repairs stale entries.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.protocol.messages import Incarnations
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.locality import NO_LOCALITY, Locality

SPARE_LEADERS = 256  # leaves room for the groups that are called without a cached descriptor

KeyRoute = tuple[RangeDescriptor, int, slice]  # (descriptor, leader's node, slice of the keys in the range)


def key_before(end: bytes) -> bytes:
    """Return a key in the range that holds the keys just below `end`. No range can start between the two."""
    if end[-1:] == b"\x00":
        return end[:-1]
    return end[:-1] + bytes((end[-1] - 1,)) + b"\xff" * (KEY_BYTES_MAX + 2 - len(end))


class RangeCache:
    """Cached routes.

    Invariants:

    - The descriptors never overlap. For keys claimed by two, the larger epoch wins, and a newer descriptor evicts the
      older ones that it overlaps entirely.
    - `starts` is ascending, and `starts[i]` is the start of `descriptors[i]`.
    - `_groups_by_leader` is the inverse of `leaders`, which only the methods of this class may change.
    - `leaders` grows only up to twice the number of descriptors, plus SPARE_LEADERS.
    - `_incarnations` has the start of each node at which it had its address, if that is known. It is not for a stored
      address. The address of an earlier start never replaces that of a later one.
    """

    __slots__ = (
        "_addresses",
        "_groups_by_leader",
        "_incarnations",
        "_pd_nodes",
        "descriptors",
        "leaders",
        "localities",
        "localities_digest",
        "starts",
    )

    def __init__(self) -> None:
        self.starts: list[bytes] = []
        self.descriptors: list[RangeDescriptor] = []
        self.leaders: dict[int, int] = {}
        self._groups_by_leader: dict[int, set[int]] = {}
        self.localities: dict[int, Locality] = {}
        self.localities_digest = b""  # of the last list of localities
        self._addresses: dict[int, str] = {}
        self._incarnations: dict[int, int] = {}
        self._pd_nodes: tuple[int, ...] = ()

    # -- ranges ----------------------------------------------------------------------------------------------------

    def find(self, key: bytes) -> RangeDescriptor | None:
        """Return the cached descriptor of the range that contains the key, if any."""
        index = bisect_right(self.starts, key) - 1
        if index >= 0:
            descriptor = self.descriptors[index]
            if key < descriptor.end:
                return descriptor
        return None

    def find_leader(self, key: bytes) -> tuple[RangeDescriptor, int] | None:
        """Return the descriptor of the key's range and the node of its leader, if both are cached."""
        descriptor = self.find(key)
        if descriptor is None or (node := self.leaders.get(descriptor.group_id)) is None:
            return None
        return descriptor, node

    def is_boundary(self, key: bytes) -> bool:
        """Return whether a cached range starts or ends at the key."""
        index = bisect_right(self.starts, key) - 1
        return index >= 0 and key in (self.starts[index], self.descriptors[index].end)

    def route_keys(self, keys: Sequence[bytes]) -> list[KeyRoute]:
        """Partition sorted keys by range. Returns an empty list unless every range and its leader are cached."""
        routes: list[KeyRoute] = []
        first = 0
        while first < len(keys):
            descriptor = self.find(keys[first])
            node = self.leaders.get(descriptor.group_id, 0) if descriptor is not None else 0
            if descriptor is None or not node:
                return []
            last = bisect_left(keys, descriptor.end, first)
            routes.append((descriptor, node, slice(first, last)))
            first = last
        return routes

    def update(self, descriptors: Iterable[RangeDescriptor]) -> None:
        """Add descriptors to the cache. Where two overlap, the newer one wins."""
        for descriptor in descriptors:
            if self.find(descriptor.start) != descriptor:  # most results of a lookup are already cached
                self._insert(descriptor)

    def _insert(self, new: RangeDescriptor) -> None:
        first = bisect_right(self.starts, new.start) - 1
        if first < 0 or self.descriptors[first].end <= new.start:
            first += 1
        last = bisect_left(self.starts, new.end)
        merged, cursor = [], new.start
        for old in self.descriptors[first:last]:
            if old.epoch > new.epoch:
                # Keep the uncovered parts of the stale descriptor. They lead to a range that returns newer ones.
                if cursor < old.start:
                    merged.append(new.replace(start=cursor, end=old.start))
                merged.append(old)
                cursor = old.end
        if cursor < new.end:
            merged.append(new if cursor == new.start else new.replace(start=cursor))
        self.descriptors[first:last] = merged
        self.starts[first:last] = [each.start for each in merged]

    def evict(self, descriptor: RangeDescriptor) -> None:
        """Evict a descriptor that proved wrong, so that the next request looks it up again."""
        index = bisect_left(self.starts, descriptor.start)
        if index < len(self.descriptors) and self.descriptors[index] is descriptor:
            del self.starts[index]
            del self.descriptors[index]

    def check(self) -> None:
        """Assert the invariants."""
        assert self.starts == [each.start for each in self.descriptors], "starts and descriptors differ"
        pairs = zip(self.descriptors, self.descriptors[1:], strict=False)
        assert all(a.start < a.end <= b.start for a, b in pairs), "cached descriptors overlap"

    # -- leaders and nodes -------------------------------------------------------------------------------------------

    def leader(self, descriptor: RangeDescriptor) -> int:
        """Return the node to try first: the last known leader, otherwise the first voter, or 0 if none is known."""
        hint = self.leaders.get(descriptor.group_id, 0)
        if hint:
            return hint
        return next((each.node for each in descriptor.replicas if each.is_voter), 0)

    def set_leader(self, group_id: int, node: int) -> None:
        """Record the group's leader, or forget it if `node` is 0."""
        previous = self.leaders.pop(group_id, 0)
        if previous:
            self._groups_by_leader[previous].discard(group_id)
        if node:
            if len(self.leaders) >= 2 * len(self.descriptors) + SPARE_LEADERS:
                self._evict_unused_leaders()
            self._groups_by_leader.setdefault(node, set()).add(group_id)
            self.leaders[group_id] = node

    def _evict_unused_leaders(self) -> None:
        """Forget the leaders of the ranges that have no descriptor here, such as those that were merged away."""
        for group_id in self.leaders.keys() - {PD_GROUP_ID, *[each.group_id for each in self.descriptors]}:
            self.set_leader(group_id, 0)

    def evict_leader(self, node: int) -> None:
        """Forget the leader of every group that this node was leading."""
        for group_id in list(self._groups_by_leader.get(node, ())):
            self.set_leader(group_id, 0)

    def update_localities(self, localities: tuple[tuple[int, Locality], ...], digest: bytes) -> None:
        """Add the localities of a response. An empty list is ignored, because it usually means that none changed."""
        if localities:
            self.localities.update(localities)
            self.localities_digest = digest

    def address(self, node: int) -> str | None:
        """Return the address of a node, if it is known."""
        return self._addresses.get(node)

    def incarnations(self, addresses: Iterable[tuple[int, str]]) -> Incarnations:
        """Return the incarnations to send with these cached addresses."""
        return tuple([(node, self._incarnations.get(node, 0)) for node, _ in addresses])

    def learn_addresses(self, addresses: Iterable[tuple[int, str]], incarnations: Incarnations = ()) -> None:
        """Add the addresses that any node has passed on, unless they may be older than the cached ones.

        Addresses without incarnations replace only those that have none either.
        """
        incarnation_by_node = dict(incarnations)
        for node, address in addresses:
            incarnation = incarnation_by_node.get(node, 0)
            if incarnations and not incarnation:
                self._addresses.setdefault(node, address)
            elif incarnation >= self._incarnations.get(node, 0):
                self._addresses[node] = address
                self._incarnations[node] = incarnation

    def update_addresses(self, addresses: Iterable[tuple[int, str]], incarnations: Incarnations = ()) -> None:
        """Add addresses from the placement driver's catalog. Without incarnations, they count as current."""
        if incarnations:
            self.learn_addresses(addresses, incarnations)
            return
        for node, address in addresses:
            if self._addresses.get(node) != address:
                self._addresses[node] = address
                self._incarnations.pop(node, None)

    def add_unknown_addresses(self, addresses: Iterable[tuple[int, str]]) -> None:
        """Add the addresses of unknown nodes, from a source that may be older than the cache."""
        for node, address in addresses:
            self._addresses.setdefault(node, address)

    def addresses(self) -> tuple[tuple[int, str], ...]:
        """Return all known (node, address) pairs."""
        return tuple(self._addresses.items())

    def replace_addresses(self, addresses: tuple[tuple[int, str], ...], incarnations: Incarnations = ()) -> None:
        """Keep only the nodes in the placement driver's list, which omits removed ones. Ignore an empty list."""
        if addresses:
            self.update_addresses(addresses, incarnations)
            self._addresses = {node: self._addresses[node] for node, _ in addresses}
            self._incarnations = dict(self.incarnations(addresses))

    def closest(self, nodes: Sequence[int], origin: Locality) -> list[int]:
        """Return the nodes that are closest to `origin`, or none if their localities do not tell them apart."""
        scores = [origin.closeness(self.localities.get(node, NO_LOCALITY)) for node in nodes]
        best = max(scores, default=0)
        closest = [node for node, score in zip(nodes, scores, strict=True) if score == best]
        return closest if len(closest) < len(nodes) else []

    def nodes(self) -> tuple[int, ...]:
        """Return the nodes with a known address, in ascending order."""
        return tuple(sorted(self._addresses))

    # -- placement driver --------------------------------------------------------------------------------------------

    def pd_addresses(self) -> tuple[tuple[int, str], ...]:
        """Return (node, address) of the placement driver's members whose address is known, for use in handshakes."""
        pairs = ((node, self._addresses.get(node)) for node in self._pd_nodes)
        return tuple((node, address) for node, address in pairs if address is not None)

    @property
    def pd_nodes(self) -> tuple[int, ...]:
        """The nodes of the placement driver's members."""
        return self._pd_nodes

    def update_pd_nodes(self, nodes: Iterable[tuple[int, str]], incarnations: Incarnations = ()) -> None:
        """Set the placement driver's members from a handshake or a response. An empty list is ignored."""
        members = tuple(nodes)
        if members:
            self.learn_addresses(members, incarnations)
            self._pd_nodes = tuple(node for node, _ in members)
