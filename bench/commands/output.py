"""Output that the commands share: progress, result rows, and the directory of a report."""

from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path

import click

from argosy.bench.results.statistics import ResultRow

EXIT_INTERRUPTED = 130
MeasureFn = Callable[[Callable[[str], None]], Iterable[ResultRow]]


def run_and_print(as_json: bool, measure: MeasureFn) -> None:
    """Run `measure` with progress output, and print its rows. JSON output starts with the environment row."""
    from argosy.bench.results.console import print_rows, progress_reporter
    from argosy.bench.results.environment import environment_row

    command = click.get_current_context()
    if as_json:
        print_rows([environment_row(str(command.info_name), command.params)], as_json)
    with progress_reporter() as progress:
        rows = measure(progress)
        try:
            print_rows(rows, as_json)
        finally:
            if isinstance(rows, Generator):  # Its cleanup must also run if printing fails.
                rows.close()


def rows_of(batches: Generator[list[ResultRow], None, None]) -> Iterator[ResultRow]:
    """Yield the rows of a benchmark that measures them in batches. Closing the result stops the benchmark."""
    with closing(batches):
        for rows in batches:
            yield from rows


def prepare_output_dir(output: Path) -> None:
    """Check for matplotlib and create the report directory, before any measurement. Raises ClickException."""
    if find_spec("matplotlib") is None:
        raise click.ClickException("the report needs matplotlib; run pip install '.[bench]' in a clone of Argosy")
    try:
        output.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise click.ClickException(f"cannot create the directory {output}: {error.strerror}") from error
