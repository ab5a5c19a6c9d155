"""One run of one seed: a cluster that forms itself, clients at work, a nemesis, calm, and the checks.

Owns `Simulation` and its totals. Everything is drawn from the seed: how many nodes, when they join, what goes wrong.
Does not own what any part of it does (cluster.py, nemesis.py, orders.py, workloads/).
Read next: argosy/testing/sim/world.py.
"""

import gc
from collections.abc import Callable, Container
from random import Random
from typing import Any

from argosy.node.base.config import ENTRIES_PER_APPEND_MAX, LOG_RETAINED_ENTRIES, NodeSettings
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.drivers.gc_tuning import GEN0_THRESHOLD, GEN1_THRESHOLD, GEN2_THRESHOLD
from argosy.node.protocol import raft_codec  # noqa: F401  (registers what Raft says with the codec)
from argosy.node.protocol.events import Hello
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.raftstore.store import Store
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.runtime.wiring import bootstrap_data, build_store
from argosy.testing.checkers.history import Violation
from argosy.testing.faults.admin import AdminOperations
from argosy.testing.faults.membership import MembershipAdmin
from argosy.testing.faults.nemesis import Nemesis
from argosy.testing.faults.schedule import Fault, generate_schedule
from argosy.testing.invariants.convergence import (
    GC_TIMEOUT_SECONDS,
    RECOVERY_TIMEOUT_SECONDS,
    check_garbage_collected,
    check_queues_drained,
    check_replicas_caught_up,
    run_full_gc,
    wait_for_quiescence,
    write_to_every_range,
)
from argosy.testing.invariants.durability_leases import DurabilityLeaseChecker, ObservedStore
from argosy.testing.invariants.preconditions import PreconditionChecker
from argosy.testing.invariants.queue_bounds import check_bounds
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.testing.sim.network import random_link_model
from argosy.testing.sim.world import CLOCK_RATE_ERROR_WILD, SimProcess, SimWorld
from argosy.testing.workloads import WORKLOADS, Workload
from argosy.txn.client.client import Client
from argosy.txn.client.database import KvDatabase
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.safe_point import SafePointTracker
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.config import TXN_LIVENESS_SECONDS, Retention

CLUSTER_ID = b"simulated world."
THINK_SECONDS = (0.15, 0.15, 0.03)  # between two operations of one client, on average; short in some runs
DEADLINE_SECONDS = (1.0, 3.0, 10.0)  # of a client's operations: short ones end more often in an unknown outcome
FOLLOWER_READ_PROBABILITY = 0.3  # of the clients, who read from the nearest replica
APPLY_LATER_BYTES = (0, 2048)
# with few, who was away for a moment needs a snapshot
LOG_RETENTION_ENTRIES = (LOG_RETAINED_ENTRIES, LOG_RETAINED_ENTRIES, 20)
# with less, who meets an intent bars what is under way
INTENT_WAIT_SECONDS = (TXN_LIVENESS_SECONDS, TXN_LIVENESS_SECONDS, 0.01)
ADDRESS_CHANGE_PROBABILITY = 0.2  # of the runs, in which nodes come back at other addresses
SHORT_RETENTION_PROBABILITY = 0.25  # of the runs, in which who thinks for long comes too late
SHORT_RETENTION = Retention(0.3, 0.25)
ENTRIES_PER_APPEND = (ENTRIES_PER_APPEND_MAX, ENTRIES_PER_APPEND_MAX, 2)  # with few, one catches up in many steps
SCRUB_SECONDS = (3600.0, 3600.0, 7.0)  # With the short period, replicas are compared while faults happen.
ELECTION_SECONDS = (0.25, 0.6)  # the least election timeout: a short one has promises put to the test
BOOTSTRAP_TIMEOUT_SECONDS = 60.0  # until all nodes are members, at most
FINISH_TIMEOUT_SECONDS = 90.0  # until everybody has been answered and the last look has been taken, at most
INITIAL_SPLITS_MAX = 3
QUEUE_CHECK_SECONDS = 5.0  # between two looks at how much waits in the nodes

WorkloadFactory = Callable[[Random, Callable[[], float]], Workload]


