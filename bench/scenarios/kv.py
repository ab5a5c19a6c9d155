"""`argosy bench kv`: autocommit puts or gets against a local cluster, optionally compared with etcd.

This module looks up the routes, controls the process of `bench/harness/wire/load_generator.py`, and samples the CPU
time of the nodes before and after each run.
"""

import json
import subprocess
import sys
from collections.abc import Callable
from dataclasses import asdict, dataclass
from typing import Any

from argosy.bench.harness import etcd
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import cpu_seconds, system_busy_seconds
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row
from argosy.bench.workloads.keys import KEY_DIGITS, KEY_SPACE_SIZE, split_keys
from argosy.ranges.base.keys import MAX_KEY, USER_SPACE
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, RoutesResponse

KEYS_PER_RANGE = 10_000
WARMUP_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class KvParams:
    """Parameters of the key-value benchmark."""

    nodes: int
    connections: int
    inflight: int
    ranges: int
    operation: str
    seconds: float
    runs: int
    seed: int = 1

    def to_json(self) -> dict[str, int]:
        """Return the parameters that must match for two rows to be comparable."""
        names = ("nodes", "connections", "inflight", "ranges")
        return {name: getattr(self, name) for name in names}


class GeneratorProcess:
    """A context manager that runs the load generator as a child process."""

    def __init__(self, cluster: ProcessCluster, params: KvParams) -> None:
        self._config = {
            "operation": params.operation,
            "connections": params.connections,
            "inflight": params.inflight,
            "keys": KEYS_PER_RANGE,
            "seed": params.seed,
            "created_ts": cluster.request(GetTimestamps(1)).first,
            "routes": [asdict(each) for each in lookup_routes(cluster, params.ranges)],
        }
        command = [sys.executable, "-m", "argosy.bench.harness.wire.load_generator"]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self) -> "GeneratorProcess":
        try:
            self._exchange(json.dumps(self._config))
        except BaseException:  # Clean up after Ctrl-C as well.
            self._stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._stop()

    def _stop(self) -> None:
        self._process.kill()
        self._process.wait()
        for pipe in (self._process.stdin, self._process.stdout):
            if pipe is not None:
                pipe.close()

    def run(self, seconds: float) -> dict[str, Any]:
        """Send load for `seconds` and return the results. Raises BenchFailed if a reply was wrong or a refusal."""
        row = self._exchange(str(seconds))
        if row["refused"]:
            raise BenchFailed(
                f"{row['refused']} of {row['requests']} requests were refused because a leader moved during the "
                "run; run the benchmark again"
            )
        return row

    def _exchange(self, line: str) -> dict[str, Any]:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(line + "\n")
        self._process.stdin.flush()
        response_line = self._process.stdout.readline()
        if not response_line:
            raise BenchFailed("the load generator exited; see its error message above")
        response: dict[str, Any] = json.loads(response_line)
        return response


def lookup_routes(cluster: ProcessCluster, ranges: int) -> list[LoadRoute]:
    """Wait until every user range has a known leader, and return the routes."""

    def try_lookup() -> list[LoadRoute]:
        response: RoutesResponse = cluster.request(GetRoutes(USER_SPACE, ranges))
        addresses = dict(response.addresses)
        if len(response.descriptors) != ranges or not addresses.keys() >= set(response.leaders):
            return []
        return [
            LoadRoute(
                addresses[leader],
                each.group_id,
                each.range_version,
                _boundary_key_number(each.start),
                _boundary_key_number(each.end),
            )
            for each, leader in zip(response.descriptors, response.leaders, strict=True)
        ]

    return wait_for(f"{ranges} ranges with known leaders", try_lookup)


def _boundary_key_number(key: bytes) -> int:
    """Return the key number that corresponds to a range boundary."""
    digits = key[1:]
    if len(digits) == KEY_DIGITS and key[:1] == USER_SPACE and digits.isdigit():
        return int(digits)
    return 0 if key <= USER_SPACE + b"0" * KEY_DIGITS else KEY_SPACE_SIZE


