"""The catalog's rows: how nodes, descriptors, tokens, ids, rules and the ceiling stand in the map of bytes.

Owns the heads in [b"\\x00", b"\\x01") and the form of each value; a head is a letter, then fixed-length or
escaped bytes, so that none is the prefix of another; every tail is empty. Does not own what changes them.
Read next: ranges/placement/catalog/state_machine.py.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from argosy.node.base.codec import decode, decode_plain, encode, encode_plain
from argosy.node.protocol.state_machine import StateView
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, encode_key
from argosy.ranges.placement.metadata.range_index import RangeEntry
from argosy.ranges.placement.protocol.messages import ClusterSettings

CATALOG_START = b"\x00"
CATALOG_END = b"\x01"
EMPTY_SUFFIX = b""

_CLUSTER_KEY = b"\x00c"
_UPPER_BOUND_KEY = b"\x00o"
_NEXT_IDS_KEY = b"\x00i"
_SETTINGS_KEY = b"\x00r"
_NODE_PREFIX = b"\x00n"
_TOKEN_PREFIX = b"\x00t"
_RANGE_PREFIX = b"\x00d"
_MERGE_PREFIX = b"\x00m"
_MERGED_PREFIX = b"\x00x"

CatalogRow = tuple[bytes, bytes, bytes]


@dataclass(frozen=True, slots=True)
class NodeRecord:
    """A node as the catalog keeps it: its last known life and address, labels, and the state that people gave it."""

    node: int
    incarnation: int
    state: str
    address: str
    labels: tuple[tuple[str, str], ...]

    def label(self, name: str) -> str:
        """A label's value, empty if it has none."""
        return next((value for key, value in self.labels if key == name), "")


@dataclass(frozen=True, slots=True)
class NextIds:
    """The next ids to hand out; none is used twice."""

    node: int
    group_id: int
    merge_id: int = 1


@dataclass(frozen=True, slots=True)
class PendingMerge:
    """A merge that has begun and whose end is not known yet: `left` is to take over `right`, both groups."""

    merge_id: int
    left: int
    right: int


class CatalogStorage:
    """The catalog's rows in a view."""

    def __init__(self, view: StateView) -> None:
        self._view = view

    def cluster_id(self) -> bytes:
        """The cluster's id."""
        cluster_id = self._view.get(_CLUSTER_KEY, EMPTY_SUFFIX)
        assert cluster_id is not None, "the catalog's rows begin with the cluster's id"
        return cluster_id

    def put_cluster_id(self, cluster_id: bytes) -> None:
        """Write the cluster's id."""
        self._view.put(_CLUSTER_KEY, EMPTY_SUFFIX, cluster_id)

    def upper_bound(self) -> int:
        """No tick at or above it was ever handed out."""
        return int.from_bytes(self._view.get(_UPPER_BOUND_KEY, EMPTY_SUFFIX) or b"\x01")

    def put_upper_bound(self, upper_bound: int) -> None:
        """Write the ceiling."""
        self._view.put(_UPPER_BOUND_KEY, EMPTY_SUFFIX, upper_bound.to_bytes(8))

    def next_ids(self) -> NextIds:
        """The next ids; the first ones in an empty view, which waits for its snapshot."""
        row = self._view.get(_NEXT_IDS_KEY, EMPTY_SUFFIX)
        return NextIds(1, 1) if row is None else NextIds(*decode_plain(row))

    def put_next_ids(self, ids: NextIds) -> None:
        """Write the next ids."""
        self._view.put(_NEXT_IDS_KEY, EMPTY_SUFFIX, encode_plain((ids.node, ids.group_id, ids.merge_id)))

    def settings(self) -> ClusterSettings:
        """The rules, the standard ones if none were set."""
        row = self._view.get(_SETTINGS_KEY, EMPTY_SUFFIX)
        settings = ClusterSettings() if row is None else decode(row)
        assert type(settings) is ClusterSettings, "the row of rules holds rules"
        return settings

    def put_settings(self, settings: ClusterSettings) -> None:
        """Write the rules."""
        self._view.put(_SETTINGS_KEY, EMPTY_SUFFIX, encode(settings))

    def node_for_token(self, token: bytes) -> int | None:
        """The node that joined with this token."""
        row = self._view.get(_TOKEN_PREFIX + token, EMPTY_SUFFIX)
        return None if row is None else int.from_bytes(row)

    def put_token(self, token: bytes, node: int) -> None:
        """Remember which node joined with this token, for ever."""
        self._view.put(_TOKEN_PREFIX + token, EMPTY_SUFFIX, node.to_bytes(8))

    def nodes(self) -> Iterator[NodeRecord]:
        """Every node, by id."""
        for _, _, value in self._view.scan(_NODE_PREFIX, _prefix_end(_NODE_PREFIX)):
            yield NodeRecord(*decode_plain(value))

    def put_node(self, row: NodeRecord) -> None:
        """Write a node."""
        self._view.put(*_encode_node(row))

    def ranges(self) -> Iterator[RangeEntry]:
        """Every descriptor, by start key."""
        for _, _, value in self._view.scan(_RANGE_PREFIX, _prefix_end(_RANGE_PREFIX)):
            yield _decode_range(value)

    def put_range(self, entry: RangeEntry) -> None:
        """Write a descriptor at its start key."""
        self._view.put(*_encode_range(entry))

    def merges(self) -> Iterator[PendingMerge]:
        """Every merge under way, by id."""
        for key, _, value in self._view.scan(_MERGE_PREFIX, _prefix_end(_MERGE_PREFIX)):
            yield PendingMerge(int.from_bytes(key[len(_MERGE_PREFIX) :]), *decode_plain(value))

    def put_merge(self, merge: PendingMerge) -> None:
        """Write a merge that begins."""
        self._view.put(
            _MERGE_PREFIX + merge.merge_id.to_bytes(8), EMPTY_SUFFIX, encode_plain((merge.left, merge.right))
        )

    def delete_merge(self, merge: PendingMerge) -> None:
        """Remove a merge that is over."""
        self._view.delete(_MERGE_PREFIX + merge.merge_id.to_bytes(8), EMPTY_SUFFIX)

    def merged_groups(self) -> Iterator[int]:
        """Every group that was merged away."""
        for key, _, _ in self._view.scan(_MERGED_PREFIX, _prefix_end(_MERGED_PREFIX)):
            yield int.from_bytes(key[len(_MERGED_PREFIX) :])

    def put_merged(self, merge: PendingMerge) -> None:
        """Remember for ever that the right side is no more."""
        self._view.put(_MERGED_PREFIX + merge.right.to_bytes(8), EMPTY_SUFFIX, encode_plain(merge.merge_id))

    def delete_range(self, entry: RangeEntry) -> None:
        """Remove the descriptor at a start key."""
        self._view.delete(_RANGE_PREFIX + encode_key(entry.descriptor.start), EMPTY_SUFFIX)


