"""The plot of an endurance run."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from argosy.bench.plots.style import DARK, MIDDLE, new_figure, set_labels, use_plain_tick_labels
from argosy.bench.results.statistics import ResultRow

SERIES_COLOURS = (MIDDLE, "#d9822b", "#4c9f70")
# The title of each panel, and the label of each figure in it.
ENDURANCE_PANELS = {
    "Transactions per second": {"update_per_second": "updates", "queue_per_second": "queue"},
    "p99 latency, ms, log scale": {"update_p99_ms": "updates", "queue_p99_ms": "queue", "scan_p99_ms": "scans"},
    "Memory, MiB": {"memory_mib": "all nodes"},
    "Disk use, MiB": {"disk_mib": "all nodes"},
    "Data of one replica, MiB": {"garbage_mib": "garbage", "live_mib": "live"},
}


def plot_endurance(samples: Sequence[ResultRow]) -> Figure:
    """Plot the rate, latency, memory, disk use and garbage of an endurance run, and mark its backups and restarts."""
    figure, panels = new_figure(len(ENDURANCE_PANELS), 1.9, per_row=1, sharex=True)
    events = [each for sample in samples for each in sample["events"]]
    for axes, (title, series) in zip(panels, ENDURANCE_PANELS.items(), strict=True):
        for (name, label), colour in zip(series.items(), SERIES_COLOURS, strict=False):
            known = [each for each in samples if each[name] is not None]
            values = [each[name] for each in known]
            axes.plot([each["at"] / 60 for each in known], values, color=colour, linewidth=1.2, label=label)
        for event in events:
            colour, alpha = (DARK, 0.3) if event["kind"] == "restart" else ("#7a8b99", 0.1)
            axes.axvspan(event["begin"] / 60, event["end"] / 60, color=colour, alpha=alpha, linewidth=0)
        if "update_p99_ms" in series:
            axes.set_yscale("log")
            use_plain_tick_labels(axes)
        else:
            axes.set_ylim(0, 1.05 * axes.get_ylim()[1])
        axes.legend(loc="upper left", bbox_to_anchor=(1, 1), fontsize=9, frameon=False)
        set_labels(axes, title, "minutes (gray: backup, red: restart)" if axes is panels[-1] else "")
    panels[-1].set_xlim(0, samples[-1]["at"] / 60)
    return figure
