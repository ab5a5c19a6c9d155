"""The storage format of the cluster catalog.

All row prefixes lie in [CATALOG_START, CATALOG_END). A prefix is a zero byte, a letter for the kind of row, and then
fixed-length or escaped bytes, so that no prefix starts with another one. Every suffix is empty.
"""

from collections.abc import Iterator
from hashlib import sha256

from argosy.node.base.codec import decode, decode_plain, encode, encode_plain
from argosy.node.base.records import Record
from argosy.node.base.spans import after_prefix
from argosy.node.protocol.state_machine import StateView
from argosy.node.protocol.tags import Tag
from argosy.node.protocol.versions import FIRST_VERSION
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, encode_key
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.metadata.range_index import RangeEntry
from argosy.ranges.placement.protocol.access import AccessRules
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS, ClusterSettings
from argosy.ranges.placement.protocol.timeline import StoreIdlePeriod
from argosy.ranges.placement.protocol.upgrade import NodeVersions

CATALOG_START = b"\x00"
CATALOG_END = b"\x01"
EMPTY_SUFFIX = b""

_CLUSTER_KEY = b"\x00c"
_UPPER_BOUND_KEY = b"\x00o"
_RESTORE_KEY = b"\x00b"
_GC_BOUNDS_KEY = b"\x00g"
_RETENTION_KEY = b"\x00e"
_NEXT_IDS_KEY = b"\x00i"
_SETTINGS_KEY = b"\x00r"
_LEADER_PREFERENCES_KEY = b"\x00l"
_PD_VOTERS_KEY = b"\x00p"
_SNAPSHOT_RATE_KEY = b"\x00s"
_ACCESS_RULES_KEY = b"\x00a"
_VERSION_KEY = b"\x00v"
_NODE_VERSIONS_PREFIX = b"\x00w"
_PLACEMENT_RULE_PREFIX = b"\x00q"
_NODE_PREFIX = b"\x00n"
_TOKEN_PREFIX = b"\x00t"
_RANGE_PREFIX = b"\x00d"
_MERGE_PREFIX = b"\x00m"
_MERGED_PREFIX = b"\x00x"
_IDLE_PERIOD_PREFIX = b"\x00h"

CatalogRow = tuple[bytes, bytes, bytes]


class NodeRecord(Record):
    """A node's catalog entry: its latest incarnation, administrative state, address and labels."""

    node: int
    incarnation: int
    state: str
    address: str
    labels: tuple[tuple[str, str], ...]

    def label(self, name: str) -> str:
        """Return the value of a label, or an empty string if it is not set."""
        return next((value for key, value in self.labels if key == name), "")


class NextIds(Record):
    """The next ids to allocate. Ids are never reused."""

    node: int
    group_id: int
    merge_id: int = 1


class PendingMerge(Record):
    """A merge of the group `right` into the group `left` whose outcome the catalog does not know yet."""

    merge_id: int
    left: int
    right: int


class GcBounds(Record):
    """The timestamps for which a pass of garbage collection has begun, and for which one has ended (rule F5)."""

    min_start_ts: int = 0
    safe_point: int = 0


