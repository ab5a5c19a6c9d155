"""`argosy bench compare`: finds the changes between two result files that exceed noise.

Rows with the same `row_key` are compared, and the runs of several such rows in one file are pooled. A metric is judged
if both files have at least `RUNS_MIN` runs of it. It has changed if the ranges of the old and new runs do not overlap
and the medians differ by at least `RELATIVE_CHANGE_MIN` of the old median.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, row_key

RUNS_MIN = 3
RELATIVE_CHANGE_MIN = 0.05
# For all other metrics, lower is better.
HIGHER_IS_BETTER = ("per_second", "per_cpu_second", "simulated_per_cpu_second")
RunsByMetric = dict[tuple[str, str], list[float]]  # Keyed by (row key, metric).


@dataclass(frozen=True, slots=True)
class MetricChange:
    """The runs of one metric (`figure`) of one row (`what`) in both files. The field names are JSON keys."""

    what: str
    figure: str
    old: list[float]
    new: list[float]

    @property
    def relative_change(self) -> float:
        """The increase of the median, as a fraction of the old median."""
        before = median(self.old)
        return (median(self.new) - before) / before if before else 0.0

    @property
    def verdict(self) -> str:
        """One of "better", "worse", "same", or "few" if there are too few runs to judge."""
        if min(len(self.old), len(self.new)) < RUNS_MIN:
            return "few"
        overlap = min(self.new) <= max(self.old) and min(self.old) <= max(self.new)
        if overlap or abs(self.relative_change) < RELATIVE_CHANGE_MIN:
            return "same"
        return "better" if (self.relative_change > 0) == (self.figure in HIGHER_IS_BETTER) else "worse"


def read_results(path: Path) -> list[ResultRow]:
    """Read the rows of a JSON or JSON Lines file. Raises BenchFailed if it is malformed."""
    try:
        text = path.read_text(encoding="utf-8")
        try:
            document = json.loads(text)
            rows = document if isinstance(document, list) else [document]
        except json.JSONDecodeError:
            rows = [json.loads(line) for line in text.splitlines() if line.strip()]
    except ValueError as error:
        raise BenchFailed(f"{path} is neither JSON nor JSON Lines: {error}") from error
    if not all(isinstance(row, dict) for row in rows):
        raise BenchFailed(f"{path} is not a result file: every row must be a JSON object")
    return rows


def collect_runs(rows: Iterable[ResultRow]) -> RunsByMetric:
    """Return the values of all runs, by row key and metric."""
    runs: RunsByMetric = {}
    for row in rows:
        for metric, values in row.get("runs", {}).items():
            runs.setdefault((row_key(row), metric), []).extend(values)
    return runs


def compare_results(old: Iterable[ResultRow], new: Iterable[ResultRow]) -> tuple[list[MetricChange], list[str]]:
    """Return the metrics that both files have, and a message for each row key that only one file has."""
    before, after = collect_runs(old), collect_runs(new)
    changes = [MetricChange(*key, before[key], after[key]) for key in before if key in after]
    old_keys, new_keys = ({name for name, _ in runs} for runs in (before, after))
    unmatched = [f"only in the old file: {name}" for name in sorted(old_keys - new_keys)]
    return changes, unmatched + [f"only in the new file: {name}" for name in sorted(new_keys - old_keys)]


def machine_mismatch_warning(old: Iterable[ResultRow], new: Iterable[ResultRow]) -> str:
    """Return a warning if the files come from different machines, or "" if they match or one names no machine."""
    first, second = (
        {json.dumps(row["about"]["machine"], sort_keys=True) for row in rows if "about" in row} for rows in (old, new)
    )
    return (
        "warning: the results come from different machines and may not be comparable"
        if first and second and first != second
        else ""
    )
