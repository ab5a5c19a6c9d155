"""The command that measures balancing by load."""

from functools import partial
from typing import Any

import click

from argosy.bench.commands.options import NODES_MAX, SECONDS_TYPE, json_option, seed_option
from argosy.bench.commands.output import run_and_print
from argosy.bench.commands.scaling import share_option


@click.command(short_help="Measure how well a load on one range spreads by itself.")
@click.option("--nodes", default=6, type=click.IntRange(3, NODES_MAX), help="Start this many nodes.")
@click.option("--workload", default="put", type=click.Choice(("put", "get")), help="Send these requests.")
@click.option("--inflight", default=384, type=click.IntRange(1, 8192), help="Keep this many requests in flight.")
@share_option
@click.option("--settle", default=60.0, type=SECONDS_TYPE, help="Give the cluster this many seconds to balance.")
@click.option("--seconds", default=10.0, type=SECONDS_TYPE, help="Measure each cluster for this long.")
@seed_option
@json_option
def skew(as_json: bool, **options: Any) -> None:
    """Compare a load that starts on one range with the same load on one range per node.

    The keys are uniformly random, and every node has the same CPU share. The first cluster is split by hand and keeps
    its ranges. The second has the default settings, and is measured after --settle seconds under load.
    `balanced_to_by_hand` is the ratio of their throughputs. With --json, the row has a timeline.
    """
    from argosy.bench.scenarios.scaling.skew import SkewParams, run

    run_and_print(as_json, partial(run, SkewParams(**options)))
