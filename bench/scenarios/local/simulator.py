"""`argosy bench simulator`: simulated seconds per second of CPU time, on one core.

The workload checks almost nothing, so the result reflects the nodes, the simulator and its built-in invariant checks.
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
# This fault would grow the cluster beyond `NODES`. Dead nodes are still replaced.
EXCLUDED_FAULT = "join"
RANGES = 10
CLIENTS = 10
CALLERS_PER_CLIENT = 10
# The mean interval per caller, which gives 100 puts per second in total regardless of latency.
PUT_INTERVAL_SECONDS = 1.0
KEYS = 1_000
VALUE = bytes(100)
PUTS_PER_SAMPLE = 10
PROFILE_LINES = 40


class PutWorkload(Workload):
    """Autocommit puts to all ranges at a fixed average rate. A delayed caller catches up."""

    name = "puts"
    concurrency = CALLERS_PER_CLIENT
    has_think_time = False

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"key-%03d" % number for number in range(KEYS)]
        self._due: dict[int, float] = {}
        self._puts = 0
        # One (simulated time, CPU time) sample for every `PUTS_PER_SAMPLE` puts.
        self.time_samples: list[tuple[float, float]] = []

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Wait until the caller's next put is due, and run it."""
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
        """Read one key, which must succeed."""
        yield from self.retry_until_ok(lambda: database.get(self.keys[0]))

    def check(self) -> None:
        """Raise BenchFailed if too few puts committed for a meaningful result."""
        if self.outcomes.get("committed", 0) < 10:
            raise BenchFailed("fewer than 10 puts committed; increase --seconds")


def run(seconds: float, runs: int, profile: bool, progress: ProgressFn) -> list[ResultRow]:
    """Return one row with medians over the seeds 1 to `runs`, both for whole runs and for the time under load."""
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
    load_seconds = times[-1][0] - times[0][0]
    if not load_seconds:
        raise BenchFailed("the run ended before the load could be measured; increase --seconds")
    return {
        "under_load": load_seconds / (times[-1][1] - times[0][1]),
        "puts": PUTS_PER_SAMPLE * (len(times) - 1) / load_seconds,
        "simulated": simulation.world.now,
        "real": real,
        "cpu": cpu,
        "writes": totals["committed"],
        "steps": totals["steps"],
    }