def bootstrap_rows(
    cluster_id: bytes, address: str, labels: tuple[tuple[str, str], ...] = (), settings: ClusterSettings | None = None
) -> list[CatalogRow]:
    """A fresh cluster's catalog: node 1, and group 1 over all keys with replica 1 on it."""
    everything = RangeDescriptor(1, MIN_KEY, MAX_KEY, 1, 0, (ReplicaDescriptor(1, 1, True),))
    rows = [
        (_CLUSTER_KEY, EMPTY_SUFFIX, cluster_id),
        _encode_range(RangeEntry(everything, 2)),
        (_NEXT_IDS_KEY, EMPTY_SUFFIX, encode_plain((2, 2))),
        _encode_node(NodeRecord(1, 0, "up", address, labels)),
        (_UPPER_BOUND_KEY, EMPTY_SUFFIX, (1).to_bytes(8)),
        (_SETTINGS_KEY, EMPTY_SUFFIX, encode(settings or ClusterSettings())),
    ]
    return sorted(rows)


def _encode_node(row: NodeRecord) -> CatalogRow:
    value = encode_plain((row.node, row.incarnation, row.state, row.address, row.labels))
    return _NODE_PREFIX + row.node.to_bytes(8), EMPTY_SUFFIX, value


def _encode_range(entry: RangeEntry) -> CatalogRow:
    """Flat, without class tags: a third of the time, and a restart reads every range."""
    each = entry.descriptor
    replicas = tuple((replica.node, replica.replica_id, replica.is_voter) for replica in each.replicas)
    return (
        _RANGE_PREFIX + encode_key(each.start),
        EMPTY_SUFFIX,
        encode_plain((each.group_id, each.start, each.end, *each.epoch, replicas, entry.next_replica_id)),
    )


def _decode_range(value: bytes) -> RangeEntry:
    group_id, start, end, range_version, configuration, replicas, next_replica_id = decode_plain(value)
    members = tuple(ReplicaDescriptor(*each) for each in replicas)
    return RangeEntry(RangeDescriptor(group_id, start, end, range_version, configuration, members), next_replica_id)


def _prefix_end(prefix: bytes) -> bytes:
    return prefix[:-1] + bytes((prefix[-1] + 1,))
