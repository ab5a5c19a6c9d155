"""One attempt of a transaction: snapshot reads, the read set, and writes buffered until the commit.

Keys in this interface have no keyspace prefix. Every method that may wait is a coroutine.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from operator import index
from typing import Any, Protocol, SupportsIndex, TypeVar, cast

from sortedcontainers import SortedDict

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.ranges.base.config import READ_KEYS_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.routing.batching import send_to_leaders
from argosy.ranges.routing.range_cache import KeyRoute, key_before
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, Router, SendResult, unit_size
from argosy.txn.client.committer import CommitSet, TxnCommitter, coalesce_spans, read_error
from argosy.txn.client.keyspace import Keyspace, check_value
from argosy.txn.protocol.config import (
    COUNT_EXCLUDED_KEYS_MAX,
    OPERATION_TIMEOUT_SECONDS,
    TRANSACTION_BYTES_MAX,
    TRANSACTION_KEYS_MAX,
    WRITE_SET_KEY_BYTES_MAX,
)
from argosy.txn.protocol.errors import NO_TIMESTAMP_MESSAGE, SNAPSHOT_TOO_OLD_MESSAGE, Aborted, BadInput, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, CountResponse, ReadResponse, ScanResponse
from argosy.txn.requests.count import CountRequest
from argosy.txn.requests.read import ReadRequest, ScanRequest

T = TypeVar("T")
Row = tuple[bytes, bytes]
# The write buffer shared by all transactions that have not written yet. Most transactions only read.
NO_WRITES: Mapping[bytes, bytes | None] = {}
_ABSENT: Any = object()
_QUERY_RESPONSES = (ReadResponse, ScanResponse, CountResponse)


class Savepoint:
    """An undo log that restores a transaction's write buffer to an earlier state.

    It records only the keys that change, because the cost of a full copy would grow with the buffer.
    """

    __slots__ = ("_size", "_undo_log")

    def __init__(self, size: int) -> None:
        self._size = size
        self._undo_log: dict[bytes, Any] = {}

    def record(self, keys: Iterable[bytes], writes: Mapping[bytes, bytes | None]) -> None:
        """Save the current state of `keys`. Call this before writing them."""
        undo_log = self._undo_log
        for key in keys:
            if key not in undo_log:
                undo_log[key] = writes.get(key, _ABSENT)

    def restore(self, writes: Any) -> int:
        """Undo the recorded changes to `writes`, and return its size in bytes at the savepoint."""
        for key, value in self._undo_log.items():
            if value is _ABSENT:
                writes.pop(key, None)
            else:
                writes[key] = value
        self._undo_log.clear()
        return self._size


class SendQuery(Protocol):
    """A function that delivers a query to a replica, such as `Router.call` or `ReplicaSelector.call`."""

    def __call__(
        self, key: bytes, message: Any, timeout: float, *, follow_range_change: bool = True
    ) -> Coro[SendResult]:
        """Send the query, with retries, and return the result."""
        ...


@dataclass(frozen=True, slots=True)
class ScanPage:
    """One page of a scan, in scan order.

    `resume_key` is the `start` of the next page, or its `end` in a reverse scan. It is None on the last page.
    """

    rows: list[Row]
    resume_key: bytes | None


class KvTransaction:
    """One attempt of a transaction.

    1. All reads are at `start_ts`. It is 0 until the first read, or the commit of a blind write, assigns it.
    2. `priority` is the `start_ts` of the first attempt, and is passed on to retries.
    3. The read set holds keys whether or not they exist, and the part of each scan that was covered. A point read
       served from the transaction's own writes is not added to it.
    4. `timestamp` is `start_ts`, and becomes the commit timestamp after the commit.
    5. With a `read_ts`, the transaction is a read-only snapshot and keeps no read set.
    6. `_prefetched` holds values at `start_ts` that were fetched early. The transaction's own writes take precedence.
    """

    def __init__(
        self,
        router: Router,
        committer: TxnCommitter,
        keyspace: Keyspace,
        timeout: float = OPERATION_TIMEOUT_SECONDS,
        priority: int = 0,
        read_ts: int = 0,
        send_query: SendQuery | None = None,
    ) -> None:
        self.start_ts = self.timestamp = read_ts
        self.priority = priority or read_ts
        self.finished = False
        self._send_query = send_query or router.call
        self._leader_reads = send_query is None
        self._read_only = read_ts > 0
        self._router = router
        self._committer = committer
        self._keyspace = keyspace
        self._timeout = timeout
        self._writes: Any = NO_WRITES
        self._write_bytes = 0
        self._savepoint: Savepoint | None = None  # set while `with_savepoint` runs
        self._reads: dict[bytes, None] = {}
        self._prefetched: dict[bytes, bytes | None] = {}
        self._spans: list[tuple[bytes, bytes]] = []
        self._scanned_rows = 0  # the number of rows found in `_spans`
        self._coalesced_count = 0  # the length of `_spans` after it was last coalesced
        # The rows fetched for the last page, if buffered deletes left that page short of its limit. Otherwise 0.
        self._masked_rows = 0

    # -- Writes ------------------------------------------------------------------------------------------------------

    def put(self, key: bytes, value: bytes) -> None:
        """Buffer a write until the commit. Raises BadInput if a limit is exceeded."""
        check_value(value)
        self._write(self._keyspace.range_key(key), value)

    def delete(self, key: bytes) -> None:
        """Buffer a delete until the commit. The key need not exist."""
        self._write(self._keyspace.range_key(key), None)

    def write_many(self, changes: Mapping[bytes, bytes | None]) -> None:
        """Buffer several writes, where None means delete. If this raises BadInput, none of them is buffered."""
        key_of, writes = self._keyspace.range_key, self._mutable_writes()
        new_writes = {key_of(key): value for key, value in changes.items()}
        size = 0
        for value in new_writes.values():
            if value is not None:
                check_value(value)
                size += len(value)
        overwritten = [key for key in new_writes if key in writes] if writes else []
        size += sum(map(len, new_writes)) - sum(len(key) + len(writes[key] or b"") for key in overwritten)
        self._reserve(len(new_writes) - len(overwritten), size)
        if self._savepoint is not None:
            self._savepoint.record(new_writes, writes)
        writes.update(new_writes)

    @property
    def has_writes(self) -> bool:
        """Whether there is anything to commit. A read-only transaction needs no commit (rule C0)."""
        return bool(self._writes)

    def rollback(self) -> None:
        """End the transaction. Writes are only buffered, so there is nothing to undo in the cluster."""
        self.finished = True

    def with_savepoint(self, body: Coro[T]) -> Coro[T]:
        """Run `body`, and undo its writes if it raises. Its reads stay in the read set."""
        assert self._savepoint is None, "savepoints cannot be nested"
        savepoint = self._savepoint = Savepoint(self._write_bytes)
        try:
            return (yield from body)
        except BaseException:
            self._write_bytes = savepoint.restore(self._mutable_writes())
            raise
        finally:
            self._savepoint = None

    def _write(self, key: bytes, value: bytes | None) -> None:
        writes = self._mutable_writes()
        if key in writes:
            self._reserve(0, len(value or b"") - len(writes[key] or b""))
        else:
            self._reserve(1, len(key) + len(value or b""))
        if self._savepoint is not None:
            self._savepoint.record((key,), writes)
        writes[key] = value

    def _mutable_writes(self) -> Any:
        """Return the write buffer, allocating it on first use."""
        if self._writes is NO_WRITES:
            self._writes = {}  # A dict is enough for point lookups. The first scan converts it to a SortedDict.
        return self._writes

    def _reserve(self, key_count: int, size: int) -> None:
        """Account for additional keys and bytes in the write buffer. Raises BadInput if they are not allowed."""
        self._require_open()
        if self._read_only:
            raise BadInput("a snapshot is read-only; write through the database or a transaction")
        if len(self._writes) + key_count > TRANSACTION_KEYS_MAX:
            raise BadInput(f"transaction too large: it can write at most {TRANSACTION_KEYS_MAX} keys")
        if self._write_bytes + size > TRANSACTION_BYTES_MAX:
            raise BadInput(f"transaction too large: it can write at most {TRANSACTION_BYTES_MAX} bytes")
        self._write_bytes += size

    def _require_open(self) -> None:
        if self.finished:
            raise BadInput("the transaction has already ended; begin a new one")

    # -- Reads -------------------------------------------------------------------------------------------------------

    def get(self, key: bytes, prefetch: bytes | None = None) -> Coro[bytes | None]:
        """Return the value of `key`, or None. Raises Unavailable, or Aborted if the snapshot is too old.

        `prefetch` is a key that will probably be read next. If it is in the same range, the same request fetches it.
        """
        self._require_open()
        range_key = self._keyspace.range_key(key)
        if range_key in self._writes:
            value: bytes | None = self._writes[range_key]
            return value
        if range_key in self._prefetched:
            return self._prefetched.pop(range_key)
        router = self._router
        descriptor = router.range_cache.find(range_key) if self._leader_reads else None
        node = None if descriptor is None else router.range_cache.leaders.get(descriptor.group_id)
        if descriptor is not None and node is not None:  # The fast path: most gets need only this one Send.
            read_ts, keys = self.start_ts, [range_key]
            if (
                prefetch is not None
                and descriptor.start <= (prefetch_key := self._keyspace.range_key(prefetch)) < descriptor.end
            ):
                keys.append(prefetch_key)
            reply = yield Send(
                node,
                descriptor.group_id,
                descriptor.range_version,
                ReadRequest(tuple(keys), read_ts),
                RPC_TIMEOUT_SECONDS,
            )
            if type(reply) is ReadResponse and self._accept_read_ts(reply.read_ts):
                return self._record_values(keys, reply.values)
            if read_ts and type(reply) is BelowSafePoint:
                raise Aborted(SNAPSHOT_TOO_OLD_MESSAGE)
            router.record_failure(descriptor, node, reply)
        values = yield from self._read((range_key,), skip_fast_path=True)
        return values[0]

    def _record_values(self, keys: list[bytes], values: tuple[bytes | None, ...]) -> bytes | None:
        """Add `keys` to the read set, keep the prefetched values, and return the first value."""
        for key, value in zip(keys[1:], values[1:], strict=True):
            self._prefetched[key] = value
        if not self._read_only:
            self._reads.update(dict.fromkeys(keys))
        return values[0]

    def get_many(self, keys: Iterable[bytes]) -> Coro[list[bytes | None]]:
        """Return the values of `keys` in the same order. Ranges are read in parallel."""
        self._require_open()
        range_keys = [self._keyspace.range_key(key) for key in keys]
        writes = self._writes
        value_by_key: dict[bytes, bytes | None] = (
            {key: writes[key] for key in range_keys if key in writes} if writes else {}
        )
        missing = sorted({key for key in range_keys if key not in value_by_key})
        routes = (
            self._router.range_cache.route_keys(missing) if self._leader_reads and len(missing) <= READ_KEYS_MAX else []
        )
        if len(routes) > 1:
            yield from self.ensure_start_ts()
            messages = [ReadRequest(tuple(missing[part]), self.start_ts) for _, _, part in routes]
            missing = self._record_replies(
                missing, routes, (yield send_to_leaders(routes, messages, RPC_TIMEOUT_SECONDS)), value_by_key
            )
        batches = yield from self._router.batch_by_range(missing, bytes, unit_size, READ_KEYS_MAX)
        values: tuple[tuple[bytes | None, ...], ...] = ()
        if len(batches) == 1:
            values = ((yield from self._read(batches[0])),)
        elif batches:
            yield from self.ensure_start_ts()
            values = yield from Gather(tuple([self._read(batch) for batch in batches]))
        for batch, part in zip(batches, values, strict=True):
            value_by_key.update(zip(batch, part, strict=True))
        return [value_by_key[key] for key in range_keys]

    def _record_replies(
        self, keys: list[bytes], routes: list[KeyRoute], replies: tuple[Any, ...], values: dict[bytes, bytes | None]
    ) -> list[bytes]:
        """Store successful replies in `values` and add their keys to the read set. Returns the keys to retry."""
        retry_keys: list[bytes] = []
        for (descriptor, node, key_slice), reply in zip(routes, replies, strict=True):
            route_keys = keys[key_slice]
            if type(reply) is ReadResponse and len(reply.values) == len(route_keys):
                values.update(zip(route_keys, reply.values, strict=True))
                if not self._read_only:
                    self._reads.update(dict.fromkeys(route_keys))
            else:
                self._router.record_failure(descriptor, node, reply)
                retry_keys += route_keys
        return retry_keys

    def scan(
        self, start: bytes = b"", end: bytes | None = None, limit: int | None = None, reverse: bool = False
    ) -> Coro[list[Row]]:
        """Return up to `limit` rows with start <= key < end. An `end` of None is unbounded."""
        rows: list[Row] = []
        while limit is None or len(rows) < limit:
            page = yield from self.scan_page(start, end, None if limit is None else limit - len(rows), reverse)
            rows += page.rows
            if page.resume_key is None:
                break
            start, end = (start, page.resume_key) if reverse else (page.resume_key, end)
        return rows

    def scan_page(
        self, start: bytes = b"", end: bytes | None = None, limit: SupportsIndex | None = None, reverse: object = False
    ) -> Coro[ScanPage]:
        """Fetch one page of a scan with one request. A page may be empty even though more rows follow."""
        self._require_open()
        if limit is not None:
            try:
                limit = int(index(limit))  # This also accepts NumPy integers.
            except TypeError:
                raise BadInput(f"the scan limit must be an integer, not {limit!r}") from None
            if limit < 1:
                raise BadInput(f"the scan limit must be at least 1, not {limit}")
        first, last = self._keyspace.range_bound(start), self._keyspace.range_bound(end)
        if first >= last:
            return ScanPage([], None)
        key, start, stop = (key_before(last) if reverse else first), first, last
        max_rows, backwards = min(max(limit, 2 * self._masked_rows) if limit else 0, SCAN_ROWS_MAX), bool(reverse)
        reply = yield from self._query(key, lambda read_ts: ScanRequest(start, stop, read_ts, max_rows, 0, backwards))
        resume_key = reply.resume_key
        if resume_key is not None:
            first, last = (resume_key, last) if reverse else (first, resume_key)
        rows = self._overlay_writes(reply.rows, first, last, backwards, limit or TRANSACTION_KEYS_MAX)
        self._masked_rows = len(reply.rows) if len(rows) < min(limit or 0, len(reply.rows)) else 0
        if limit is not None and len(rows) > limit:
            del rows[limit:]
            resume_key = rows[-1][0] + (b"" if reverse else b"\x00")
            first, last = (resume_key, last) if reverse else (first, resume_key)
        self._record_span(first, last, len(reply.rows))
        return ScanPage([(key[1:], value) for key, value in rows], None if resume_key is None else resume_key[1:])

    def count(self, start: bytes = b"", end: bytes | None = None) -> Coro[int]:
        """Return the number of rows that a scan of [start, end) would return, and add the span to the read set.

        The ranges skip the keys that this transaction has written. Those are counted from the write buffer.
        """
        self._require_open()
        first, last = self._keyspace.range_bound(start), self._keyspace.range_bound(end)
        written: list[bytes] = list(self._sorted_writes().irange(first, last, (True, False))) if self._writes else []
        total = len([key for key in written if self._writes[key] is not None])
        while first < last:
            low = bisect_left(written, first)
            high = low + COUNT_EXCLUDED_KEYS_MAX
            stop = written[high] if high < len(written) else last
            reply = yield from self._query(first, partial(CountRequest, first, stop, tuple(written[low:high])))
            if reply.resume_key is not None:
                stop = reply.resume_key
            self._record_span(first, stop, reply.count + bisect_left(written, stop) - low)
            first, total = stop, total + reply.count
        return total

    def _record_span(self, first: bytes, last: bytes, row_count: int) -> None:
        """Add a span with `row_count` stored rows to the read set."""
        if not self._read_only:
            self._spans.append((first, last))
            self._scanned_rows += row_count
        # Coalesce only after the list has doubled, so that the amortized cost per page stays constant.
        if len(self._spans) > 64 + 2 * self._coalesced_count:
            self._spans = list(coalesce_spans(self._spans))
            self._coalesced_count = len(self._spans)

    def _sorted_writes(self) -> Any:
        """Return the write buffer, which must not be empty, as a SortedDict."""
        if type(self._writes) is dict:
            self._writes = SortedDict(self._writes)
        return self._writes

    def _overlay_writes(
        self, rows: Sequence[Row], first: bytes, last: bytes, reverse: bool, max_rows: int
    ) -> list[Row]:
        """Merge the buffered writes into scanned rows. Only the first `max_rows` + 1 results are reliable."""
        if not self._writes:
            return list(rows)
        writes = self._sorted_writes()
        keys = []
        for key in writes.irange(first, last, (True, False), reverse):
            keys.append(key)
            max_rows -= writes[key] is not None
            if max_rows < 0:
                break
        if not keys:
            return list(rows)
        merged: dict[bytes, bytes | None] = dict(rows)
        merged.update((key, writes[key]) for key in keys)
        return [(key, value) for key in sorted(merged, reverse=reverse) if (value := merged[key]) is not None]

    def ensure_start_ts(self) -> Coro[None]:
        """Fetch `start_ts` from the oracle, unless a read has already assigned it."""
        if not self.start_ts:
            ts = yield from self._router.get_timestamps(1, self._timeout)
            if ts is None:
                raise Unavailable(NO_TIMESTAMP_MESSAGE)
            self._accept_read_ts(ts)

    def _accept_read_ts(self, read_ts: int) -> bool:
        """Return whether a read was served at `start_ts`. The first read's timestamp becomes `start_ts`."""
        if not self.start_ts:
            self.start_ts = self.timestamp = read_ts
            self.priority = self.priority or read_ts
        self._router.observe_timestamp(read_ts)
        return read_ts == self.start_ts

    def _read(self, keys: tuple[bytes, ...], skip_fast_path: bool = False) -> Coro[tuple[bytes | None, ...]]:
        """Read keys that are believed to be in one range, and add them to the read set."""
        fetched: tuple[bytes | None, ...] = ()
        remaining = keys
        while reply := (
            yield from self._query(remaining[0], partial(ReadRequest, remaining), len(remaining) == 1, skip_fast_path)
        ):
            fetched += cast(tuple[bytes | None, ...], reply.values)
            remaining = keys[len(fetched) :]
            if not remaining:  # Keys remain if their values did not fit in the reply.
                if not self._read_only:
                    self._reads.update(dict.fromkeys(keys))
                return fetched
        yield from self.ensure_start_ts()
        batches = yield from self._router.batch_by_range(keys, bytes, unit_size, READ_KEYS_MAX)
        values = yield from Gather(tuple(self._read(batch) for batch in batches))
        return tuple(value for batch_values in values for value in batch_values)

    def _query(
        self,
        key: bytes,
        make_query: Callable[[int], Any],
        follow_range_change: bool = True,
        skip_fast_path: bool = False,
    ) -> Coro[Any]:
        """Send one query at `start_ts` and return its reply.

        For the transaction's first query, the serving node fetches a timestamp, which becomes `start_ts`. Unless
        `skip_fast_path` is set, a cached leader is tried first with a single Send. Returns None if
        `follow_range_change` is false and the keys may have been split across ranges.
        """
        router = self._router
        descriptor = router.range_cache.find(key) if self._leader_reads and not skip_fast_path else None
        node = None if descriptor is None else router.range_cache.leaders.get(descriptor.group_id)
        if descriptor is not None and node is not None:
            read_ts = self.start_ts
            reply = yield Send(
                node, descriptor.group_id, descriptor.range_version, make_query(read_ts), RPC_TIMEOUT_SECONDS
            )
            if type(reply) in _QUERY_RESPONSES and self._accept_read_ts(reply.read_ts):
                return reply
            if read_ts and type(reply) is BelowSafePoint:
                raise Aborted(SNAPSHOT_TOO_OLD_MESSAGE)
            router.record_failure(descriptor, node, reply)
            if not follow_range_change and type(reply) is EpochNotMatch:
                return None
        deadline = router.now() + self._timeout
        while True:
            read_ts = self.start_ts
            result = yield from self._send_query(
                key, make_query(read_ts), deadline - router.now(), follow_range_change=follow_range_change
            )
            reply = result.reply
            if reply is MOVED:
                return None
            if type(reply) is BelowSafePoint:
                if read_ts:
                    raise Aborted(SNAPSHOT_TOO_OLD_MESSAGE)
            elif type(reply) not in _QUERY_RESPONSES:
                raise read_error(result)
            else:
                if self._accept_read_ts(reply.read_ts):
                    return reply

    # -- Commit ------------------------------------------------------------------------------------------------------

    def commit(self, find_conflict: bool = False) -> Coro[int]:
        """Commit and return the commit timestamp, or `start_ts` if nothing was written (rule C0).

        Raises Aborted, OutcomeUnknown, Unavailable or BadInput. A caller that shows `Aborted.key` to an application
        sets `find_conflict`, because the key of an abort by wait-die (rule C6) takes another request.
        """
        self._require_open()
        self.finished = True
        if self._write_bytes > WRITE_SET_KEY_BYTES_MAX and sum(map(len, self._writes)) > WRITE_SET_KEY_BYTES_MAX:
            raise BadInput(
                f"transaction too large: the keys that it writes can total at most {WRITE_SET_KEY_BYTES_MAX} bytes"
            )
        if not self._writes:
            return self.start_ts
        yield from self.ensure_start_ts()
        reads, spans = self._reads, self._spans
        if len(reads) > TRANSACTION_KEYS_MAX:
            spans, self._scanned_rows = spans + [(key, key + b"\x00") for key in reads], self._scanned_rows + len(reads)
            reads = {}
        coalesced = coalesce_spans(spans) if spans else ()
        commit_set = CommitSet(
            self.start_ts,
            self.priority,
            tuple(sorted(reads)),
            coalesced,
            tuple(sorted(self._writes.items())),
            self._scanned_rows,
            find_conflict,
        )
        self.timestamp = yield from self._committer.commit(commit_set, self._timeout)
        return self.timestamp
