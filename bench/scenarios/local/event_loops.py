"""`argosy bench async`: the async API under asyncio compared with trio, embedded and as a client of one node.

Each run starts a new event loop and opens the database in it. The tasks run the same code under both libraries.
"""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from dataclasses import dataclass
from functools import partial
from statistics import median
from typing import Any

import trio

import argosy
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, ratio_row
from argosy.bench.scenarios.local.embedded import KEYS, VALUE, rate_row
from argosy.bench.workloads.keys import numeric_key

WARMUP_FRACTION = 0.2  # The unmeasured time before each run, as a fraction of its length.
TaskFn = Callable[[], Coroutine[Any, Any, None]]


@dataclass(frozen=True, slots=True)
class Load:
    """The parameters of one run. `open_database` returns the result of `argosy.open` or `argosy.connect`."""

    open_database: Callable[[], Any]
    operation: str
    tasks: int
    seconds: float
    seed: int


async def _gather_asyncio(task: TaskFn, count: int) -> None:
    async with asyncio.TaskGroup() as group:
        for _ in range(count):
            group.create_task(task())


async def _gather_trio(task: TaskFn, count: int) -> None:
    async with trio.open_nursery() as nursery:
        for _ in range(count):
            nursery.start_soon(task)


async def _measure(load: Load, gather: Callable[[TaskFn, int], Awaitable[None]]) -> tuple[float, float]:
    """Return the operations per second, and this process's CPU microseconds per operation."""
    keys, rng, completed = [numeric_key(number) for number in range(KEYS)], random.Random(load.seed), 0

    async def repeat(deadline: float) -> None:
        nonlocal completed
        while True:
            if load.operation == "put":
                await db.put(rng.choice(keys), VALUE)
            elif await db.get(rng.choice(keys)) != VALUE:
                raise BenchFailed("a get returned the wrong value")
            completed += 1
            if time.perf_counter() >= deadline:
                return

    async with load.open_database() as db:
        await gather(partial(repeat, time.perf_counter() + WARMUP_FRACTION * load.seconds), load.tasks)
        completed, started, cpu_before = 0, time.perf_counter(), time.process_time()
        await gather(partial(repeat, started + load.seconds), load.tasks)
        return completed / (time.perf_counter() - started), (time.process_time() - cpu_before) * 1e6 / completed


LIBRARIES: dict[str, Callable[[Load], tuple[float, float]]] = {
    "asyncio": lambda load: asyncio.run(_measure(load, _gather_asyncio)),
    "trio": lambda load: trio.run(_measure, load, _gather_trio),
}


def run(tasks: int, seconds: float, runs: int, seed: int, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield the rows of both libraries and their ratio, for gets and puts, embedded and remote."""
    with ProcessCluster() as cluster:
        progress("async: starting a node")
        cluster.start(1, CLUSTER_SETTINGS)
        openers: dict[str, Callable[[], Any]] = {
            "embedded": partial(argosy.open, cluster.directory / "embedded"),
            "remote": partial(argosy.connect, cluster.address()),
        }
        for mode, open_database in openers.items():
            with open_database() as db:
                db.batch((numeric_key(number), VALUE) for number in range(KEYS))
            for operation in ("get", "put"):
                yield from _compare(mode, Load(open_database, operation, tasks, seconds, seed), runs, progress)


def _compare(mode: str, load: Load, runs: int, progress: ProgressFn) -> list[ResultRow]:
    results: dict[str, list[tuple[float, float]]] = {name: [] for name in LIBRARIES}
    for number in range(runs):
        # The order alternates too, because each run of puts leaves more versions for the next one.
        for name in sorted(LIBRARIES, reverse=number % 2 == 1):
            progress(f"async: {mode} {load.operation}, run {number + 1} of {runs}: {name}")
            results[name].append(LIBRARIES[name](load))
    rows = []
    for name, measured in results.items():
        shape = {"mode": mode, "tasks": load.tasks}
        row = rate_row(name, f"async-{load.operation}", shape, [rate for rate, _ in measured])
        row["runs"]["cpu_us_per_request_all"] = cpu_times = [round(cpu, 1) for _, cpu in measured]
        rows.append(row | {"cpu_us_per_request_all": round(median(cpu_times), 1)})
    return [*rows, ratio_row(*rows)]
