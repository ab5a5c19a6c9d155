"""Support between nodes, as a host applies it: which groups share which node, who sleeps, what a lapse wakes.

Owns the books between `Support` (pairs of nodes) and the cores (groups). Does not own the rules: P1 to P7 and Z3
stand in node/liveness/support.py, the rest in node/raft/. Nothing here runs for a group that sleeps. Read next: node/raftstore/store.py.
"""

from collections import deque
from typing import NamedTuple

from argosy.node.base.codec import encode
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.liveness.support import (
    QuiescenceMismatch,
    SupportExpired,
    SupportInput,
    SupportManager,
    SupportMessage,
)
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.membership import all_members
from argosy.node.raft.messages import Configuration, Role, SupportGranted, SupportWithdrawn, Tick, Unquiesce
from argosy.node.raft.quorum import has_quorum
from argosy.node.replica.context import PeerConnections, StoreContext
from argosy.node.replica.replica import Replica

NOTIFICATIONS_PER_STEP_MAX = 256  # in one step; some 5 ms


class UnavailableGroups(NamedTuple):
    """Groups of whose voters no majority is in reach, and the nodes that they miss."""

    groups: tuple[int, ...]
    nodes: tuple[int, ...]


class ReplicaLiveness:
    """The support of one node.

    1. `_placed` holds the configuration of each group here by the nodes that it names: as many rows as groups, not as
       members. The group's own `placed` is the same. One that does not sleep has it as its `booked` too: while that is
       its configuration, it need not be told here that it has cycled.
    2. Each group hears of lapses and grants in their order, group 0 at once, the others so many in a step: what
       concerns ten thousand groups never keeps the loop from its promises. A new stretch begins only when all have
       heard of the lapse before it (P2); until then the table holds no promise, so nothing is bound or counted.
    """

    def __init__(self, store: StoreContext, peers: PeerConnections, now: float) -> None:
        identity = store.identity
        self._store = store
        self._peers = peers
        self.table = SupportTable()
        self._support = SupportManager(
            identity.node, identity.incarnation, store.settings, self.table, now, identity.incarnation > 1
        )
        self.table.grace_until = self._support.grace_until
        self._groups_by_nodes: dict[tuple[int, ...], dict[int, Configuration]] = {}
        self._notifications: deque[tuple[SupportInput, list[int]]] = deque()
        self.wake_at = self._support.wake_at  # when `tick` is due, in seconds of the node's clock

    def handle_messages(self, source: int, messages: list[SupportMessage]) -> None:
        """What another node's support says."""
        if self._store.settings.leases:
            self.wake_at = now = self._store.now
            for message in messages:
                self._support.receive(source, message, now)

    def tick(self) -> None:
        """After a step's messages: ask, notice lapses, and tell the groups that they concern."""
        store = self._store
        if store.now >= self._support.wake_at:
            self._support.tick(store.now)
        ready = self._support.ready()
        for each in ready.inputs:
            self._queue_notification(each)
        for node, message in ready.messages:
            self._peers.send_support(node, encode(message), store.now)
        if self._notifications:
            self._deliver_notifications()
        self.wake_at = store.now if self._notifications else self._support.wake_at

    def _queue_notification(self, event: SupportInput) -> None:
        """Have the groups that an event concerns told of it; group 0 is told now."""
        known = event.groups if type(event) is QuiescenceMismatch else self._groups_on_node(event.node)
        group_ids = sorted(known, reverse=True)
        if type(event) is SupportWithdrawn:
            event = SupportWithdrawn(event.node, self._count_followers_of(group_ids, event.node))
        if group_ids and group_ids[-1] == PD_GROUP_ID:
            self._notify_replica(group_ids.pop(), event)
        if group_ids:
            self._notifications.append((event, group_ids))
        elif type(event) is SupportWithdrawn:
            self._support.finish_withdrawal(event.node)

    def _count_followers_of(self, group_ids: list[int], node: int) -> int:
        """How many of these groups follow a leader on that node, and will campaign when they hear of the lapse (Z5)."""
        groups = self._store.replicas.by_group
        follows = (groups[group_id].raft.fortified_leader for group_id in group_ids if group_id in groups)
        return sum(follow is not None and follow.node == node for follow in follows)

    def _deliver_notifications(self) -> None:
        """Tell the next groups."""
        remaining = NOTIFICATIONS_PER_STEP_MAX
        while self._notifications and remaining:
            event, group_ids = self._notifications[0]
            while group_ids and remaining:
                self._notify_replica(group_ids.pop(), event)
                remaining -= 1
            if not group_ids:
                self._notifications.popleft()
                if type(event) is SupportWithdrawn:
                    self._support.finish_withdrawal(event.node)

    def _notify_replica(self, group_id: int, event: SupportInput) -> None:
        """Tell one group. Most have nothing to do for it, and do not cycle: on a node so busy that its grants come
        late, the cycles of all groups for each of them would be what keeps it so."""
        store = self._store
        replica = store.replicas.by_group.get(group_id)
        if replica is None:
            return
        raft = replica.raft
        if type(event) is SupportExpired and not (raft.quiesced and raft.role == Role.LEADER):
            return
        known = raft.quiesced, raft.role, raft.fortified_leader
        raft.now = store.now
        if type(event) is SupportExpired:
            raft.step(Tick(store.now))  # Z6: it counts its support
        elif type(event) is QuiescenceMismatch:
            raft.step(Unquiesce())
        else:
            assert isinstance(event, SupportGranted | SupportWithdrawn), "the list of inputs is closed"
            raft.step(event)
        if raft.has_ready() or (raft.quiesced, raft.role, raft.fortified_leader) != known:
            store.schedule(replica)
        elif raft.deadline < replica.scheduled_at:
            store.timers.reschedule(replica)

    def unavailable_groups(self) -> UnavailableGroups:
        """The groups here that have lost their majority; costs next to nothing while all nodes are in reach."""
        own_node, now, table = self._store.identity.node, self._store.now, self.table
        unreachable = {
            node
            for nodes in self._groups_by_nodes
            for node in nodes
            if node != own_node and not table.is_supported_by(node, now)
        }
        groups: set[int] = set()
        missed: set[int] = set()
        for nodes, known in self._groups_by_nodes.items():
            if unreachable.isdisjoint(nodes):
                continue
            lost = {
                group_id
                for group_id, configuration in known.items()
                if not has_quorum(configuration, lambda member: member.node not in unreachable)
            }
            if lost:
                groups |= lost
                missed |= unreachable.intersection(nodes)
        return UnavailableGroups(tuple(sorted(groups)), tuple(sorted(missed)))

    # -- books -----------------------------------------------------------------------------------------------------

    def on_ready_handled(self, replica: Replica) -> None:
        """A group has cycled: its members may have changed, it may have gone to sleep or woken."""
        raft, group_id = replica.raft, replica.group_id
        quiesced = self._support.quiesced
        replica.liveness_configuration = None if raft.quiesced else raft.configuration
        if not self._store.settings.leases:
            return
        if replica.indexed_configuration is not raft.configuration:
            self._index_configuration(replica, raft.configuration)
        elif raft.quiesced and raft.role is Role.LEADER and quiesced.has_leader(group_id, raft.term):
            return  # it was only asked, as group 0 is for each tick
        if not raft.quiesced:
            quiesced.discard(group_id)
        elif raft.role == Role.LEADER:
            others = [each.node for each in all_members(raft.configuration) if each.replica_id != replica.replica_id]
            quiesced.add_leader(group_id, raft.term, others)
        else:
            assert raft.fortified_leader is not None, "who sleeps is bound to whom it follows"
            quiesced.add_follower(group_id, raft.term, raft.fortified_leader.node)
        self.table.active_groups = len(self._store.replicas.by_group) - len(quiesced)

    def on_replica_removed(self, replica: Replica) -> None:
        """A group left this node."""
        self._support.quiesced.discard(replica.group_id)
        self._index_configuration(replica, None)

    def _groups_on_node(self, node: int) -> list[int]:
        """The groups that have a member on this node."""
        return [group_id for nodes, groups in self._groups_by_nodes.items() if node in nodes for group_id in groups]

    def _index_configuration(self, replica: Replica, configuration: Configuration | None) -> None:
        previous, replica.indexed_configuration = replica.indexed_configuration, configuration
        node_sets = set(self._groups_by_nodes)
        if previous is not None:
            nodes = _member_nodes(previous)
            del self._groups_by_nodes[nodes][replica.group_id]
            if not self._groups_by_nodes[nodes]:
                del self._groups_by_nodes[nodes]
        if configuration is not None:
            self._groups_by_nodes.setdefault(_member_nodes(configuration), {})[replica.group_id] = configuration
        if self._groups_by_nodes.keys() != node_sets:
            self._support.set_peers({node for nodes in self._groups_by_nodes for node in nodes})
            self.wake_at = min(self.wake_at, self._support.wake_at)


def _member_nodes(configuration: Configuration) -> tuple[int, ...]:
    return tuple(sorted({member.node for member in all_members(configuration)}))
