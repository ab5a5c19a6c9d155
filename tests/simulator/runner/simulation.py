"""The run of one seed: bootstrap a cluster, run a workload under faults, heal the cluster, and check everything.

The seed determines every random choice, including the number of nodes, their settings and the faults.
"""

import gc
from collections import Counter
from collections.abc import Callable, Container, Iterator
from dataclasses import replace
from functools import partial
from io import BytesIO
from itertools import count
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.raftstore.store import Store
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.messages import SetLeaderPreferences
from argosy.ranges.placement.scheduler.relays import RelayLimits
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.builder import BOOTSTRAP_TIMEOUT_SECONDS, ClusterBuilder
from argosy.testing.sim.cluster import SimNode
from argosy.testing.sim.zones import ZoneLayout
from argosy.txn.client.context import MemoryLimits
from argosy.txn.client.database import KvDatabase
from argosy.txn.contention.endpoint import LockEndpoint
from argosy.txn.contention.lock_messages import LockKeys
from argosy.txn.contention.room import LockLimits
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.collector import CHECK_SECONDS, DEFERRED_SAFE_POINTS_MAX, led_ranges
from argosy.txn.gc.safe_point import SafePointTracker
from argosy.txn.gc.worker import PAGE_PAUSE_SECONDS, GcWorker
from argosy.txn.protocol import config
from argosy.txn.protocol.config import Retention
from tests.simulator.injectors.admin import AdminOperations
from tests.simulator.injectors.nemesis import Nemesis
from tests.simulator.injectors.rules import REMOVALS, RULES_PROBABILITY, change_rules
from tests.simulator.injectors.schedule import Fault, generate_schedule
from tests.simulator.invariants.convergence import (
    GC_TIMEOUT_SECONDS,
    RECOVERY_TIMEOUT_SECONDS,
    check_garbage_collected,
    check_queues_drained,
    check_replicas_caught_up,
    is_collected,
    ranges_with_deferred_garbage,
    run_full_gc,
    wait_for_collection,
    wait_for_quiescence,
    write_to_every_range,
)
from tests.simulator.invariants.preconditions import PreconditionChecker
from tests.simulator.invariants.promises import PromiseChecker
from tests.simulator.invariants.queue_bounds import check_bounds
from tests.simulator.invariants.relays import RelayChecker
from tests.simulator.invariants.rest import check_rest
from tests.simulator.invariants.rules import check_rules_met, watch_new_replicas
from tests.simulator.invariants.spread import check_spread
from tests.simulator.invariants.step_bytes import check_step_bytes
from tests.simulator.invariants.turns import TurnChecker, check_turns_freed
from tests.simulator.invariants.watch_replies import WatchReplyChecker, check_watches_freed, random_watch_limits
from tests.simulator.invariants.waves import check_waves
from tests.simulator.workloads import WORKLOADS, Workload
lazy from tests.simulator.real_files.directories import UNSUPPORTED_FAULTS, RealFiles

THINK_SECONDS = (0.15, 0.15, 0.03)  # mean time between a client's operations; short in some runs
SHORT_RETENTION_PROBABILITY = 0.25  # fraction of runs in which slow transactions fall below the GC safe point
SHORT_RETENTION = Retention(0.3, 0.25)
LARGE_TXNS_PROBABILITY = 0.25  # fraction of runs in which most clients spill after a few keys
WAVES_PROBABILITY = 0.3  # that every node with writes counts as saturated
CYCLE_COLLECTION_STEPS = 2_000
FULL_COLLECTION_STEPS = 100_000
RELAYS_PROBABILITY = 0.25  # fraction of runs in which even a few nodes fetch their timestamps through a relay
EAGER_RELAY_LIMITS = RelayLimits(direct_nodes=0)
FINISH_TIMEOUT_SECONDS = 90.0  # for clients to finish after the faults, and for the final read
INITIAL_SPLITS_MAX = 3
QUEUE_CHECK_SECONDS = 5.0  # interval between checks of the queue bounds

WorkloadFactory = Callable[[Random, Callable[[], float]], Workload]


def _collect_cycles(steps: Iterator[int], *_: object) -> None:
    """Run Python's collector at fixed steps.

    It frees reservations of SQL's memory, which changes what statements do. Its own schedule follows the allocations
    of the whole process, so a trace or an earlier run would change the history.
    """
    step = next(steps)
    if step % FULL_COLLECTION_STEPS == 0:
        gc.collect()
    elif step % CYCLE_COLLECTION_STEPS == 0:
        gc.collect(1)


