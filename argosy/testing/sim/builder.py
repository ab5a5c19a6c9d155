"""Builds a simulated cluster and its clients from a seed, which also chooses their settings and their network."""

from collections.abc import Callable
from random import Random
from typing import Any

from argosy.node.base.config import LOG_RETAINED_ENTRIES, NodeSettings
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.events import Hello
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.protocol.versions import CLUSTER_VERSIONS, VersionGate
from argosy.node.raft.config import ENTRIES_PER_APPEND_MAX
from argosy.node.raftstore.store import Store
from argosy.ranges.placement.scheduler.relays import DEFAULT_RELAY_LIMITS
from argosy.runtime.addresses import SavedAddresses
from argosy.runtime.monitoring.endpoint import monitoring_of
from argosy.runtime.wiring import bootstrap_data, build_store
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.testing.sim.durability_leases import DurabilityLeaseChecker, ObservedStore
from argosy.testing.sim.membership import MembershipAdmin
from argosy.testing.sim.network import random_link_model
from argosy.testing.sim.world import CLOCK_RATE_ERROR_WILD, SimProcess, SimWorld
from argosy.testing.sim.zones import ZoneLayout
from argosy.txn.client.connection.client import Client
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS, TXN_LIVENESS_SECONDS
from argosy.txn.watch.limits import WatchLimits

CLUSTER_ID = b"simulated world."
DEADLINE_SECONDS = (1.0, 3.0, 10.0)  # Client timeouts. Short ones cause more unknown outcomes.
FOLLOWER_READ_PROBABILITY = 0.3  # fraction of clients that read from the nearest replica
DEFERRED_APPLY_BYTES = (0, 2048)
# With a short log, a replica needs a snapshot after a brief absence.
LOG_RETENTION_ENTRIES = (LOG_RETAINED_ENTRIES, LOG_RETAINED_ENTRIES, 20)
# With a short wait, a request that meets an intent aborts transactions that are still running.
INTENT_WAIT_SECONDS = (TXN_LIVENESS_SECONDS, TXN_LIVENESS_SECONDS, 0.01)
ADDRESS_CHANGE_PROBABILITY = 0.2  # fraction of runs in which nodes restart at new addresses
# With few entries per Append, a follower catches up in many steps.
ENTRIES_PER_APPEND = (ENTRIES_PER_APPEND_MAX, ENTRIES_PER_APPEND_MAX, 2)
SCRUB_SECONDS = (3600.0, 3600.0, 7.0)  # With the short period, replicas are compared while faults happen.
ELECTION_SECONDS = (0.25, 0.6)  # The minimum election timeout. The short one stresses lease support.
# The factor by which nodes overstate how busy they are. With a large one, a small workload is balanced by load.
SLOWNESS = (1.0, 1.0, 8.0, 16.0)
BOOTSTRAP_TIMEOUT_SECONDS = 60.0  # for each step of the setup, such as a join


class SimClient(SimProcess):
    """A simulated client process, which runs coroutines over the simulated network."""

    def __init__(self, world: SimWorld, name: str, seeds: list[str]) -> None:
        super().__init__(world, name)
        self.client = Client(seeds, Random(world.rng.random()).random, CLUSTER_ID)
        nearest = Random(f"{name} of {world.seed}").random() < FOLLOWER_READ_PROBABILITY
        self.database = KvDatabase(self.client.router, timeout=world.rng.choice(DEADLINE_SECONDS), nearest=nearest)
        self.database.context.clock, self.database.context.wall_clock = self.stepper.now, world.wall_time
        self.start(self.client)

    def open_core(self, timeout: float = OPERATION_TIMEOUT_SECONDS, nearest: bool = False) -> KvDatabase:
        """Return a new database on this client for a user's program, with the simulated clocks."""
        core = KvDatabase(self.client.router, timeout=timeout, nearest=nearest)
        core.context.clock, core.context.wall_clock = self.stepper.now, self.world.wall_time
        core.context.is_simulated = True
        return core

    def hello(self) -> Hello:
        """Return the client's handshake message."""
        return self.client.hello()

    def spawn(self, coroutine: Coro[Any], on_done: Callable[[Any], None] = lambda result: None) -> None:
        """Start a coroutine in the next step. An exception from it ends the simulation."""

        def on_finished(result: Any, error: BaseException | None) -> None:
            if error is not None:
                raise error
            on_done(result)

        self.client.start_task(coroutine, on_finished)
        self.request_step()


