"""The command that measures the cost of monitoring."""

from typing import Any

import click

from argosy.bench.commands.options import NODES_MAX, SECONDS_TYPE, json_option
from argosy.bench.commands.output import run_and_print


@click.command(short_help="Measure what scraping metrics costs.")
@click.option("--nodes", default=3, type=click.IntRange(1, NODES_MAX), help="Run this many nodes in each cluster.")
@click.option("--connections", default=64, type=click.IntRange(1, 4096), help="Open this many connections.")
@click.option("--inflight", default=1, type=click.IntRange(1, 1024), help="Keep this many puts in flight on each.")
@click.option("--seconds", default=3.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=9, type=click.IntRange(1), help="Report the median of this many pairs of runs.")
@json_option
def metrics(as_json: bool, **shape: Any) -> None:
    """Measure the put throughput of a cluster whose nodes are scraped every second, against one without gateways."""
    from argosy.bench.scenarios.kv import KvParams
    from argosy.bench.scenarios.metrics import run

    run_and_print(as_json, lambda progress: run(KvParams(ranges=1, operation="put", **shape), progress))
