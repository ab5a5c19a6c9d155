"""The base class of the workloads of the coordination recipes."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn, Wait
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import RECORDS_END, RECORDS_START, record_id
from argosy.txn.protocol.errors import LeaseExpired, LockLost
from argosy.txn.recipes.client import TRANSIENT_ERRORS

EXPECTED_ERRORS = (*TRANSIENT_ERRORS, LeaseExpired, LockLost, TimeoutError)
CANCEL_SECONDS = (0.002, 0.02, 0.3)  # The mean time until a cancellation. The short ones hit a commit in flight.
EMPTY_SECONDS_MAX = 40.0


class RecipeWorkload(Workload):
    """A workload whose ranges are split within the coordination keyspace."""

    keyspace = COORDINATION_SPACE
    concurrency = 2

    def cancel_soon(self, coroutine: Coro[Any], undo: Callable[[], Coro[None]]) -> Coro[None]:
        """Close a coroutine at a random moment, ignore its result, and clean up as the public API does."""
        finished = Signal()

        def run() -> Coro[None]:
            with suppress(*EXPECTED_ERRORS):
                yield from coroutine
            finished.set()

        running = run()
        yield Spawn(running)
        yield from Wait(finished, self.rng.expovariate(1 / self.rng.choice(CANCEL_SECONDS)))
        running.close()
        self.count("cancelled")
        yield from undo()

    def wait_until_empty(self, database: KvDatabase, prefix: bytes) -> Coro[None]:
        """Wait until no coordination key has `prefix`. Raises `Violation` if some remain."""
        rows, deadline = database.with_keyspace(COORDINATION_SPACE), self.clock() + EMPTY_SECONDS_MAX
        while left := (yield from self.retry_until_ok(lambda: rows.scan(prefix, after_prefix(prefix))))[1]:
            if self.clock() > deadline:
                raise Violation(f"keys were left behind: {[key for key, _ in left]}")
            yield Sleep(0.5)

    def revoke_a_lease(self, database: KvDatabase) -> Coro[None]:
        """End a random lease. Its holder does not notice that at once, as in an outage."""
        if records := (yield from database.with_keyspace(COORDINATION_SPACE).scan(RECORDS_START, RECORDS_END)):
            yield from lease_client(database).revoke(record_id(self.rng.choice(records)[0]))

    def revoke_all_leases(self, database: KvDatabase) -> Coro[None]:
        """End every lease, so that the cluster can become idle."""
        rows = database.with_keyspace(COORDINATION_SPACE)
        _, records = yield from self.retry_until_ok(lambda: rows.scan(RECORDS_START, RECORDS_END))
        for key, _ in records:
            if lease_id := record_id(key):
                yield from self.retry_until_ok(lambda: lease_client(database).revoke(lease_id))
