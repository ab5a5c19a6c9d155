"""Simulated nodes, which start, crash and restart from their disks, and the cluster that they form."""

from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import Any, Protocol

from argosy.node.base.errors import DiskError
from argosy.node.base.terminal import format_groups
from argosy.node.protocol.events import Effects, Hello
from argosy.node.protocol.replica_state import decode_replica_state, encode_quarantine
from argosy.node.protocol.versions import CLUSTER_VERSIONS
from argosy.node.raft.membership import all_members
from argosy.node.storage.disk.space import DiskSpaceMonitor
from argosy.node.storage.integrity.repair import classify_damage
from argosy.node.storage.state.writer_process import COMMIT_DUE_SECONDS
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.placement.recovery.quarantine import affected_groups
from argosy.runtime.addresses import NodeAddresses
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES, CorruptBytes, DiskLatency, SimDisk
from argosy.testing.sim.hardware import Hardware, random_hardware
from argosy.testing.sim.raft_safety import CheckedLogStore, CheckedStateStore, RaftSafetyChecker
from argosy.testing.sim.world import SimProcess, SimWorld

SYNC_SECONDS = (0.0003, 0.002)
FLUSH_SECONDS = (0.005, 0.1)
# How long rows stay in the memtable. With 0, logs are compacted soon. Otherwise they are replayed after a crash.
MEMTABLE_FLUSH_SECONDS = (0.0, 1.0, COMMIT_DUE_SECONDS)
DOWN_SECONDS = 1.0  # downtime after a disk error or a crash in mid-step
JOIN_SECONDS = 2.0  # interval between dials to the --join address
REPLICA_COMPARE_SECONDS = 2.0  # interval between comparisons of all replicas

StoreFactory = Callable[["SimNode"], Any]
StepObserver = Callable[["SimNode", Sequence[Any]], None]
"""A callback that runs after each step of a node, before its effects, with the replicas that may have changed."""


class NodeFiles(Protocol):
    """Real files, which take the place of the nodes' in-memory stores."""

    def open(
        self, node: "SimNode", sync_latency: DiskLatency, flush_latency: DiskLatency
    ) -> tuple[CheckedLogStore, CheckedStateStore]:
        """Open a node's log store and state store. Raises `DiskError` if they are corrupt."""
        ...

    def close_node(self, node: "SimNode") -> None:
        """Close the stores of a stopped node."""
        ...

    def flip_random_bit(self, node: "SimNode", pick: Callable[[int], int]) -> str:
        """Flip a stored bit of a stopped node. Returns the location, or "" if nothing is stored."""
        ...


