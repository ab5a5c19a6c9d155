"""Colors, layout and drawing helpers that all plots share."""

from collections.abc import Sequence
from io import BytesIO
from typing import Any

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from argosy.bench.results.statistics import ResultRow

COLOURS = {"argosy": "#1f5f8b", "etcd": "#d9822b", "sqlite3": "#7a8b99", "lmdb": "#4c9f70"}
LIGHT, MIDDLE, DARK = "#9dc3de", "#1f5f8b", "#c23b22"
DPI = 110
WIDTH, HEIGHT = 10.0, 4.0  # inches


def to_png(figure: Figure) -> bytes:
    """Render a figure as PNG."""
    out = BytesIO()
    figure.savefig(out, format="png")
    return out.getvalue()


def new_figure(
    panels: int, height: float = HEIGHT, per_row: int = 0, **subplot_options: Any
) -> tuple[Figure, Sequence[Axes]]:
    """Return a figure with `panels` axes side by side. With `per_row`, they wrap into rows that are `height` high."""
    columns = min(panels, per_row or panels)
    rows = -(-panels // columns)
    figure = Figure(figsize=(WIDTH, rows * height), dpi=DPI, layout="constrained")
    grid = list(figure.subplots(rows, columns, squeeze=False, **subplot_options).flat)
    for unused in grid[panels:]:
        unused.remove()
    axes = grid[:panels]
    for each in axes:
        each.spines[["top", "right"]].set_visible(False)
        each.grid(axis="y", color="#e3e6e8", linewidth=0.8)
        each.set_axisbelow(True)
        each.tick_params(labelsize=9)
    return figure, axes


def set_labels(axes: Axes, title: str, xlabel: str = "") -> None:
    """Set the title of a panel and the label of its x-axis."""
    axes.set_title(title, fontsize=10, loc="left")
    axes.set_xlabel(xlabel, fontsize=9)


def add_legend(figure: Figure, axes: Axes) -> None:
    """Add a legend below the panels, where it hides no data."""
    handles, labels = axes.get_legend_handles_labels()
    figure.legend(handles, labels, loc="outside lower center", ncols=len(labels), fontsize=9, frameon=False)


def use_plain_tick_labels(axes: Axes) -> None:
    """Label a logarithmic y-axis with plain numbers (1, 2, 5, 10) instead of powers."""
    axes.yaxis.set_major_formatter(lambda value, _: f"{value:,.10g}")
    axes.yaxis.set_minor_formatter(lambda value, _: f"{value:,.10g}" if f"{value:e}"[:4] in ("2.00", "5.00") else "")


def format_number(value: float) -> str:
    """Format a number with about three digits, such as 13k."""
    if value >= 10_000:
        return f"{value / 1000:,.0f}k"
    return f"{value / 1000:.1f}k" if value >= 1_000 else f"{value:.3g}"


def draw_bars(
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
                format_number(median), (x, top), (0, 4), textcoords="offset points", ha="center", fontsize=8.5
            )
    axes.set_xticks(range(len(groups)), groups)
    axes.set_xlim(-0.6, len(groups) - 0.4)
    axes.margins(y=0.15)
