"""`bench overload`: goodput under an open-loop load at multiples of what the cluster sustains.

Each round first measures the sustainable rate. That is the better of a closed loop and an open loop at twice its rate,
which builds larger batches. The round then offers each multiple of the sustainable rate. A ratio compares a level with
the best goodput of the same round, so it depends little on the speed of the machine.
"""

from dataclasses import dataclass
from statistics import median

from bench import kv
from bench.cluster import Cluster
from bench.figures import Row, percentile
from bench.open_loop import OpenLoop, Outcome
from bench.report import Tell
from ranges.placement.messages import Ticks

MULTIPLES = (1, 2, 10)
CONNECTIONS = 8
IN_FLIGHT = 192  # per connection of the closed loop; the total is just below what a node admits
DEADLINE_SECONDS = 1.0  # A later success does not count as goodput.


@dataclass(frozen=True, slots=True)
class Round:
    """The sustainable rate per second, and the outcome at each multiple of it."""

    sustainable: float
    outcomes: dict[int, Outcome]


def run(nodes: int, operation: str, seconds: float, runs: int, tell: Tell) -> list[Row]:
    """Return one row for each multiple of the sustainable load."""
    shape = kv.Shape(nodes, CONNECTIONS, IN_FLIGHT, 1, operation, seconds, runs)
    rounds = []
    with Cluster() as cluster:
        tell(f"{nodes} nodes start")
        kv.start(cluster, shape)
        with kv.Generator(cluster, shape) as closed_loop:
            closed_loop.run(kv.WARM_SECONDS)
            for number in range(1, runs + 1):
                tell(f"overload: round {number} of {runs}, the sustainable load")
                closed = kv.measure(cluster, closed_loop, seconds).per_second
                sustainable = max(closed, len(_offer(cluster, shape, 2 * closed).latencies) / seconds)
                outcomes = {}
                for multiple in MULTIPLES:
                    tell(f"overload: round {number} of {runs}, {multiple} times {sustainable:,.0f} requests a second")
                    outcomes[multiple] = _offer(cluster, shape, multiple * sustainable)
                rounds.append(Round(sustainable, outcomes))
    return [summarize(shape, multiple, rounds) for multiple in MULTIPLES]


def _offer(cluster: Cluster, shape: kv.Shape, rate: float) -> Outcome:
    routes, born = kv.routes(cluster, 1) * CONNECTIONS, cluster.order(Ticks(1)).first
    return OpenLoop(routes, kv.KEYS_PER_RANGE, shape.operation, born, rate).run(shape.seconds, DEADLINE_SECONDS)


def summarize(shape: kv.Shape, multiple: int, rounds: list[Round]) -> Row:
    """Return the row of one multiple: medians over the rounds, and each round's goodput under `runs`."""
    seconds, outcomes = shape.seconds, [each.outcomes[multiple] for each in rounds]
    goodputs = [len(each.latencies) / seconds for each in outcomes]
    peaks = [
        max(each.sustainable, *(len(one.latencies) / seconds for one in each.outcomes.values())) for each in rounds
    ]
    latencies = sorted(latency for each in outcomes for latency in each.latencies)
    return {
        "peer": "argosy",
        "operation": f"overload {shape.operation}",
        "shape": {"nodes": shape.nodes, "multiple": multiple},
        "sustainable_per_second": round(median(each.sustainable for each in rounds)),
        "offered_per_second": round(median(each.offered for each in outcomes) / seconds),
        "per_second": round(median(goodputs)),
        "share_of_peak": round(median(goodput / peak for goodput, peak in zip(goodputs, peaks, strict=True)), 2),
        "p99_us": round(percentile(latencies, 0.99) * 1e6) if latencies else None,
        "runs": {"per_second": [round(each) for each in goodputs]},
    }
