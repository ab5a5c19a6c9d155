"""Barriers, at which a fixed number of parties wait for each other."""

from argosy.api.coordination.recipes.calls import await_or_undo, run_or_undo
from argosy.api.runners import AsyncRunner, Runner
from argosy.node.base.clock import Duration
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.renewal import KvLease
from argosy.txn.recipes.barrier import Arrival
from argosy.txn.recipes.names import BARRIER, check_count, check_timeout, name_prefix


class _BarrierBase:
    def __init__(self, core: KvDatabase, name: str, parties: int, lease: KvLease | None) -> None:
        name_prefix(BARRIER, name)  # This checks the name.
        self.name = name
        self.parties = check_count(parties, "parties")
        self._core = core
        self._lease = lease

    def _arrival(self) -> Arrival:
        return Arrival(self._core, self.name, self.parties, self._lease)


class Barrier(_BarrierBase):
    """A barrier that can be used any number of times. Threads may share it."""

    def __init__(self, core: KvDatabase, runner: Runner, name: str, parties: int, lease: KvLease | None) -> None:
        super().__init__(core, name, parties, lease)
        self._runner = runner

    def wait(self, timeout: Duration | None = None) -> int:
        """Wait until `parties` callers wait, and return this one's index among them. Raises `TimeoutError`."""
        arrival = self._arrival()
        return run_or_undo(self._runner, arrival.wait(check_timeout(timeout)), arrival.entry.abandon).index


class AsyncBarrier(_BarrierBase):
    """A barrier that can be used any number of times. Tasks may share it."""

    def __init__(self, core: KvDatabase, runner: AsyncRunner, name: str, parties: int, lease: KvLease | None) -> None:
        super().__init__(core, name, parties, lease)
        self._runner = runner

    async def wait(self, timeout: Duration | None = None) -> int:
        """Wait until `parties` callers wait, and return this one's index among them. Raises `TimeoutError`."""
        arrival = self._arrival()
        return (await await_or_undo(self._runner, arrival.wait(check_timeout(timeout)), arrival.entry.abandon)).index
