"""The base class of all workloads."""

from collections.abc import Callable, Generator
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.router import Router
from argosy.testing.checkers.history import Outcome
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable
lazy from argosy.testing.sim.mvcc_model import MvccModel

OperationFields = tuple[float, float, Outcome, int]  # the fields of an `Operation`


class Workload:
    """A client program that records its history and checks it.

    `keys` are split candidates in `keyspace`, distributed like the workload's own keys. `outcomes` counts the
    operations by result. Client 0 runs `prepare` and `finish`.
    """

    name = ""
    concurrency = 1  # concurrent loops per client process; the workload sees each as a separate client
    has_think_time = True  # whether the runner pauses after each step
    clocks_are_bounded = True  # False if clock rates may differ by more than the nodes assume
    disks_may_fill = False  # whether the run has a fault that fills a disk
    large_bytes_per_second = 0.0  # the network's rate for large messages, if the workload sends any
    lock_rooms: tuple[int, ...] = ()  # the sizes from which a run chooses the nodes' room for locks, if it may
    keyspace = USER_SPACE
    keys: list[bytes]

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        self.rng = rng
        self.clock = clock
        self.outcomes: dict[str, int] = {}
        self._last_unique_id = 0

    def attach_model(self, model: "MvccModel") -> None:
        """Take the simulator's record of all applied versions. Most workloads check only what their clients saw."""

    def gc_limit(self, router: Router) -> Coro[int]:
        """Return the highest timestamp up to which a fault may collect garbage. By default there is no limit."""
        yield from ()
        return TIMESTAMP_MAX

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Write the initial data. By default there is none."""
        return
        yield

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one operation or transaction of one client. Expected failures are recorded, not raised."""
        raise NotImplementedError

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read the final state, after all steps and faults have ended."""
        raise NotImplementedError

    def check(self) -> None:
        """Raise `Violation` if the recorded history breaks a guarantee."""
        raise NotImplementedError

    # -- Helpers for subclasses --------------------------------------------------------------------------------------

    def count(self, event: str) -> None:
        """Count an event in the statistics of the run."""
        self.outcomes[event] = self.outcomes.get(event, 0) + 1

    def next_unique_id(self) -> int:
        """Return a number that this run has not used yet."""
        self._last_unique_id += 1
        return self._last_unique_id

    def run_operation[T](
        self, client: int, coroutine: Coro[T]
    ) -> Generator[Any, Any, tuple[OperationFields, T | None]]:
        """Run a coroutine, and return its `Operation` fields and its result, which is None if it failed."""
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
        self.count(name)
        return (begin, self.clock(), outcome, client), result

    def retry_until_ok[T](
        self, make_coroutine: Callable[[], Coro[T]]
    ) -> Generator[Any, Any, tuple[OperationFields, T]]:
        """Retry an idempotent operation until it succeeds. Use this only where no fault lasts long."""
        while True:
            op_fields, result = yield from self.run_operation(0, make_coroutine())
            if op_fields[2] is Outcome.OK:
                return op_fields, result  # type: ignore[return-value]  # The result is None only if T allows it.

    def run_txn_once(self, database: KvDatabase, body: Callable[[KvTransaction], Coro[object]]) -> Coro[int]:
        """Run a transaction without retries, and return its commit timestamp."""
        transaction = database.begin()
        yield from body(transaction)
        return (yield from transaction.commit())

    def random_scan(self, database: KvDatabase, start: bytes, end: bytes) -> Coro[list[Row]]:
        """Return all rows of a span, in a random direction, by one scan or by several pages of one snapshot."""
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
