"""Nodes with disks in a world: how they start, crash and come back, and what is watched while they run.

Owns `NodeStation` (a host, its simulated disk, its life) and `Cluster` (all nodes, their safety, their totals).
Does not own what a host is made of: `build` makes one. Read next: argosy/testing/runner/simulation.py.
"""

from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any

from argosy.node.base.errors import DiskError
from argosy.node.base.terminal import format_groups
from argosy.node.protocol.events import Effects, Hello
from argosy.node.protocol.replica_state import decode_replica_state, encode_quarantine
from argosy.node.raft.membership import all_members
from argosy.node.storage.disk.space import DiskSpaceMonitor
from argosy.node.storage.integrity.repair import classify_damage
from argosy.node.storage.state.writer_process import COMMIT_DUE_SECONDS
from argosy.ranges.placement.recovery.quarantine import affected_groups
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES, CorruptBytes, SimDisk
from argosy.testing.sim.raft_safety import CheckedLogStore, CheckedStateStore, RaftSafetyChecker
from argosy.testing.sim.world import SimProcess, SimWorld

if TYPE_CHECKING:
    from argosy.testing.sim.real_files import RealFiles

SYNC_SECONDS = (0.0003, 0.002)
FLUSH_SECONDS = (0.005, 0.1)
# until rows are flushed: with none logs are cut soon, else replayed
MEMTABLE_FLUSH_SECONDS = (0.0, 1.0, COMMIT_DUE_SECONDS)
DOWN_SECONDS = 1.0  # of a node whose disk broke
REPLICA_COMPARE_SECONDS = 2.0  # how often all replicas are compared

StoreFactory = Callable[["SimNode"], Any]
StepObserver = Callable[["SimNode", Sequence[Any]], None]
"""Called after each step of a node, before its effects, with groups that may have changed in it."""


