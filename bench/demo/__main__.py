"""The steps of the demo. The exit code is 0 if no data was lost or changed."""

import signal
import sys
import time

import click

import argosy
from argosy.bench.demo import accounts, airports
from argosy.bench.demo.output import Printer
from argosy.bench.demo.range_watcher import RangeWatcher
from argosy.bench.demo.summary import DemoResult
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.results.errors import BenchFailed
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.messages import ClusterSettings

NODES = 3
CLUSTER_SETTINGS = ClusterSettings(replicas=3, split_bytes=512 << 10, dead_milliseconds=3_000)
TARGET_RANGES = 8
SETTLE_SECONDS_MAX = 180.0  # Replacing a node takes over 40 s on a busy machine.
TRANSFER_SECONDS = 2.0


def load_airports(db: argosy.Database, rows: dict[bytes, bytes], printer: Printer) -> float:
    """Write all airports, and return the elapsed seconds."""
    started = time.monotonic()
    with printer.progress("airports", len(rows)) as counter:
        db.batch(counter.track(rows.items()))
    seconds = time.monotonic() - started
    printer.print_line(f"loaded {len(rows):,} airports in {seconds:.1f} s, synced to disk")
    return seconds


def wait_for_ranges(cluster: ProcessCluster, printer: Printer) -> None:
    """Wait until the cluster has split the data by size and spread the leaders over all nodes."""

    def balanced() -> bool:
        ranges = cluster.ranges()
        leaders = {each.leader for each in ranges if each.leader}
        printer.print_progress(f"ranges: {len(ranges)}, nodes with leaders: {len(leaders)}")
        return len(ranges) >= TARGET_RANGES and len(leaders) == NODES

    wait_for(f"{TARGET_RANGES} ranges with leaders on {NODES} nodes", balanced, SETTLE_SECONDS_MAX)
    cluster.wait_healthy(NODES, SETTLE_SECONDS_MAX)
    ranges = cluster.ranges()
    printer.print_ranges(f"{len(ranges)} ranges, split and balanced automatically", ranges)


def trace_transfer(db: argosy.Database, countries: list[str], printer: Printer) -> None:
    """Print the trace of a transfer between the first and the last account, which lie in different ranges."""
    source, target = min(countries), max(countries)
    db.run(accounts.transfer, target, source, 1)  # This refreshes the routes after the splits.
    with db.trace() as trace:
        db.run(accounts.transfer, source, target, 1)
    printer.print_trace(f"traced one transfer from {source} to {target}, across two ranges", trace)


def measure_transfers(stats: accounts.TransferStats, printer: Printer) -> float:
    """Return the transfers per second over `TRANSFER_SECONDS`. Also resets the longest pause."""
    committed_before, started = stats.committed, time.monotonic()
    stats.take_longest_pause()
    time.sleep(TRANSFER_SECONDS)
    rate = (stats.committed - committed_before) / (time.monotonic() - started)
    printer.print_line(f"{rate:,.0f} transfers per second; longest pause {stats.take_longest_pause():.2f} s")
    return rate


def kill_and_replace(cluster: ProcessCluster, printer: Printer) -> tuple[int, float]:
    """Kill the node with the most leaders and add a new one. Returns the killed node's id and the recovery seconds."""
    victim = max(cluster.nodes(), key=lambda each: each.leaders)
    cluster.kill(cluster.slot_of(victim.node))
    started = time.monotonic()
    printer.print_line(f"killed node {victim.node}, the leader of {victim.leaders} ranges, with SIGKILL")
    cluster.add_node()
    printer.print_line("started a fourth node")

    def replaced() -> bool:
        status, ranges = cluster.request(GetClusterStatus()), cluster.ranges()
        remaining = sum(victim.node in {replica.node for replica in each.descriptor.replicas} for each in ranges)
        printer.print_progress(f"{remaining} of {len(ranges)} ranges have a replica on the dead node")
        return not (status.under_replicated or status.unavailable or status.active_operators or remaining)

    wait_for("the dead node's replicas to be replaced", replaced, SETTLE_SECONDS_MAX)
    seconds = time.monotonic() - started
    printer.print_line("every range has three live replicas again")
    return victim.node, seconds


def verify(db: argosy.Database, rows: dict[bytes, bytes], countries: list[str]) -> list[str]:
    """Read all data back, and return a description of each kind of problem found."""
    stored = dict(db.scan())
    counts = {
        "Missing airports": sum(key not in stored for key in rows),
        "Changed airports": sum(stored.get(key, value) != value for key, value in rows.items()),
        "Unexpected keys": len(stored.keys() - rows.keys() - {accounts.account_key(each) for each in countries}),
    }
    problems = [f"{label}: {count:,}" for label, count in counts.items() if count]
    expected, actual = len(countries) * accounts.OPENING_BALANCE, accounts.total_balance(db, countries)
    if actual != expected:
        problems.append(f"Total balance: {actual:,}, expected {expected:,}")
    return problems


def run_demo(cluster: ProcessCluster, printer: Printer) -> DemoResult:
    """Run all steps of the demo and return its outcome."""
    rows, countries = airports.rows(), airports.countries()
    if not airports.is_real():
        printer.print_line("using generated airports; `pip install airportsdata` provides the real ones")
    printer.print_line(f"starting {NODES} node processes with data in {cluster.directory}")
    cluster.start(NODES, CLUSTER_SETTINGS)
    printer.print_line(f"the cluster is up: {', '.join(each.address for each in cluster.nodes())}")
    watcher = RangeWatcher(cluster)
    watcher.start()
    with argosy.connect(cluster.address()) as db:
        accounts.open_accounts(db, countries)
        clients = accounts.TransferClients(cluster.address(), countries)
        clients.start()
        printer.print_line(f"started {accounts.CLIENTS} clients that transfer money between {len(countries)} accounts")
        load_seconds = load_airports(db, rows, printer)
        wait_for_ranges(cluster, printer)
        trace_transfer(db, countries, printer)
        transfers_per_second = measure_transfers(clients.stats, printer)
        killed_node, recovery_seconds = kill_and_replace(cluster, printer)
        pause_seconds = clients.stats.take_longest_pause()
        time.sleep(TRANSFER_SECONDS)
        clients.stop()
        watcher.stop()
        printer.print_histories("Replicas and leaders during the demo, by node id", watcher.histories)
        printer.print_line("reading back all data")
        return DemoResult(
            airports=len(rows),
            accounts=len(countries),
            ranges=len(cluster.ranges()),
            killed_node=killed_node,
            load_seconds=load_seconds,
            transfers_per_second=transfers_per_second,
            pause_seconds=pause_seconds,
            recovery_seconds=recovery_seconds,
            transfers=clients.stats,
            problems=verify(db, rows, countries),
        )


@click.command()
@click.option("--folder", type=click.Path(exists=True, file_okay=False), help="Create the data directories here.")
def main(folder: str | None) -> None:
    """Start three nodes, load data, kill a node during transactions, and verify that nothing was lost."""
    printer = Printer()
    for number in (signal.SIGTERM, signal.SIGHUP):  # These stop the nodes and remove their data, as Ctrl-C does.
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        with ProcessCluster(folder) as cluster:
            result = run_demo(cluster, printer)
    except (BenchFailed, argosy.Unavailable, argosy.OutcomeUnknown) as error:
        printer.print_line(f"FAILED: {error}")
        sys.exit(1)
    except KeyboardInterrupt:
        sys.exit(130)
    printer.print_summary(result)
    sys.exit(1 if result.problems else 0)


if __name__ == "__main__":
    main()
