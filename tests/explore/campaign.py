"""The resumable search with two departures.

It runs in batches, each of which extends one first departure by a few second ones. The next batch goes to the scenario
that has had the least CPU time, and there to the first departure that has had the fewest schedules. Both kinds of
departures are shuffled, so a search that ends early is an even sample.

A group of shapes counts as one scenario with a larger share of the time. Its first choice is a shape, not a departure.
"""

import json
import os
import time
from collections.abc import Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from dataclasses import dataclass
from hashlib import sha256
from multiprocessing import get_context
from pathlib import Path
from random import Random
from typing import NamedTuple

from tests.explore.departures import Departure, Schedule, next_departures, parse_departure
from tests.explore.forking import run, warm_stage
from tests.explore.shapes import GROUPS
from tests.mutants.mutant import ROOT

BATCH_SCHEDULES = 16
GROUP_SHARE = 8  # A group of shapes gets as much time as this many scenarios.
SOURCES = ("node", "ranges", "txn", "argosy/runtime", "argosy/testing", "tests/simulator", "tests/explore")


@dataclass
class Progress:
    """The search of one scenario. For each first departure, `done` counts the schedules run, and `totals` all."""

    done: dict[str, int]
    totals: dict[str, int]
    seconds: float = 0.0

    def unfinished(self) -> list[str]:
        """Return the first departures that need another batch."""
        return [first for first, count in self.done.items() if count != self.totals.get(first)]

    def __str__(self) -> str:
        estimate = sum(self.totals.values()) * len(self.done) // max(len(self.totals), 1)
        extent = f"of about {estimate:,}" if self.unfinished() else "(all)"
        return (
            f"{sum(self.done.values()):,} schedules {extent}, "
            f"after {len(self.totals)} of {len(self.done)} first choices, in {self.seconds:.0f} s"
        )


class Batch(NamedTuple):
    """The second departures from position `start` on, after one first departure."""

    name: str
    first: str
    start: int


class BatchResult(NamedTuple):
    """The number of all second departures after a batch's first one, and the CPU time of the batch."""

    total: int
    seconds: float


class Campaign:
    """The search of some scenarios, whose progress is kept at `path`. A change to the source starts it again."""

    def __init__(self, names: Sequence[str], path: Path) -> None:
        self._names = names
        self._path = path
        self._digest = _source_digest()
        saved = json.loads(path.read_text()).get(self._digest, {}) if path.exists() else {}
        self.progress = {name: Progress(**fields) for name, fields in saved.items()}
        for name in names:
            if name not in self.progress:
                self.progress[name] = Progress(dict.fromkeys(_first_choices(name), 0), {})

    def run(self, seconds: float, jobs: int) -> None:
        """Run at least one batch, and go on until the time is up or none is left. Raises the first `Failure`."""
        warm_stage()
        end = time.monotonic() + seconds
        running: dict[Future[BatchResult], Batch] = {}
        has_time = True
        with ProcessPoolExecutor(jobs, get_context("fork")) as pool:
            while True:
                while has_time and len(running) < jobs and (batch := self._next_batch(list(running.values()))):
                    running[pool.submit(_run_batch, batch)] = batch
                if not running:
                    return
                for future in wait(running, return_when=FIRST_COMPLETED).done:
                    self._record(running.pop(future), future.result())
                has_time = time.monotonic() < end

    def _next_batch(self, running: Sequence[Batch]) -> Batch | None:
        for name in sorted(
            self._names, key=lambda each: self.progress[each].seconds / (GROUP_SHARE if each in GROUPS else 1)
        ):
            progress = self.progress[name]
            batches = [Batch(name, first, progress.done[first]) for first in progress.unfinished()]
            if free := [each for each in batches if each not in running]:
                return min(free, key=lambda each: each.start)
        return None

    def _record(self, batch: Batch, result: BatchResult) -> None:
        progress = self.progress[batch.name]
        progress.done[batch.first] = min(batch.start + BATCH_SCHEDULES, result.total)
        progress.totals[batch.first] = result.total
        progress.seconds += result.seconds
        self._path.parent.mkdir(parents=True, exist_ok=True)
        draft = self._path.with_suffix(".new")
        draft.write_text(json.dumps({self._digest: {name: vars(each) for name, each in self.progress.items()}}))
        draft.replace(self._path)


def _run_batch(batch: Batch) -> BatchResult:
    started_at = _cpu_seconds()
    name, schedule = (batch.first, ()) if batch.name in GROUPS else (batch.name, (parse_departure(batch.first),))
    departures = _shuffled_departures(name, schedule, is_last=True)
    run(name, schedule, departures[batch.start : batch.start + BATCH_SCHEDULES])
    return BatchResult(len(departures), _cpu_seconds() - started_at)


def _first_choices(name: str) -> list[str]:
    if name in GROUPS:
        return Random(name).sample(list(GROUPS[name]), len(GROUPS[name]))
    return list(map(str, _shuffled_departures(name, (), is_last=False)))


def _shuffled_departures(name: str, schedule: Schedule, is_last: bool) -> list[Departure]:
    departures = list(next_departures(run(name, schedule), schedule, is_last))
    Random(f"{name} {schedule}").shuffle(departures)
    return departures


def _cpu_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


def _source_digest() -> str:
    paths = sorted(path for folder in SOURCES for path in (ROOT / folder).rglob("*.py"))
    return sha256(b"".join(map(Path.read_bytes, paths))).hexdigest()
