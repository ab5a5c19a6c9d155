"""Fits a cost model to real nodes, runs it on large simulated clusters, and reports the work per node.

A timestamp request is one small frame in and one out, so half of its real cost is the cost of a frame. The cost of a
larger frame's further bytes is then chosen so that a put costs as much on three simulated nodes as on three real ones.
"""

from collections.abc import Generator
from dataclasses import dataclass
from functools import partial
from statistics import median
from typing import Any

import click

from argosy.bench.command.options import (
    SECONDS_TYPE,
    json_option,
    parse_cluster_sizes,
    seed_option,
)
from argosy.bench.command.output import plot_option, run_and_print
from argosy.bench.command.section import (
    RowBatches,
    Section,
    single_row_batches,
)
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.simulated import calibration
from argosy.bench.scenarios.simulated.calibration import RealCosts
from argosy.bench.scenarios.simulated.cluster import CostModel, MeteredCluster, Window
from argosy.node.base.clock import Clock
from argosy.node.drivers.gc_tuning import GcTuner

FIT_ROUNDS = 3  # Costs change the batch sizes, and so the counts from which the costs are derived.
WARMUP_ROUNDS, MEASURED_ROUNDS = 4, 8  # In a round, every loop finishes one put on average.
PUTS_MIN = 4_000
SIMULATED_NODES_MAX = 1024


@dataclass(frozen=True, slots=True)
class SimulatedParams:
    """Parameters of the simulation. `inflight` is per node, and `seconds` is the length of a calibration run.

    From `apart_from` nodes on, the node of the timestamp oracle holds no ranges.
    """

    sizes: tuple[int, ...] = (16, 64, 256)
    inflight: int = 32
    apart_from: int = 128
    seconds: float = 2.0
    seed: int = 1


def run(params: SimulatedParams, progress: ProgressFn) -> Generator[ResultRow]:
    """Yield the calibration, a row for each size, and the size at which timestamps become the limit."""
    real = calibration.measure_costs(params.inflight, params.seconds, params.seed, progress)
    gc_tuner = GcTuner(Clock())
    gc_tuner.install()
    try:
        costs = fit_costs(real, params)
        yield {
            "peer": "argosy",
            "operation": "calibration",
            "shape": {"nodes": calibration.NODES, "inflight": params.inflight},
            "simulated": False,
            "cpu_us_per_put": round(real.put_us, 1),
            "cpu_us_per_timestamp_request": round(real.timestamp_us, 1),
            "cpu_us_per_frame": round(costs.frame_us, 1),
            "cpu_us_per_kib": round(costs.byte_us * 1024, 1),
        }
        rows = []
        for size in params.sizes:
            rows.append(simulate(size, costs, params, progress))
            yield rows[-1]
        yield limit_row(min(rows, key=lambda row: row["shape"]["nodes"]), real)
    finally:
        gc_tuner.uninstall()


def fit_costs(real: RealCosts, params: SimulatedParams) -> CostModel:
    """Return the model with which three simulated nodes have the real cost per put."""
    cluster = MeteredCluster(calibration.NODES, params.seed, lambda _: None)
    cluster.start(params.inflight)
    costs = CostModel(real.timestamp_us / 2, 0.0)
    for _ in range(FIT_ROUNDS):
        window = cluster.measure(costs, PUTS_MIN)
        remaining_us = real.put_us * window.puts - costs.frame_us * window.total("frames")
        costs = CostModel(costs.frame_us, max(0.0, remaining_us / window.total("further_bytes")))
    return costs


def simulate(size: int, costs: CostModel, params: SimulatedParams, progress: ProgressFn) -> ResultRow:
    """Return the row of one cluster size."""
    apart = size >= params.apart_from
    cluster = MeteredCluster(size, params.seed, lambda text: progress(f"{size} simulated nodes: {text}"), apart)
    cluster.start(params.inflight)
    loops = size * params.inflight
    cluster.measure(costs, max(PUTS_MIN, WARMUP_ROUNDS * loops))
    window = cluster.measure(costs, max(PUTS_MIN, MEASURED_ROUNDS * loops))
    shape = {"nodes": size, "inflight": params.inflight} | ({"oracle_apart": True} if apart else {})
    return {"peer": "argosy", "operation": "simulated-put", "shape": shape, "simulated": True} | _figures(window, costs)


def _figures(window: Window, costs: CostModel) -> ResultRow:
    node_us = [each["frames"] * costs.frame_us + each["further_bytes"] * costs.byte_us for each in window.work]
    placement_us = 2 * costs.frame_us * (window.total("timestamp_frames") + window.total("other_placement_frames"))
    leader_us = max(zip((each["timestamp_frames"] for each in window.work), node_us, strict=True))[1]
    window_us, size = window.seconds * 1e6, len(window.work)
    return {
        "per_second": round(window.puts / window.seconds),
        "per_second_per_node": round(window.puts / window.seconds / size),
        "frames_per_put": round(window.total("frames") / window.puts, 2),
        "bytes_per_put": round(window.total("bytes") / window.puts),
        "cpu_us_per_request_all": round(sum(node_us) / window.puts, 1),
        "cores_of_median_node": round(median(node_us) / window_us, 2),
        "timestamp_requests_per_second": round(window.total("timestamp_frames") / window.seconds),
        "cores_of_placement_driver": round(placement_us / window_us, 2),
        "cores_of_placement_node": round(leader_us / window_us, 2),
        "placement_driver_share": round(placement_us / sum(node_us), 3),
    }


def limit_row(smallest: ResultRow, real: RealCosts) -> ResultRow:
    """Return the size at which nodes that ask as often as those of `smallest` would fill the leader's core."""
    per_node = smallest["timestamp_requests_per_second"] / (smallest["shape"]["nodes"] - 1)  # The leader sends none.
    capacity = 1e6 / max(1.0, real.timestamp_us)
    return {
        "peer": "argosy",
        "operation": "simulated-timestamp-limit",
        "shape": {"inflight": smallest["shape"]["inflight"]},
        "simulated": True,
        "timestamp_requests_per_second": round(capacity),
        "timestamp_requests_per_node": round(per_node),
        "limit_nodes": round(capacity / max(1.0, per_node)),
    }


@click.command("simulated-scale", short_help="Count the work per node in large simulated clusters.")
@click.option(
    "--nodes",
    "sizes",
    default="16,64,256",
    callback=partial(parse_cluster_sizes, least=3, most=SIMULATED_NODES_MAX),
    help="Simulate these cluster sizes.",
)
@click.option("--inflight", default=32, type=click.IntRange(1, 256), help="Keep this many puts in flight per node.")
@click.option(
    "--apart-from",
    default=128,
    type=click.IntRange(4),
    help="From this size on, start with no ranges on the timestamp oracle's node, as balancing by load would leave it.",
)
@click.option("--seconds", default=2.0, type=SECONDS_TYPE, help="Make each real calibration run this long.")
@seed_option
@plot_option("simulated")
@json_option
def simulated_scale_command(as_json: bool, **options: Any) -> None:
    """Run the real node code in the simulator under a load of puts, and count the work of each node.

    Each simulated node has one core, and is charged for its frames and bytes. The costs come from two short runs on
    real nodes. The output gives the share of the placement driver, and the cluster size at which timestamp requests
    would fill its leader's core. All figures but the calibration are simulated, not measured.
    """
    run_and_print(as_json, partial(run, SimulatedParams(**options)))


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    params = SimulatedParams(sizes=(16, 64, 256, 1024), seed=seed)
    yield from single_row_batches(run(params, progress))


SECTION = Section(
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
    _run_section,
    "simulated",
    full_only=True,
)
