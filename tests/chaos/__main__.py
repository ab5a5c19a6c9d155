"""The command line of a chaos run: set-up, the schedule of faults, the report and the clean-up."""

import os
import shutil
import signal
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import islice
from pathlib import Path
from random import Random

import click

from argosy.bench.results.errors import BenchFailed
from argosy.testing.checkers.history import Violation
from tests.chaos import history
from tests.chaos.cluster import ZONES, Cluster
from tests.chaos.disks import create_disks
from tests.chaos.faults import DISK_FAULTS, FAULTS, NETWORK_FAULTS, ZONE_FAULTS, Injection
from tests.chaos.network import Network
from tests.chaos.outage import Outage, longest_outage
from tests.chaos.system import Unsupported

BASELINE = "no fault"
BASELINE_SECONDS = 3.0
AFTERMATH_SECONDS = 2.0  # A node that has come back can still cause an outage, for example by taking leaders back.
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
STARTED = time.monotonic()


def say(text: str) -> None:
    click.echo(f"[{time.monotonic() - STARTED:6.1f} s] {text}")


def parse_faults(_context: click.Context, _parameter: click.Parameter, text: str) -> list[str]:
    groups = {"all": FAULTS, "network": NETWORK_FAULTS} | {name: [name] for name in FAULTS | ZONE_FAULTS}
    groups["zones"] = ZONE_FAULTS
    names = [name.strip() for name in text.split(",")]
    if unknown := [name for name in names if name not in groups]:
        raise click.BadParameter(f"unknown fault {unknown[0]!r}; choose from {', '.join(groups)}")
    faults = list(dict.fromkeys(fault for name in names for fault in groups[name]))
    if len({fault in ZONE_FAULTS for fault in faults}) > 1:
        raise click.BadParameter("the faults of zones need a cluster of their own, so run them separately")
    return faults


def set_up(cleanup: ExitStack, kinds: list[str], nodes: int, seed: int) -> tuple[Cluster, list[str]]:
    """Create what the faults need. Returns the cluster, not yet started, and the faults that this machine supports."""
    folder = Path(tempfile.mkdtemp(prefix="argosy-chaos-"))
    cleanup.callback(shutil.rmtree, folder, ignore_errors=True)
    network, disks, skipped = None, {}, {}
    needs_network = [*NETWORK_FAULTS, "isolate-zone"]
    if any(kind in needs_network or kind in DISK_FAULTS for kind in kinds):
        try:
            network = Network(nodes)
        except Unsupported as reason:
            skipped |= dict.fromkeys(needs_network, reason)
    if any(kind in DISK_FAULTS for kind in kinds):
        try:
            disks = create_disks(folder, nodes, cleanup)
        except Unsupported as reason:
            skipped |= dict.fromkeys(DISK_FAULTS, reason)
    for kind in kinds:
        if kind in skipped:
            say(f"skipping {kind}: {skipped[kind]}")
    cluster = cleanup.enter_context(Cluster(nodes, seed, network, disks))
    return cluster, [kind for kind in kinds if kind not in skipped]


def schedule(kinds: list[str], seed: int) -> Iterator[tuple[str, Random]]:
    """Yield every kind once per round, each with a generator of its own, so that timing cannot change later faults."""
    random = Random(seed)
    while True:
        for kind in random.sample(kinds, len(kinds)):
            yield kind, Random(random.getrandbits(64))


def inject(cluster: Cluster, kind: str, random: Random, seconds: float) -> Outage:
    """Run one fault from a healthy cluster to its recovery. Returns the longest outage in between."""
    victim, peer = random.sample(cluster.slots, 2)
    if cluster.zones:
        cluster.prefer_zone(cluster.zones[victim])
        leaders = f"zone {cluster.zones[victim]} has all leaders"
    else:
        control_leader = random.choice(cluster.slots)
        cluster.place_leaders(control_leader)
        leaders = f"node {control_leader} leads the placement driver"
    cluster.wait_for_progress()

    def announce(text: str) -> None:
        say(f"{kind}: {text} ({leaders})")

    injection = Injection(cluster, random, victim, peer, seconds, announce)
    (FAULTS | ZONE_FAULTS)[kind](injection)
    repaired = time.monotonic()
    cluster.wait_until_healthy()
    cluster.run_for(AFTERMATH_SECONDS)
    cluster.wait_for_progress()
    outage = measure(cluster, injection.measured_from)
    origin, event = (repaired, "repair") if outage.began >= repaired else (injection.measured_from, "fault")
    say(f"  outage {outage.seconds:.2f} s: {outage.probe}, from {outage.began - origin:.1f} s after the {event}")
    return outage


def measure(cluster: Cluster, start: float) -> Outage:
    end = time.monotonic()
    cluster.poll()
    return longest_outage(cluster.probes, start, end)


