"""Work queues, and the items that consumers have taken from them."""

import logging
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Self

from argosy.api.arguments import as_bytes
from argosy.api.awaiting import calls_of_reader, checked_at_commit
from argosy.api.blocking import blocking, finish
from argosy.api.coordination.recipes.calls import Pending, run_or_undo
from argosy.api.joining import AnyTransaction, calls_in, transaction_of
from argosy.api.mapping.formats import ValueFormat
from argosy.api.mapping.typed import Upgrade
from argosy.api.mapping.values import CodecChoice
from argosy.api.runners import AsyncRunner
from argosy.node.base.clock import Duration
from argosy.node.base.coroutine import Coro
from argosy.txn.client.codec_records import RAW_CODEC
from argosy.txn.client.context import Refusal
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadType, DecodeError
from argosy.txn.recipes.names import check_timeout
from argosy.txn.recipes.queue import Claim, KvQueue, QueueItem, codec_record
from argosy.txn.recipes.queue_inspection import QueueEntry, oldest_age, peek, remove, requeue
lazy from argosy.api.asynchronous import AsyncTransaction

VISIBILITY_SECONDS = 30.0
PEEK_ITEMS = 100


class QueueFormat(ValueFormat):
    """The format of the values of one queue. Without a codec and a type they are bytes."""

    def __init__(
        self, name: str, codec: CodecChoice | None, value_type: object = Any, upgrade: Upgrade | None = None
    ) -> None:
        super().__init__(codec_record(name), codec, value_type, upgrade)
        self._is_raw = codec is None and value_type is Any
        if self._is_raw:
            self._expect(RAW_CODEC)

    def describe(self, key: object) -> str:
        """Name an item for an error message."""
        return f"{'a new item' if key is None else f'item {key}'} of queue {self.name!r}"

    async def check_with(self, runner: AsyncRunner, reader: KvDatabase, writing: bool = False) -> None:
        """Run `check`, unless that is needless."""
        if not self.is_checked(reader, writing):
            await runner.run(self.check(reader, writing))

    async def encode(self, runner: AsyncRunner, database: KvDatabase, value: Any) -> bytes:
        """Return the stored form of a new item's value. Raises BadInput."""
        encode = as_bytes if self._is_raw else partial(self.encode_value, None)
        if not self.is_checked(database, writing=True):
            encode(value)  # A value that is refused must not record a codec.
            await runner.run(self.check(database, writing=True))
        return encode(value)

    def decode[I: (QueueItem[Any], QueueEntry[Any])](self, item: I) -> I:
        """Return an item with its value decoded, after the check. Raises DecodeError."""
        return item if self._is_raw else replace(item, value=self.decode_value(item.id, item.value))

    def decode_entry(self, entry: QueueEntry[Any]) -> QueueEntry[Any]:
        """Do the same as `decode`, but return an entry that has the error instead of raising it."""
        try:
            return self.decode(entry)
        except DecodeError as error:
            return replace(entry, error=_error_text(DecodeError, error), is_decoded=False)

    def decode_or_explain(self, item: QueueItem[Any]) -> QueueItem[Any] | str:
        """Do the same as `decode`, but log an error and return its text."""
        try:
            return self.decode(item)
        except DecodeError as error:
            logging.getLogger("argosy").warning("setting an item aside: %s", error)
            return _error_text(DecodeError, error)


class _ClaimedBase[V]:
    def __init__(self, claim: Claim, item: QueueItem[V]) -> None:
        self.id, self.value, self.deliveries = item.id, item.value, item.deliveries
        self.earlier_deliveries, self.error = item.earlier_deliveries, item.error
        self._claim, self._item = claim, item

    def _guard(self, transaction: KvTransaction) -> Coro[None]:
        return self._claim.guard(transaction)

    def __repr__(self) -> str:
        return f"<queue item {self.id}, delivery {self.deliveries}>"


