"""The report's plots. Each `plot_*` function turns result rows into a figure.

A system has the same color in all plots, a bar shows a median, and a dot shows one run. No other module imports
matplotlib at run time.
"""

from collections.abc import Callable, Sequence
from io import BytesIO
from typing import Any

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from argosy.bench.results.statistics import ResultRow

COLOURS = {"argosy": "#1f5f8b", "etcd": "#d9822b", "sqlite3": "#7a8b99", "lmdb": "#4c9f70"}
LIGHT, MIDDLE, DARK = "#9dc3de", "#1f5f8b", "#c23b22"
EVENT_COLOURS = {"split": "#4c9f70", "move": "#d9822b", "kill": "#c23b22", "join": "#7a5195"}
DPI = 110
WIDTH, HEIGHT = 10.0, 4.0  # inches


def to_png(figure: Figure) -> bytes:
    """Render a figure as PNG."""
    out = BytesIO()
    figure.savefig(out, format="png")
    return out.getvalue()


def _new_figure(panels: int, height: float = HEIGHT, **subplot_options: Any) -> tuple[Figure, Sequence[Axes]]:
    figure = Figure(figsize=(WIDTH, height), dpi=DPI, layout="constrained")
    axes = figure.subplots(1, panels, squeeze=False, **subplot_options)[0]
    for each in axes:
        each.spines[["top", "right"]].set_visible(False)
        each.grid(axis="y", color="#e3e6e8", linewidth=0.8)
        each.set_axisbelow(True)
        each.tick_params(labelsize=9)
    return figure, axes


def _set_labels(axes: Axes, title: str, xlabel: str = "") -> None:
    axes.set_title(title, fontsize=10, loc="left")
    axes.set_xlabel(xlabel, fontsize=9)


def _add_legend(figure: Figure, axes: Axes) -> None:
    """Add a legend below the panels, where it hides no data."""
    handles, labels = axes.get_legend_handles_labels()
    figure.legend(handles, labels, loc="outside lower center", ncols=len(labels), fontsize=9, frameon=False)


def _use_plain_tick_labels(axes: Axes) -> None:
    """Label a logarithmic y-axis with plain numbers (1, 2, 5, 10) instead of powers."""
    axes.yaxis.set_major_formatter(lambda value, _: f"{value:,.10g}")
    axes.yaxis.set_minor_formatter(lambda value, _: f"{value:,.10g}" if f"{value:e}"[:4] in ("2.00", "5.00") else "")


def _format_number(value: float) -> str:
    if value >= 10_000:
        return f"{value / 1000:,.0f}k"
    return f"{value / 1000:.1f}k" if value >= 1_000 else f"{value:.3g}"


def _draw_bars(
    axes: Axes, groups: Sequence[str], series: dict[str, list[ResultRow | None]], metric: str, unit: float = 1.0
) -> None:
    """Draw one bar per series in each group, with a dot per run. Values are divided by `unit`."""
    width = 0.8 / len(series)
    for series_index, (name, rows) in enumerate(series.items()):
        for group_index, row in enumerate(rows):
            if row is None:
                continue
            x = group_index - 0.4 + width * (series_index + 0.5)
            median, runs = row[metric] / unit, [each / unit for each in row["runs"].get(metric, [row[metric]])]
            label = name if group_index == next(index for index, each in enumerate(rows) if each is not None) else None
            axes.bar(x, median, width * 0.92, color=COLOURS.get(name, MIDDLE), label=label)
            axes.scatter([x] * len(runs), runs, s=12, color="#222222", zorder=3)
            top = max(runs)
            axes.annotate(
                _format_number(median), (x, top), (0, 4), textcoords="offset points", ha="center", fontsize=8.5
            )
    axes.set_xticks(range(len(groups)), groups)
    axes.set_xlim(-0.6, len(groups) - 0.4)
    axes.margins(y=0.15)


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
    if "inflight" in shape:
        return f"{group[0]['operation']}, {shape['connections']} × {shape['inflight']}"
    return "\n".join(f"{row['peer']}: {row['operation']}" for row in group)


def plot_comparison(rows: Sequence[ResultRow]) -> Figure:
    """Plot the throughput, CPU cost and latency of Argosy and a baseline."""
    figure, (left, middle, right) = _new_figure(3, width_ratios=(1, 1, 1))
    groups, series = _series_by_system(rows)
    labels = [each.replace(", ", "\n") for each in groups]
    _draw_bars(left, labels, series, "per_second")
    _set_labels(left, "Requests per second\n(higher is better)")
    _draw_bars(middle, labels, series, "cpu_us_per_request_all")
    _set_labels(middle, "CPU µs per request, all servers\n(lower is better)")
    _draw_bars(right, labels, series, "p50_us", 1_000)
    _set_labels(right, "Median latency, ms\n(lower is better)")
    _add_legend(figure, left)
    return figure


