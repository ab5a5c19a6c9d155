"""Planning of an offline recovery from permanent loss of quorum. The planner does no I/O.

A range that still has a quorum is left alone. Every other range, and always the placement driver, restarts from its
most up-to-date surviving replica. The plan appends entries to that replica's log which make it the only voter. The
cluster gets a new id, which fences off the lost nodes, and timestamps, ids and versions continue above everything that
the survivors have seen.

Writes acknowledged after the end of the chosen logs are lost, and a multi-range transaction may be left partly applied.
See "Recovery from loss of quorum" in `docs/internals/placement.md` for the rules and their reasons.
`node/storage/recovery.py` applies a plan, and `argosy/cli/recover.py` is the user interface.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass

from sortedcontainers import SortedDict

from argosy.node.base.codec import Message, encode
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.errors import NodeError
from argosy.node.protocol.tags import Tag
from argosy.node.raft.membership import all_members, encode_configuration
from argosy.node.raft.messages import Configuration, EntryKind, Member
from argosy.node.storage.recovery import DataDirChange, LogRewrite
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor, format_replicas
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, format_range_key
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.metadata.unsafe_recovery import UnsafeRecoverCluster
from argosy.ranges.placement.protocol.config import RANGES_PER_HEARTBEAT_MAX
from argosy.ranges.placement.protocol.messages import PutDescriptors
from argosy.ranges.placement.recovery.collect import RecoveryCatalogInfo, RecoveryNodeInfo, RecoveryReplicaInfo
from argosy.ranges.state.state_machine import pack_entry_header
from argosy.ranges.state.unsafe_recovery import UnsafeRecoverRange

TIMESTAMP_GAP = 1 << 36  # skipped by each recovery; 19 hours' worth at a million timestamps per second
TIMESTAMP_LIMIT = 1 << 48
VERSION_GAP = 1 << 20  # for terms, replica ids, versions and merge ids; can be large because users never type them
GROUP_ID_GAP = 1_000


@dataclass(frozen=True, slots=True)
class SpanOwner:
    """A range's claim to a span, according to its log. A `fixed` range cannot be truncated."""

    group_id: int
    start: bytes
    end: bytes
    range_version: int
    fixed: bool


def resolve_overlaps(owners: Sequence[SpanOwner]) -> dict[int, bytes | None]:
    """Map each group to the new end of its range, or to None if newer ranges cover all of it.

    Spans are assigned in descending order of range version, and an older range ends where a newer one starts. Raises
    ValueError if two ranges claim a key at the same version, or an overlap cannot be resolved by truncating the older
    range's end.
    """
    ends: dict[int, bytes | None] = {}
    assigned: SortedDict[bytes, SpanOwner] = SortedDict()
    for owner in sorted(owners, key=lambda each: (-each.range_version, each.start, each.group_id)):
        overlapping = _overlapping(assigned, owner)
        conflicts = [each for each in overlapping if each.range_version == owner.range_version]
        if conflicts:
            raise ValueError(
                f"ranges {conflicts[0].group_id} and {owner.group_id} claim the same keys at the same range version"
            )
        gaps = _gaps(owner.start, owner.end, [(each.start, each.end) for each in overlapping])
        if not gaps:
            ends[owner.group_id] = None
            continue
        if len(gaps) > 1 or gaps[0][0] != owner.start or (owner.fixed and overlapping):
            newer = ", ".join(str(each.group_id) for each in overlapping)
            raise ValueError(
                f"the newer ranges {newer} overlap range {owner.group_id} in a way that shortening it cannot resolve"
            )
        ends[owner.group_id] = gaps[0][1]
        assigned[owner.start] = SpanOwner(owner.group_id, owner.start, gaps[0][1], owner.range_version, owner.fixed)
    return ends


def _overlapping(assigned: "SortedDict[bytes, SpanOwner]", owner: SpanOwner) -> list[SpanOwner]:
    """Return the assigned spans that overlap `owner`. Assigned spans never overlap each other."""
    index = max(0, assigned.bisect_right(owner.start) - 1)
    candidates = [assigned[start] for start in assigned.islice(index, assigned.bisect_left(owner.end))]
    return [each for each in candidates if owner.start < each.end]


