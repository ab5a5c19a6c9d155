"""`argosy bench contention`: many clients that increment one counter through `db.run`, against a single client.

The clients are asyncio tasks that use the public API. They are spread over several connections, which share nothing.
"""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import dataclass
from statistics import fmean, median

import argosy
from argosy.api.asynchronous import AsyncDatabase, AsyncTransaction
from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster
from argosy.bench.harness.processes import CpuMeter
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row

KEY = "counter"
WARMUP_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class ContentionParams:
    """Parameters of the contention benchmark."""

    nodes: int = 3
    clients: int = 64
    connections: int = 4
    seconds: float = 4.0
    runs: int = 3


class _Load(ClosedLoop):
    """One run, with the counts of its attempts and commits."""

    attempts = commits = 0

    async def increment(self, tx: AsyncTransaction) -> None:
        self.attempts += 1
        tx.put(KEY, b"%d" % (int(await tx.get(KEY, b"0")) + 1))

    async def run_client(self, database: AsyncDatabase) -> None:
        for _ in self.steps():
            try:
                await database.run(self.increment)
            except argosy.Aborted as error:
                raise BenchFailed(f"a transaction starved: {error}") from error
            self.commits += 1


async def _measure(cluster: ProcessCluster, params: ContentionParams, clients: int) -> tuple[RunResult, float]:
    """Return one run and its attempts per commit. Raises BenchFailed unless the counter has every increment."""
    load = _Load()
    async with AsyncExitStack() as stack:
        databases = [
            await stack.enter_async_context(argosy.connect(cluster.address()))
            for _ in range(min(clients, params.connections))
        ]
        await databases[0].put(KEY, "0")
        tasks = asyncio.gather(*[load.run_client(databases[each % len(databases)]) for each in range(clients)])
        await asyncio.sleep(min(WARMUP_SECONDS, params.seconds))
        meter, load.latencies = CpuMeter(cluster.pids), []
        await asyncio.wait([tasks], timeout=params.seconds)
        while not tasks.done() and not load.latencies:
            await asyncio.wait([tasks], timeout=params.seconds)
        load.stopped, usage, latencies = True, meter.usage(), load.take()
        await tasks
        if await databases[0].get(KEY) != b"%d" % load.commits:
            raise BenchFailed(f"the counter differs from the {load.commits} committed increments")
    return usage.as_run(len(latencies), latencies), load.attempts / load.commits


def _summarize(peer: str, shape: ResultRow, measured: list[tuple[RunResult, float]]) -> ResultRow:
    runs = [each for each, _ in measured]
    return summary_row(
        peer,
        "increment",
        shape,
        runs,
        mean_us=round(median(fmean(each.latencies) for each in runs)),
        p99_over_mean=round(median(each.percentile(0.99) / fmean(each.latencies) for each in runs), 2),
        attempts_per_commit=round(median(attempts for _, attempts in measured), 2),
    )


def run(params: ContentionParams, progress: ProgressFn) -> list[ResultRow]:
    """Return the rows of the contended and the single client, whose runs alternate, and their ratio."""
    alone, contended = [], []
    progress(f"starting {params.nodes} nodes")
    with ProcessCluster() as cluster:
        cluster.start(params.nodes, CLUSTER_SETTINGS)
        for number in range(1, params.runs + 1):
            progress(f"contention: run {number} of {params.runs}")
            alone.append(asyncio.run(_measure(cluster, params, 1)))
            contended.append(asyncio.run(_measure(cluster, params, params.clients)))
    shape = {"nodes": params.nodes, "clients": params.clients, "connections": min(params.clients, params.connections)}
    many = _summarize("contended", shape, contended)
    one = _summarize("alone", shape | {"clients": 1, "connections": 1}, alone)
    return [many, one, ratio_row(many, one)]
