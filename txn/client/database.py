"""Key-value operations as coroutines: autocommit reads and writes, transactions, snapshots and bulk loading.

The synchronous API, the async API and SQL all run these coroutines. An autocommit operation with a cached route takes a
fast path of a single `Send`, and falls back to the router's retry loop.
"""

from collections.abc import Callable, Generator, Iterable
from copy import copy
from functools import partial
from typing import Any, cast

from mypy_extensions import mypyc_attr

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.ranges.base.config import READ_KEYS_MAX
from argosy.ranges.base.keys import USER_SPACE, total_weight
from argosy.ranges.routing.router import LOOKUP_PREFETCH_RANGES, MOVED, RPC_TIMEOUT_SECONDS, Router, SendResult
from argosy.txn.client.commit.autocommit import AutocommitWriter, check_version
from argosy.txn.client.commit.committer import TxnCommitter, TxnIdGenerator
from argosy.txn.client.context import DEFAULT_LIMITS, ConnectionContext
from argosy.txn.client.keyspace import Keyspace, check_value
from argosy.txn.client.reads.holds import HoldClient
from argosy.txn.client.reads.replica_selector import ReplicaSelector
from argosy.txn.client.reads.snapshot_time import SnapshotTimestamps
from argosy.txn.client.retries.hints import ContentionHints
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS
from argosy.txn.protocol.counters import check_addition
from argosy.txn.protocol.errors import NO_TIMESTAMP_MESSAGE, QUORUM_HINT, Aborted, BadInput, OutcomeUnknown, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, Committed, ReadResponse, VersionedResponse
from argosy.txn.requests.read import ReadRequest
lazy from argosy.txn.client.attempt.snapshot import SendQuery
lazy from argosy.txn.client.attempt.state import TxnState
lazy from argosy.txn.client.commit.outcome import find_outcome, resolve_unknown
lazy from argosy.txn.client.errors import read_error
lazy from argosy.txn.client.retries.loop import RetryLoop
lazy from argosy.txn.requests.get import GetRequest
lazy from argosy.txn.requests.put import Put

BULK_BATCH_BYTES = 256 << 10  # keys and values per message of a bulk load
BULK_BATCH_ROWS = 2_000  # rows per message of a bulk load
EXPIRING_BATCH_ROWS = 200  # the same for rows with a TTL, which must be committed within the shortest one
BULK_CONCURRENCY = 8

WriteRows = Callable[[dict[bytes, bytes], KvTransaction], Coro[None]]


