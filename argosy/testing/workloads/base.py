"""What a workload is, and what all of them share.

Owns `Workload`: the four things that a run asks of one, chance, the clock, and how many operations ended how. Does not
own who runs it. Read next: argosy/testing/workloads/registers.py.
"""

from collections.abc import Callable, Generator
from random import Random
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import USER_SPACE
from argosy.testing.checkers.history import Outcome
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

T = TypeVar("T")
OperationFields = tuple[float, float, Outcome, int]  # the fields of an `Operation`


class Workload:
    """What a run asks of a database, and what all that it may ask have in common.

    `keys` are keys of `space`, spread like the workload's own, at which ranges may be split; `outcomes` are how many
    operations ended how. Client 0 is who prepares and finishes.
    """

    name = ""
    concurrency = 1  # in each client's program, all at the same time; to a workload each is a client
    has_think_time = True  # whether a pause follows each step; else the steps pause as they like
    keyspace = USER_SPACE
    keys: list[bytes]

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        self.rng = rng
        self.clock = clock
        self.outcomes: dict[str, int] = {}
        self._last_unique_id = 0

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Write what the steps start from: nothing, unless a workload starts from something."""
        return
        yield

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """One operation or transaction of one client; never raises an expected failure."""
        raise NotImplementedError

    def finish(self, database: KvDatabase) -> Coro[None]:
        """A last look at everything, after all steps have ended and all faults are over."""
        raise NotImplementedError

    def check(self) -> None:
        """Raise `Violation` if what was answered breaks a promise."""
        raise NotImplementedError

    # -- for its steps -----------------------------------------------------------------------------------------------

    def next_unique_id(self) -> int:
        """A number that this run has not used yet."""
        self._last_unique_id += 1
        return self._last_unique_id

    def run_operation(self, client: int, coroutine: Coro[T]) -> Generator[Any, Any, tuple[OperationFields, T | None]]:
        """Run a flow to its end: when it ran, how it ended and whose it was; and its result if it ended well."""
        begin = self.clock()
        result = None
        try:
            result = yield from coroutine
            name, outcome = "committed", Outcome.OK
        except Aborted:
            name, outcome = "aborted", Outcome.FAILED
        except OutcomeUnknown:
            name, outcome = "unknown", Outcome.UNKNOWN
        except Unavailable:
            name, outcome = "unavailable", Outcome.FAILED
        self.outcomes[name] = self.outcomes.get(name, 0) + 1
        return (begin, self.clock(), outcome, client), result

    def retry_until_ok(self, make_coroutine: Callable[[], Coro[T]]) -> Generator[Any, Any, tuple[OperationFields, T]]:
        """Try again until it ends well: for what may be done twice, while nothing is broken for long."""
        while True:
            op_fields, result = yield from self.run_operation(0, make_coroutine())
            if op_fields[2] is Outcome.OK:
                return op_fields, result  # type: ignore[return-value]  # None only where T has it

    def run_txn_once(self, database: KvDatabase, body: Callable[[KvTransaction], Coro[object]]) -> Coro[int]:
        """A transaction in a single attempt, which may be aborted; where it stands."""
        transaction = database.begin()
        yield from body(transaction)
        return (yield from transaction.commit())

    def random_scan(self, database: KvDatabase, start: bytes, end: bytes) -> Coro[list[Row]]:
        """All rows of a span, in either order, at once or in pages of a snapshot; in key order or in reverse."""
        reverse = self.rng.random() < 0.5
        if self.rng.random() < 0.5:
            return (yield from database.scan(start, end, reverse=reverse))
        transaction = database.begin()
        rows: list[Row] = []
        limit = self.rng.randint(1, 9)
        while True:
            page = yield from transaction.scan(start, end, limit, reverse)
            rows += page
            if len(page) < limit:
                yield from transaction.commit()
                return rows
            if reverse:
                end = page[-1][0]
            else:
                start = page[-1][0] + b"\x00"
