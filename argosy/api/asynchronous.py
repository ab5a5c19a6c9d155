"""The async API for asyncio and trio: `AsyncDatabase` and `AsyncTransaction`, whose methods the sync API binds too.

Keys and values are passed as bytes or str (encoded as UTF-8), and returned as bytes. Each method builds a coroutine
from `txn/client/` and hands it to a runner, which drives either an embedded node or a connection to a cluster.
"""

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from typing import Any, Concatenate, TypeForm, cast, overload

from argosy.api.arguments import UNTYPED, BytesOrStr, as_bytes, as_delete_span, as_keys, as_span
from argosy.api.awaiting import call_async, calls_of_reader, checked_at_commit
from argosy.api.backup_methods import AsyncBackupMethods
from argosy.api.cluster_methods import AsyncClusterMethods
from argosy.api.recipe_methods import AsyncRecipeMethods
from argosy.api.transaction_base import Holder, TransactionBase, guard_with
from argosy.node.base.clock import Duration
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.protocol.errors import Aborted
lazy from argosy.api.bulk_sort import sorted_chunks
lazy from argosy.api.coordination.leases import (
    LeaseBase,
    LeaseInfo,
    PendingLease,
    batch_writer,
    commit_add,
    commit_put,
    lease_client,
    lease_id_of,
    read_ttl,
    remove_ttl,
    set_ttl,
)
lazy from argosy.api.coordination.recipes.queues import AsyncTransactionQueue, QueueFormat
lazy from argosy.api.coordination.table_watch import AsyncTableWatch, new_stream
lazy from argosy.api.coordination.watch import AsyncWatch, new_watch
lazy from argosy.api.joining import SqlConnection, join_async
lazy from argosy.api.mapping.asynchronous import AsyncObjectMapping
lazy from argosy.api.mapping.formats import replace_record
lazy from argosy.api.mapping.rows import RowFormat, mapping_names, row_format_of
lazy from argosy.api.mapping.typed import Upgrade
lazy from argosy.api.mapping.values import CodecChoice
lazy from argosy.api.runners import AsyncRunner, traced
lazy from argosy.api.scans import Scan
lazy from argosy.txn.client.range_delete import BatchedDelete, delete_span
lazy from argosy.txn.client.reads.past import PointInTime, open_snapshot
lazy from argosy.txn.client.retries.explaining import note_commit, watched_commits
lazy from argosy.txn.client.retries.loop import RetryLoop
lazy from argosy.txn.protocol.mapping_keys import Key
lazy from argosy.txn.recipes.queue import KvQueue