@mypyc_attr(serializable=True)  # Lets `with_keyspace` copy a compiled instance.
class KvDatabase:
    """The operations on one keyspace.

    A write that may have been applied is never resent under a different transaction id. With `nearest`, reads go to the
    nearest replica first, and remain linearizable.
    """

    def __init__(
        self,
        router: Router,
        space: bytes = USER_SPACE,
        timeout: float = OPERATION_TIMEOUT_SECONDS,
        nearest: bool = False,
    ) -> None:
        self.router = router
        self.keyspace = Keyspace(space)
        self.timeout = timeout
        self.context = ConnectionContext(router.now)
        self.holds = HoldClient(router)
        self.contention_hints = ContentionHints()
        self._txn_ids = TxnIdGenerator(router.rng)
        self._committer = TxnCommitter(router, self._txn_ids)
        self._writer = AutocommitWriter(router, self._txn_ids)
        self._fresh_selector = ReplicaSelector(router, stale_read=False)
        self._stale_selector = ReplicaSelector(router, stale_read=True)
        self._snapshot_times = SnapshotTimestamps(router)
        self.limits = DEFAULT_LIMITS
        self._nearest = nearest
        self._call: SendQuery = self._fresh_selector.call if nearest else router.call

    def group_ids_for_span(self, start: bytes, end: bytes) -> Coro[list[int]]:
        """Return the group ids of the ranges that cover [start, end). Raises Unavailable."""
        key, last, router = self.keyspace.range_bound(start), self.keyspace.range_bound(end), self.router
        group_ids: list[int] = []
        while key < last:
            descriptor = yield from router.locate(key, self.timeout)
            if descriptor is None:
                raise Unavailable(f"timed out looking up a range in the placement driver; {QUORUM_HINT}")
            for _ in range(LOOKUP_PREFETCH_RANGES):  # Use the descriptors that the lookup prefetched.
                group_ids.append(descriptor.group_id)
                key = descriptor.end
                descriptor = router.range_cache.find(key) if key < last else None
                if descriptor is None:
                    break
        return group_ids

    def with_keyspace(self, space: bytes) -> "KvDatabase":
        """Return a copy of this database that operates on another keyspace."""
        other = copy(self)
        other.keyspace = Keyspace(space)
        return other

    @property
    def is_committing(self) -> bool:
        """Whether a transaction's commit is in progress."""
        return bool(self._committer.in_flight)

    # -- Autocommit operations ---------------------------------------------------------------------------------------

    def get(self, key: bytes) -> Coro[bytes | None]:
        """Return the value of `key`, or None. Raises Unavailable."""
        range_key = self.keyspace.range_key(key)
        router = self.router
        message = GetRequest((range_key,)) if self._sends_gets() else ReadRequest((range_key,), 0)
        route = None if self._nearest else router.range_cache.find_leader(range_key)
        if route is not None:
            descriptor, node = route
            reply = yield Send(node, descriptor.group_id, descriptor.range_version, message, RPC_TIMEOUT_SECONDS)
            if type(reply) is ReadResponse:
                if reply.read_ts:
                    router.observe_timestamp(reply.read_ts)
                return reply.values[0]
            router.record_failure(descriptor, node, reply)
        response = yield from self._get_with_retry(message)
        if type(response) is ReadResponse:
            return response.values[0]
        return (yield from self.begin().get(key))

    def _sends_gets(self) -> bool:
        """Return whether autocommit reads go without a timestamp (rule R7)."""
        return self.keyspace.prefix == USER_SPACE and not self._nearest

    def _get_with_retry(self, message: GetRequest | ReadRequest) -> Coro[ReadResponse | VersionedResponse | None]:
        """Read sorted keys with retries. Returns None if they span ranges."""
        router, keys = self.router, message.keys
        deadline = router.now() + self.timeout
        while True:
            known = router.range_cache.find(keys[0])
            if known is None and len(keys) > 1:
                known = yield from router.locate(keys[0], deadline - router.now())
            if known is not None and keys[-1] >= known.end:
                return None
            remaining = deadline - router.now()
            result = yield from self._call(keys[0], message, remaining, follow_range_change=len(keys) == 1)
            reply = result.reply
            if isinstance(reply, (ReadResponse, VersionedResponse)):
                router.observe_timestamp(reply.read_ts)
                return reply
            if reply is not MOVED and type(reply) is not BelowSafePoint:
                raise read_error(result)

    def get_versioned(self, key: bytes) -> Coro[tuple[bytes | None, int]]:
        """Return the value of `key` and its version, or (None, 0) if it does not exist. Raises Unavailable."""
        if self._sends_gets():
            reply = yield from self._get_with_retry(GetRequest((self.keyspace.range_key(key),), is_versioned=True))
            if type(reply) is VersionedResponse and type(reply.response) is ReadResponse:
                return reply.response.values[0], reply.versions[0]
        return (yield from self.begin().get_versioned(key))

    def point_read(self, key: bytes) -> Send | None:
        """Return the instruction that reads a key's newest value, or None if its leader is not cached.

        The read takes a timestamp. The caller must have checked the key size limit.
        """
        range_key = self.keyspace.prefix + key
        route = None if self._nearest else self.router.range_cache.find_leader(range_key)
        if route is None:
            return None
        descriptor, node = route
        message = ReadRequest((range_key,), 0)
        return Send(node, descriptor.group_id, descriptor.range_version, message, RPC_TIMEOUT_SECONDS)

    def record_failure(self, point_read: Send, reply: object) -> None:
        """Let the router learn from the failure of a `point_read`."""
        descriptor = self.router.range_cache.find(cast(ReadRequest, point_read.message).keys[0])
        if descriptor is not None:
            self.router.record_failure(descriptor, point_read.node, reply)

    def put(self, key: bytes, value: bytes) -> Coro[int]:
        """Write a key and return the commit timestamp. Raises Aborted, OutcomeUnknown or Unavailable."""
        check_value(value)
        return self._put(self.keyspace.range_key(key), value)

    def delete(self, key: bytes) -> Coro[int]:
        """Delete a key, which need not exist. Returns and raises like `put`."""
        return self._put(self.keyspace.range_key(key), None)

    def _put(self, key: bytes, value: bytes | None) -> Coro[int]:
        router = self.router
        if router.is_timestamp_stale and (yield from router.get_timestamps(1, self.timeout)) is None:
            raise Unavailable(NO_TIMESTAMP_MESSAGE)
        txn_id, created_ts = self._txn_ids.next(), router.latest_ts
        message = Put(txn_id, created_ts, key, value)
        route = router.range_cache.find_leader(key)
        if route is None:
            return (yield from self._put_with_retry(message, SendResult()))
        descriptor, node = route
        reply = yield Send(node, descriptor.group_id, descriptor.range_version, message, RPC_TIMEOUT_SECONDS)
        if type(reply) is Committed:
            router.observe_timestamp(reply.commit_ts)
            return reply.commit_ts
        router.record_failure(descriptor, node, reply)
        return (
            yield from self._put_with_retry(
                message, SendResult(ambiguous=int(reply is None), range_version=descriptor.range_version)
            )
        )

    def _put_with_retry(self, message: Put, result: SendResult) -> Coro[int]:
        """Send an autocommit put with retries (rule C2a), after the fast path failed or did not apply."""
        reply: Committed = yield from self._writer.send_with_retry(message, result, self.timeout)
        return reply.commit_ts

    def put_if(self, key: bytes, value: bytes | None, version: object) -> Coro[int]:
        """Write a key, or delete it if `value` is None, provided that it has `version`. Version 0 means absent.

        Returns the commit timestamp. Raises VersionMismatch, and otherwise like `run`.
        """
        if value is not None:
            check_value(value)
        return self._writer.put_if(self.keyspace.range_key(key), value, check_version(version), self.timeout)

    def add(self, key: bytes, amount: object = 1, minimum: object = None, maximum: object = None) -> Coro[int]:
        """Add to a counter and return its new value. Raises NotACounter or OutOfBounds, and otherwise like `run`."""
        range_key, addition = self.keyspace.range_key(key), check_addition(amount, minimum, maximum)
        return (yield from self._writer.add(range_key, addition, self.timeout))

    def write_conditionally(self, make_command: Callable[[bytes, int], Any]) -> Coro[Any]:
        """Send the `ConditionalCommand` that is made from an id and a `created_ts`, and return its final reply."""
        return self._writer.write(make_command, self.timeout)

    def outcome(self, ticket: object) -> Coro[int | None]:
        """Return the commit timestamp of the write that a ticket names, or None if it never happened and never will.

        Raises BadInput, Unavailable or HistoryCollected.
        """
        return find_outcome(self.router, ticket, self.timeout)

    # -- Multi-key operations ----------------------------------------------------------------------------------------

    def begin(self, priority: int = 0) -> KvTransaction:
        """Begin a transaction. A retry passes the `priority` of the previous attempt."""
        selector = self._fresh_selector if self._nearest else None
        state = TxnState(self.router, self.holds, self.timeout, priority, 0, selector, self.limits)
        return KvTransaction(state, self._committer, self.keyspace, self)

    def snapshot(self, read_ts: object = None, staleness: object = 0.0) -> Coro[KvTransaction]:
        """Begin a read-only transaction that reads from the nearest replica (`txn/client/reads/replica_selector.py`).

        The snapshot is at `read_ts`, rounded up to the end of its physical part. Without `read_ts`, it includes every
        write that was acknowledged more than `staleness` seconds ago. Raises BadInput, including for a future
        timestamp, or Unavailable.
        """
        if read_ts is None:
            snapshot_ts = yield from self._snapshot_times.for_staleness(staleness, self.timeout)
        elif staleness:
            raise BadInput("a snapshot takes either `at` or `staleness`, not both")
        else:
            snapshot_ts = yield from self._snapshot_times.for_timestamp(read_ts, self.timeout)
        selector = self._fresh_selector if read_ts is None and not staleness else self._stale_selector
        state = TxnState(self.router, self.holds, self.timeout, 0, snapshot_ts, selector)
        state.activity.is_historical = read_ts is not None
        return KvTransaction(state, self._committer, self.keyspace, self)

    def read_at(self, read_ts: int, part_of: KvTransaction | None = None) -> KvTransaction:
        """Begin a read-only transaction that reads from the leaders, at a timestamp that is known to be in the past.

        If it is `part_of` a transaction that is at least as old, the two share one hold, which ends with either.
        """
        state = TxnState(self.router, self.holds, self.timeout, 0, read_ts)
        if part_of is not None:
            state.share_hold(part_of.state)
        return KvTransaction(state, self._committer, self.keyspace, self)

    def get_many(self, keys: Iterable[bytes]) -> Coro[list[bytes | None]]:
        """Return the values of `keys` in the same order, from one snapshot."""
        return self._get_many_at_once(keys) if self._sends_gets() else self.begin().get_many(keys)

    def _get_many_at_once(self, keys: Iterable[bytes]) -> Coro[list[bytes | None]]:
        """Read the keys with one get, or in a transaction if they do not fit into one range, request and reply."""
        wanted = list(keys)
        range_keys = self.keyspace.range_keys(wanted)
        distinct = sorted(set(range_keys))
        if distinct and total_weight(distinct) <= READ_KEYS_MAX:
            reply = yield from self._get_with_retry(GetRequest(tuple(distinct)))
            if type(reply) is ReadResponse and len(reply.values) == len(distinct):
                value_by_key = dict(zip(distinct, reply.values, strict=True))
                return [value_by_key[key] for key in range_keys]
        return (yield from self.begin().get_many(wanted))

    def scan(
        self, start: bytes = b"", end: bytes | None = None, limit: int | None = None, reverse: bool = False
    ) -> Coro[list[Row]]:
        """Return up to `limit` rows with start <= key < end, from one snapshot. An `end` of None is unbounded."""
        return self.begin().scan(start, end, limit, reverse)

    def count(self, start: bytes = b"", end: bytes | None = None) -> Coro[int]:
        """Return the number of keys with start <= key < end, in one snapshot. An `end` of None is unbounded."""
        return self.begin().count(start, end)

    def commit_resolving(self, transaction: KvTransaction, find_conflict: bool = False) -> Coro[int]:
        """Commit, and spend up to one more timeout on looking up an unknown outcome (rule U3).

        Raises like `KvTransaction.commit`. If the lookup shows that nothing was written, the error is an Aborted for
        which `followed_unknown_outcome` is true.
        """
        try:
            return (yield from transaction.commit(find_conflict))
        except OutcomeUnknown as error:
            unknown = error
        try:
            commit_ts = yield from resolve_unknown(self.router, unknown, self.timeout)
            if commit_ts is None:
                raise _aborted_after(unknown)
            transaction.state.record_commit(commit_ts)
            return commit_ts
        finally:
            del unknown  # The error's traceback refers to this frame.

    def run[T](self, body: Callable[[KvTransaction], Coro[T]], timeout: float | None = None) -> Coro[T]:
        """Run `body` in a transaction and commit. Aborted is retried, with the original priority.

        OutcomeUnknown is raised only if the outcome cannot be looked up either (rule U3).
        """
        seconds = self.timeout if timeout is None else timeout
        retries = RetryLoop(self, None, seconds, self.router.now() + seconds)
        try:
            while True:
                transaction = retries.begin()
                try:
                    result = yield from body(transaction)
                    yield from retries.commit(transaction)
                    return result
                except Aborted as error:
                    retry = retries.prepare_retry(transaction, error)
                finally:
                    transaction.rollback()
                yield from retry
        except Exception as raised:
            failure = raised
        try:
            yield from retries.leave_queues()  # Compiled code must not wait inside a handler.
            raise failure
        finally:
            del failure  # Its traceback refers to this frame, and the cycle would keep the transaction's memory.

    def bulk_load(self, rows: Iterable[Row], write: WriteRows | None = None) -> Coro[int]:
        """Write many rows in parallel batches and return their number. Rows in key order load fastest.

        Each transaction of the load is atomic, but the load as a whole is not. After OutcomeUnknown or Unavailable some
        rows may have been written; loading the same rows again is safe. If a key is repeated, either value may win.
        For rows that expire, `write` replaces the plain puts of each transaction.
        """
        batches = _batch_rows(rows, BULK_BATCH_ROWS if write is None else EXPIRING_BATCH_ROWS)
        workers = [self._bulk_worker(batches, write or _put_all) for _ in range(BULK_CONCURRENCY)]
        counts = yield from Gather(tuple(workers))
        return sum(counts)

    def _bulk_worker(self, batches: Generator[dict[bytes, bytes]], write: WriteRows) -> Coro[int]:
        """Write batches from a generator shared with other workers. Returns the number of rows written here."""
        row_count = 0
        try:
            for batch in batches:
                yield from self._write_batch(batch, write)
                row_count += len(batch)
        finally:
            batches.close()  # After a failure, the other workers stop once their current batch is done.
        return row_count

    def _write_batch(self, rows: dict[bytes, bytes], write: WriteRows) -> Coro[None]:
        """Write the rows in one blind transaction per range."""
        descriptor = self.router.range_cache.find(self.keyspace.range_key(min(rows)))
        if descriptor is not None and self.keyspace.range_key(max(rows)) < descriptor.end:
            yield from self.run(partial(write, rows))
            return
        keys = [self.keyspace.range_key(key) for key in sorted(rows)]
        groups = yield from self.router.batch_by_range(keys, bytes, len, BULK_BATCH_BYTES)
        for group in groups:
            yield from self.run(partial(write, {key[1:]: rows[key[1:]] for key in group}))


def _put_all(rows: dict[bytes, bytes], transaction: KvTransaction) -> Coro[None]:
    transaction.write_many(rows)
    yield from ()


def _batch_rows(rows: Iterable[Row], rows_max: int) -> Generator[dict[bytes, bytes]]:
    """Split rows into batches of at most `rows_max` rows and about BULK_BATCH_BYTES bytes."""
    batch: dict[bytes, bytes] = {}
    size = 0
    for key, value in rows:
        check_value(value)
        if batch and (len(batch) >= rows_max or size + len(key) + len(value) > BULK_BATCH_BYTES):
            yield batch
            batch, size = {}, 0
        batch[key] = value
        size += len(key) + len(value)
    if batch:
        yield batch


def _aborted_after(unknown: OutcomeUnknown) -> Aborted:
    aborted = Aborted("transaction aborted because its commit timed out; retry the transaction")
    aborted.__cause__ = unknown
    return aborted
