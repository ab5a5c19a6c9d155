"""The heartbeat loop, by which every node reports its liveness and its replicas to the placement driver.

Heartbeats carry only what changed since the last acknowledged one, so idle ranges cost nothing. Responses bring node
addresses, the placement driver's members, and replicas to destroy. `HeartbeatSender` tracks what was reported, and
accesses the store through `LocalReplicas`.
"""

from collections.abc import Callable, Iterable
from itertools import islice
from math import exp
from typing import Any, NamedTuple

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.records import Record
from argosy.node.protocol.messages import Incarnations
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.protocol.versions import VersionGate
from argosy.node.raftstore.store import Store
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import count_fitting
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.controller.load_meter import LoadMeter
from argosy.ranges.placement.controller.vitals import VitalsMeter
from argosy.ranges.placement.protocol.conditions import NodeVitals
from argosy.ranges.placement.protocol.config import (
    BROKEN_LINK_SECONDS,
    LOAD_AVERAGE_SECONDS,
    NODE_HEARTBEAT_SECONDS,
    NODE_HEARTBEAT_TIMEOUT_SECONDS,
    RANGES_PER_HEARTBEAT_MAX,
    REASON_CHARACTERS_MAX,
    REPORT_CHANGE_FRACTION,
    REPORTED_LOAD_MIN,
)
from argosy.ranges.placement.protocol.decommission import NodeRemoved, NodeSuperseded, duplicate_node_message
from argosy.ranges.placement.protocol.messages import NodeHeartbeat, NodeHeartbeatResponse, RangeReport
from argosy.ranges.placement.protocol.upgrade import NodeIncompatible, NodeVersions
from argosy.ranges.state.state_machine import RangeStateMachine
lazy from argosy.node.base.containment import contain

UpdateAddresses = Callable[[tuple[tuple[int, str], ...], tuple[tuple[int, str], ...], Incarnations], None]


class ReplicaStats(NamedTuple):
    """A cheap summary of a local replica. Its report can change only if these numbers do.

    `term` is the term in which the replica leads, or 0 for a follower or a replica that is not a range. `epoch` is
    (range version, configuration version). `size` is in bytes. `request_count` counts the requests received as leader,
    and `work` holds the counters of what they cost the leader and each follower.
    """

    replica_id: int
    term: int
    epoch: tuple[int, int]
    size: int
    request_count: int
    work: tuple[int, int] = (0, 0)


class LocalReplica(Record):
    """The data needed to report a local replica.

    `descriptor` is None for the placement driver and for a replica that is waiting for its first snapshot.
    `split_sibling` is the right side of the range's last split.
    """

    group_id: int
    stats: ReplicaStats
    descriptor: RangeDescriptor | None
    next_replica_id: int
    split_sibling: RangeDescriptor | None