class AsyncClaimedItem[V = Any](_ClaimedBase[V]):
    """An item that is hidden from other consumers for a time. It has the attributes of a `QueueItem`.

    An `async with` block acknowledges it at the end, or releases it if the block raises.
    """

    def __init__(self, runner: AsyncRunner, claim: Claim, item: QueueItem[V]) -> None:
        super().__init__(claim, item)
        self._runner = runner
        self._handled = False  # whether the caller has acknowledged or released the item

    def ack(self, tx: AnyTransaction | None = None) -> Awaitable[None]:
        """Delete the item, at once or when `tx` commits. Raises `LockLost` if it is no longer claimed."""
        if tx is None:
            self._handled = True
            return self._ack(None)
        return calls_in(tx).track("AsyncClaimedItem.ack", partial(self._ack, tx))

    async def _ack(self, tx: AnyTransaction | None) -> None:
        joined = None if tx is None else await transaction_of(tx, self._claim.database, self._runner)
        deletion = self._claim.ack(None if joined is None else joined._txn)
        self._handled = True
        await (self if joined is None else joined)._runner.run(deletion)

    async def extend(self) -> None:
        """Restart the visibility timeout. Raises `LockLost` if it has run out."""
        await self._runner.run(self._claim.extend())

    async def release(self, *, delay: Duration | None = None) -> None:
        """Return the item to the queue, unless it was acknowledged. It is hidden for `delay`, or else the backoff."""
        self._claim.delay_release(delay)
        self._handled = True
        await run_or_undo(self._runner, self._claim.release(), self._claim.abandon)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *details: object) -> None:
        if kind is not None:
            if issubclass(kind, Exception):  # A cancellation or Ctrl-C is no failure of the job.
                self._claim.delay_release(error=_error_text(kind, *details[:1]))
            self._runner.spawn(self._claim.abandon())
        elif not self._handled:
            await self._ack(None)
        elif self._claim.keeps_alive:  # The transaction that acknowledged it may have been rolled back.
            self._runner.spawn(self._claim.end_renewals())


def _error_text(kind: type[BaseException], error: object = None) -> str:
    with suppress(Exception):  # The item must be released even if `str` fails.
        if error is not None and str(error):
            return f"{kind.__name__}: {error}"
    return kind.__name__


class ClaimedItem[V = Any](_ClaimedBase[V]):
    """An item that is hidden from other consumers for a time. It has the attributes of a `QueueItem`.

    A `with` block acknowledges it at the end, or releases it if the block raises.
    """

    def __init__(self, twin: AsyncClaimedItem[V]) -> None:
        super().__init__(twin._claim, twin._item)
        self._twin = twin

    def ack(self, tx: AnyTransaction | None = None) -> None:
        """Delete the item, at once or when `tx` commits. Raises `LockLost` if it is no longer claimed."""
        finish(self._twin._ack(tx))

    extend = blocking(AsyncClaimedItem[V].extend)
    release = blocking(AsyncClaimedItem[V].release)

    def __enter__(self) -> Self:
        return self

    __exit__ = blocking(AsyncClaimedItem.__aexit__)


class AsyncTransactionQueue[V = Any]:
    """A work queue as a part of one transaction."""

    def __init__(self, queue: KvQueue, item_format: QueueFormat, transaction: AsyncTransaction) -> None:
        self._queue, self._format = queue, item_format
        self._reader, self._runner = transaction._txn, transaction._runner

    @checked_at_commit(calls_of_reader)
    async def put(self, value: V, *, delay: Duration = 0.0) -> str:
        """Append an item when the transaction commits, and return its id. It is hidden for `delay` seconds."""
        self._reader.state.require_writable()
        data = await self._format.encode(self._runner, self._reader.database, value)
        return await self._runner.run(self._queue.put(data, self._reader, delay))

    @checked_at_commit(calls_of_reader)
    async def pop(self) -> QueueItem[V] | None:
        """Return an item that is deleted when the transaction commits, or None if there is none. This does not wait."""
        while (item := await self._runner.run(self._queue.pop(self._reader))) is not None:
            try:
                await self._format.check_with(self._runner, self._reader.database)
                if not isinstance(result := self._format.decode_or_explain(item), str):
                    return result
                await self._runner.run(self._queue.set_aside(self._reader, item, result))
            except BaseException:
                why = "the transaction was not committed, because it would delete an item that pop did not return"
                self._reader.add_guard(Refusal(DecodeError(why)))
                raise
        return None


class TransactionQueue[V = Any]:
    """A work queue as a part of one transaction."""

    def __init__(self, twin: AsyncTransactionQueue[V]) -> None:
        self._twin = twin

    put = blocking(AsyncTransactionQueue[V].put)
    pop = blocking(AsyncTransactionQueue[V].pop)


