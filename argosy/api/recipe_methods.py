"""The methods of `Database` and `AsyncDatabase` that create coordination objects.

Each imports what it needs when it is called, so a program that does not coordinate loads none of it. Unless a `lease`
is given, a lock, candidate, party or instance lives on the connection's shared lease.
"""

from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from functools import partial

from argosy.node.base.clock import Duration, to_seconds
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import BadType
lazy from argosy.api.coordination.leases import AsyncLease, Lease, LeaseBase
lazy from argosy.api.coordination.recipes.barriers import AsyncBarrier, Barrier
lazy from argosy.api.coordination.recipes.calls import AsyncChanges, Changes, Pending
lazy from argosy.api.coordination.recipes.checks import Check, ThreadProbe
lazy from argosy.api.coordination.recipes.elections import AsyncElection, Election
lazy from argosy.api.coordination.recipes.locks import AsyncLock, Lock
lazy from argosy.api.coordination.recipes.queues import AsyncQueue, Queue
lazy from argosy.api.coordination.recipes.services import AsyncRegistration, Registration
lazy from argosy.api.runners import AsyncRunner, Runner
lazy from argosy.txn.leases.renewal import KvLease
lazy from argosy.txn.recipes.client import next_id
lazy from argosy.txn.recipes.lock import Contender
lazy from argosy.txn.recipes.names import LOCK, SEMAPHORE, check_count
lazy from argosy.txn.recipes.queue import KvQueue
lazy from argosy.txn.recipes.queue_inspection import count_by_queue
lazy from argosy.txn.recipes.registry import KvRegistration, ServiceInstance, observe_instances


def _kv_lease(lease: object) -> KvLease | None:
    if lease is None:
        return None
    if not isinstance(lease, LeaseBase):
        raise BadType(f"lease must be a lease from db.lease, not {type(lease).__name__}")
    return lease.core


def _lock_contenders(core: KvDatabase, name: str, lease: object) -> Callable[[], Contender]:
    return partial(Contender, core, LOCK, name, lease=_kv_lease(lease))


def _permit_contenders(core: KvDatabase, name: str, permits: int, lease: object) -> Callable[[], Contender]:
    return partial(Contender, core, SEMAPHORE, name, check_count(permits, "permits"), lease=_kv_lease(lease))


def _registration(
    core: KvDatabase, name: str, address: str, metadata: object, check: object, ttl: Duration | None, lease: object
) -> KvRegistration:
    probe = None if check is None else ThreadProbe(check)
    return KvRegistration(core, name, address, metadata, probe, to_seconds(ttl), _kv_lease(lease))


class RecipeMethods:
    """The coordination methods of `Database`."""

    _core: KvDatabase
    _runner: Runner

    def lock(self, name: str, *, timeout: Duration | None = None, lease: Lease | None = None) -> Lock:
        """Return a contender for the lock `name`: `with db.lock("job") as lock:`.

        Waiters are served in order, and raise `TimeoutError` after `timeout` seconds. A lock can be lost while its
        holder is paused or cut off, so pass it to `tx.guard` in the transactions that depend on it.
        """
        return Lock(self._runner, _lock_contenders(self._core, name, lease), timeout)

    def semaphore(
        self, name: str, permits: int, *, timeout: Duration | None = None, lease: Lease | None = None
    ) -> Lock:
        """Return a contender for one of the `permits` of the semaphore `name`. It is used like a lock."""
        return Lock(self._runner, _permit_contenders(self._core, name, permits, lease), timeout)

    def election(self, name: str, *, lease: Lease | None = None) -> Election:
        """Return the election `name`, to campaign in it or to observe it."""
        return Election(self._core, self._runner, name, _kv_lease(lease))

    def barrier(self, name: str, parties: int, *, lease: Lease | None = None) -> Barrier:
        """Return the barrier `name`, whose `wait` returns once `parties` callers wait."""
        return Barrier(self._core, self._runner, name, parties, _kv_lease(lease))

    def queue(
        self,
        name: str,
        *,
        max_deliveries: int | None = None,
        dead_letter: str | None = None,
        backoff: Duration = 0.0,
        max_backoff: Duration = 3_600.0,
    ) -> Queue:
        """Return the work queue `name`.

        With `max_deliveries`, this object's `take` and `pop` move an item that has had that many deliveries to the
        queue named `dead_letter`, instead of delivering it again. With `backoff`, a released item is hidden for that
        long, and after each further delivery for twice as long, up to `max_backoff`.
        """
        return Queue(KvQueue(self._core, name, max_deliveries, dead_letter, backoff, max_backoff), self._runner)

    def queues(self, prefix: str = "") -> dict[str, int]:
        """Return the number of items of each queue that has any, and whose name starts with `prefix`."""
        return self._runner.run(count_by_queue(self._core, prefix))

    def next_id(self) -> int:
        """Return a number that is unique in the cluster, and above all that were returned earlier. There are gaps."""
        return self._runner.run(next_id(self._core))

    def register(
        self,
        name: str,
        address: str,
        *,
        metadata: Mapping[str, str] | None = None,
        check: Check | None = None,
        ttl: Duration | None = None,
        lease: Lease | None = None,
    ) -> Registration:
        """Register an instance of the service `name`, until it is deregistered or this process goes away.

        `check` is `argosy.Http(url)` or `argosy.Tcp(address)`, and runs in this process. With `ttl`, the instance is
        removed unless `heartbeat` is called at least every `ttl` seconds.
        """
        return Registration(self._runner, _registration(self._core, name, address, metadata, check, ttl, lease))

    def services(self, name: str | None = None, *, passing: bool = True) -> list[ServiceInstance]:
        """Return the instances of the service `name`, or of all services. `passing=False` includes critical ones."""
        return next(self.watch_services(name, passing=passing))

    def watch_services(self, name: str | None = None, *, passing: bool = True) -> Iterator[list[ServiceInstance]]:
        """Iterate over the result of `services`, now and after each change. The iteration never ends."""
        return Changes(self._runner, observe_instances(self._core, name, passing))