def run(cluster: Cluster, kinds: list[str], outages: dict[str, list[Outage]], options: dict) -> None:
    say(f"seed {options['seed']}: starting {len(cluster.slots)} nodes and {options['clients']} clients")
    cluster.form()
    for slot in range(1, options["clients"] + 1):
        cluster.start_client(slot)
    cluster.wait_for_progress()
    start = time.monotonic()
    cluster.run_for(BASELINE_SECONDS)
    outages[BASELINE] = [measure(cluster, start)]
    for kind, random in islice(schedule(kinds, options["seed"]), options["count"]):
        outage = inject(cluster, kind, random, options["hold"])
        outages.setdefault(kind, []).append(outage)
    for slot in list(cluster.clients):
        cluster.kill_client(slot)
    cluster.read_everything()
    cluster.wait_for_scrapes()


def report(kinds: list[str], outages: dict[str, list[Outage]]) -> None:
    click.echo(f"\n{'fault':<12} {'runs':>4} {'median':>8} {'longest':>8}  longest outage seen by")
    for kind in (BASELINE, *kinds):
        if found := outages.get(kind):
            median, worst = statistics.median(each.seconds for each in found), max(found)
            click.echo(f"{kind:<12} {len(found):>4} {median:>6.2f} s {worst.seconds:>6.2f} s  {worst.probe}")
        else:
            click.echo(f"{kind:<12} {0:>4}")
    click.echo(f"load average {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores\n")


def judge(records: list[history.Record]) -> bool:
    """Check the history and print the result. Returns True if no violation was found."""
    outcomes = Counter(record.outcome for record in history.final_records(records))
    counts = ", ".join(f"{outcomes[name]:,} {name}" for name in ("ok", "failed", "unknown"))
    say(f"checking {outcomes.total():,} operations ({counts})")
    try:
        history.check(records)
    except Violation as violation:
        say(f"VIOLATION: {violation}")
        return False
    say("no violation of linearizability or strict serializability")
    return True


def ignore_stop_signals() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)


@click.command(context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
@click.option("--seed", type=int, default=lambda: Random().randrange(10**6), help="Repeat this schedule of faults.")
@click.option("--count", type=click.IntRange(1, 300), default=len(FAULTS), help="Inject this many faults.")
@click.option("--hold", type=click.IntRange(1, 120), default=12, help="Keep each fault for this many seconds.")
@click.option(
    "--faults",
    default="all",
    callback=parse_faults,
    help=f"Inject these faults, separated by commas: all, network, {', '.join(FAULTS)}. "
    f"With zones, {' or '.join(ZONE_FAULTS)}, six nodes in three zones lose a zone.",
)
@click.option("--nodes", type=click.Choice([3, 5]), default=3, help="Run this many nodes, each leading one range.")
@click.option("--clients", type=click.IntRange(1, 16), default=2, help="Run this many client processes.")
@click.option("--output", type=click.Path(file_okay=False, path_type=Path), help="Copy logs and histories here.")
def main(faults: list[str], output: Path | None, **options: int) -> None:
    """Inject faults into a cluster of real processes, check the clients' history, and print the outages.

    An outage is the longest time in which a client that could reach a majority completed no read of some range, no
    write to some range, or no transaction over some pair of ranges. Clients with an even number read from the nearest
    replica. Network faults and power cuts need root on Linux, and are skipped elsewhere.

    The exit status is 1 after a violation, an internal error or a failed scrape, if a process ended by itself, or if
    the cluster did not recover.
    """
    for number in STOP_SIGNALS:
        signal.signal(number, signal.default_int_handler)
    try:
        with ExitStack() as cleanup:
            try:
                passed = run_and_judge(cleanup, faults, output, options)
            finally:
                ignore_stop_signals()  # A second Ctrl-C must not cut the clean-up short.
    except KeyboardInterrupt:
        say("interrupted; all processes, mounts and temporary files are removed")
        sys.exit(130)
    sys.exit(0 if passed else 1)


def run_and_judge(cleanup: ExitStack, faults: list[str], output: Path | None, options: dict) -> bool:
    cluster, kinds = set_up(
        cleanup, faults, len(ZONES) if faults[0] in ZONE_FAULTS else options["nodes"], options["seed"]
    )
    if not kinds:
        raise click.UsageError("this machine supports none of the chosen faults")
    if output is not None:
        output.mkdir(parents=True, exist_ok=True)
        cleanup.callback(shutil.copytree, cluster.logs, output, dirs_exist_ok=True)
    outages: dict[str, list[Outage]] = {}
    completed = False
    try:
        run(cluster, kinds, outages, options)
        completed = True
    except BenchFailed as failure:
        say(f"FAILED: {failure}")
        for slot in list(cluster.clients):  # The history is complete only when nothing adds to it.
            cluster.kill_client(slot)
    cluster.close()
    report(kinds, outages)
    passed = judge(cluster.records) and completed
    if not passed and output is None:
        say(f"to repeat the schedule and keep the logs, add: --seed {options['seed']} --output DIR")
    return passed


if __name__ == "__main__":
    main(prog_name="python -m tests.chaos")
