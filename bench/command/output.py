"""Output that the commands share: progress, result rows, plots, and the directory of a report."""

import os
import sys
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from importlib.util import find_spec
from pathlib import Path

import click

from argosy.bench.results.console import print_rows, progress_reporter
from argosy.bench.results.environment import environment_row
from argosy.bench.results.statistics import ResultRow
from argosy.bench.results.tables import result_tables
from argosy.cli.support.output import console

EXIT_INTERRUPTED = 130
MeasureFn = Callable[[Callable[[str], None]], Iterable[ResultRow]]
TablesFn = Callable[[Sequence[ResultRow], int], Iterable[object]]  # renders rows for a terminal of that width
PLOT_SUFFIXES = (".png", ".svg", ".pdf")
PLOT_KEY = "argosy.bench.plot"  # in the context's `meta`, which keeps the file out of the parameters in JSON output


def run_and_print(as_json: bool, measure: MeasureFn, tables: TablesFn | None = None) -> None:
    """Run `measure` with progress output, print its rows, and draw the plot that --plot asks for.

    JSON output starts with the environment row. A terminal gets tables at the end, also of an interrupted run.
    """
    command = click.get_current_context()
    if as_json:
        print_rows([environment_row(str(command.info_name), command.params)], as_json)
    has_tables = sys.stdout.isatty() and not as_json
    measured: list[ResultRow] = []
    try:
        with progress_reporter() as progress, ExitStack() as cleanup:
            rows = measure(progress)
            if isinstance(rows, Generator):  # Its cleanup must also run if printing fails.
                cleanup.callback(rows.close)
            for row in rows:
                measured.append(row)
                if not has_tables:
                    print_rows([row], as_json)
    finally:
        if measured and has_tables:
            _print_tables(measured, tables)
        if measured and PLOT_KEY in command.meta:
            _save_plot(measured, *command.meta[PLOT_KEY])


def _print_tables(rows: Sequence[ResultRow], tables: TablesFn | None) -> None:
    terminal = console()
    for table in (tables or result_tables)(rows, terminal.width):
        terminal.print()
        terminal.print(table)


def plot_option[Command: Callable[..., object]](plot: str) -> Callable[[Command], Command]:
    """Return the --plot option for a key of `PLOTS`. It checks the file before anything is measured."""

    def remember(command: click.Context, option: click.Parameter, path: Path | None) -> None:
        if path is None:
            return
        if path.suffix.lower() not in PLOT_SUFFIXES:
            raise click.BadParameter(f"the name must end in one of {', '.join(PLOT_SUFFIXES)}, but is {path.name!r}")
        if not path.parent.is_dir() or not os.access(path.parent, os.W_OK):
            raise click.BadParameter(f"{path.parent} is not a writable directory")
        _require_matplotlib("--plot")
        command.meta[PLOT_KEY] = plot, path

    return click.option(
        "--plot",
        type=click.Path(dir_okay=False, writable=True, path_type=Path),
        callback=remember,
        expose_value=False,
        help="Draw the results into this PNG, SVG or PDF file.",
    )


def _save_plot(rows: Sequence[ResultRow], plot: str, path: Path) -> None:
    from argosy.bench.plots import PLOTS

    try:
        PLOTS[plot](rows).savefig(path)
    except OSError as error:
        raise click.ClickException(f"cannot write the plot to {path}: {error.strerror}") from error


def _require_matplotlib(user: str) -> None:
    if find_spec("matplotlib") is None:
        raise click.ClickException(f"{user} needs matplotlib; run pip install '.[bench]' in a clone of Argosy")


def rows_of(batches: Generator[list[ResultRow]]) -> Iterator[ResultRow]:
    """Yield the rows of a benchmark that measures them in batches. Closing the result stops the benchmark."""
    with closing(batches):
        for rows in batches:
            yield from rows


def prepare_output_dir(output: Path) -> None:
    """Check for matplotlib and create the report directory, before any measurement. Raises ClickException."""
    _require_matplotlib("the report")
    try:
        output.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise click.ClickException(f"cannot create the directory {output}: {error.strerror}") from error
