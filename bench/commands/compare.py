"""The command that compares two result files."""

import sys
from pathlib import Path

import click


@click.command(short_help="Compare two result files.")
@click.argument("old", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.argument("new", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--fail", is_flag=True, help="Exit with code 1 if a metric got worse.")
@click.option("--all", "everything", is_flag=True, help="Also print the metrics that did not change.")
@click.option("--json", "as_json", is_flag=True, help="Print all metrics as JSON lines.")
def compare(old: Path, new: Path, fail: bool, everything: bool, as_json: bool) -> None:
    """Compare two result files from --json or `argosy bench suite`, and print the changes that exceed noise.

    Rows are matched by system, operation and parameters. Matching rows within one file count as additional runs. A
    metric has changed if the ranges of its runs do not overlap and the medians differ by at least 5%. Metrics with
    fewer than three runs in either file are not judged.
    """
    from argosy.bench.results.compare import compare_results, machine_mismatch_warning, read_results
    from argosy.bench.results.console import print_changes

    before, after = read_results(old), read_results(new)
    changes, unmatched = compare_results(before, after)
    print_changes(changes, as_json, everything)
    for text in (*unmatched, machine_mismatch_warning(before, after)):
        if text:
            click.echo(text, err=True)
    if fail and any(each.verdict == "worse" for each in changes):
        sys.exit(1)
