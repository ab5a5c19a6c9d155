"""The database's operations as flows: one-shots, transactions, scans, loading; every face runs these same flows.

Owns the short way of a one-shot with a known route (one `Send`, no further layer), what its outcome may be told
as (C2a, F2 to F4), and trying a transaction again. Keys are the caller's, in one space of the key space.
Does not own who runs the flows (txn/client/client.py, node/raftstore/store.py). Read next: txn/client/transaction.py.
"""

from collections.abc import Callable, Generator, Iterable
from copy import copy
from functools import partial
from typing import Any, TypeVar, cast

from mypy_extensions import mypyc_attr

from argosy.node.base.coroutine import Coro, Gather, Send, Sleep
from argosy.node.protocol.disk_messages import DiskFull
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.routing.router import LOOKUP_PREFETCH_RANGES, RPC_TIMEOUT_SECONDS, Router, SendResult
from argosy.txn.client.committer import TxnCommitter, TxnIdGenerator, read_error, write_error
from argosy.txn.client.keyspace import Keyspace, check_value
from argosy.txn.client.replica_selector import ReplicaSelector
from argosy.txn.client.snapshot_time import SnapshotTimestamps
from argosy.txn.client.transaction import KvTransaction, Row, SendQuery
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS
from argosy.txn.protocol.errors import Aborted, BadInput, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, Committed, ReadResponse, StartTsTooOld, TxnAborted
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest

BACKOFF_SECONDS_MIN = 0.005
BACKOFF_SECONDS_MAX = 0.5
BULK_BATCH_BYTES = 256 << 10  # keys and values of one message of a load
BULK_BATCH_ROWS = 2_000  # rows of one message of a load
BULK_CONCURRENCY = 8

T = TypeVar("T")


def backoff_seconds(failures: int, rng: Callable[[], float]) -> float:
    """Seconds to wait after so many failures: longer each time, by chance."""
    return min(BACKOFF_SECONDS_MAX, BACKOFF_SECONDS_MIN * 2.0 ** min(failures, 16)) * (0.5 + rng())


