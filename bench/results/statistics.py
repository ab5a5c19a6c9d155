"""Runs put together: one row for each peer and operation, and the ratio of two peers.

Owns the fields: medians over runs, and under `runs` each run's own; latencies in microseconds; CPU microseconds per
request of each server with its children, and in all. Two rows are of the same thing if `identity` says so.
Read next: bench/results/console.py.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from statistics import median
from typing import Any

ResultRow = dict[str, Any]
SMALL_RATIO = 0.1  # of a ratio: below, a hundredth is too coarse
COMPARED_METRICS = ("per_second", "p50_us", "p99_us", "cpu_us_per_request_all")  # of each run, and between peers


@dataclass(frozen=True, slots=True)
class RunResult:
    """One measured run. `latencies` are ascending, in microseconds; `cpu` is per request, for each server.

    `generator_share` is how much of one core the load generator itself used, and `others` how many cores were busy with
    neither it nor the servers; 0 if not known.
    """

    requests: int
    seconds: float
    latencies: Sequence[float]
    cpu_per_server: Sequence[float]
    generator_share: float = 0.0
    other_cores: float = 0.0
    by_operation: Mapping[str, Sequence[float]] = field(default_factory=dict)  # the latencies, apart

    @property
    def server_cores(self) -> float:
        """How many cores the servers used."""
        return self.cpu_total * self.per_second / 1e6

    @property
    def per_second(self) -> float:
        """Throughput."""
        return self.requests / self.seconds

    @property
    def cpu_total(self) -> float:
        """CPU microseconds per request of all servers."""
        return sum(self.cpu_per_server)

    def percentile(self, fraction: float) -> float:
        """The latency below which this part (0 to 1) of the requests stayed."""
        return percentile(self.latencies, fraction)


def percentile(sorted_values: Sequence[float], fraction: float) -> float:
    """The value below which this part (0 to 1) of the values lies."""
    return sorted_values[min(len(sorted_values) - 1, int(len(sorted_values) * fraction))]


def summary_row(
    peer: str, operation: str, shape: Mapping[str, Any], runs: Sequence[RunResult], **extra: Any
) -> ResultRow:
    """The fields of several runs of one operation. `shape` is what was asked for, `more` what else was seen."""
    per_run: dict[str, list[float]] = {
        "per_second": [round(run.per_second) for run in runs],
        "p50_us": [round(run.percentile(0.50)) for run in runs],
        "p99_us": [round(run.percentile(0.99)) for run in runs],
        "cpu_us_per_request_all": [round(run.cpu_total, 1) for run in runs],
    }
    row: ResultRow = {
        "peer": peer,
        "operation": operation,
        "shape": dict(shape),
        "per_second": round(median(per_run["per_second"])),
        "per_second_min": min(per_run["per_second"]),
        "per_second_max": max(per_run["per_second"]),
        "p50_us": round(median(per_run["p50_us"])),
        "p99_us": round(median(per_run["p99_us"])),
        "cpu_us_per_request": [
            round(median(each), 1) for each in zip(*(run.cpu_per_server for run in runs), strict=True)
        ],
        "cpu_us_per_request_all": round(median(per_run["cpu_us_per_request_all"]), 1),
    }
    if any(run.generator_share for run in runs):
        row["generator_cpu_share"] = round(median(run.generator_share for run in runs), 2)
        row["cores_of_others"] = round(median(run.other_cores for run in runs), 2)
    by_operation = _latencies_by_operation(runs)
    return row | ({"by_operation": by_operation} if by_operation else {}) | extra | {"runs": per_run}


def _latencies_by_operation(runs: Sequence[RunResult]) -> ResultRow:
    """Count and latencies of each operation of a mix, over all runs."""
    found = {}
    for name in sorted({name for run in runs for name in run.by_operation}):
        sorted_values = sorted(each for run in runs for each in run.by_operation.get(name, ()))
        median_us, p99_us = (round(percentile(sorted_values, part)) for part in (0.50, 0.99))
        found[name] = {"count": len(sorted_values), "p50_us": median_us, "p99_us": p99_us}
    return found


def ratio_row(ours: ResultRow, theirs: ResultRow) -> ResultRow:
    """Ours over theirs: throughput above 1 is faster; CPU and latency below 1 are cheaper.

    Runs that were taken in turns are divided pair by pair, so that the machine's moods meet both; the row has their
    medians, and of the throughput the least and the largest.
    """
    pairs = {
        name: [
            round(mine / other, 3)
            for mine, other in zip(ours["runs"][name], theirs["runs"][name], strict=True)
            if other
        ]
        for name in COMPARED_METRICS
        if name in ours["runs"] and name in theirs["runs"]
    }
    pairs = {name: values for name, values in pairs.items() if values}
    row = {"ratio": f"{ours['peer']}/{theirs['peer']}", "operation": ours["operation"], "shape": ours["shape"]}
    row |= {name: _round_ratio(median(values)) for name, values in pairs.items()}
    row |= {"per_second_min": min(pairs["per_second"]), "per_second_max": max(pairs["per_second"])}
    return row | {"runs": pairs}


def _round_ratio(ratio: float) -> float:
    """Two digits that matter, or two behind the point."""
    return round(ratio, 2 if ratio >= SMALL_RATIO else 3)


def row_key(row: ResultRow) -> str:
    """What a row is of, in one line: the peer or ratio, the operation, and the shape."""
    shape = " ".join(f"{name}={value}" for name, value in row.get("shape", {}).items())
    return " ".join(part for part in (row.get("peer") or row.get("ratio", ""), row.get("operation", ""), shape) if part)