class CatalogStorage:
    """Typed access to the catalog's rows."""

    def __init__(self, view: StateView) -> None:
        self._view = view

    def cluster_id(self) -> bytes:
        """Return the cluster id."""
        cluster_id = self._view.get(_CLUSTER_KEY, EMPTY_SUFFIX)
        assert cluster_id is not None, "the catalog has no cluster id"
        return cluster_id

    def put_cluster_id(self, cluster_id: bytes) -> None:
        """Write the cluster id."""
        self._view.put(_CLUSTER_KEY, EMPTY_SUFFIX, cluster_id)

    def upper_bound(self) -> int:
        """Return the oracle's upper bound. No timestamp at or above it has been allocated."""
        return int.from_bytes(self._view.get(_UPPER_BOUND_KEY, EMPTY_SUFFIX) or b"\x01")

    def put_upper_bound(self, upper_bound: int) -> None:
        """Write the oracle's upper bound."""
        self._view.put(_UPPER_BOUND_KEY, EMPTY_SUFFIX, upper_bound.to_bytes(8))

    def gc_bounds(self) -> GcBounds:
        """Return the bounds of garbage collection."""
        row = self._view.get(_GC_BOUNDS_KEY, EMPTY_SUFFIX)
        return GcBounds() if row is None else GcBounds(*decode_plain(row))

    def put_gc_bounds(self, bounds: GcBounds) -> None:
        """Write the bounds of garbage collection."""
        self._view.put(_GC_BOUNDS_KEY, EMPTY_SUFFIX, encode_plain((bounds.min_start_ts, bounds.safe_point)))

    def idle_periods(self) -> Iterator[StoreIdlePeriod]:
        """Yield the oracle's idle periods, ordered by timestamp."""
        for key, _, value in self._view.scan(_IDLE_PERIOD_PREFIX, after_prefix(_IDLE_PERIOD_PREFIX)):
            yield StoreIdlePeriod(int.from_bytes(key[len(_IDLE_PERIOD_PREFIX) :]), *decode_plain(value))

    def put_idle_period(self, period: StoreIdlePeriod) -> None:
        """Write an idle period."""
        steps = (period.stepped_ms, period.behind_ms, period.follows_unknown_step)
        value = encode_plain((period.start_ms, period.end_ms, *(steps if any(steps) else ())))
        self._view.put(_IDLE_PERIOD_PREFIX + period.read_ts.to_bytes(8), EMPTY_SUFFIX, value)

    def delete_idle_period(self, period: StoreIdlePeriod) -> None:
        """Delete an idle period."""
        self._view.delete(_IDLE_PERIOD_PREFIX + period.read_ts.to_bytes(8), EMPTY_SUFFIX)

    def restore_marker(self) -> bytes:
        """Return the marker of an unfinished restore, or empty bytes."""
        return self._view.get(_RESTORE_KEY, EMPTY_SUFFIX) or b""

    def put_restore_marker(self, marker: bytes) -> None:
        """Write the marker of a restore, which is empty once that has finished."""
        self._view.put(_RESTORE_KEY, EMPTY_SUFFIX, marker)

    def next_ids(self) -> NextIds:
        """Return the next ids, or the initial ones if this replica is still waiting for its snapshot."""
        row = self._view.get(_NEXT_IDS_KEY, EMPTY_SUFFIX)
        return NextIds(1, 1) if row is None else NextIds(*decode_plain(row))

    def put_next_ids(self, ids: NextIds) -> None:
        """Write the next ids."""
        self._view.put(_NEXT_IDS_KEY, EMPTY_SUFFIX, encode_plain((ids.node, ids.group_id, ids.merge_id)))

    def settings(self) -> ClusterSettings:
        """Return the cluster settings, or the defaults if none are stored."""
        row = self._view.get(_SETTINGS_KEY, EMPTY_SUFFIX)
        settings = ClusterSettings() if row is None else decode(row)
        assert type(settings) is ClusterSettings, "the settings row must hold ClusterSettings"
        return settings

    def put_settings(self, settings: ClusterSettings) -> None:
        """Write the cluster settings."""
        self._view.put(_SETTINGS_KEY, EMPTY_SUFFIX, _encode_settings(settings))

    def leader_preferences(self) -> tuple[Locality, ...]:
        """Return the localities in which leaders are kept. A cluster that has never had any stores no row for them."""
        row = self._view.get(_LEADER_PREFERENCES_KEY, EMPTY_SUFFIX)
        return () if row is None else tuple(Locality(*each) for each in decode_plain(row))

    def put_leader_preferences(self, preferences: tuple[Locality, ...]) -> None:
        """Write the localities in which leaders are kept."""
        self._view.put(_LEADER_PREFERENCES_KEY, EMPTY_SUFFIX, encode_plain(tuple(map(tuple, preferences))))

    def placement_rules(self) -> list[bytes]:
        """Return every encoded `PlacementRule`."""
        return [value for _, _, value in self._view.scan(_PLACEMENT_RULE_PREFIX, after_prefix(_PLACEMENT_RULE_PREFIX))]

    def put_placement_rule(self, subject: bytes, encoded: bytes | None) -> None:
        """Write a placement rule, or delete it."""
        key = _PLACEMENT_RULE_PREFIX + sha256(subject).digest()
        if encoded is None:
            self._view.delete(key, EMPTY_SUFFIX)
        else:
            self._view.put(key, EMPTY_SUFFIX, encoded)

    def fixed_pd_voters(self) -> int:
        """Return the number of voters that an operator has chosen for the placement driver, or 0."""
        return int.from_bytes(self._view.get(_PD_VOTERS_KEY, EMPTY_SUFFIX) or b"")

    def put_fixed_pd_voters(self, count: int) -> None:
        """Write the number of the placement driver's voters."""
        self._view.put(_PD_VOTERS_KEY, EMPTY_SUFFIX, count.to_bytes(1))

    def snapshot_rate(self) -> int:
        """Return the bytes of snapshots that a node may send in a second, or 0 without a limit."""
        return int.from_bytes(self._view.get(_SNAPSHOT_RATE_KEY, EMPTY_SUFFIX) or b"")

    def put_snapshot_rate(self, rate: int) -> None:
        """Write the limit on snapshots."""
        self._view.put(_SNAPSHOT_RATE_KEY, EMPTY_SUFFIX, rate.to_bytes(8))

    def retention_seconds(self) -> float | None:
        """Return the retention period, or None if no node was ever given one."""
        stored = self._view.get(_RETENTION_KEY, EMPTY_SUFFIX)
        return None if stored is None else float(decode_plain(stored))

    def put_retention_seconds(self, seconds: float) -> None:
        """Write the retention period."""
        self._view.put(_RETENTION_KEY, EMPTY_SUFFIX, encode_plain(float(seconds)))

    def access_rules(self) -> AccessRules:
        """Return the users and their roles. A cluster that has never had a user stores no row for them."""
        row = self._view.get(_ACCESS_RULES_KEY, EMPTY_SUFFIX)
        rules = AccessRules() if row is None else decode(row)
        assert type(rules) is AccessRules, "the access row must hold AccessRules"
        return rules

    def put_access_rules(self, rules: AccessRules) -> None:
        """Write the users and their roles."""
        self._view.put(_ACCESS_RULES_KEY, EMPTY_SUFFIX, _encode_access_rules(rules))

    def cluster_version(self) -> tuple[int, int, bool]:
        """Return the cluster version, its target, and whether it is held. Without a row, it is the first version."""
        row = self._view.get(_VERSION_KEY, EMPTY_SUFFIX)
        version, target, held = (FIRST_VERSION, FIRST_VERSION, False) if row is None else decode_plain(row)
        return version, target, held

    def put_cluster_version(self, version: int, target: int, held: bool) -> None:
        """Write the cluster version, its target, and whether it is held."""
        self._view.put(_VERSION_KEY, EMPTY_SUFFIX, encode_plain((version, target, held)))

    def node_versions(self) -> Iterator[tuple[int, NodeVersions]]:
        """Yield each node that has ever reported more than the first version, with its last report."""
        for key, _, value in self._view.scan(_NODE_VERSIONS_PREFIX, after_prefix(_NODE_VERSIONS_PREFIX)):
            yield int.from_bytes(key[len(_NODE_VERSIONS_PREFIX) :]), NodeVersions(*decode_plain(value))

    def put_node_versions(self, node: int, versions: NodeVersions) -> None:
        """Write the versions of a node."""
        value = encode_plain((versions.lowest, versions.highest, versions.version, versions.promised))
        self._view.put(_NODE_VERSIONS_PREFIX + node.to_bytes(8), EMPTY_SUFFIX, value)

    def node_for_token(self, token: bytes) -> int | None:
        """Return the node that joined with this token, if any."""
        row = self._view.get(_TOKEN_PREFIX + token, EMPTY_SUFFIX)
        return None if row is None else int.from_bytes(row)

    def put_token(self, token: bytes, node: int) -> None:
        """Record permanently which node joined with this token."""
        self._view.put(_TOKEN_PREFIX + token, EMPTY_SUFFIX, node.to_bytes(8))

    def nodes(self) -> Iterator[NodeRecord]:
        """Yield every node record, ordered by id."""
        for _, _, value in self._view.scan(_NODE_PREFIX, after_prefix(_NODE_PREFIX)):
            yield NodeRecord(*decode_plain(value))

    def put_node(self, row: NodeRecord) -> None:
        """Write a node record."""
        self._view.put(*_encode_node(row))

    def ranges(self) -> Iterator[RangeEntry]:
        """Yield every range entry, ordered by start key."""
        for _, _, value in self._view.scan(_RANGE_PREFIX, after_prefix(_RANGE_PREFIX)):
            yield _decode_range(value)

    def put_range(self, entry: RangeEntry) -> None:
        """Write a range entry under its start key."""
        self._view.put(*_encode_range(entry))

    def merges(self) -> Iterator[PendingMerge]:
        """Yield every pending merge, ordered by id."""
        for key, _, value in self._view.scan(_MERGE_PREFIX, after_prefix(_MERGE_PREFIX)):
            yield PendingMerge(int.from_bytes(key[len(_MERGE_PREFIX) :]), *decode_plain(value))

    def put_merge(self, merge: PendingMerge) -> None:
        """Write a pending merge."""
        self._view.put(
            _MERGE_PREFIX + merge.merge_id.to_bytes(8), EMPTY_SUFFIX, encode_plain((merge.left, merge.right))
        )

    def delete_merge(self, merge: PendingMerge) -> None:
        """Delete a merge that has ended."""
        self._view.delete(_MERGE_PREFIX + merge.merge_id.to_bytes(8), EMPTY_SUFFIX)

    def merged_groups(self) -> Iterator[int]:
        """Yield every group that was merged away."""
        for key, _, _ in self._view.scan(_MERGED_PREFIX, after_prefix(_MERGED_PREFIX)):
            yield int.from_bytes(key[len(_MERGED_PREFIX) :])

    def put_merged(self, merge: PendingMerge) -> None:
        """Record permanently that the merge's right group is gone."""
        self._view.put(_MERGED_PREFIX + merge.right.to_bytes(8), EMPTY_SUFFIX, encode_plain(merge.merge_id))

    def delete_range(self, entry: RangeEntry) -> None:
        """Delete the range entry under this entry's start key."""
        self._view.delete(_RANGE_PREFIX + encode_key(entry.descriptor.start), EMPTY_SUFFIX)


