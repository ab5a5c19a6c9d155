"""`argosy bench kv`: autocommit puts or gets against a local cluster, optionally compared with etcd."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import asdict, dataclass, replace
from functools import partial
from itertools import cycle, islice
from typing import Any

import click

from argosy.bench.command.options import (
    SECONDS_TYPE,
    best_option,
    json_option,
    nodes_option,
    operation_options,
    reject_ignored_options,
    runs_option,
    seed_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.command.section import (
    CLIENT_COLUMNS,
    CPU_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    LOAD_COLUMNS,
    RUN_SECONDS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
    available_baseline,
)
from argosy.bench.harness import etcd
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.concurrency import Concurrency, System, compare_at_best
from argosy.bench.harness.steady.load import measure_run
from argosy.bench.harness.steady.processes import Worker, load_processes
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import LeaderMoved
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row
from argosy.bench.workloads.keys import KEY_DIGITS, KEY_SPACE_SIZE, expected_value, split_keys
from argosy.bench.workloads.spread import KeyLayout
from argosy.cli.support.options import ByteSize
from argosy.ranges.base.keys import MAX_KEY, USER_SPACE
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, RoutesResponse

KEYS_PER_RANGE = 10_000
WARMUP_SECONDS = 1.0
RANGES_PER_WARMUP = 5  # Gets fetch the pages of this many ranges in one warm-up run.
GENERATOR_SHARE_MAX = 0.7  # A generator that shares the cores with the servers rarely gets a whole one.
REPEATS_MAX = 3  # Of a run during which a leader moved.
CONCURRENCIES = (
    Concurrency(64, 1),
    Concurrency(64, 16),
    Concurrency(1, 256),
    Concurrency(1, 1024),
    Concurrency(4, 1024),
)
# Each load of the suite is (operation, connections, in flight on each, ranges). The loads of one tuple are
# reported together, because the ratio of puts to etcd's is much better for one range than for many.
KvLoads = tuple[tuple[tuple[str, int, int, int], ...], ...]
KV_LOADS: KvLoads = ((("put", 64, 1, 1), ("put", 64, 1, 100)), (("get", 64, 1, 1),))
PIPELINED_LOADS: KvLoads = ((("put", 8, 32, 1), ("put", 128, 2, 100)),)
FULL_LOADS: KvLoads = (*KV_LOADS, (("get", 64, 1, 100),), (("put", 1, 1, 1),), *PIPELINED_LOADS)

MeasureFn = Callable[[float], RunResult]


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
    all_ranges: bool = False  # Whether each client draws its keys from all ranges, and not from one.
    best: bool = False  # Whether to add rows for each system's best concurrency.

    @property
    def clients(self) -> int:
        """The number of clients that each use several ranges."""
        return self.connections if self.all_ranges and self.ranges > 1 else 0

    @property
    def warmup_runs(self) -> int:
        """The number of unmeasured runs. The kernel may have evicted the first rows while the others were loaded."""
        return max(1, self.ranges // RANGES_PER_WARMUP) if self.operation == "get" else 1

    def to_json(self) -> dict[str, int]:
        """Return the parameters that must match for two rows to be comparable."""
        names = ("nodes", "connections", "inflight", "ranges")
        return {name: getattr(self, name) for name in names} | ({"all_ranges": True} if self.clients else {})


LoopFn = Callable[[KvParams], AbstractContextManager[MeasureFn]]


@contextmanager
def closed_loop(cluster: ProcessCluster, params: KvParams) -> Iterator[MeasureFn]:
    """Start the load generator, and yield a function that measures one run of the given seconds.

    The generator's routes are fixed, so a run during which a leader moves is repeated with new ones. The function
    raises BenchFailed if a reply was wrong, or if the leaders keep moving.
    """

    def start_generator() -> Worker:
        return stack.enter_context(load_processes(_load_spec(cluster, params)))[0]

    with ExitStack() as stack:
        worker = start_generator()

        def measure(seconds: float) -> RunResult:
            nonlocal worker
            for _ in range(REPEATS_MAX):
                try:
                    return measure_run(worker, cluster.pids, seconds)
                except LeaderMoved:
                    stack.close()
                    cluster.wait_settled(params.ranges)
                    worker = start_generator()
            return measure_run(worker, cluster.pids, seconds)

        yield measure


def _initial_rows(params: KvParams) -> Iterator[tuple[bytes, bytes]]:
    keys = KeyLayout(params.ranges).keys(KEYS_PER_RANGE) if params.operation == "get" else []
    return ((key, expected_value(key)) for key in keys)


def _load_spec(cluster: ProcessCluster, params: KvParams) -> LoadSpec:
    inflight = params.connections * params.inflight
    spec = LoadSpec("wire", params.operation, "", inflight, params.ranges, seed=params.seed, keys=KEYS_PER_RANGE)
    routes = params.ranges if params.clients else params.connections
    return with_routes(cluster, replace(spec, clients=params.clients), routes)


def with_routes(cluster: ProcessCluster, spec: LoadSpec, connections: int) -> LoadSpec:
    """Return the load for the wire protocol generator, with `connections` connections to the leaders in turn."""
    routes = [asdict(each) for each in islice(cycle(lookup_routes(cluster, spec.ranges)), connections)]
    return replace(spec, client="wire", routes=routes, created_ts=cluster.request(GetTimestamps(1)).first)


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


def start_cluster(cluster: ProcessCluster, params: KvParams) -> int:
    """Start the nodes with their ranges and rows. Returns the zero-based process index of the first range's leader."""
    cluster.start_settled(params.nodes, split_keys(params.ranges))
    if params.operation == "get":
        cluster.run(lambda database: database.bulk_load(_initial_rows(params)))
    return cluster.addresses.index(lookup_routes(cluster, params.ranges)[0].address)


