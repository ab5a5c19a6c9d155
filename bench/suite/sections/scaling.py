"""Sections on throughput and cost by cluster size."""

from contextlib import closing
from dataclasses import replace
from functools import partial

from argosy.bench.harness.postgres import unmet_requirement
from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios.planes import run as planes
from argosy.bench.scenarios.scaling import elasticity, request_cost, sql, throughput
from argosy.bench.scenarios.scaling.measurement import REALISTIC_INFLIGHT, REALISTIC_RANGES, ScalingParams
from argosy.bench.scenarios.scaling.simulated import run as simulated
from argosy.bench.suite.section import (
    CLIENT_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    RUN_SECONDS,
    RUNS,
    RowBatches,
    Section,
    available_baseline,
    single_row_batches,
)

SIZES = (1, 3, 6, 9)  # The idle clusters use some CPU too, so more sizes would saturate a machine with two cores.
REALISTIC = ScalingParams(SIZES, ranges=REALISTIC_RANGES, inflight=REALISTIC_INFLIGHT, realistic=True)
SHORT_SCALING = replace(REALISTIC, sizes=(3, 9), etcd_sizes=(3, 7), workloads=("put",), seconds=2.0, extra_seconds=30.0)
FULL_SCALING = replace(
    REALISTIC, sql_sizes=(3, 9), workloads=(*REALISTIC.workloads, *sql.WORKLOADS), runs=5, extra_seconds=60.0
)


def _run_scaling(params: ScalingParams, seed: int, progress: ProgressFn) -> RowBatches:
    params = replace(params, seed=seed, etcd_sizes=params.etcd_sizes if available_baseline() else ())
    if unmet_requirement(with_server=False):
        params = replace(params, workloads=tuple(each for each in params.workloads if each not in sql.WORKLOADS))
    with closing(throughput.run(params, progress)) as batches:
        yield from batches


def _run_elasticity(seed: int, progress: ProgressFn) -> RowBatches:
    yield elasticity.run(elasticity.ElasticityParams(seed=seed), progress)


def _run_planes(seed: int, progress: ProgressFn) -> RowBatches:
    yield from planes.run(ScalingParams(sizes=SIZES[1:], seconds=4.0, seed=seed), progress)


def _run_simulated(seed: int, progress: ProgressFn) -> RowBatches:
    params = simulated.SimulatedParams(sizes=(16, 64, 256, 1024), seed=seed)
    yield from single_row_batches(simulated.run(params, progress))


def _run_scale(seed: int, progress: ProgressFn) -> RowBatches:
    yield from single_row_batches(
        request_cost.run(request_cost.ScaleParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed), progress)
    )