def bootstrap_rows(
    cluster_id: bytes,
    address: str,
    labels: tuple[tuple[str, str], ...] = (),
    settings: ClusterSettings | None = None,
    version: int = FIRST_VERSION,
) -> list[CatalogRow]:
    """Return the catalog rows of a new cluster: node 1, holding replica 1 of group 1, which covers all keys."""
    descriptor = RangeDescriptor(1, MIN_KEY, MAX_KEY, 1, 0, (ReplicaDescriptor(1, 1, True),))
    rows = [
        (_CLUSTER_KEY, EMPTY_SUFFIX, cluster_id),
        _encode_range(RangeEntry(descriptor, 2)),
        (_NEXT_IDS_KEY, EMPTY_SUFFIX, encode_plain((2, 2))),
        _encode_node(NodeRecord(1, 0, "up", address, labels)),
        (_UPPER_BOUND_KEY, EMPTY_SUFFIX, (1).to_bytes(8)),
        (_SETTINGS_KEY, EMPTY_SUFFIX, _encode_settings(settings or NEW_CLUSTER_SETTINGS)),
    ]
    if version != FIRST_VERSION:
        rows.append((_VERSION_KEY, EMPTY_SUFFIX, encode_plain((version, version, False))))
    return sorted(rows)


def _encode_settings(settings: ClusterSettings) -> bytes:
    """Encode the settings, and omit `balance_load` if it is off.

    Replicas may apply one logged `SetSettings` before and after an upgrade, and must store the same bytes for it.
    """
    if settings.balance_load:
        return encode(settings)
    splitting = settings.split_bytes, settings.split_load
    return encode(
        (Tag.CLUSTER_SETTINGS, settings.replicas, *splitting, settings.dead_milliseconds, settings.merge_bytes)
    )


