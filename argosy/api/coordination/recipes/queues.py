"""Work queues, and the items that consumers have taken from them."""

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Self

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.awaiting import checked_at_commit
from argosy.api.coordination.recipes.calls import Pending, await_or_undo, run_or_undo
from argosy.api.joining import AnyTransaction, await_in, calls_in, run_in
from argosy.api.runners import AsyncRunner, Runner
from argosy.node.base.clock import Duration
from argosy.node.base.coroutine import Coro
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.recipes.names import check_timeout
from argosy.txn.recipes.queue import Claim, KvQueue, QueueItem
from argosy.txn.recipes.queue_inspection import QueueEntry, peek, requeue

VISIBILITY_SECONDS = 30.0
PEEK_ITEMS = 100


class _ClaimedBase:
    def __init__(self, claim: Claim, item: QueueItem) -> None:
        self.id, self.value, self.deliveries = item.id, item.value, item.deliveries
        self._claim = claim
        self._handled = False  # whether the caller has acknowledged or released the item

    def _guard(self, transaction: KvTransaction) -> Coro[None]:
        return self._claim.guard(transaction)

    def _ack(self, transaction: KvTransaction | None) -> Coro[None]:
        coroutine = self._claim.ack(transaction)
        self._handled = True
        return coroutine

    def _abandon(self, cause: type[BaseException]) -> Coro[None]:
        if issubclass(cause, Exception):  # A cancellation or Ctrl-C is no failure of the job.
            self._claim.delay_release()
        return self._claim.abandon()

    def __repr__(self) -> str:
        return f"<queue item {self.id}, delivery {self.deliveries}>"


class ClaimedItem(_ClaimedBase):
    """An item that is hidden from other consumers for a time. It has the attributes of a `QueueItem`.

    A `with` block acknowledges it at the end, or releases it if the block raises.
    """

    def __init__(self, runner: Runner, claim: Claim, item: QueueItem) -> None:
        super().__init__(claim, item)
        self._runner = runner

    def ack(self, tx: AnyTransaction | None = None) -> None:
        """Delete the item, at once or when `tx` commits. Raises `LockLost` if it is no longer claimed."""
        if tx is None:
            return self._runner.run(self._ack(None))
        return run_in(tx, self._claim.database, self._ack)

    def extend(self) -> None:
        """Restart the visibility timeout. Raises `LockLost` if it has run out."""
        self._runner.run(self._claim.extend())

    def release(self, *, delay: Duration | None = None) -> None:
        """Return the item to the queue, unless it was acknowledged. It is hidden for `delay`, or else the backoff."""
        self._claim.delay_release(delay)
        self._handled = True
        run_or_undo(self._runner, self._claim.release(), self._claim.abandon)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not None:
            self._runner.run(self._abandon(kind))
        elif not self._handled:
            self.ack()


class AsyncClaimedItem(_ClaimedBase):
    """An item that is hidden from other consumers for a time. It has the attributes of a `QueueItem`.

    An `async with` block acknowledges it at the end, or releases it if the block raises.
    """

    def __init__(self, runner: AsyncRunner, claim: Claim, item: QueueItem) -> None:
        super().__init__(claim, item)
        self._runner = runner

    def ack(self, tx: AnyTransaction | None = None) -> Awaitable[None]:
        """Delete the item, at once or when `tx` commits. Raises `LockLost` if it is no longer claimed."""
        if tx is None:
            return self._runner.run(self._ack(None))
        return calls_in(tx).track("AsyncClaimedItem.ack", partial(await_in, tx, self._claim.database, self._ack))

    async def extend(self) -> None:
        """Restart the visibility timeout. Raises `LockLost` if it has run out."""
        await self._runner.run(self._claim.extend())

    async def release(self, *, delay: Duration | None = None) -> None:
        """Return the item to the queue, unless it was acknowledged. It is hidden for `delay`, or else the backoff."""
        self._claim.delay_release(delay)
        self._handled = True
        await await_or_undo(self._runner, self._claim.release(), self._claim.abandon)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not None:
            self._runner.spawn(self._abandon(kind))
        elif not self._handled:
            await self.ack()


