"""Commands that measure throughput and cost by cluster size."""

from typing import Any

import click

from argosy.bench.commands.options import (
    SECONDS_TYPE,
    json_option,
    parse_cluster_sizes,
    seed_option,
)
from argosy.bench.commands.output import run_and_print


@click.command(short_help="Measure the cost of a request with 1 to 9 nodes.")
@click.option(
    "--nodes",
    "sizes",
    default="1,3,5,7,9",
    callback=parse_cluster_sizes,
    help="Measure these cluster sizes, in this order.",
)
@click.option("--connections", default=16, type=click.IntRange(1, 512), help="Open this many TCP connections per node.")
@click.option(
    "--inflight", default=16, type=click.IntRange(1, 1024), help="Keep this many requests in flight per connection."
)
@click.option("--ranges", default=2, type=click.IntRange(1, 64), help="Create this many ranges per node.")
@click.option("--read", "operation", flag_value="get", help="Measure linearizable gets.")
@click.option("--write", "operation", flag_value="put", default="put", help="Measure puts of 100 bytes.")
@click.option("--seconds", default=3.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many runs per size.")
@seed_option
@json_option
def scale(as_json: bool, **shape: Any) -> None:
    """Measure throughput, latency and CPU time for several cluster sizes.

    All nodes and the load share this machine's cores, so throughput cannot grow with the cluster. The benchmark shows
    whether a request costs more in a larger cluster: `per_cpu_second` is the number of requests per CPU second of all
    nodes together.

    `cores_of_nodes`, `cores_of_load` and `cores_of_others` give the cores used by the nodes, the load generator and
    other programs. `limit` names the bottleneck: "cores" if the nodes and the load saturate the cores, "others" if
    other programs take more than a fifth of the saturated cores, and "waiting" if requests wait for the disk and the
    network.
    """
    from argosy.bench.scenarios.scaling.request_cost import ScaleParams, run

    run_and_print(as_json, lambda progress: run(ScaleParams(**shape), progress))
