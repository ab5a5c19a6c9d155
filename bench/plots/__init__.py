"""The report's plots. Each `plot_*` function turns result rows into a figure.

A system has the same color in all plots, a bar shows a median, and a dot shows one run. No other package imports
matplotlib at run time.
"""

from collections.abc import Callable, Sequence

from matplotlib.figure import Figure

from argosy.bench.plots import comparison, elasticity, planes, scaling
from argosy.bench.results.statistics import ResultRow

PLOTS: dict[str, Callable[[Sequence[ResultRow]], Figure]] = {
    "beside": comparison.plot_comparison,
    "ycsb": comparison.plot_ycsb,
    "scaling": scaling.plot_throughput,
    "planes": planes.plot_planes,
    "simulated": scaling.plot_simulated,
    "elasticity": elasticity.plot_elasticity,
    "embedded": comparison.plot_embedded,
}