class LocalReplicas:
    """The heartbeat sender's interface to the store.

    `update_addresses` is called with the addresses of all nodes (empty if unchanged), those of the placement
    driver's members, and their incarnations.
    `silent_seconds` is kept up to date with the suspect nodes in each response.
    """

    def __init__(self, store: Store, update_addresses: UpdateAddresses, silent_seconds: dict[int, float]) -> None:
        self._store = store
        self._update_addresses = update_addresses
        self._silent_seconds = silent_seconds
        self._vitals = VitalsMeter(store)

    def identity(self) -> NodeIdentity:
        """Return the node's identity, including its current incarnation."""
        return self._store.identity

    def now(self) -> float:
        """Return the store's clock, in seconds."""
        return self._store.now

    def write_stall_reason(self) -> str:
        """Return the reason why the node rejects writes, or an empty string."""
        store = self._store
        return store.write_stall_reason() or store.snapshots.shortage()

    def gateway_problems(self) -> tuple[str, ...]:
        """Return a sentence for each gateway process that does not serve, or keeps stopping."""
        return tuple([each[:REASON_CHARACTERS_MAX] for each in self._store.gateway_problems()])

    def is_warming(self) -> bool:
        """Return whether the node is still verifying its rows after a start."""
        return self._store.state.is_warming()

    def vitals(self) -> NodeVitals:
        """Return the node's disk space and delays."""
        return self._vitals.measure()

    def quarantined(self) -> list[tuple[int, int]]:
        """Return the group and replica id of each damaged replica."""
        return sorted(self._store.replicas.quarantined.items())

    def inconsistent(self) -> list[int]:
        """Return the groups whose replicas differ without a majority."""
        return self._store.scrubber.inconsistent_groups()

    def unreachable(self) -> tuple[int, ...]:
        """Return the nodes to which this one has had no link for BROKEN_LINK_SECONDS."""
        return self._store.outbox.unreachable_nodes(self._store.now, BROKEN_LINK_SECONDS)

    def take_changed(self) -> Iterable[int]:
        """Return the groups that were stepped, created or removed since the last call, which excludes quiesced ones.

        The first call returns all groups.
        """
        return self._store.pop_changed_groups()

    def stats(self, group_id: int) -> ReplicaStats | None:
        """Return the summary of the group's local replica, or None if there is none."""
        replica = self._store.replicas.by_group.get(group_id)
        if replica is None:
            return None
        machine = replica.machine
        if type(machine) is not RangeStateMachine:
            return ReplicaStats(replica.replica_id, 0, (0, 0), 0, 0)
        epoch = machine.range_version, machine.configuration.version
        work = machine.work, machine.command_work
        return ReplicaStats(replica.replica_id, replica.leader_term, epoch, machine.size, machine.request_count, work)

    def describe(self, group_id: int) -> LocalReplica | None:
        """Return the full description of the group's local replica, or None if there is none."""
        stats = self.stats(group_id)
        if stats is None:
            return None
        machine = self._store.replicas.by_group[group_id].machine
        if type(machine) is not RangeStateMachine:
            return LocalReplica(group_id, stats, None, 0, None)
        refusal = machine.routing_error(0)  # this error includes the right side of the last split
        split_sibling = (
            refusal.descriptors[1] if type(refusal) is EpochNotMatch and len(refusal.descriptors) > 1 else None
        )
        return LocalReplica(group_id, stats, machine.descriptor, machine.configuration.next_replica_id, split_sibling)

    def apply_response(self, reply: NodeHeartbeatResponse, sent_at: float) -> None:
        """Act on the response to the heartbeat that was sent at `sent_at`.

        Suspect and sick nodes are kept, and the wall clock is watched, in case this node leads the placement driver.
        """
        self._update_addresses(reply.addresses, reply.pd_nodes, reply.incarnations)
        self._silent_seconds.clear()
        self._silent_seconds.update((node, silent_seconds / 1000) for node, silent_seconds in reply.suspect_nodes)
        replica = self._store.replicas.by_group.get(PD_GROUP_ID)
        if replica is not None and isinstance(replica.machine, ClusterCatalog):
            replica.machine.timeline.clock.latest(self._store.now)
            if replica.machine.leader_state is None:
                replica.machine.cluster_view.sick_list.inherit(reply.sicknesses, self._store.now)
                if reply.unstepped_time is not None:
                    replica.machine.timeline.clock.compare(sent_at, reply.unstepped_time)
        self._store.snapshots.rate = reply.snapshot_rate
        if reply.wants_sync:
            self._store.log_batcher.probe()

    def drop(self, group_id: int, replica_id: int) -> None:
        """Destroy the group's local replica if its id is at most `replica_id`, which the catalog confirms as removed.

        A frozen replica is kept while its local merge target may still absorb it (rule M3).
        """
        if not self._is_needed_for_merge(group_id):
            self._store.replicas.remove(group_id, replica_id)

    def stop_removed(self, has_all_ranges: bool) -> None:
        """Stop the node because it was permanently removed from the cluster.

        It may still hold replicas that have moved. Unless the cluster `has_all_ranges`, they may have been given up.
        """
        self._store.removed_from_cluster = True
        if not has_all_ranges and self._store.replicas.by_group.keys() - {PD_GROUP_ID}:
            advice = (
                ", but still holds replicas. If they were given up with `argosy recover give-up`, its data directory "
                "may have the only copy of their data, so keep it until that data is restored. Otherwise the "
                "directory is no longer needed. To rejoin"
            )
        else:
            advice = ", and its replicas have moved to other nodes. You can delete its data directory; to rejoin"
        self._store.stop_reason = (
            f"node {self._store.identity.node} was permanently removed from its cluster{advice}, start with an empty "
            "data directory and --join"
        )

    def stop_superseded(self, address: str) -> None:
        """Stop the node because another process runs with its id. Two such processes can lose writes."""
        self._store.superseded_by = address
        self._store.stop_reason = duplicate_node_message(self._store.identity.node, address)

    def stop_incompatible(self, reason: str) -> None:
        """Stop the node because its release does not support the cluster version."""
        self._store.stop_reason = f"node {self._store.identity.node} stops: {reason}"

    def _is_needed_for_merge(self, group_id: int) -> bool:
        """Return whether the local merge target may still apply `CommitMerge`, which needs this frozen replica."""
        groups = self._store.replicas.by_group
        machine = groups[group_id].machine if group_id in groups else None
        if (
            not isinstance(machine, RangeStateMachine)
            or not machine.frozen_merge_id
            or machine.merge_target not in groups
        ):
            return False
        merge_target = groups[machine.merge_target].machine
        return (
            not isinstance(merge_target, RangeStateMachine) or merge_target.finished_merge_id < machine.frozen_merge_id
        )


