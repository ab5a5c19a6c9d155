"""The plan by which a cluster begins again after majorities were lost for ever. Pure: directories in, changes out.

Owns which replica each group begins again from, what is written at the end of its log, and when there is no plan.
Does not own directories (node/storage/recovery.py, ranges/placement/recovery/collect.py), tiles of spans (ranges/placement/recovery/plan.py) or
what people are told and asked (argosy/cli/recover.py).

What it does, and why no harm is done in silence
------------------------------------------------
1. *Which groups.* One whose most up-to-date survivor can win an election among the survivors lost nothing and is left
   alone. Each other one begins again from that survivor: among all that is left nobody holds more. Group 0 always
   begins again, since it must hear of all this; if it had its majority, its most up-to-date survivor holds all of it.
2. *How.* By entries at the end of the survivor's log, under a term above all that were seen: a configuration in which
   it votes alone; `Renew` (ranges/state/unsafe_recovery.py), or `Recovered` and the new descriptors in group 0's. They are applied
   as entries are, so rows, marks and the catalog change in no other way. Other survivors of the group get the same
   configuration, in which they are not: they neither vote nor stand, and are destroyed when group 0 says so.
3. *The fence.* The cluster gets a new id. A node of the old one, and a client that still belongs to it, is refused in
   the handshake, whatever terms it has come to: should the lost come back, they cannot vote, tell a leader anything,
   or serve a client that has met the new cluster. Two halves that both live on are two clusters. (Terms and
   configurations alone would not do: a lost majority may go on electing leaders.) All survivors must take the plan;
   one that has not is of the old cluster, and refused likewise. Lost nodes are also removed in the catalog, for ever.
4. *Time.* A survivor's ceiling may be older than the last. The new one is `TICKS_SKIPPED` above every ceiling and every
   timestamp of a version, intent, verdict, bar, `closed` or `safe` that any survivor holds. Ticks that lost nodes gave
   out beyond what survivors know were given out since these last heard of an extension: at a million a second it would
   take 19 hours to use up what is skipped. Of 2**48 ticks each recovery takes a four-thousandth.
5. *Ids.* Replica ids, versions of configurations and spans, groups and merges go on above all that were seen, with a
   gap. Who used an id that nobody here has seen is of the old cluster, and never heard.
6. *Spans.* A split or merge may be known to one survivor only. Of two owners of a key the one with the larger span
   version is newer; the older one's range ends where the newer begins, or is dropped. What is left must cover all keys.

What is lost: all that was acknowledged after the last entry of the chosen logs, and nobody can tell how much. Until
then the history is not strictly serializable any more: ranges end at different moments, so of a transaction over
several some writes may be there and others not. An intent whose verdict is lost is settled by the rules X of txn.

Left out: a range, or group 0, of which no survivor holds a replica. An intent in a log that lags by more than the
retention, whose verdict has been collected elsewhere since: nothing settles it. Read next: ranges/placement/recovery/plan.py.

Spans that are to cover all keys once: which of several owners of a key is the newest. Pure.

Owns the rule of newer spans as a recovery applies it. Read next: ranges/placement/recovery/plan.py.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from sortedcontainers import SortedDict

from argosy.node.base.codec import Message, encode
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.errors import NodeError
from argosy.node.protocol.tags import Tag
from argosy.node.raft.membership import all_members, encode_configuration
from argosy.node.raft.messages import Configuration, EntryKind, Member
from argosy.node.storage.recovery import DataDirChange, LogRewrite
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, format_range_key
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.metadata.unsafe_recovery import UnsafeRecoverCluster
from argosy.ranges.placement.protocol.config import RANGES_PER_HEARTBEAT_MAX
from argosy.ranges.placement.protocol.messages import PutDescriptors
from argosy.ranges.placement.recovery.collect import RecoveryCatalogInfo, RecoveryNodeInfo, RecoveryReplicaInfo
from argosy.ranges.state.state_machine import pack_entry_header
from argosy.ranges.state.unsafe_recovery import UnsafeRecoverRange


@dataclass(frozen=True, slots=True)
class SpanOwner:
    """A range as its log has it; one that is `fixed` cannot be made shorter."""

    group_id: int
    start: bytes
    end: bytes
    range_version: int
    fixed: bool


def resolve_overlaps(owners: Sequence[SpanOwner]) -> dict[int, bytes | None]:
    """Group -> where its range ends then; None if newer ones own all of it.

    Newer ones (by span version) are laid first; what is older ends where the next newer one begins. Raises ValueError
    if two own a key at the same span version, or what is left of an older one is not its beginning.
    """
    ends: dict[int, bytes | None] = {}
    assigned: SortedDict[bytes, SpanOwner] = SortedDict()
    for owner in sorted(owners, key=lambda each: (-each.range_version, each.start, each.group_id)):
        overlapping = _overlapping(assigned, owner)
        conflicts = [each for each in overlapping if each.range_version == owner.range_version]
        if conflicts:
            raise ValueError(
                f"groups {conflicts[0].group_id} and {owner.group_id} own the same keys at the same span version"
            )
        gaps = _gaps(owner.start, owner.end, [(each.start, each.end) for each in overlapping])
        if not gaps:
            ends[owner.group_id] = None
            continue
        if len(gaps) > 1 or gaps[0][0] != owner.start or (owner.fixed and overlapping):
            newer = ", ".join(str(each.group_id) for each in overlapping)
            raise ValueError(
                f"of group {owner.group_id} the newer groups {newer} own a part in the midst, or its beginning"
            )
        ends[owner.group_id] = gaps[0][1]
        assigned[owner.start] = SpanOwner(owner.group_id, owner.start, gaps[0][1], owner.range_version, owner.fixed)
    return ends


def _overlapping(assigned: "SortedDict[bytes, SpanOwner]", owner: SpanOwner) -> list[SpanOwner]:
    """Those laid before that share a key with this one; they never overlap each other."""
    index = max(0, assigned.bisect_right(owner.start) - 1)
    near = [assigned[start] for start in assigned.islice(index, assigned.bisect_left(owner.end))]
    return [each for each in near if owner.start < each.end]


def uncovered_spans(spans: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    """Which of all keys that ranges are to cover lie in none of these."""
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


TIMESTAMP_GAP = 1 << 36
TIMESTAMP_LIMIT = 1 << 48
VERSION_GAP = 1 << 20  # of terms, replica ids, versions and merges, which nobody types
GROUP_ID_GAP = 1_000


class RecoveryPlanError(NodeError):
    """There is no safe way; the text says why, and what to do."""


class GroupDecision(Message, frozen=True, tag=Tag.GROUP_DECISION):
    """What becomes of a group: `outcome` is "kept", "anew" or "dropped"; where it is most up to date, and how far.

    `others` are (node, index, term) of the other survivors. `outdated`: group 0 knows of newer owners of its keys,
    of which nothing survives. `whole`: nothing of it is lost.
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
    """Everything that is done, and what it comes from. `changes` has one for each surviving node."""

    cluster: bytes
    new_cluster_id: bytes
    lost: tuple[int, ...]
    decisions: tuple[GroupDecision, ...]
    changes: tuple[DataDirChange, ...]


