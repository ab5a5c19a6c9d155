"""Leader election."""

from collections.abc import AsyncIterator, Iterator

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.coordination.recipes.calls import AsyncChanges, Changes, Pending, await_or_undo, run_or_undo
from argosy.api.coordination.recipes.locks import AsyncTerm, Term
from argosy.api.runners import AsyncRunner, Runner
from argosy.node.base.clock import Duration
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.renewal import KvLease
from argosy.txn.recipes.election import Leader, observe_leader
from argosy.txn.recipes.lock import Contender
from argosy.txn.recipes.names import ELECTION, check_timeout, name_prefix


class _ElectionBase:
    def __init__(self, core: KvDatabase, name: str, lease: KvLease | None) -> None:
        name_prefix(ELECTION, name)  # This checks the name.
        self.name = name
        self._core = core
        self._lease = lease

    def _candidate(self, value: BytesOrStr) -> Contender:
        return Contender(self._core, ELECTION, self.name, 1, as_bytes(value), self._lease)

    def _timeout_error(self) -> TimeoutError:
        return TimeoutError(f"election {self.name!r} was not won in time, because another candidate leads")


class Election(_ElectionBase):
    """An election, whose candidates lead in the order in which they began to campaign. Threads may share it."""

    def __init__(self, core: KvDatabase, runner: Runner, name: str, lease: KvLease | None) -> None:
        super().__init__(core, name, lease)
        self._runner = runner

    def campaign(self, value: BytesOrStr, *, timeout: Duration | None = None) -> Term:
        """Wait to become the leader, which observers then see with `value`. Raises `TimeoutError`."""
        candidate = self._candidate(value)
        if not run_or_undo(self._runner, candidate.acquire(check_timeout(timeout)), candidate.entry.abandon):
            raise self._timeout_error()
        return Term(self._runner, candidate)

    def leader(self) -> Leader | None:
        """Return the current leader, or None if there is no candidate."""
        return next(self.observe())

    def observe(self) -> Iterator[Leader | None]:
        """Iterate over the current leader and each later one, with None for a time without one. This never ends."""
        return Changes(self._runner, observe_leader(self._core, self.name))


class AsyncElection(_ElectionBase):
    """An election, whose candidates lead in the order in which they began to campaign. Tasks may share it."""

    def __init__(self, core: KvDatabase, runner: AsyncRunner, name: str, lease: KvLease | None) -> None:
        super().__init__(core, name, lease)
        self._runner = runner

    def campaign(self, value: BytesOrStr, *, timeout: Duration | None = None) -> Pending[AsyncTerm]:
        """Wait to become the leader, with `await` or `async with`. Observers see `value`. Raises `TimeoutError`."""
        return Pending(self._campaign(self._candidate(value), check_timeout(timeout)))

    async def _campaign(self, candidate: Contender, seconds: float | None) -> AsyncTerm:
        if not await await_or_undo(self._runner, candidate.acquire(seconds), candidate.entry.abandon):
            raise self._timeout_error()
        return AsyncTerm(self._runner, candidate)

    async def leader(self) -> Leader | None:
        """Return the current leader, or None if there is no candidate."""
        return await anext(self.observe())

    def observe(self) -> AsyncIterator[Leader | None]:
        """Iterate over the current leader and each later one, with None for a time without one. This never ends."""
        return AsyncChanges(self._runner, observe_leader(self._core, self.name))