# Called with (request, timeout in seconds). Returns the placement driver's reply, or None.
CallPd = Callable[[Any, float], Coro[Any]]


class _Reported(NamedTuple):
    """The last acknowledged report of a group. The fields after `term` are set only if `term` is not 0."""

    replica_id: int
    term: int
    epoch: tuple[int, int]
    size: int
    load: int
    work: tuple[int, int] = (0, 0)


def _longest_bound(local: LocalReplica | None) -> bytes:
    descriptors = () if local is None else (local.descriptor, local.split_sibling)
    return max((each.longest_bound for each in descriptors if each is not None), key=len, default=b"")


class HeartbeatSender:
    """The sender of one node's heartbeats. `busy_seconds` returns the total time for which the node has been busy.

    Invariants:

    - `_reported` is what the leader of `_pd_term` has acknowledged. A leader of another term gets a full report.
    - `_dirty` holds the groups with unreported changes, and `_loads` the groups that are not idle.
    - An inactive group costs nothing, and a descriptor is built only for a group with something to report.
    """

    def __init__(
        self,
        replicas: LocalReplicas,
        call_pd: CallPd,
        busy_seconds: Callable[[], float] = float,
        versions: VersionGate | None = None,
        on_response: Callable[[NodeHeartbeatResponse], None] = lambda response: None,
    ) -> None:
        self._on_response = on_response
        self._versions = versions or VersionGate()
        self._replicas = replicas
        self._call_pd = call_pd
        self._busy_seconds = busy_seconds
        self._meter = LoadMeter()
        self._pd_term = 0
        self._address_version = self._sequence = 0
        self._full_sync = True
        self._reported: dict[int, _Reported] = {}
        self._follower_reports: dict[int, _Reported] = {}  # by replica id; shared between groups to save memory
        self._dirty: set[int] = set()
        # Group id -> (request count, range version) at the last sample, for groups that have received requests.
        self._request_counts: dict[int, tuple[int, int]] = {}
        self._loads: dict[int, float] = {}
        self._sampled_at = 0.0

    def run(self) -> Coro[None]:
        """Send heartbeats for as long as the node runs."""
        while True:
            yield from self.send_heartbeat()
            yield Sleep(NODE_HEARTBEAT_SECONDS)

    def send_heartbeat(self) -> Coro[None]:
        """Report all changes, in as many heartbeats as needed. Stop at the first one that is not acknowledged."""
        changed = list(self._replicas.take_changed())
        try:
            self._sample(changed)
        except Exception as error:
            self._dirty.update(changed)
            contain("the samples of load", error)
        changes = self._collect_changes()
        while True:
            count = count_fitting(
                list(map(_longest_bound, islice(changes.values(), RANGES_PER_HEARTBEAT_MAX))), RANGES_PER_HEARTBEAT_MAX
            )
            batch, sent_at = dict(islice(changes.items(), count)), self._replicas.now()
            reply = yield from self._call_pd(self._build_heartbeat(batch), NODE_HEARTBEAT_TIMEOUT_SECONDS)
            if type(reply) is NodeRemoved:
                self._replicas.stop_removed(reply.has_all_ranges)
            if type(reply) is NodeSuperseded:
                self._replicas.stop_superseded(reply.address)
            if type(reply) is NodeIncompatible:
                self._replicas.stop_incompatible(reply.reason)
            if type(reply) is not NodeHeartbeatResponse:
                return
            has_news = self._versions.learn(reply.cluster_version, reply.target_version)
            self._on_response(reply)
            self._replicas.apply_response(reply, sent_at)
            if not self._handle_response(reply, batch):
                changes = self._collect_changes()  # a new leader needs a full report
                continue
            for group_id in batch:
                del changes[group_id]
            if not changes and not has_news:
                return

    def _sample(self, changed: list[int]) -> None:
        """Update the moving average of each active group's load, and mark changed groups as dirty."""
        now = self._replicas.now()
        elapsed, self._sampled_at = now - self._sampled_at, now
        weight = 1 - exp(-elapsed / LOAD_AVERAGE_SECONDS)
        sampled: list[tuple[int, ReplicaStats | None]] = []
        for group_id in sorted({*changed, *self._loads, *self._meter.active}):
            stats = self._replicas.stats(group_id)
            load = self._loads.pop(group_id, 0.0)
            if stats is None:
                self._request_counts.pop(group_id, None)
                self._meter.sample_range(group_id, (0, 0), (0, 0), elapsed)
            else:
                self._meter.sample_range(group_id, (stats.term, stats.epoch[0]), stats.work, elapsed)
                request_count, range_version = self._request_counts.get(group_id, (0, stats.epoch[0]))
                if stats.request_count:
                    self._request_counts[group_id] = stats.request_count, stats.epoch[0]
                if range_version < stats.epoch[0]:
                    load /= 2  # after a split, half of the requests go to the other side
                if elapsed > 0:
                    load += ((stats.request_count - request_count) / elapsed - load) * weight
                if load >= 1:
                    self._loads[group_id] = load
            sampled.append((group_id, stats))
        self._meter.sample_node(self._busy_seconds(), elapsed)
        for group_id, stats in sampled:
            if self._has_changed(group_id, stats):
                self._dirty.add(group_id)

    def _collect_changes(self) -> dict[int, LocalReplica | None]:
        """Return the groups whose state differs from their last report. None stands for a removed replica."""
        changes: dict[int, LocalReplica | None] = {}
        for group_id in sorted(self._dirty):
            if self._has_changed(group_id, self._replicas.stats(group_id)):
                changes[group_id] = self._replicas.describe(group_id)
            else:
                self._dirty.discard(group_id)
        return changes

    def _build_heartbeat(self, batch: dict[int, LocalReplica | None]) -> NodeHeartbeat:
        identity, gate = self._replicas.identity(), self._versions
        led_ranges: list[RangeReport] = []
        replicas: list[tuple[int, int]] = []
        split_siblings: list[RangeDescriptor] = []
        for local in batch.values():
            if local is None:
                continue
            replicas.append((local.group_id, local.stats.replica_id))
            report = self._range_report(local)
            if report is not None:
                led_ranges.append(report)
                if local.split_sibling is not None:
                    split_siblings.append(local.split_sibling)
        removed_groups = tuple(group_id for group_id, local in batch.items() if local is None)
        self._sequence += 1
        return NodeHeartbeat(
            identity.node,
            identity.incarnation,
            identity.address,
            self._pd_term,
            self._address_version,
            self._full_sync,
            tuple(led_ranges),
            tuple(split_siblings),
            tuple(replicas),
            removed_groups,
            self._replicas.write_stall_reason()[:REASON_CHARACTERS_MAX],
            identity.labels,
            self._sequence,
            tuple(self._replicas.quarantined()[:RANGES_PER_HEARTBEAT_MAX]),
            tuple(self._replicas.inconsistent()[:RANGES_PER_HEARTBEAT_MAX]),
            self._replicas.unreachable()[:RANGES_PER_HEARTBEAT_MAX],
            self._meter.busy_percent,
            self._meter.minor_work,
            NodeVersions(gate.supported.lowest, gate.supported.highest, gate.version, gate.promised),
            self._replicas.gateway_problems(),
            is_warming=self._replicas.is_warming(),
            vitals=self._replicas.vitals(),
        )

    def _handle_response(self, reply: NodeHeartbeatResponse, batch: dict[int, LocalReplica | None]) -> bool:
        """Act on a response, and return whether the batch was accepted. A leader of another term does not accept it."""
        self._address_version = reply.address_version
        for drop in reply.drops:
            self._replicas.drop(drop.group_id, drop.replica_id)
        if reply.pd_term != self._pd_term:
            self._pd_term = reply.pd_term
            self._full_sync = True
            self._dirty.update(self._reported)
            self._reported.clear()
            return False
        self._full_sync = False
        for group_id, local in batch.items():
            if local is None:
                self._reported.pop(group_id, None)
            else:
                self._reported[group_id] = self._as_reported(local)
            self._dirty.discard(group_id)
        return True

    def _range_report(self, local: LocalReplica) -> RangeReport | None:
        stats = local.stats
        if not stats.term or local.descriptor is None:
            return None
        load, (work, follower_work) = self._load(local.group_id), self._meter.work(local.group_id)
        return RangeReport(local.descriptor, local.next_replica_id, stats.term, stats.size, load, work, follower_work)

    def _load(self, group_id: int) -> int:
        load = int(self._loads.get(group_id, 0.0))
        return load if load > REPORTED_LOAD_MIN else 0  # so that dropping to idle is always reported

    def _as_reported(self, local: LocalReplica) -> _Reported:
        report, replica_id = self._range_report(local), local.stats.replica_id
        if report is None:
            return self._follower_reports.setdefault(replica_id, _Reported(replica_id, 0, (0, 0), 0, 0))
        work = self._meter.work(local.group_id)
        return _Reported(replica_id, report.term, report.descriptor.epoch, report.size, report.load, work)

    def _has_changed(self, group_id: int, stats: ReplicaStats | None) -> bool:
        reported = self._reported.get(group_id)
        if stats is None or reported is None:
            return (stats is None) != (reported is None)
        if (stats.replica_id, stats.term) != (reported.replica_id, reported.term):
            return True
        if not stats.term:
            return False
        load = self._load(group_id)
        has_drifted = _changed_enough(stats.size, reported.size, 0) or _changed_enough(
            load, reported.load, REPORTED_LOAD_MIN
        )
        return stats.epoch != reported.epoch or has_drifted or self._meter.has_changed(group_id, reported.work)


def _changed_enough(current: int, previous: int, min_delta: int) -> bool:
    """Return whether a value has moved by more than `min_delta` and by more than `REPORT_CHANGE_FRACTION`."""
    return abs(current - previous) > max(min_delta, previous * REPORT_CHANGE_FRACTION)