class SimNode(SimProcess):
    """A node: a host while it is up, and a disk for ever.

    1. `life` rises at each start, before the host is made.
    2. One that is `dead` never starts again: its disk is gone, or it was removed. One that is `doomed` has a torn disk
       and does not know.
    """

    def __init__(self, cluster: "SimCluster", node_id: int) -> None:
        super().__init__(cluster.world, f"n{node_id}", node_id)
        self.cluster = cluster
        self.address = f"{self.name}:4480"
        self.disk = SimDisk()
        self.incarnation = 0
        self.dead = False
        self.has_latent_corruption = False
        self.was_repaired = False  # whether a start has ever repaired its disk
        self.disk_latency_factor = 1.0
        self.flush_blocked_until = 0.0  # no commit of its state that begins ends before then
        self.stall_seconds = 0.0  # of the next sync of its journal, beside what it takes anyway
        self.mid_step_crash: Callable[[int], int] | None = None  # how many frames of the next step with any still leave
        # group 0's members, as the node's directory on disk keeps them
        self.saved_routes: tuple[tuple[int, str], ...] = ()
        self._support_version = -1  # the version of what others have granted, when it was last looked at
        self._leader_states: dict[int, Any] = {}  # group -> the leadership here that was noted last
        self.log_store: CheckedLogStore
        self.state_store: CheckedStateStore
        cluster.world.network.bind(self.address, self)

    @property
    def store(self) -> Any:
        """The host that runs now."""
        assert self.port is not None, f"{self.name} is down"
        return self.port

    def hello(self) -> Hello:
        """The host knows."""
        hello: Hello = self.store.hello()
        return hello

    def save_routes(self, routes: tuple[tuple[int, str], ...]) -> None:
        """Write group 0's members down for the next life."""
        self.saved_routes = routes

    def restart(self) -> None:
        """Begin a new life from what the disk holds; nothing if it is up or dead. Who finds its disk torn is lost."""
        if self.port is not None or self.dead:
            return
        self.incarnation += 1
        if self.incarnation > 1 and self.cluster.changes_addresses and self._can_change_address():
            self._change_address()
        self.cluster.log(f"{self.name} starts life {self.incarnation}")
        try:
            self.log_store, self.state_store = self._open_storage()
            self.state_store.space = DiskSpaceMonitor(
                Path(self.address), self.stepper, lambda: (self.disk.free_bytes, DISK_CAPACITY_BYTES)
            )
            store = self.cluster.build_store(self)
        except DiskError as error:
            self.cluster.log(f"{self.name} does not start: {error}")
            self._check_corruption_detection(detected=True)
            self.lose_disk()
        else:
            self._check_corruption_detection(detected=False)
            self._support_version = -1
            # what was torn has been written anew, or is needed no more: all was read
            self.has_latent_corruption = False
            self.start(store)

    def _can_change_address(self) -> bool:
        """Would the others meet it at a new address? Only while each of them is up and knows where the rest is, and its
        own disk knows where those of them are that it names, since any one may die before it has answered: where
        several have moved at once, people help with --join."""
        others, kept = [each for each in self.cluster.live_nodes() if each is not self], dict(self.saved_routes)
        return {kept[each.node] == each.address for each in others if each.node in kept} == {True} and all(
            each.up and all(each.store.hooks.routes.address(other.node) == other.address for other in others)
            for each in others
        )

    def _change_address(self) -> None:
        """From now on it has another address, and nobody is at the old one."""
        self.address = f"{self.name}:{4480 + self.incarnation}"
        self.cluster.world.network.bind(self.address, self)
        self.cluster.log(f"{self.name} is at {self.address} now")

    def _open_storage(self) -> tuple[CheckedLogStore, CheckedStateStore]:
        if self.cluster.files is not None:
            return self.cluster.files.open(self, self._sync_delay, self._flush_delay)
        common_args = self.node, self.cluster.safety, self.disk, self.schedule
        self._repair()
        state = CheckedStateStore(*common_args, self._flush_delay, self.cluster.memtable_flush_seconds)
        return CheckedLogStore(*common_args, self._sync_delay), state

    def _repair(self) -> None:
        """Quarantine the replicas with corrupt rows, as node/storage/integrity/repair.py does. Raises `DiskError` for an only copy."""
        disk, lost = self.disk, self.disk.corrupt_keys()
        if not lost.spans() and not disk.diverged:
            return
        if disk.diverged and not self.has_latent_corruption:
            raise Violation(f"the sound replicas {disk.diverged} of {self.name} were found to differ from the others")
        self.was_repaired = True
        damage = classify_damage(disk.replica_states, lost, disk.diverged, affected_groups)
        if damage.irreplaceable:
            raise DiskError(f"the only copy of {format_groups(damage.irreplaceable)} is corrupt")
        for group_id, span in damage.replaceable.items():
            self.cluster.log(f"{self.name} quarantines its replica of group {group_id}")
            disk.clear(*span)
            disk.replica_states[group_id] = (
                0,
                encode_quarantine(decode_replica_state(disk.replica_states[group_id][1])[0]),
            )
        for prefix in [
            prefix for prefix, rows in disk.rows.items() if any(type(row[2]) is CorruptBytes for row in rows)
        ]:
            del disk.rows[prefix]  # No replica owns it.
        disk.diverged.clear()

    def _check_corruption_detection(self, detected: bool) -> None:
        """A disk that is torn has a changed bit; of real files, one that has is found torn."""
        if detected != self.has_latent_corruption and (detected or self.cluster.files is not None):
            raise Violation(f"the disk of {self.name} is {'torn' if detected else 'found whole, and it is not'}")

    def corrupt_disk(self, pick: Callable[[int], int]) -> str:
        """Flip a bit of what is stored; what was hit. Real files are read while they change, so the node is stopped."""
        if self.cluster.files is None:
            return self.disk.flip_random_bit(pick)
        self.crash()
        return self.cluster.files.flip_random_bit(self, pick)

    def crash(self, silent: bool = False) -> None:
        """Lose what is only in memory, as a kill does, or (`silent`) a power cut."""
        self.cluster.log(f"{self.name} {'loses power' if silent else 'is killed'}")
        self.stop(silent)
        self.mid_step_crash = None
        for part in (self.log_store, self.state_store):
            part.crash(lambda count: self.world.rng.randint(0, count))

    def lose_disk(self) -> None:
        """Its disk is gone, so it is dead for ever; people give it up and begin another node in its place."""
        if self.port is not None:
            self.crash(silent=True)
        elif self.cluster.files is not None:
            self.cluster.files.close_node(self)
        self.dead = True
        self.cluster.replace_node(self)

    def _notify_observers(self, store: Any) -> None:
        """Look at each group that the step may have changed, before anything of it is seen elsewhere.

        Nothing of a replica changes unless it cycles in that step, but for a leader's lease: that also hangs on what
        other nodes have granted to this one, so all leaders are looked at when a grant has come.
        """
        cluster, groups, support_version = self.cluster, store.replicas.by_group, store.liveness.table.version
        changed, leaders = [], []
        for each in store.processed:
            if groups.get(each.group_id) is each:
                changed.append(each)
                if each.raft.leader_state is not None:
                    leaders.append(each)
                    if self._leader_states.get(each.group_id) is not each.raft.leader_state:
                        self._leader_states[each.group_id] = each.raft.leader_state
                        cluster.safety.on_leader_elected(self.node, each)
        if support_version != self._support_version:
            self._support_version = support_version
            leaders = [each for each in groups.values() if each.raft.leader_state is not None]
        for watch in cluster.step_observers:
            watch(self, changed)
        if leaders:
            for check in cluster.leader_observers:
                check(self, leaders)

    def execute_effects(self, effects: Effects) -> None:
        """Frames leave, then the record goes to the disk: the order of node/drivers/event_loop.py."""
        store: Any = self.port
        if store.processed or store.liveness.table.version != self._support_version:
            self._notify_observers(store)
        if self.mid_step_crash is not None and effects.sends:
            self._crash_during_step(effects, self.mid_step_crash)
            return
        if effects.sends or effects.dials or effects.disconnects:
            self._network.execute_effects(self, effects)
        if effects.record is not None:
            self.log_store.submit(effects.record)
        if effects.stop_reason is not None:
            self._on_store_stopped(effects.stop_reason)
        elif store.replicas.quarantined and not self.was_repaired:
            raise Violation(f"{self.name} quarantines {store.replicas.quarantined}, though its disk was never damaged")

    def _on_store_stopped(self, reason: str) -> None:
        """Its host goes no further."""
        if self.log_store.failed or self.state_store.failed:
            self.disk.failing_operation = ""
            self.crash()
            self.world.call_later(DOWN_SECONDS, self.restart)
        elif self.store.removed_from_cluster:
            self._on_removed()
        else:
            raise Violation(f"{self.name} stopped by itself: {reason}")

    def _on_removed(self) -> None:
        """It was removed and ends; people begin another node, so that the cluster does not shrink."""
        self.crash()
        self.dead = True
        self.cluster.log(f"{self.name} has left")
        self.cluster.request_new_node()

    def _crash_during_step(self, effects: Effects, pick: Callable[[int], int]) -> None:
        """It dies while it carries out a step: some frames have left, the record may be on its way to the disk."""
        sends = effects.sends[: pick(len(effects.sends) + 1)]
        super().execute_effects(Effects(sends=sends))
        if effects.record is not None and pick(2):
            self.log_store.submit(effects.record)
        self.cluster.log(f"{self.name} ends after {len(sends)} of {len(effects.sends)} frames of a step")
        self.crash()
        self.world.call_later(DOWN_SECONDS, self.restart)

    def _sync_delay(self) -> float:
        stall, self.stall_seconds = self.stall_seconds, 0.0
        return stall + self.world.rng.uniform(*SYNC_SECONDS) * self.disk_latency_factor

    def _flush_delay(self) -> float:
        return max(
            self.flush_blocked_until - self.world.now, self.world.rng.uniform(*FLUSH_SECONDS) * self.disk_latency_factor
        )