@mypyc_attr(serializable=True)  # so that it can be copied
class KvDatabase:
    """Operations on one space of keys.

    1. Nothing that may have happened is ever sent again under another id.
    2. With `nearest` reads go to the nearest replica first, as linearizable as the leader's.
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
        self._txn_ids = TxnIdGenerator(router.rng)
        self._committer = TxnCommitter(router, self._txn_ids)
        self._nearest = nearest
        self._call_nearest: SendQuery = ReplicaSelector(router, stale_read=False).call
        self._call_stale: SendQuery = ReplicaSelector(router, stale_read=True).call
        self._call: SendQuery = self._call_nearest if nearest else router.call
        self._snapshot_times = SnapshotTimestamps(router)

    def group_ids_for_span(self, start: bytes, end: bytes) -> Coro[list[int]]:
        """The numbers of the ranges that hold [start, end), as group 0 knows them now. Raises Unavailable."""
        key, last, router = self.keyspace.range_bound(start), self.keyspace.range_bound(end), self.router
        found: list[int] = []
        while key < last:
            descriptor = yield from router.locate(key, self.timeout)
            if descriptor is None:
                raise Unavailable("nobody said in time which range holds a key")
            for _ in range(LOOKUP_PREFETCH_RANGES):  # what came with the answer
                found.append(descriptor.group_id)
                key = descriptor.end
                descriptor = router.range_cache.find(key) if key < last else None
                if descriptor is None:
                    break
        return found

    def with_keyspace(self, space: bytes) -> "KvDatabase":
        """The same, on another space of keys."""
        other = copy(self)
        other.keyspace = Keyspace(space)
        return other

    @property
    def is_committing(self) -> bool:
        """Is the commit of a transaction under way?"""
        return self._committer.in_flight > 0

    # -- one-shots ---------------------------------------------------------------------------------------------------

    def get(self, key: bytes) -> Coro[bytes | None]:
        """The value, or None. Raises Unavailable."""
        range_key = self.keyspace.range_key(key)
        router = self.router
        range_cache = router.range_cache
        message = ReadRequest((range_key,), 0)
        found = None if self._nearest else range_cache.find(range_key)
        if found is not None:
            node = range_cache.leaders.get(found.group_id)
            if node is not None:
                reply = yield Send(node, found.group_id, found.range_version, message, RPC_TIMEOUT_SECONDS)
                if type(reply) is ReadResponse:
                    router.observe_timestamp(reply.read_ts)
                    return reply.values[0]
                router.record_failure(found, node, reply)
        return (yield from self._get_with_retry(range_key, message))

    def _get_with_retry(self, range_key: bytes, message: ReadRequest) -> Coro[bytes | None]:
        """A one-shot get whose first copy was not answered, or was none."""
        router = self.router
        deadline = router.now() + self.timeout
        while True:
            result = yield from self._call(range_key, message, deadline - router.now())
            if type(result.reply) is ReadResponse:
                router.observe_timestamp(result.reply.read_ts)
                value: bytes | None = result.reply.values[0]
                return value
            if type(result.reply) is not BelowSafePoint:
                raise read_error(result)

    def get_pair(self, first: bytes, second: bytes) -> Coro[tuple[bytes | None, ...] | None]:
        """The values of two keys, of one moment, by a single message.

        None: they lie in two ranges, or whoever was asked gave none. Then ask again, in a transaction.
        """
        instruction = self.pair_read(first, second)
        if instruction is None:
            return None
        reply = yield instruction
        values = self.values_from_reply(reply)
        found = (
            self.router.range_cache.find(cast(ReadRequest, instruction.message).write_keys[0])
            if values is None
            else None
        )
        if found is not None:
            self.router.record_failure(found, instruction.node, reply)
        return values

    def pair_read(self, first: bytes, second: bytes) -> Send | None:
        """The message that asks for the values of two keys, of one moment; None if they lie in two ranges.

        The keys are within the limits.
        """
        one, other = self.keyspace.prefix + first, self.keyspace.prefix + second
        range_cache = self.router.range_cache
        found = None if self._nearest else range_cache.find(one)
        if found is None or not found.start <= other < found.end:
            return None
        node = range_cache.leaders.get(found.group_id)
        if node is None:
            return None
        return Send(node, found.group_id, found.range_version, ReadRequest((one, other), 0), RPC_TIMEOUT_SECONDS)

    def values_from_reply(self, reply: Any) -> tuple[bytes | None, ...] | None:
        """The values that a one-shot read gave, if it did."""
        if type(reply) is not ReadResponse:
            return None
        self.router.observe_timestamp(reply.read_ts)
        return reply.values

    def put(self, key: bytes, value: bytes) -> Coro[int]:
        """Write it; returns the commit timestamp. Raises Aborted, OutcomeUnknown or Unavailable."""
        check_value(value)
        return self._put(self.keyspace.range_key(key), value)

    def delete(self, key: bytes) -> Coro[int]:
        """Remove it, whether it is there or not; like `put`."""
        return self._put(self.keyspace.range_key(key), None)

    def _put(self, key: bytes, value: bytes | None) -> Coro[int]:
        router = self.router
        if router.is_timestamp_stale and (yield from router.get_timestamps(1, self.timeout)) is None:
            raise Unavailable("nobody gave a timestamp in time")
        txn_id, created_ts = self._txn_ids.next(), router.latest_ts
        message = Put(txn_id, created_ts, key, value)
        found = router.range_cache.find(key)
        node = None if found is None else router.range_cache.leaders.get(found.group_id)
        if found is None or node is None:
            return (yield from self._put_with_retry(message, SendResult()))
        reply = yield Send(node, found.group_id, found.range_version, message, RPC_TIMEOUT_SECONDS)
        if type(reply) is Committed:
            router.observe_timestamp(reply.commit_ts)
            return reply.commit_ts
        router.record_failure(found, node, reply)
        return (
            yield from self._put_with_retry(
                message, SendResult(ambiguous=int(reply is None), range_version=found.range_version)
            )
        )

    def _put_with_retry(self, message: Put, result: SendResult) -> Coro[int]:
        """C2a after a first copy that was not carried out, as far as is known, or none."""
        router, contended = self.router, False
        deadline = router.now() + self.timeout
        while True:
            result = yield from router.call(message.key, message, deadline - router.now(), result=result)
            match result.reply:
                case Committed(commit_ts):
                    router.observe_timestamp(commit_ts)
                    return commit_ts
                case TxnAborted():
                    raise Aborted("the write was barred: try again")
                case StartTsTooOld(ts):
                    # F4. A new id may be made only when nothing of this one can happen any more.
                    stands = (
                        (yield from self._committer.rollback_key(message.key, message.txn_id, message.created_ts))
                        if result.ambiguous
                        else 0
                    )
                    if stands:
                        return stands
                    router.observe_timestamp(ts)
                    message, result = (
                        Put(self._txn_ids.next(), router.latest_ts, message.key, message.value),
                        SendResult(),
                    )
                case None | DiskFull():
                    raise write_error(result, contended)
                case _:
                    contended = True  # Locked or Pushed: the same again (F1)

    # -- several keys ------------------------------------------------------------------------------------------------

    def begin(self, priority: int = 0) -> KvTransaction:
        """A transaction; `age` is that of the attempt before it, if this one tries again."""
        send = self._call_nearest if self._nearest else None
        return KvTransaction(self.router, self._committer, self.keyspace, self.timeout, priority, send_query=send)

    def snapshot(self, read_ts: object = None, staleness: object = 0.0) -> Coro[KvTransaction]:
        """What only reads, as of a time, wherever a replica is near (txn/client/replica_selector.py).

        The time is the end of the tick in `at`, or such that all is seen that was acknowledged more than `staleness`
        seconds ago (ranges/placement/catalog/timestamp_oracle.py). Raises BadInput, also for a time to come, or Unavailable.
        """
        if read_ts is None:
            time = yield from self._snapshot_times.for_staleness(staleness, self.timeout)
        elif staleness:
            raise BadInput("a snapshot is taken at a time, or with a staleness, not both")
        else:
            time = yield from self._snapshot_times.for_timestamp(read_ts, self.timeout)
        send = self._call_nearest if read_ts is None and not staleness else self._call_stale
        return KvTransaction(self.router, self._committer, self.keyspace, self.timeout, read_ts=time, send_query=send)

    def get_many(self, keys: Iterable[bytes]) -> Coro[list[bytes | None]]:
        """The values, in the order of the keys, of one moment."""
        return self.begin().get_many(keys)

    def scan(
        self, start: bytes = b"", end: bytes | None = None, limit: int | None = None, reverse: bool = False
    ) -> Coro[list[Row]]:
        """The rows with start <= key < end (None: to the last), of one moment, at most `limit`."""
        return self.begin().scan(start, end, limit, reverse)

    def run(self, body: Callable[[KvTransaction], Coro[T]], timeout: float | None = None) -> Coro[T]:
        """Run a transaction's body and commit; only what was Aborted is tried again, with the age that it had."""
        router = self.router
        deadline = router.now() + (self.timeout if timeout is None else timeout)
        priority = failures = 0
        while True:
            transaction = self.begin(priority)
            try:
                result = yield from body(transaction)
                yield from transaction.commit()
                return result
            except Aborted:
                transaction.rollback()
                if router.now() >= deadline:
                    raise
            priority, failures = transaction.priority, failures + 1
            yield Sleep(backoff_seconds(failures, router.rng))

    def bulk_load(self, rows: Iterable[Row]) -> Coro[int]:
        """Write many rows, each message of them atomic, all together not; fastest when they ascend by key.

        Returns their number. On OutcomeUnknown or Unavailable some rows may stand already; loading the same rows again
        is safe. Of a key that comes twice either row may stand.
        """
        batches = _batch_rows(rows)
        counts = yield from Gather(tuple([self._bulk_worker(batches) for _ in range(BULK_CONCURRENCY)]))
        return sum(counts)

    def _bulk_worker(self, batches: Generator[dict[bytes, bytes], None, None]) -> Coro[int]:
        """Take one load after the other, as others do beside this one; the number of rows taken here."""
        stands = 0
        try:
            for batch in batches:
                yield from self._write_batch(batch)
                stands += len(batch)
        finally:
            batches.close()  # after a failure the others end with what they have begun
        return stands

    def _write_batch(self, rows: dict[bytes, bytes]) -> Coro[None]:
        """Blind transactions, one for each range."""
        keys = [self.keyspace.range_key(key) for key in sorted(rows)]
        groups = yield from self.router.batch_by_range(keys, bytes, len, BULK_BATCH_BYTES)
        for group in groups:
            yield from self.run(partial(_put_all, [(key[1:], rows[key[1:]]) for key in group]))


def _put_all(rows: Iterable[Row], transaction: KvTransaction) -> Coro[None]:
    for key, value in rows:
        transaction.put(key, value)
    yield from ()


def _batch_rows(rows: Iterable[Row]) -> Generator[dict[bytes, bytes], None, None]:
    """Rows in portions of limited size."""
    batch: dict[bytes, bytes] = {}
    size = 0
    for key, value in rows:
        check_value(value)
        if batch and (len(batch) >= BULK_BATCH_ROWS or size + len(key) + len(value) > BULK_BATCH_BYTES):
            yield batch
            batch, size = {}, 0
        batch[key] = value
        size += len(key) + len(value)
    if batch:
        yield batch
