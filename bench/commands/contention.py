"""The command that measures transactions on a contended key."""

from typing import Any

import click

from argosy.bench.commands.options import NODES_MAX, SECONDS_TYPE, json_option
from argosy.bench.commands.output import run_and_print


@click.command(short_help="Measure many clients on one counter against one client.")
@click.option("--nodes", default=3, type=click.IntRange(1, NODES_MAX), help="Start this many nodes.")
@click.option("--clients", default=64, type=click.IntRange(2, 4096), help="Run this many clients.")
@click.option("--connections", default=4, type=click.IntRange(1, 256), help="Spread them over this many connections.")
@click.option("--seconds", default=4.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many runs.")
@json_option
def contention(as_json: bool, **shape: Any) -> None:
    """Increment one key through `db.run` with many clients and with one, in alternating runs.

    The last line has the ratio of the rates. p99_over_mean shows how evenly the clients are served, and
    attempts_per_commit how much work is wasted.
    """
    from argosy.bench.scenarios.contention import ContentionParams, run

    run_and_print(as_json, lambda progress: run(ContentionParams(**shape), progress))
