"""One run of one seed: a cluster that forms itself, clients at work, a nemesis, calm, and the checks.

Owns `Simulation` and its totals. Everything is drawn from the seed: how many nodes, when they join, what goes wrong.
Does not own what any part of it does (cluster.py, nemesis.py, orders.py, workloads/).
Read next: argosy/testing/world.py.
"""

import gc
from collections.abc import Callable, Container
from random import Random
from typing import Any

from argosy.assembly import assemble, beginning
from argosy.testing.aftermath import (
    COLLECTION_SECONDS,
    RECOVERY_SECONDS,
    check_collected,
    check_members,
    check_quiet,
    collect_everything,
    fall_asleep,
    write_everywhere,
)
from argosy.testing.cluster import Cluster, NodeStation
from argosy.testing.faults import Fault, schedule
from argosy.testing.grounds import Grounds
from argosy.testing.linear import Violation
from argosy.testing.members import Members
from argosy.testing.nemesis import Nemesis
from argosy.testing.orders import Orders
from argosy.testing.promises import Promises, WatchedHost
from argosy.testing.queues import check_bounds
from argosy.testing.ways import draw_ways
from argosy.testing.workloads import WORKLOADS, Workload
from argosy.testing.world import CLOCK_RATE_ERROR_WILD, Station, World
from node import wire  # noqa: F401  (registers what Raft says with the codec)
from node.config import ENTRIES_PER_APPEND_MAX, LOG_KEPT_ENTRIES, Settings
from node.drivers.collector import MIDDLE_ROUNDS, OLD_ROUNDS, YOUNG_OBJECTS
from node.flow import Flow, Sleep
from node.host import Host
from node.ports import Hello, Identity
from ranges.placement.messages import SplitRange
from txn.aging import Aging
from txn.client import Client
from txn.collection import Collection
from txn.config import PATIENCE_SECONDS, Retention
from txn.database import Database
from txn.settling import Settling

CLUSTER = b"simulated world."
THINK_SECONDS = (0.15, 0.15, 0.03)  # between two operations of one client, on average; short in some runs
DEADLINE_SECONDS = (1.0, 3.0, 10.0)  # of a client's operations: short ones end more often in an unknown outcome
NEAREST_SHARE = 0.3  # of the clients, who read from the nearest replica
APPLY_LATER_BYTES = (0, 2048)
LOG_KEPT = (LOG_KEPT_ENTRIES, LOG_KEPT_ENTRIES, 20)  # with few, who was away for a moment needs a snapshot
SETTLER_SECONDS = (PATIENCE_SECONDS, PATIENCE_SECONDS, 0.01)  # with less, who meets an intent bars what is under way
WANDERING_SHARE = 0.2  # of the runs, in which nodes come back at other addresses
FORGETFUL_SHARE = 0.25  # of the runs, in which who thinks for long comes too late
FORGETFUL = Retention(0.3, 0.25)
ENTRIES_PER_APPEND = (ENTRIES_PER_APPEND_MAX, ENTRIES_PER_APPEND_MAX, 2)  # with few, one catches up in many steps
SCRUB_SECONDS = (3600.0, 3600.0, 7.0)  # With the short period, replicas are compared while faults happen.
ELECTION_SECONDS = (0.25, 0.6)  # the least election timeout: a short one has promises put to the test
FORM_SECONDS = 60.0  # until all nodes are members, at most
CALM_SECONDS = 90.0  # until everybody has been answered and the last look has been taken, at most
FIRST_SPLITS_MAX = 3
LOOK_SECONDS = 5.0  # between two looks at how much waits in the nodes

MakeWorkload = Callable[[Random, Callable[[], float]], Workload]


class ClientStation(Station):
    """A client of the cluster: flows over links of the world."""

    def __init__(self, world: World, name: str, seeds: list[str]) -> None:
        super().__init__(world, name)
        self.client = Client(seeds, Random(world.chance.random()).random, CLUSTER)
        nearest = Random(f"{name} of {world.seed}").random() < NEAREST_SHARE
        self.database = Database(self.client.router, seconds=world.chance.choice(DEADLINE_SECONDS), nearest=nearest)
        self.start(self.client)

    def hello(self) -> Hello:
        """The client knows."""
        return self.client.hello()

    def run(self, flow: Flow[Any], done: Callable[[Any], None] = lambda result: None) -> None:
        """Run a flow from the next step on; an exception that it raises ends the simulation."""

        def ended(result: Any, error: BaseException | None) -> None:
            if error is not None:
                raise error
            done(result)

        self.client.start(flow, ended)
        self.ask()


