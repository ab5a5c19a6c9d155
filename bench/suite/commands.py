"""Commands that run the suite, write a report and compare results."""

import sys
from pathlib import Path

import click
from click.core import ParameterSource

from argosy.bench.command.options import seed_option
from argosy.bench.command.output import EXIT_INTERRUPTED, prepare_output_dir
from argosy.bench.results.compare import compare_results, machine_mismatch_warning, read_results
from argosy.bench.results.console import print_changes, progress_reporter
from argosy.bench.results.environment import environment_row
from argosy.bench.suite import html, single
from argosy.bench.suite.sections import SECTIONS
from argosy.bench.suite.suite import Suite, select_sections
from argosy.cli.support.options import TimeSpan

FULL_MINUTES = 60.0
SECTION_NAMES = [each.name for each in SECTIONS]


@click.command("suite", short_help="Run the main benchmarks and write a report. Start here.")
@click.option(
    "--output",
    default="bench-report",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write the report to this directory.",
)
@click.option("--full", is_flag=True, help="Add the long benchmarks, and raise the default of --minutes to 60.")
@click.option(
    "--minutes", default=10.0, type=TimeSpan(0.1, unit="m"), help="Skip sections that would exceed this time limit."
)
@click.option("--only", multiple=True, type=click.Choice(SECTION_NAMES), help="Run only this section. May be repeated.")
@seed_option
def suite_command(output: Path, full: bool, minutes: float, only: tuple[str, ...], seed: int) -> None:
    """Run the main benchmarks and write the report to report.html.

    Argosy is compared with etcd if etcd is installed. The output directory also receives the plots as PNG files, and
    results.json for the `compare` and `report` commands. After Ctrl-C, the report covers the finished measurements and
    the exit code is 130.
    """
    prepare_output_dir(output)
    if full and click.get_current_context().get_parameter_source("minutes") is ParameterSource.DEFAULT:
        minutes = FULL_MINUTES
    parameters = {"minutes": minutes, "full": full, "only": list(only), "seed": seed}
    with progress_reporter() as progress:
        bench_suite = Suite(output, minutes, seed, progress)
        path = bench_suite.run(environment_row("suite", parameters), select_sections(only, full))
    click.echo(path)
    if bench_suite.interrupted:
        sys.exit(EXIT_INTERRUPTED)


@click.command("report", short_help="Write a report from the results of a suite or a benchmark.")
@click.argument("results", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option(
    "--output",
    default="bench-report",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write the report to this directory.",
)
def report_command(results: Path, output: Path) -> None:
    """Write a report from the results.json of `argosy bench suite`, or from the --json output of a single benchmark."""
    prepare_output_dir(output)
    rows = read_results(results)
    advice = "pass the --json output of a benchmark, or a results.json from `argosy bench suite`"
    sections = None
    try:
        if not any("part" in row for row in rows):
            rows = list(single.assign_parts(rows))
            sections = single.sections_of(rows)
            if not sections:
                raise click.ClickException(f"{results} contains no results; {advice}")
        click.echo(html.write_report(output, rows, sections))
    except KeyError as error:
        raise click.ClickException(f"a row of {results} lacks the field {error}; {advice}") from error


@click.command("compare", short_help="Compare two result files.")
@click.argument("old", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.argument("new", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--fail", is_flag=True, help="Exit with code 1 if a metric got worse.")
@click.option("--all", "everything", is_flag=True, help="Also print the metrics that did not change.")
@click.option("--json", "as_json", is_flag=True, help="Print all metrics as JSON lines.")
def compare_command(old: Path, new: Path, fail: bool, everything: bool, as_json: bool) -> None:
    """Compare two result files from --json or `argosy bench suite`, and print the changes that exceed noise.

    Rows are matched by system, operation and parameters. Matching rows within one file count as additional runs. A
    metric has changed if the ranges of its runs do not overlap and the medians differ by at least 5%. Metrics with
    fewer than three runs in either file are not judged.
    """
    before, after = read_results(old), read_results(new)
    changes, unmatched = compare_results(before, after)
    print_changes(changes, as_json, everything)
    for text in (*unmatched, machine_mismatch_warning(before, after)):
        if text:
            click.echo(text, err=True)
    if fail and any(each.verdict == "worse" for each in changes):
        sys.exit(1)
