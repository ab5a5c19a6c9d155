"""The description of a section of the suite, and the columns and helpers that sections share."""

from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING

from argosy.bench.harness import etcd
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow

if TYPE_CHECKING:
    from matplotlib.figure import Figure

# A batch holds rows that were measured together and are only meaningful together.
RowBatches = Generator[Sequence[ResultRow]]
RUN_SECONDS = 2.0
RUNS = 3

THROUGHPUT_COLUMNS = {"per_second": "per second, median", "per_second_min": "min", "per_second_max": "max"}
LATENCY_COLUMNS = {"p50_us": "p50 µs", "p99_us": "p99 µs"}
CPU_COLUMNS = {"cpu_us_per_request_all": "CPU µs per request, all servers"}
CLIENT_COLUMNS = {"generator_cpu_share": "client cores", "cores_of_others": "other cores"}
LOAD_COLUMNS = {"connections": "connections", "inflight": "in flight per connection"}
ID_COLUMNS = {"peer": "system", "ratio": "ratio", "operation": "operation"}


@dataclass(frozen=True, slots=True)
class Section:
    """One section of the suite and its report. It is skipped if less than `estimated_seconds` remain.

    `columns` maps row fields to table headings. `plot` is a key of `PLOTS` in `bench/plots/__init__.py`. A
    section with `full_only` runs only with `--full`, or if `--only` names it. With `--full`, `full_run` replaces
    `run` if it is set. `unmet_requirement` returns the reason why the section cannot run on this machine, or "". With
    `in_summary`, the report's summary repeats the section's ratios.
    """

    name: str
    title: str
    text: tuple[str, ...]
    columns: dict[str, str]
    estimated_seconds: float
    run: Callable[[int, ProgressFn], RowBatches]
    plot: str = ""
    baselines: tuple[str, ...] = ()
    full_only: bool = False
    in_summary: bool = True
    full_run: Callable[[int, ProgressFn], RowBatches] | None = None
    unmet_requirement: Callable[[], str] = lambda: ""

    def missing_baselines(self) -> str:
        """Return the comma-separated names of the section's baselines that are not installed."""
        return ", ".join(each for each in self.baselines if each == "etcd" and not etcd.is_installed())

    def draw(self, rows: Sequence[ResultRow]) -> "Figure | None":
        """Return the section's plot, or None if it has no plot or no rows."""
        from argosy.bench import plots

        return plots.PLOTS[self.plot](rows) if self.plot and rows else None


def available_baseline() -> str | None:
    """Return "etcd" if it is installed."""
    return "etcd" if etcd.is_installed() else None


def single_row_batches(rows: Generator[ResultRow]) -> RowBatches:
    """Yield each row as its own batch, for rows that are measured one after another."""
    with closing(rows):
        for row in rows:
            yield [row]
