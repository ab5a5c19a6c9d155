"""The `argosy bench` command line.

The exit code is 0 on success, 1 if a measurement is invalid (with a one-line reason), and 130 after an interrupt.
Commands import their scenarios lazily to keep `--help` fast.
"""

import os
import signal
import sys
from collections.abc import Callable, Iterable
from importlib.util import find_spec
from itertools import chain
from pathlib import Path
from types import FrameType
from typing import Any

import click

from argosy.bench.harness.compiled_build import exec_compiled_build
from argosy.bench.options import (
    NODES_MAX,
    SECONDS_TYPE,
    json_option,
    parse_cluster_sizes,
    reject_ignored_options,
    seed_option,
)
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.cli.support.options import StrictFloatRange
from argosy.cli.support.streams import flushed_on_exit
from argosy.node.base.child_process import PACKAGE_ROOT
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads import WORKLOADS

EXIT_INTERRUPTED = 130
SECTION_NAMES = ("kv", "bank", "coordination", "ycsb", "scale", "events", "embedded", "sql", "failover", "idle")
MeasureFn = Callable[[Callable[[str], None]], Iterable[ResultRow]]


def run_and_print(as_json: bool, measure: MeasureFn) -> None:
    """Run `measure` with progress output, and print its rows. JSON output starts with the environment row."""
    from argosy.bench.results.console import print_rows, progress_reporter
    from argosy.bench.results.environment import environment_row

    command = click.get_current_context()
    if as_json:
        print_rows([environment_row(str(command.info_name), command.params)], as_json)
    with progress_reporter() as progress:
        print_rows(measure(progress), as_json)


