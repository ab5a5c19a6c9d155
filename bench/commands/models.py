"""Commands that measure the simulator, the scheduler and the cost of operations, without node processes."""

from importlib.util import find_spec

import click

from argosy.bench.commands.options import json_option
from argosy.bench.commands.output import run_and_print
from argosy.cli.support.options import TimeSpan


@click.command(short_help="Measure the speed of the simulator.")
@click.option("--seconds", default=60.0, type=TimeSpan(1), help="Inject faults for this many simulated seconds.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Run this many seeds.")
@click.option("--profile", is_flag=True, help="Print a CPU profile of each run.")
@json_option
def simulator(seconds: float, runs: int, profile: bool, as_json: bool) -> None:
    """Measure the speed of the simulator with three nodes, ten ranges, 100 writes per second and injected faults."""
    from argosy.bench.scenarios.local.simulator import run

    run_and_print(as_json, lambda progress: run(seconds, runs, profile, progress))


@click.command(short_help="Count the calls, requests and syncs of operations.")
@click.option(
    "--nodes",
    "sizes",
    multiple=True,
    type=click.IntRange(3, 64),
    help="Instead, count puts and transfers on a saturated cluster of this size. May be repeated.",
)
@json_option
def cost(sizes: tuple[int, ...], as_json: bool) -> None:
    """Count the Python calls, requests, log entries, frames and syncs of common operations, on simulated nodes.

    The counts do not depend on the machine or its load. Each is the median of five runs with warm caches, and includes
    the work that follows the reply. The compiled build cannot count calls.

    \b
    client_calls  Python calls in the client, which for SQL is the gateway
    node_calls    Python calls in all nodes, without those for sockets and files
    calls         Python calls in an embedded database, which uses real files
    modules       Argosy's modules that a whole program has loaded
    requests      requests from the client to the nodes
    log_entries   entries in the Raft logs
    syncs         synced writes of those logs
    round_trips   consecutive round trips until the client has its answer
    steps         wake-ups of the nodes' event loops

    The rows that end in -sharded use three nodes, with a range for each table and index, and give the least of several
    runs. The rows that end in a number of ranges are means over 64 concurrent clients. They show what batching saves,
    and also count the `frames` and `socket_writes` of all processes.
    """
    if find_spec("pgparse") is None:
        raise click.ClickException("this needs the `postgres` extra; run pip install '.[bench]' in a clone of Argosy")
    from argosy.bench.scenarios.cost.run import run, run_sizes

    run_and_print(as_json, lambda progress: run_sizes(sizes, progress) if sizes else run(progress))


@click.command(short_help="Measure replica scheduling for a large cluster.")
@click.option("--nodes", default=100, type=click.IntRange(6, 1_000), help="Model this many nodes, of which one dies.")
@click.option("--ranges", default=100_000, type=click.IntRange(10, 1_000_000), help="Model this many ranges.")
@click.option("--mixed", is_flag=True, help="Place replicas at random, so that few ranges share the same nodes.")
@json_option
def policy(nodes: int, ranges: int, mixed: bool, as_json: bool) -> None:
    """Measure the scheduling of the placement driver on a model of a large cluster, without running any nodes.

    One node dies. The output gives the rounds and moves needed to recover, and the CPU time per round.
    """
    from argosy.bench.scenarios.local.policy import run

    run_and_print(as_json, lambda progress: run(nodes, ranges, mixed))