def _encode_access_rules(rules: AccessRules) -> bytes:
    """Encode the rules. Empty later fields are left out, so that every release stores the same for an entry."""
    if rules.checked_at:
        return encode(rules)
    fields = rules.version, rules.enabled, rules.users, rules.last_number, rules.revoked_keys, rules.is_extended
    return encode((Tag.ACCESS_RULES, *fields, *([rules.max_age] if rules.max_age else [])))


def _encode_node(row: NodeRecord) -> CatalogRow:
    value = encode_plain((row.node, row.incarnation, row.state, row.address, row.labels))
    return _NODE_PREFIX + row.node.to_bytes(8), EMPTY_SUFFIX, value


def _encode_range(entry: RangeEntry) -> CatalogRow:
    """Encode an entry as a flat tuple. That takes a third of the time of tagged messages, and a restart reads all."""
    descriptor = entry.descriptor
    replicas = tuple((replica.node, replica.replica_id, replica.is_voter) for replica in descriptor.replicas)
    return (
        _RANGE_PREFIX + encode_key(descriptor.start),
        EMPTY_SUFFIX,
        encode_plain(
            (descriptor.group_id, descriptor.start, descriptor.end, *descriptor.epoch, replicas, entry.next_replica_id)
        ),
    )


def _decode_range(value: bytes) -> RangeEntry:
    group_id, start, end, range_version, configuration, replicas, next_replica_id = decode_plain(value)
    members = tuple(ReplicaDescriptor(*each) for each in replicas)
    return RangeEntry(RangeDescriptor(group_id, start, end, range_version, configuration, members), next_replica_id)