class AsyncKeyValueBase:
    """The reads and the calls on TTLs that databases and transactions share."""

    _runner: AsyncRunner
    _core: KvDatabase
    _reader: KvDatabase | KvTransaction  # serves point reads

    def _read_txn(self) -> KvTransaction:
        """Return the transaction whose snapshot serves a multi-key read."""
        raise NotImplementedError

    async def _atomically[T](self, function: Callable[[AsyncTransaction], Awaitable[T]]) -> T:
        """Await `function` with this transaction, or on a database with a new one that is committed and retried."""
        raise NotImplementedError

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

    async def get_many(self, keys: Iterable[BytesOrStr]) -> list[bytes | None]:
        """Return the values of `keys` in the same order, from one snapshot. A missing key gives None."""
        return await self._runner.run(self._reader.get_many(as_keys(keys)))

    async def scan(
        self,
        start: BytesOrStr = b"",
        end: BytesOrStr | None = None,
        *,
        prefix: BytesOrStr | None = None,
        after: BytesOrStr | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> AsyncGenerator[Row]:
        """Iterate over the (key, value) pairs with `start <= key < end`, as `Database.scan` does."""
        scan = Scan(
            self._read_txn(), as_span(start, end, prefix), after, reverse, limit, isinstance(self, TransactionBase)
        )
        while not scan.done:
            for rows in scan.accept(await self._runner.run(scan.fetch())):
                for row in rows:
                    yield row

    async def count(
        self, start: BytesOrStr = b"", end: BytesOrStr | None = None, *, prefix: BytesOrStr | None = None
    ) -> int:
        """Return the number of keys that `scan` would yield, from one snapshot.

        The ranges count their own keys, so no keys or values are transferred. The time still grows with their number.
        """
        return await self._runner.run(self._read_txn().count(*as_span(start, end, prefix)))

    def mapping[K: Key = Any, V = Any](
        self,
        name: str,
        value_type: TypeForm[V] = UNTYPED,
        *,
        key_type: TypeForm[K] = UNTYPED,
        codec: CodecChoice | None = None,
        upgrade: Upgrade | None = None,
    ) -> AsyncObjectMapping[K, V]:
        """Return the mapping of Python objects called `name`, as `Database.mapping` does."""
        row_format = row_format_of(self._core, name, codec, value_type, key_type, upgrade)
        return AsyncObjectMapping(cast("AsyncDatabase | AsyncTransaction", self), row_format)

    async def mapping_names(self) -> list[str]:
        """Return the names of the mappings that have items, in order and from one snapshot."""
        return await self._runner.run(mapping_names(self._read_txn()))


class AsyncTransaction(TransactionBase, AsyncKeyValueBase):
    """A transaction, which reads one snapshot plus its own writes. The commit applies its writes atomically."""

    _runner: AsyncRunner
    _is_async = True

    def __init__(self, attempt: KvTransaction, runner: AsyncRunner) -> None:
        self._txn = self._reader = attempt
        self._core, self._runner = attempt.database, runner

    async def _atomically[T](self, function: Callable[[AsyncTransaction], Awaitable[T]]) -> T:
        return await function(self)

    @overload
    async def get(self, key: BytesOrStr, *, for_update: bool = False) -> bytes | None: ...

    @overload
    async def get[T](self, key: BytesOrStr, default: T, *, for_update: bool = False) -> bytes | T: ...

    async def get(self, key: BytesOrStr, default: Any = None, *, for_update: bool = False) -> Any:
        """Return the value of `key`, or `default`. With `for_update`, lock the key first, as `Transaction.get` does."""
        txn, runner = self._txn, self._runner
        if for_update:
            value = await runner.run(self._get_for_update(key))
        else:
            read = txn.state.get_nowait(runner.try_read, txn.keyspace.range_key(key := as_bytes(key)))
            value = await runner.run(txn.get(key)) if read is None else read[1]
        return default if value is None else value

    @checked_at_commit(calls_of_reader)
    async def delete_range(
        self, start: BytesOrStr | None = None, end: BytesOrStr | None = None, *, prefix: BytesOrStr | None = None
    ) -> int:
        """Delete the keys that `scan` would yield when the transaction commits, and return their number."""
        return await self._runner.run(delete_span(self._txn, *as_delete_span(start, end, prefix)))

    def queue[V = Any](
        self,
        name: str,
        value_type: TypeForm[V] = UNTYPED,
        *,
        codec: CodecChoice | None = None,
        upgrade: Upgrade | None = None,
        max_deliveries: int | None = None,
        dead_letter: str | None = None,
    ) -> AsyncTransactionQueue[V]:
        """Return the work queue `name` as a part of this transaction. The arguments are as for a database."""
        queue = KvQueue(self._core, name, max_deliveries, dead_letter)
        return AsyncTransactionQueue(queue, QueueFormat(name, codec, value_type, upgrade), self)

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

    @overload
    async def get(self, key: BytesOrStr) -> bytes | None: ...

    @overload
    async def get[T](self, key: BytesOrStr, default: T) -> bytes | T: ...

    async def get(self, key: BytesOrStr, default: Any = None) -> Any:
        """Return the value of `key`, or `default` if the key does not exist."""
        core, key = self._core, as_bytes(key)
        # An embedded node usually answers at once, and then needs no coroutine and no timestamp.
        is_direct = core.router.local_node and len(key) <= KEY_BYTES_MAX
        read = self._runner.try_read(core.keyspace.prefix + key) if is_direct else None
        value = await self._runner.run(core.get(key)) if read is None else read[1]
        return default if value is None else value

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
        """Watch a key or a span, as `Database.watch` does: `async with db.watch(key) as watch:`."""
        return AsyncWatch(new_watch(self._core, key, start, end, prefix, after, previous, progress), self._runner)

    def watch_table(
        self,
        table: str,
        *,
        after: int | None = None,
        snapshot: bool = False,
        progress: bool = False,
        database: str | None = None,
    ) -> AsyncTableWatch:
        """Watch the rows of a SQL table, as `Database.watch_table` does, in an `async with` block."""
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

    async def set_codec(self, name: str, codec: CodecChoice | None, *, queue: bool = False) -> None:
        """Replace the recorded codec of a mapping, or of a `queue`. None removes the record. No item is converted.

        This also forgets the names of fields that are stored by position. Other connections that have already used the
        name notice it only when they are opened again.
        """
        chosen = (QueueFormat if queue else RowFormat)(name, "cbor" if codec is None else codec)
        await self._runner.run(replace_record(self._core, chosen.record, None if codec is None else chosen.codec_name))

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
            attempt.state.terms.note_only_attempt()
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
        """Open a read-only snapshot for one block, as `Database.snapshot` does: `async with db.snapshot() as past:`."""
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
        """Await `function(transaction, ...)`, commit, and return its result. It is retried as by `Database.run`."""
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

        The load is not atomic, but every row is durable when the call returns. `rows` is consumed in chunks and may
        itself read from this database. `progress` is called after each chunk with the number of rows written so far. If
        a key is repeated, its last value wins. After an exception some rows may have been written; loading the same
        rows again is safe.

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
