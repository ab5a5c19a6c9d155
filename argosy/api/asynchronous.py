"""The form for trio: `AsyncDatabase` and `AsyncTransaction`, with the names of the plain form.

Owns what a caller sees. What only remembers (a transaction's `put` and `delete`) is not async: it cannot wait.
Does not own what an operation does (txn/client/database.py) nor what carries a flow to its end (a `Runner`).
Read next: argosy/api/sync.py.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, overload

from argosy.api.arguments import BytesOrStr, as_bytes, as_keys, as_span, chunk_rows
from argosy.api.retry import RetryLoop
from argosy.node.base.coroutine import Coro
from argosy.txn.client.database import KvDatabase as Core
from argosy.txn.client.transaction import KvTransaction as Attempt
from argosy.txn.protocol.errors import Aborted

T = TypeVar("T")
P = ParamSpec("P")
Row = tuple[bytes, bytes]


class AsyncRunner(Protocol):
    """Carries flows to their end while the calling task waits."""

    async def run(self, coroutine: Coro[T]) -> T:
        """The flow's result, or its exception. A cancelled caller's flow ends."""
        ...


class AsyncKeyValueBase:
    """What a database and a transaction have in common: reads."""

    _runner: AsyncRunner
    _reader: Core | Attempt  # what is asked for a single key

    def _read_txn(self) -> Attempt:
        """The snapshot of reads of several keys."""
        raise NotImplementedError

    @overload
    async def get(self, key: BytesOrStr) -> bytes | None: ...

    @overload
    async def get(self, key: BytesOrStr, default: T) -> bytes | T: ...

    async def get(self, key: BytesOrStr, default: Any = None) -> Any:
        """The value, or `default`."""
        value = await self._runner.run(self._reader.get(as_bytes(key)))
        return default if value is None else value

    async def get_many(self, keys: Iterable[BytesOrStr]) -> list[bytes | None]:
        """The values, in the order of the keys, all of one moment."""
        return await self._runner.run(self._read_txn().get_many(as_keys(keys)))

    async def scan(
        self,
        start: BytesOrStr = b"",
        end: BytesOrStr | None = None,
        *,
        prefix: BytesOrStr | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> AsyncIterator[Row]:
        """Rows with start <= key < end (`end` None: to the last), in key order or in reverse, at most `limit`.

        With `prefix` only those whose key begins with it: `db.scan(prefix="user/")`.
        They are fetched page by page while you iterate, all from one snapshot.
        """
        attempt, (first, last) = self._read_txn(), as_span(start, end, prefix)
        while True:
            page = await self._runner.run(attempt.scan_page(first, last, limit, reverse))
            for row in page.rows:
                yield row
            if limit is not None:
                limit -= len(page.rows)
            if page.resume_key is None or limit == 0:
                return
            if reverse:
                last = page.resume_key
            else:
                first = page.resume_key


class AsyncTransaction(AsyncKeyValueBase):
    """One attempt: reads one snapshot and its own writes; its writes show after the commit, all or nothing."""

    def __init__(self, attempt: Attempt, runner: AsyncRunner) -> None:
        self._txn = self._reader = attempt
        self._runner = runner

    def _read_txn(self) -> Attempt:
        return self._txn

    @property
    def timestamp(self) -> int:
        """Where it stands: all of its reads, and after the commit its writes (0: it has read nothing yet).

        `Database.snapshot` takes it as `at`.
        """
        return self._txn.timestamp

    def put(self, key: BytesOrStr, value: BytesOrStr) -> None:
        """Write a value at the commit. Raises BadInput, which names the limit."""
        self._txn.put(as_bytes(key), as_bytes(value))

    def delete(self, key: BytesOrStr) -> None:
        """Remove a key at the commit, whether it is there or not."""
        self._txn.delete(as_bytes(key))


class AsyncDatabase(AsyncKeyValueBase):
    """A database; any number of tasks may use it at once.

    Every operation raises `Unavailable` if nobody can be asked in time; a write `OutcomeUnknown` if it may have
    happened. For a task that is cancelled nothing more is sent, but a write that has left may still happen. A single
    `put` or `delete` is a transaction of its own.
    """

    def __init__(self, core: Core, runner: AsyncRunner) -> None:
        self._core = self._reader = core
        self._runner = runner

    def _read_txn(self) -> Attempt:
        return self._core.begin()

    async def put(self, key: BytesOrStr, value: BytesOrStr) -> None:
        """Write a value."""
        await self._runner.run(self._core.put(as_bytes(key), as_bytes(value)))

    async def delete(self, key: BytesOrStr) -> None:
        """Remove a key, whether it is there or not."""
        await self._runner.run(self._core.delete(as_bytes(key)))

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[AsyncTransaction]:
        """`async with db.transaction() as tx:` commits at the end of the block, and does nothing if the block raises.

        Raises `Aborted` at the end if it did not happen; `run` tries that again for you.
        """
        attempt = self._core.begin()
        try:
            yield AsyncTransaction(attempt, self._runner)
            await self._runner.run(attempt.commit())
        finally:
            attempt.rollback()

    @asynccontextmanager
    async def snapshot(self, at: int | None = None, *, staleness: float = 0.0) -> AsyncIterator[AsyncTransaction]:
        """`async with db.snapshot(staleness=10) as past:` reads everything as of one time, and writes nothing.

        The time is `at`, the `timestamp` of a transaction or snapshot, or such that all is seen that was acknowledged
        more than `staleness` seconds before the call. It reads from the nearest replica, and only where that cannot
        answer from the leader; the staler it may be, the less anybody waits for it. Raises BadInput for a time to come,
        and `Aborted`, when it reads, for one that is kept no longer.

        `at` is rounded up to the end of its tick, so a commit just after it may show: the snapshot's own `timestamp`
        says where it stands.
        """
        attempt = await self._runner.run(self._core.snapshot(at, staleness))
        try:
            yield AsyncTransaction(attempt, self._runner)
        finally:
            attempt.rollback()

    async def run(
        self, function: Callable[Concatenate[AsyncTransaction, P], Awaitable[T]], *arguments: P.args, **named: P.kwargs
    ) -> T:
        """`await function(transaction, …)`, committed; again from its start whenever it was certainly aborted.

        So it should do nothing but read, compute and write in the transaction. Returns what it returned.
        """
        retries = RetryLoop(self._core)
        while True:
            attempt = retries.begin()
            try:
                result = await function(AsyncTransaction(attempt, self._runner), *arguments, **named)
                await self._runner.run(attempt.commit())
                return result
            except Aborted as error:
                pause = retries.backoff_or_raise(attempt, error)
            finally:
                attempt.rollback()
            await self._runner.run(pause)

    async def batch(
        self, rows: Iterable[tuple[BytesOrStr, BytesOrStr]], progress: Callable[[int], None] | None = None
    ) -> int:
        """Write many rows, fastest if they ascend by key; not one transaction, but each row is safe when this returns.

        They are taken portion by portion. Of rows with the same key the last one stands. `progress` is told after each
        portion how many stand. Returns their number. After an exception some may stand; loading the same rows again is
        harmless.
        """
        written = 0
        for chunk in chunk_rows(rows):
            written += await self._runner.run(self._core.bulk_load(chunk))
            if progress is not None:
                progress(written)
        return written
