"""The synchronous API: `Database` and `Transaction`.

Keys and values are passed as bytes or str (encoded as UTF-8), and returned as bytes. Each method builds a coroutine
from `txn/client/` and hands it to a `Runner`, which drives either an embedded node or a connection to a cluster.
`argosy/api/asynchronous.py` has the same API for asyncio and trio.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from inspect import iscoroutine, isgeneratorfunction
from types import TracebackType
from typing import TYPE_CHECKING, Any, Concatenate, Self, cast, overload

from argosy.api.arguments import BytesOrStr, as_bytes, as_delete_span, as_keys, as_span
from argosy.api.backup_methods import BackupMethods
from argosy.api.cluster_methods import ClusterMethods
from argosy.api.recipe_methods import RecipeMethods
from argosy.api.transaction_base import Holder, TransactionBase, guard_with
from argosy.node.base.clock import Duration
from argosy.node.base.errors import NodeError
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted
lazy from argosy.api.asynchronous import AsyncDatabase
lazy from argosy.api.bulk_sort import sorted_chunks
lazy from argosy.api.coordination.leases import (
    Lease,
    LeaseBase,
    LeaseInfo,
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
lazy from argosy.api.coordination.table_watch import TableWatch, new_stream
lazy from argosy.api.coordination.watch import Watch, new_watch
lazy from argosy.api.joining import SqlConnection, join
lazy from argosy.api.mapping.rows import RowFormat, mapping_names
lazy from argosy.api.mapping.sync import ObjectMapping
lazy from argosy.api.mapping.values import CodecChoice
lazy from argosy.api.runners import Runner, traced
lazy from argosy.txn.client.range_delete import BatchedDelete, delete_span
lazy from argosy.txn.client.reads.past import PointInTime, open_snapshot
lazy from argosy.txn.client.retries.explaining import note_commit, watched_commits
lazy from argosy.txn.client.retries.loop import RetryLoop

Row = tuple[bytes, bytes]


class KeyValueBase:
    """The reads, the calls on TTLs and the `db[key]` syntax that databases and transactions share."""

    _runner: Runner
    _reader: KvDatabase | KvTransaction  # serves point reads

    @overload
    def get(self, key: BytesOrStr) -> bytes | None: ...

    @overload
    def get[T](self, key: BytesOrStr, default: T) -> bytes | T: ...

    def get(self, key: BytesOrStr, default: Any = None) -> Any:
        """Return the value of `key`, or `default` if the key does not exist."""
        raise NotImplementedError

    def put(self, key: BytesOrStr, value: BytesOrStr, *, ttl: Duration | None = None) -> int | None:
        """Set `key` to `value`."""
        raise NotImplementedError

    def delete(self, key: BytesOrStr) -> int | None:
        """Delete `key`. A missing key is not an error."""
        raise NotImplementedError

    def _read_txn(self) -> KvTransaction:
        """Return the transaction whose snapshot serves a multi-key read."""
        raise NotImplementedError

    def _atomically[T](self, function: Callable[["Transaction"], T]) -> T:
        """Call `function` with this transaction, or on a database with a new one that is committed and retried."""
        raise NotImplementedError

    def get_versioned(self, key: BytesOrStr) -> tuple[bytes | None, int]:
        """Return the value of `key` and its version, or (None, 0) if the key does not exist.

        The version is the commit timestamp of the key's last write. It is -1 for a transaction's own write.
        """
        return self._runner.run(self._reader.get_versioned(as_bytes(key)))

    def ttl(self, key: BytesOrStr) -> float | None:
        """Return the seconds until `key` expires, `math.inf` if it is permanent, or None if it does not exist."""
        return self._runner.run(read_ttl(self._reader, key))

    def expire(self, key: BytesOrStr, ttl: Duration) -> bool:
        """Delete `key` after `ttl` seconds, in place of any earlier TTL or lease. Returns whether the key exists."""
        return self._runner.run(set_ttl(self._reader, key, ttl))

    def persist(self, key: BytesOrStr) -> bool:
        """Remove any TTL or lease from `key`. Returns whether the key exists."""
        return self._runner.run(remove_ttl(self._reader, key))

    def _put_keeping(self, key: bytes, value: bytes, ttl: Duration | None) -> None:
        self._runner.run(keep_put(self._reader, key, value, ttl))

    def get_many(self, keys: Iterable[BytesOrStr]) -> list[bytes | None]:
        """Return the values of `keys` in the same order, from one snapshot. A missing key gives None."""
        return self._runner.run(self._reader.get_many(as_keys(keys)))

    def scan(
        self,
        start: BytesOrStr = b"",
        end: BytesOrStr | None = None,
        *,
        prefix: BytesOrStr | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[Row]:
        """Iterate over the (key, value) pairs with `start <= key < end`, in key order or in reverse.

        An `end` of None is unbounded, and `limit` caps the number of rows. `prefix` restricts the scan to keys that
        start with it, as in `db.scan(prefix="user/")`. Rows are fetched page by page during the iteration, all from one
        snapshot.
        """
        attempt, (first, last) = self._read_txn(), as_span(start, end, prefix)
        while True:
            page = self._runner.run(attempt.scan_page(first, last, limit, reverse))
            for rows in attempt.state.activity.slices(page.rows):
                yield from rows
            if limit is not None:
                limit -= len(page.rows)
            if page.resume_key is None or limit == 0:
                return
            if reverse:
                last = page.resume_key
            else:
                first = page.resume_key

    def count(self, start: BytesOrStr = b"", end: BytesOrStr | None = None, *, prefix: BytesOrStr | None = None) -> int:
        """Return the number of keys that `scan` would yield, from one snapshot.

        The ranges count their own keys, so no keys or values are transferred. The time still grows with their number.
        """
        return self._runner.run(self._read_txn().count(*as_span(start, end, prefix)))

    def mapping(self, name: str, *, codec: CodecChoice = "cbor") -> ObjectMapping:
        """Return the mapping of Python objects called `name`. It need not be created first.

        `codec` encodes the values. It is "cbor", "json", or an object with `dumps` and `loads`.
        """
        return ObjectMapping(self, RowFormat(name, codec))

    def mapping_names(self) -> list[str]:
        """Return the names of the mappings that have items, in order and from one snapshot."""
        return self._runner.run(mapping_names(self._read_txn()))

    def __getitem__(self, key: BytesOrStr) -> bytes:
        value = self.get(key)
        if value is None:
            raise KeyError(key)
        return value

    def __setitem__(self, key: BytesOrStr, value: BytesOrStr) -> None:
        self.put(key, value)

    def __delitem__(self, key: BytesOrStr) -> None:
        self.delete(key)

    def __contains__(self, key: BytesOrStr) -> bool:
        return self.get(key) is not None

    __iter__ = None  # Without this, Python would iterate by reading db[0], db[1] and so on. Use `scan` to iterate.


class Transaction(TransactionBase, KeyValueBase):
    """A transaction, which reads one snapshot plus its own writes. The commit applies its writes atomically."""

    _runner: Runner

    def __init__(self, attempt: KvTransaction, runner: Runner) -> None:
        self._txn = self._reader = attempt
        self._runner = runner

    def _atomically[T](self, function: Callable[["Transaction"], T]) -> T:
        return function(self)

    @overload
    def get(self, key: BytesOrStr, *, for_update: bool = False) -> bytes | None: ...

    @overload
    def get[T](self, key: BytesOrStr, default: T, *, for_update: bool = False) -> bytes | T: ...

    def get(self, key: BytesOrStr, default: Any = None, *, for_update: bool = False) -> Any:
        """Return the value of `key`, or `default` if the key does not exist.

        With `for_update`, first wait for an exclusive lock on the key, which lasts until the transaction ends, and
        return the newest value. That raises `LockTimeout` after the database's timeout, or `Deadlock`.
        """
        value = self._runner.run(self._get_for_update(key) if for_update else self._txn.get(as_bytes(key)))
        return default if value is None else value

    def delete_range(
        self, start: BytesOrStr | None = None, end: BytesOrStr | None = None, *, prefix: BytesOrStr | None = None
    ) -> int:
        """Delete the keys that `scan` would yield when the transaction commits, and return their number."""
        return self._runner.run(delete_span(self._txn, *as_delete_span(start, end, prefix)))

    def guard(self, holder: Holder) -> None:
        """Commit only while a lock, a permit, a term or a taken queue item is held.

        Raises `LockLost`, now or at the commit, if it is not. A holder that paused past its lease cannot write.
        """
        self._runner.run(guard_with(self._txn, holder))


class Database(KeyValueBase, RecipeMethods, BackupMethods, ClusterMethods):
    """An open database, which any number of threads may share.

    A single `put` or `delete` is its own transaction. Any operation raises `Unavailable` if the cluster does not
    respond in time. A write raises `OutcomeUnknown` if it may have been applied.

    Ctrl-C, or an exception from a signal handler, ends the current operation and leaves the database usable. No further
    requests are sent for that operation, but a write that was already sent may still be applied. A signal handler
    cannot use the database while it interrupts an operation.
    """

    def __init__(self, core: KvDatabase, runner: Runner) -> None:
        self._core = self._reader = core
        self._runner = runner

    def close(self) -> None:
        """Close a database of `argosy.open` or `argosy.connect`. That of a simulated cluster ends with its cluster."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    if TYPE_CHECKING:  # The result of `argosy.open` and `argosy.connect` has these.

        async def __aenter__(self) -> AsyncDatabase: ...

        async def __aexit__(
            self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
        ) -> None: ...

    @property
    def router(self) -> Router:
        """The router of this node or connection, for other front ends such as SQL."""
        return self._core.router

    @property
    def runner(self) -> Runner:
        """The runner of this node or connection, for other front ends such as SQL."""
        return self._runner

    def _read_txn(self) -> KvTransaction:
        return self._core.begin()

    def _atomically[T](self, function: Callable[[Transaction], T]) -> T:
        return self.run(function)

    @overload
    def get(self, key: BytesOrStr) -> bytes | None: ...

    @overload
    def get[T](self, key: BytesOrStr, default: T) -> bytes | T: ...

    def get(self, key: BytesOrStr, default: Any = None) -> Any:
        """Return the value of `key`, or `default` if the key does not exist."""
        if type(key) is not bytes:
            key = as_bytes(key)
        core = self._core
        # An embedded node usually answers at once, and then needs no coroutine and no timestamp.
        is_direct = core.router.local_node and len(key) <= KEY_BYTES_MAX
        read = self._runner.try_read(core.keyspace.prefix + key) if is_direct else None
        value = self._runner.run(core.get(key)) if read is None else read[1]
        return default if value is None else value

    def put(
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
            return self._runner.run(commit_put(self._core, key, value, lease, ttl, if_version, keep_ttl))
        if if_version is None:
            return self._runner.run(self._core.put(as_bytes(key), as_bytes(value)))
        return self._runner.run(self._core.put_if(as_bytes(key), as_bytes(value), if_version))

    def delete(self, key: BytesOrStr, *, if_version: int | None = None) -> int:
        """Delete `key`, and return the version of the deletion. A missing key is not an error.

        With `if_version`, raise `VersionMismatch` unless the key has that version.
        """
        if if_version is None:
            return self._runner.run(self._core.delete(as_bytes(key)))
        return self._runner.run(self._core.put_if(as_bytes(key), None, if_version))

    def add(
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
            return self._runner.run(commit_add(self._core, key, amount, minimum, maximum, ttl))
        return self._runner.run(self._core.add(as_bytes(key), amount, minimum, maximum))

    def delete_range(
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
            self._runner.run(batches.step())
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
    ) -> Watch:
        """Watch `key`, or the span given by `prefix`, `start` and `end`: `with db.watch(key) as watch:`.

        The watch yields one `Batch` of changes for each commit timestamp above `after`, in order and exactly once.
        `after` is the timestamp of a snapshot or of an earlier batch, and defaults to now. With `previous`, each change
        carries the value that it replaced. With `progress`, an idle watch yields an empty batch about once a minute.
        """
        return Watch(new_watch(self._core, key, start, end, prefix, after, previous, progress), self._runner)

    def watch_table(
        self,
        table: str,
        *,
        after: int | None = None,
        snapshot: bool = False,
        progress: bool = False,
        database: str | None = None,
    ) -> "TableWatch":
        """Watch the rows of a SQL table: `with db.watch_table("orders") as watch:`.

        The watch yields a `TableBatch` of inserts, updates and deletes for each commit timestamp above `after`, also
        through ALTER TABLE and TRUNCATE. With `snapshot`, it first inserts the rows that the table has at `after`.
        `after` and `progress` are as for `watch`, and `database` names one of CREATE DATABASE. Raises `BadInput` if
        the table does not exist, and after its last change if it is dropped.
        """
        return TableWatch(new_stream(self._core, table, after, snapshot, progress, database), self._runner)

    def lease(self, ttl: Duration, *, keep_alive: bool = True) -> Lease:
        """Grant a lease, which expires `ttl` seconds after its last renewal and then deletes the keys attached to it.

        It is renewed in the background until it is revoked or the database is closed, unless `keep_alive` is false.
        `with db.lease(10) as lease:` revokes it at the end of the block.
        """
        return Lease(self._runner.run(lease_client(self._core).grant(ttl, keep_alive)), self._core, self._runner)

    def leases(self) -> list[LeaseInfo]:
        """Return the `id`, `ttl` and `remaining` seconds of the live leases of all clients."""
        return self._runner.run(lease_client(self._core).live_leases())

    def revoke_lease(self, lease: LeaseBase | int) -> bool:
        """End any client's lease and delete its keys. Returns False if it had already ended."""
        return self._runner.run(lease_client(self._core).revoke(lease_id_of(lease)))

    def outcome(self, ticket: bytes) -> int | None:
        """Return the commit timestamp of the write that raised `OutcomeUnknown` with this `ticket`.

        None means that the write never happened and never will. Either answer is final. Raises `Unavailable` if the
        cluster still does not respond, and `HistoryCollected` once the retention period has passed.
        """
        return self._runner.run(self._core.outcome(ticket))

    @contextmanager
    def transaction(self) -> Iterator[Transaction]:
        """Begin a transaction for one block: `with db.transaction() as tx:`.

        The transaction commits at the end of the block, or rolls back if the block raises. A conflict raises `Aborted`,
        and nothing is written. Use `run` to retry automatically.
        """
        attempt = self._core.begin()
        try:
            yield Transaction(attempt, self._runner)
            self._runner.run(attempt.commit(find_conflict=True))
            if watched_commits:
                note_commit(attempt)
        finally:
            self._end(attempt)

    def join(self, connection: SqlConnection) -> Transaction:
        """Return the transaction of a SQL connection or a SQLAlchemy session, for keys, mappings and guards.

        It begins if none is open, and the connection commits it or rolls it back. Savepoints cover these calls too.
        """
        return cast(Transaction, join(self._core, connection))

    def _end(self, attempt: KvTransaction) -> None:
        attempt.rollback()
        if attempt.has_locks:
            with suppress(NodeError):  # A closed database must not hide the application's own exception.
                self._runner.run(attempt.release_locks())

    @contextmanager
    def snapshot(self, at: PointInTime | None = None, *, staleness: Duration = 0.0) -> Iterator[Transaction]:
        """Open a read-only snapshot for one block: `with db.snapshot(staleness=10) as past:`.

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
        attempt, time = self._runner.run(open_snapshot(self._core, at, staleness))
        try:
            snapshot = Transaction(attempt, self._runner)
            snapshot._time = time
            yield snapshot
        finally:
            attempt.rollback()

    def run[**P, T](
        self, function: Callable[Concatenate[Transaction, P], T], *arguments: P.args, **named: P.kwargs
    ) -> T:
        """Call `function(transaction, ...)`, commit the transaction, and return the function's result.

        If the transaction is aborted, the function runs again from the start, so it should have no side effects outside
        the transaction. `Unavailable` is not retried. If the commit's outcome is unknown, it is looked up as by
        `outcome`, so `OutcomeUnknown` is raised only if the cluster stays unreachable for a second timeout.
        """
        if isgeneratorfunction(function):
            raise TypeError(
                f"{function} is a generator function, so its body would never run; use return instead of yield"
            )
        retries = RetryLoop(self._core, function, self._core.timeout)
        try:
            while True:
                attempt = retries.begin()
                runner = self._runner if retries.trace is None else traced(self._runner, retries.trace)
                try:
                    result = function(Transaction(attempt, runner), *arguments, **named)
                    if iscoroutine(result):  # The body of the function has not run.
                        result.close()
                        raise TypeError(
                            f"{function} is an async function; open the database with `async with` and use `await "
                            "db.run(...)`"
                        )
                    self._runner.run(retries.commit(attempt))
                    return result
                except Aborted as error:
                    retry = retries.prepare_retry(attempt, error)
                finally:
                    self._end(attempt)
                self._runner.run(retry)
        finally:
            if retries.is_queued:
                with suppress(NodeError):  # A closed database must not hide the function's own exception.
                    self._runner.run(retries.leave_queues())

    def batch(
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
                written += chunk.superseded + self._runner.run(self._core.bulk_load(chunk.rows, write))
                if progress is not None:
                    progress(written)
        return written
