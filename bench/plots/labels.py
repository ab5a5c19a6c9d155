"""The placement of the labels of points, clear of lines, dots and each other."""

from collections.abc import Iterator

from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.figure import Figure
from matplotlib.path import Path
from matplotlib.text import Annotation

# The places around a point, best first. Lines tend to rise, which leaves room at the upper left and the lower right.
GAPS = (6, 10, 16, 26, 40)  # in points
DIRECTIONS = ((-1, 1), (1, -1), (-1, 0), (1, 0), (0, 1), (0, -1), (1, 1), (-1, -1))
CLEARANCE = 4.0  # in points. It covers the radius of a marker, and the cap of an error bar.


def place_labels(figure: Figure) -> None:
    """Move each annotation, whose offset is in points, to the nearest free place. Call this after all drawing."""
    labels = [(axes, each) for axes in figure.axes for each in axes.texts if isinstance(each, Annotation)]
    for _, label in labels:
        label.set(ha="center", va="center", in_layout=False, zorder=1)
        label.set_bbox({"facecolor": "white", "linewidth": 0, "pad": 1})  # This interrupts the grid.
    figure.draw_without_rendering()
    obstacles = {axes: list(_drawn_paths(axes)) for axes in figure.axes}
    for axes, label in labels:
        _place(label, axes, obstacles[axes], figure.dpi / 72)
        obstacles[axes].append(Path(label.get_window_extent().corners()))


def _place(label: Annotation, axes: Axes, obstacles: list[Path], point_pixels: float) -> None:
    centred = label.get_window_extent().padded(CLEARANCE * point_pixels)
    half_width, half_height = (each / point_pixels / 2 - CLEARANCE for each in centred.size)

    def collisions(offset: tuple[float, float]) -> int:
        box = centred.translated(offset[0] * point_pixels, offset[1] * point_pixels)
        is_outside = not all(axes.bbox.contains(*corner) for corner in box.corners())
        return is_outside + sum(each.intersects_bbox(box, filled=False) for each in obstacles)

    offsets = [(x * (half_width + gap), y * (half_height + gap)) for gap in GAPS for x, y in DIRECTIONS]
    label.set_position(min(offsets, key=collisions))


def _drawn_paths(axes: Axes) -> Iterator[Path]:
    """Yield the lines, the error bars and the dots of a panel, in pixels."""
    paths = [each.get_path() for each in axes.lines]
    for each in axes.collections:
        if isinstance(each, LineCollection):
            paths += each.get_paths()
        else:
            paths += (Path([dot]) for dot, _ in Path(each.get_offsets()).iter_segments(simplify=False))
    return map(axes.transData.transform_path, paths)
