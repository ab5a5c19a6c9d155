"""Translation of the changes to a node's replicas into the events of its log. This module does no I/O.

Every replica reports the changes that it applies, and not only the leader. A change is therefore logged even if its
leader fails right after committing it.
"""

from argosy.cli.node_log.event_log import Event, EventLog
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.containment import containing
from argosy.node.base.terminal import escape_control_chars
from argosy.node.raft.messages import Configuration, EntryId
from argosy.node.replica.observer import ReplicaObserver
from argosy.node.replica.replica import Replica
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.metadata.format import NodeRecord


class EventObserver(ReplicaObserver):
    """The observer that feeds an `EventLog`. Create it before the store's first step, with the store's replicas.

    An entry that was in a Raft log at the start counts as replayed. The stored commit index would not do as the bound,
    because it can be lower than the index that the previous process had applied and logged.
    """

    def __init__(self, replicas: dict[int, Replica], events: EventLog) -> None:
        self._replicas = replicas
        self._events = events
        self._replay_ends: dict[int, EntryId] = {}  # The last entry of each log that started with unapplied entries.
        for replica in replicas.values():
            self._record_replay_end(replica)
        # The node records as last reported. This is empty while the node has no replica of the placement driver.
        self._nodes = _node_records(replicas.get(PD_GROUP_ID))
        self._hot_spots: set[tuple[int, str]] = set()  # The group id and pattern of the hot spots at the last poll.
        events.poll = self._compare_hot_spots

    def _compare_hot_spots(self) -> None:
        """Record the new hot spots. Only the placement driver's leader knows any."""
        replica = self._replicas.get(PD_GROUP_ID)
        catalog = None if replica is None else replica.machine
        current = list(catalog.cluster_view.load.hot_spots()) if isinstance(catalog, ClusterCatalog) else []
        for each in current:
            if (each.group_id, each.pattern) not in self._hot_spots:
                self._events.add(Event.HOT_SPOT, range=each.group_id, pattern=each.pattern)
        self._hot_spots = {(each.group_id, each.pattern) for each in current}

    def _record_replay_end(self, replica: Replica) -> None:
        log = replica.raft.log
        if log.last_index > replica.raft.applied:
            self._replay_ends[replica.group_id] = EntryId(log.last_index, log.last_term)

    def _add(self, replica: Replica, entry: EntryId | None, event: Event, **fields: object) -> None:
        """Record the event that `entry` caused. An entry of a later term has replaced the old one, and so is new."""
        end = self._replay_ends.get(replica.group_id)
        if entry is not None and end is not None and entry.index <= end.index and entry.term <= end.term:
            self._events.add_replayed()
        else:
            self._events.add(event, **fields)

    @containing("the log of events")
    def on_leadership_changed(self, replica: Replica, term: int, is_leader: bool) -> None:
        """Record that this node has gained or lost a leadership."""
        if replica.group_id == PD_GROUP_ID:
            self._events.add(Event.PD_LEADERSHIP_GAINED if is_leader else Event.PD_LEADERSHIP_LOST, term=term)
        else:
            event = Event.LEADERSHIP_GAINED if is_leader else Event.LEADERSHIP_LOST
            self._events.add(event, range=replica.group_id, term=term)

    @containing("the log of events")
    def on_split(self, left: Replica, entry: EntryId, right_group_id: int) -> None:
        """Record a split. A replayed split also brings back the right side's log, which is replayed next."""
        if right_group_id in self._replicas:
            self._record_replay_end(self._replicas[right_group_id])
        self._add(left, entry, Event.RANGE_SPLIT, range=left.group_id, new_range=right_group_id)

    @containing("the log of events")
    def on_merge(self, left: Replica, entry: EntryId, right_group_id: int) -> None:
        """Record a merge."""
        self._replay_ends.pop(right_group_id, None)
        self._add(left, entry, Event.RANGE_MERGED, range=right_group_id, into_range=left.group_id)

    @containing("the log of events")
    def on_configuration_changed(self, replica: Replica, entry: EntryId, previous: Configuration) -> None:
        """Record a completed change of voters. Learners and joint configurations are only steps towards one."""
        if replica.configuration.outgoing:
            return
        before, after = {each.node for each in previous.outgoing or previous.voters}, _voter_nodes(replica)
        removed, added = sorted(before.difference(after)), [node for node in after if node not in before]
        fields = {"range": replica.group_id, "replicas": after}
        for source, target in zip(removed, added, strict=False):
            self._add(replica, entry, Event.REPLICA_MOVED, from_node=source, to_node=target, **fields)
        for node in added[len(removed) :]:
            self._add(replica, entry, Event.REPLICA_ADDED, node=node, **fields)
        for node in removed[len(added) :]:
            self._add(replica, entry, Event.REPLICA_REMOVED, node=node, **fields)

    @containing("the log of events")
    def on_notified(self, replica: Replica, entry: EntryId) -> None:
        """Record the changes to the catalog's node records."""
        self._compare_nodes(replica, entry)

    @containing("the log of events")
    def on_snapshot_restored(self, replica: Replica) -> None:
        """Record a snapshot. The nodes in this node's first copy of the catalog are not news."""
        self._replay_ends.pop(replica.group_id, None)
        self._events.add(Event.SNAPSHOT_RESTORED, range=replica.group_id, replicas=_voter_nodes(replica))
        if replica.group_id == PD_GROUP_ID:
            self._nodes = self._nodes or _node_records(replica)
            self._compare_nodes(replica, None)

    @containing("the log of events")
    def on_removed(self, replica: Replica) -> None:
        """Record the deletion of a replica. It may never have applied the entry that removed it from its group."""
        self._replay_ends.pop(replica.group_id, None)
        self._events.add(Event.REPLICA_DELETED, range=replica.group_id)
        if replica.group_id == PD_GROUP_ID:
            self._nodes = {}

    def _compare_nodes(self, replica: Replica, entry: EntryId | None) -> None:
        known, self._nodes = self._nodes, _node_records(replica)
        for node, record in self._nodes.items():
            previous = known.get(node)
            if record == previous:
                continue
            fields = {"node": node, "address": escape_control_chars(record.address)}
            if previous is None:
                self._add(replica, entry, Event.NODE_JOINED, **fields)
            elif 0 < previous.incarnation < record.incarnation:
                self._add(replica, entry, Event.NODE_RESTARTED, **fields)
            previous_state = "up" if previous is None else previous.state
            if record.state != previous_state:
                self._add(
                    replica, entry, Event.NODE_STATE_CHANGED, state=record.state, previous=previous_state, **fields
                )


def _voter_nodes(replica: Replica) -> list[int]:
    return sorted(each.node for each in replica.configuration.voters)


def _node_records(replica: Replica | None) -> dict[int, NodeRecord]:
    return dict(replica.machine.nodes) if replica is not None and isinstance(replica.machine, ClusterCatalog) else {}