class BenchGroup(click.Group):
    """A command group that reports a failed measurement in one line and lists commands in definition order."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the commands in definition order: the suite, the single benchmarks, then the tools."""
        return list(self.commands)

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command, and turn failed measurements and interrupts into exit codes."""
        signal.signal(signal.SIGTERM, _on_sigterm)
        failure: BaseExceptionGroup[BaseException] | None = None
        try:
            return super().invoke(ctx)
        except* (BenchFailed, Violation, KeyboardInterrupt) as errors:
            failure = errors
        if failure.subgroup(KeyboardInterrupt):
            sys.exit(EXIT_INTERRUPTED)
        raise click.ClickException(str(_first_leaf_error(failure))) from failure


def _on_sigterm(_: int, frame: FrameType | None) -> None:
    """Forward SIGTERM to the current SIGINT handler, so that trio and open databases are not interrupted mid-step."""
    handler = signal.getsignal(signal.SIGINT)
    (handler if callable(handler) else signal.default_int_handler)(signal.SIGINT, frame)


def _first_leaf_error(error: BaseException) -> BaseException:
    """Return the first exception that is not itself an exception group."""
    return _first_leaf_error(error.exceptions[0]) if isinstance(error, BaseExceptionGroup) else error


def _prepare_output_dir(output: Path) -> None:
    """Check for matplotlib and create the report directory, before any measurement. Raises ClickException."""
    if find_spec("matplotlib") is None:
        raise click.ClickException("the report needs matplotlib; run pip install '.[bench]' in a clone of Argosy")
    try:
        output.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise click.ClickException(f"cannot create the directory {output}: {error.strerror}") from error


@click.group(cls=BenchGroup, context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
def main() -> None:
    """Benchmark Argosy on this machine, with real processes over loopback.

    Every commit is synced to disk and every read is verified. Data directories are created in $ARGOSY_BENCH_DIR
    (default: /tmp) and removed at the end. Ctrl-C stops all processes that the benchmark started.

    \b
    Examples:
      argosy bench suite --minutes 5
      argosy bench kv --write --peer etcd --json > new.json
      argosy bench compare old.json new.json --fail
    """
    if not Path(os.environ.get("ARGOSY_BENCH_DIR") or ".").is_dir():
        raise click.ClickException(f"ARGOSY_BENCH_DIR is not a directory: {os.environ['ARGOSY_BENCH_DIR']}")


@main.command(short_help="Run the main benchmarks and write a report. Start here.")
@click.option(
    "--output",
    default="bench-report",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write the report to this directory.",
)
@click.option(
    "--minutes", default=10.0, type=StrictFloatRange(0.1), help="Skip sections that would exceed this time limit."
)
@click.option("--only", multiple=True, type=click.Choice(SECTION_NAMES), help="Run only this section. May be repeated.")
@seed_option
def suite(output: Path, minutes: float, only: tuple[str, ...], seed: int) -> None:
    """Run the main benchmarks and write the report to report.html.

    Argosy is compared with etcd if etcd is installed. The output directory also receives the plots as PNG files, and
    results.json for the `compare` and `report` commands. After Ctrl-C, the report covers the finished measurements and
    the exit code is 130.
    """
    _prepare_output_dir(output)
    from argosy.bench.results.console import progress_reporter
    from argosy.bench.results.environment import environment_row
    from argosy.bench.suite.suite import Suite, select_sections

    parameters = {"minutes": minutes, "only": list(only), "seed": seed}
    with progress_reporter() as progress:
        bench_suite = Suite(output, minutes, seed, progress)
        path = bench_suite.run(environment_row("suite", parameters), select_sections(only))
    click.echo(path)
    if bench_suite.interrupted:
        sys.exit(EXIT_INTERRUPTED)


@main.command(short_help="Rebuild the report from the results of a suite.")
@click.argument("results", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option(
    "--output",
    default="bench-report",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write the report to this directory.",
)
def report(results: Path, output: Path) -> None:
    """Rebuild the report from the results.json file of `argosy bench suite`, without measuring again."""
    _prepare_output_dir(output)
    from argosy.bench.results.compare import read_results
    from argosy.bench.suite import html

    rows = read_results(results)
    if not any("part" in row for row in rows):
        raise click.ClickException(
            f"{results} contains no suite results; pass a results.json from `argosy bench suite`"
        )
    click.echo(html.write_report(output, rows))


@main.command(short_help="Measure puts, gets or the YCSB workloads A to F.")
@click.option("--nodes", default=3, type=click.IntRange(1, NODES_MAX), help="Start this many nodes.")
@click.option("--connections", default=64, type=click.IntRange(1, 4096), help="Open this many TCP connections.")
@click.option(
    "--inflight", default=1, type=click.IntRange(1, 1024), help="Keep this many requests in flight per connection."
)
@click.option("--ranges", default=1, type=click.IntRange(1, 1024), help="Spread the keys over this many ranges.")
@click.option("--read", "operation", flag_value="get", help="Measure linearizable gets.")
@click.option("--write", "operation", flag_value="put", default="put", help="Measure puts of 100 bytes.")
@click.option(
    "--ycsb", "mixes", multiple=True, type=click.Choice("ABCDEF"), help="Run this YCSB workload. May be repeated."
)
@click.option(
    "--keys",
    type=click.Choice(["uniform", "zipfian", "latest"]),
    help="Override the key distribution of the YCSB workload.",
)
@click.option(
    "--records", default=10_000, type=click.IntRange(100, 10_000_000), help="Load this many YCSB records first."
)
@click.option("--value-bytes", default=1_000, type=click.IntRange(100, 1 << 20), help="Use YCSB records of this size.")
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many runs.")
@click.option("--peer", type=click.Choice(["etcd"]), help="Alternate with etcd and print the ratios. Not for --ycsb.")
@seed_option
@json_option
def kv(as_json: bool, peer: str | None, operation: str, mixes: tuple[str, ...], keys: str | None, **shape: Any) -> None:
    """Measure single puts or gets, or the YCSB workloads.

    \b
    A  50% reads, 50% updates (zipfian)
    B  95% reads, 5% updates (zipfian)
    C  reads only (zipfian)
    D  95% reads of new records, 5% inserts (latest)
    E  95% scans of up to 100 records, 5% inserts (zipfian)
    F  50% reads, 50% read-modify-writes (zipfian)

    Puts and gets come from a lightweight process that speaks the wire protocol. It picks keys uniformly and checks the
    value of every get. YCSB uses the client library. It checks that every value read was written for its key and that
    scans miss nothing, and it reads all records back at the end. Several workloads run in sequence on one cluster.
    """
    reject_ignored_options(
        ("operation", "peer") if mixes else ("keys", "records", "value_bytes"), "with" if mixes else "without"
    )
    if mixes:
        from argosy.bench.scenarios import ycsb

        run_and_print(as_json, lambda progress: ycsb.run(ycsb.YcsbParams(mixes, keys=keys or "", **shape), progress))
        return
    from argosy.bench.scenarios.kv import KvParams, run

    kv_options = {name: value for name, value in shape.items() if name not in ("records", "value_bytes")}
    run_and_print(as_json, lambda progress: run(KvParams(operation=operation, **kv_options), peer, progress))


@main.command(short_help="Measure goodput at 2 and 10 times the sustainable load.")
@click.option("--nodes", default=3, type=click.IntRange(1, NODES_MAX), help="Start this many nodes.")
@click.option("--read", "operation", flag_value="get", help="Measure linearizable gets.")
@click.option("--write", "operation", flag_value="put", default="put", help="Measure puts of 100 bytes.")
@click.option("--seconds", default=4.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many rounds.")
@json_option
def overload(nodes: int, operation: str, seconds: float, runs: int, as_json: bool) -> None:
    """Offer 1, 2 and 10 times the sustainable load in an open loop, and compare the goodput with the peak.

    Each round measures the sustainable load first. Goodput (per_second) counts the requests that succeed within one
    second of being due. share_of_peak divides it by the best goodput of the same round.
    """
    from argosy.bench.scenarios.overload import run

    run_and_print(as_json, lambda progress: run(nodes, operation, seconds, runs, progress))


@main.command(short_help="Compare an embedded database with SQLite and LMDB.")
@click.option("--seconds", default=2.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each store this many times.")
@seed_option
@json_option
def embedded(seconds: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare point gets and durable puts of an embedded database with SQLite and LMDB, in alternating runs."""
    from argosy.bench.scenarios.local.embedded import run

    run_and_print(as_json, lambda progress: run(seconds, runs, seed, progress))


