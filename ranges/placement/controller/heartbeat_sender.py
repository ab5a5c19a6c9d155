"""The reporter: every node tells group 0's leader that it lives, and what changed.

Owns what has been told and what has not, and acts on the answers: addresses, routes of group 0, replicas to destroy.
Idle ranges cost nothing: only what differs from what was told travels. Does not own the replicas themselves; it
sees them through `Holdings`. Read next: ranges/placement/controller/heartbeat_sender.py, ranges/placement/catalog/leader_state.py.

What the reporter sees of its node, and does to it.

Owns the reading of a host's groups for reports, and hands on what the answers say. Does not own the groups.
Read next: ranges/placement/controller/heartbeat_sender.py, node/raftstore/store.py.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from math import exp
from typing import Any, NamedTuple

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.raftstore.store import Store
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.messages import EpochNotMatch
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
from argosy.ranges.state.state_machine import RangeStateMachine

UpdateAddresses = Callable[[tuple[tuple[int, str], ...], tuple[tuple[int, str], ...]], None]


class ReplicaStats(NamedTuple):
    """A replica of this node in numbers: what its report would say is another one only if these are others.

    `term` is the one in which it leads, 0 if it does not, or is no range's; `epoch` is (span version, configuration
    version); `size` is in bytes; `asked` counts requests that came while it led.
    """

    replica_id: int
    term: int
    epoch: tuple[int, int]
    size: int
    request_count: int


@dataclass(frozen=True, slots=True)
class LocalReplica:
    """A replica of this node, as it can be reported.

    `descriptor` is None for group 0 and for replicas that wait for their first snapshot; `beside` is the right side
    of its last split.
    """

    group_id: int
    stats: ReplicaStats
    descriptor: RangeDescriptor | None
    next_replica_id: int
    split_sibling: RangeDescriptor | None


class LocalReplicas:
    """The replicas of a host. It is made with who learns addresses of nodes (none: unchanged), and those of group 0."""

    def __init__(self, store: Store, update_addresses: UpdateAddresses, silent_seconds: dict[int, float]) -> None:
        self._store = store
        self._update_addresses = update_addresses
        self._silent_seconds = silent_seconds

    def identity(self) -> NodeIdentity:
        """The node, in its present life."""
        return self._store.identity

    def now(self) -> float:
        """Seconds of the host's clock."""
        return self._store.now

    def write_stall_reason(self) -> str:
        """Why the node takes no writes; empty if it does."""
        return self._store.write_stall_reason()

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
        """Groups that were stepped, have come or gone since the last call (all at first); who sleeps costs nothing."""
        return self._store.pop_changed_groups()

    def stats(self, group_id: int) -> ReplicaStats | None:
        """The replica of a group in numbers, None if there is none (any more); costs little."""
        replica = self._store.replicas.by_group.get(group_id)
        if replica is None:
            return None
        machine = replica.machine
        if type(machine) is not RangeStateMachine:
            return ReplicaStats(replica.replica_id, 0, (0, 0), 0, 0)
        epoch = machine.range_version, machine.configuration.version
        return ReplicaStats(replica.replica_id, replica.leader_term, epoch, machine.size, machine.request_count)

    def describe(self, group_id: int) -> LocalReplica | None:
        """The replica of a group, None if there is none (any more)."""
        stats = self.stats(group_id)
        if stats is None:
            return None
        machine = self._store.replicas.by_group[group_id].machine
        if type(machine) is not RangeStateMachine:
            return LocalReplica(group_id, stats, None, 0, None)
        refusal = machine.routing_error(0)  # names the right side of the last split beside the range itself
        split_sibling = (
            refusal.descriptors[1] if type(refusal) is EpochNotMatch and len(refusal.descriptors) > 1 else None
        )
        return LocalReplica(group_id, stats, machine.descriptor, machine.configuration.next_replica_id, split_sibling)

    def apply_response(self, reply: NodeHeartbeatResponse) -> None:
        """Take in what it says of nodes: who is silent is for the replica of group 0, if there comes to be one here."""
        self._update_addresses(reply.addresses, reply.pd_nodes)
        self._silent_seconds.clear()
        self._silent_seconds.update((node, silent_seconds / 1000) for node, silent_seconds in reply.suspect_nodes)

    def drop(self, group_id: int, replica_id: int) -> None:
        """Destroy a replica that the catalog confirms as removed, and any with a smaller id; not one that its heir here
        may still absorb (M3)."""
        if not self._is_needed_for_merge(group_id):
            self._store.replicas.remove(group_id, replica_id)

    def stop_removed(self) -> None:
        """The node was removed from the cluster, which is for ever: end it."""
        self._store.removed_from_cluster = True
        self._store.stop_reason = (
            f"node {self._store.identity.node} was removed from its cluster, which is for ever: all that it held lies "
            "on other nodes. Its directory may be deleted; to come back, start on an empty one with --join"
        )

    def stop_superseded(self, address: str) -> None:
        """Another process runs as this node: end this one, as two of them can lose writes."""
        self._store.superseded_by = address
        self._store.stop_reason = duplicate_node_message(self._store.identity.node, address)

    def _is_needed_for_merge(self, group_id: int) -> bool:
        """The heir's replica may still come to the entry by which it absorbs this one, and must find it."""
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