def measure_runs(cluster: ProcessCluster, params: KvParams, progress: ProgressFn) -> list[RunResult]:
    """Do a warm-up run and then the measured runs."""
    runs = []
    with closed_loop(cluster, params) as measure:
        measure(WARMUP_SECONDS)
        for number in range(params.runs):
            progress(f"run {number + 1} of {params.runs}")
            runs.append(measure(params.seconds))
    return runs


def run(params: KvParams, baseline: str | None, progress: ProgressFn) -> list[ResultRow]:
    """Run the benchmark and return Argosy's row. With the etcd baseline, add etcd's row and the ratios."""
    if baseline == "etcd":
        etcd.require_etcd()
    with ProcessCluster() as cluster, ExitStack() as stack:
        progress(f"starting {params.nodes} nodes with {params.ranges} ranges")
        leaders = {"argosy": start_cluster(cluster, params)}
        loops: dict[str, LoopFn] = {"argosy": partial(closed_loop, cluster)}
        if baseline == "etcd":
            progress(f"starting {etcd.MEMBERS} etcd members")
            members = stack.enter_context(etcd.EtcdCluster())
            members.load(_initial_rows(params))
            leaders["etcd"] = members.leader
            loops["etcd"] = partial(_etcd_loop, cluster, members)
        rows = [
            summary_row(name, params.operation, params.to_json(), runs, leader=leaders[name])
            for name, runs in _alternate(loops, params, progress).items()
        ]
        rows += [ratio_row(rows[0], theirs) for theirs in rows[1:]]
        if params.best:
            systems = [System(name, params.operation, partial(_run_at, loop, params)) for name, loop in loops.items()]
            shape = {"nodes": params.nodes, "ranges": params.ranges}
            rows += compare_at_best(systems, CONCURRENCIES, shape, params.runs, progress)
    for row in rows:
        if baseline and "peer" in row:
            row["limited_by_load"] = row["generator_cpu_share"] >= GENERATOR_SHARE_MAX
    return rows


@contextmanager
def _etcd_loop(cluster: ProcessCluster, members: etcd.EtcdCluster, params: KvParams) -> Iterator[MeasureFn]:
    """Do for etcd what `closed_loop` does for the cluster, with the same keys."""
    spec = replace(_load_spec(cluster, params), client="etcd-wire", addresses=members.leader_address)
    with load_processes(spec) as (worker,):
        yield partial(measure_run, worker, members.pids)


def _alternate(loops: Mapping[str, LoopFn], params: KvParams, progress: ProgressFn) -> dict[str, list[RunResult]]:
    """Let the systems take turns, so that changes in the machine's speed affect them alike."""
    runs: dict[str, list[RunResult]] = {name: [] for name in loops}
    with ExitStack() as stack:
        measures = {name: stack.enter_context(loop(params)) for name, loop in loops.items()}
        for number in range(1, params.warmup_runs + 1):
            progress(f"kv: {params.operation}, warm-up {number} of {params.warmup_runs}")
            for measure in measures.values():
                measure(WARMUP_SECONDS)
        for number in range(1, params.runs + 1):
            for name, measure in measures.items():
                progress(f"kv: {params.operation}, run {number} of {params.runs}: {name}")
                runs[name].append(measure(params.seconds))
    return runs


def _run_at(loop: LoopFn, params: KvParams, concurrency: Concurrency) -> RunResult:
    with loop(replace(params, connections=concurrency.connections, inflight=concurrency.inflight)) as measure:
        measure(params.seconds / 4)
        return measure(params.seconds)