class Queue:
    """A durable work queue. It need not be created first, and threads may share it."""

    def __init__(self, queue: KvQueue, runner: Runner) -> None:
        self.name = queue.name
        self._queue = queue
        self._runner = runner

    def put(self, value: BytesOrStr, *, tx: AnyTransaction | None = None, delay: Duration = 0.0) -> str:
        """Append an item, at once or when `tx` commits, and return its id. It is hidden for `delay` seconds."""
        put = partial(self._queue.put, as_bytes(value), delay=delay)
        return self._runner.run(put()) if tx is None else run_in(tx, self._queue.database, put)

    def take(self, *, visibility: Duration = VISIBILITY_SECONDS, timeout: Duration | None = None) -> ClaimedItem:
        """Wait for an item, and hide it from other consumers for `visibility` seconds. Raises `TimeoutError`.

        The item is delivered again unless it is acknowledged in that time.
        """
        claim = Claim(self._queue, visibility)
        item = run_or_undo(self._runner, claim.take(check_timeout(timeout)), claim.abandon)
        return ClaimedItem(self._runner, claim, item)

    def pop(self, tx: AnyTransaction) -> QueueItem | None:
        """Return an item that is deleted when `tx` commits, or None if there is none. This does not wait."""
        return run_in(tx, self._queue.database, self._queue.pop)

    def count(self) -> int:
        """Return the number of items, including delayed ones and those that are taken and not yet acknowledged."""
        return self._runner.run(self._queue.count())

    def peek(self, limit: int = PEEK_ITEMS) -> list[QueueEntry]:
        """Return the first `limit` items, including hidden ones, without changing them."""
        return self._runner.run(peek(self._queue, limit))

    def requeue(
        self, to: str, *, ids: Iterable[str] | None = None, progress: Callable[[int], None] | None = None
    ) -> int:
        """Move the items that are not taken, or those of them with `ids`, to the queue `to`. Returns their number.

        Each moves atomically, and its count of deliveries starts again. `progress` gets the number so far, and must
        not use the database.
        """
        return self._runner.run(requeue(self._queue, to, ids, progress))


class AsyncQueue:
    """A durable work queue. It need not be created first, and tasks may share it."""

    def __init__(self, queue: KvQueue, runner: AsyncRunner) -> None:
        self.name = queue.name
        self._queue = queue
        self._runner = runner

    @checked_at_commit(lambda *_, tx=None, **__: None if tx is None else calls_in(tx))
    async def put(self, value: BytesOrStr, *, tx: AnyTransaction | None = None, delay: Duration = 0.0) -> str:
        """Append an item, at once or when `tx` commits, and return its id. It is hidden for `delay` seconds."""
        put = partial(self._queue.put, as_bytes(value), delay=delay)
        return await (self._runner.run(put()) if tx is None else await_in(tx, self._queue.database, put))

    def take(
        self, *, visibility: Duration = VISIBILITY_SECONDS, timeout: Duration | None = None
    ) -> Pending[AsyncClaimedItem]:
        """Wait for an item, with `await` or `async with`, and hide it for `visibility` seconds. Raises `TimeoutError`.

        The item is delivered again unless it is acknowledged in that time.
        """
        return Pending(self._take(Claim(self._queue, visibility), check_timeout(timeout)))

    async def _take(self, claim: Claim, seconds: float | None) -> AsyncClaimedItem:
        item = await await_or_undo(self._runner, claim.take(seconds), claim.abandon)
        return AsyncClaimedItem(self._runner, claim, item)

    @checked_at_commit(lambda _, tx: calls_in(tx))
    async def pop(self, tx: AnyTransaction) -> QueueItem | None:
        """Return an item that is deleted when `tx` commits, or None if there is none. This does not wait."""
        return await await_in(tx, self._queue.database, self._queue.pop)

    async def count(self) -> int:
        """Return the number of items, including delayed ones and those that are taken and not yet acknowledged."""
        return await self._runner.run(self._queue.count())

    async def peek(self, limit: int = PEEK_ITEMS) -> list[QueueEntry]:
        """Return the first `limit` items, including hidden ones, without changing them."""
        return await self._runner.run(peek(self._queue, limit))

    async def requeue(
        self, to: str, *, ids: Iterable[str] | None = None, progress: Callable[[int], None] | None = None
    ) -> int:
        """Move the items that are not taken, or those of them with `ids`, to the queue `to`. Returns their number.

        Each moves atomically, and its count of deliveries starts again. `progress` gets the number so far, and must
        not use the database.
        """
        return await self._runner.run(requeue(self._queue, to, ids, progress))