CallPd = Callable[[Any, float], Coro[Any]]  # (message, seconds) -> the reply of group 0's leader, or None


class _Reported(NamedTuple):
    """What was last said of a group, of its leadership only if `term` is not 0."""

    replica_id: int
    term: int
    epoch: tuple[int, int]
    size: int
    load: int


class HeartbeatSender:
    """One node's reports.

    1. `_told` is what the leader of `_generation` has taken; a leader of another generation is told everything.
    2. `_dirty` are groups of which something is left to tell; `_loads` those that are not idle.
    3. A group that was not stirred costs nothing, and one of which nothing is to be told is not described.
    """

    def __init__(self, replicas: LocalReplicas, call_pd: CallPd) -> None:
        self._replicas = replicas
        self._call_pd = call_pd
        self._pd_term = 0
        self._address_version = self._sequence = 0
        self._full_sync = True
        self._reported: dict[int, _Reported] = {}
        self._follower_reports: dict[int, _Reported] = {}  # what is said of most, by replica id
        self._dirty: set[int] = set()
        # requests, and the span version; of who was asked for any
        self._request_counts: dict[int, tuple[int, int]] = {}
        self._loads: dict[int, float] = {}
        self._sampled_at = 0.0

    def run(self) -> Coro[None]:
        """Report for as long as the node lives."""
        while True:
            yield from self.send_heartbeat()
            yield Sleep(NODE_HEARTBEAT_SECONDS)

    def send_heartbeat(self) -> Coro[None]:
        """Tell what there is to tell, in as many messages as it takes; stop at the first that is not taken."""
        self._sample()
        changes = self._collect_changes()
        while True:
            batch = dict(list(changes.items())[:RANGES_PER_HEARTBEAT_MAX])
            reply = yield from self._call_pd(self._build_heartbeat(batch), NODE_HEARTBEAT_TIMEOUT_SECONDS)
            if type(reply) is NodeRemoved:
                self._replicas.stop_removed()
            if type(reply) is NodeSuperseded:
                self._replicas.stop_superseded(reply.address)
            if type(reply) is not NodeHeartbeatResponse:
                return
            if not self._handle_response(reply, batch):
                changes = self._collect_changes()  # another leader: everything
                continue
            for group_id in batch:
                del changes[group_id]
            if not changes:
                return

    def _sample(self) -> None:
        """Once for each report: who may have changed, and how much each was asked for meanwhile."""
        now = self._replicas.now()
        elapsed, self._sampled_at = now - self._sampled_at, now
        weight = 1 - exp(-elapsed / LOAD_AVERAGE_SECONDS)
        for group_id in sorted({*self._replicas.take_changed(), *self._loads}):
            stats = self._replicas.stats(group_id)
            load = self._loads.pop(group_id, 0.0)
            if stats is None:
                self._request_counts.pop(group_id, None)
            else:
                request_count, range_version = self._request_counts.get(group_id, (0, stats.epoch[0]))
                if stats.request_count:
                    self._request_counts[group_id] = stats.request_count, stats.epoch[0]
                if range_version < stats.epoch[0]:
                    load /= 2  # it was split: the other half of what was asked for is not asked for here any more
                if elapsed > 0:
                    load += ((stats.request_count - request_count) / elapsed - load) * weight
                if load >= 1:
                    self._loads[group_id] = load
            if self._has_changed(group_id, stats):
                self._dirty.add(group_id)

    def _collect_changes(self) -> dict[int, LocalReplica | None]:
        """Groups whose present differs from what was told."""
        changes: dict[int, LocalReplica | None] = {}
        for group_id in sorted(self._dirty):
            if self._has_changed(group_id, self._replicas.stats(group_id)):
                changes[group_id] = self._replicas.describe(group_id)
            else:
                self._dirty.discard(group_id)
        return changes

    def _build_heartbeat(self, batch: dict[int, LocalReplica | None]) -> NodeHeartbeat:
        identity = self._replicas.identity()
        leading: list[RangeReport] = []
        holding: list[tuple[int, int]] = []
        split_siblings: list[RangeDescriptor] = []
        for local in batch.values():
            if local is None:
                continue
            holding.append((local.group_id, local.stats.replica_id))
            report = self._range_report(local)
            if report is not None:
                leading.append(report)
                if local.split_sibling is not None:
                    split_siblings.append(local.split_sibling)
        gone = tuple(group_id for group_id, local in batch.items() if local is None)
        self._sequence += 1
        return NodeHeartbeat(
            identity.node,
            identity.incarnation,
            identity.address,
            self._pd_term,
            self._address_version,
            self._full_sync,
            tuple(leading),
            tuple(split_siblings),
            tuple(holding),
            gone,
            self._replicas.write_stall_reason()[:REASON_CHARACTERS_MAX],
            identity.labels,
            self._sequence,
            tuple(self._replicas.quarantined()[:RANGES_PER_HEARTBEAT_MAX]),
            tuple(self._replicas.inconsistent()[:RANGES_PER_HEARTBEAT_MAX]),
            self._replicas.unreachable()[:RANGES_PER_HEARTBEAT_MAX],
        )

    def _handle_response(self, reply: NodeHeartbeatResponse, batch: dict[int, LocalReplica | None]) -> bool:
        """Whether the changes were taken: not by a leader of another generation."""
        self._replicas.apply_response(reply)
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
        return RangeReport(local.descriptor, local.next_replica_id, stats.term, stats.size, self._load(local.group_id))

    def _load(self, group_id: int) -> int:
        load = int(self._loads.get(group_id, 0.0))
        return load if load > REPORTED_LOAD_MIN else 0  # so that it is always told when a range becomes idle

    def _as_reported(self, local: LocalReplica) -> _Reported:
        report, replica_id = self._range_report(local), local.stats.replica_id
        if report is None:
            return self._follower_reports.setdefault(replica_id, _Reported(replica_id, 0, (0, 0), 0, 0))
        return _Reported(replica_id, report.term, report.descriptor.epoch, report.size, report.load)

    def _has_changed(self, group_id: int, stats: ReplicaStats | None) -> bool:
        reported = self._reported.get(group_id)
        if stats is None or reported is None:
            return (stats is None) != (reported is None)
        if (stats.replica_id, stats.term) != (reported.replica_id, reported.term):
            return True
        if not stats.term:
            return False
        load = self._load(group_id)
        moved = _changed_enough(stats.size, reported.size, 0) or _changed_enough(load, reported.load, REPORTED_LOAD_MIN)
        return stats.epoch != reported.epoch or moved


def _changed_enough(current: int, previous: int, min_delta: int) -> bool:
    """A number is worth telling again when it moved by more than a share of itself."""
    return abs(current - previous) > max(min_delta, previous * REPORT_CHANGE_FRACTION)