@click.command("kv", short_help="Measure puts, gets or the YCSB workloads A to F.")
@nodes_option
@click.option(
    "--connections",
    default=64,
    type=click.IntRange(1, 4096),
    help="Run this many clients with connections of their own.",
)
@click.option(
    "--inflight", default=1, type=click.IntRange(1, 1024), help="Keep this many requests in flight per client."
)
@click.option("--ranges", default=1, type=click.IntRange(1, 1024), help="Spread the keys over this many ranges.")
@click.option("--pinned", is_flag=True, help="Give each client the keys of one range, and not those of all.")
@best_option
@operation_options
@click.option(
    "--ycsb", "mixes", multiple=True, type=click.Choice("ABCDEF"), help="Run this YCSB workload. May be repeated."
)
@click.option(
    "--keys",
    type=click.Choice(["uniform", "zipfian", "latest"]),
    help="Override the key distribution of the YCSB workload.",
)
@click.option(
    "--records", default=10_000, type=click.IntRange(100, 10_000_000), help="Load this many YCSB records first."
)
@click.option("--value-bytes", default=1_000, type=ByteSize(100, 1 << 20), help="Use YCSB records of this size.")
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@click.option("--peer", type=click.Choice(["etcd"]), help="Alternate with etcd and print the ratios. Not for --ycsb.")
@seed_option
@json_option
def kv_command(
    as_json: bool, peer: str | None, operation: str, mixes: tuple[str, ...], keys: str | None, **shape: Any
) -> None:
    """Measure single puts or gets, or the YCSB workloads.

    \b
    A  50% reads, 50% updates (zipfian)
    B  95% reads, 5% updates (zipfian)
    C  reads only (zipfian)
    D  95% reads of new records, 5% inserts (latest)
    E  95% scans of up to 100 records, 5% inserts (zipfian)
    F  50% reads, 50% read-modify-writes (zipfian)

    Puts and gets come from a lightweight process that speaks the wire protocol. It picks keys uniformly and checks the
    value of every get. YCSB uses the client library. It checks that every value read was written for its key and that
    scans miss nothing, and it reads all records back at the end. Several workloads run in sequence on one cluster.
    """
    pinned = shape.pop("pinned")
    best = shape.pop("best")
    reject_ignored_options(("pinned",) if best else (), "with --best")
    reject_ignored_options(
        ("operation", "peer", "pinned", "best") if mixes else ("keys", "records", "value_bytes"),
        "with --ycsb" if mixes else "without --ycsb",
    )
    if mixes:
        from argosy.bench.scenarios import ycsb

        run_and_print(as_json, lambda progress: ycsb.run(ycsb.YcsbParams(mixes, keys=keys or "", **shape), progress))
        return
    kv_options = {name: value for name, value in shape.items() if name not in ("records", "value_bytes")}
    params = KvParams(operation=operation, all_ranges=not pinned, best=best, **kv_options)
    run_and_print(as_json, lambda progress: run(params, peer, progress))


def _run_section(groups: KvLoads, seed: int, progress: ProgressFn) -> RowBatches:
    for loads in groups:
        rows = []
        for operation, connections, inflight, ranges in loads:
            params = KvParams(3, connections, inflight, ranges, operation, RUN_SECONDS, RUNS, seed, all_ranges=True)
            rows += run(params, available_baseline(), progress)
        yield rows


SECTION = Section(
    "kv",
    "Single reads and writes, compared with etcd",
    (
        "Three nodes hold one range, or 100, with three replicas each. Each put writes 100 bytes to one key and "
        "returns when a majority has synced it to disk. Each get is linearizable, and its value is "
        "verified. A three-member etcd cluster is measured in alternating runs, and each system is idle "
        "while the other is measured. Both get the same keys: each range has 10,000, and each client draws from "
        "all of them. The generators share the cores with the servers, so compare their CPU use too.",
        "Puts to one range share log entries and messages. With 100 ranges, few concurrent puts meet in "
        "one range. A large database is closer to the second case.",
        "64 × 1 means 64 clients with one request in flight each.",
    ),
    ID_COLUMNS
    | {"ranges": "ranges"}
    | LOAD_COLUMNS
    | THROUGHPUT_COLUMNS
    | LATENCY_COLUMNS
    | CPU_COLUMNS
    | CLIENT_COLUMNS,
    80.0,
    partial(_run_section, KV_LOADS),
    "beside",
    full_run=partial(_run_section, FULL_LOADS),
    baselines=("etcd",),
)


assert USER_SPACE + b"9" * KEY_DIGITS < MAX_KEY, "the benchmark's keys must lie within the key space"