@dataclass(slots=True)
class _Survivor:
    """The most up-to-date survivor of a group. `end` is where its range ends from now on, None if it is dropped."""

    node: int
    info: RecoveryReplicaInfo
    unchanged: bool
    has_quorum: bool
    end: bytes | None


def make_plan(nodes: Sequence[RecoveryNodeInfo], lost: Collection[int], new_cluster_id: bytes) -> RecoveryPlan:
    """The plan for these survivors, all there are, when the `lost` never come back. Raises `NoPlan`."""
    return _RecoveryPlanner(nodes, lost, new_cluster_id).plan()


class _RecoveryPlanner:
    """1. `best` has every group of which a survivor holds rows; its ends are final after `_tile`."""

    def __init__(self, nodes: Sequence[RecoveryNodeInfo], lost: Collection[int], new_cluster_id: bytes) -> None:
        self._nodes = {each.node: each for each in nodes}
        self._lost = tuple(sorted(lost))
        self._new_cluster_id = new_cluster_id
        _validate_survivors(nodes, self._lost, new_cluster_id)
        self._groups: dict[int, list[tuple[int, RecoveryReplicaInfo]]] = {}
        for each in sorted(nodes, key=lambda each: each.node):
            for info in each.replicas:
                self._groups.setdefault(info.group_id, []).append((each.node, info))
        self.survivors: dict[int, _Survivor] = {}
        for group_id in sorted(self._groups):  # a right side has a larger id than its left
            self._choose_survivor(group_id)
        self._catalogs = [each.catalog for each in nodes if each.catalog is not None]
        self._catalog = self._require_catalog()

    # -- which replica ---------------------------------------------------------------------------------------------

    def _choose_survivor(self, group_id: int) -> None:
        found = [(node, info) for node, info in self._groups[group_id] if self._will_exist(node, info)]
        if not found:
            return
        node, info = max(found, key=lambda pair: (pair[1].last[::-1], pair[1].applied, _is_voter(pair[1]), -pair[0]))
        has_quorum = self._has_majority(info.members)
        self.survivors[group_id] = _Survivor(node, info, has_quorum and group_id != PD_GROUP_ID, has_quorum, info.end)

    def _will_exist(self, node: int, info: RecoveryReplicaInfo) -> bool:
        """It is there, or its node makes it, since the log that makes it counts."""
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
                "no survivor holds a replica of group 0, which knows the nodes and the ranges: "
                "bring the directory of a node that does"
            )
        removed = {node for node, state, _ in catalog.nodes if state == "removed"}
        known = {node for each in self._catalogs for node, _, _ in each.nodes}
        named = {each.node for survivor in self.survivors.values() for each in all_members(survivor.info.members)}
        missing = sorted((known | named) - removed - self._nodes.keys() - set(self._lost))
        if missing:
            raise RecoveryPlanError(
                f"nodes {_format_nodes(missing)} are neither lost nor looked at: add their directories, or what "
                "`argosy recover collect` made of them, or name them as lost, for ever"
            )
        unknown_nodes = sorted(set(self._lost) - known - named)
        if unknown_nodes:
            raise RecoveryPlanError(f"no survivor knows nodes {_format_nodes(unknown_nodes)}: was --lost mistyped?")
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
                f"{error}: there is no safe way to tell which is right; keep all directories, "
                "and bring that of another node that holds either"
            ) from error
        for group_id, end in ends.items():
            survivor = self.survivors[group_id]
            if survivor.unchanged and end is None and not survivor.info.frozen_merge_id:
                raise RecoveryPlanError(
                    f"group {group_id} has its majority, and a newer range owns its keys: keep all directories"
                )
            survivor.end = survivor.end if survivor.unchanged else end
        laid = [
            (survivor.info.start, end)
            for group_id, end in ends.items()
            if end and (survivor := self.survivors[group_id])
        ]
        for start, end in uncovered_spans(laid):
            holders = [each for each in self._catalog.descriptors if each.start < end and start < each.end]
            said = "; ".join(str(each) for each in holders)
            raise RecoveryPlanError(
                f"no survivor holds the keys [{format_range_key(start)}, {format_range_key(end)}) "
                f"(group 0 knows: {said or 'nothing'}): bring the directory of a node that does"
            )

    def _is_outdated(self, survivor: _Survivor) -> bool:
        end = survivor.info.end
        return any(
            each.range_version > survivor.info.range_version and each.start < end and survivor.info.start < each.end
            for each in self._catalog.descriptors
            if each.group_id not in self.survivors
        )

    # -- numbers ---------------------------------------------------------------------------------------------------

    def _choose_new_ids(self) -> None:
        """All of them above whatever was seen."""
        replicas = [info for found in self._groups.values() for _, info in found]
        descriptors = [each for catalog in self._catalogs for each in catalog.descriptors]
        spans = [each.range_version for each in replicas] + [each.range_version for each in descriptors]
        self._range_version = max(spans) + VERSION_GAP
        merges = [each.next_ids[2] for each in self._catalogs] + [each.frozen_merge_id + 1 for each in replicas]
        named = [each.node for info in replicas for each in all_members(info.members)]
        nodes = [each.next_ids[0] for each in self._catalogs] + [
            node + 1 for node in (*self._nodes, *self._lost, *named)
        ]
        groups = [each.next_ids[1] for each in self._catalogs] + [group_id + 1 for group_id in self._known_groups()]
        self._next_ids = max(nodes), max(groups) + GROUP_ID_GAP, max(merges) + VERSION_GAP
        newest = max(each.max_ts for each in replicas) >> LOGICAL_BITS
        self._upper_bound = max(newest + 1, *(each.upper_bound for each in self._catalogs)) + TIMESTAMP_GAP
        if self._upper_bound + TIMESTAMP_GAP > TIMESTAMP_LIMIT:
            raise RecoveryPlanError(
                f"the ticks of 48 bits are used up: {self._upper_bound}; dump the data and make a new cluster"
            )

    def _known_groups(self) -> set[int]:
        told = {each.group_id for catalog in self._catalogs for each in catalog.descriptors}
        gone = {group_id for each in self._nodes.values() for group_id in each.removed_groups}
        return told | gone | self._groups.keys()

    def _new_configuration(self, group_id: int) -> Configuration:
        """In which the best votes alone; of a dropped group, one in which nobody who is left votes."""
        known = [info.members for _, info in self._groups[group_id]]
        placed = [
            (each.configuration_version, following)
            for catalog in self._catalogs
            for each, following in zip(catalog.descriptors, catalog.next_replica_ids, strict=True)
            if each.group_id == group_id
        ]
        version = max([each.version for each in known] + [each for each, _ in placed]) + VERSION_GAP
        following = [each.next_replica_id for each in known] + [each for _, each in placed]
        free = max(following + [info.replica_id + 1 for _, info in self._groups[group_id]]) + VERSION_GAP
        survivor = self.survivors[group_id]
        alone = (
            Member(free - 1, self._lost[0]) if survivor.end is None else Member(survivor.info.replica_id, survivor.node)
        )
        return Configuration(version, free, (alone,))

    # -- what is written -------------------------------------------------------------------------------------------

    def plan(self) -> RecoveryPlan:
        self._assign_spans()
        if all(each.has_quorum for each in self.survivors.values()):
            raise RecoveryPlanError("no group has lost its majority: start the nodes")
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
                    f"group {group_id} is made by the log of group {survivor.info.parent_group_id}, which is dropped"
                )
        written: dict[int, list[LogRewrite]] = {node: [] for node in self._nodes}
        for group_id, configuration in sorted(new_configurations.items()):
            for node, info in self._groups[group_id]:
                if self._will_exist(node, info):
                    written[node].append(self._log_rewrite(node, info, configuration, new_configurations))
        control = self.survivors[PD_GROUP_ID].node
        routes = ((control, self._nodes[control].address),)
        changes = tuple(
            DataDirChange(node, info.incarnation, info.cluster, self._new_cluster_id, routes, tuple(written[node]))
            for node, info in sorted(self._nodes.items())
        )
        choices = tuple(self._decision(group_id) for group_id in sorted(self.survivors))
        return RecoveryPlan(self._nodes[control].cluster, self._new_cluster_id, self._lost, choices, changes)

    def _log_rewrite(
        self,
        node: int,
        info: RecoveryReplicaInfo,
        configuration: Configuration,
        new_configurations: dict[int, Configuration],
    ) -> LogRewrite:
        survivor = self.survivors[info.group_id]
        chosen = survivor.node == node and survivor.end is not None
        term = max(each.stored_term for _, each in self._groups[info.group_id]) + VERSION_GAP
        bodies = (
            []
            if not chosen
            else self._pd_commands(new_configurations)
            if info.group_id == PD_GROUP_ID
            else [self._range_command(survivor)]
        )
        entries = [(term, int(EntryKind.CONFIGURATION), encode_configuration(configuration))]
        entries += [(term, int(EntryKind.COMMAND), body) for body in bodies]
        upto = info.last[0] if chosen else info.committed  # what was never settled is not to be there for ever
        return LogRewrite(
            info.group_id,
            info.stored_last,
            info.stored_term,
            (term, info.replica_id if chosen else 0, info.committed),
            info.log_base if info.log_reset else (0, 0),
            upto + 1,
            tuple(entries),
        )

    def _range_command(self, survivor: _Survivor) -> bytes:
        assert survivor.end is not None, "a dropped range is not renewed"
        return pack_entry_header(survivor.info.range_version) + encode(
            UnsafeRecoverRange(self._range_version, survivor.end, self._next_ids[2] - 1)
        )

    def _pd_commands(self, new_configurations: dict[int, Configuration]) -> list[bytes]:
        """What group 0 is told."""
        stays = {group_id for group_id, survivor in self.survivors.items() if survivor.end is not None}
        merged = tuple(sorted(self._known_groups() - stays - {PD_GROUP_ID}))
        merges = tuple(
            (survivor.info.frozen_merge_id, survivor.info.merge_target, group_id)
            for group_id, survivor in sorted(self.survivors.items())
            if survivor.unchanged
            and survivor.info.frozen_merge_id
            and survivor.info.merge_target in stays
            and group_id not in self._catalog.merged
        )
        left = tuple((node, info.address) for node, info in sorted(self._nodes.items()))
        bodies = [
            encode(
                UnsafeRecoverCluster(
                    self._new_cluster_id, self._lost, left, self._upper_bound, self._next_ids, merged, merges
                )
            )
        ]
        told = [group_id for group_id in sorted(stays & new_configurations.keys()) if group_id != PD_GROUP_ID]
        for first in range(0, len(told), RANGES_PER_HEARTBEAT_MAX):
            some = told[first : first + RANGES_PER_HEARTBEAT_MAX]
            descriptors = tuple(self._descriptor(group_id, new_configurations[group_id]) for group_id in some)
            bodies.append(
                encode(
                    PutDescriptors(
                        descriptors, tuple(new_configurations[group_id].next_replica_id for group_id in some)
                    )
                )
            )
        return bodies

    def _descriptor(self, group_id: int, configuration: Configuration) -> RangeDescriptor:
        survivor = self.survivors[group_id]
        assert survivor.end is not None, "a dropped range is not placed"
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
            group_id, outcome, info.start, end, survivor.node, info.replica_id, *info.last, others, outdated, survivor.has_quorum
        )  # fmt: skip