def measure_run(cluster: ProcessCluster, generator: GeneratorProcess, seconds: float) -> RunResult:
    """Measure one run, including the CPU usage of the nodes and of other programs."""
    before, busy = [cpu_seconds(process.pid) for process in cluster.processes], system_busy_seconds()
    row = generator.run(seconds)
    after, busy = [cpu_seconds(process.pid) for process in cluster.processes], system_busy_seconds() - busy
    cpu_per_request = [(end - start) * 1e6 / row["requests"] for start, end in zip(before, after, strict=True)]
    other_cores = max(0.0, (busy - sum(after) + sum(before)) / row["seconds"] - row["generator_share"])
    return RunResult(
        row["requests"], row["seconds"], row["latencies"], cpu_per_request, row["generator_share"], other_cores
    )


def start_cluster(cluster: ProcessCluster, params: KvParams) -> int:
    """Start the nodes and create the ranges. Returns the zero-based process index of the first range's leader."""
    cluster.start_settled(params.nodes, split_keys(params.ranges))
    return cluster.addresses.index(lookup_routes(cluster, params.ranges)[0].address)


def measure_runs(
    cluster: ProcessCluster, params: KvParams, progress: ProgressFn, after_run: Callable[[], None] = lambda: None
) -> list[RunResult]:
    """Do a warm-up run and then the measured runs, calling `after_run` after each measured run."""
    runs = []
    with GeneratorProcess(cluster, params) as generator:
        generator.run(WARMUP_SECONDS)
        for number in range(params.runs):
            progress(f"run {number + 1} of {params.runs}")
            runs.append(measure_run(cluster, generator, params.seconds))
            after_run()
    return runs


def run(params: KvParams, baseline: str | None, progress: ProgressFn) -> list[ResultRow]:
    """Run the benchmark and return Argosy's row. With the etcd baseline, add etcd's row and the ratios."""
    if baseline == "etcd":
        return _compare_with_etcd(params, progress)
    with ProcessCluster() as cluster:
        progress(f"starting {params.nodes} nodes with {params.ranges} ranges")
        leader = start_cluster(cluster, params)
        runs = measure_runs(cluster, params, lambda text: progress(f"kv: {params.operation}, {text}"))
    return [summary_row("argosy", params.operation, params.to_json(), runs, leader=leader)]


def _compare_with_etcd(params: KvParams, progress: ProgressFn) -> list[ResultRow]:
    """Alternate runs of Argosy and etcd, so that changes in the machine's speed affect both alike.

    Both clusters stay up throughout. Each is idle while the other is measured.
    """
    etcd.require_etcd()
    etcd_runs: list[RunResult] = []
    load = params.operation, params.connections, params.inflight
    progress(f"starting {params.nodes} nodes and {etcd.MEMBERS} etcd members")
    with ProcessCluster() as cluster, etcd.EtcdCluster() as etcd_cluster:

        def run_etcd() -> None:
            progress(f"kv: {params.operation}, run {len(etcd_runs) + 1} of {params.runs}: etcd")
            etcd_runs.append(etcd_cluster.run_for(*load, params.seconds))

        leader = start_cluster(cluster, params)
        etcd_cluster.warm_up(*load)
        runs = measure_runs(cluster, params, lambda text: progress(f"kv: {params.operation}, {text}: argosy"), run_etcd)
    argosy_row = summary_row("argosy", params.operation, params.to_json(), runs, leader=leader)
    etcd_row = summary_row("etcd", params.operation, params.to_json(), etcd_runs, leader=etcd_cluster.leader)
    return [argosy_row, etcd_row, ratio_row(argosy_row, etcd_row)]


assert USER_SPACE + b"9" * KEY_DIGITS < MAX_KEY, "the benchmark's keys must lie within the key space"
