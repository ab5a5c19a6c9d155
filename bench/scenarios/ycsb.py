"""`argosy bench kv --ycsb`: the YCSB workloads on a local cluster, with every read verified."""

import random
import time
from collections.abc import Generator
from dataclasses import dataclass
from functools import partial
from typing import Any

from argosy.bench.command.section import (
    CLIENT_COLUMNS,
    CPU_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    RUN_SECONDS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
    single_row_batches,
)
from argosy.bench.harness import runner
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, shape_of, summary_row
from argosy.bench.workloads.distributions import DISTRIBUTIONS
from argosy.bench.workloads.keys import split_keys
from argosy.bench.workloads.ycsb import MIXES, RecordTracker, YcsbWorkload


@dataclass(frozen=True, slots=True)
class YcsbParams:
    """Parameters of the YCSB benchmark. `keys` names a key distribution, or is empty for each workload's default."""

    mixes: tuple[str, ...]
    nodes: int = 3
    connections: int = 8
    inflight: int = 8
    ranges: int = 4
    keys: str = ""
    records: int = 10_000
    value_bytes: int = 1_000
    seconds: float = 5.0
    runs: int = 3
    seed: int = 1

    def to_json(self, mix: str) -> dict[str, Any]:
        """Return the parameters that must match for two rows to be comparable."""
        return shape_of(self, "mixes") | {"keys": self.keys or MIXES[mix].distribution}


def run(params: YcsbParams, progress: ProgressFn) -> Generator[ResultRow]:
    """Run the workloads in sequence on the same cluster and records, and yield a row for each. Raises `Violation`."""
    records = RecordTracker(params.records, params.value_bytes)
    with ProcessCluster() as cluster:
        progress(f"starting {params.nodes} nodes with {params.ranges} ranges")
        cluster.start_settled(params.nodes, split_keys(params.ranges))
        for mix in params.mixes:
            yield _measure(cluster, params, mix, records, progress)


def _measure(
    cluster: ProcessCluster, params: YcsbParams, name: str, records: RecordTracker, progress: ProgressFn
) -> ResultRow:
    mix, rng = MIXES[name], random.Random(params.seed)
    distribution = DISTRIBUTIONS[params.keys or mix.distribution](rng)
    workload = YcsbWorkload(rng, time.perf_counter, mix, records, distribution)
    progress(f"YCSB {name}: loading the records")
    load = runner.LoadConfig(params.connections, params.inflight, params.seconds, workload.current_operations)
    with runner.loaded(cluster, workload):
        runs = [runner.measure(cluster, workload, load, progress) for _ in range(params.runs)]
        progress(f"YCSB {name}: reading back all records")
    workload.check()
    return summary_row("argosy", f"ycsb-{name}", params.to_json(name), runs, mix=mix.description)


def _run_section(seconds: float, seed: int, progress: ProgressFn) -> RowBatches:
    yield from single_row_batches(run(YcsbParams(tuple("ABCDEF"), seconds=seconds, runs=RUNS, seed=seed), progress))


SECTION = Section(
    "ycsb",
    "YCSB workloads A to F",
    (
        "The Yahoo! Cloud Serving Benchmark runs on three nodes with four ranges and 10,000 records of "
        "1,000 bytes. One Python client uses 8 connections with 8 operations in flight on each. A: half "
        "reads, half updates. B: 5% updates. C: reads only. D: reads of new records, 5% inserts. E: "
        "scans of up to 100 records, 5% inserts. F: half reads, half read-modify-write transactions. "
        "Records follow a zipfian distribution with YCSB's exponent of 0.99; in D, the newest record is "
        "the most likely.",
        "Every value read must have been written for its key, and scans must be sorted and complete. "
        "All records are read back at the end. A scan in E returns 50 records on average.",
    ),
    ID_COLUMNS | {"mix": "mix"} | THROUGHPUT_COLUMNS | LATENCY_COLUMNS | CPU_COLUMNS | CLIENT_COLUMNS,
    40.0,
    partial(_run_section, RUN_SECONDS / 2),
    "ycsb",
    full_run=partial(_run_section, RUN_SECONDS),
)
