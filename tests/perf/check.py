"""`python -m tests.perf check`: a self-checking workload on real nodes, one of which can be killed and restarted.

The workloads are those of the simulator (`tests/simulator/workloads`). All clients run in one trio loop and read this
process's clock, so their histories share one real-time order.
"""

import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import click
import trio

from argosy.bench.command.options import (
    SECONDS_TYPE,
    json_option,
    nodes_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.runner import loaded, running_clients
from argosy.ranges.base.keys import MIN_KEY
from tests.simulator.workloads import WORKLOADS, Workload

SPLITS = 3  # Splits, spread evenly over the workload's keys.
KILL_AT_FRACTION = 1 / 3  # Fraction of the run.
RESTART_AT_FRACTION = 2 / 3


@dataclass(frozen=True, slots=True)
class CheckParams:
    """Parameters of a check. The run ends after `operations` operations, or after `seconds` if `operations` is 0."""

    workload: str
    nodes: int = 3
    clients: int = 8
    seconds: float = 10.0
    operations: int = 0
    kill: bool = False
    seed: int = 0


class RunProgress:
    """The progress of a run from 0 to 1, with actions that are scheduled at fractions of it."""

    def __init__(self, params: CheckParams, scheduled: list[tuple[float, Callable[[], None]]]) -> None:
        self._params = params
        self._scheduled = scheduled
        self._started = time.monotonic()
        self.steps = 0

    @property
    def elapsed(self) -> float:
        """The seconds since the run started."""
        return time.monotonic() - self._started

    def next_step(self) -> bool:
        """Run the scheduled actions that are due, and return whether the caller should take another step."""
        params = self._params
        fraction = self.steps / params.operations if params.operations else self.elapsed / params.seconds
        while self._scheduled and fraction >= self._scheduled[0][0]:
            self._scheduled.pop(0)[1]()
        self.steps += fraction < 1.0
        return fraction < 1.0


def run(params: CheckParams) -> dict[str, Any]:
    """Run the check and return its result row. Raises `Violation` if a guarantee was broken."""
    workload = WORKLOADS[params.workload](random.Random(params.seed), time.monotonic)
    with ProcessCluster() as cluster:
        cluster.start(params.nodes)
        step = max(1, len(workload.keys) // (SPLITS + 1))
        cluster.split_at(workload.keys[step::step][:SPLITS], key_space=workload.keyspace)
        cluster.wait_healthy(params.nodes)
        with loaded(cluster, workload):
            steps, seconds = trio.run(_run_clients, cluster, workload, params)
            cluster.wait_healthy(params.nodes)
    started = time.process_time()
    workload.check()
    return {
        "workload": params.workload,
        "nodes": params.nodes,
        "clients": params.clients,
        "killed": int(params.kill),
        "operations": steps,
        "per_second": round(steps / seconds),
        **dict(sorted(workload.outcomes.items())),
        "check_ms": round((time.process_time() - started) * 1000),
        "verdict": "ok",
    }


async def _run_clients(cluster: ProcessCluster, workload: Workload, params: CheckParams) -> tuple[int, float]:
    """Run all clients concurrently. Returns the number of steps and the elapsed seconds."""
    progress = RunProgress(params, _kill_and_restart(cluster) if params.kill else [])
    async with running_clients(
        cluster, workload, params.clients, params.clients, lambda _: iter(progress.next_step, False)
    ):
        pass  # The end of the block waits for the clients.
    return progress.steps, progress.elapsed


def _kill_and_restart(cluster: ProcessCluster) -> list[tuple[float, Callable[[], None]]]:
    """Return the scheduled actions that kill and later restart the node with the most leaders."""
    slot = cluster.slot_of(cluster.busiest_leader(MIN_KEY))
    return [(KILL_AT_FRACTION, lambda: cluster.kill(slot)), (RESTART_AT_FRACTION, lambda: cluster.restart(slot))]


@click.command("check", short_help="Check consistency on real nodes, optionally with a crash.")
@click.option("--workload", default="bank", type=click.Choice(sorted(WORKLOADS)), help="Run this workload.")
@nodes_option
@click.option("--clients", default=8, type=click.IntRange(1, 256), help="Run this many clients, one per connection.")
@click.option("--seconds", default=10.0, type=SECONDS_TYPE, help="Run for this long.")
@click.option(
    "--operations", default=0, type=click.IntRange(0), help="Stop after this many operations; 0 uses --seconds."
)
@click.option("--kill", is_flag=True, help="Kill the node with the most leaders during the run, and restart it.")
@click.option("--seed", default=0, help="Seed the random choices of the clients.")
@json_option
def check_command(as_json: bool, **shape: Any) -> None:
    """Run a workload on real nodes, and check what the clients observed against the consistency guarantees."""
    run_and_print(as_json, lambda progress: [run(CheckParams(**shape))])
