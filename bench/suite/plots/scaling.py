"""Plots by cluster size."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from argosy.bench.results.statistics import ResultRow
from argosy.bench.suite.plots.style import DARK, LIGHT, MIDDLE, new_figure, set_labels


def plot_scale(rows: Sequence[ResultRow]) -> Figure:
    """Plot requests per CPU second, core usage and latency by cluster size."""
    figure, (left, middle, right) = new_figure(3)
    size_rows = [row for row in rows if "nodes" in row["shape"]]
    sizes = [row["shape"]["nodes"] for row in size_rows]
    medians = [row["per_cpu_second"] for row in size_rows]
    runs = [row["runs"]["per_cpu_second"] for row in size_rows]
    errors = [
        [median - min(each) for median, each in zip(medians, runs, strict=True)],
        [max(each) - median for median, each in zip(medians, runs, strict=True)],
    ]
    left.errorbar(sizes, medians, errors, marker="o", color=MIDDLE, capsize=3, label="median, min and max")
    base = next((value for size, value in zip(sizes, medians, strict=True) if size == 3), None)
    if base is not None:
        left.axhline(0.8 * base, color=DARK, linestyle="--", linewidth=1, label="80% of three nodes")
    left.set_ylim(0, max(max(each) for each in runs) * 1.2)
    set_labels(left, "Requests per CPU second\nof the nodes (higher is better)", "nodes")
    left.legend(fontsize=8, frameon=False, loc="lower left")
    bottoms = [0.0] * len(size_rows)
    for name, text, colour in (
        ("cores_of_nodes", "nodes", MIDDLE),
        ("cores_of_load", "load generator", LIGHT),
        ("cores_of_others", "other programs", "#c9ced2"),
    ):
        values = [row[name] for row in size_rows]
        middle.bar(sizes, values, 1.2, bottom=bottoms, color=colour, label=text)
        bottoms = [bottom + value for bottom, value in zip(bottoms, values, strict=True)]
    cores = size_rows[0]["cores"]
    middle.axhline(cores, color="#222222", linewidth=1, linestyle=":")
    middle.set_ylim(0, cores * 1.45)
    set_labels(middle, f"Cores in use, of {cores}\n", "nodes")
    middle.legend(fontsize=8, frameon=False, loc="upper left", ncols=2)
    for metric, colour in (("p50_us", MIDDLE), ("p99_us", DARK)):
        values = [row[metric] / 1000 for row in size_rows]
        right.plot(sizes, values, marker="o", color=colour, label=metric[:3])
    right.set_ylim(0)
    set_labels(right, "Latency at saturation, ms\n(lower is better)", "nodes")
    right.legend(fontsize=8, frameon=False)
    for each in (left, middle, right):
        each.set_xticks(sizes)
    return figure