class SimClient(SimProcess):
    """A client of the cluster: flows over links of the world."""

    def __init__(self, world: SimWorld, name: str, seeds: list[str]) -> None:
        super().__init__(world, name)
        self.client = Client(seeds, Random(world.rng.random()).random, CLUSTER_ID)
        nearest = Random(f"{name} of {world.seed}").random() < FOLLOWER_READ_PROBABILITY
        self.database = KvDatabase(self.client.router, timeout=world.rng.choice(DEADLINE_SECONDS), nearest=nearest)
        self.start(self.client)

    def hello(self) -> Hello:
        """The client knows."""
        return self.client.hello()

    def spawn(self, coroutine: Coro[Any], on_done: Callable[[Any], None] = lambda result: None) -> None:
        """Run a flow from the next step on; an exception that it raises ends the simulation."""

        def ended(result: Any, error: BaseException | None) -> None:
            if error is not None:
                raise error
            on_done(result)

        self.client.start_task(coroutine, ended)
        self.request_step()


class Simulation:
    """One seed's run, to be asked for its totals afterwards.

    1. `run` raises `Violation`, or what a part of the cluster raised; a second run of the seed does the same again.
    """

    def __init__(
        self,
        seed: int,
        workload: str | WorkloadFactory = "bank",
        seconds: float = 30.0,
        nodes: int = 0,
        clients: int = 4,
        faults: Container[int] | None = None,
        ranges: int = 0,
        wild_clocks: bool = False,
        files: bool = False,
        leases: bool = True,
    ) -> None:
        """`faults`: the places in the seed's schedule that are kept, or all. `nodes` and `ranges`: so many at the
        beginning; 0: drawn from the seed, and for `ranges` also whether the policy is eager (members.py).
        `wild_clocks`: their rates differ by more than nodes are told, so only Raft's own safety is checked, not what
        clients saw, nor leases. `files`: nodes keep real ones (files.py). Without `leases` it is plain Raft:
        each read takes a round, leaders check their quorum, and no group sleeps."""
        self.world = SimWorld(seed)
        self._wild_clocks = wild_clocks
        configured_rate_error = 2 * self.world.clock_rate_error
        if wild_clocks:
            self.world.clock_rate_error = CLOCK_RATE_ERROR_WILD
        rng = self.world.rng
        self.seconds = seconds
        self.cluster = SimCluster(self.world, self._build_store)
        self.durability_checker = DurabilityLeaseChecker(self.cluster, check_leases=not wild_clocks)
        self.cluster.leader_observers.append(self.durability_checker.after_step)
        self.cluster.changes_addresses = Random(f"homes of {seed}").random() < ADDRESS_CHANGE_PROBABILITY
        self.settings = _random_settings(rng, configured_rate_error, seed, leases)
        self._intent_wait_seconds = Random(f"patience of {seed}").choice(INTENT_WAIT_SECONDS)
        for _ in range(nodes or rng.choice((3, 3, 4, 5))):
            self.cluster.add_node()
        self.world.network.link_model, self.world.network.encode_payloads = random_link_model(seed), rng.random() < 0.1
        make = WORKLOADS[workload] if isinstance(workload, str) else workload
        self.workload: Workload = make(Random(rng.random()), lambda: self.world.now)
        seeds = [node.address for node in self.cluster.nodes]
        self.admin_client = SimClient(self.world, "operator", seeds)
        admin_args = self.cluster, self.admin_client.spawn, self.admin_client.client.router
        self.membership = MembershipAdmin(*admin_args, allow_eager=not ranges)
        self.admin_operations = AdminOperations(*admin_args, self.membership, self.workload)
        self.clients = [SimClient(self.world, f"c{number}", seeds) for number in range(1, clients + 1)]
        self.cluster.client_names = [process.name for process in (self.admin_client, *self.clients)]
        selected_faults = [
            fault for fault in generate_schedule(seed, seconds) if faults is None or fault.index in faults
        ]
        self.nemesis = Nemesis(self.cluster, self._enable_real_files(selected_faults) if files else selected_faults)
        self.recovery_seconds = 0.0  # from the last fault until every range had taken a write
        self._initial_ranges, self._think_seconds = ranges, Random(f"think of {seed}").choice(THINK_SECONDS)
        self._active_clients = 0
        # in a run with tame clocks; then all answers are remembered, too
        self._precondition_checker: PreconditionChecker | None = None

    # -- the run ---------------------------------------------------------------------------------------------------

    def run(self) -> "Simulation":
        """From the first node to the last check."""
        before = gc.get_threshold()
        gc.set_threshold(GEN0_THRESHOLD, GEN1_THRESHOLD, GEN2_THRESHOLD)  # as on a real node
        try:
            self._run()
        finally:
            gc.set_threshold(*before)
            if self.cluster.files is not None:
                self.cluster.files.close()
        return self

    def _run(self) -> None:
        self._precondition_checker = None if self._wild_clocks else PreconditionChecker(self.cluster)
        self.bootstrap()
        self._check_queue_bounds()
        self._create_initial_ranges()
        self.nemesis.start()
        self._run_until_done(
            "the first rows", BOOTSTRAP_TIMEOUT_SECONDS, self.workload.prepare(self.admin_client.database)
        )
        end = self.world.now + self.seconds
        router = self.admin_client.client.router
        if Random(f"retention of {self.world.seed}").random() < SHORT_RETENTION_PROBABILITY:
            collection = GcWorker(router, IntentResolver(router))
            aging = SafePointTracker(router, collection, SHORT_RETENTION, lambda: self.world.now)
            self.admin_client.spawn(aging.run(lambda: self.world.now < end))
        for number, process in enumerate(self.clients * self.workload.concurrency):
            self._active_clients += 1
            process.spawn(self._client_loop(number, process.database, end), self._on_client_done)
        self.world.run(self.seconds)
        self.nemesis.stop()
        if self._wild_clocks:  # no progress is promised among such clocks
            for node in self.cluster.nodes:
                node.set_clock_rate(1.0)
        healed = self.world.now
        self.admin_client.spawn(self.membership.undo_node_operations())
        self._run_until_done(
            "a write to every range", RECOVERY_TIMEOUT_SECONDS, write_to_every_range(router, self.admin_client.database)
        )
        self.recovery_seconds = self.world.now - healed
        if not self.world.run(FINISH_TIMEOUT_SECONDS, lambda: not self._active_clients):
            raise Violation(
                f"{self._active_clients} clients are still waiting {FINISH_TIMEOUT_SECONDS} s after the last fault"
            )
        self._run_until_done("the last look", FINISH_TIMEOUT_SECONDS, self.workload.finish(self.admin_client.database))
        self.cluster.compare_replicas()
        if not self._wild_clocks:
            self.workload.check()
        until = self._run_until_done("a collection of everything", GC_TIMEOUT_SECONDS, run_full_gc(router))
        wait_for_quiescence(self.world)
        check_replicas_caught_up(self.cluster.nodes, self.world.run)
        check_queues_drained(self.cluster.nodes, self.world.run)
        check_garbage_collected(self.cluster.nodes, until)
        self.cluster.compare_replicas()
        if self._precondition_checker is not None:
            self.cluster.safety.mvcc_model.check()

    def _check_queue_bounds(self) -> None:
        """Nothing grows beyond its bounds."""
        for node in self.cluster.nodes:
            if node.up:
                check_bounds(node)
        self.world.call_later(QUEUE_CHECK_SECONDS, self._check_queue_bounds)

    def totals(self) -> dict[str, int]:
        """What happened, in numbers; equal for two runs of one seed."""
        safety = self.cluster.safety
        return {
            "nodes": len(self.cluster.nodes),
            "milliseconds": int(self.world.now * 1000),
            "recovery": int(self.recovery_seconds * 1000),
            "steps": sum(node.stepper.steps for node in self.cluster.nodes),
            "frames": self.world.network.frames_sent,
            "faults": sum(self.nemesis.counts.values()),
            "elections": len(safety.leaders),
            "starts": sum(node.start_count for node in self.cluster.nodes),
            "comparisons": safety.comparisons,
            "intents": safety.intents_written,
            "settled": safety.intents_resolved,
            "barred": safety.rollbacks_written,
            **(self.cluster.files.totals() if self.cluster.files is not None else {}),
            **dict(sorted(self.admin_operations.counts.items())),
            **dict(sorted(self.workload.outcomes.items())),
        }

    def _client_loop(self, client_id: int, database: KvDatabase, end: float) -> Coro[None]:
        rng = self.world.rng
        while self.world.now < end:
            yield from self.workload.step(client_id, database)
            if self.workload.has_think_time:
                yield Sleep(rng.expovariate(1 / self._think_seconds))

    def _on_client_done(self, _: Any) -> None:
        self._active_clients -= 1

    def _run_until_done(self, description: str, seconds: float, coroutine: Coro[Any]) -> Any:
        """Run a flow of the operator's to its end."""
        results: list[Any] = []
        self.admin_client.spawn(coroutine, results.append)
        if not self.world.run(seconds, lambda: bool(results)):
            raise Violation(f"{description} did not come within {seconds} s")
        return results[0]

    # -- nodes -----------------------------------------------------------------------------------------------------

    def bootstrap(self) -> None:
        """The first node begins the cluster, the others join it."""
        first, *others = self.cluster.nodes
        start = bootstrap_data(CLUSTER_ID, first.address, self.membership.cluster_settings)
        for prefix, suffix, value in start.rows:
            first.disk.put(prefix, suffix, value)
        first.disk.replica_states.update(start.replica_states)
        first.restart()
        for node in others:
            self._run_until_done(f"{node} as a member", BOOTSTRAP_TIMEOUT_SECONDS, self.membership.join(node))

    def _create_initial_ranges(self) -> None:
        """The first ranges: as many as are wanted, or as come of some orders."""
        if not self._initial_ranges:
            for _ in range(self.world.rng.randint(0, INITIAL_SPLITS_MAX)):
                self.cluster.admin_operations["split"](self.world.rng)
        for number in range(1, self._initial_ranges):
            key = self.workload.keys[number * len(self.workload.keys) // self._initial_ranges]
            self._run_until_done(
                "a split",
                BOOTSTRAP_TIMEOUT_SECONDS,
                self.admin_operations.send_until_done(AdminSplit(self.workload.keyspace + key)),
            )

    def _build_store(self, node: SimNode) -> Store:
        first = self.cluster.nodes[0]
        store = build_store(
            NodeIdentity(CLUSTER_ID, node.node, node.incarnation, node.address),
            node.log_store,
            node.state_store,
            Random(self.world.rng.random()).random,
            self.settings,
            node.clock,
            lambda: self.world.now,
            node.saved_routes or ((first.node, first.address),),
            node.save_routes,
            intent_timeout=self._intent_wait_seconds,
            cold_seconds=self.membership.cold_seconds,
            store_class=ObservedStore,
        )
        self.durability_checker.attach(node, store)
        if self._precondition_checker is not None:
            self.cluster.safety.mvcc_model.attach(store)
            self._precondition_checker.attach(node, store)
        return store

    def _enable_real_files(self, faults: list[Fault]) -> list[Fault]:
        """Give the nodes real files; the faults that these can take."""
        from argosy.testing.sim.real_files import UNSUPPORTED_FAULTS, RealFiles

        self.cluster.files = RealFiles(self.world.seed)
        return [fault for fault in faults if fault.name not in UNSUPPORTED_FAULTS]


def _random_settings(rng: Random, clock_rate_error: float, seed: int, leases: bool) -> NodeSettings:
    limits = Random(f"limits of {seed}")
    return NodeSettings(
        election_seconds_min=rng.choice(ELECTION_SECONDS),
        clock_rate_error=clock_rate_error,
        leases=leases,
        deferred_apply_bytes=APPLY_LATER_BYTES[seed % 2],
        entries_per_append_max=limits.choice(ENTRIES_PER_APPEND),
        log_retained_entries=limits.choice(LOG_RETENTION_ENTRIES),
        scrub_seconds=limits.choice(SCRUB_SECONDS),
    )