EMBEDDED_LABELS = {"embedded-get": "point gets", "embedded-put": "durable puts", "sql-load": "load (rows)"}


def plot_embedded(rows: Sequence[ResultRow]) -> Figure:
    """Plot the operations per second of each store on a logarithmic axis."""
    figure, (axes,) = _new_figure(1, 3.6)
    groups, series = _series_by_system(rows)
    axes.set_yscale("log")
    names = [row["operation"] for row in rows if row.get("peer") == "argosy"]
    _draw_bars(axes, [EMBEDDED_LABELS.get(each, each.removeprefix("sql-")) for each in names], series, "per_second")
    _set_labels(axes, "Operations per second, one thread, log scale (higher is better)")
    axes.set_ylim(bottom=min(row["per_second_min"] for row in rows if "peer" in row) / 3)
    _use_plain_tick_labels(axes)
    _add_legend(figure, axes)
    assert len(groups) == len(names), "each operation must have one group of bars"
    return figure


def plot_ycsb(rows: Sequence[ResultRow]) -> Figure:
    """Plot the throughput of each YCSB workload and the latencies of its operations."""
    figure, (left, right) = _new_figure(2, 4.4, width_ratios=(1, 1.35))
    names = [row["operation"].removeprefix("ycsb-") for row in rows]
    _draw_bars(left, names, {"argosy": list(rows)}, "per_second")
    _set_labels(left, "Operations per second (higher is better)\nE: scans of 50 records on average", "workload")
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
    _use_plain_tick_labels(right)
    _add_legend(figure, right)
    _set_labels(right, "Latency, ms, log scale (lower is better)\n", "workload and operation")
    right.tick_params(axis="x", labelsize=8)
    return figure


def plot_scale(rows: Sequence[ResultRow]) -> Figure:
    """Plot requests per CPU second, core usage and latency by cluster size."""
    figure, (left, middle, right) = _new_figure(3)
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
    _set_labels(left, "Requests per CPU second\nof the nodes (higher is better)", "nodes")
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
    _set_labels(middle, f"Cores in use, of {cores}\n", "nodes")
    middle.legend(fontsize=8, frameon=False, loc="upper left", ncols=2)
    for metric, colour in (("p50_us", MIDDLE), ("p99_us", DARK)):
        values = [row[metric] / 1000 for row in size_rows]
        right.plot(sizes, values, marker="o", color=colour, label=metric[:3])
    right.set_ylim(0)
    _set_labels(right, "Latency at saturation, ms\n(lower is better)", "nodes")
    right.legend(fontsize=8, frameon=False)
    for each in (left, middle, right):
        each.set_xticks(sizes)
    return figure


def plot_events(rows: Sequence[ResultRow]) -> Figure:
    """Plot the latency per 100 ms interval, and mark the cluster events."""
    figure, (axes,) = _new_figure(1, 4.8)
    overall = next(row for row in rows if row["operation"] == "events")
    timeline = overall["timeline"]
    times = [each["at"] for each in timeline]
    for name, colour, width in (("max_us", "#b9c2c9", 1.0), ("p99_us", DARK, 1.2), ("p50_us", MIDDLE, 1.6)):
        values = [max(each[name], 1) / 1000 for each in timeline]
        axes.plot(times, values, color=colour, linewidth=width, label=name.removesuffix("_us"))
    axes.set_yscale("log")
    _use_plain_tick_labels(axes)
    top = max(each["max_us"] for each in timeline) / 1000
    axes.set_ylim(top=top * 6)
    for each in overall["events"]:
        if each["name"] not in EVENT_COLOURS:
            continue
        colour = EVENT_COLOURS[each["name"]]
        axes.axvspan(each["begin"], max(each["end"], each["begin"] + 0.05), color=colour, alpha=0.16, linewidth=0)
        axes.axvline(each["begin"], color=colour, linewidth=1.2)
        text = f"{each['name']}\n{each['end'] - each['begin']:.1f} s"
        axes.annotate(text, (each["begin"], top * 5.4), (3, 0), textcoords="offset points", va="top", fontsize=9)
    failed = [each["at"] for each in overall["failed"]]
    if failed:
        axes.plot(failed, [top * 1.2] * len(failed), "x", color=DARK, markersize=6, label="failed")
    axes.set_xlim(0, times[-1] + 0.1)
    _set_labels(axes, "Latency per 100 ms interval, ms, log scale", "seconds (shaded: event in progress)")
    _add_legend(figure, axes)
    return figure


PLOTS: dict[str, Callable[[Sequence[ResultRow]], Figure]] = {
    "beside": plot_comparison,
    "ycsb": plot_ycsb,
    "scale": plot_scale,
    "events": plot_events,
    "embedded": plot_embedded,
}