class AsyncRecipeMethods:
    """The coordination methods of `AsyncDatabase`."""

    _core: KvDatabase
    _runner: AsyncRunner

    def lock(self, name: str, *, timeout: Duration | None = None, lease: AsyncLease | None = None) -> AsyncLock:
        """Return a contender for the lock `name`: `async with db.lock("job") as lock:`.

        Waiters are served in order, and raise `TimeoutError` after `timeout` seconds. A lock can be lost while its
        holder is paused or cut off, so pass it to `tx.guard` in the transactions that depend on it.
        """
        return AsyncLock(self._runner, _lock_contenders(self._core, name, lease), timeout)

    def semaphore(
        self, name: str, permits: int, *, timeout: Duration | None = None, lease: AsyncLease | None = None
    ) -> AsyncLock:
        """Return a contender for one of the `permits` of the semaphore `name`. It is used like a lock."""
        return AsyncLock(self._runner, _permit_contenders(self._core, name, permits, lease), timeout)

    def election(self, name: str, *, lease: AsyncLease | None = None) -> AsyncElection:
        """Return the election `name`, to campaign in it or to observe it."""
        return AsyncElection(self._core, self._runner, name, _kv_lease(lease))

    def barrier(self, name: str, parties: int, *, lease: AsyncLease | None = None) -> AsyncBarrier:
        """Return the barrier `name`, whose `wait` returns once `parties` callers wait."""
        return AsyncBarrier(self._core, self._runner, name, parties, _kv_lease(lease))

    def queue(
        self,
        name: str,
        *,
        max_deliveries: int | None = None,
        dead_letter: str | None = None,
        backoff: Duration = 0.0,
        max_backoff: Duration = 3_600.0,
    ) -> AsyncQueue:
        """Return the work queue `name`.

        With `max_deliveries`, this object's `take` and `pop` move an item that has had that many deliveries to the
        queue named `dead_letter`, instead of delivering it again. With `backoff`, a released item is hidden for that
        long, and after each further delivery for twice as long, up to `max_backoff`.
        """
        return AsyncQueue(KvQueue(self._core, name, max_deliveries, dead_letter, backoff, max_backoff), self._runner)

    async def queues(self, prefix: str = "") -> dict[str, int]:
        """Return the number of items of each queue that has any, and whose name starts with `prefix`."""
        return await self._runner.run(count_by_queue(self._core, prefix))

    async def next_id(self) -> int:
        """Return a number that is unique in the cluster, and above all that were returned earlier. There are gaps."""
        return await self._runner.run(next_id(self._core))

    def register(
        self,
        name: str,
        address: str,
        *,
        metadata: Mapping[str, str] | None = None,
        check: Check | None = None,
        ttl: Duration | None = None,
        lease: AsyncLease | None = None,
    ) -> Pending[AsyncRegistration]:
        """Register an instance of the service `name`, with `await` or `async with`.

        `check` is `argosy.Http(url)` or `argosy.Tcp(address)`, and runs in this process. With `ttl`, the instance is
        removed unless `heartbeat` is called at least every `ttl` seconds.
        """
        registration = _registration(self._core, name, address, metadata, check, ttl, lease)
        return Pending(AsyncRegistration(self._runner, registration)._register())

    async def services(self, name: str | None = None, *, passing: bool = True) -> list[ServiceInstance]:
        """Return the instances of the service `name`, or of all services. `passing=False` includes critical ones."""
        return await anext(self.watch_services(name, passing=passing))

    def watch_services(self, name: str | None = None, *, passing: bool = True) -> AsyncIterator[list[ServiceInstance]]:
        """Iterate over the result of `services`, now and after each change. The iteration never ends."""
        return AsyncChanges(self._runner, observe_instances(self._core, name, passing))
