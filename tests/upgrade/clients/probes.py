"""Threads that each repeat one operation and record it, and the SQL statement that all SQL clients run."""

import itertools
import os
import random
import signal
import threading
import time
import traceback
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import BinaryIO

import argosy
from tests.chaos.client import CALLERS_MAX, LIST_SECONDS, OPERATIONS_MAX, items_of
from tests.chaos.history import Record

PAUSE_SECONDS = 1.0  # About fifty callers then leave two cores enough time for restarts and commands.
CREATE_LISTS = "CREATE TABLE lists (name text PRIMARY KEY, items text NOT NULL)"
# the errors that a restart of a node may cause
OUTAGES = (argosy.Aborted, argosy.Unavailable, argosy.OutcomeUnknown, ConnectionError)


class Attempt:
    """One operation of a probe. Its `number` is unique in the run."""

    def __init__(self, history: BinaryIO, caller: int, sequence: int, probe: str) -> None:
        self.number = caller * OPERATIONS_MAX + sequence
        self._history = history
        now = time.monotonic()
        self._record = Record(caller, sequence, now, now, "unknown", probe)

    def record(self, **fields: object) -> None:
        self._record = replace(self._record, end=time.monotonic(), **fields)
        self._history.write(self._record.line())


def append_to_lists(execute: Callable[[str], Iterable], attempt: Attempt) -> None:
    """Append to two of three contended rows in one statement. `execute` commits a statement and returns its rows."""
    generation = int(time.monotonic() / LIST_SECONDS)
    names = [f"sql/{generation}/{letter}" for letter in sorted(random.sample("abc", 2))]
    items = {name: 2 * attempt.number + index for index, name in enumerate(names)}
    appends = [["append", name, item] for name, item in items.items()]
    attempt.record(steps=appends)
    values = ", ".join(f"('{name}', '{item}')" for name, item in items.items())
    upsert = "ON CONFLICT (name) DO UPDATE SET items = lists.items || ',' || excluded.items"
    rows = dict(execute(f"INSERT INTO lists VALUES {values} {upsert} RETURNING name, items"))
    reads = []
    for name, item in items.items():
        *earlier, last = items_of(rows[name].encode())
        assert last == item, rows
        reads.append(["read", name, earlier])
    attempt.record(steps=[*reads, *appends])


def exit_on_failure(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def run_probes(path: str, process: int, probes: dict[str, Callable[[Attempt], None]]) -> None:
    """Repeat the probes until SIGTERM. Any error but an outage ends the process."""
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda _number, _frame: stop.set())
    threading.excepthook = exit_on_failure

    def repeat(caller: int, name: str) -> None:
        for sequence in itertools.count(1):
            attempt = Attempt(history, caller, sequence, name)
            try:
                probes[name](attempt)
            except OUTAGES as error:
                print(f"{time.strftime('%T', time.gmtime())} {name}: {error!r}", flush=True)
            else:
                attempt.record(outcome="ok")
            if stop.wait(PAUSE_SECONDS * random.uniform(0.5, 1.5)):
                return

    with open(path, "ab", buffering=0) as history:
        callers = enumerate(probes, process * CALLERS_MAX)
        threads = [threading.Thread(target=repeat, args=caller, daemon=True) for caller in callers]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
