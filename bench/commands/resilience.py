"""Commands that measure a cluster under faults, changes and overload."""

from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import click

from argosy.bench.commands.options import SECONDS_TYPE, json_option, nodes_option, operation_options, seed_option
from argosy.bench.commands.output import prepare_output_dir, run_and_print
from argosy.bench.results.statistics import ResultRow
from argosy.cli.support.options import StrictFloatRange, TimeSpan
from argosy.testing.workloads import WORKLOADS


@click.command(short_help="Measure goodput at 2 and 10 times the sustainable load.")
@nodes_option
@operation_options
@click.option("--seconds", default=4.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many rounds.")
@json_option
def overload(nodes: int, operation: str, seconds: float, runs: int, as_json: bool) -> None:
    """Offer 1, 2 and 10 times the sustainable load in an open loop, and compare the goodput with the peak.

    Each round measures the sustainable load first. Goodput (per_second) counts the requests that succeed within one
    second of being due. share_of_peak divides it by the best goodput of the same round.
    """
    from argosy.bench.scenarios.resilience.overload import run

    run_and_print(as_json, lambda progress: run(nodes, operation, seconds, runs, progress))


@click.command(short_help="Measure latency during changes and faults.")
@click.option("--per-second", default=300.0, type=StrictFloatRange(10), help="Send requests at this rate.")
@click.option("--ranges", default=4, type=click.IntRange(1, 64), help="Start with this many ranges.")
@click.option("--calm", default=3.0, type=TimeSpan(0.5), help="Wait this many seconds after each event.")
@click.option(
    "--slow-disk-seconds",
    default=30.0,
    type=TimeSpan(0, 3600),
    help="Compare the latency of puts before a leader's disk turns slow, and this long after; 0 skips that.",
)
@seed_option
@json_option
def events(as_json: bool, slow_disk_seconds: float, **shape: Any) -> None:
    """Measure latency while a range splits, a replica moves, a leader is killed and a node joins.

    Reads and updates arrive at a fixed rate, whether or not earlier requests have finished, so an outage affects every
    request that is due during it. Every value read is verified. The output has one line per event, with its duration
    and the latencies until the next event. With --json, the last line has the p50, p99 and maximum latency for every
    100 ms.

    The slow disk is measured on three further nodes, and on etcd if that is installed. It needs strace. Its `seconds`
    end with the last slow put.
    """
    from argosy.bench.scenarios.resilience import slow_disk
    from argosy.bench.scenarios.resilience.events import EventsParams, run

    def measure(progress: Callable[[str], None]) -> list[ResultRow]:
        *rows, timeline = run(EventsParams(**shape), progress)
        return [*rows, *(slow_disk.run(slow_disk_seconds, progress) if slow_disk_seconds else ()), timeline]

    run_and_print(as_json, measure)


@click.command(short_help="Measure the write outage after a leader is killed.")
@click.option("--trials", default=10, type=click.IntRange(1, 100), help="Kill the leader this many times.")
@json_option
def failover(trials: int, as_json: bool) -> None:
    """Measure the time from the SIGKILL of a range's leader to the next acknowledged write."""
    from argosy.bench.scenarios.resilience.failover import run

    run_and_print(as_json, lambda progress: run(trials, progress))


@click.command("many-ranges", short_help="Time a kill, a restart and a join with many ranges.")
@click.option("--ranges", default=10_000, type=click.IntRange(10, 100_000), help="Create this many ranges.")
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Send puts to all ranges for this long.")
@json_option
def many_ranges(ranges: int, seconds: float, as_json: bool) -> None:
    """Take three nodes with many ranges through a load, a kill, a restart and the join of a fourth node.

    The output has the seconds of each step. `kill` lasts until every range has answered a read, which takes the time of
    `read` without a failure. Every range is then written, and `restart` lasts until the node has nine tenths of its
    share of the leaders again. `join` lasts until the new node has as much of its share of the replicas.
    """
    from argosy.bench.scenarios.resilience.many_ranges import run

    run_and_print(as_json, lambda progress: run(ranges, seconds, progress))


@click.command(short_help="Check consistency on real nodes, optionally with a crash.")
@click.option("--workload", default="bank", type=click.Choice(sorted(WORKLOADS)), help="Run this workload.")
@nodes_option
@click.option("--clients", default=8, type=click.IntRange(1, 256), help="Run this many clients, one per connection.")
@click.option("--seconds", default=10.0, type=SECONDS_TYPE, help="Run for this long.")
@click.option(
    "--operations", default=0, type=click.IntRange(0), help="Stop after this many operations; 0 uses --seconds."
)
@click.option("--kill", is_flag=True, help="Kill the node with the most leaders during the run, and restart it.")
@click.option("--seed", default=0, help="Seed the random choices of the clients.")
@json_option
def check(as_json: bool, **shape: Any) -> None:
    """Run a workload on real nodes, and check what the clients observed against the consistency guarantees."""
    from argosy.bench.scenarios.resilience.check import CheckParams, run

    run_and_print(as_json, lambda progress: [run(CheckParams(**shape))])


@click.command(short_help="Check that rate, memory and disk use stay level over time.")
@click.option("--minutes", default=30.0, type=TimeSpan(0.05, 100_000, unit="m"), help="Run for this long.")
@click.option("--retention-seconds", default=60.0, type=TimeSpan(5), help="Keep old versions for this long.")
@click.option("--keys", default=20_000, type=click.IntRange(128, 1_000_000), help="Update and scan this many keys.")
@click.option("--clients", default=4, type=click.IntRange(1, 64), help="Run this many updating clients.")
@click.option(
    "--output",
    default="endurance-report",
    type=click.Path(file_okay=False),
    help="Write samples.jsonl, endurance.png and the nodes' logs to this directory.",
)
@seed_option
@json_option
def endurance(
    minutes: float, retention_seconds: float, keys: int, clients: int, output: str, seed: int, as_json: bool
) -> None:
    """Run updates, a queue table and scans on three nodes, with backups and a rolling restart halfway.

    The live data keeps its size, so every figure should level off. The output has the means of each fifth of the run.
    Memory and disk use are those of all nodes together, and memory excludes mapped files. Garbage counts one replica.
    Every read is verified, and at the end so are all data and the newest backup.

    `per_1000_loops` is the rate in the time of a fixed loop, which corrects for changes in the processor's speed.
    Wrong data or a crashed node does not stop the run, but makes the exit status 1.

    Samples are written as they are taken. After Ctrl-C, the output and the plot cover the time so far.
    """
    directory = Path(output)
    prepare_output_dir(directory)
    from argosy.bench.scenarios.endurance.run import EnduranceParams, run
    from argosy.bench.suite.plots.timeline import plot_endurance

    def measure(progress: Callable[[str], None]) -> Iterator[ResultRow]:
        params = EnduranceParams(minutes, retention_seconds, keys, clients, seed)
        with closing(run(params, directory, progress)) as rows:
            for row in rows:
                yield row
                if "timeline" in row:
                    plot_endurance(row["timeline"]).savefig(directory / "endurance.png")

    run_and_print(as_json, measure)
