"""The plot of a cluster that grows."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from argosy.bench.plots.style import MIDDLE, add_legend, new_figure, set_labels
from argosy.bench.results.statistics import ResultRow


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
    for name, colour in (("replicas", "#d9822b"), ("leaders", "#4c9f70")):
        counts.step(times, [each[f"{name}_moved"] for each in timeline], where="post", color=colour, linewidth=1.1)
        axes.plot([], [], color=colour, linewidth=1.1, label=f"{name} on the new nodes (right axis)")
    counts.set_ylim(0, 3 * shape["ranges"])
    counts.locator_params(axis="y", integer=True)
    title = f"{shape['nodes']} nodes grow to {shape['nodes'] + shape['added']}, with {shape['share']:g} of a core each"
    set_labels(axes, title, "seconds (shaded: from the start of the new nodes to the last move)")
    add_legend(figure, axes)
    return figure