def uncovered_spans(spans: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    """Return the parts of the key space that none of the spans covers."""
    return _gaps(MIN_KEY, MAX_KEY, spans)


def _gaps(start: bytes, end: bytes, spans: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    gaps = []
    for first, last in sorted(spans):
        if start < first:
            gaps.append((start, min(first, end)))
        start = max(start, last)
    if start < end:
        gaps.append((start, end))
    return gaps


class RecoveryPlanError(NodeError):
    """No safe recovery plan exists. The message gives the reason and the next step."""


class GroupDecision(Message, frozen=True, tag=Tag.GROUP_DECISION):
    """The plan for one group, with the location and last log position of its most up-to-date survivor.

    `outcome` is "kept", "dropped", or "anew" for a group that restarts from that survivor. `others` lists (node, index,
    term) of the other survivors. `outdated` is True if the catalog knows newer owners of the group's keys that have no
    survivor. `has_quorum` is True if the group lost nothing.
    """

    group_id: int
    outcome: str
    start: bytes
    end: bytes
    node: int
    replica_id: int
    index: int
    term: int
    others: tuple[tuple[int, int, int], ...]
    outdated: bool
    has_quorum: bool


class RecoveryPlan(Message, frozen=True, tag=Tag.RECOVERY_PLAN):
    """A complete recovery plan. `changes` has one item for each surviving node."""

    cluster: bytes
    new_cluster_id: bytes
    lost: tuple[int, ...]
    decisions: tuple[GroupDecision, ...]
    changes: tuple[DataDirChange, ...]


@dataclass(slots=True)
class _Survivor:
    """The most up-to-date survivor of a group. `end` is the new end of its range, or None if the range is dropped."""

    node: int
    info: RecoveryReplicaInfo
    unchanged: bool
    has_quorum: bool
    end: bytes | None


def make_plan(
    nodes: Sequence[RecoveryNodeInfo],
    lost: Collection[int],
    new_cluster_id: bytes,
    format_key: Callable[[bytes], str] = format_range_key,
) -> RecoveryPlan:
    """Plan the recovery from all surviving nodes, given that the `lost` nodes never return.

    Raises `RecoveryPlanError` if there is no safe plan.
    """
    return _RecoveryPlanner(nodes, lost, new_cluster_id, format_key).plan()


class _RecoveryPlanner:
    """The state of one planning run.

    `survivors` contains every group with an initialized surviving replica. Their ends are final after `_assign_spans`.
    """

    def __init__(
        self,
        nodes: Sequence[RecoveryNodeInfo],
        lost: Collection[int],
        new_cluster_id: bytes,
        format_key: Callable[[bytes], str],
    ) -> None:
        self._format_key = format_key
        self._nodes = {each.node: each for each in nodes}
        self._lost = tuple(sorted(lost))
        self._new_cluster_id = new_cluster_id
        _validate_survivors(nodes, self._lost, new_cluster_id)
        self._groups: dict[int, list[tuple[int, RecoveryReplicaInfo]]] = {}
        for each in sorted(nodes, key=lambda each: each.node):
            for info in each.replicas:
                self._groups.setdefault(info.group_id, []).append((each.node, info))
        self.survivors: dict[int, _Survivor] = {}
        for group_id in sorted(self._groups):  # parents first: the right side of a split has the larger id
            self._choose_survivor(group_id)
        self._catalogs = [each.catalog for each in nodes if each.catalog is not None]
        self._catalog = self._require_catalog()

    # -- choice of survivors -----------------------------------------------------------------------------------------

    def _choose_survivor(self, group_id: int) -> None:
        candidates = [(node, info) for node, info in self._groups[group_id] if self._will_exist(node, info)]
        if not candidates:
            return
        node, info = max(
            candidates, key=lambda pair: (pair[1].last[::-1], pair[1].applied, _is_voter(pair[1]), -pair[0])
        )
        has_quorum = self._has_majority(info.members)
        self.survivors[group_id] = _Survivor(node, info, has_quorum and group_id != PD_GROUP_ID, has_quorum, info.end)

    def _will_exist(self, node: int, info: RecoveryReplicaInfo) -> bool:
        """Return whether the replica exists, or its node will create it because the log with its split is kept."""
        parent = self.survivors.get(info.parent_group_id)
        return info.is_certain or (parent is not None and (parent.unchanged or parent.node == node))

    def _has_majority(self, configuration: Configuration) -> bool:
        halves = [half for half in (configuration.voters, configuration.outgoing) if half]
        return all(2 * sum(each.node in self._nodes for each in half) > len(half) for half in halves)

    def _require_catalog(self) -> RecoveryCatalogInfo:
        survivor = self.survivors.get(PD_GROUP_ID)
        catalog = None if survivor is None else self._nodes[survivor.node].catalog
        if catalog is None:
            raise RecoveryPlanError(
                "no surviving node holds a replica of the placement driver; add the data directory of a node that does"
            )
        removed = {node for node, state, _ in catalog.nodes if state == "removed"}
        catalog_nodes = {node for each in self._catalogs for node, _, _ in each.nodes}
        member_nodes = {
            each.node for survivor in self.survivors.values() for each in all_members(survivor.info.members)
        }
        missing = sorted((catalog_nodes | member_nodes) - removed - self._nodes.keys() - set(self._lost))
        if missing:
            raise RecoveryPlanError(
                f"nodes {_format_nodes(missing)} are not accounted for; add their data directories or the "
                "output of `argosy recover collect`, or list them in --lost if they are permanently lost"
            )
        unknown_nodes = sorted(set(self._lost) - catalog_nodes - member_nodes)
        if unknown_nodes:
            raise RecoveryPlanError(
                f"no surviving node knows nodes {_format_nodes(unknown_nodes)}; check the ids in --lost"
            )
        return catalog

    # -- spans -----------------------------------------------------------------------------------------------------

    def _assign_spans(self) -> None:
        owners = [
            SpanOwner(group_id, survivor.info.start, survivor.info.end, survivor.info.range_version, survivor.unchanged)
            for group_id, survivor in self.survivors.items()
            if group_id != PD_GROUP_ID
        ]
        try:
            ends = resolve_overlaps(owners)
        except ValueError as error:
            raise RecoveryPlanError(
                f"{error}, so no safe plan exists; keep all data directories, and add that of another node "
                "that holds one of these ranges"
            ) from error
        for group_id, end in ends.items():
            survivor = self.survivors[group_id]
            if survivor.unchanged and end is None and not survivor.info.frozen_merge_id:
                raise RecoveryPlanError(
                    f"range {group_id} still has its majority, but a newer range claims its keys, so no safe "
                    "plan exists; keep all data directories"
                )
            survivor.end = survivor.end if survivor.unchanged else end
        covered = [
            (survivor.info.start, end)
            for group_id, end in ends.items()
            if end and (survivor := self.survivors[group_id])
        ]
        for start, end in uncovered_spans(covered):
            holders = [each for each in self._catalog.descriptors if each.start < end and start < each.end]
            catalog_ranges = "; ".join(f"range {each.group_id} on nodes {format_replicas(each)}" for each in holders)
            raise RecoveryPlanError(
                f"no surviving node holds the keys [{self._format_key(start)}, {self._format_key(end)}) (the "
                f"placement driver lists: {catalog_ranges or 'nothing'}); add the data directory of a node that does, "
                "or start the survivors and run `argosy recover give-up`"
            )

    def _is_outdated(self, survivor: _Survivor) -> bool:
        end = survivor.info.end
        return any(
            each.range_version > survivor.info.range_version and each.start < end and survivor.info.start < each.end
            for each in self._catalog.descriptors
            if each.group_id not in self.survivors
        )

    # -- ids, versions and timestamps --------------------------------------------------------------------------------

    def _choose_new_ids(self) -> None:
        """Choose the range version, ids and timestamp upper bound above all values that any survivor has seen."""
        replicas = [info for group_replicas in self._groups.values() for _, info in group_replicas]
        descriptors = [each for catalog in self._catalogs for each in catalog.descriptors]
        range_versions = [each.range_version for each in replicas] + [each.range_version for each in descriptors]
        self._range_version = max(range_versions) + VERSION_GAP
        merges = [each.next_ids[2] for each in self._catalogs] + [each.frozen_merge_id + 1 for each in replicas]
        member_nodes = [each.node for info in replicas for each in all_members(info.members)]
        nodes = [each.next_ids[0] for each in self._catalogs] + [
            node + 1 for node in (*self._nodes, *self._lost, *member_nodes)
        ]
        groups = [each.next_ids[1] for each in self._catalogs] + [group_id + 1 for group_id in self._known_groups()]
        self._next_ids = max(nodes), max(groups) + GROUP_ID_GAP, max(merges) + VERSION_GAP
        max_ts = max(each.max_ts for each in replicas) >> LOGICAL_BITS
        self._upper_bound = max(max_ts + 1, *(each.upper_bound for each in self._catalogs)) + TIMESTAMP_GAP
        if self._upper_bound + TIMESTAMP_GAP > TIMESTAMP_LIMIT:
            raise RecoveryPlanError(
                f"the 48-bit timestamps are exhausted (upper bound: {self._upper_bound}); export the data "
                "and create a new cluster"
            )

    def _known_groups(self) -> set[int]:
        in_catalog = {each.group_id for catalog in self._catalogs for each in catalog.descriptors}
        removed = {group_id for each in self._nodes.values() for group_id in each.removed_groups}
        return in_catalog | removed | self._groups.keys()

    def _new_configuration(self, group_id: int) -> Configuration:
        """Return a configuration whose only voter is the chosen survivor, or a lost node if the group is dropped."""
        configurations = [info.members for _, info in self._groups[group_id]]
        catalog_entries = [
            (each.configuration_version, next_id)
            for catalog in self._catalogs
            for each, next_id in zip(catalog.descriptors, catalog.next_replica_ids, strict=True)
            if each.group_id == group_id
        ]
        version = max([each.version for each in configurations] + [each for each, _ in catalog_entries]) + VERSION_GAP
        next_ids = [each.next_replica_id for each in configurations] + [each for _, each in catalog_entries]
        next_replica_id = max(next_ids + [info.replica_id + 1 for _, info in self._groups[group_id]]) + VERSION_GAP
        survivor = self.survivors[group_id]
        sole_voter = (
            Member(next_replica_id - 1, self._lost[0])
            if survivor.end is None
            else Member(survivor.info.replica_id, survivor.node)
        )
        return Configuration(version, next_replica_id, (sole_voter,))

    # -- log rewrites ------------------------------------------------------------------------------------------------

    def plan(self) -> RecoveryPlan:
        self._assign_spans()
        if all(each.has_quorum for each in self.survivors.values()):
            raise RecoveryPlanError("no range has lost its majority, so no recovery is needed; start the nodes")
        self._choose_new_ids()
        new_configurations = {
            group_id: self._new_configuration(group_id)
            for group_id, survivor in self.survivors.items()
            if not survivor.unchanged
        }
        for group_id, survivor in self.survivors.items():
            parent = self.survivors.get(survivor.info.parent_group_id)
            if (
                group_id in new_configurations
                and survivor.end is not None
                and not survivor.info.is_certain
                and (parent is None or parent.end is None)
            ):
                raise RecoveryPlanError(
                    f"range {group_id} would be created by a split in the log of range "
                    f"{survivor.info.parent_group_id}, which the recovery drops, so no safe plan exists"
                )
        rewrites: dict[int, list[LogRewrite]] = {node: [] for node in self._nodes}
        for group_id, configuration in sorted(new_configurations.items()):
            for node, info in self._groups[group_id]:
                if self._will_exist(node, info):
                    rewrites[node].append(self._log_rewrite(node, info, configuration, new_configurations))
        pd_node = self.survivors[PD_GROUP_ID].node
        routes = ((pd_node, self._nodes[pd_node].address),)
        changes = tuple(
            DataDirChange(node, info.incarnation, info.cluster, self._new_cluster_id, routes, tuple(rewrites[node]))
            for node, info in sorted(self._nodes.items())
        )
        decisions = tuple(self._decision(group_id) for group_id in sorted(self.survivors))
        return RecoveryPlan(self._nodes[pd_node].cluster, self._new_cluster_id, self._lost, decisions, changes)

    def _log_rewrite(
        self,
        node: int,
        info: RecoveryReplicaInfo,
        configuration: Configuration,
        new_configurations: dict[int, Configuration],
    ) -> LogRewrite:
        survivor = self.survivors[info.group_id]
        is_chosen = survivor.node == node and survivor.end is not None
        term = max(each.stored_term for _, each in self._groups[info.group_id]) + VERSION_GAP
        bodies = (
            []
            if not is_chosen
            else self._pd_commands(new_configurations)
            if info.group_id == PD_GROUP_ID
            else [self._range_command(survivor)]
        )
        entries = [(term, int(EntryKind.CONFIGURATION), encode_configuration(configuration))]
        entries += [(term, int(EntryKind.COMMAND), body) for body in bodies]
        # The other survivors discard the entries that they do not know to be committed.
        last_kept = info.last[0] if is_chosen else info.committed
        return LogRewrite(
            info.group_id,
            info.stored_last,
            info.stored_term,
            (term, info.replica_id if is_chosen else 0, info.committed),
            info.log_base if info.log_reset else (0, 0),
            last_kept + 1,
            tuple(entries),
        )

    def _range_command(self, survivor: _Survivor) -> bytes:
        assert survivor.end is not None, "a dropped range cannot be recovered"
        return pack_entry_header(survivor.info.range_version) + encode(
            UnsafeRecoverRange(self._range_version, survivor.end, self._next_ids[2] - 1)
        )

    def _pd_commands(self, new_configurations: dict[int, Configuration]) -> list[bytes]:
        """Return the encoded commands to append to the placement driver's log."""
        remaining = {group_id for group_id, survivor in self.survivors.items() if survivor.end is not None}
        merged = tuple(sorted(self._known_groups() - remaining - {PD_GROUP_ID}))
        merges = tuple(
            (survivor.info.frozen_merge_id, survivor.info.merge_target, group_id)
            for group_id, survivor in sorted(self.survivors.items())
            if survivor.unchanged
            and survivor.info.frozen_merge_id
            and survivor.info.merge_target in remaining
            and group_id not in self._catalog.merged
        )
        addresses = tuple((node, info.address) for node, info in sorted(self._nodes.items()))
        bodies = [
            encode(
                UnsafeRecoverCluster(
                    self._new_cluster_id, self._lost, addresses, self._upper_bound, self._next_ids, merged, merges
                )
            )
        ]
        recovered = [group_id for group_id in sorted(remaining & new_configurations.keys()) if group_id != PD_GROUP_ID]
        for first in range(0, len(recovered), RANGES_PER_HEARTBEAT_MAX):
            batch = recovered[first : first + RANGES_PER_HEARTBEAT_MAX]
            descriptors = tuple(self._descriptor(group_id, new_configurations[group_id]) for group_id in batch)
            bodies.append(
                encode(
                    PutDescriptors(
                        descriptors, tuple(new_configurations[group_id].next_replica_id for group_id in batch)
                    )
                )
            )
        return bodies

    def _descriptor(self, group_id: int, configuration: Configuration) -> RangeDescriptor:
        survivor = self.survivors[group_id]
        assert survivor.end is not None, "a dropped range has no descriptor"
        replicas = (ReplicaDescriptor(survivor.node, survivor.info.replica_id, True),)
        return RangeDescriptor(
            group_id, survivor.info.start, survivor.end, self._range_version, configuration.version, replicas
        )

    def _decision(self, group_id: int) -> GroupDecision:
        survivor = self.survivors[group_id]
        info = survivor.info
        outcome = "kept" if survivor.unchanged else "dropped" if survivor.end is None else "anew"
        others = tuple((node, *each.last) for node, each in self._groups[group_id] if node != survivor.node)
        outdated = outcome == "anew" and self._is_outdated(survivor)
        end = info.end if survivor.end is None else survivor.end
        return GroupDecision(
            group_id,
            outcome,
            info.start,
            end,
            survivor.node,
            info.replica_id,
            *info.last,
            others,
            outdated,
            survivor.has_quorum,
        )


def _validate_survivors(nodes: Sequence[RecoveryNodeInfo], lost: Sequence[int], new_cluster_id: bytes) -> None:
    if not lost:
        raise RecoveryPlanError("no lost nodes were given; list the permanently lost nodes in --lost")
    if not nodes:
        raise RecoveryPlanError("no surviving nodes were given; pass each of them with --data or --collected")
    ids = sorted({each.cluster for each in nodes})
    if len(ids) != 1:
        raise RecoveryPlanError(
            f"the data directories belong to different clusters: {', '.join(each.hex() for each in ids)}"
        )
    assert new_cluster_id != ids[0], "the new cluster id must differ from the old one"
    duplicates = sorted({each.node for each in nodes if sum(other.node == each.node for other in nodes) > 1})
    if duplicates:
        raise RecoveryPlanError(
            f"nodes {_format_nodes(duplicates)} were given more than once; pass only the current data directory of each"
        )
    both = sorted({each.node for each in nodes} & set(lost))
    if both:
        raise RecoveryPlanError(
            f"nodes {_format_nodes(both)} are listed in --lost, but their data directories were also given"
        )


def _is_voter(info: RecoveryReplicaInfo) -> bool:
    return any(each.replica_id == info.replica_id for each in info.members.voters + info.members.outgoing)


def _format_nodes(nodes: Sequence[int]) -> str:
    return ", ".join(map(str, nodes))