class Simulation(ClusterBuilder):
    """The run of one seed.

    `run` raises `Violation`, or any exception from the cluster's code. Another run of the same seed fails in the same
    way. `totals` returns statistics afterwards.

    - `faults` holds the indexes of the scheduled faults to inject, or None for all.
    - `nodes` and `ranges` are the initial counts, or 0 to derive them from the seed. With `ranges` 0, the cluster
      balances by load, and the seed may also lower the thresholds for splits and merges.
    - With `wild_clocks`, clocks exceed their drift bound, so leases and client histories are not checked.
    - With `files`, nodes use the real log and state stores.
    - With `large`, all clients but one commit even a few writes as a large transaction. None leaves that to the seed.
    - With `zones`, nodes and clients get the layout's localities, and whole zones fail too. Half of those runs
      change placement rules.
    """

    _files: "RealFiles | None" = None
    _has_rules = False
    relay_checker: RelayChecker | None = None  # Only `run` sets it.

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
        large: bool | None = None,
        zones: ZoneLayout | None = None,
    ) -> None:
        super().__init__(seed, nodes, clients, not ranges, wild_clocks, zones)
        self.seconds, self._wild_clocks, self._large = seconds, wild_clocks, large
        create_workload = WORKLOADS[workload] if isinstance(workload, str) else workload
        self.workload: Workload = create_workload(self.workload_rng, lambda: self.world.now)
        self.workload.attach_model(self.cluster.safety.mvcc_model)
        self._watch_checker: WatchReplyChecker | None = None  # Only `run` lowers the limits of watches.
        admin_args = self.cluster, self.admin_client.spawn, self.admin_client.client.router
        self.admin_operations = AdminOperations(*admin_args, self.membership, self.workload)
        schedule = generate_schedule(seed, seconds, has_zones=True) if zones else generate_schedule(seed, seconds)
        selected_faults = [fault for fault in schedule if faults is None or fault.index in faults]
        self.nemesis = Nemesis(self.cluster, self._enable_real_files(selected_faults) if files else selected_faults)
        self.recovery_seconds = 0.0  # from the end of the faults until every range has accepted a write
        self._initial_ranges, self._think_seconds = ranges, Random(f"think of {seed}").choice(THINK_SECONDS)
        self._active_clients = 0
        # Set only if clocks stay within their bound. The MVCC model then records all replies too.
        self._precondition_checker: PreconditionChecker | None = None

    # -- Running -----------------------------------------------------------------------------------------------------

    def run(self) -> "Simulation":
        """Run the simulation and all of its checks, and return `self`."""
        if Random(f"relays of {self.world.seed}").random() < RELAYS_PROBABILITY:
            self.relay_limits = EAGER_RELAY_LIMITS
        if Random(f"waves of {self.world.seed}").random() < WAVES_PROBABILITY:
            self.settings = replace(self.settings, saturated_busy=0.01, saturated_entries=0.0)
            self.cluster.step_observers.append(check_waves)
        saved_thresholds = gc.get_threshold()
        gc.set_threshold(0)
        self.cluster.step_observers.append(partial(_collect_cycles, count(1)))
        try:
            self._run()
        finally:
            gc.set_threshold(*saved_thresholds)
            if self._files is not None:
                self._files.close()
        return self

    def _run(self) -> None:
        self.world.network.large_bytes_per_second = self.workload.large_bytes_per_second
        self.workload.disks_may_fill = any(each.name == "full disk" for each in self.nemesis.faults)
        self.workload.clocks_are_bounded = not self._wild_clocks
        self._precondition_checker = None if self._wild_clocks else PreconditionChecker(self.cluster)
        self.relay_checker = RelayChecker()
        self._watch_checker = WatchReplyChecker(random_watch_limits(self.world.seed))
        self.watch_limits = self._watch_checker.limits
        self.cluster.make_uneven()
        self.bootstrap()
        self._check_queue_bounds()
        self._create_initial_ranges()
        self._shrink_transactions()
        self.nemesis.start()
        self._run_until_done(
            "the workload setup", BOOTSTRAP_TIMEOUT_SECONDS, self.workload.prepare(self.admin_client.database)
        )
        end = self.world.now + self.seconds
        router = self.admin_client.client.router
        if Random(f"retention of {self.world.seed}").random() < SHORT_RETENTION_PROBABILITY:
            gc_worker = GcWorker(router, IntentResolver(router))
            safe_point_tracker = SafePointTracker(router, gc_worker, SHORT_RETENTION, lambda: self.world.now)
            self.admin_client.spawn(safe_point_tracker.run(lambda: self.world.now < end))
        for number, process in enumerate(self.clients * self.workload.concurrency):
            self._active_clients += 1
            process.spawn(self._client_loop(number, process.database, end), self._on_client_done)
        self._run_with_rules(end)
        self._heal()
        healed_at = self.world.now
        self.admin_client.spawn(self.membership.undo_node_operations())
        self._run_until_done(
            "a write to every range", RECOVERY_TIMEOUT_SECONDS, write_to_every_range(router, self.admin_client.database)
        )
        self.recovery_seconds = self.world.now - healed_at
        if not self.world.run(FINISH_TIMEOUT_SECONDS, lambda: not self._active_clients):
            raise Violation(
                f"{self._active_clients} clients are still waiting {FINISH_TIMEOUT_SECONDS} s after the last fault"
            )
        self._finish_workload()
        self.cluster.compare_replicas()
        if not self._wild_clocks:
            self.workload.check()
        self._check_convergence(self._watch_checker)

    def _heal(self) -> None:
        """End all faults."""
        self.nemesis.stop()
        if self._wild_clocks:  # Liveness is not guaranteed with such clocks.
            for node in self.cluster.nodes:
                node.set_clock_rate(1.0)
        # A step is charged for all its page faults at once, so a slow disk can outlast the healing.
        if (blocked := max(node.stepper.blocked_until for node in self.cluster.nodes) - self.world.now) > 0:
            self.world.run(blocked)

    def _finish_workload(self) -> None:
        """Run the workload's final read. A longer run leaves more to read, such as the backlog of a queue."""
        seconds = max(FINISH_TIMEOUT_SECONDS, self.seconds)
        self._run_until_done("the final read", seconds, self.workload.finish(self.admin_client.database))

    def _run_with_rules(self, end: float) -> None:
        """Run the workload until `end`, and change placement rules meanwhile in some runs."""
        rng, layout = Random(f"rules of {self.world.seed}"), self.world.network.layout
        if layout is not None and rng.random() < RULES_PROBABILITY:
            self._has_rules = True
            keys = [self.workload.keyspace + key for key in self.workload.keys]
            changes = change_rules(
                self.admin_client.client.router, rng, keys, layout.sites, lambda: self.world.now < end
            )
            self._active_clients += 1
            self.admin_client.spawn(changes, self._on_client_done)
        self.world.run(self.seconds)

    def _shrink_transactions(self) -> None:
        """Lower the memory limits of clients, in some runs. The etcd key space has no large transactions."""
        rng = Random(f"memory limits of {self.world.seed}")
        is_chosen = rng.random() < LARGE_TXNS_PROBABILITY
        if (is_chosen if self._large is None else self._large) and self.workload.name != "etcd":
            for client in self.clients[1:]:
                keys, batch_keys = rng.choice((1, 1, 3)), rng.choice((1, 4, 64))
                client.database.limits = MemoryLimits(keys, batch_keys=batch_keys, open_file=BytesIO)

    def _lower_lock_limits(self, endpoint: object) -> None:
        """Let a node keep all locks in pages, or have room for only a few, in some runs (rules N10 and N15)."""
        assert isinstance(endpoint, LockEndpoint), "every node serves locks"
        rng = Random(f"lock limits of {self.world.seed}")
        if self.workload.lock_rooms:
            packed_keys_min = rng.choice((1, 2, LockLimits().packed_keys_min))
            endpoint.limits = LockLimits(rng.choice(self.workload.lock_rooms), packed_keys_min)

    def _collect_garbage(self) -> int:
        """Raise the safe point as often as deferred garbage needs, and wait for the nodes. Returns the first one."""
        router, nodes = self.admin_client.client.router, self.cluster.nodes
        # A pass pauses after each page of its scan for intents, and tiny limits make thousands of pages.
        rows_max = sum([each.size for node in nodes if node.up for each in led_ranges(node.store)]) // TXN_ID_BYTES
        pass_seconds = GC_TIMEOUT_SECONDS + PAGE_PAUSE_SECONDS * (rows_max // config.INTENT_SCAN_KEYS_MAX)
        gc_ts: int = self._run_until_done("the final GC", pass_seconds, run_full_gc(router))
        find_deferred = partial(ranges_with_deferred_garbage, nodes, gc_ts)
        waited: Counter[object] = Counter()  # A replica starts its own count when a move or a merge brings it garbage.
        while True:
            self.world.run(GC_TIMEOUT_SECONDS, lambda: is_collected(nodes, gc_ts) or bool(find_deferred()))
            deferred = find_deferred()
            waited.update(deferred)
            if all(waited[each] > DEFERRED_SAFE_POINTS_MAX for each in deferred):
                break
            self.world.run(CHECK_SECONDS)
            self._run_until_done("a further GC", pass_seconds, run_full_gc(router))
        wait_for_collection(self.world, nodes, gc_ts, GC_TIMEOUT_SECONDS)
        return gc_ts

    def _check_convergence(self, watch_checker: WatchReplyChecker) -> None:
        """Collect all garbage, let the cluster become idle, and check its final state and all recorded replies."""
        if self._has_rules:
            check_rules_met(self.cluster)
            check_rest(self.cluster)
            for removal in REMOVALS:
                self._run_until_done(
                    "a rule's removal", FINISH_TIMEOUT_SECONDS, self.admin_operations.send_until_done(removal)
                )
        gc_ts = self._collect_garbage()
        if self.world.network.layout is not None:
            check_spread(self.cluster, self.world.network.layout.leader_preferences)
        wait_for_quiescence(self.world)
        check_rest(self.cluster)
        check_replicas_caught_up(self.cluster.nodes, self.world.run)
        check_watches_freed(self.cluster.nodes, self.world.run)
        check_turns_freed(self.cluster.nodes, self.world.run)
        check_queues_drained(self.cluster.nodes, self.world.run)
        check_garbage_collected(self.cluster.nodes, gc_ts)
        self.cluster.compare_replicas()
        if self._precondition_checker is not None:
            self.cluster.safety.mvcc_model.check()
            watch_checker.check(self.cluster.safety.mvcc_model)

    def _check_queue_bounds(self) -> None:
        """Check the queue bounds of every running node, and schedule the next check."""
        for node in self.cluster.nodes:
            if node.up:
                check_bounds(node)
        self.world.call_later(QUEUE_CHECK_SECONDS, self._check_queue_bounds)

    def totals(self) -> dict[str, int]:
        """Return the statistics of the run. They are equal for two runs of one seed."""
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
            **(self._files.totals() if self._files is not None else {}),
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

    # -- Nodes -------------------------------------------------------------------------------------------------------

    def bootstrap(self) -> None:
        """Bootstrap the cluster, and set the leader preferences of its zones."""
        super().bootstrap()
        if (layout := self.world.network.layout) is not None and layout.leader_preferences:
            request = self.admin_operations.send_until_done(SetLeaderPreferences(layout.leader_preferences))
            self._run_until_done("the leader preferences", BOOTSTRAP_TIMEOUT_SECONDS, request)

    def _create_initial_ranges(self) -> None:
        """Split the key space into the requested number of ranges, or request a few random splits."""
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
        store = super()._build_store(node)
        if self._watch_checker is not None:
            self._watch_checker.attach(store)
            TurnChecker(store).attach()
            PromiseChecker(store).attach()
            store.step = check_step_bytes(node, store.step)  # type: ignore[method-assign]
        self._lower_lock_limits(store.hooks.services[LockKeys])
        if self.world.network.layout is not None:
            watch_new_replicas(self.cluster, store)
        if self._precondition_checker is not None:
            self.cluster.safety.mvcc_model.attach(store)
            self._precondition_checker.attach(node, store)
        if self.relay_checker is not None and not self._wild_clocks:
            self.relay_checker.attach(store)
        return store

    def _enable_real_files(self, faults: list[Fault]) -> list[Fault]:
        """Give the nodes real files, and return the faults that work with them."""
        self.cluster.files = self._files = RealFiles(self.world.seed)
        return [fault for fault in faults if fault.name not in UNSUPPORTED_FAULTS]
