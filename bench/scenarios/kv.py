"""`argosy bench kv`: autocommit puts or gets against a local cluster, optionally compared with etcd."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass, replace
from itertools import cycle, islice

from argosy.bench.harness import etcd
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.steady.load import measure_run
from argosy.bench.harness.steady.processes import Worker, load_processes
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import LeaderMoved
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row
from argosy.bench.workloads.keys import KEY_DIGITS, KEY_SPACE_SIZE, expected_value, split_keys
from argosy.bench.workloads.spread import KeyLayout
from argosy.ranges.base.keys import MAX_KEY, USER_SPACE
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, RoutesResponse

KEYS_PER_RANGE = 10_000
WARMUP_SECONDS = 1.0
GENERATOR_SHARE_MAX = 0.7  # A generator that shares the cores with the servers rarely gets a whole one.
REPEATS_MAX = 3  # Of a run during which a leader moved.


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


@contextmanager
def closed_loop(cluster: ProcessCluster, params: KvParams) -> Iterator[Callable[[float], RunResult]]:
    """Start the load generator, and yield a function that measures one run of the given seconds.

    The generator's routes are fixed, so a run during which a leader moves is repeated with new ones. The function
    raises BenchFailed if a reply was wrong, or if the leaders keep moving.
    """
    if params.operation == "get":
        cluster.run(lambda database: database.bulk_load(_initial_rows(params)))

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
    return with_routes(cluster, spec, params.connections)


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
    """Start the nodes and create the ranges. Returns the zero-based process index of the first range's leader."""
    cluster.start_settled(params.nodes, split_keys(params.ranges))
    return cluster.addresses.index(lookup_routes(cluster, params.ranges)[0].address)


def measure_runs(
    cluster: ProcessCluster, params: KvParams, progress: ProgressFn, after_run: Callable[[], None] = lambda: None
) -> list[RunResult]:
    """Do a warm-up run and then the measured runs, calling `after_run` after each measured run."""
    runs = []
    with closed_loop(cluster, params) as measure:
        measure(WARMUP_SECONDS)
        for number in range(params.runs):
            progress(f"run {number + 1} of {params.runs}")
            runs.append(measure(params.seconds))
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
    etcd.require_etcd(with_h2load=False)
    etcd_runs: list[RunResult] = []
    progress(f"starting {params.nodes} nodes and {etcd.MEMBERS} etcd members")
    with ProcessCluster() as cluster, etcd.EtcdCluster(probes=0) as etcd_cluster, ExitStack() as stack:

        def run_etcd() -> None:
            progress(f"kv: {params.operation}, run {len(etcd_runs) + 1} of {params.runs}: etcd")
            etcd_runs.append(measure_run(worker, etcd_cluster.pids, params.seconds))

        leader = start_cluster(cluster, params)
        progress("kv: loading the rows")
        etcd_cluster.load(_initial_rows(params))
        spec = replace(_load_spec(cluster, params), client="etcd-wire", addresses=etcd_cluster.leader_address)
        (worker,) = stack.enter_context(load_processes(spec))
        measure_run(worker, etcd_cluster.pids, WARMUP_SECONDS)
        runs = measure_runs(cluster, params, lambda text: progress(f"kv: {params.operation}, {text}: argosy"), run_etcd)
    argosy_row = summary_row("argosy", params.operation, params.to_json(), runs, leader=leader)
    etcd_row = summary_row("etcd", params.operation, params.to_json(), etcd_runs, leader=etcd_cluster.leader)
    for row in (argosy_row, etcd_row):
        row["limited_by_load"] = row["generator_cpu_share"] >= GENERATOR_SHARE_MAX
    return [argosy_row, etcd_row, ratio_row(argosy_row, etcd_row)]


assert USER_SPACE + b"9" * KEY_DIGITS < MAX_KEY, "the benchmark's keys must lie within the key space"