class SimNode(SimProcess):
    """A simulated node: a disk that survives crashes, and a store while the node is up.

    1. `incarnation` increases at each start, before the store is built.
    2. A `dead` node never starts again, because it lost its disk or was removed.
    3. `has_latent_corruption` means that the disk is corrupt and the node has not detected it yet.
    """

    def __init__(self, cluster: "SimCluster", node_id: int) -> None:
        super().__init__(cluster.world, f"n{node_id}", node_id)
        self.cluster = cluster
        self.address = f"{self.name}:4480"
        self.locality = cluster.world.network.place(self, node_id)
        self.given_labels = cluster.vacant_labels.pop(0) if cluster.vacant_labels else ()
        self.disk = SimDisk()
        self.incarnation = 0
        self.boot = b""  # With a name, the node knows that its clock runs on across a restart.
        self.wall_offset = 0.0  # the time on its wall clock at the start of the simulation
        self.dead = False
        self.needs_replacement = True  # whether a new node joins once this one has been removed
        self.has_latent_corruption = False
        self.was_repaired = False  # whether a start has ever repaired its disk
        self.hardware = Hardware()
        self.disk_latency_factor = 1.0
        self.extra_sync_seconds = 0.0  # added to every sync
        self.first_pass_steps = 0  # how long its state store is warming after a start
        self.flush_blocked_until = 0.0  # No state commit completes before this time.
        self.stall_seconds = 0.0  # extra latency of the next log sync
        # If set, the node crashes in its next step that sends frames, and this function picks how many are sent first.
        self.mid_step_crash: Callable[[int], int] | None = None
        # The placement driver's members and the other nodes, as a real node stores them in its data directory.
        self.saved_routes: NodeAddresses = ()
        self.saved_peers: NodeAddresses = ()
        self.join_nodes: Sequence[SimNode] = ()  # Its --join names the first of these that is not dead.
        self.supported_versions = cluster.supported_versions  # those of the release with which it next starts
        self.saved_versions = CLUSTER_VERSIONS.lowest, CLUSTER_VERSIONS.lowest  # the version, and the promised one
        self._support_version = -1  # version of the support table at the last check
        self._leader_states: dict[int, Any] = {}  # group -> the leader state last reported to the checker
        self.log_store: CheckedLogStore
        self.state_store: CheckedStateStore
        cluster.world.network.bind(self.address, self)

    @property
    def store(self) -> Any:
        """The store of the running node."""
        assert self.port is not None, f"{self.name} is down"
        return self.port

    @property
    def labels(self) -> tuple[tuple[str, str], ...]:
        """The labels that a program has given to the node, or else those of its locality."""
        return self.given_labels or self.locality.labels()

    def install(self, hardware: Hardware) -> None:
        """Give the node other hardware, before its first start."""
        self.disk.capacity = hardware.disk_bytes
        self.disk.used_bytes += hardware.filler_bytes - self.hardware.filler_bytes
        self.hardware = self.world.network.hardware[self.name] = hardware

    def hello(self) -> Hello:
        """Return the store's handshake message."""
        hello: Hello = self.store.hello()
        return hello

    def save_addresses(self, routes: NodeAddresses, peers: NodeAddresses) -> None:
        """Persist the placement driver's members and the other nodes for the next start."""
        self.saved_routes = routes
        self.saved_peers = peers

    def save_versions(self, version: int, promised: int) -> bool:
        """Persist the cluster version and the promised one. Returns False on a full disk."""
        if self.disk.free_bytes > 0:
            self.saved_versions = version, promised
        return self.disk.free_bytes > 0

    def restart(self) -> None:
        """Start the node from its disk, unless it is up or dead. A node that cannot open its disk is lost."""
        if self.port is not None or self.dead:
            return
        self.incarnation += 1
        if self.incarnation > 1 and self.cluster.changes_addresses and self._can_change_address():
            self._change_address()
        self.cluster.log(f"{self.name} starts incarnation {self.incarnation}")
        try:
            self.log_store, self.state_store = self._open_storage()
            self.state_store.space = DiskSpaceMonitor(
                Path(self.address), self.stepper, self.disk.measure, owner=self.disk, has_ballast=False
            )
            self.state_store.page_cache.block = self.stepper.block
            self.state_store.first_pass_steps = self.first_pass_steps
            store = self.cluster.build_store(self)
        except DiskError as error:
            self.cluster.log(f"{self.name} fails to start: {error}")
            self._check_corruption_detection(detected=True)
            self.lose_disk()
        else:
            self._check_corruption_detection(detected=False)
            self._support_version = -1
            # The start read everything, so any corrupt data has been overwritten or is not needed.
            self.has_latent_corruption = False
            self.start(store)
            if self.join_nodes:
                self._dial_join_address(self.incarnation)

    def _dial_join_address(self, incarnation: int) -> None:
        """Dial the --join address until the placement driver answers, as `argosy start` does."""
        if self.up and self.incarnation == incarnation and not self.store.hooks.versions.is_informed:
            target = next(node for node in self.join_nodes if not node.dead)
            if target is not self and target.node not in self.store.outbox.connection_by_node:
                self.world.network.dial(self, 0, target.address)
            self.world.call_later(JOIN_SECONDS, lambda: self._dial_join_address(incarnation))

    def _can_change_address(self) -> bool:
        """Return whether the other nodes would find this one at a new address.

        All others must be up and know each other's addresses, and the addresses on this node's disk must be current,
        because any one node may die before it responds. If several nodes move at once, a real cluster needs an
        administrator to pass --join.
        """
        others, saved = [each for each in self.cluster.live_nodes() if each is not self], dict(self.saved_routes)
        return {saved[each.node] == each.address for each in others if each.node in saved} == {True} and all(
            each.up and all(each.store.hooks.routes.address(other.node) == other.address for other in others)
            for each in others
        )

    def _change_address(self) -> None:
        """Move the node to a new address. Nothing listens at the old one."""
        self.address = f"{self.name}:{4480 + self.incarnation}"
        self.cluster.world.network.bind(self.address, self)
        self.cluster.log(f"{self.name} has moved to {self.address}")

    def _open_storage(self) -> tuple[CheckedLogStore, CheckedStateStore]:
        if self.cluster.files is not None:
            return self.cluster.files.open(self, self._sync_delay, self._flush_delay)
        common_args = self.node, self.cluster.safety, self.disk, self.schedule
        self._repair()
        state = CheckedStateStore(*common_args, self._flush_delay, self.cluster.memtable_flush_seconds)
        return CheckedLogStore(*common_args, self._sync_delay), state

    def _repair(self) -> None:
        """Quarantine the replicas with corrupt rows, as node/storage/integrity/repair.py does.

        Raises `DiskError` if such a replica is the only copy of its range.
        """
        disk, lost = self.disk, self.disk.corrupt_keys()
        if not lost.spans() and not disk.diverged:
            return
        if disk.diverged and not self.has_latent_corruption:
            raise Violation(f"the intact replicas {disk.diverged} of {self.name} were reported as diverged")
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
        """Check that corruption is reported only if it was injected and, with real files, that it is never missed."""
        if detected != self.has_latent_corruption and (detected or self.cluster.files is not None):
            problem = "was reported corrupt, but is intact" if detected else "is corrupt, but passed its checks"
            raise Violation(f"the disk of {self.name} {problem}")

    def evict_pages(self, read_seconds: float) -> None:
        """Drop the rows of all ranges from the page cache, if the node is up. Reading a key takes `read_seconds`."""
        if self.up:
            self.state_store.evict(SYSTEM_SPACE, read_seconds)

    def end_slow_reads(self) -> None:
        """Have all rows in memory and verified, also after the next start."""
        self.first_pass_steps = 0
        if self.up:
            self.state_store.warm_up()

    def corrupt_disk(self, pick: Callable[[int], int]) -> str:
        """Flip one stored bit, and describe its location. With real files, the node is stopped first."""
        if self.cluster.files is None:
            return self.disk.flip_random_bit(pick)
        self.crash()
        return self.cluster.files.flip_random_bit(self, pick)

    def crash(self, silent: bool = False) -> None:
        """Crash the node, which loses its memory. `silent` models a power cut instead of a kill."""
        self.cluster.log(f"{self.name} {'loses power' if silent else 'is killed'}")
        self.stop(silent)
        self.mid_step_crash = None
        for store in (self.log_store, self.state_store):
            store.crash(lambda count: self.world.rng.randint(0, count))

    def lose_disk(self) -> None:
        """Destroy the node's disk. The node is permanently dead, and the administrator replaces it."""
        if self.port is not None:
            self.crash(silent=True)
        elif self.cluster.files is not None:
            self.cluster.files.close_node(self)
        self.dead = True
        self.cluster.vacant_labels.append(self.given_labels)
        self.cluster.replace_node(self)

    def _notify_observers(self, store: Any) -> None:
        """Show the observers each replica that this step may have changed, before its effects are visible elsewhere.

        A replica changes only in a step that processes it. The exception is a leader's lease, which also depends on the
        support of other nodes, so all leaders are shown whenever the support table has changed.
        """
        cluster, replicas, support_version = self.cluster, store.replicas.by_group, store.liveness.table.version
        changed, leaders = [], []
        for each in store.processed:
            if replicas.get(each.group_id) is each:
                changed.append(each)
                if each.raft.leader_state is not None:
                    leaders.append(each)
                    if self._leader_states.get(each.group_id) is not each.raft.leader_state:
                        self._leader_states[each.group_id] = each.raft.leader_state
                        cluster.safety.on_leader_elected(self.node, each)
        if support_version != self._support_version:
            self._support_version = support_version
            leaders = [each for each in replicas.values() if each.raft.leader_state is not None]
        for observer in cluster.step_observers:
            observer(self, changed)
        if leaders:
            for check in cluster.leader_observers:
                check(self, leaders)

    def execute_effects(self, effects: Effects) -> None:
        """Send the frames, then submit the log record, in the same order as node/drivers/event_loop.py."""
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
        elif effects.gather_seconds:
            self.pause(min(effects.gather_seconds, store.wake_at - store.now))
        if effects.stop_reason is not None:
            self._on_store_stopped(effects.stop_reason)
        elif store.replicas.quarantined and not self.was_repaired:
            raise Violation(f"{self.name} quarantined {store.replicas.quarantined}, but its disk was never damaged")

    def _on_store_stopped(self, reason: str) -> None:
        """Handle a store that stopped itself. Only a disk error or a removal from the cluster justifies that."""
        if self.log_store.failed or self.state_store.failed:
            self.disk.failing_operation = ""
            self.crash()
            self.world.call_later(DOWN_SECONDS, self.restart)
        elif self.store.removed_from_cluster:
            self.retire()
        else:
            raise Violation(f"{self.name} stopped unexpectedly: {reason}")

    def retire(self) -> None:
        """Shut down a removed node. Unless it needs no replacement, add a new one to keep the cluster's size."""
        if self.up:
            self.crash()
        self.dead = True
        self.cluster.log(f"{self.name} has been removed")
        if self.needs_replacement:
            self.cluster.request_new_node()

    def _crash_during_step(self, effects: Effects, pick: Callable[[int], int]) -> None:
        """Crash in the middle of a step, after sending some of its frames and maybe submitting its log record."""
        sends = effects.sends[: pick(len(effects.sends) + 1)]
        super().execute_effects(Effects(sends=sends))
        if effects.record is not None and pick(2):
            self.log_store.submit(effects.record)
        self.cluster.log(f"{self.name} crashes after sending {len(sends)} of {len(effects.sends)} frames of a step")
        self.crash()
        self.world.call_later(DOWN_SECONDS, self.restart)

    def _sync_delay(self) -> float:
        stall, self.stall_seconds = self.stall_seconds, 0.0
        factor = self.disk_latency_factor * self.hardware.sync_factor
        return stall + self.extra_sync_seconds + self.world.rng.uniform(*SYNC_SECONDS) * factor

    def _flush_delay(self) -> float:
        return self.extra_sync_seconds + max(
            self.flush_blocked_until - self.world.now, self.world.rng.uniform(*FLUSH_SECONDS) * self.disk_latency_factor
        )


