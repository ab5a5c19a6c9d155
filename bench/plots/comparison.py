"""Bar charts that compare systems or workloads."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from argosy.bench.plots.style import (
    DARK,
    LIGHT,
    MIDDLE,
    add_legend,
    draw_bars,
    new_figure,
    set_labels,
    use_plain_tick_labels,
)
from argosy.bench.results.console import format_ranges
from argosy.bench.results.statistics import ResultRow

EMBEDDED_LABELS = {
    "embedded-get": "point gets", "embedded-put": "durable puts", "embedded-get-after-load": "gets after a load",
    "embedded-select": "SELECT by key",
}  # fmt: skip


def _series_by_system(rows: Sequence[ResultRow]) -> tuple[list[str], dict[str, list[ResultRow | None]]]:
    """Return the group labels and each system's row per group. Every Argosy row starts a new group."""
    groups: list[list[ResultRow]] = []
    for row in rows:
        if row.get("peer") == "argosy":
            groups.append([])
        if "peer" in row:
            groups[-1].append(row)
    peers = list(dict.fromkeys(row["peer"] for group in groups for row in group))
    series: dict[str, list[ResultRow | None]] = {
        peer: [next((row for row in group if row["peer"] == peer), None) for group in groups] for peer in peers
    }
    return [_group_name(group) for group in groups], series


def _group_name(group: Sequence[ResultRow]) -> str:
    shape = group[0]["shape"]
    if shape.get("best"):
        return f"{group[0]['operation']}, best concurrency, {format_ranges(shape['ranges'])}"
    if "inflight" in shape:
        return (
            f"{group[0]['operation']}, {shape['connections']} × {shape['inflight']}, {format_ranges(shape['ranges'])}"
        )
    return "\n".join(f"{row['peer']}: {row['operation']}" for row in group)


def plot_comparison(rows: Sequence[ResultRow]) -> Figure:
    """Plot the throughput, CPU cost and latency of Argosy and a baseline."""
    figure, (left, middle, right) = new_figure(3, width_ratios=(1, 1, 1))
    groups, series = _series_by_system(rows)
    labels = [each.replace(", ", "\n") for each in groups]
    draw_bars(left, labels, series, "per_second")
    set_labels(left, "Requests per second\n(higher is better)")
    draw_bars(middle, labels, series, "cpu_us_per_request_all")
    set_labels(middle, "CPU µs per request, all servers\n(lower is better)")
    draw_bars(right, labels, series, "p50_us", 1_000)
    set_labels(right, "Median latency, ms\n(lower is better)")
    add_legend(figure, left)
    return figure


def plot_embedded(rows: Sequence[ResultRow]) -> Figure:
    """Plot the operations per second of each store on a logarithmic axis."""
    figure, (axes,) = new_figure(1, 3.6)
    groups, series = _series_by_system(rows)
    axes.set_yscale("log")
    names = [row["operation"] for row in rows if row.get("peer") == "argosy"]
    draw_bars(axes, [EMBEDDED_LABELS.get(each, each) for each in names], series, "per_second")
    set_labels(axes, "Operations per second, one thread, log scale (higher is better)")
    axes.set_ylim(bottom=min(row["per_second_min"] for row in rows if "peer" in row) / 3)
    use_plain_tick_labels(axes)
    add_legend(figure, axes)
    assert len(groups) == len(names), "each operation must have one group of bars"
    return figure


def plot_ycsb(rows: Sequence[ResultRow]) -> Figure:
    """Plot the throughput of each YCSB workload and the latencies of its operations."""
    figure, (left, right) = new_figure(2, 4.4, width_ratios=(1, 1.35))
    names = [row["operation"].removeprefix("ycsb-") for row in rows]
    draw_bars(left, names, {"argosy": list(rows)}, "per_second")
    set_labels(left, "Operations per second (higher is better)\nE: scans of 50 records on average", "workload")
    ticks: list[tuple[float, str]] = []
    x = 0.0
    for name, row in zip(names, rows, strict=True):
        for operation, latencies in row["by_operation"].items():
            low, high = latencies["p50_us"] / 1000, latencies["p99_us"] / 1000
            right.plot([x, x], [low, high], color=LIGHT, linewidth=5, solid_capstyle="round", zorder=1)
            right.scatter([x], [low], s=36, color=MIDDLE, zorder=3, label="p50" if not ticks else None)
            right.scatter([x], [high], s=36, color=DARK, zorder=3, label="p99" if not ticks else None)
            ticks.append((x, f"{name}\n{operation}"))
            x += 1.0
        x += 0.6
    right.set_yscale("log")
    right.set_xticks([position for position, _ in ticks], [text for _, text in ticks])
    use_plain_tick_labels(right)
    add_legend(figure, right)
    set_labels(right, "Latency, ms, log scale (lower is better)\n", "workload and operation")
    right.tick_params(axis="x", labelsize=8)
    return figure