@main.command("async", short_help="Compare the async API under asyncio and trio.")
@click.option("--tasks", default=64, type=click.IntRange(1, 4096), help="Run this many concurrent tasks.")
@click.option("--seconds", default=2.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each library this many times.")
@seed_option
@json_option
def event_loops(tasks: int, seconds: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare gets and durable puts of the async API under asyncio and trio, in alternating runs.

    The tasks share one database: first an embedded one, then a connection to a node in another process. Every value
    read is verified. `cpu_us_per_request_all` is the CPU time of the process that runs the tasks.
    """
    from argosy.bench.scenarios.local.event_loops import run

    run_and_print(as_json, lambda progress: run(tasks, seconds, runs, seed, progress))


@main.command(short_help="Compare embedded SQL with SQLite.")
@click.option("--seconds", default=1.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each store this many times.")
@seed_option
@json_option
def sql(seconds: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare embedded SQL through argosy.dbapi with SQLite, in alternating runs.

    The statements are a SELECT and an UPDATE by primary key, a join of ten rows, an aggregate over 100,000 rows, and a
    bulk load with executemany. SQLite uses a file in WAL mode with synchronous=FULL. Every row read is verified.
    """
    from argosy.bench.scenarios.local.sql import run

    run_and_print(as_json, lambda progress: chain.from_iterable(run(seconds, runs, seed, progress)))


@main.command(short_help="Compare TPC-H-like queries with SQLite.")
@click.option(
    "--scale", default=0.01, type=StrictFloatRange(0.001, 0.5), help="Generate this share of 6 million items."
)
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each query this many times.")
@seed_option
@json_option
def tpch(scale: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare the CPU time of 22 analytical queries in an embedded database with that in SQLite.

    The schema, the data and the queries are modelled on TPC-H, but this is not the official benchmark. Every result is
    checked against SQLite's.
    """
    from argosy.bench.scenarios.local.tpch.scenario import run

    run_and_print(as_json, lambda progress: run(scale, runs, seed, progress))


@main.command(short_help="Measure transactions that span two ranges.")
@click.option("--nodes", default=3, type=click.IntRange(1, NODES_MAX), help="Start this many nodes.")
@click.option("--clients", default=64, type=click.IntRange(1, 1024), help="Run this many concurrent clients.")
@click.option(
    "--connections",
    default=1,
    type=click.IntRange(1, 1024),
    help="Share this many connections among the Argosy clients.",
)
@click.option("--ranges", default=2, type=click.IntRange(2, 64), help="Spread the accounts over this many ranges.")
@click.option(
    "--accounts", default=10_000, type=click.IntRange(10, 1_000_000), help="Create this many accounts per range."
)
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many runs.")
@click.option("--peer", type=click.Choice(["etcd"]), help="Alternate with etcd and print the ratios.")
@seed_option
@json_option
def bank(as_json: bool, peer: str | None, **shape: Any) -> None:
    """Measure bank transfers between ranges whose leaders are on different nodes.

    Each transfer is a strictly serializable transaction that reads and writes two keys in two ranges. At the end, the
    total balance must equal the initial total, both in the latest state and at the commit timestamps of some transfers.
    With --peer etcd, the runs alternate with etcd's compare-and-put transaction on one key, from the same number of
    clients.
    """
    from argosy.bench.scenarios.bank import BankParams, run

    if shape["clients"] % shape["connections"]:
        raise click.UsageError("--clients must be a multiple of --connections")
    run_and_print(as_json, lambda progress: run(BankParams(**shape), peer, progress))


@main.command(short_help="Measure watches, compare-and-set, locks and leases.")
@click.option("--seconds", default=2.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many runs.")
@click.option("--leases", default=10_000, type=click.IntRange(0, 100_000), help="Keep this many idle leases alive.")
@click.option("--watches", default=1_000, type=click.IntRange(0, 5_000), help="Keep this many idle watches open.")
@click.option("--idle-seconds", default=10.0, type=SECONDS_TYPE, help="Measure their cost for this long.")
@click.option("--peer", type=click.Choice(["etcd"]), help="Alternate with etcd and print the ratios.")
@json_option
def coordination(as_json: bool, peer: str | None, **options: Any) -> None:
    """Measure the coordination primitives on three nodes, from one asyncio process.

    \b
    watch-latency      from sending a put until a watcher has its event
    watch-events       events per second that reach 100 watchers of one prefix
    compare-and-set    64 clients that each update their own key
    lock               hand-overs of one lock among 8 connections
    idle-coordination  cores per node for idle leases and watches
    """
    from argosy.bench.scenarios.coordination.run import CoordinationParams, run

    run_and_print(as_json, lambda progress: chain.from_iterable(run(CoordinationParams(**options), peer, progress)))


@main.command(short_help="Measure the cost of a request with 1 to 9 nodes.")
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
    from argosy.bench.scenarios.scale import ScaleParams, run

    run_and_print(as_json, lambda progress: run(ScaleParams(**shape), progress))


@main.command(short_help="Measure latency during a split, move, crash and join.")
@click.option("--per-second", default=300.0, type=StrictFloatRange(10), help="Send requests at this rate.")
@click.option("--ranges", default=4, type=click.IntRange(1, 64), help="Start with this many ranges.")
@click.option("--calm", default=3.0, type=StrictFloatRange(0.5), help="Wait this many seconds after each event.")
@seed_option
@json_option
def events(as_json: bool, **shape: Any) -> None:
    """Measure latency while a range splits, a replica moves, a leader is killed and a node joins.

    Reads and updates arrive at a fixed rate, whether or not earlier requests have finished, so an outage affects every
    request that is due during it. Every value read is verified. The output has one line per event, with its duration
    and the latencies until the next event. With --json, the last line has the p50, p99 and maximum latency for every
    100 ms.
    """
    from argosy.bench.scenarios.events import EventsParams, run

    run_and_print(as_json, lambda progress: run(EventsParams(**shape), progress))


@main.command(short_help="Measure the CPU and memory cost of idle ranges.")
@click.option("--ranges", default=10_000, type=click.IntRange(10, 100_000), help="Create this many ranges.")
@click.option("--seconds", default=10.0, type=SECONDS_TYPE, help="Observe the idle cluster for this long.")
@json_option
def idle(ranges: int, seconds: float, as_json: bool) -> None:
    """Measure the CPU and memory cost of ranges that receive no requests."""
    from argosy.bench.scenarios.idle import run

    run_and_print(as_json, lambda progress: run(ranges, seconds, progress))


@main.command(short_help="Measure the write outage after a leader is killed.")
@click.option("--trials", default=10, type=click.IntRange(1, 100), help="Kill the leader this many times.")
@json_option
def failover(trials: int, as_json: bool) -> None:
    """Measure the time from the SIGKILL of a range's leader to the next acknowledged write."""
    from argosy.bench.scenarios.failover import run

    run_and_print(as_json, lambda progress: run(trials, progress))


@main.command(short_help="Measure the pause when a shared directory changes owner.")
@click.option("--trials", default=10, type=click.IntRange(1, 100), help="Kill the owner this many times.")
@json_option
def takeover(trials: int, as_json: bool) -> None:
    """Measure the time from the SIGKILL of a shared directory's owner to the next acknowledged write."""
    from argosy.bench.scenarios.local.takeover import run

    run_and_print(as_json, lambda progress: run(trials, progress))


@main.command(short_help="Measure the speed of the simulator.")
@click.option(
    "--seconds", default=60.0, type=StrictFloatRange(1), help="Inject faults for this many simulated seconds."
)
@click.option("--runs", default=3, type=click.IntRange(1), help="Run this many seeds.")
@click.option("--profile", is_flag=True, help="Print a CPU profile of each run.")
@json_option
def simulator(seconds: float, runs: int, profile: bool, as_json: bool) -> None:
    """Measure the speed of the simulator with three nodes, ten ranges, 100 writes per second and injected faults."""
    from argosy.bench.scenarios.local.simulator import run

    run_and_print(as_json, lambda progress: run(seconds, runs, profile, progress))


@main.command(short_help="Measure replica scheduling for a large cluster.")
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


@main.command(short_help="Check consistency on real nodes, optionally with a crash.")
@click.option("--workload", default="bank", type=click.Choice(sorted(WORKLOADS)), help="Run this workload.")
@click.option("--nodes", default=3, type=click.IntRange(1, NODES_MAX), help="Start this many nodes.")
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
    from argosy.bench.scenarios.check import CheckParams, run

    run_and_print(as_json, lambda progress: [run(CheckParams(**shape))])


@main.command(short_help="Compare two result files.")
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


def run() -> None:
    """Run the command line, in the compiled build if the clone has a current one."""
    exec_compiled_build(PACKAGE_ROOT)
    with flushed_on_exit():
        sys.exit(main(prog_name="argosy bench"))