class SimCluster:
    """All nodes of a world."""

    def __init__(self, world: SimWorld, build_store: StoreFactory) -> None:
        self.world = world
        self.build_store = build_store
        self.safety = RaftSafetyChecker()
        self.memtable_flush_seconds = Random(f"generations of {world.seed}").choice(MEMTABLE_FLUSH_SECONDS)
        self.files: RealFiles | None = None  # where nodes' journals and states are real ones
        self.nodes: list[SimNode] = []
        self.client_names: list[str] = []  # names of stations that are not nodes
        self.log: Callable[[str], None] = lambda text: None
        self.changes_addresses = False  # whether nodes come back at other addresses
        # name -> what an operator orders, by this chance
        self.admin_operations: dict[str, Callable[[Random], None]] = {}
        self.replace_node: Callable[[SimNode], None] = lambda node: None  # by an operator, if there is one
        self.request_new_node: Callable[[], None] = lambda: None
        self.step_observers: list[StepObserver] = []  # of all these groups
        self.leader_observers: list[StepObserver] = []  # of those that the node leads
        world.call_later(REPLICA_COMPARE_SECONDS, self._compare_periodically)

    def add_node(self) -> SimNode:
        """One more node, not started yet; its number is its node id."""
        node = SimNode(self, len(self.nodes) + 1)
        self.nodes.append(node)
        return node

    def process_names(self) -> list[str]:
        """Of everybody that the network knows."""
        return [node.name for node in self.nodes] + self.client_names

    def heal(self) -> None:
        """Undo every fault: all ways open, all disks quick, all nodes up, but those that are dead."""
        self.world.network.heal()
        self.safety.clear_hooks()
        for node in list(self.nodes):
            node.disk_latency_factor, node.stall_seconds, node.flush_blocked_until, node.mid_step_crash = (
                1.0,
                0.0,
                0.0,
                None,
            )
            node.disk.free_bytes, node.disk.failing_operation = DISK_CAPACITY_BYTES, ""
            if node.start_count:
                node.restart()

    def live_nodes(self) -> list[SimNode]:
        """All that run or may run again."""
        return [node for node in self.nodes if not node.dead]

    def can_lose_node(self, node: SimNode, min_survivors: int) -> bool:
        """Whether all would live on without this node's disk: every group, by each replica's own word.

        Only while all others are well: what a node that is down holds nobody can say, and one that is doomed may be
        given more until somebody finds out. A learner counts as a voter that has taken the place of a live one: it
        may be ordered to in this very moment.
        """
        survivors = [each for each in self.nodes if each is not node and not each.dead]
        if (
            len(survivors) < min_survivors
            or not all(each.up and not each.has_latent_corruption for each in survivors)
            or self.has_pending_repair()
        ):
            return False
        alive = {each.node for each in survivors}
        return all(
            2 * (sum(member.node in alive for member in half) - _is_learner(replica, node.node)) > len(half)
            for each in self.nodes
            if each.up
            for replica in each.store.replicas.by_group.values()
            for half in (replica.raft.configuration.voters, replica.raft.configuration.outgoing)
            if half
        )

    def has_pending_repair(self) -> bool:
        """Return whether a running node has a quarantined replica, or a log that may turn out to belong to one."""
        running = [each.store.replicas for each in self.nodes if each.up]
        return any(
            each.quarantined or any(log.base != (0, 0) for log in each._logs_without_state.values()) for each in running
        )

    def has_dead_member(self) -> bool:
        """Whether a node that never comes back is a member of a group, by the word of any replica that runs."""
        groups = [group for each in self.nodes if each.up for group in each.store.replicas.by_group.values()]
        return any(
            self.nodes[member.node - 1].dead for group in groups for member in all_members(group.raft.configuration)
        )

    def compare_replicas(self) -> None:
        """All replicas that have applied as far hold the same rows."""
        self.safety.compare_replicas(
            (node.node, replica, node.state_store)
            for node in self.nodes
            if node.up
            for replica in node.store.replicas.by_group.values()
        )

    def _compare_periodically(self) -> None:
        self.compare_replicas()
        self.world.call_later(REPLICA_COMPARE_SECONDS, self._compare_periodically)


def _is_learner(replica: Any, node: int) -> bool:
    return any(member.node == node for member in replica.raft.configuration.learners)
