"""The calls of an embedded database on real files, and the modules that a short program loads."""

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count
from statistics import median_low
from tempfile import TemporaryDirectory
from typing import NamedTuple, cast

import argosy
from argosy.api.sync import Database
from argosy.bench.results.errors import BenchFailed
from argosy.node.drivers.blocking import SOLE_CALLER_SECONDS, BlockingDriver
from argosy.node.drivers.event_loop import EventLoop
from tests.perf.cost.calls import count_calls

KEYS = tuple(b"account/%d" % number for number in range(25))
ENTRY_POINTS = {"Database.get": "caller", "blocking.<locals>.call": "caller"}
TICK_SECONDS = 1e-7
SHORT_PROGRAM = """
import sys, argosy
with argosy.open(sys.argv[1]) as db:
    db.put("key", "value")
print(sum(name.partition(".")[0] == "argosy" for name in sys.modules))
"""


class EmbeddedCost(NamedTuple):
    """The Python calls of one operation, from the method of `Database` down."""

    calls: int


class StartCost(NamedTuple):
    """Argosy's modules and packages that a program has loaded."""

    modules: int


class _SlowClock:
    """A clock that hardly moves, so that no periodic work falls into an operation even on a slow machine."""

    def __init__(self, start: float) -> None:
        self.now: Callable[[], float] = count(start, TICK_SECONDS).__next__


def measure_operations() -> Iterator[tuple[str, EmbeddedCost]]:
    """Yield the cost of puts and gets in a program that writes, and of gets in a later one that does not."""
    with TemporaryDirectory() as directory:
        with _open_without_timers(directory) as db:
            yield "embedded-first-put", _measure(lambda key: db.put(key, b"100"))
            yield "embedded-put", _measure(lambda key: db.put(key, b"200"))
            yield "embedded-get", _measure(db.get)
        with _open_without_timers(directory) as db:
            yield "reader-first-get", _measure(db.get)
            yield "reader-get", _measure(db.get)


@contextmanager
def _open_without_timers(directory: str) -> Iterator[Database]:
    """Open a database whose time stands almost still, from when this thread counts as its only caller."""
    with argosy.open(directory) as db:
        loop = cast(EventLoop, cast(BlockingDriver, db.runner).loop)
        db.get(b"missing")
        time.sleep(SOLE_CALLER_SECONDS)
        real_clock = loop.clock
        loop.clock = _SlowClock(real_clock.now())
        try:
            yield db
        finally:
            loop.clock = real_clock


def _measure(operation: Callable[[bytes], object]) -> EmbeddedCost:
    counts = []
    for key in KEYS:
        with count_calls(ENTRY_POINTS) as calls:
            operation(key)
        counts.append(calls["caller"])
    return EmbeddedCost(median_low(counts))


def measure_start() -> StartCost:
    """Return the cost of an open, a put and a close in a new process. Raises BenchFailed."""
    with TemporaryDirectory() as directory:
        command = [sys.executable, "-c", SHORT_PROGRAM, directory]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode:
        raise BenchFailed(f"a program that opens a database has failed: {result.stderr}")
    return StartCost(int(result.stdout))