class AsyncQueue[V = Any]:
    """A durable work queue. It need not be created first, and tasks may share it."""

    def __init__(self, queue: KvQueue, item_format: QueueFormat, runner: AsyncRunner) -> None:
        self.name = queue.name
        self._queue, self._format, self._runner = queue, item_format, runner

    async def _within(self, tx: AnyTransaction) -> AsyncTransactionQueue[V]:
        return AsyncTransactionQueue(
            self._queue, self._format, await transaction_of(tx, self._queue.database, self._runner)
        )

    @checked_at_commit(lambda *_, tx=None, **__: None if tx is None else calls_in(tx))
    async def put(self, value: V, *, tx: AnyTransaction | None = None, delay: Duration = 0.0) -> str:
        """Append an item, at once or when `tx` commits, and return its id. It is hidden for `delay` seconds."""
        if tx is not None:
            return await (await self._within(tx)).put(value, delay=delay)
        data = await self._format.encode(self._runner, self._queue.database, value)
        return await self._runner.run(self._queue.put(data, delay=delay))

    def take(
        self, *, visibility: Duration = VISIBILITY_SECONDS, timeout: Duration | None = None, keep_alive: bool = False
    ) -> Pending[AsyncClaimedItem[V]]:
        """Wait for an item, as `Queue.take` does, with `await` or `async with`."""
        new_claim = partial(Claim, self._queue, visibility, keep_alive)
        return Pending(self._take(new_claim(), new_claim, check_timeout(timeout)))

    async def _take(self, claim: Claim, new_claim: Callable[[], Claim], seconds: float | None) -> AsyncClaimedItem[V]:
        await self._format.check_with(self._runner, claim.database)  # A wrong codec then costs no item a delivery.
        clock = claim.database.context.clock
        end = None if seconds is None else clock() + seconds
        while True:
            try:
                item = await self._runner.run(claim.take(seconds))
                await self._format.check_with(self._runner, claim.database)  # The queue may have been new.
                if not isinstance(result := self._format.decode_or_explain(item), str):
                    return AsyncClaimedItem(self._runner, claim, result)
                await self._runner.run(claim.set_aside(item, result))
            except BaseException:
                self._runner.spawn(claim.abandon())
                raise
            claim, seconds = new_claim(), None if end is None else max(0.0, end - clock())

    @checked_at_commit(lambda _, tx: calls_in(tx))
    async def pop(self, tx: AnyTransaction) -> QueueItem[V] | None:
        """Return an item that is deleted when `tx` commits, or None if there is none. This does not wait."""
        return await (await self._within(tx)).pop()

    async def peek(self, limit: int = PEEK_ITEMS) -> list[QueueEntry[V]]:
        """Return the first `limit` items, including hidden ones, without changing them."""
        entries: list[QueueEntry[Any]] = await self._runner.run(peek(self._queue, limit))
        await self._format.check_with(self._runner, self._queue.database)
        return list(map(self._format.decode_entry, entries))

    async def count(self) -> int:
        """Return the number of items, including delayed ones and those that are taken and not yet acknowledged."""
        return await self._runner.run(self._queue.count())

    async def requeue(
        self, to: str, *, ids: Iterable[str] | None = None, progress: Callable[[int], None] | None = None
    ) -> int:
        """Move the items that are not taken, or those of them with `ids`, to the queue `to`. Returns their number.

        Each moves atomically, and its count of deliveries starts again. `progress` gets the number so far, and must
        not use the database.
        """
        return await self._runner.run(requeue(self._queue, to, ids, progress))

    async def delete(self, ids: Iterable[str]) -> int:
        """Delete the items with these `ids`, unless they are taken. Returns their number."""
        if ids is None:
            raise BadType("delete needs the ids of the items; to delete all of them, call purge")
        return await self._runner.run(remove(self._queue, ids, None))

    async def purge(self, *, progress: Callable[[int], None] | None = None) -> int:
        """Delete all items that are not taken, and return their number. It works in steps, like `requeue`."""
        return await self._runner.run(remove(self._queue, None, progress))

    async def oldest_age(self) -> float | None:
        """Return the seconds since the oldest item was put, or None if the queue is empty or that is not known."""
        return await self._runner.run(oldest_age(self._queue))


class Queue[V = Any]:
    """A durable work queue. It need not be created first, and threads may share it."""

    def __init__(self, twin: AsyncQueue[V]) -> None:
        self._twin, self.name = twin, twin.name

    def take(
        self, *, visibility: Duration = VISIBILITY_SECONDS, timeout: Duration | None = None, keep_alive: bool = False
    ) -> ClaimedItem[V]:
        """Wait for an item, and hide it from other consumers for `visibility` seconds. Raises `TimeoutError`.

        The item is delivered again unless it is acknowledged in that time. With `keep_alive`, the time starts
        again in the background until the item is acknowledged or released, or its block ends. An item that cannot be
        decoded is passed over: it becomes a dead letter, or is delayed if there is no `dead_letter`.
        """
        return ClaimedItem(finish(self._twin.take(visibility=visibility, timeout=timeout, keep_alive=keep_alive)))

    put = blocking(AsyncQueue[V].put)
    pop = blocking(AsyncQueue[V].pop)
    peek = blocking(AsyncQueue[V].peek)
    count = blocking(AsyncQueue[V].count)
    requeue = blocking(AsyncQueue[V].requeue)
    delete = blocking(AsyncQueue[V].delete)
    purge = blocking(AsyncQueue[V].purge)
    oldest_age = blocking(AsyncQueue[V].oldest_age)
