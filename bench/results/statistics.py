"""Summarizes runs into one row per system and operation, and computes the ratios between two systems.

A row holds the medians over its runs, and each run's values under `runs`. Latencies are in microseconds. CPU time is in
microseconds per request, both for each server (including its child processes) and in total.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from statistics import median
from typing import Any

ResultRow = dict[str, Any]
BASE_NODES = 3  # Sizes are compared with the smallest cluster that replicates.
SMALL_RATIO = 0.1  # Smaller ratios need a third decimal place.
SMALL_RATE = 100  # Smaller rates keep two decimal places.
# These metrics are recorded per run and compared between systems.
COMPARED_METRICS = ("per_second", "p50_us", "p99_us", "cpu_us_per_request_all")


@dataclass(frozen=True, slots=True)
class RunResult:
    """One measured run. `latencies` are sorted, and `cpu_per_server` is per request; both are in microseconds.

    `generator_share` is the fraction of a core that the load generator used. `other_cores` is the number of cores that
    other programs used. Both are 0 if unknown.
    """

    requests: int
    seconds: float
    latencies: Sequence[float]
    cpu_per_server: Sequence[float]
    generator_share: float = 0.0
    other_cores: float = 0.0
    by_operation: Mapping[str, Sequence[float]] = field(default_factory=dict)  # The latencies of each operation.

    @property
    def server_cores(self) -> float:
        """The average number of cores that the servers used."""
        return self.cpu_total * self.per_second / 1e6

    @property
    def per_second(self) -> float:
        """The throughput in requests per second."""
        return self.requests / self.seconds

    @property
    def cpu_total(self) -> float:
        """The CPU microseconds per request, summed over all servers."""
        return sum(self.cpu_per_server)

    def percentile(self, fraction: float) -> float:
        """Return the latency at the given quantile (0 to 1)."""
        return percentile(self.latencies, fraction)


def percentile(sorted_values: Sequence[float], fraction: float) -> float:
    """Return the value at the given quantile (0 to 1)."""
    return sorted_values[min(len(sorted_values) - 1, int(len(sorted_values) * fraction))]


def round_rate(rate: float) -> float:
    """Round a rate per second to a whole number, unless it is small."""
    return round(rate) if rate >= SMALL_RATE else round(rate, 2)


def summary_row(
    peer: str, operation: str, shape: Mapping[str, Any], runs: Sequence[RunResult], **extra: Any
) -> ResultRow:
    """Summarize several runs of one operation. `shape` holds the parameters, and `extra` any further results."""
    per_run: dict[str, list[float]] = {
        "per_second": [round_rate(run.per_second) for run in runs],
        "p50_us": [round(run.percentile(0.50)) for run in runs],
        "p99_us": [round(run.percentile(0.99)) for run in runs],
        "cpu_us_per_request_all": [round(run.cpu_total, 1) for run in runs],
    }
    row: ResultRow = {
        "peer": peer,
        "operation": operation,
        "shape": dict(shape),
        "per_second": round_rate(median(per_run["per_second"])),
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


def shape_of(params: Any, *ignored: str) -> dict[str, Any]:
    """Return the fields of a dataclass that must match for two rows to be comparable."""
    return {name: value for name, value in asdict(params).items() if name not in ("seconds", "runs", "seed", *ignored)}


def outage_row(operation: str, shape: Mapping[str, int], durations: Sequence[float]) -> ResultRow:
    """Summarize the seconds that an outage lasted in several trials."""
    return {
        "peer": "argosy",
        "operation": operation,
        "shape": dict(shape),
        "trials": len(durations),
        "seconds_median": round(median(durations), 2),
        "seconds_min": round(min(durations), 2),
        "seconds_max": round(max(durations), 2),
        "runs": {"seconds": [round(each, 3) for each in durations]},
    }


def _latencies_by_operation(runs: Sequence[RunResult]) -> ResultRow:
    """Return the count and latencies of each operation of a mixed workload, over all runs."""
    summaries = {}
    for name in sorted({name for run in runs for name in run.by_operation}):
        sorted_values = sorted(each for run in runs for each in run.by_operation.get(name, ()))
        median_us, p99_us = (round(percentile(sorted_values, fraction)) for fraction in (0.50, 0.99))
        summaries[name] = {"count": len(sorted_values), "p50_us": median_us, "p99_us": p99_us}
    return summaries


def ratio_row(ours: ResultRow, theirs: ResultRow) -> ResultRow:
    """Return the row of ratios `ours` / `theirs`. Above 1 is better for throughput, and below 1 for CPU and latency.

    Alternating runs are divided pair by pair, so that changes in the machine's speed affect both sides alike. The row
    holds the median of each ratio, and the minimum and maximum of the throughput ratio.
    """
    pairs = {
        name: [
            round(our_value / their_value, 3)
            for our_value, their_value in zip(ours["runs"][name], theirs["runs"][name], strict=True)
            if their_value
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
    """Round to two decimal places, or three for a small ratio."""
    return round(ratio, 2 if ratio >= SMALL_RATIO else 3)


def row_key(row: ResultRow) -> str:
    """Return the string that identifies a row across files: its system or ratio, operation and parameters."""
    shape = " ".join(f"{name}={value}" for name, value in row.get("shape", {}).items())
    return " ".join(part for part in (row.get("peer") or row.get("ratio", ""), row.get("operation", ""), shape) if part)