class Simulation:
    """One seed's run, to be asked for its totals afterwards.

    1. `run` raises `Violation`, or what a part of the cluster raised; a second run of the seed does the same again.
    """

    def __init__(
        self,
        seed: int,
        workload: str | MakeWorkload = "bank",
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
        self.world = World(seed)
        self._wild_clocks = wild_clocks
        told = 2 * self.world.rate_error
        if wild_clocks:
            self.world.rate_error = CLOCK_RATE_ERROR_WILD
        chance = self.world.chance
        self.seconds = seconds
        self.cluster = Cluster(self.world, self._build)
        self.promises = Promises(self.cluster, leases=not wild_clocks)
        self.cluster.checks.append(self.promises.stepped)
        self.cluster.wanders = Random(f"homes of {seed}").random() < WANDERING_SHARE
        self.settings = _settings(chance, told, seed, leases)
        self._patience = Random(f"patience of {seed}").choice(SETTLER_SECONDS)
        for _ in range(nodes or chance.choice((3, 3, 4, 5))):
            self.cluster.add()
        self.world.network.ways, self.world.network.encode = draw_ways(seed), chance.random() < 0.1
        make = WORKLOADS[workload] if isinstance(workload, str) else workload
        self.workload: Workload = make(Random(chance.random()), lambda: self.world.now)
        seeds = [node.address for node in self.cluster.nodes]
        self.operator = ClientStation(self.world, "operator", seeds)
        hand = self.cluster, self.operator.run, self.operator.client.router
        self.members = Members(*hand, may_be_eager=not ranges)
        self.orders = Orders(*hand, self.members, self.workload)
        self.clients = [ClientStation(self.world, f"c{number}", seeds) for number in range(1, clients + 1)]
        self.cluster.guests = [station.name for station in (self.operator, *self.clients)]
        kept = [fault for fault in schedule(seed, seconds) if faults is None or fault.place in faults]
        self.nemesis = Nemesis(self.cluster, self._with_files(kept) if files else kept)
        self.recovery_seconds = 0.0  # from the last fault until every range had taken a write
        self._ranges, self._think_seconds = ranges, Random(f"think of {seed}").choice(THINK_SECONDS)
        self._working = 0
        self._grounds: Grounds | None = None  # in a run with tame clocks; then all answers are remembered, too

    # -- the run ---------------------------------------------------------------------------------------------------

    def run(self) -> "Simulation":
        """From the first node to the last check."""
        before = gc.get_threshold()
        gc.set_threshold(YOUNG_OBJECTS, MIDDLE_ROUNDS, OLD_ROUNDS)  # as on a real node
        try:
            self._run()
        finally:
            gc.set_threshold(*before)
            if self.cluster.files is not None:
                self.cluster.files.close()
        return self

    def _run(self) -> None:
        self._grounds = None if self._wild_clocks else Grounds(self.cluster)
        self.form()
        self._look()
        self._split()
        self.nemesis.begin()
        self._wait("the first rows", FORM_SECONDS, self.workload.prepare(self.operator.database))
        end = self.world.now + self.seconds
        router = self.operator.client.router
        if Random(f"retention of {self.world.seed}").random() < FORGETFUL_SHARE:
            collection = Collection(router, Settling(router))
            aging = Aging(router, collection, FORGETFUL, lambda: self.world.now)
            self.operator.run(aging.run(lambda: self.world.now < end))
        for number, station in enumerate(self.clients * self.workload.callers):
            self._working += 1
            station.run(self._work(number, station.database, end), self._stopped)
        self.world.run(self.seconds)
        self.nemesis.end()
        if self._wild_clocks:  # no progress is promised among such clocks
            for node in self.cluster.nodes:
                node.run_clock(1.0)
        healed = self.world.now
        self.operator.run(self.members.take_back())
        self._wait("a write to every range", RECOVERY_SECONDS, write_everywhere(router, self.operator.database))
        self.recovery_seconds = self.world.now - healed
        if not self.world.run(CALM_SECONDS, lambda: not self._working):
            raise Violation(f"{self._working} clients are still waiting {CALM_SECONDS} s after the last fault")
        self._wait("the last look", CALM_SECONDS, self.workload.finish(self.operator.database))
        self.cluster.compare()
        if not self._wild_clocks:
            self.workload.check()
        until = self._wait("a collection of everything", COLLECTION_SECONDS, collect_everything(router))
        fall_asleep(self.world)
        check_members(self.cluster.nodes, self.world.run)
        check_quiet(self.cluster.nodes, self.world.run)
        check_collected(self.cluster.nodes, until)
        self.cluster.compare()
        if self._grounds is not None:
            self.cluster.safety.timeline.check()

    def _look(self) -> None:
        """Nothing grows beyond its bounds."""
        for node in self.cluster.nodes:
            if node.up:
                check_bounds(node)
        self.world.after(LOOK_SECONDS, self._look)

    def totals(self) -> dict[str, int]:
        """What happened, in numbers; equal for two runs of one seed."""
        safety = self.cluster.safety
        return {
            "nodes": len(self.cluster.nodes),
            "milliseconds": int(self.world.now * 1000),
            "recovery": int(self.recovery_seconds * 1000),
            "steps": sum(node.turns.steps for node in self.cluster.nodes),
            "frames": self.world.network.frames,
            "faults": sum(self.nemesis.counts.values()),
            "elections": len(safety.leaders),
            "starts": sum(node.starts for node in self.cluster.nodes),
            "comparisons": safety.compared,
            "intents": safety.intents,
            "settled": safety.settled,
            "barred": safety.barred,
            **(self.cluster.files.totals() if self.cluster.files is not None else {}),
            **dict(sorted(self.orders.counts.items())),
            **dict(sorted(self.workload.outcomes.items())),
        }

    def _work(self, number: int, database: Database, end: float) -> Flow[None]:
        chance = self.world.chance
        while self.world.now < end:
            yield from self.workload.step(number, database)
            if self.workload.rests:
                yield Sleep(chance.expovariate(1 / self._think_seconds))

    def _stopped(self, _: Any) -> None:
        self._working -= 1

    def _wait(self, what: str, seconds: float, flow: Flow[Any]) -> Any:
        """Run a flow of the operator's to its end."""
        results: list[Any] = []
        self.operator.run(flow, results.append)
        if not self.world.run(seconds, lambda: bool(results)):
            raise Violation(f"{what} did not come within {seconds} s")
        return results[0]

    # -- nodes -----------------------------------------------------------------------------------------------------

    def form(self) -> None:
        """The first node begins the cluster, the others join it."""
        first, *others = self.cluster.nodes
        start = beginning(CLUSTER, first.address, self.members.rules)
        for head, tail, value in start.rows:
            first.disk.put(head, tail, value)
        first.disk.marks.update(start.marks)
        first.restart()
        for node in others:
            self._wait(f"{node} as a member", FORM_SECONDS, self.members.join(node))

    def _split(self) -> None:
        """The first ranges: as many as are wanted, or as come of some orders."""
        if not self._ranges:
            for _ in range(self.world.chance.randint(0, FIRST_SPLITS_MAX)):
                self.cluster.orders["split"](self.world.chance)
        for number in range(1, self._ranges):
            key = self.workload.keys[number * len(self.workload.keys) // self._ranges]
            self._wait("a split", FORM_SECONDS, self.orders.insist(SplitRange(self.workload.space + key)))

    def _build(self, node: NodeStation) -> Host:
        first = self.cluster.nodes[0]
        host = assemble(
            Identity(CLUSTER, node.node, node.life, node.address),
            node.journal,
            node.state,
            Random(self.world.chance.random()).random,
            self.settings,
            node.clock,
            lambda: self.world.now,
            node.kept or ((first.node, first.address),),
            node.keep,
            patience=self._patience,
            cold_seconds=self.members.cold_seconds,
            make=WatchedHost,
        )
        self.promises.watch(node, host)
        if self._grounds is not None:
            self.cluster.safety.timeline.watch(host)
            self._grounds.watch(node, host)
        return host

    def _with_files(self, faults: list[Fault]) -> list[Fault]:
        """Give the nodes real files; the faults that these can take."""
        from argosy.testing.files import LEFT_OUT, Files

        self.cluster.files = Files(self.world.seed)
        return [fault for fault in faults if fault.name not in LEFT_OUT]


def _settings(chance: Random, clock_rate_error: float, seed: int, leases: bool) -> Settings:
    limits = Random(f"limits of {seed}")
    return Settings(
        election_seconds_min=chance.choice(ELECTION_SECONDS),
        clock_rate_error=clock_rate_error,
        leases=leases,
        apply_later_bytes=APPLY_LATER_BYTES[seed % 2],
        entries_per_append_max=limits.choice(ENTRIES_PER_APPEND),
        log_kept_entries=limits.choice(LOG_KEPT),
        scrub_seconds=limits.choice(SCRUB_SECONDS),
    )
