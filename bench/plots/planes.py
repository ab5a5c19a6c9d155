"""The plot of the requests to both planes, and of the placement driver's outages."""

from collections.abc import Sequence

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from argosy.bench.plots.style import DARK, MIDDLE, add_legend, new_figure, set_labels
from argosy.bench.results.statistics import ResultRow

SERIES = (
    ("data_per_second", "data plane: ranges", MIDDLE),
    ("timestamps_per_second", "control plane: timestamps", DARK),
    ("control_per_second", "control plane: heartbeats and routes", "#d9822b"),
)


def plot_planes(rows: Sequence[ResultRow]) -> Figure:
    """Plot the requests per second of each workload by cluster size, and the successes during the outages."""
    figure, (puts, transfers, outages) = new_figure(3, width_ratios=(1, 1, 1.7))
    for axes, workload in ((puts, "put"), (transfers, "transfer")):
        measured = [row for row in rows if row["operation"] == f"planes-{workload}"]
        sizes = [row["shape"]["nodes"] for row in measured]
        for name, label, colour in SERIES:
            axes.plot(sizes, [row[name] for row in measured], marker="o", color=colour, label=label, clip_on=False)
        axes.set_xticks(sizes)
        axes.set_ylim(0)
        set_labels(axes, f"Requests per second: {workload}s", "nodes")
    add_legend(figure, puts)
    if probes := [row for row in rows if row["operation"] == "planes-outage"]:
        _draw_outages(outages, probes)
    return figure


def _draw_outages(axes: Axes, probes: Sequence[ResultRow]) -> None:
    axes.eventplot([each["timeline"]["successes"] for each in probes], linelengths=0.3, color=MIDDLE)
    background = {"facecolor": "white", "linewidth": 0, "pad": 0.5}
    for position, probe in enumerate(probes):
        axes.text(0, position - 0.25, probe["shape"]["probe"], fontsize=8, bbox=background)
    for name, at in probes[0]["timeline"]["events"].items():
        if name != "end":
            axes.axvline(at, color=DARK, linewidth=1)
            axes.text(at + 0.1, -1.2, name.replace(" ", "\n"), color=DARK, fontsize=8, va="top")
    axes.set(yticks=[], ylim=(len(probes) - 0.5, -1.3))
    set_labels(axes, "Successes while the placement driver fails", "seconds")
