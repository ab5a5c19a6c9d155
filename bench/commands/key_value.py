"""Commands that measure key-value requests and transactions on a local cluster."""

from itertools import chain
from typing import Any

import click

from argosy.bench.commands.options import (
    NODES_MAX,
    SECONDS_TYPE,
    json_option,
    nodes_option,
    operation_options,
    peer_option,
    reject_ignored_options,
    runs_option,
    seed_option,
)
from argosy.bench.commands.output import run_and_print
from argosy.cli.support.options import ByteSize

BEST_ACCOUNTS_MIN = 10_000  # The search runs up to 2,048 transfers at once, and an aborted one fails the benchmark.

best_option = click.option(
    "--best", is_flag=True, help="Also find each system's best concurrency, and measure it there."
)


@click.command(short_help="Measure puts, gets or the YCSB workloads A to F.")
@nodes_option
@click.option(
    "--connections",
    default=64,
    type=click.IntRange(1, 4096),
    help="Run this many clients with connections of their own.",
)
@click.option(
    "--inflight", default=1, type=click.IntRange(1, 1024), help="Keep this many requests in flight per client."
)
@click.option("--ranges", default=1, type=click.IntRange(1, 1024), help="Spread the keys over this many ranges.")
@click.option("--pinned", is_flag=True, help="Give each client the keys of one range, and not those of all.")
@best_option
@operation_options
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
@click.option("--value-bytes", default=1_000, type=ByteSize(100, 1 << 20), help="Use YCSB records of this size.")
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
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
    pinned = shape.pop("pinned")
    best = shape.pop("best")
    reject_ignored_options(("pinned",) if best else (), "with --best")
    reject_ignored_options(
        ("operation", "peer", "pinned", "best") if mixes else ("keys", "records", "value_bytes"),
        "with --ycsb" if mixes else "without --ycsb",
    )
    if mixes:
        from argosy.bench.scenarios import ycsb

        run_and_print(as_json, lambda progress: ycsb.run(ycsb.YcsbParams(mixes, keys=keys or "", **shape), progress))
        return
    from argosy.bench.scenarios.kv import KvParams, run

    kv_options = {name: value for name, value in shape.items() if name not in ("records", "value_bytes")}
    params = KvParams(operation=operation, all_ranges=not pinned, best=best, **kv_options)
    run_and_print(as_json, lambda progress: run(params, peer, progress))


@click.command(short_help="Measure transactions that span two ranges.")
@nodes_option
@click.option("--clients", default=64, type=click.IntRange(1, 1024), help="Run this many concurrent clients.")
@click.option(
    "--connections",
    default=1,
    type=click.IntRange(1, 1024),
    help="Share this many connections among the clients.",
)
@click.option("--ranges", default=2, type=click.IntRange(2, 1000), help="Spread the accounts over this many ranges.")
@click.option(
    "--accounts", default=10_000, type=click.IntRange(10, 1_000_000), help="Create this many accounts per range."
)
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@click.option("--add", is_flag=True, help="Change the accounts with tx.add, instead of reading and writing them.")
@click.option("--hot", is_flag=True, help="Let every transfer touch one and the same account.")
@click.option(
    "--peer",
    type=click.Choice(["etcd", "puts", "reads"]),
    help="Alternate with etcd, with Argosy's puts or with transfers that read, and print the ratios.",
)
@seed_option
@best_option
@json_option
def bank(as_json: bool, peer: str | None, **shape: Any) -> None:
    """Measure bank transfers between ranges whose leaders are on different nodes.

    Each transfer is a strictly serializable transaction that reads and writes two keys in two ranges. At the end, the
    total balance must equal the initial total, both in the latest state and at the commit timestamps of some transfers.

    With --peer etcd, the runs alternate with the same transfers on etcd, which reads both accounts and then writes both
    if they are unchanged, also with --add. With --peer puts, they alternate with puts to one range of another cluster.
    The ratio of `cpu_us_per_request_all` is then the nodes' cost of a transfer, in puts. With --add and --peer reads,
    they alternate with transfers that read the same accounts.
    """
    from argosy.bench.scenarios.bank import BankParams, run

    if shape["clients"] % shape["connections"]:
        raise click.UsageError("--clients must be a multiple of --connections")
    if peer == "reads" and not shape["add"]:
        raise click.UsageError("--peer reads needs --add")
    if shape["best"] and shape["hot"]:
        raise click.UsageError("--best cannot be combined with --hot, where more clients only wait longer")
    if shape["best"] and shape["ranges"] * shape["accounts"] < BEST_ACCOUNTS_MIN:
        raise click.UsageError(f"--best needs {BEST_ACCOUNTS_MIN:,} accounts in all; raise --accounts or --ranges")
    run_and_print(as_json, lambda progress: run(BankParams(**shape), peer, progress))