class SimCluster:
    """All nodes of a simulation, with the hooks of its checkers and its administrator."""

    def __init__(self, world: SimWorld, build_store: StoreFactory) -> None:
        self.world = world
        self.build_store = build_store
        self.safety = RaftSafetyChecker()
        self.memtable_flush_seconds = Random(f"generations of {world.seed}").choice(MEMTABLE_FLUSH_SECONDS)
        self.files: NodeFiles | None = None  # set if the nodes use the real log and state stores
        self.nodes: list[SimNode] = []
        self.vacant_labels: list[tuple[tuple[str, str], ...]] = []  # those of lost nodes, for their replacements
        self.client_names: list[str] = []  # names of the processes that are not nodes
        self.log: Callable[[str], None] = lambda text: None
        self.supported_versions = CLUSTER_VERSIONS  # the cluster versions that new nodes support
        self._is_uneven = False
        self.changes_addresses = False  # whether nodes restart at new addresses
        # Name -> a function that starts the admin operation with the given random source.
        self.admin_operations: dict[str, Callable[[Random], None]] = {}
        self.replace_node: Callable[[SimNode], None] = lambda node: None  # set by `MembershipAdmin`, if there is one
        self.request_new_node: Callable[[], None] = lambda: None
        self.step_observers: list[StepObserver] = []  # called with all changed replicas
        self.leader_observers: list[StepObserver] = []  # called with the leaders only
        world.call_later(REPLICA_COMPARE_SECONDS, self._compare_periodically)

    def add_node(self) -> SimNode:
        """Create a node with the next node id, without starting it."""
        node = SimNode(self, len(self.nodes) + 1)
        self.nodes.append(node)
        if self._is_uneven:
            node.install(random_hardware(self.world.seed, node.node))
        return node

    def make_uneven(self) -> None:
        """Give the present and all later nodes the hardware that the seed draws."""
        self._is_uneven = True
        for node in self.nodes:
            node.install(random_hardware(self.world.seed, node.node))

    def process_names(self) -> list[str]:
        """Return the names of all nodes and clients."""
        return [node.name for node in self.nodes] + self.client_names

    def heal(self) -> None:
        """Heal the network and all disks, and restart every node that is not dead."""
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
            node.extra_sync_seconds = 0.0
            node.stepper.end_starvation()
            node.end_slow_reads()
            if node.start_count:
                node.restart()

    def move_all_nodes(self, rng: Random) -> None:
        """Give all nodes, which are down, new addresses. They start again with --join and the address of one node."""
        nodes = [node for node in self.live_nodes() if node.start_count]
        join_order = rng.sample(nodes, len(nodes))
        for node in nodes:
            assert not node.up, "only a stopped node can move"
            node.incarnation += 1  # The address is derived from it.
            node._change_address()
            node.join_nodes = join_order

    def live_nodes(self) -> list[SimNode]:
        """Return the nodes that are running or can restart."""
        return [node for node in self.nodes if not node.dead]

    def can_lose_node(self, node: SimNode, min_survivors: int) -> bool:
        """Return whether every group keeps a quorum without this node, by the configuration of each replica.

        All other nodes must be healthy: the replicas of a stopped node are unknown, and a node with latent corruption
        may receive more replicas before it fails. A learner on this node counts as a voter that has replaced a live
        one, because that change may already be under way.
        """
        survivors = [each for each in self.nodes if each is not node and not each.dead]
        if (
            len(survivors) < min_survivors
            or not all(each.up and not each.has_latent_corruption for each in survivors)
            or self.has_pending_repair()
        ):
            return False
        alive = {each.node for each in survivors}
        replicas = [replica for each in self.nodes if each.up for replica in each.store.replicas.by_group.values()]
        return all(_keeps_quorum(replica, alive, node.node) for replica in replicas)

    def has_pending_repair(self) -> bool:
        """Return whether a running node has a quarantined replica, or a log that may turn out to belong to one."""
        running = [each.store.replicas for each in self.nodes if each.up]
        return any(
            each.quarantined or any(log.base != (0, 0) for log in each._logs_without_state.values()) for each in running
        )

    def has_dead_member(self) -> bool:
        """Return whether any running replica has a dead node in its configuration."""
        replicas = [replica for each in self.nodes if each.up for replica in each.store.replicas.by_group.values()]
        return any(
            self.nodes[member.node - 1].dead
            for replica in replicas
            for member in all_members(replica.raft.configuration)
        )

    def compare_replicas(self) -> None:
        """Check that replicas with the same applied index hold the same rows."""
        self.safety.compare_replicas(
            (node.node, replica, node.state_store)
            for node in self.nodes
            if node.up
            for replica in node.store.replicas.by_group.values()
        )

    def _compare_periodically(self) -> None:
        self.compare_replicas()
        self.world.call_later(REPLICA_COMPARE_SECONDS, self._compare_periodically)


def _keeps_quorum(replica: Any, alive: set[int], lost_node: int) -> bool:
    """Return whether each set of voters has a majority in `alive`, less one vote if the lost node is a learner."""
    configuration = replica.raft.configuration
    is_learner = any(member.node == lost_node for member in configuration.learners)
    return all(
        2 * (sum(member.node in alive for member in half) - is_learner) > len(half)
        for half in (configuration.voters, configuration.outgoing)
        if half
    )
