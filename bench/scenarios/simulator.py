"""`bench simulator`: how many simulated seconds pass in one real second, on one core.

Owns the load, which checks next to nothing, so that what is measured is the cluster, the world and the checks that
always run. Read next: argosy/testing/runner/simulation.py.
"""

import cProfile
import pstats
import sys
import time
from collections.abc import Callable
from random import Random
from statistics import median

from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.node.base.coroutine import Coro, Sleep
from argosy.testing.faults.schedule import generate_schedule
from argosy.testing.runner.simulation import Simulation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase

NODES = 3
# the one fault that is left out, or there would be more than NODES; the dead are replaced all the same
EXCLUDED_FAULT = "join"
RANGES = 10
CLIENTS = 10
CALLERS_PER_CLIENT = 10  # of each client
PUT_INTERVAL_SECONDS = 1.0  # between two puts of one caller: a hundred in a second, however long each of them takes
KEYS = 1_000
VALUE = bytes(100)
PUTS_PER_SAMPLE = 10
PROFILE_LINES = 40  # of a profile


class PutWorkload(Workload):
    """One-shot puts to keys in all ranges, as many as are wanted: who was held up catches up."""

    name = "puts"
    concurrency = CALLERS_PER_CLIENT
    has_think_time = False

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"key-%03d" % number for number in range(KEYS)]
        self._due: dict[int, float] = {}
        self._puts = 0
        # at every LAP_PUTS: simulated seconds, and those of the processor
        self.time_samples: list[tuple[float, float]] = []

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """One put, when it is due."""
        now = self.clock()
        if self._puts % PUTS_PER_SAMPLE == 0:
            self.time_samples.append((now, time.process_time()))
        self._puts += 1
        due = self._due.get(client, now)
        self._due[client] = due + self.rng.expovariate(1 / PUT_INTERVAL_SECONDS)
        if due > now:
            yield Sleep(due - now)
        yield from self.run_operation(client, database.put(self.rng.choice(self.keys), VALUE))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """A look at one of them, which must succeed."""
        yield from self.retry_until_ok(lambda: database.get(self.keys[0]))

    def check(self) -> None:
        """Enough must have been written."""
        if self.outcomes.get("committed", 0) < 10:
            raise BenchFailed("next to nothing was written")


def run(seconds: float, runs: int, profile: bool, progress: ProgressFn) -> list[ResultRow]:
    """The JSON line: medians over the seeds 1 to `runs`; of whole runs, and of their time under load and faults."""
    rows = []
    for seed in range(1, runs + 1):
        progress(f"simulator: seed {seed} of {runs}")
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
    faults = [fault.index for fault in generate_schedule(seed, seconds) if fault.name != EXCLUDED_FAULT]
    simulation = Simulation(seed, PutWorkload, seconds, NODES, CLIENTS, faults, RANGES)
    profiler = cProfile.Profile()
    real, cpu = time.perf_counter(), time.process_time()
    if profile:
        profiler.runcall(simulation.run)
    else:
        simulation.run()
    real, cpu = time.perf_counter() - real, time.process_time() - cpu
    if profile:
        pstats.Stats(profiler, stream=sys.stderr).sort_stats("tottime").print_stats(PROFILE_LINES)
    totals = simulation.totals()
    assert isinstance(simulation.workload, PutWorkload)
    times = simulation.workload.time_samples
    loaded = times[-1][0] - times[0][0]
    if not loaded:
        raise BenchFailed("the load had hardly begun: give it more --seconds")
    return {
        "under_load": loaded / (times[-1][1] - times[0][1]),
        "puts": PUTS_PER_SAMPLE * (len(times) - 1) / loaded,
        "simulated": simulation.world.now,
        "real": real,
        "cpu": cpu,
        "writes": totals["committed"],
        "steps": totals["steps"],
    }
