"""What the reporter sees of its node, and does to it.

Owns the reading of a host's groups for reports, and hands on what the answers say. Does not own the groups.
Read next: ranges/placement/controller/heartbeat_sender.py, node/raftstore/store.py.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from argosy.node.protocol.events import NodeIdentity
from argosy.node.raftstore.store import Store
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.placement.protocol.config import BROKEN_LINK_SECONDS
from argosy.ranges.placement.protocol.decommission import duplicate_node_message
from argosy.ranges.placement.protocol.messages import NodeHeartbeatResponse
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