SECTIONS = (
    Section(
        "scaling",
        "Throughput by cluster size",
        (
            "Every node, with its child processes, gets the same small share of a core, and is paused whenever it has "
            "used that up. A larger cluster therefore has more CPU, as it would on more machines. Each node adds 32 "
            "ranges with three replicas, and the same number of requests in flight. The cluster places the ranges, "
            "and the client library sends requests for random keys. An open loop then offers half of each rate, with "
            "the cap and without it. "
            "The sizes take turns in several rounds. A line joins the means, each dot is one run, and the band spans "
            "the slowest and the fastest. A short run measures only puts; the option --full adds gets, transfers "
            "between two ranges, YCSB A, inserts with a serial key, and a workload that is derived from TPC-C and "
            "gives no official result. Only the ranges of tpcc are placed by hand.",
            "etcd has the same cap, keys and values. Its requests go to all members, and the better of two "
            "concurrencies counts. It is one Raft group, so every member stores every write: seven members keep seven "
            "copies and survive three failures, while Argosy keeps three copies and a range survives one. The section "
            "on single reads and writes compares puts on three uncapped nodes, for one range and for 100.",
            "The figures show the shape of the curve, not the speed of real machines. The nodes share one disk and "
            "have no network between them. The pauses add latency and make batches larger. Work that the kernel does "
            "in its own threads is not charged to a node. The single node writes each put once instead of three times.",
        ),
        ID_COLUMNS
        | {"nodes": "nodes", "per_second": "per second", "per_second_min": "min", "per_second_max": "max"}
        | {"per_second_margin": "95% interval, ±", "p50_us": "p50 µs"}
        | {"half_load_p50_us": "p50 µs at half load", "uncapped_p50_us": "the same, uncapped"}
        | {"share": "share allowed", "share_used": "share used, by node"}
        | CLIENT_COLUMNS
        | {"retries": "retries", "elections": "elections", "failed": "failed", "limit": "bottleneck"},
        5.0,  # It runs in any case, and a time limit keeps the workloads that it has finished.
        partial(_run_scaling, SHORT_SCALING),
        "scaling",
        baselines=("etcd",),
        full_run=partial(_run_scaling, FULL_SCALING),
    ),
    Section(
        "elasticity",
        "Growing from three nodes to six",
        (
            "Three nodes with a fixed CPU share hold twelve ranges, and a constant number of puts is in flight. Three "
            "more nodes then start, under the same cap, which makes their start slow. The cluster moves replicas and "
            "leaders to them by itself, and pays for the moves out of the same shares. The ranges are small; with more "
            "data, the moves take longer.",
        ),
        {
            "share": "share of a core",
            "per_second_before": "puts per second, before",
            "per_second_after": "after",
            "gain": "ratio",
            "per_second_lowest": "worst second",
            "seconds_to_settle": "seconds until the last move",
            "settled": "finished",
            "failed": "failed puts",
            "limited_by_load": "machine saturated",
        },
        70.0,
        _run_elasticity,
        "elasticity",
        full_only=True,
    ),
    Section(
        "planes",
        "The data plane and the control plane",
        (
            "The nodes count the requests that they answer, under the loads and the CPU cap of the first section. The "
            "data plane is the ranges. The control plane is the placement driver, which issues timestamps in batches, "
            "receives heartbeats and looks up routes.",
            "On six nodes, the placement driver then loses its leader, and later its quorum, while all replicas of the "
            "data keep running. One client repeats each kind of operation, and each mark in the plot is a success.",
        ),
        {
            "operation": "row",
            "nodes": "nodes",
            "data_per_second": "requests per second: ranges",
            "timestamps_per_second": "timestamps",
            "control_per_second": "heartbeats and routes",
            "probe": "operation",
            "leader_pause_seconds": "longest pause, s: leader lost",
            "quorum_pause_seconds": "quorum lost",
            "failed": "failed",
        },
        180.0,
        _run_planes,
        "planes",
        full_only=True,
    ),
    Section(
        "simulated",
        "Simulated: 16 to 1,024 nodes",
        (
            "These figures are simulated, not measured. The real node code runs in the simulator, with one core, one "
            "range and one client with 32 puts in flight per node. A step of a node lasts as long as its frames and "
            "bytes cost. The costs are calibrated on three real nodes, in the first row of the table.",
            "Every batch of puts needs a timestamp from the placement driver's leader. The last row gives the size at "
            "which those requests would fill its core, if each node asked as often as in the smallest cluster. Above "
            "128 nodes, relays combine the requests. From that size on, the leader's node starts without ranges, as "
            "balancing by load would leave it after some seconds. "
            "The model ignores network bandwidth, garbage collection and the scheduler's CPU time.",
        ),
        {
            "operation": "row",
            "nodes": "nodes",
            "cpu_us_per_put": "real CPU µs per put",
            "cpu_us_per_timestamp_request": "real CPU µs per timestamp request",
            "per_second_per_node": "puts per second per node",
            "frames_per_put": "frames per put",
            "cpu_us_per_request_all": "CPU µs per put",
            "timestamp_requests_per_second": "timestamp requests per second",
            "cores_of_placement_driver": "placement driver: cores",
            "cores_of_placement_node": "its node: cores",
            "placement_driver_share": "its share of all work",
            "limit_nodes": "nodes at the limit",
        },
        180.0,
        _run_simulated,
        "simulated",
        full_only=True,
    ),
    Section(
        "scale",
        "The cost of a request by cluster size, without a CPU cap",
        (
            "Clusters of 1, 3, 5, 7 and 9 node processes have two ranges per node. Every range has three "
            "replicas (one in the single-node cluster), and the leaders are spread over all nodes. The load "
            "is single-key puts of 100 bytes. Each node adds 16 connections with 16 requests in flight on "
            "each, so the load per node is constant.",
            "All nodes and the load generator share the cores of one machine, so throughput cannot grow "
            "with the cluster here: nine nodes have as many cores as one. The main metric is therefore "
            "requests per CPU second of all nodes together, which shows whether a request costs more in a "
            "larger cluster. With a core or machine per node, throughput would follow this metric. The "
            "single node is not comparable with the other sizes, because it writes each put once instead of "
            "three times.",
        ),
        {
            "ratio": "ratio",
            "nodes": "nodes",
            "per_cpu_second": "requests per CPU second of the nodes",
            "per_second": "per second, median",
            **LATENCY_COLUMNS,
            "cpu_us_per_request": "CPU µs per request, by node",
            "cores_of_nodes": "cores: nodes",
            "cores_of_load": "cores: load",
            "cores_of_others": "cores: others",
            "leaders_per_node": "leaders per node",
            "limit": "bottleneck",
        },
        60.0,
        _run_scale,
        "scale",
        full_only=True,
    ),
)
