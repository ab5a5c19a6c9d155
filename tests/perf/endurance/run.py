"""The endurance run: its cluster, the threads of its load, and its result."""

import json
import shutil
import time
from collections import Counter
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from random import Random
from threading import Event, Thread

import click

import argosy
from argosy import dbapi
from argosy.bench.command.options import (
    json_option,
    seed_option,
)
from argosy.bench.command.output import prepare_output_dir, run_and_print
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, shape_of
from argosy.cli.support.options import TimeSpan
from argosy.ranges.base.keys import SQL_SPACE
from tests.perf.endurance.clients import SIDES, QueueWorker, Updater, initial_rows, key_of, scan_pairs
from tests.perf.endurance.maintenance import Backups, EnduranceCluster
from tests.perf.endurance.plot import plot_endurance
from tests.perf.endurance.samples import Recorder, summarize_fifths

NODES = 3
SAMPLE_SECONDS_MAX = 5.0
SAMPLES_MIN = 20
SCAN_PAUSE_SECONDS = 2.0
FAILURE_PAUSE_SECONDS = 0.2
BACKUPS_PER_RETENTION = 3  # An incremental backup needs its base to be younger than the retention period.
RESTART_FRACTIONS = (0.42, 0.47, 0.52)  # of the run, so that the restarts fall into its middle fifth
JOIN_SECONDS = 60.0
INTERRUPTED_JOIN_SECONDS = 2.0
VERIFY_ATTEMPTS = 3


@dataclass(frozen=True, slots=True)
class EnduranceParams:
    """The options of `python -m tests.perf endurance`."""

    minutes: float
    retention_seconds: float
    keys: int
    clients: int
    seed: int


class _Load:
    """The clients and the maintenance of a cluster, each with a thread. Creating it writes the initial data."""

    def __init__(self, cluster: EnduranceCluster, params: EnduranceParams, resources: ExitStack) -> None:
        def connect() -> argosy.Database:
            return resources.enter_context(argosy.connect(cluster.address()))

        self._cluster = cluster
        self._params = params
        self._pairs = params.keys // len(SIDES)
        self._db = connect()
        self._db.batch(initial_rows(self._pairs))
        self._queue = QueueWorker(dbapi.connect(connect()))
        self._updaters = [
            Updater(connect(), range(number, self._pairs, params.clients), Random(f"{params.seed} {number}"))
            for number in range(params.clients)
        ]
        self._stop = Event()
        self._backups = Backups(cluster, self._stop)
        self._threads: list[Thread] = []
        self.recorder = Recorder()

    def start(self) -> None:
        """Start all threads."""
        tasks: list[Callable[[], None]] = [
            *(partial(self._repeat, "update", each.step) for each in self._updaters),
            partial(self._repeat, "queue", self._queue.step),
            partial(self._repeat, "scan", partial(scan_pairs, self._db, self._pairs), SCAN_PAUSE_SECONDS),
            partial(self._repeat, "backup", self._backups.step, self._params.retention_seconds / BACKUPS_PER_RETENTION),
            self._restart_nodes,
        ]
        for task in tasks:
            thread = Thread(target=task, daemon=True)
            thread.start()
            self._threads.append(thread)

    def stop(self, seconds: float) -> bool:
        """Ask the threads to stop, and return whether they have done so within `seconds`."""
        self._stop.set()
        deadline = time.monotonic() + seconds
        for thread in self._threads:
            thread.join(max(0.0, deadline - time.monotonic()))
        return not any(each.is_alive() for each in self._threads)

    def verify(self) -> None:
        """Stop the load, and check the data and the newest backup. Any failure becomes a problem of the recorder."""
        if not self.stop(JOIN_SECONDS):
            self.recorder.problems[f"an operation was still running {JOIN_SECONDS:.0f} s after the end"] += 1
            return
        checks: list[Callable[[], None]] = [each.verify for each in self._updaters]
        checks += [self._queue.verify, partial(self._backups.verify, self._pairs)]
        for check in checks:
            if not any(self.recorder.attempt("verification", check) for _ in range(VERIFY_ATTEMPTS)):
                self.recorder.problems["the final verification failed"] += 1

    def _repeat(self, kind: str, step: Callable[[], None], pause: float = 0.0) -> None:
        while not self._stop.is_set():
            succeeded = self.recorder.attempt(kind, step)
            self._stop.wait(pause if succeeded else max(pause, FAILURE_PAUSE_SECONDS))

    def _restart_nodes(self) -> None:
        for slot, fraction in enumerate(RESTART_FRACTIONS, 1):
            if self._stop.wait(max(0.0, fraction * self._params.minutes * 60 - self.recorder.elapsed())):
                return
            if not self.recorder.attempt("restart", partial(self._cluster.restart_gracefully, slot, self._stop)):
                return  # Stopping another node could cost the majority.


