"""`bench overload`: goodput under an open-loop load at multiples of what the cluster sustains.

Each round first measures the sustainable rate. That is the better of a closed loop and an open loop at twice its rate,
which builds larger batches. The round then offers each multiple of the sustainable rate. A ratio compares a level with
the best goodput of the same round, so it depends little on the speed of the machine.
"""

from contextlib import closing
from dataclasses import dataclass
from statistics import median

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.wire.load_generator import LoadGenerator, OpenLoopResult
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, percentile
from argosy.bench.scenarios import kv
from argosy.ranges.placement.protocol.messages import GetTimestamps

MULTIPLES = (1, 2, 10)
CONNECTIONS = 8
IN_FLIGHT = 192  # Per connection of the closed loop. The total is just below a node's admission limit.
DEADLINE_SECONDS = 1.0  # A later success does not count as goodput.


@dataclass(frozen=True, slots=True)
class OverloadRound:
    """The sustainable rate per second, and the outcome at each multiple of it."""

    sustainable: float
    results: dict[int, OpenLoopResult]


def run(nodes: int, operation: str, seconds: float, runs: int, progress: ProgressFn) -> list[ResultRow]:
    """Return one row for each multiple of the sustainable load."""
    params = kv.KvParams(nodes, CONNECTIONS, IN_FLIGHT, 1, operation, seconds, runs)
    rounds = []
    with ProcessCluster() as cluster:
        progress(f"starting {nodes} nodes")
        kv.start_cluster(cluster, params)
        with kv.closed_loop(cluster, params) as measure:
            measure(kv.WARMUP_SECONDS)
            for number in range(1, runs + 1):
                progress(f"overload: round {number} of {runs}, measuring the sustainable load")
                closed_loop_rate = measure(seconds).per_second
                sustainable = max(
                    closed_loop_rate, len(_offer_load(cluster, params, 2 * closed_loop_rate).latencies) / seconds
                )
                results = {}
                for multiple in MULTIPLES:
                    progress(f"overload: round {number} of {runs}, {multiple} times {sustainable:,.0f} requests/s")
                    results[multiple] = _offer_load(cluster, params, multiple * sustainable)
                rounds.append(OverloadRound(sustainable, results))
    return [summarize(params, multiple, rounds) for multiple in MULTIPLES]


def _offer_load(cluster: ProcessCluster, params: kv.KvParams, rate: float) -> OpenLoopResult:
    routes, created_ts = kv.lookup_routes(cluster, 1) * CONNECTIONS, cluster.request(GetTimestamps(1)).first
    with closing(LoadGenerator(routes, kv.KEYS_PER_RANGE, params.operation, created_ts)) as generator:
        return generator.run_open(rate, params.seconds, DEADLINE_SECONDS)


def summarize(params: kv.KvParams, multiple: int, rounds: list[OverloadRound]) -> ResultRow:
    """Return the row of one multiple: medians over the rounds, and each round's goodput under `runs`."""
    seconds, results = params.seconds, [each.results[multiple] for each in rounds]
    goodputs = [len(each.latencies) / seconds for each in results]
    peaks = [max(each.sustainable, *(len(one.latencies) / seconds for one in each.results.values())) for each in rounds]
    latencies = sorted(latency for each in results for latency in each.latencies)
    return {
        "peer": "argosy",
        "operation": f"overload {params.operation}",
        "shape": {"nodes": params.nodes, "multiple": multiple},
        "sustainable_per_second": round(median(each.sustainable for each in rounds)),
        "offered_per_second": round(median(each.offered for each in results) / seconds),
        "per_second": round(median(goodputs)),
        "share_of_peak": round(median(goodput / peak for goodput, peak in zip(goodputs, peaks, strict=True)), 2),
        "p99_us": round(percentile(latencies, 0.99) * 1e6) if latencies else None,
        "runs": {"per_second": [round(each) for each in goodputs]},
    }