@click.command(short_help="Measure watches, compare-and-set, locks and leases.")
@click.option("--seconds", default=2.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@click.option("--leases", default=10_000, type=click.IntRange(0, 100_000), help="Keep this many idle leases alive.")
@click.option("--watches", default=1_000, type=click.IntRange(0, 5_000), help="Keep this many idle watches open.")
@click.option("--idle-seconds", default=10.0, type=SECONDS_TYPE, help="Measure their cost for this long.")
@peer_option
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


@click.command(short_help="Measure puts and gets through the etcd gateway.")
@click.option("--connections", default=64, type=click.IntRange(1, 512), help="Open this many TCP connections.")
@click.option(
    "--inflight", default=1, type=click.IntRange(1, 64), help="Keep this many requests in flight per connection."
)
@click.option("--ranges", default=1, type=click.IntRange(1, 100), help="Spread Argosy's keys over this many ranges.")
@click.option("--keys", default=10_000, type=click.IntRange(100, 1_000_000), help="Load this many keys first.")
@click.option("--seconds", default=3.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@peer_option
@seed_option
@best_option
@json_option
def etcd(as_json: bool, peer: str | None, **options: Any) -> None:
    """Measure puts of 100 bytes and linearizable gets through etcd's API, on three nodes with gateways.

    One minimal gRPC client spreads its connections over all nodes, picks keys uniformly, and checks the value of every
    get. With --peer etcd, it sends the same requests to three etcd members.
    """
    from argosy.bench.scenarios.coordination.etcd_api import EtcdApiParams, run

    run_and_print(as_json, lambda progress: chain.from_iterable(run(EtcdApiParams(**options), peer, progress)))


@click.command(short_help="Measure the CPU and memory cost of idle ranges.")
@click.option("--ranges", default=10_000, type=click.IntRange(10, 100_000), help="Create this many ranges.")
@click.option("--seconds", default=10.0, type=SECONDS_TYPE, help="Observe the idle cluster for this long.")
@json_option
def idle(ranges: int, seconds: float, as_json: bool) -> None:
    """Measure the CPU and memory cost of ranges that receive no requests."""
    from argosy.bench.scenarios.idle import run

    run_and_print(as_json, lambda progress: run(ranges, seconds, progress))


@click.command(short_help="Measure many clients on one counter against one client.")
@nodes_option
@click.option("--clients", default=64, type=click.IntRange(2, 4096), help="Run this many clients.")
@click.option("--connections", default=4, type=click.IntRange(1, 256), help="Spread them over this many connections.")
@click.option("--seconds", default=4.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@json_option
def contention(as_json: bool, **shape: Any) -> None:
    """Increment one key through `db.run` with many clients and with one, in alternating runs.

    The last line has the ratio of the rates. p99_over_mean shows how evenly the clients are served, and
    attempts_per_commit how much work is wasted.
    """
    from argosy.bench.scenarios.contention import ContentionParams, run

    run_and_print(as_json, lambda progress: run(ContentionParams(**shape), progress))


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
