"""Barriers, at which a fixed number of parties wait for each other."""

from argosy.api.blocking import blocking
from argosy.api.coordination.recipes.calls import run_or_undo
from argosy.api.runners import AsyncRunner
from argosy.node.base.clock import Duration
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.renewal import KvLease
from argosy.txn.recipes.barrier import Arrival
from argosy.txn.recipes.names import BARRIER, check_count, check_timeout, name_prefix


class AsyncBarrier:
    """A barrier that can be used any number of times. Tasks may share it."""

    def __init__(self, core: KvDatabase, runner: AsyncRunner, name: str, parties: int, lease: KvLease | None) -> None:
        name_prefix(BARRIER, name)  # This checks the name.
        self.name = name
        self.parties = check_count(parties, "parties")
        self._core, self._runner, self._lease = core, runner, lease

    async def wait(self, timeout: Duration | None = None) -> int:
        """Wait until `parties` callers wait, and return this one's index among them. Raises `TimeoutError`."""
        arrival = Arrival(self._core, self.name, self.parties, self._lease)
        return (await run_or_undo(self._runner, arrival.wait(check_timeout(timeout)), arrival.entry.abandon)).index


class Barrier:
    """A barrier that can be used any number of times. Threads may share it."""

    def __init__(self, twin: AsyncBarrier) -> None:
        self._twin, self.name, self.parties = twin, twin.name, twin.parties

    wait = blocking(AsyncBarrier.wait)
