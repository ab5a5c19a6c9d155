"""In-memory state of the placement driver's leader: node liveness, replica locations and the timestamp window.

The state is discarded when the leader changes, and nodes send a full report when they see a new term. Only the silence
of suspect nodes carries over to the next leader.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable

from argosy.node.base.intern import Interner
from argosy.node.base.pauses import PauseMeter
from argosy.node.liveness.delays import MICROSECONDS
from argosy.node.protocol.messages import DropReplica
from argosy.ranges.base.locality import locality_of
from argosy.ranges.placement.catalog.timestamp_oracle import TimestampSamples, TimestampWindow
from argosy.ranges.placement.catalog.wall_clock import WatchedClock
from argosy.ranges.placement.metadata.format import NodeRecord
from argosy.ranges.placement.protocol.conditions import NodeVitals
from argosy.ranges.placement.protocol.config import (
    FIRST_STORE_LABEL,
    JUDGED_MACHINES_MIN,
    LEADER_STALL_SECONDS,
    NODE_HEARTBEAT_SECONDS,
    PROBE_SECONDS,
    REPLACED_SHOWN_MAX,
    SLOW_SYNC_SECONDS,
    SUSPECT_SECONDS,
)
from argosy.ranges.placement.protocol.messages import FullDatabase, NodeHeartbeat
from argosy.ranges.placement.protocol.timeline import StoreIdlePeriod
from argosy.ranges.placement.scheduler.connectivity import Connectivity
from argosy.ranges.placement.scheduler.nodes.view import NodeView

# Called with (group id, node, replica id). Returns whether the catalog confirms that the replica was removed.
IsRemoved = Callable[[int, int, int], bool]


class CatalogLeaderState:
    """The state of one leadership term, from `on_become_leader` to `on_step_down`.

    Invariants:

    - Time in which no leader was listening does not count as silence. Every node counts as heard when the term begins
      and when this process resumes from a stall, so neither event causes a node to be declared dead.
    - As an exception, a new leader continues from the silence that its predecessor broadcast in heartbeat responses.
      Otherwise frequent elections would prevent a dead node from ever being replaced. Every node receives these
      figures, so this also holds for a leader that has only just joined the group.
    - A replica is dropped only if the catalog confirms its removal. A replica id that is newer than the catalog's
      descriptor is left alone.
    - A heartbeat that arrives after a later one from the same node is ignored. Heartbeats carry only changes, so the
      node would never repeat what the late one had undone.
    """

    def __init__(
        self, term: int, upper_bound: int, silent_seconds: dict[int, float], clock: WatchedClock | None = None
    ) -> None:
        self.term = term
        self.window = TimestampWindow(upper_bound)
        self.timestamp_samples = TimestampSamples(clock)
        self.next_period_at = float("-inf")  # The first allocation from this time on stores an idle period (rule O6).
        self.unsent_period: StoreIdlePeriod | None = None
        self.full_databases: tuple[FullDatabase, ...] | None = None
        self.connectivity = Connectivity()
        self.timestamp_relays: dict[int, int] = {}  # node -> its relay
        # The timestamps that this node, and each connection, has asked for in the present window.
        self.local_demand = 0
        self.demand: defaultdict[int, int] = defaultdict(int)
        self.client_demand: defaultdict[str, int] = defaultdict(int)  # the requests that clients report, by region
        self.is_chosen = False  # whether an admin has asked for this leader, which then ignores the demand
        self.extending = False
        self.controller_started = False
        self.address_version = 1  # version of the address list
        self._listening_since = float("inf")  # no node is silent before the first step
        self._last_step_at = float("-inf")
        self._inherited_silence = dict(silent_seconds)  # consumed by the first step
        self._silent_since: dict[int, float] = {}  # start of the inherited silence of nodes not yet heard from
        self._last_heard: dict[int, float] = {}
        # The only nodes that can be suspect before `_next_scan_at`, so that a heartbeat need not examine all.
        self._possible_suspects: list[int] = []
        self._next_scan_at = float("-inf")
        self._pauses: dict[int, PauseMeter] = {}  # node -> the time by which its heartbeats were late
        self._latest_heartbeat: dict[int, tuple[int, int]] = {}  # node -> (incarnation, sequence number)
        self.write_stall_reasons: dict[int, str] = {}  # node -> reason for rejecting writes
        self._replicas_by_group: dict[int, tuple[tuple[int, int], ...]] = {}  # group id -> (node, replica id) pairs
        self._nodes_with_replicas: set[int] = set()  # all nodes that may occur in `_replicas_by_group`
        self._interner = Interner[tuple[tuple[int, int], ...]]()
        self._pending_drops: dict[int, dict[int, int]] = {}
        self.quarantined: dict[int, tuple[tuple[int, int], ...]] = {}  # node -> (group id, replica id) pairs
        self.inconsistent: dict[int, tuple[int, ...]] = {}  # node -> group ids
        self.is_warming: dict[int, bool] = {}  # by node
        self._vitals: dict[int, NodeVitals | None] = {}  # by node
        self.probe_until = float("-inf")  # Until then, idle nodes are asked to measure their disks.
        self.avoided: set[int] = set()  # the sick nodes that lead nothing
        self.gateway_problems: dict[int, tuple[str, ...]] = {}  # by node
        self.replaced: dict[tuple[int, int, int], None] = {}  # recent (group id, node, replica id), oldest first

    def record_heartbeat(self, node: int, now: float, write_stall_reason: str) -> None:
        """Record that a node is alive, and its reason for rejecting writes (empty if it accepts them)."""
        # Twice the interval allows for the round trip of a distant node.
        late_seconds = now - self._last_heard.get(node, now) - 2 * NODE_HEARTBEAT_SECONDS
        if late_seconds > 0:
            self._pauses.setdefault(node, PauseMeter()).record(now, late_seconds)
        self._last_heard[node] = now
        self._inherited_silence.pop(node, None)
        self._silent_since.pop(node, None)
        if write_stall_reason:
            self.write_stall_reasons[node] = write_stall_reason
        else:
            self.write_stall_reasons.pop(node, None)

    def record_vitals(self, heartbeat: NodeHeartbeat, now: float) -> None:
        """Record a node's measurements. A slow sync calls for fresh figures from that node and from its peers."""
        self.is_warming[heartbeat.node] = heartbeat.is_warming
        self._vitals[heartbeat.node] = vitals = heartbeat.vitals
        if (
            vitals
            and vitals.sync.latest > SLOW_SYNC_SECONDS * MICROSECONDS
            and len(self._vitals) >= JUDGED_MACHINES_MIN
        ):
            self.probe_until = now + PROBE_SECONDS

    def awaits_reports(self, rows: Iterable[NodeRecord], now: float) -> bool:
        """Return whether the term has just begun, and a running node has yet to say how much room it has."""
        grace = 2 * NODE_HEARTBEAT_SECONDS
        unheard = (row.node for row in rows if row.node not in self._vitals and row.state != "removed")
        return now - self._listening_since < grace and any(self.silent_seconds(node, now) < grace for node in unheard)

    def on_node_changed(self, row: NodeRecord, previous: NodeRecord | None) -> None:
        """Bump the version of the address list if a new node record changes it, and forget a removed node."""
        if previous is None or previous.address != row.address or "removed" in (previous.state, row.state):
            self.address_version += 1
        self._next_scan_at = float("-inf")
        self._pauses.pop(row.node, None)  # The node may have restarted, which is not a pause.
        if row.state == "removed":
            for table in (
                self._last_heard,
                self._latest_heartbeat,
                self.write_stall_reasons,
                self._pending_drops,
                self.quarantined,
                self.inconsistent,
                self.gateway_problems,
                self.is_warming,
                self._vitals,
            ):
                table.pop(row.node, None)
            self._clear_node(row.node)
        elif not row.incarnation:
            self._last_heard[row.node] = self._last_step_at  # just joined; no heartbeat yet

    def step(self, now: float) -> None:
        """Note that this process is running, and restart the silence clocks if it has stalled.

        The node's own heartbeats cause a call at least every half second. The write stall reason of a suspect node is
        discarded, since the node reports it again when it returns.
        """
        if now - self._last_step_at > LEADER_STALL_SECONDS:
            self._listening_since = now
            self._next_scan_at = now
            self._silent_since = {node: now - seconds for node, seconds in self._inherited_silence.items()}
            self._inherited_silence = {}
        self._last_step_at = now
        for node in list(self.write_stall_reasons):
            if self.silent_seconds(node, now) > SUSPECT_SECONDS:
                del self.write_stall_reasons[node]

    def allocate_timestamps(self, count: int, now: float, reserve: int = 0) -> int | None:
        """Allocate `count` timestamps and return the first, or None if the window holds too few."""
        if now >= self.timestamp_samples.next_sample_at:
            self.timestamp_samples.record(now, self.window.next)
        return self.window.allocate(count, reserve)

    def node_view(self, row: NodeRecord, now: float, linked: bool) -> NodeView:
        """Return the scheduler's current view of a node."""
        node, first_store = row.node, row.label(FIRST_STORE_LABEL)
        return NodeView(
            node,
            locality_of(row.labels),
            row.state,
            self.silent_seconds(node, now),
            self.write_stall_reasons.get(node, ""),
            linked,
            node in self._pauses and self._pauses[node].margin(now) > 0,
            int(first_store) if first_store.isdecimal() else 0,
            is_warming=self.is_warming.get(node, True),  # A new leader does not know before the first heartbeat.
            vitals=self._vitals.get(node),
            labels=row.labels,
        )

    def silent_seconds(self, node: int, now: float) -> float:
        """Return the number of seconds for which the node has been silent."""
        last_heard = max(self._listening_since, self._last_heard.get(node, self._listening_since))
        return max(0.0, now - self._silent_since.get(node, last_heard))

    def suspect_nodes(self, rows: Iterable[NodeRecord], now: float) -> tuple[tuple[int, int], ...]:
        """Return (node, milliseconds of silence) for each suspect node, for the next leader to inherit."""
        if now >= self._next_scan_at:
            margin = SUSPECT_SECONDS / 2
            self._next_scan_at = now + margin
            self._possible_suspects = [
                row.node for row in rows if row.state != "removed" and self.silent_seconds(row.node, now) >= margin
            ]
        silences = [(node, self.silent_seconds(node, now)) for node in self._possible_suspects]
        return tuple(
            (node, int(silent_seconds * 1000)) for node, silent_seconds in silences if silent_seconds > SUSPECT_SECONDS
        )

    def accept_heartbeat(self, heartbeat: NodeHeartbeat) -> bool:
        """Record the heartbeat's position, and return whether its changes may be applied.

        They may if the heartbeat was built for this term and no later one from the node has arrived.
        """
        position = heartbeat.incarnation, heartbeat.sequence
        self._latest_heartbeat[heartbeat.node] = latest = max(
            position, self._latest_heartbeat.get(heartbeat.node, position)
        )
        return heartbeat.pd_term == self.term and position == latest

    def record_replicas(self, heartbeat: NodeHeartbeat, is_removed: IsRemoved) -> None:
        """Record the replicas that a node reports, and schedule a drop for those removed from their groups."""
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

    def record_gateway_problems(self, heartbeat: NodeHeartbeat) -> None:
        """Record a node's failing gateways. Every heartbeat repeats them."""
        self.gateway_problems.pop(heartbeat.node, None)
        if heartbeat.gateway_problems:
            self.gateway_problems[heartbeat.node] = heartbeat.gateway_problems

    def record_damage(self, heartbeat: NodeHeartbeat, is_removed: IsRemoved) -> None:
        """Record a node's damaged replicas, and remember those that their groups have removed."""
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
        """Schedule drops for the removed replicas of a group whose membership has changed.

        Every node that reported a replica is checked, even if the catalog never listed it. It may have been a member
        only between two heartbeats of the group's leader.
        """
        for node, replica_id in self._replicas_by_group.get(group_id, ()):
            if is_removed(group_id, node, replica_id):
                self._pending_drops.setdefault(node, {})[group_id] = replica_id

    def _set_replica(self, group_id: int, node: int, replica_id: int) -> None:
        """Record the node's replica of the group. A `replica_id` of 0 means that it has none."""
        holders = [pair for pair in self._replicas_by_group.get(group_id, ()) if pair[0] != node]
        if replica_id:
            holders.append((node, replica_id))
            self._nodes_with_replicas.add(node)
        if holders:
            self._replicas_by_group[group_id] = self._interner.intern(tuple(sorted(holders)))
        else:
            self._replicas_by_group.pop(group_id, None)

    def _clear_node(self, node: int) -> None:
        """Forget all replicas that the node has reported."""
        if node not in self._nodes_with_replicas:  # After an election, this saves a scan of all groups for each node.
            return
        self._nodes_with_replicas.remove(node)
        for group_id in [group_id for group_id, holders in self._replicas_by_group.items() if node in dict(holders)]:
            self._set_replica(group_id, node, 0)

    def pending_drops(self, node: int) -> tuple[DropReplica, ...]:
        """Return the replicas that the node must destroy. They are repeated until the node reports them gone."""
        return tuple(
            DropReplica(group_id, replica_id)
            for group_id, replica_id in sorted(self._pending_drops.get(node, {}).items())
        )
