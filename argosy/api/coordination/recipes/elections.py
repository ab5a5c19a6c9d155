"""Leader election."""

from collections.abc import AsyncIterator, Iterator

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.blocking import blocking, finish
from argosy.api.coordination.recipes.calls import AsyncChanges, Changes, Pending, run_or_undo
from argosy.api.coordination.recipes.locks import AsyncTerm, Term
from argosy.api.runners import AsyncRunner
from argosy.node.base.clock import Duration
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.renewal import KvLease
from argosy.txn.recipes.election import Leader, observe_leader
from argosy.txn.recipes.lock import Contender
from argosy.txn.recipes.names import ELECTION, check_timeout, name_prefix


class AsyncElection:
    """An election, whose candidates lead in the order in which they began to campaign. Tasks may share it."""

    def __init__(self, core: KvDatabase, runner: AsyncRunner, name: str, lease: KvLease | None) -> None:
        name_prefix(ELECTION, name)  # This checks the name.
        self.name = name
        self._core, self._runner, self._lease = core, runner, lease

    def campaign(self, value: BytesOrStr, *, timeout: Duration | None = None) -> Pending[AsyncTerm]:
        """Wait to become the leader, with `await` or `async with`. Observers see `value`. Raises `TimeoutError`."""
        candidate = Contender(self._core, ELECTION, self.name, 1, as_bytes(value), self._lease)
        return Pending(self._campaign(candidate, check_timeout(timeout)))

    async def _campaign(self, candidate: Contender, seconds: float | None) -> AsyncTerm:
        if not await run_or_undo(self._runner, candidate.acquire(seconds), candidate.entry.abandon):
            raise TimeoutError(f"election {self.name!r} was not won in time, because another candidate leads")
        return AsyncTerm(self._runner, candidate)

    async def leader(self) -> Leader | None:
        """Return the current leader, or None if there is no candidate."""
        return await anext(self.observe())

    def observe(self) -> AsyncIterator[Leader | None]:
        """Iterate over the current leader and each later one, with None for a time without one. This never ends."""
        return AsyncChanges(self._runner, observe_leader(self._core, self.name))


class Election:
    """An election, whose candidates lead in the order in which they began to campaign. Threads may share it."""

    def __init__(self, twin: AsyncElection) -> None:
        self._twin, self.name = twin, twin.name

    def campaign(self, value: BytesOrStr, *, timeout: Duration | None = None) -> Term:
        """Wait to become the leader, which observers then see with `value`. Raises `TimeoutError`."""
        return Term(finish(self._twin.campaign(value, timeout=timeout)))

    leader = blocking(AsyncElection.leader)

    def observe(self) -> Iterator[Leader | None]:
        """Iterate over the current leader and each later one, with None for a time without one. This never ends."""
        return Changes(self._twin.observe())
