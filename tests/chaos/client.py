"""A client process: probes that measure availability, and contended callers that provoke anomalies.

The process uses the public API and runs until it is killed. Every written value and appended item is unique.
"""

import itertools
import random
import sys
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import BinaryIO

import trio

import argosy
from tests.chaos.history import Record

PAUSE_SECONDS = 0.05  # between two operations of a caller, and therefore the resolution of an outage
LIST_SECONDS = 4.0  # Lists are replaced at this interval, which keeps values and the history small.
CALLERS_MAX = 1_000  # per process
OPERATIONS_MAX = 10**9  # per caller
CONTENDED_CALLERS = 2  # of each kind


def range_prefix(number: int) -> str:
    """Return the first key of a range of the workload; ranges are numbered from 1."""
    return f"r{number}/"


def list_span(number: int) -> tuple[str, str]:
    """Return the span that holds all lists of a range."""
    return f"{range_prefix(number)}list/", f"{range_prefix(number)}list0"


def register_keys(number: int) -> list[str]:
    """Return the registers of a range: the key of the probes, and the key of the contended callers."""
    return [f"{range_prefix(number)}register/{name}" for name in ("probe", "shared")]


def items_of(value: bytes | None) -> list[int]:
    return [] if value is None else [int(item) for item in value.split(b",")]


def text_of(value: bytes | None) -> str | None:
    return None if value is None else value.decode()


def final_reads(rows: dict[str, bytes], range_count: int, begin: float, end: float) -> list[Record]:
    """Return the records of a transaction that found exactly `rows` in the database."""
    effects: list[dict] = []
    steps = []
    for number in range(1, range_count + 1):
        effects += [{"register": {"key": key, "observed": text_of(rows.get(key))}} for key in register_keys(number)]
        start, stop = list_span(number)
        steps.append(["scan", start, stop, [[key, items_of(rows[key])] for key in rows if start <= key < stop]])
    effects.append({"steps": steps})
    return [Record(0, sequence, begin, end, "ok", **each) for sequence, each in enumerate(effects)]


class Caller:
    """A sequence of operations, each recorded in the history."""

    def __init__(self, db: argosy.AsyncDatabase, history: BinaryIO, number: int, probe: str, seed: int) -> None:
        self._db = db
        self._history = history
        self._number = number
        self._probe = probe
        self._random = random.Random(f"{seed} {number}")
        self._unique = itertools.count(number * OPERATIONS_MAX)
        self._sequence = 0
        self._begin = 0.0
        self._effects: dict = {}

    async def repeat(self, operation: Callable[["Caller"], Awaitable[None]], pause_seconds: float) -> None:
        while True:
            self._sequence += 1
            self._begin, self._effects = time.monotonic(), {}
            try:
                await operation(self)
            except argosy.Aborted, argosy.Unavailable:
                self._record("failed")
            except argosy.OutcomeUnknown:
                self._record("unknown")
            else:
                self._record("ok")
            await trio.sleep(pause_seconds * self._random.uniform(0.5, 1.5))

    def _record(self, outcome: str) -> None:
        now = time.monotonic()
        record = Record(self._number, self._sequence, self._begin, now, outcome, self._probe, **self._effects)
        self._history.write(record.line())

    def _announce(self, **effects: object) -> None:
        """Record a write before it is sent, because the process may be killed before it learns the outcome."""
        self._effects = effects
        self._record("unknown")

    async def get(self, key: str) -> None:
        self._effects = {"register": {"key": key, "observed": text_of(await self._db.get(key))}}

    async def put(self, key: str) -> None:
        value = str(next(self._unique))
        self._announce(register={"key": key, "written": value})
        await self._db.put(key, value)

    async def delete(self, key: str) -> None:
        self._announce(register={"key": key, "written": None})
        await self._db.delete(key)

    async def swap(self, key: str) -> None:
        value = str(next(self._unique))
        async with self._db.transaction() as tx:
            observed = text_of(await tx.get(key))
            tx.put(key, value)
            self._announce(register={"key": key, "observed": observed, "written": value})

    async def transact(self, plan: list[tuple[str, int]], name: str) -> None:
        """Run one transaction. Each entry of `plan` is an action (read, append or scan) and the number of a range."""
        steps: list = []
        generation = int(time.monotonic() / LIST_SECONDS)
        async with self._db.transaction() as tx:
            for action, number in plan:
                key = f"{list_span(number)[0]}{generation:09}/{name}"
                if action == "scan":
                    rows = [[found.decode(), items_of(value)] async for found, value in tx.scan(key, key + "~")]
                    steps.append(["scan", key, key + "~", rows])
                    continue
                items = items_of(await tx.get(key))
                steps.append(["read", key, items])
                if action == "append":
                    item = next(self._unique)
                    tx.put(key, ",".join(map(str, [*items, item])))
                    steps.append(["append", key, item])
            self._announce(steps=steps)

    async def use_shared_register(self, ranges: range) -> None:
        operation = self._random.choice([self.get, self.get, self.put, self.put, self.swap, self.delete])
        await operation(register_keys(self._random.choice(ranges))[1])

    async def use_shared_lists(self, ranges: range) -> None:
        chosen = self._random.sample(ranges, self._random.randint(1, 3))
        actions = self._random.choices(["read", "append", "scan"], [2, 3, 1], k=len(chosen))
        await self.transact(list(zip(actions, chosen, strict=True)), "shared")


def probes(range_count: int, slot: int) -> dict[str, Callable[[Caller], Awaitable[None]]]:
    """Return the operation of each probe by name. A client that replaces a killed one takes over its slot and lists."""
    ranges = range(1, range_count + 1)
    found = {}
    for number in ranges:
        found[f"writes to r{number}"] = partial(Caller.put, key=register_keys(number)[0])
        found[f"reads of r{number}"] = partial(Caller.get, key=register_keys(number)[0])
    for left, right in itertools.combinations(ranges, 2):
        plan = [("append", left), ("append", right)]
        name = f"probe-{slot}-{left}-{right}"
        found[f"transactions over r{left} and r{right}"] = partial(Caller.transact, plan=plan, name=name)
    return found


async def main(
    addresses: str,
    tls_dir: str,
    path: str,
    range_count: int,
    slot: int,
    process: int,
    seed: int,
    pause_seconds: float = PAUSE_SECONDS,
) -> None:
    ranges = range(1, range_count + 1)
    operations = list(probes(range_count, slot).items())
    for contended in (Caller.use_shared_register, Caller.use_shared_lists):
        operations += [("", partial(contended, ranges=ranges))] * CONTENDED_CALLERS
    with open(path, "ab", buffering=0) as history:  # noqa: ASYNC230  (a record must be written before its request)
        reads = "leader" if slot % 2 else "nearest"
        async with argosy.connect(addresses, tls_dir=tls_dir, reads=reads) as db, trio.open_nursery() as nursery:
            for number, (probe, operation) in enumerate(operations, process * CALLERS_MAX):
                nursery.start_soon(Caller(db, history, number, probe, seed).repeat, operation, pause_seconds)


if __name__ == "__main__":
    trio.run(main, *sys.argv[1:4], *map(int, sys.argv[4:]))
