"""`bench simulator`: how many simulated seconds pass in one real second, on one core.

Owns the load, which checks next to nothing, so that what is measured is the cluster, the world and the checks that
always run. Read next: argosy/testing/simulation.py.
"""

import cProfile
import pstats
import sys
import time
from collections.abc import Callable
from random import Random
from statistics import median

from argosy.testing.faults import schedule
from argosy.testing.simulation import Simulation
from argosy.testing.workloads.workload import Workload
from bench.cluster import BenchFailed
from bench.figures import Row
from bench.report import Tell
from node.flow import Flow, Sleep
from txn.database import Database

NODES = 3
GROWTH = "join"  # the one fault that is left out, or there would be more than NODES; the dead are replaced all the same
RANGES = 10
CLIENTS = 10
CALLERS = 10  # of each client
CALLER_SECONDS = 1.0  # between two puts of one caller: a hundred in a second, however long each of them takes
KEYS = 1_000
VALUE = bytes(100)
LAP_PUTS = 10
LINES = 40  # of a profile


class Puts(Workload):
    """One-shot puts to keys in all ranges, as many as are wanted: who was held up catches up."""

    name = "puts"
    callers = CALLERS
    rests = False

    def __init__(self, chance: Random, clock: Callable[[], float]) -> None:
        super().__init__(chance, clock)
        self.keys = [b"key-%03d" % number for number in range(KEYS)]
        self._due: dict[int, float] = {}
        self._puts = 0
        self.times: list[tuple[float, float]] = []  # at every LAP_PUTS: simulated seconds, and those of the processor

    def step(self, client: int, database: Database) -> Flow[None]:
        """One put, when it is due."""
        now = self.clock()
        if self._puts % LAP_PUTS == 0:
            self.times.append((now, time.process_time()))
        self._puts += 1
        due = self._due.get(client, now)
        self._due[client] = due + self.chance.expovariate(1 / CALLER_SECONDS)
        if due > now:
            yield Sleep(due - now)
        yield from self.attempt(client, database.put(self.chance.choice(self.keys), VALUE))

    def finish(self, database: Database) -> Flow[None]:
        """A look at one of them, which must succeed."""
        yield from self.insist(lambda: database.get(self.keys[0]))

    def check(self) -> None:
        """Enough must have been written."""
        if self.outcomes.get("committed", 0) < 10:
            raise BenchFailed("next to nothing was written")


def run(seconds: float, runs: int, profile: bool, tell: Tell) -> list[Row]:
    """The JSON line: medians over the seeds 1 to `runs`; of whole runs, and of their time under load and faults."""
    rows = []
    for seed in range(1, runs + 1):
        tell(f"simulator: seed {seed} of {runs}")
        rows.append(_measure(seed, seconds, profile))
    ratios = [row["simulated"] / row["cpu"] for row in rows]
    return [
        {
            "peer": "argosy",
            "operation": "simulator",
            "simulated_seconds": round(sum(row["simulated"] for row in rows), 1),
            "real_seconds": round(sum(row["real"] for row in rows), 1),
            "cpu_seconds": round(sum(row["cpu"] for row in rows), 1),
            "simulated_per_cpu_second": round(median(ratios), 1),
            "simulated_per_cpu_second_min": round(min(ratios), 1),
            "simulated_per_cpu_second_under_load": round(median(row["under_load"] for row in rows), 1),
            "puts_per_second_under_load": round(median(row["puts"] for row in rows)),
            "shape": {"nodes": NODES, "ranges": RANGES, "seconds": seconds},
            "writes_per_simulated_second": round(median(row["writes"] / row["simulated"] for row in rows)),
            "steps_per_simulated_second": round(median(row["steps"] / row["simulated"] for row in rows)),
            "runs": {"simulated_per_cpu_second": [round(each, 2) for each in ratios]},
        }
    ]


def _measure(seed: int, seconds: float, profile: bool) -> dict[str, float]:
    faults = [fault.place for fault in schedule(seed, seconds) if fault.name != GROWTH]
    simulation = Simulation(seed, Puts, seconds, NODES, CLIENTS, faults, RANGES)
    profiler = cProfile.Profile()
    real, cpu = time.perf_counter(), time.process_time()
    if profile:
        profiler.runcall(simulation.run)
    else:
        simulation.run()
    real, cpu = time.perf_counter() - real, time.process_time() - cpu
    if profile:
        pstats.Stats(profiler, stream=sys.stderr).sort_stats("tottime").print_stats(LINES)
    totals = simulation.totals()
    assert isinstance(simulation.workload, Puts)
    times = simulation.workload.times
    loaded = times[-1][0] - times[0][0]
    if not loaded:
        raise BenchFailed("the load had hardly begun: give it more --seconds")
    return {
        "under_load": loaded / (times[-1][1] - times[0][1]),
        "puts": LAP_PUTS * (len(times) - 1) / loaded,
        "simulated": simulation.world.now,
        "real": real,
        "cpu": cpu,
        "writes": totals["committed"],
        "steps": totals["steps"],
    }
