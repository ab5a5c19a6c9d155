"""The demo, step by step; see the package's chapter. Exit code 0: nothing was lost and nothing is wrong."""

import sys
import time

import click

import argosy
from argosy.bench.demo import accounts, airports
from argosy.bench.demo.output import Printer
from argosy.bench.demo.range_watcher import RangeWatcher
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.results.errors import BenchFailed
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.messages import ClusterSettings

NODES = 3
RULES = ClusterSettings(replicas=3, split_bytes=512 << 10, dead_milliseconds=3_000)
TARGET_RANGES = 8
SETTLE_SECONDS_MAX = 40.0
TRANSFER_SECONDS = 2.0


def load_airports(db: argosy.Database, rows: dict[bytes, bytes], printer: Printer) -> None:
    """Write all airports, and say how fast it went."""
    started = time.monotonic()
    with printer.progress("airports", len(rows)) as counter:
        db.batch(counter.track(rows.items()))
    seconds = time.monotonic() - started
    printer.print_line(
        f"{len(rows):,} airports written in {seconds:.1f} s: {len(rows) / seconds:,.0f} a second, each synced"
    )


def wait_for_ranges(cluster: ProcessCluster, printer: Printer) -> None:
    """Ranges split by size, and their leaders spread over the nodes, by themselves."""

    def spread() -> bool:
        found = cluster.ranges()
        leaders = {each.leader for each in found if each.leader}
        printer.print_progress(f"{len(found)} ranges, led from {len(leaders)} nodes")
        return len(found) >= TARGET_RANGES and len(leaders) == NODES

    wait_for(f"{TARGET_RANGES} ranges led from {NODES} nodes", spread, SETTLE_SECONDS_MAX)
    cluster.wait_healthy(NODES, SETTLE_SECONDS_MAX)
    found = cluster.ranges()
    printer.print_ranges(f"{len(found)} ranges, split and spread by themselves", found)


def kill_and_replace(cluster: ProcessCluster, printer: Printer) -> float:
    """SIGKILL the node that leads most, let a fourth node join; the seconds until all is whole again."""
    status = max(cluster.nodes(), key=lambda each: each.leaders)
    cluster.kill(cluster.slot_of(status.node))
    started = time.monotonic()
    printer.print_line(f"node {status.node}, which led {status.leaders} ranges, is killed with SIGKILL")
    cluster.add_node()
    printer.print_line("a fourth node starts and joins")

    def replaced() -> bool:
        state, found = cluster.request(GetClusterStatus()), cluster.ranges()
        left = sum(status.node in {each.node for each in one.descriptor.replicas} for one in found)
        printer.print_progress(f"{left} of {len(found)} ranges still count on the dead node")
        return state.under_replicated == 0 and state.unavailable == 0 and not state.active_operators and not left

    wait_for("every range whole again without the dead node", replaced, SETTLE_SECONDS_MAX)
    return time.monotonic() - started


def verify(db: argosy.Database, rows: dict[bytes, bytes], countries: list[str], printer: Printer) -> list[str]:
    """Read everything back; what is lost or wrong."""
    problems = []
    found = dict(db.scan())
    missing = sum(key not in found for key in rows)
    changed = sum(found.get(key, value) != value for key, value in rows.items())
    unexpected = len(found.keys() - rows.keys() - {accounts.account_key(each) for each in countries})
    for count, text in (
        (missing, "airports are lost"),
        (changed, "airports are changed"),
        (unexpected, "keys are strange"),
    ):
        if count:
            problems.append(f"{count} {text}")
    expected, actual = len(countries) * accounts.OPENING_BALANCE, accounts.total_balance(db, countries)
    if actual != expected:
        problems.append(f"the accounts hold {actual:,}, not {expected:,}")
    if not problems:
        printer.print_line(
            f"all {len(rows):,} airports read back equal; {len(countries)} accounts hold {actual:,}, as at first"
        )
    return problems


def run_demo(cluster: ProcessCluster, printer: Printer) -> list[str]:
    """The whole story; what is lost or wrong at its end."""
    rows, countries = airports.rows(), airports.countries()
    printer.print_line(f"three nodes start, each a process with a directory in {cluster.directory}")
    cluster.start(NODES, RULES)
    printer.print_line(f"a cluster of {NODES} nodes: {', '.join(each.address for each in cluster.nodes())}")
    watcher = RangeWatcher(cluster)
    watcher.start()
    with argosy.connect(cluster.address()) as db:
        accounts.open_accounts(db, countries)
        clients = accounts.TransferClients(cluster.address(), countries)
        clients.start()
        printer.print_line(f"{accounts.CLIENTS} clients move money between {len(countries)} accounts from now on")
        load_airports(db, rows, printer)
        wait_for_ranges(cluster, printer)
        before, since = clients.stats.committed, time.monotonic()
        clients.stats.take_longest_pause()
        time.sleep(TRANSFER_SECONDS)
        rate = (clients.stats.committed - before) / (time.monotonic() - since)
        pause = clients.stats.take_longest_pause()
        printer.print_line(
            f"{rate:,.0f} transfers a second over {len(cluster.ranges())} ranges; longest pause {pause:.2f} s"
        )
        seconds = kill_and_replace(cluster, printer)
        pause = clients.stats.take_longest_pause()
        printer.print_line(
            f"every range has three living replicas again, {seconds:.1f} s after; longest pause {pause:.2f} s"
        )
        time.sleep(TRANSFER_SECONDS)
        clients.stop()
        watcher.stop()
        tally = clients.stats
        printer.print_line(
            f"{tally.committed:,} transfers done, {tally.aborted} aborted, {tally.unknown} with unknown outcome, "
            f"{tally.unavailable} not taken"
        )
        printer.print_histories("What became of each range", watcher.histories)
        return verify(db, rows, countries, printer)


@click.command()
@click.option("--folder", type=click.Path(exists=True, file_okay=False), help="Where the directories go.")
def main(folder: str | None) -> None:
    """Three nodes, 28,000 airports, moving money, a killed node, and a count at the end."""
    printer = Printer()
    try:
        with ProcessCluster(folder) as cluster:
            problems = run_demo(cluster, printer)
    except (BenchFailed, argosy.Unavailable, argosy.OutcomeUnknown) as error:
        problems = [str(error)]
    for each in problems:
        printer.print_line(f"WRONG: {each}")
    sys.exit(1 if problems else 0)


if __name__ == "__main__":
    main()