def run(params: EnduranceParams, output: Path, progress: ProgressFn) -> Generator[ResultRow]:
    """Yield a row for each fifth and one for the whole run. An interrupt or a problem is raised only after those."""
    with EnduranceCluster(params.retention_seconds) as cluster, ExitStack() as resources:
        resources.callback(_keep_logs, cluster, output)
        progress(f"starting {NODES} nodes")
        cluster.start(NODES)
        cluster.split_at([key_of(side, pair) for side in SIDES for pair in (0, params.keys // 4)])
        cluster.split_at([b""], key_space=SQL_SPACE)
        progress(f"loading {params.keys:,} keys")
        load = _Load(cluster, params, resources)
        try:
            load.start()
            _take_samples(cluster, load.recorder, params.minutes * 60, output, progress)
            progress("verifying the data and the newest backup")
            load.verify()
        except BaseException:
            load.stop(INTERRUPTED_JOIN_SECONDS)
            yield from _result_rows(params, load.recorder, is_complete=False)
            raise
        yield from _result_rows(params, load.recorder, is_complete=True)
    if load.recorder.problems:
        raise BenchFailed(f"{next(iter(load.recorder.problems))}; the nodes' logs are in {output}")


def _keep_logs(cluster: EnduranceCluster, output: Path) -> None:
    for log in cluster.directory.glob("n*.log"):
        with suppress(OSError):
            shutil.copy(log, output)


def _take_samples(
    cluster: EnduranceCluster, recorder: Recorder, seconds: float, output: Path, progress: ProgressFn
) -> None:
    interval = min(SAMPLE_SECONDS_MAX, seconds / SAMPLES_MIN)
    with (output / "samples.jsonl").open("w") as file:
        while recorder.elapsed() < seconds:
            time.sleep(interval - recorder.elapsed() % interval)
            recorder.problems.update(cluster.revive())
            sample = recorder.sample(cluster)
            print(json.dumps(sample), file=file, flush=True)
            problem = "".join(f"; FAILED: {each}" for each in list(recorder.problems)[:1])
            progress(
                f"{sample['at']:,.0f} of {seconds:,.0f} s: {sample['per_second']:,.0f} operations/s, "
                f"{sample['failed']} failed, memory {sample['memory_mib']:,.0f} MiB, "
                f"disk {sample['disk_mib']:,.0f} MiB{problem}"
            )


def _last_to_first(fifths: list[ResultRow], name: str) -> float | None:
    first, last = fifths[0][name], fifths[-1][name]
    return round(last / first, 3) if first and last is not None else None


def _result_rows(params: EnduranceParams, recorder: Recorder, is_complete: bool) -> Iterator[ResultRow]:
    if not recorder.samples:
        return
    shape = shape_of(params)
    fifths = summarize_fifths(recorder.samples)
    for number, figures in enumerate(fifths, 1):
        yield {"peer": "argosy", "operation": f"endurance, fifth {number}", "shape": shape, **figures}
    events = Counter(each["kind"] for sample in recorder.samples for each in sample["events"] if each["succeeded"])
    yield {
        "peer": "argosy",
        "operation": "endurance",
        "shape": shape,
        "seconds": recorder.samples[-1]["at"],
        "last_to_first_rate": _last_to_first(fifths, "per_second"),
        "last_to_first_per_loop": _last_to_first(fifths, "per_1000_loops"),
        "backups": events["backup"],
        "restarts": events["restart"],
        "verified": is_complete and not recorder.problems,
        "errors": [{"error": text, "count": count} for text, count in list(recorder.errors.items())],
        "problems": list(recorder.problems),
        "timeline": recorder.samples,
    }


@click.command("endurance", short_help="Check that rate, memory and disk use stay level over time.")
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
def endurance_command(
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

    def measure(progress: Callable[[str], None]) -> Iterator[ResultRow]:
        params = EnduranceParams(minutes, retention_seconds, keys, clients, seed)
        with closing(run(params, directory, progress)) as rows:
            for row in rows:
                yield row
                if "timeline" in row:
                    plot_endurance(row["timeline"]).savefig(directory / "endurance.png")

    run_and_print(as_json, measure)
