"""Starts three nodes of each system, runs the loads on them alternately, and builds the result rows."""

import asyncio
from collections.abc import Generator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.etcd import EtcdCluster, require_etcd
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row
from argosy.bench.scenarios.coordination.loads import LOADS, Meter, idle_cores
from argosy.bench.scenarios.coordination.sessions import Connect, argosy_session, etcd_session

NODES = 3
WARM_UP_SECONDS = 0.2


@dataclass(frozen=True, slots=True)
class CoordinationParams:
    """The length and number of the runs, and the size and length of the idle measurement."""

    seconds: float = 2.0
    runs: int = 3
    leases: int = 10_000
    watches: int = 1_000
    idle_seconds: float = 10.0


@dataclass(frozen=True, slots=True)
class _System:
    name: str
    connect: Connect
    pids: Sequence[int]


def run(params: CoordinationParams, peer: str | None, progress: ProgressFn) -> Generator[list[ResultRow]]:
    """Yield the rows of each load, and then those of the idle measurement."""
    if peer:
        require_etcd()
    with ExitStack() as stack:
        progress(f"starting {NODES} nodes")
        cluster = stack.enter_context(ProcessCluster())
        cluster.start_settled(NODES)
        systems = [_System("argosy", partial(argosy_session, cluster.address()), [p.pid for p in cluster.processes])]
        if peer:
            etcd = stack.enter_context(EtcdCluster())
            systems.append(_System("etcd", partial(etcd_session, etcd.leader_address), etcd.pids))
        for operation in LOADS:
            yield _compare(operation, systems, params, progress)
        # Argosy comes last, since expiring the leases keeps a system busy for a while after its measurement.
        for system in reversed(systems):
            progress(f"{system.name}: {params.leases:,} idle leases and {params.watches:,} idle watches")
            cores = asyncio.run(
                idle_cores(system.connect, params.leases, params.watches, params.idle_seconds, system.pids)
            )
            shape = {"nodes": NODES, "leases": params.leases, "watches": params.watches}
            yield [{"peer": system.name, "operation": "idle-coordination", "shape": shape, "cpu_share_per_node": cores}]


def _compare(
    operation: str, systems: Sequence[_System], params: CoordinationParams, progress: ProgressFn
) -> list[ResultRow]:
    """Run one load on each system in turn. Round 0 warms up, and is not reported."""
    results: dict[str, list[RunResult]] = {system.name: [] for system in systems}
    for number in range(params.runs + 1):
        for system in systems:
            progress(f"{operation}: {system.name}, run {number} of {params.runs}")
            meter = Meter(params.seconds if number else min(WARM_UP_SECONDS, params.seconds), system.pids)
            prefix = f"{operation}/{number}/".encode()
            results[system.name].append(asyncio.run(LOADS[operation](system.connect, prefix, meter)))
    rows = [summary_row(name, operation, {"nodes": NODES}, runs[1:]) for name, runs in results.items()]
    return rows + [ratio_row(rows[0], theirs) for theirs in rows[1:]]
