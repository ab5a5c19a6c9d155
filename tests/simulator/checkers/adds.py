"""The checker of adds in transactions, which replays each add as a read and a write (rules K6 to K8).

It runs each transaction on the versions just below its timestamp. A committed one must have read and written what the
replay does. A refused one must be refused there too. No other change of a counter may exist.
"""

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple

from argosy.testing.checkers.history import Operation, Outcome, Violation
from argosy.txn.protocol.errors import NotACounter, OutOfBounds

History = dict[bytes, dict[int, bytes | None]]  # the value of each version of each key, by timestamp


class Get(NamedTuple):
    """A read and its result."""

    key: bytes
    value: bytes | None


class Put(NamedTuple):
    """A put, or a delete."""

    key: bytes
    value: bytes | None


class Add(NamedTuple):
    """The arguments of an add."""

    key: bytes
    amount: int
    minimum: int | None = None
    maximum: int | None = None


class Mark(Enum):
    """A step on the stack of savepoints. A rollback also releases its savepoint."""

    SAVEPOINT = auto()
    ROLLBACK = auto()
    RELEASE = auto()


Step = Get | Put | Add | Mark


@dataclass(frozen=True, slots=True)
class AddingTxn(Operation):
    """A transaction. `timestamp` is that of its commit or its `refusal`, or 0 if it has none or that is unknown."""

    steps: tuple[Step, ...]
    timestamp: int
    refusal: NotACounter | OutOfBounds | None = None

    def describe(self) -> str:
        """Describe the steps and the result."""
        return f"{list(self.steps)} at {self.timestamp}, {self.refusal or 'not refused'}"


class AddChecker:
    """A record of all transactions that may change the `counters`."""

    def __init__(self, counters: Iterable[bytes]) -> None:
        self._counters = list(counters)
        self._txns: list[AddingTxn] = []

    def record(self, txn: AddingTxn) -> None:
        """Add a transaction."""
        self._txns.append(txn)

    def check(self, history: History) -> None:
        """Raise Violation unless the replays explain the transactions and the versions."""
        explained: set[tuple[bytes, int]] = set()
        possible: Counter[bytes] = Counter()
        for txn in self._txns:
            if txn.timestamp:
                explained.update([(key, txn.timestamp) for key in _check_replay(txn, history)])
            elif txn.outcome is not Outcome.FAILED:
                possible.update({each.key for each in txn.steps if isinstance(each, (Put, Add))})
        for key in self._counters:
            changes = [ts for ts, value in history.get(key, {}).items() if value != _value_below(history, key, ts)]
            unexplained = [ts for ts in changes if (key, ts) not in explained]
            if len(unexplained) > possible[key]:
                raise Violation(f"{key!r} has changed at {unexplained}, but only {possible[key]} writes are in doubt")
        self._check_real_time()

    def _check_real_time(self) -> None:
        latest: AddingTxn | None = None  # the last to begin among those with lower timestamps
        for txn in sorted([each for each in self._txns if each.timestamp], key=lambda each: each.timestamp):
            if latest is not None and txn.end < latest.begin:
                raise Violation(f"a transaction has a lower timestamp than one that preceded it:\n{latest}\n{txn}")
            if latest is None or txn.begin > latest.begin:
                latest = txn


def _check_replay(txn: AddingTxn, history: History) -> list[bytes]:
    """Return the keys that the transaction has written."""
    writes: dict[bytes, bytes | None] = {}
    refused: list[tuple[bytes, type]] = []
    savepoints: list[tuple[dict[bytes, bytes | None], int]] = []
    for step in txn.steps:
        if step is Mark.SAVEPOINT:
            savepoints.append((dict(writes), len(refused)))
        elif isinstance(step, Mark):
            saved_writes, refused_count = savepoints.pop()
            if step is Mark.ROLLBACK:
                writes, refused = saved_writes, refused[:refused_count]
        elif isinstance(step, Put):
            writes[step.key] = step.value
        else:
            value = writes.get(step.key, _value_below(history, step.key, txn.timestamp))
            if isinstance(step, Add):
                writes[step.key], error = _add(step, value)
                refused += [(step.key, error)] if error else []
            elif step.value != value:
                raise Violation(f"a read of {step.key!r} should have returned {value!r}:\n{txn}")
    if txn.refusal is not None:
        if not any(kind is type(txn.refusal) and repr(key[1:]) in str(txn.refusal) for key, kind in refused):
            raise Violation(f"a transaction got a refusal, but its replay has only {refused}:\n{txn}")
        return []
    stored = {key: history.get(key, {}).get(txn.timestamp, b"no version") for key in writes}
    if refused or stored != writes:
        raise Violation(f"a transaction wrote {stored}, but its replay has {refused or writes}:\n{txn}")
    return list(writes)


def _add(step: Add, value: bytes | None) -> tuple[bytes | None, type | None]:
    """Return the new value and the class of the error, if any. A replay goes on after an error, as a client does."""
    if value is not None and re.fullmatch(rb"-?\d+", value) is None:
        return value, NotACounter
    total = int(value or 0) + step.amount
    is_too_low = step.minimum is not None and total < step.minimum
    is_too_high = step.maximum is not None and total > step.maximum
    return b"%d" % total, OutOfBounds if is_too_low or is_too_high else None


def _value_below(history: History, key: bytes, timestamp: int) -> bytes | None:
    versions = history.get(key, {})
    return versions.get(max([ts for ts in versions if ts < timestamp], default=0))
