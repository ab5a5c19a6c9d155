"""`bench kv`: one-shot puts or gets to a cluster of local nodes, alone or beside etcd in turns.

Owns one measured run: routes, the generator's process, CPU of the nodes before and after.
Does not own the load itself (bench/harness/load_generator.py) nor the fields (bench/results/statistics.py). Read next: bench/harness/load_generator.py.
"""

import json
import subprocess
import sys
from collections.abc import Callable
from dataclasses import asdict, dataclass
from typing import Any

from argosy.bench.harness import etcd as peers
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import cpu_seconds, system_busy_seconds
from argosy.bench.harness.wire_client import LoadRoute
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
    """What to measure."""

    nodes: int
    connections: int
    inflight: int
    ranges: int
    operation: str
    seconds: float
    runs: int
    seed: int = 1

    def to_json(self) -> dict[str, int]:
        """As a row has it: what makes two rows comparable."""
        names = ("nodes", "connections", "inflight", "ranges")
        return {name: getattr(self, name) for name in names}


class GeneratorProcess:
    """The load generator's process."""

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
        command = [sys.executable, "-m", "argosy.bench.harness.load_generator"]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self) -> "GeneratorProcess":
        try:
            self._exchange(json.dumps(self._config))
        except BaseException:  # Ctrl-C too: nothing is left behind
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
        """Keep the load up for so long. Raises BenchFailed if a reply was wrong, or refused."""
        row = self._exchange(str(seconds))
        if row["refused"]:
            raise BenchFailed(f"{row['refused']} of {row['requests']} requests were refused: a leader moved in the run")
        return row

    def _exchange(self, line: str) -> dict[str, Any]:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(line + "\n")
        self._process.stdin.flush()
        answer = self._process.stdout.readline()
        if not answer:
            raise BenchFailed("the load generator ended: see its message above")
        found: dict[str, Any] = json.loads(answer)
        return found


def lookup_routes(cluster: ProcessCluster, ranges: int) -> list[LoadRoute]:
    """Where each part of the keys is led from, when every range has a known leader."""

    def known() -> list[LoadRoute]:
        found: RoutesResponse = cluster.request(GetRoutes(USER_SPACE, ranges))
        addresses = dict(found.addresses)
        if len(found.descriptors) != ranges or not addresses.keys() >= set(found.leaders):
            return []
        return [
            LoadRoute(
                addresses[leader],
                each.group_id,
                each.range_version,
                _boundary_key_number(each.start),
                _boundary_key_number(each.end),
            )
            for each, leader in zip(found.descriptors, found.leaders, strict=True)
        ]

    return wait_for(f"{ranges} ranges with known leaders", known)


def _boundary_key_number(key: bytes) -> int:
    """The load's number at a range's border."""
    digits = key[1:]
    if len(digits) == KEY_DIGITS and key[:1] == USER_SPACE and digits.isdigit():
        return int(digits)
    return 0 if key <= USER_SPACE + b"0" * KEY_DIGITS else KEY_SPACE_SIZE


def measure_run(cluster: ProcessCluster, generator: GeneratorProcess, seconds: float) -> RunResult:
    """One run."""
    before, busy = [cpu_seconds(process.pid) for process in cluster.processes], system_busy_seconds()
    row = generator.run(seconds)
    after, busy = [cpu_seconds(process.pid) for process in cluster.processes], system_busy_seconds() - busy
    used = [(end - start) * 1e6 / row["requests"] for start, end in zip(before, after, strict=True)]
    others = max(0.0, (busy - sum(after) + sum(before)) / row["seconds"] - row["generator_share"])
    return RunResult(row["requests"], row["seconds"], row["latencies"], used, row["generator_share"], others)


def start_cluster(cluster: ProcessCluster, params: KvParams) -> int:
    """Bring the cluster into the shape that is to be measured; the place of the first range's leader, from 0."""
    cluster.start_settled(params.nodes, split_keys(params.ranges))
    return cluster.addresses.index(lookup_routes(cluster, params.ranges)[0].address)


def measure_runs(
    cluster: ProcessCluster, params: KvParams, progress: ProgressFn, after_run: Callable[[], None] = lambda: None
) -> list[RunResult]:
    """The runs, behind a first one that nobody counts; after each of them `between` is called."""
    runs = []
    with GeneratorProcess(cluster, params) as generator:
        generator.run(WARMUP_SECONDS)
        for number in range(params.runs):
            progress(f"run {number + 1} of {params.runs}")
            runs.append(measure_run(cluster, generator, params.seconds))
            after_run()
    return runs


def run(params: KvParams, baseline: str | None, progress: ProgressFn) -> list[ResultRow]:
    """All rows of one measurement: of Argosy by itself, or beside etcd, with the ratios."""
    if baseline == "etcd":
        return _compare_with_etcd(params, progress)
    with ProcessCluster() as cluster:
        progress(f"{params.nodes} nodes start, {params.ranges} ranges")
        leader = start_cluster(cluster, params)
        ours = measure_runs(cluster, params, lambda text: progress(f"kv: {params.operation}, {text}"))
    return [summary_row("argosy", params.operation, params.to_json(), ours, leader=leader)]


def _compare_with_etcd(params: KvParams, progress: ProgressFn) -> list[ResultRow]:
    """In turns, A B A B, so that the machine's moods meet both. Both run all the time; who is not asked is idle."""
    peers.require_etcd()
    theirs: list[RunResult] = []
    load = params.operation, params.connections, params.inflight
    progress(f"{params.nodes} nodes and {peers.MEMBERS} members of etcd start")
    with ProcessCluster() as cluster, peers.EtcdCluster() as etcd:

        def turn() -> None:
            progress(f"kv: {params.operation}, run {len(theirs) + 1} of {params.runs}: etcd")
            theirs.append(etcd.run_for(*load, params.seconds))

        leader = start_cluster(cluster, params)
        etcd.warm_up(*load)
        ours = measure_runs(cluster, params, lambda text: progress(f"kv: {params.operation}, {text}: argosy"), turn)
    first = summary_row("argosy", params.operation, params.to_json(), ours, leader=leader)
    second = summary_row("etcd", params.operation, params.to_json(), theirs, leader=etcd.leader)
    return [first, second, ratio_row(first, second)]


assert USER_SPACE + b"9" * KEY_DIGITS < MAX_KEY, "the load's keys lie within the key space"
