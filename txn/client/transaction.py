"""One attempt of a transaction: reads from one snapshot, writes kept until the commit.

Owns what was read (V), what is to be written (W), their limits, and reads that see the attempt's own writes.
Keys are the caller's, in one space. Everything that may wait is a flow. Does not own the way of a commit
(txn/client/committer.py) nor trying again (txn/client/database.py). Read next: txn/client/committer.py.

The way back to what an attempt was to write at some time.

Owns what has changed since then, and not a copy of all: that would cost the more the more is written already.
Read next: txn/client/transaction.py.
"""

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
    OPERATION_TIMEOUT_SECONDS,
    TRANSACTION_BYTES_MAX,
    TRANSACTION_KEYS_MAX,
    WRITE_SET_KEY_BYTES_MAX,
)
from argosy.txn.protocol.errors import SNAPSHOT_TOO_OLD_MESSAGE, Aborted, BadInput, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, ReadResponse, ScanResponse
from argosy.txn.requests.read import ReadRequest, ScanRequest

_ABSENT: Any = object()


class Savepoint:
    """The writes of an attempt at some time, and their size, if it is told of each key before that changes."""

    __slots__ = ("_size", "_undo_log")

    def __init__(self, size: int) -> None:
        self._size = size
        self._undo_log: dict[bytes, Any] = {}

    def record(self, keys: Iterable[bytes], writes: Mapping[bytes, bytes | None]) -> None:
        """These keys are about to be written."""
        undo_log = self._undo_log
        for key in keys:
            if key not in undo_log:
                undo_log[key] = writes.get(key, _ABSENT)

    def restore(self, writes: Any) -> int:
        """Make the writes what they were. Returns their size."""
        for key, value in self._undo_log.items():
            if value is _ABSENT:
                writes.pop(key, None)
            else:
                writes[key] = value
        self._undo_log.clear()
        return self._size


T = TypeVar("T")
Row = tuple[bytes, bytes]
NO_WRITES: Mapping[bytes, bytes | None] = {}  # of those that have written nothing yet: most only read


class SendQuery(Protocol):
    """How a query reaches somebody who answers it: as `Router.call` does, which asks the leader."""

    def __call__(
        self, key: bytes, message: Any, timeout: float, *, follow_range_change: bool = True
    ) -> Coro[SendResult]:
        """What came of its copies."""
        ...


@dataclass(frozen=True, slots=True)
class ScanPage:
    """Some rows of a scan, in its order. `more`: go on from there (as `start`, or as `end` of a reverse scan)."""

    rows: list[Row]
    resume_key: bytes | None


