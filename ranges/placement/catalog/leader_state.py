"""What only the leader of group 0 knows: who is alive, what nodes hold, the window of ticks.

Owns liveness and the confirmation of removed replicas. Emptied at every change of leader, but for who was silent;
nodes tell everything anew when they meet a leader of another generation. Does not own the durable catalog
(catalog.py) nor placements (picture.py). Read next: ranges/placement/catalog/state_machine.py.
"""

from collections.abc import Callable, Iterable

from argosy.node.base.intern import Interner
from argosy.node.protocol.messages import DropReplica
from argosy.ranges.placement.catalog.timestamp_oracle import TimestampSamples, TimestampWindow
from argosy.ranges.placement.metadata.format import NodeRecord
from argosy.ranges.placement.protocol.config import LEADER_STALL_SECONDS, REPLACED_SHOWN_MAX, SUSPECT_SECONDS
from argosy.ranges.placement.protocol.messages import NodeHeartbeat
from argosy.ranges.placement.scheduler.cluster_view import NodeView
from argosy.ranges.placement.scheduler.connectivity import Connectivity

IsRemoved = Callable[[int, int, int], bool]  # (group, node, replica): the catalog says that it is no member any more


class CatalogLeaderState:
    """From one `lead` to the next `follow`.

    1. Every node counts as heard when this leadership began, and when this node itself comes back from a pause: a
       new leader, or one that slept, declares nobody dead at once. But a new one goes on from how long each had been
       silent by what the leader before said to every node: a dead node's grace ends however often the leader
       changes, and be it one that has just become a member. Time in which nobody listened does not count.
    2. `drops` are confirmed against the catalog, never guessed: a replica id that the catalog's descriptor could not
       know yet is left alone.
    3. No report is taken after a later one of its node: nobody would say again what it undoes.
    """

    def __init__(self, term: int, upper_bound: int, silent_seconds: dict[int, float]) -> None:
        self.term = term
        self.window = TimestampWindow(upper_bound)
        self.timestamp_samples = TimestampSamples()
        self.connectivity = Connectivity()
        self.extending = False
        self.controller_started = False
        self.address_version = 1  # the version of the address list
        self._listening_since = float("inf")  # before the first step nobody is silent
        self._last_step_at = float("-inf")
        self._inherited_silence = dict(silent_seconds)  # until the first step
        self._silent_since: dict[int, float] = {}  # nodes not heard by now, and since when
        self._last_heard: dict[int, float] = {}
        self._latest_heartbeat: dict[int, tuple[int, int]] = {}  # node -> life and number of its latest report
        self.write_stall_reasons: dict[int, str] = {}  # why a node takes no writes
        self._replicas_by_group: dict[int, tuple[tuple[int, int], ...]] = {}  # by group: nodes, and the replica of each
        self._interner = Interner[tuple[tuple[int, int], ...]]()
        self._pending_drops: dict[int, dict[int, int]] = {}
        self.quarantined: dict[int, tuple[tuple[int, int], ...]] = {}  # by node: group and replica id
        self.inconsistent: dict[int, tuple[int, ...]] = {}  # by node: groups
        self.replaced: dict[tuple[int, int, int], None] = {}  # the latest group, node and replica id

    def record_heartbeat(self, node: int, now: float, write_stall_reason: str) -> None:
        """The node has sent something, and why it takes no writes, if it does not."""
        self._last_heard[node] = now
        self._inherited_silence.pop(node, None)
        self._silent_since.pop(node, None)
        if write_stall_reason:
            self.write_stall_reasons[node] = write_stall_reason
        else:
            self.write_stall_reasons.pop(node, None)

    def on_node_changed(self, row: NodeRecord) -> None:
        """The list of nodes has changed. What one said that is removed for ever is of no use any more."""
        self.address_version += 1
        if row.state == "removed":
            for table in (
                self._last_heard,
                self._latest_heartbeat,
                self.write_stall_reasons,
                self._pending_drops,
                self.quarantined,
                self.inconsistent,
            ):
                table.pop(row.node, None)
            self._clear_node(row.node)
        elif not row.incarnation:
            self._last_heard[row.node] = self._last_step_at  # it has just joined, and did not report yet

    def step(self, now: float) -> None:
        """This node runs: its own reports alone see to it that it says so every half second.

        Why a node took no writes is forgotten when it is silent: if it comes back, it says so again.
        """
        if now - self._last_step_at > LEADER_STALL_SECONDS:
            self._listening_since = now
            self._silent_since = {node: now - seconds for node, seconds in self._inherited_silence.items()}
            self._inherited_silence = {}
        self._last_step_at = now
        for node in list(self.write_stall_reasons):
            if self.silent_seconds(node, now) > SUSPECT_SECONDS:
                del self.write_stall_reasons[node]

    def allocate_timestamps(self, count: int, now: float) -> int | None:
        """The first of so many ticks, or None if the window is too short."""
        if now >= self.timestamp_samples.next_sample_at:
            self.timestamp_samples.record(now, self.window.next)
        return self.window.allocate(count)

    def node_view(self, row: NodeRecord, now: float, linked: bool) -> NodeView:
        """A node as it is now."""
        node = row.node
        return NodeView(
            node,
            row.label("host"),
            row.state,
            self.silent_seconds(node, now),
            self.write_stall_reasons.get(node, ""),
            linked,
        )

    def silent_seconds(self, node: int, now: float) -> float:
        """For how many seconds the node has been silent."""
        heard = max(self._listening_since, self._last_heard.get(node, self._listening_since))
        return max(0.0, now - self._silent_since.get(node, heard))

    def suspect_nodes(self, rows: Iterable[NodeRecord], now: float) -> tuple[tuple[int, int], ...]:
        """Who has been silent for long, and for how many milliseconds: for the next leader."""
        found = [(row.node, self.silent_seconds(row.node, now)) for row in rows]
        return tuple(
            (node, int(silent_seconds * 1000)) for node, silent_seconds in found if silent_seconds > SUSPECT_SECONDS
        )

    def accept_heartbeat(self, heartbeat: NodeHeartbeat) -> bool:
        """Whether a report's changes build on what this leader was told; none before it does from now on."""
        position = heartbeat.incarnation, heartbeat.sequence
        self._latest_heartbeat[heartbeat.node] = latest = max(
            position, self._latest_heartbeat.get(heartbeat.node, position)
        )
        return heartbeat.pd_term == self.term and position == latest

    def record_replicas(self, heartbeat: NodeHeartbeat, is_removed: IsRemoved) -> None:
        """A node says what it holds; what the catalog does not name any more is to be dropped."""
        node = heartbeat.node
        if heartbeat.full_sync:
            self._pending_drops.pop(node, None)
            self._clear_node(node)
        drops = self._pending_drops.setdefault(node, {})
        for group_id in heartbeat.removed_groups:
            self._set_replica(group_id, node, 0)
            drops.pop(group_id, None)
        for group_id, replica_id in heartbeat.replicas:
            self._set_replica(group_id, node, replica_id)
            drops.pop(group_id, None)
            if is_removed(group_id, node, replica_id):
                drops[group_id] = replica_id

    def record_damage(self, heartbeat: NodeHeartbeat, is_removed: IsRemoved) -> None:
        """Note a node's damaged replicas, and remember those that their groups have removed."""
        node = heartbeat.node
        self.quarantined.pop(node, None)
        self.inconsistent.pop(node, None)
        if heartbeat.quarantined:
            self.quarantined[node] = heartbeat.quarantined
        if heartbeat.inconsistent:
            self.inconsistent[node] = heartbeat.inconsistent
        for group_id, replica_id in heartbeat.quarantined:
            if is_removed(group_id, node, replica_id):
                self.replaced[group_id, node, replica_id] = None
                if len(self.replaced) > REPLACED_SHOWN_MAX:
                    del self.replaced[next(iter(self.replaced))]

    def find_removed_replicas(self, group_id: int, is_removed: IsRemoved) -> None:
        """The group is known to have other members: whoever holds a replica of it may hold one that is none any more.

        Also a node that the catalog never knew as a member: it may have been one between two reports.
        """
        for node, replica_id in self._replicas_by_group.get(group_id, ()):
            if is_removed(group_id, node, replica_id):
                self._pending_drops.setdefault(node, {})[group_id] = replica_id

    def _set_replica(self, group_id: int, node: int, replica_id: int) -> None:
        """This is the node's replica of the group now; 0 for none."""
        holders = [pair for pair in self._replicas_by_group.get(group_id, ()) if pair[0] != node]
        if replica_id:
            holders.append((node, replica_id))
        if holders:
            self._replicas_by_group[group_id] = self._interner.intern(tuple(sorted(holders)))
        else:
            self._replicas_by_group.pop(group_id, None)

    def _clear_node(self, node: int) -> None:
        """The node holds nothing, as far as anybody knows."""
        for group_id in [group_id for group_id, holders in self._replicas_by_group.items() if node in dict(holders)]:
            self._set_replica(group_id, node, 0)

    def pending_drops(self, node: int) -> tuple[DropReplica, ...]:
        """What the node is to destroy; told until it says that it is gone."""
        return tuple(
            DropReplica(group_id, replica_id)
            for group_id, replica_id in sorted(self._pending_drops.get(node, {}).items())
        )