class ClusterBuilder:
    """A world with nodes and clients. The nodes stay down until `bootstrap`, so a caller can first change them.

    Every step checks Raft's safety, durability and leases, and raises `Violation` if one is broken.

    - With `nodes` 0, the zones or the seed give their number.
    - With `allow_eager`, the cluster balances by load, and the seed may lower the thresholds for splits and merges.
    - With `wild_clocks`, clocks exceed their drift bound, so leases are not checked.
    - With `zones`, nodes and clients get the layout's localities.
    """

    relay_limits = DEFAULT_RELAY_LIMITS
    watch_limits: WatchLimits | None = None

    def __init__(
        self,
        seed: int,
        nodes: int,
        clients: int,
        allow_eager: bool = False,
        wild_clocks: bool = False,
        zones: ZoneLayout | None = None,
    ) -> None:
        self.world = SimWorld(seed)
        self.world.network.layout = zones
        configured_rate_error = 2 * self.world.clock_rate_error
        if wild_clocks:
            self.world.clock_rate_error = CLOCK_RATE_ERROR_WILD
        rng = self.world.rng
        self.cluster = SimCluster(self.world, self._build_store)
        self.durability_checker = DurabilityLeaseChecker(self.cluster, check_leases=not wild_clocks)
        self.durability_checker.observe_steps()
        self.cluster.changes_addresses = Random(f"homes of {seed}").random() < ADDRESS_CHANGE_PROBABILITY
        self.settings = _random_settings(rng, configured_rate_error, seed)
        self._intent_wait_seconds = Random(f"patience of {seed}").choice(INTENT_WAIT_SECONDS)
        self.slowness = Random(f"slowness of {seed}").choice(SLOWNESS)
        for _ in range(nodes or (len(zones.sites) if zones else rng.choice((3, 3, 4, 5)))):
            self.cluster.add_node()
        self.world.network.link_model, self.world.network.encode_payloads = random_link_model(seed), rng.random() < 0.1
        self.workload_rng = Random(rng.random())
        seeds = [node.address for node in self.cluster.nodes]
        self.admin_client = SimClient(self.world, "operator", seeds)
        admin_args = self.cluster, self.admin_client.spawn, self.admin_client.client.router
        self.membership = MembershipAdmin(*admin_args, allow_eager=allow_eager)
        self.clients = [SimClient(self.world, f"c{number}", seeds) for number in range(1, clients + 1)]
        self._place_clients()

    def _place_clients(self) -> None:
        """Register the clients with the cluster and its zones. Every second one is told its locality."""
        for number, process in enumerate((self.admin_client, *self.clients), 1):
            self.cluster.client_names.append(process.name)
            locality = self.world.network.place(process, number)
            if number % 2 == 0:
                process.client.locality = locality

    def bootstrap(self) -> None:
        """Bootstrap the cluster on the first node, and join the others to it."""
        first, *others = self.cluster.nodes
        initial_data = bootstrap_data(CLUSTER_ID, first.address, self.membership.cluster_settings, first.labels)
        for prefix, suffix, value in initial_data.rows:
            first.disk.put(prefix, suffix, value)
        first.disk.replica_states.update(initial_data.replica_states)
        first.saved_versions = CLUSTER_VERSIONS.highest, CLUSTER_VERSIONS.highest
        first.restart()
        for node in others:
            self._run_until_done(f"the join of {node}", BOOTSTRAP_TIMEOUT_SECONDS, self.membership.join(node))

    def _run_until_done(self, description: str, seconds: float, coroutine: Coro[Any]) -> Any:
        """Run a coroutine on the admin client and return its result. Raises `Violation` after `seconds`."""
        results: list[Any] = []
        self.admin_client.spawn(coroutine, results.append)
        if not self.world.run(seconds, lambda: bool(results)):
            raise Violation(f"{description} did not finish within {seconds} s")
        return results[0]

    def _build_store(self, node: SimNode) -> Store:
        first, busy_at_start = self.cluster.nodes[0], node.stepper.busy_seconds
        store = build_store(
            NodeIdentity(CLUSTER_ID, node.node, node.incarnation, node.address, node.labels, node.boot),
            node.log_store,
            node.state_store,
            Random(self.world.rng.random()).random,
            self.settings,
            node.clock,
            lambda: self.world.now + node.wall_offset,
            SavedAddresses(node.saved_routes or ((first.node, first.address),), node.saved_peers, node.save_addresses),
            intent_timeout=self._intent_wait_seconds,
            cold_seconds=self.membership.cold_seconds,
            store_class=ObservedStore,
            watch_limits=self.watch_limits,
            busy_seconds=lambda: (node.stepper.busy_seconds - busy_at_start) * self.slowness,
            versions=VersionGate(node.supported_versions, *node.saved_versions, node.save_versions),
            relay_limits=self.relay_limits,
        )
        monitoring_of(store).start(lambda: store.now)
        self.durability_checker.attach(node, store)
        return store


def _random_settings(rng: Random, clock_rate_error: float, seed: int) -> NodeSettings:
    limits = Random(f"limits of {seed}")
    return NodeSettings(
        election_seconds_min=rng.choice(ELECTION_SECONDS),
        clock_rate_error=clock_rate_error,
        deferred_apply_bytes=DEFERRED_APPLY_BYTES[seed % 2],
        entries_per_append_max=limits.choice(ENTRIES_PER_APPEND),
        log_retained_entries=limits.choice(LOG_RETENTION_ENTRIES),
        scrub_seconds=limits.choice(SCRUB_SECONDS),
    )
