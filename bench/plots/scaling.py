"""Plots by cluster size."""

from collections.abc import Sequence

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from argosy.bench.plots.labels import place_labels
from argosy.bench.plots.style import COLOURS, DARK, HEIGHT, MIDDLE, format_number, new_figure, set_labels
from argosy.bench.results.intervals import mean_margin
from argosy.bench.results.statistics import BASE_NODES, ResultRow

WORKLOAD_TITLES = {
    "put": "Puts per second",
    "get": "Gets per second",
    "transfer": "Transfers per second",
    "ycsb-A": "YCSB A operations per second",
    "tpcc": "Transactions per second\n(derived from TPC-C; not an official result)",
    "tpcc-auto": "The same transactions,\nplaced by the cluster",
    "insert": "Inserts with a serial key per second,\nplaced by the cluster",
}
PANELS_PER_ROW = 3
ROW_HEIGHT = 3.3  # inches
PEER_LABELS = {"argosy": "Argosy, 3 replicas per range", "etcd": "etcd, a replica on every member"}


def plot_throughput(rows: Sequence[ResultRow]) -> Figure:
    """Plot the throughput of each workload by cluster size, for Argosy and etcd."""
    measured = [row for row in rows if "peer" in row]
    operations = list(dict.fromkeys(row["operation"] for row in measured))
    figure, panels = new_figure(
        len(operations), ROW_HEIGHT if len(operations) > PANELS_PER_ROW else HEIGHT, PANELS_PER_ROW
    )
    for axes, operation in zip(panels, operations, strict=True):
        for peer, label in PEER_LABELS.items():
            series = [row for row in measured if (row["operation"], row["peer"]) == (operation, peer)]
            if series:
                _draw_series(axes, sorted(series, key=lambda row: row["shape"]["nodes"]), label)
        set_labels(axes, WORKLOAD_TITLES[operation.removeprefix("scaling-")], "nodes")
        axes.set_xticks(sorted({row["shape"]["nodes"] for row in measured if row["operation"] == operation}))
        axes.set_xlim(0, max(row["shape"]["nodes"] for row in measured) + 1)
        axes.margins(y=0.12)
        axes.locator_params("y", steps=[1, 2, 5, 10])
        axes.set_ylim(0)
        axes.yaxis.set_major_formatter(lambda value, _: format_number(value))
    share = measured[0]["shape"].get("share")
    counts = {len(row["runs"]["per_second"]) for row in measured}
    runs = f"{min(counts)} to {max(counts)}" if len(counts) > 1 else str(min(counts))
    setting = f"with {share:g} of a core per node" if share else "of a running cluster"
    title = f"Throughput {setting}: the mean of {runs} {'alternating ' if share else ''}runs"
    if max(counts) > 1:
        title += "\nThe bars are 95% confidence intervals, and the dots single runs"
    if any(row.get("best_case") for row in measured):
        title += "\nThe best case, with ranges that are placed by hand"
    figure.suptitle(title, fontsize=11)
    legend = {label: handle for axes in panels for handle, label in zip(*axes.get_legend_handles_labels(), strict=True)}
    figure.legend(legend.values(), legend, loc="outside lower center", ncols=len(legend), fontsize=9, frameon=False)
    place_labels(figure)
    return figure


def _draw_series(axes: Axes, rows: Sequence[ResultRow], label: str) -> None:
    """Draw one system's line, with the interval of each point. A hollow point is only a lower bound."""
    is_ours, colour = rows[0]["peer"] == "argosy", COLOURS[rows[0]["peer"]]
    sizes, rates = [row["shape"]["nodes"] for row in rows], [row["per_second"] for row in rows]
    axes.plot(sizes, rates, marker="o", markersize=5, color=colour, label=label)
    for size, rate, row in zip(sizes, rates, rows, strict=True):
        runs = row["runs"]["per_second"]
        if len(runs) > 1:
            axes.errorbar(size, rate, mean_margin(runs), color=colour, capsize=3, linewidth=1)
        axes.scatter([size] * len(runs), runs, s=7, color=colour, alpha=0.6, linewidths=0)
        axes.annotate(format_number(rate), (size, rate), (0, 0), textcoords="offset points", fontsize=8, color=colour)
        if row["limited_by_load"]:
            axes.plot(size, rate, "o", color="white", markeredgecolor="#222222", label="limited by the test machine")
    replicating = [(size, rate) for size, rate in zip(sizes, rates, strict=True) if size >= BASE_NODES]
    if is_ours and len(replicating) > 1:
        first, base = replicating[0]
        linear = [base, base * sizes[-1] / first]
        axes.plot([first, sizes[-1]], linear, "--", color="#7a8b99", label=f"linear growth from {first} nodes")


def plot_simulated(rows: Sequence[ResultRow]) -> Figure:
    """Plot the simulated throughput and the placement driver's load by cluster size."""
    figure, (left, right) = new_figure(2, 3.6)
    size_rows = [row for row in rows if row["operation"] == "simulated-put"]
    sizes = [row["shape"]["nodes"] for row in size_rows]
    for axes, metric, title in (
        (left, "per_second_per_node", "Simulated puts per second per node"),
        (right, "cores_of_placement_driver", "Simulated cores used on the placement driver's leader"),
    ):
        axes.plot(sizes, [row[metric] for row in size_rows], marker="o", color=MIDDLE, label="placement driver")
        axes.set_xticks(sizes)
        axes.set_ylim(0, 1.15 * max([1, *(row[metric] for row in size_rows)]))
        set_labels(axes, title, "simulated nodes")
    whole_node = [row["cores_of_placement_node"] for row in size_rows]
    right.plot(sizes, whole_node, marker="o", color=DARK, label="with the node's ranges")
    right.legend(fontsize=8, frameon=False, loc="lower right")
    return figure
