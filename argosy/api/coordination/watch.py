"""`Watch` and `AsyncWatch`, the streams of changes that `db.watch` returns."""

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from numbers import Real
from types import TracebackType
from typing import Any, Protocol, Self

from argosy.api.arguments import BytesOrStr, as_bytes, as_span
from argosy.api.blocking import blocking, finish
from argosy.api.runners import AsyncRunner
from argosy.node.base.clock import Duration, to_seconds
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import NodeError
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import BadInput, BadType
from argosy.txn.watch.buffer import Batch
from argosy.txn.watch.client import KvWatch


class BatchSource[S](Protocol):
    """The coroutines behind a watch. `KvWatch` describes them, and a watch on a table has the same."""

    batches: deque[S]
    after: int | None
    closed: bool
    abandoned: bool

    def open(self) -> Coro[None]:
        """Start the watch."""

    def fetch(self, timeout: float | None) -> Coro[None]:
        """Wait until `batches` is not empty, the watch is closed, or `timeout` has passed."""

    def sync(self) -> Coro[int]:
        """Request a batch at or above a fresh timestamp, and return that timestamp."""

    def close(self) -> None:
        """End the watch."""


def new_watch(
    core: KvDatabase,
    key: BytesOrStr | None,
    start: BytesOrStr | None,
    end: BytesOrStr | None,
    prefix: BytesOrStr | None,
    after: int | None,
    previous: bool,
    progress: bool,
) -> KvWatch:
    """Check the arguments of `db.watch`, and return a watch that is not open yet. Raises BadInput."""
    if (key is None) == (start is None and end is None and prefix is None):
        raise BadInput('a watch takes either a key, or a span given by prefix, start or end; prefix="" is every key')
    if after is not None and type(after) is not int:
        raise BadType(f"`after` must be an integer timestamp, not {type(after).__name__}")
    if key is None:
        first, last = as_span(b"" if start is None else start, end, prefix)
    else:
        first = as_bytes(key)
        core.keyspace.range_key(first)
        last = first + b"\x00"
    return KvWatch(core, first, last, after, bool(previous), bool(progress))


def _as_timeout(timeout: object) -> float | None:
    if timeout is None:
        return None
    timeout = to_seconds(timeout)
    if not isinstance(timeout, Real) or not float(timeout) >= 0:
        raise BadInput(f"timeout must be a number of seconds that is not negative, or None, not {timeout!r}")
    return float(timeout)


class AsyncStream[B]:
    """The async form of `SyncStream`. It starts when its `async with` block is entered, or else at its first use.

    `S` is a batch as its source gives it, with a `timestamp`, and `B` is a batch as the caller sees it.
    Coroutines only move batches into the core's queue. They leave it here, so an interrupted wait loses nothing.
    """

    def __init__[S](self, runner: AsyncRunner, core: BatchSource[S], convert: Callable[[S], B]) -> None:
        self._runner = runner
        self._core: BatchSource[Any] = core
        self._convert: Callable[[Any], B] = convert
        self._last_batch_ts = 0
        self._is_open = False

    def __del__(self) -> None:
        self._core.abandoned = True

    @property
    def timestamp(self) -> int:
        """The timestamp of the last batch returned, or at first the watch's start. Pass it as `after` to resume."""
        return self._last_batch_ts or self._core.after or 0

    @property
    def closed(self) -> bool:
        """Whether the watch has been closed."""
        return self._core.abandoned

    def _pop(self) -> B | None:
        core = self._core
        if core.abandoned or not core.batches:
            return None
        try:
            batch = core.batches.popleft()
        except IndexError:  # Another thread took it.
            return None
        self._last_batch_ts = batch.timestamp
        return self._convert(batch)

    async def _pop_prepared(self) -> B | None:
        """Do the same as `_pop`. A subclass may first have to wait for what it needs to convert the batch."""
        return self._pop()

    def _close(self) -> Coro[None]:
        self._core.close()
        yield Sleep(0.0)  # The driver then runs a step, in which the woken consumers resume.

    async def _open(self) -> None:
        if not self._is_open:
            await self._runner.run(self._core.open())
            self._is_open = True

    async def next_batch(self, timeout: Duration | None = None) -> B | None:
        """Return the next batch, or None if there is none within `timeout` seconds or the watch is closed.

        Cancelling or interrupting the call loses no batch.
        """
        seconds = _as_timeout(timeout)
        while not self.closed:
            if not self._core.batches:
                await self._open()
                await self._runner.run(self._core.fetch(seconds))
            batch = await self._pop_prepared()
            if batch is not None or seconds is not None:
                return batch
        return None

    async def sync(self) -> int:
        """Return a timestamp above every write acknowledged so far, and make sure that a batch at or above it follows.

        That batch is empty if nothing has changed. After it, the caller has seen all those writes.
        """
        if self.closed:
            raise BadInput("the watch is closed; start another with `after=watch.timestamp`")
        await self._open()
        return await self._runner.run(self._core.sync())

    async def close(self) -> None:
        """End the watch, and the iteration in any other task. The watch ends even if this call is cancelled."""
        self._core.abandoned = True
        if not self._core.closed:
            try:
                with suppress(NodeError):  # The database was closed first.
                    await self._runner.run(self._close())
            finally:
                self._core.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> B:
        batch = self._pop() or await self.next_batch()
        if batch is None:
            raise StopAsyncIteration
        return batch

    async def __aenter__(self) -> Self:
        await self._open()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class SyncStream[B]:
    """An iterator over the batches of changes in a span, and a context manager that closes it.

    Iteration waits for the next batch through any outage, and ends when the watch is closed. It raises
    `HistoryCollected` if the watch has fallen behind by more than the retention period.
    """

    def __init__(self, twin: AsyncStream[B]) -> None:
        self._twin, self._core = twin, twin._core
        finish(twin._open())

    @property
    def timestamp(self) -> int:
        """The timestamp of the last complete batch, or at first the watch's start. Pass it as `after` to resume."""
        return self._twin.timestamp

    @property
    def closed(self) -> bool:
        """Whether the watch has been closed."""
        return self._core.abandoned

    next_batch = blocking(AsyncStream[B].next_batch)
    sync = blocking(AsyncStream[B].sync)

    def close(self) -> None:
        """End the watch, and the iteration in any other thread. Closing it again does nothing."""
        self._core.abandoned = True
        if not self._core.closed:
            self._twin._runner.spawn(self._twin._close())  # Only a step may touch the core, also after Ctrl-C.

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> B:
        batch = self._twin._pop() or self.next_batch()
        if batch is None:
            raise StopIteration
        return batch

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


class Watch(SyncStream[Batch]):
    """An iterator over the batches of changes to keys, and a context manager that closes it."""


class AsyncWatch(AsyncStream[Batch]):
    """The async form of `Watch`. It starts when its `async with` block is entered, or else at its first use."""

    def __init__(self, core: KvWatch, runner: AsyncRunner) -> None:
        super().__init__(runner, core, lambda batch: batch)