def _validate_survivors(nodes: Sequence[RecoveryNodeInfo], lost: Sequence[int], new_cluster_id: bytes) -> None:
    if not lost:
        raise RecoveryPlanError("name the nodes that are lost for ever")
    if not nodes:
        raise RecoveryPlanError("name the directories of all nodes that are left: --data, or --collected")
    ids = sorted({each.cluster for each in nodes})
    if len(ids) != 1:
        raise RecoveryPlanError(
            f"these directories belong to several clusters: {', '.join(each.hex() for each in ids)}"
        )
    assert new_cluster_id != ids[0], "the new cluster has another id"
    duplicates = sorted({each.node for each in nodes if sum(other.node == each.node for other in nodes) > 1})
    if duplicates:
        raise RecoveryPlanError(
            f"there are several directories of nodes {_format_nodes(duplicates)}: which one is right?"
        )
    both = sorted({each.node for each in nodes} & set(lost))
    if both:
        raise RecoveryPlanError(f"nodes {_format_nodes(both)} are named as lost, and here are their directories")


def _is_voter(info: RecoveryReplicaInfo) -> bool:
    return any(each.replica_id == info.replica_id for each in info.members.voters + info.members.outgoing)


def _format_nodes(nodes: Sequence[int]) -> str:
    return ", ".join(map(str, nodes))
