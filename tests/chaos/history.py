"""The history files that client processes write, and their conversion into input for the checkers.

A file holds one JSON object per line. A client writes a record with an unknown outcome before it sends a write, and
a second record with the same id when the operation ends. The last record of an id counts, so an operation whose client
was killed keeps its unknown outcome. All times come from the monotonic clock, which the processes of a machine share.
"""

import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path

from argosy.testing.checkers.history import Outcome
from tests.simulator.checkers.linearizability import LinearizabilityChecker, RegisterOp
from tests.simulator.checkers.serializability import (
    ListAppend,
    ListRead,
    ListScan,
    SerializabilityChecker,
    TxnAttempt,
    TxnStep,
)


@dataclass(frozen=True)
class Record:
    """One operation of one caller.

    A register operation has `register`, with "key" and at least one of "observed" and "written". A transaction has
    `steps`: ["read", key, items], ["append", key, item] or ["scan", start, end, [[key, items], ...]].
    `probe` names the probe that issued the operation, and is empty for the contended workload.
    """

    caller: int
    sequence: int
    begin: float
    end: float
    outcome: str
    probe: str = ""
    register: dict | None = None
    steps: list | None = None

    def line(self) -> bytes:
        return json.dumps(asdict(self)).encode() + b"\n"


class HistoryReader:
    """An incremental reader of a history file that may still grow."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0

    def read(self) -> list[Record]:
        """Return the records added since the last call. An incomplete last line is left for the next call."""
        with self._path.open("rb") as file:
            file.seek(self._offset)
            data = file.read()
        complete = data[: data.rfind(b"\n") + 1]
        self._offset += len(complete)
        return [Record(**json.loads(line)) for line in complete.splitlines()]


def final_records(records: Iterable[Record]) -> list[Record]:
    """Return the last record of each operation."""
    return list({(record.caller, record.sequence): record for record in records}.values())


def check(records: Iterable[Record]) -> None:
    """Raise `Violation` unless registers are linearizable and transactions are strictly serializable."""
    registers, transactions = LinearizabilityChecker(), SerializabilityChecker()
    for record in final_records(records):
        common = (record.begin, record.end, Outcome(record.outcome), record.caller)
        if record.register is not None:
            fields = {name: None if text is None else text.encode() for name, text in record.register.items()}
            registers.record(RegisterOp(*common, **fields))
        elif record.steps:
            transactions.record(TxnAttempt(*common, tuple(map(_step, record.steps))))
    registers.check()
    transactions.check()


def _step(step: list) -> TxnStep:
    match step:
        case ["read", key, items]:
            return ListRead(key.encode(), tuple(items))
        case ["append", key, item]:
            return ListAppend(key.encode(), item)
        case ["scan", start, end, rows]:
            return ListScan(start.encode(), end.encode(), tuple((key.encode(), tuple(items)) for key, items in rows))
    raise ValueError(f"unknown transaction step in the history: {step!r}")