class KvTransaction:
    """An attempt.

    1. All of its reads are at `S`, which is 0 until the first of them (or the commit of a blind one) has fetched it.
    2. `age` is the S of its first attempt, and is handed on to the next one.
    3. V holds keys whether present or absent, and of scans only what was covered. Own writes are not in V.
    4. `timestamp` is where it stands: S, and C once it has committed.
    5. With `at` it reads as of that time, and neither writes nor remembers what it read.
    6. `ahead` holds values at S that were asked for along with others and not wanted yet; own writes stand over them.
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
        self._savepoint: Savepoint | None = None  # where the part under way began
        self._reads: dict[bytes, None] = {}
        self._prefetched: dict[bytes, bytes | None] = {}
        self._spans: list[tuple[bytes, bytes]] = []
        self._scanned_rows = 0  # rows in them
        self._coalesced_count = 0  # how many they were when they were last joined
        self._masked_rows = 0  # rows of the last page that own deletions kept from filling its limit

    # -- writes ------------------------------------------------------------------------------------------------------

    def put(self, key: bytes, value: bytes) -> None:
        """Write it at the commit. Raises BadInput, which names the limit."""
        check_value(value)
        self._write(self._keyspace.range_key(key), value)

    def delete(self, key: bytes) -> None:
        """Remove it at the commit, whether it is there or not."""
        self._write(self._keyspace.range_key(key), None)

    def write_many(self, changes: Mapping[bytes, bytes | None]) -> None:
        """Write all these values and remove the keys that have none, at the commit. Raises BadInput for all or none."""
        key_of, writes = self._keyspace.range_key, self._mutable_writes()
        own = {key_of(key): value for key, value in changes.items()}
        size = 0
        for value in own.values():
            if value is not None:
                check_value(value)
                size += len(value)
        before = [key for key in own if key in writes] if writes else []
        size += sum(map(len, own)) - sum(len(key) + len(writes[key] or b"") for key in before)
        self._reserve(len(own) - len(before), size)
        if self._savepoint is not None:
            self._savepoint.record(own, writes)
        writes.update(own)

    @property
    def has_writes(self) -> bool:
        """Is there anything to commit? Who has written nothing is done without it (C0)."""
        return bool(self._writes)

    def rollback(self) -> None:
        """Forget everything; nothing was ever sent."""
        self.finished = True

    def with_savepoint(self, body: Coro[T]) -> Coro[T]:
        """Run a part of it. If that raises, nothing that it wrote is to be written; what it read stays read."""
        assert self._savepoint is None, "a part has no parts"
        before = self._savepoint = Savepoint(self._write_bytes)
        try:
            return (yield from body)
        except BaseException:
            self._write_bytes = before.restore(self._mutable_writes())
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
        """What is to be written, to be added to."""
        if self._writes is NO_WRITES:
            self._writes = {}  # most only look single keys up in it; the first scan puts it in order
        return self._writes

    def _reserve(self, key_count: int, size: int) -> None:
        """So many more keys and bytes are to be written. Raises BadInput."""
        self._require_open()
        if self._read_only:
            raise BadInput("a snapshot is for reading only: write in a transaction, or by put and delete")
        if len(self._writes) + key_count > TRANSACTION_KEYS_MAX:
            raise BadInput(f"a transaction writes at most {TRANSACTION_KEYS_MAX} keys")
        if self._write_bytes + size > TRANSACTION_BYTES_MAX:
            raise BadInput(f"a transaction writes at most {TRANSACTION_BYTES_MAX} bytes")
        self._write_bytes += size

    def _require_open(self) -> None:
        if self.finished:
            raise BadInput("this transaction is over: begin another one")

    # -- reads -------------------------------------------------------------------------------------------------------

    def get(self, key: bytes, prefetch: bytes | None = None) -> Coro[bytes | None]:
        """The value, or None. Raises Aborted (the snapshot is gone) or Unavailable.

        `ahead` is a key that is likely to be wanted next: if it lies in the same range, its value comes along.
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
        if descriptor is not None and node is not None:  # one Send, no further layer: most gets need no more
            read_ts, keys = self.start_ts, [range_key]
            if (
                prefetch is not None
                and descriptor.start <= (other := self._keyspace.range_key(prefetch)) < descriptor.end
            ):
                keys.append(other)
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
        """The first value; the others have come ahead. The keys enter V."""
        for key, value in zip(keys[1:], values[1:], strict=True):
            self._prefetched[key] = value
        if not self._read_only:
            self._reads.update(dict.fromkeys(keys))
        return values[0]

    def get_many(self, keys: Iterable[bytes]) -> Coro[list[bytes | None]]:
        """The values, in the order of the keys; ranges are asked in parallel."""
        self._require_open()
        asked = [self._keyspace.range_key(key) for key in keys]
        writes = self._writes
        found: dict[bytes, bytes | None] = {key: writes[key] for key in asked if key in writes} if writes else {}
        wanted = sorted({key for key in asked if key not in found})
        routes = (
            self._router.range_cache.route_keys(wanted) if self._leader_reads and len(wanted) <= READ_KEYS_MAX else []
        )
        if len(routes) > 1:
            yield from self.ensure_start_ts()
            messages = [ReadRequest(tuple(wanted[some]), self.start_ts) for _, _, some in routes]
            wanted = self._record_replies(
                wanted, routes, (yield send_to_leaders(routes, messages, RPC_TIMEOUT_SECONDS)), found
            )
        batches = yield from self._router.batch_by_range(wanted, bytes, unit_size, READ_KEYS_MAX)
        values: tuple[tuple[bytes | None, ...], ...] = ()
        if len(batches) == 1:
            values = ((yield from self._read(batches[0])),)
        elif batches:
            yield from self.ensure_start_ts()
            values = yield from Gather(tuple([self._read(batch) for batch in batches]))
        for batch, some in zip(batches, values, strict=True):
            found.update(zip(batch, some, strict=True))
        return [found[key] for key in asked]

    def _record_replies(
        self, keys: list[bytes], routes: list[KeyRoute], replies: tuple[Any, ...], values: dict[bytes, bytes | None]
    ) -> list[bytes]:
        """The values that came, whose keys enter V; the keys that are to be asked for again."""
        rest: list[bytes] = []
        for (descriptor, node, some), reply in zip(routes, replies, strict=True):
            own = keys[some]
            if type(reply) is ReadResponse and len(reply.values) == len(own):
                values.update(zip(own, reply.values, strict=True))
                if not self._read_only:
                    self._reads.update(dict.fromkeys(own))
            else:
                self._router.record_failure(descriptor, node, reply)
                rest += own
        return rest

    def scan(
        self, start: bytes = b"", end: bytes | None = None, limit: int | None = None, reverse: bool = False
    ) -> Coro[list[Row]]:
        """The rows with start <= key < end (None: to the last), at most `limit`, in key order or in reverse."""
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
        """The next rows of a scan, as many as one message brings; maybe none although there are more."""
        self._require_open()
        if limit is not None:
            try:
                limit = int(index(limit))  # also a number of NumPy's
            except TypeError:
                raise BadInput(f"a scan's limit is a whole number, not {limit!r}") from None
            if limit < 1:
                raise BadInput(f"a scan's limit is at least 1, not {limit}")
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
        if not self._read_only:
            self._spans.append((first, last))
            self._scanned_rows += len(reply.rows)
        # seldom enough that a page costs the same however many they are
        if len(self._spans) > 64 + 2 * self._coalesced_count:
            self._spans = list(coalesce_spans(self._spans))
            self._coalesced_count = len(self._spans)
        return ScanPage([(key[1:], value) for key, value in rows], None if resume_key is None else resume_key[1:])

    def _overlay_writes(
        self, rows: Sequence[Row], first: bytes, last: bytes, reverse: bool, max_rows: int
    ) -> list[Row]:
        """What is there, and what this attempt has written over it; behind `most` rows not all is looked at."""
        own = self._writes
        if not own:
            return list(rows)
        if type(own) is dict:
            own = self._writes = SortedDict(own)
        keys = []
        for key in own.irange(first, last, (True, False), reverse):
            keys.append(key)
            max_rows -= own[key] is not None
            if max_rows < 0:
                break
        if not keys:
            return list(rows)
        merged: dict[bytes, bytes | None] = dict(rows)
        merged.update((key, own[key]) for key in keys)
        return [(key, value) for key in sorted(merged, reverse=reverse) if (value := merged[key]) is not None]

    def ensure_start_ts(self) -> Coro[None]:
        """Fetch S, if the first read has not done so."""
        if not self.start_ts:
            ts = yield from self._router.get_timestamps(1, self._timeout)
            if ts is None:
                raise Unavailable("nobody gave a timestamp in time")
            self._accept_read_ts(ts)

    def _accept_read_ts(self, read_ts: int) -> bool:
        """Was this read at S? The first read decides which that is."""
        if not self.start_ts:
            self.start_ts = self.timestamp = read_ts
            self.priority = self.priority or read_ts
        self._router.observe_timestamp(read_ts)
        return read_ts == self.start_ts

    def _read(self, keys: tuple[bytes, ...], skip_fast_path: bool = False) -> Coro[tuple[bytes | None, ...]]:
        """Keys of one range, as far as is known; they enter V."""
        found: tuple[bytes | None, ...] = ()
        rest = keys
        while reply := (yield from self._query(rest[0], partial(ReadRequest, rest), len(rest) == 1, skip_fast_path)):
            found += cast(tuple[bytes | None, ...], reply.values)
            rest = keys[len(found) :]
            if not rest:  # else they were too large to come in the same reply
                if not self._read_only:
                    self._reads.update(dict.fromkeys(keys))
                return found
        yield from self.ensure_start_ts()
        batches = yield from self._router.batch_by_range(keys, bytes, unit_size, READ_KEYS_MAX)
        values = yield from Gather(tuple(self._read(batch) for batch in batches))
        return tuple(value for some in values for value in some)

    def _query(
        self,
        key: bytes,
        make_query: Callable[[int], Any],
        follow_range_change: bool = True,
        skip_fast_path: bool = False,
    ) -> Coro[Any]:
        """One query at S; the first of all is asked at a tick that its node takes, which becomes S.

        None: not `follow`, and the keys may lie in several ranges now. Unless that was `tried`, a known leader is asked
        by one Send, no further layer.
        """
        router = self._router
        descriptor = router.range_cache.find(key) if self._leader_reads and not skip_fast_path else None
        node = None if descriptor is None else router.range_cache.leaders.get(descriptor.group_id)
        if descriptor is not None and node is not None:
            read_ts = self.start_ts
            reply = yield Send(
                node, descriptor.group_id, descriptor.range_version, make_query(read_ts), RPC_TIMEOUT_SECONDS
            )
            if (type(reply) is ReadResponse or type(reply) is ScanResponse) and self._accept_read_ts(reply.read_ts):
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
            elif not isinstance(reply, ReadResponse | ScanResponse):
                raise read_error(result)
            else:
                if self._accept_read_ts(reply.read_ts):
                    return reply

    # -- the end -----------------------------------------------------------------------------------------------------

    def commit(self) -> Coro[int]:
        """C, or S of a transaction that wrote nothing (C0). Raises Aborted, OutcomeUnknown, Unavailable or BadInput."""
        self._require_open()
        self.finished = True
        if self._write_bytes > WRITE_SET_KEY_BYTES_MAX and sum(map(len, self._writes)) > WRITE_SET_KEY_BYTES_MAX:
            raise BadInput(f"the keys that a transaction writes are at most {WRITE_SET_KEY_BYTES_MAX} bytes together")
        if not self._writes:
            return self.start_ts
        yield from self.ensure_start_ts()
        reads, spans = self._reads, self._spans
        if len(reads) > TRANSACTION_KEYS_MAX:
            spans, self._scanned_rows = spans + [(key, key + b"\x00") for key in reads], self._scanned_rows + len(reads)
            reads = {}
        joined = coalesce_spans(spans) if spans else ()
        commit_set = CommitSet(
            self.start_ts,
            self.priority,
            tuple(sorted(reads)),
            joined,
            tuple(sorted(self._writes.items())),
            self._scanned_rows,
        )
        self.timestamp = yield from self._committer.commit(commit_set, self._timeout)
        return self.timestamp
