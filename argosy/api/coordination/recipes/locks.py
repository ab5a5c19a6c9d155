"""Locks, semaphore permits and the terms of elected leaders, all of which can guard a transaction."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Self

from argosy.api.blocking import blocking, finish
from argosy.api.coordination.recipes.calls import run_or_undo
from argosy.api.runners import AsyncRunner
from argosy.node.base.clock import Duration
from argosy.node.base.coroutine import Coro
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadInput
from argosy.txn.recipes.lock import Contender
from argosy.txn.recipes.names import check_timeout


class _Holder:
    """The state of the latest acquisition."""

    if TYPE_CHECKING:

        @property
        def _contender(self) -> Contender: ...

    @property
    def token(self) -> int:
        """The fencing token, which is higher for each later holder of a lock. It is 0 before the acquisition."""
        return self._contender.token

    @property
    def held(self) -> bool:
        """Whether this is held, as far as the client can tell without a request. Only `tx.guard` is certain.

        It becomes false before the lease can expire, and true again if the lease turns out to have survived.
        """
        return self._contender.held

    def _acquired(self) -> Contender:
        if not self._contender.token:
            raise BadInput(f"{self._contender.description} has not been acquired; enter it or call `acquire` first")
        return self._contender

    def _guard(self, transaction: KvTransaction) -> Coro[None]:
        return self._acquired().guard(transaction)

    def __repr__(self) -> str:
        return f"<{self._contender.description}, {f'held with token {self.token}' if self.held else 'not held'}>"


class _AsyncHolder(_Holder):
    _contender: Contender

    def __init__(self, runner: AsyncRunner, contender: Contender) -> None:
        self._runner, self._contender = runner, contender

    async def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Wait until `held` is false, and return True. Returns False if it is still held after `timeout` seconds."""
        return await self._runner.run(self._acquired().wait_lost(check_timeout(timeout)))

    async def _release(self, contender: Contender | None) -> None:
        if contender is not None:
            await run_or_undo(self._runner, contender.entry.remove(), contender.entry.abandon)


class AsyncLock(_AsyncHolder):
    """One contender for a lock or for a permit of a semaphore. `async with` acquires and releases it.

    The end of the block raises `LockLost` if the lock was lost meanwhile, unless the block has raised.
    """

    def __init__(self, runner: AsyncRunner, new_contender: Callable[[], Contender], timeout: Duration | None) -> None:
        super().__init__(runner, new_contender())  # This checks the arguments.
        self._new_contender = new_contender
        self._timeout = check_timeout(timeout)
        self._in_use: dict[None, Contender] = {}  # `setdefault` decides atomically between threads.

    def _begin(self) -> Contender:
        contender = self._new_contender()
        if self._in_use.setdefault(None, contender) is not contender:
            raise BadInput(
                f"this object for {contender.description} is already in use; it is not reentrant, and each thread or "
                "task needs its own object from the database"
            )
        self._contender = contender
        return contender

    def _end(self) -> Contender | None:
        """Make the object reusable, and return the acquisition that is to be released, if any."""
        return self._in_use.pop(None, None) if self._contender.token else None

    async def acquire(self, timeout: Duration | None = None) -> Self:
        """Wait for the lock. Raises `TimeoutError` after `timeout` seconds, by default those given at its creation."""
        if not await self.try_acquire(self._timeout if timeout is None else timeout):
            raise TimeoutError(f"{self._contender.description} was not acquired in time, because others hold it")
        return self

    async def try_acquire(self, timeout: Duration | None = 0.0) -> bool:
        """Acquire the lock if it is free or becomes free within `timeout` seconds, and return whether it did."""
        seconds, contender, acquired = check_timeout(timeout), self._begin(), False
        try:
            acquired = await run_or_undo(self._runner, contender.acquire(seconds), contender.entry.abandon)
        finally:
            if not acquired:
                self._in_use.clear()
        return acquired

    async def release(self) -> None:
        """Release the lock, if it was acquired. If this call fails, that finishes in the background."""
        await self._release(self._end())

    async def __aenter__(self) -> Self:
        return await self.acquire()

    async def __aexit__(self, *raised: object) -> None:
        if any(raised):
            await self.release()
        elif (contender := self._end()) is not None:
            await run_or_undo(self._runner, contender.release_checked(), contender.entry.abandon)


class AsyncTerm(_AsyncHolder):
    """The leadership that a campaign has won. The end of an `async with` block resigns it."""

    async def resign(self) -> None:
        """Let the next candidate lead. Resigning again does nothing."""
        await self._release(self._contender)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.resign()


class _SyncHolder[A: _AsyncHolder](_Holder):
    def __init__(self, twin: A) -> None:
        self._twin = twin

    @property
    def _contender(self) -> Contender:
        return self._twin._contender

    wait_lost = blocking(_AsyncHolder.wait_lost)


class Lock(_SyncHolder[AsyncLock]):
    """One contender for a lock or for a permit of a semaphore. `with` acquires and releases it.

    The end of the block raises `LockLost` if the lock was lost meanwhile, unless the block has raised.
    """

    def acquire(self, timeout: Duration | None = None) -> Self:
        """Wait for the lock. Raises `TimeoutError` after `timeout` seconds, by default those given at its creation."""
        finish(self._twin.acquire(timeout))
        return self

    try_acquire = blocking(AsyncLock.try_acquire)
    release = blocking(AsyncLock.release)

    def __enter__(self) -> Self:
        return self.acquire()

    __exit__ = blocking(AsyncLock.__aexit__)


class Term(_SyncHolder[AsyncTerm]):
    """The leadership that a campaign has won. The end of a `with` block resigns it."""

    resign = blocking(AsyncTerm.resign)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.resign()
