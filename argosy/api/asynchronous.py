"""The async API for asyncio and trio: `AsyncDatabase` and `AsyncTransaction`.

The methods mirror those of `argosy/api/sync.py`. A transaction's `put`, `delete` and `add` are not async, because they
only buffer the write.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from typing import Any, Concatenate, cast, overload

from argosy.api.arguments import BytesOrStr, as_bytes, as_delete_span, as_keys, as_span
from argosy.api.awaiting import call_async, calls_of_reader, checked_at_commit
from argosy.api.backup_methods import AsyncBackupMethods
from argosy.api.bulk_sort import sorted_chunks
from argosy.api.cluster_methods import AsyncClusterMethods
from argosy.api.coordination.leases import (
    LeaseBase,
    LeaseInfo,
    PendingLease,
    batch_writer,
    commit_add,
    commit_put,
    keep_put,
    lease_client,
    lease_id_of,
    read_ttl,
    remove_ttl,
    set_ttl,
)
from argosy.api.coordination.watch import AsyncWatch, new_watch
from argosy.api.joining import SqlConnection, join_async
from argosy.api.mapping.asynchronous import AsyncObjectMapping
from argosy.api.mapping.rows import RowFormat, mapping_names
from argosy.api.mapping.values import CodecChoice
from argosy.api.recipe_methods import AsyncRecipeMethods
from argosy.api.runners import AsyncRunner, traced
from argosy.api.transaction_base import Holder, TransactionBase, guard_with
from argosy.node.base.clock import Duration
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.range_delete import BatchedDelete, delete_span
from argosy.txn.client.reads.past import PointInTime, open_snapshot
from argosy.txn.client.retries.explaining import note_commit, watched_commits
from argosy.txn.client.retries.loop import RetryLoop
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted
lazy from argosy.api.coordination.table_watch import AsyncTableWatch, new_stream

Row = tuple[bytes, bytes]


class AsyncKeyValueBase:
    """The reads and the calls on TTLs that databases and transactions share."""

    _runner: AsyncRunner
    _reader: KvDatabase | KvTransaction  # serves point reads

    def _read_txn(self) -> KvTransaction:
        """Return the transaction whose snapshot serves a multi-key read."""
        raise NotImplementedError

    async def _atomically[T](self, function: Callable[["AsyncTransaction"], Awaitable[T]]) -> T:
        """Await `function` with this transaction, or on a database with a new one that is committed and retried."""
        raise NotImplementedError

    async def _write(self, key: bytes, value: bytes | None, ttl: Duration | None = None) -> None:
        """Set a key, or delete it if `value` is None. Unlike `put`, this is awaited on a transaction too."""
        raise NotImplementedError

    @overload
    async def get(self, key: BytesOrStr) -> bytes | None: ...

    @overload
    async def get[T](self, key: BytesOrStr, default: T) -> bytes | T: ...

    async def get(self, key: BytesOrStr, default: Any = None) -> Any:
        """Return the value of `key`, or `default` if the key does not exist."""
        value = await self._runner.run(self._reader.get(as_bytes(key)))
        return default if value is None else value

    async def get_versioned(self, key: BytesOrStr) -> tuple[bytes | None, int]:
        """Return the value of `key` and its version, or (None, 0) if the key does not exist.

        The version is the commit timestamp of the key's last write. It is -1 for a transaction's own write.
        """
        return await self._runner.run(self._reader.get_versioned(as_bytes(key)))

    async def ttl(self, key: BytesOrStr) -> float | None:
        """Return the seconds until `key` expires, `math.inf` if it is permanent, or None if it does not exist."""
        return await self._runner.run(read_ttl(self._reader, key))

    @checked_at_commit(calls_of_reader)
    async def expire(self, key: BytesOrStr, ttl: Duration) -> bool:
        """Delete `key` after `ttl` seconds, in place of any earlier TTL or lease. Returns whether the key exists."""
        return await self._runner.run(set_ttl(self._reader, key, ttl))

    @checked_at_commit(calls_of_reader)
    async def persist(self, key: BytesOrStr) -> bool:
        """Remove any TTL or lease from `key`. Returns whether the key exists."""
        return await self._runner.run(remove_ttl(self._reader, key))

    async def _put_keeping(self, key: bytes, value: bytes, ttl: Duration | None) -> None:
        await self._runner.run(keep_put(self._reader, key, value, ttl))

    async def get_many(self, keys: Iterable[BytesOrStr]) -> list[bytes | None]:
        """Return the values of `keys` in the same order, from one snapshot. A missing key gives None."""
        return await self._runner.run(self._reader.get_many(as_keys(keys)))

    async def scan(
        self,
        start: BytesOrStr = b"",
        end: BytesOrStr | None = None,
        *,
        prefix: BytesOrStr | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> AsyncIterator[Row]:
        """Iterate over the (key, value) pairs with `start <= key < end`, in key order or in reverse.

        An `end` of None is unbounded, and `limit` caps the number of rows. `prefix` restricts the scan to keys that
        start with it, as in `db.scan(prefix="user/")`. Rows are fetched page by page during the iteration, all from one
        snapshot.
        """
        attempt, (first, last) = self._read_txn(), as_span(start, end, prefix)
        while True:
            page = await self._runner.run(attempt.scan_page(first, last, limit, reverse))
            for rows in attempt.state.activity.slices(page.rows):
                for row in rows:
                    yield row
            if limit is not None:
                limit -= len(page.rows)
            if page.resume_key is None or limit == 0:
                return
            if reverse:
                last = page.resume_key
            else:
                first = page.resume_key

    async def count(
        self, start: BytesOrStr = b"", end: BytesOrStr | None = None, *, prefix: BytesOrStr | None = None
    ) -> int:
        """Return the number of keys that `scan` would yield, from one snapshot.

        The ranges count their own keys, so no keys or values are transferred. The time still grows with their number.
        """
        return await self._runner.run(self._read_txn().count(*as_span(start, end, prefix)))

    def mapping(self, name: str, *, codec: CodecChoice = "cbor") -> AsyncObjectMapping:
        """Return the mapping of Python objects called `name`. It need not be created first.

        `codec` encodes the values. It is "cbor", "json", or an object with `dumps` and `loads`.
        """
        return AsyncObjectMapping(self, RowFormat(name, codec))

    async def mapping_names(self) -> list[str]:
        """Return the names of the mappings that have items, in order and from one snapshot."""
        return await self._runner.run(mapping_names(self._read_txn()))


class AsyncTransaction(TransactionBase, AsyncKeyValueBase):
    """A transaction, which reads one snapshot plus its own writes. The commit applies its writes atomically."""

    _runner: AsyncRunner
    _is_async = True

    def __init__(self, attempt: KvTransaction, runner: AsyncRunner) -> None:
        self._txn = self._reader = attempt
        self._runner = runner

    async def _atomically[T](self, function: Callable[["AsyncTransaction"], Awaitable[T]]) -> T:
        return await function(self)

    @overload
    async def get(self, key: BytesOrStr, *, for_update: bool = False) -> bytes | None: ...

    @overload
    async def get[T](self, key: BytesOrStr, default: T, *, for_update: bool = False) -> bytes | T: ...

    async def get(self, key: BytesOrStr, default: Any = None, *, for_update: bool = False) -> Any:
        """Return the value of `key`, or `default` if the key does not exist.

        With `for_update`, first wait for an exclusive lock on the key, which lasts until the transaction ends, and
        return the newest value. That raises `LockTimeout` after the database's timeout, or `Deadlock`.
        """
        value = await self._runner.run(self._get_for_update(key) if for_update else self._txn.get(as_bytes(key)))
        return default if value is None else value

    async def _write(self, key: bytes, value: bytes | None, ttl: Duration | None = None) -> None:
        if value is None:
            self.delete(key)
        else:
            self.put(key, value, ttl=ttl)

    @checked_at_commit(calls_of_reader)
    async def delete_range(
        self, start: BytesOrStr | None = None, end: BytesOrStr | None = None, *, prefix: BytesOrStr | None = None
    ) -> int:
        """Delete the keys that `scan` would yield when the transaction commits, and return their number."""
        return await self._runner.run(delete_span(self._txn, *as_delete_span(start, end, prefix)))

    def guard(self, holder: Holder) -> Awaitable[None]:
        """Commit only while a lock, a permit, a term or a taken queue item is held: `await tx.guard(lock)`.

        Raises `LockLost`, now or at the commit, if it is not. The commit is guarded even if this call is cancelled.
        """
        return self._runner.run(guard_with(self._txn, holder))


class AsyncDatabase(AsyncKeyValueBase, AsyncRecipeMethods, AsyncBackupMethods, AsyncClusterMethods):
    """An open database, which any number of tasks may share.

    A single `put` or `delete` is its own transaction. Any operation raises `Unavailable` if the cluster does not
    respond in time. A write raises `OutcomeUnknown` if it may have been applied. Cancelling a task stops further
    requests for its operation, but a write that was already sent may still be applied.
    """

    def __init__(self, core: KvDatabase, runner: AsyncRunner) -> None:
        self._core = self._reader = core
        self._runner = runner

    def _read_txn(self) -> KvTransaction:
        return self._core.begin()

    async def _atomically[T](self, function: Callable[[AsyncTransaction], Awaitable[T]]) -> T:
        return await self.run(function)

    async def _write(self, key: bytes, value: bytes | None, ttl: Duration | None = None) -> None:
        await (self.delete(key) if value is None else self.put(key, value, ttl=ttl))

    async def put(
        self,
        key: BytesOrStr,
        value: BytesOrStr,
        *,
        if_version: int | None = None,
        lease: LeaseBase | int | None = None,
        ttl: Duration | None = None,
        keep_ttl: bool = False,
    ) -> int:
        """Set `key` to `value`, and return the key's new version.

        With `if_version`, raise `VersionMismatch` unless the key has that version. 0 means that it must not exist.

        With `lease`, the key is deleted when that lease ends; if it has already ended, `LeaseExpired` is raised. With
        `ttl`, the key is deleted after that many seconds. Either lasts only until the key's next write, unless that has
        `keep_ttl`. The two arguments then apply only if the key is new.
        """
        if lease is not None or ttl is not None or keep_ttl:
            return await self._runner.run(commit_put(self._core, key, value, lease, ttl, if_version, keep_ttl))
        if if_version is None:
            return await self._runner.run(self._core.put(as_bytes(key), as_bytes(value)))
        return await self._runner.run(self._core.put_if(as_bytes(key), as_bytes(value), if_version))

    async def delete(self, key: BytesOrStr, *, if_version: int | None = None) -> int:
        """Delete `key`, and return the version of the deletion. A missing key is not an error.

        With `if_version`, raise `VersionMismatch` unless the key has that version.
        """
        if if_version is None:
            return await self._runner.run(self._core.delete(as_bytes(key)))
        return await self._runner.run(self._core.put_if(as_bytes(key), None, if_version))

    async def add(
        self,
        key: BytesOrStr,
        amount: int = 1,
        *,
        minimum: int | None = None,
        maximum: int | None = None,
        ttl: Duration | None = None,
        keep_ttl: bool = True,
    ) -> int:
        """Add `amount` to the counter at `key`, and return its new value.

        A counter is a signed 64-bit integer in decimal, and a missing key counts as 0. Raises `NotACounter` otherwise.
        Raises `OutOfBounds` if the new value would be below `minimum` or above `maximum`.

        Adds do not conflict, unless the key has a client's lease. An existing key keeps its TTL or lease, and only a
        new key gets `ttl`. With `keep_ttl=False` and no `ttl`, the key becomes permanent.
        """
        if ttl is not None or keep_ttl:
            return await self._runner.run(commit_add(self._core, key, amount, minimum, maximum, ttl))
        return await self._runner.run(self._core.add(as_bytes(key), amount, minimum, maximum))

    async def delete_range(
        self,
        start: BytesOrStr | None = None,
        end: BytesOrStr | None = None,
        *,
        prefix: BytesOrStr | None = None,
        progress: Callable[[int], None] | None = None,
    ) -> int:
        """Delete the keys that `scan` would yield, and return their number.

        Any number of keys is deleted in batches, so the call is not atomic. After an exception, calling it again is
        safe. `progress` is called after each batch with the number of keys deleted so far.
        """
        batches = BatchedDelete(self._core, *as_delete_span(start, end, prefix))
        while not batches.done:
            await self._runner.run(batches.step())
            if progress is not None:
                progress(batches.deleted)
        return batches.deleted

    def watch(
        self,
        key: BytesOrStr | None = None,
        *,
        prefix: BytesOrStr | None = None,
        start: BytesOrStr | None = None,
        end: BytesOrStr | None = None,
        after: int | None = None,
        previous: bool = False,
        progress: bool = False,
    ) -> AsyncWatch:
        """Watch `key`, or the span given by `prefix`, `start` and `end`: `async with db.watch(key) as watch:`.

        The watch yields one `Batch` of changes for each commit timestamp above `after`, in order and exactly once.
        `after` is the timestamp of a snapshot or of an earlier batch, and defaults to now. With `previous`, each change
        carries the value that it replaced. With `progress`, an idle watch yields an empty batch about once a minute.
        """
        return AsyncWatch(new_watch(self._core, key, start, end, prefix, after, previous, progress), self._runner)

    def watch_table(
        self,
        table: str,
        *,
        after: int | None = None,
        snapshot: bool = False,
        progress: bool = False,
        database: str | None = None,
    ) -> "AsyncTableWatch":
        """Watch the rows of a SQL table: `async with db.watch_table("orders") as watch:`.

        The watch yields a `TableBatch` of inserts, updates and deletes for each commit timestamp above `after`, also
        through ALTER TABLE and TRUNCATE. With `snapshot`, it first inserts the rows that the table has at `after`.
        `after` and `progress` are as for `watch`, and `database` names one of CREATE DATABASE. Raises `BadInput` if
        the table does not exist, and after its last change if it is dropped.
        """
        return AsyncTableWatch(new_stream(self._core, table, after, snapshot, progress, database), self._runner)

    def lease(self, ttl: Duration, *, keep_alive: bool = True) -> PendingLease:
        """Grant a lease, which expires `ttl` seconds after its last renewal and then deletes the keys attached to it.

        It is renewed in the background until it is revoked or the database is closed, unless `keep_alive` is false.
        Await the result, or write `async with db.lease(10) as lease:` to revoke it at the end of the block.
        """
        return PendingLease(self._core, self._runner, ttl, keep_alive)

    async def leases(self) -> list[LeaseInfo]:
        """Return the `id`, `ttl` and `remaining` seconds of the live leases of all clients."""
        return await self._runner.run(lease_client(self._core).live_leases())

    async def revoke_lease(self, lease: LeaseBase | int) -> bool:
        """End any client's lease and delete its keys. Returns False if it had already ended."""
        return await self._runner.run(lease_client(self._core).revoke(lease_id_of(lease)))

    async def outcome(self, ticket: bytes) -> int | None:
        """Return the commit timestamp of the write that raised `OutcomeUnknown` with this `ticket`.

        None means that the write never happened and never will. Either answer is final. Raises `Unavailable` if the
        cluster still does not respond, and `HistoryCollected` once the retention period has passed.
        """
        return await self._runner.run(self._core.outcome(ticket))

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[AsyncTransaction]:
        """Begin a transaction for one block: `async with db.transaction() as tx:`.

        The transaction commits at the end of the block, or rolls back if the block raises. A conflict raises `Aborted`,
        and nothing is written. Use `run` to retry automatically.
        """
        attempt = self._core.begin()
        try:
            yield AsyncTransaction(attempt, self._runner)
            await self._runner.run(attempt.commit(find_conflict=True))
            if watched_commits:
                note_commit(attempt)
        finally:
            self._end(attempt)

    async def join(self, connection: SqlConnection) -> AsyncTransaction:
        """Return the transaction of an async SQL connection or SQLAlchemy session, for keys, mappings and guards.

        It begins if none is open, and the connection commits it or rolls it back. Savepoints cover these calls too.
        """
        return cast(AsyncTransaction, await join_async(self._core, connection))

    def _end(self, attempt: KvTransaction) -> None:
        attempt.rollback()
        if attempt.has_locks:
            self._runner.spawn(attempt.release_locks())

    @asynccontextmanager
    async def snapshot(
        self, at: PointInTime | None = None, *, staleness: Duration = 0.0
    ) -> AsyncIterator[AsyncTransaction]:
        """Open a read-only snapshot for one block: `async with db.snapshot(staleness=10) as past:`.

        Pass one of these arguments, or neither to read the present:

        - `at` is the `timestamp` of an earlier transaction or snapshot. It is rounded up, so a commit immediately after
          it may be visible. The snapshot's own `timestamp` gives the exact time.
        - `at` can also be a `datetime`, or a `timedelta` that says how long ago. The snapshot's `time` is the time that
          was really used, which is never later. A time beyond the retention period raises `HistoryCollected`.
        - `staleness` is a number of seconds. The snapshot includes every write that was acknowledged more than that
          long before the call. A larger value causes less waiting, for this reader and for writers.

        Reads go to the nearest replica, and to the leader only if that replica cannot answer. Raises `BadInput` if `at`
        is in the future. A read raises `Aborted` if the snapshot has been idle beyond the retention period.
        """
        attempt, time = await self._runner.run(open_snapshot(self._core, at, staleness))
        try:
            snapshot = AsyncTransaction(attempt, self._runner)
            snapshot._time = time
            yield snapshot
        finally:
            attempt.rollback()

    async def run[**P, T](
        self, function: Callable[Concatenate[AsyncTransaction, P], Awaitable[T]], *arguments: P.args, **named: P.kwargs
    ) -> T:
        """Await `function(transaction, ...)`, commit the transaction, and return the function's result.

        If the transaction is aborted, the function runs again from the start, so it should have no side effects outside
        the transaction. `Unavailable` is not retried. If the commit's outcome is unknown, it is looked up as by
        `outcome`, so `OutcomeUnknown` is raised only if the cluster stays unreachable for a second timeout.
        """
        retries = RetryLoop(self._core, function, self._core.timeout)
        try:
            while True:
                attempt = retries.begin()
                runner = self._runner if retries.trace is None else traced(self._runner, retries.trace)
                try:
                    result = await call_async(function, AsyncTransaction(attempt, runner), *arguments, **named)
                    await self._runner.run(retries.commit(attempt))
                    return result
                except Aborted as error:
                    retry = retries.prepare_retry(attempt, error)
                finally:
                    self._end(attempt)
                await self._runner.run(retry)
        finally:
            if retries.is_queued:
                self._runner.spawn(retries.leave_queues())

    async def batch(
        self,
        rows: Iterable[tuple[BytesOrStr, BytesOrStr]],
        progress: Callable[[int], None] | None = None,
        *,
        ttl: Duration | None = None,
    ) -> int:
        """Bulk-load (key, value) pairs and return the number of rows written. Rows in key order load fastest.

        Others are sorted through a temporary file, so they are not written in the order given.

        The load is not atomic, but every row is durable when the call returns. `rows` is consumed in chunks, and
        `progress` is called after each chunk with the number of rows written so far. If a key is repeated, its last
        value wins. After an exception some rows may have been written; loading the same rows again is safe.

        With `ttl`, each key is deleted that many seconds after it was written.
        """
        write = batch_writer(ttl)
        written = 0
        with sorted_chunks(rows) as chunks:
            for chunk in chunks:
                written += chunk.superseded + await self._runner.run(self._core.bulk_load(chunk.rows, write))
                if progress is not None:
                    progress(written)
        return written
