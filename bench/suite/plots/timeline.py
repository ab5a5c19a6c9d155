"""Plots over the time of one run."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from argosy.bench.results.statistics import ResultRow
from argosy.bench.suite.plots.style import DARK, MIDDLE, add_legend, new_figure, set_labels, use_plain_tick_labels

EVENT_COLOURS = {"split": "#4c9f70", "move": "#d9822b", "kill": "#c23b22", "join": "#7a5195"}
SERIES_COLOURS = (MIDDLE, "#d9822b", "#4c9f70")
# The title of each panel, and the label of each figure in it.
ENDURANCE_PANELS = {
    "Transactions per second": {"update_per_second": "updates", "queue_per_second": "queue"},
    "p99 latency, ms, log scale": {"update_p99_ms": "updates", "queue_p99_ms": "queue", "scan_p99_ms": "scans"},
    "Memory, MiB": {"memory_mib": "all nodes"},
    "Disk use, MiB": {"disk_mib": "all nodes"},
    "Data of one replica, MiB": {"garbage_mib": "garbage", "live_mib": "live"},
}


def plot_events(rows: Sequence[ResultRow]) -> Figure:
    """Plot the latency per 100 ms interval, and mark the cluster events."""
    figure, (axes,) = new_figure(1, 4.8)
    overall = next(row for row in rows if row["operation"] == "events")
    timeline = overall["timeline"]
    times = [each["at"] for each in timeline]
    for name, colour, width in (("max_us", "#b9c2c9", 1.0), ("p99_us", DARK, 1.2), ("p50_us", MIDDLE, 1.6)):
        values = [max(each[name], 1) / 1000 for each in timeline]
        axes.plot(times, values, color=colour, linewidth=width, label=name.removesuffix("_us"))
    axes.set_yscale("log")
    use_plain_tick_labels(axes)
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
    set_labels(axes, "Latency per 100 ms interval, ms, log scale", "seconds (shaded: event in progress)")
    add_legend(figure, axes)
    return figure


def plot_elasticity(rows: Sequence[ResultRow]) -> Figure:
    """Plot the throughput per second, and the replicas and leaders that have reached the new nodes."""
    figure, (axes,) = new_figure(1)
    (row,) = rows
    timeline, shape = row["timeline"], row["shape"]
    times = [each["at"] for each in timeline]
    rates = [each["per_second"] for each in timeline]
    axes.plot(times, rates, color=MIDDLE, linewidth=1.8, label="puts per second")
    axes.axvspan(row["grown_at"], row["grown_at"] + row["seconds_to_settle"], color="#7a8b99", alpha=0.12, linewidth=0)
    axes.set(xlim=(0, times[-1]), ylim=(0, 1.1 * max(1, *rates)))
    counts = axes.twinx()
    counts.spines[["top", "left"]].set_visible(False)
    counts.tick_params(labelsize=9)
    counts.set_ylabel("on the new nodes", fontsize=9)
    for name, colour in (("replicas", EVENT_COLOURS["move"]), ("leaders", EVENT_COLOURS["split"])):
        counts.step(times, [each[f"{name}_moved"] for each in timeline], where="post", color=colour, linewidth=1.1)
        axes.plot([], [], color=colour, linewidth=1.1, label=f"{name} on the new nodes (right axis)")
    counts.set_ylim(0, 3 * shape["ranges"])
    counts.locator_params(axis="y", integer=True)
    title = f"{shape['nodes']} nodes grow to {shape['nodes'] + shape['added']}, with {shape['share']:g} of a core each"
    set_labels(axes, title, "seconds (shaded: from the start of the new nodes to the last move)")
    add_legend(figure, axes)
    return figure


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
