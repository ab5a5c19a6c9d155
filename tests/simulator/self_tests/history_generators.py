"""Seeded generators of valid histories for the checker tests.

Each history comes from a serial execution, so it is correct by construction. Every call spans the instant at which it
takes effect, and the calls of different clients overlap. An operation with an unknown outcome takes effect on time,
late or never.
"""

from collections.abc import Callable, Iterator
from random import Random
from typing import Any

from argosy.testing.checkers.history import Outcome
from tests.simulator.checkers.linearizability import RegisterOp
from tests.simulator.checkers.serializability import ListAppend, ListRead, ListScan, TxnAttempt
from tests.simulator.checkers.sets_counters import CounterIncrement, CounterRead, SetAdd, SetRead
from tests.simulator.checkers.snapshot_invariants import SnapshotRead

KEYS = tuple(b"%c" % letter for letter in b"abcdef")
LATE_EFFECT_SECONDS = 5.0
OK, FAILED, UNKNOWN = Outcome.OK, Outcome.FAILED, Outcome.UNKNOWN
# The common fields of an operation (begin, end, outcome, client), and whether it takes effect.
TimedOperation = tuple[tuple[float, float, Outcome, int], bool]


def timed_operations(
    rng: Random, count: int, clients: int, unknown_probability: float = 0.1
) -> Iterator[TimedOperation]:
    """Return `count` operations and a final read, in the order in which they take effect."""
    timeline: list[tuple[float, TimedOperation]] = []
    idle_at = [0.0] * clients
    for number in range(count):
        client = number % clients
        begin = idle_at[client] + rng.random()
        instant = begin + rng.random()
        idle_at[client] = end = instant + rng.random()
        roll = rng.random()
        if roll < unknown_probability:
            takes_effect = rng.random() < 0.5
            late = instant + rng.choice((0.0, LATE_EFFECT_SECONDS * rng.random()))
            timeline.append((late, ((begin, end, UNKNOWN, client), takes_effect)))
        else:
            outcome = FAILED if roll < 1.5 * unknown_probability else OK
            timeline.append((instant, ((begin, end, outcome, client), outcome is OK)))
    last = max([0.0, *idle_at]) + 2 * LATE_EFFECT_SECONDS
    return iter([operation for _, operation in sorted(timeline)] + [((last, last + 1, OK, clients), True)])


def is_final_read(operation: TimedOperation, clients: int) -> bool:
    """Return whether this is the read of all keys that ends a history."""
    return operation[0][3] == clients


def register_history(rng: Random, count: int, clients: int, keys: int = 2) -> list[RegisterOp]:
    """Generate reads, writes, deletes and compare-and-swap operations on registers."""
    values: dict[bytes, bytes | None] = dict.fromkeys(KEYS[:keys])
    history = []
    for number, operation in enumerate(timed_operations(rng, count, clients)):
        op_fields, takes_effect = operation
        key, roll, value = rng.choice(KEYS[:keys]), rng.random(), b"%d" % number
        if is_final_read(operation, clients):
            history += [RegisterOp(*op_fields, key, observed=values[key]) for key in values]
        elif roll < 0.5:
            history.append(RegisterOp(*op_fields, key, observed=values[key] if op_fields[2] is OK else b"nonsense"))
        else:
            written = None if roll < 0.6 else value
            observed: Any = values[key] if roll > 0.85 else ...
            history.append(RegisterOp(*op_fields, key, observed=observed, written=written))
            if takes_effect:
                values[key] = written
    return history


def list_append_history(rng: Random, count: int, clients: int) -> list[TxnAttempt]:
    """Generate transactions that read, scan and append to one to three lists. Some read their own appends."""
    values: dict[bytes, tuple[int, ...]] = {}
    history, item = [], 0
    for operation in timed_operations(rng, count, clients):
        op_fields, takes_effect = operation
        if is_final_read(operation, clients):
            history.append(TxnAttempt(*op_fields, (ListScan(b"", b"z", tuple(sorted(values.items()))),)))
            continue
        pending, steps = dict(values), []
        if rng.random() < 0.2:
            start, end = sorted((rng.choice(KEYS), rng.choice(KEYS)))
            steps.append(
                ListScan(start, end, tuple((key, pending[key]) for key in sorted(pending) if start <= key < end))
            )
        for key in rng.sample(KEYS, rng.randint(1, 3)):
            if rng.random() < 0.8:
                steps.append(ListRead(key, pending.get(key, ())))
            for _ in range(rng.choice((0, 0, 0, 1, 1, 2))):
                item += 1
                pending[key] = (*pending.get(key, ()), item)
                steps.append(ListAppend(key, item))
            if rng.random() < 0.1:
                steps.append(ListRead(key, pending.get(key, ())))
        history.append(TxnAttempt(*op_fields, tuple(steps)))
        if takes_effect:
            values = pending
    return history


def set_history(rng: Random, count: int, clients: int) -> list[SetAdd | SetRead]:
    """Generate adds and reads of one set."""
    elements: set[int] = set()
    history: list[SetAdd | SetRead] = []
    for number, operation in enumerate(timed_operations(rng, count, clients)):
        op_fields, takes_effect = operation
        if is_final_read(operation, clients) or rng.random() < 0.4:
            history.append(SetRead(*op_fields, b"k", frozenset(elements)))
        else:
            history.append(SetAdd(*op_fields, b"k", number))
            elements |= {number} if takes_effect else set()
    return history


def counter_history(rng: Random, count: int, clients: int) -> list[CounterIncrement | CounterRead]:
    """Generate increments and reads of one counter."""
    value = 0
    history: list[CounterIncrement | CounterRead] = []
    for operation in timed_operations(rng, count, clients):
        op_fields, takes_effect = operation
        if is_final_read(operation, clients) or rng.random() < 0.4:
            history.append(CounterRead(*op_fields, b"k", value))
        else:
            amount = rng.randint(1, 5)
            value += amount if takes_effect else 0
            history.append(CounterIncrement(*op_fields, b"k", amount, value if op_fields[2] is OK else None))
    return history


def bank_history(rng: Random, count: int, clients: int) -> list[SnapshotRead]:
    """Generate snapshot reads of a bank whose accounts start with a balance of 10."""
    rows = dict.fromkeys(KEYS, 10)
    history = []
    for op_fields, _ in timed_operations(rng, count, clients):
        source, target = rng.sample(KEYS, 2)
        moved = min(rng.randint(1, 5), rows[source])
        rows[source] -= moved
        rows[target] += moved
        history.append(SnapshotRead(*op_fields, tuple((key, b"%d" % amount) for key, amount in rows.items())))
    return history


GENERATORS: dict[str, Callable[[Random, int, int], list[Any]]] = {
    "registers": register_history,
    "lists": list_append_history,
    "sets": set_history,
    "counters": counter_history,
    "bank": bank_history,
}
