"""The state of one attempt of a transaction, and the queries that read its snapshot.

`KvTransaction` is a view of this state on one keyspace. The keys stored here are range keys, with a keyspace prefix.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from sortedcontainers import SortedDict

from argosy.node.base.coroutine import Coro, Send
from argosy.node.base.spans import after_prefix
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.config import READ_KEYS_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.keys import MAX_KEY, key_weight, total_weight
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.routing.fanout import for_keys, send_to_leaders
from argosy.ranges.routing.range_cache import KeyRoute, key_before
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, Router, SendResult
from argosy.txn.client.commit.committer import read_error
from argosy.txn.client.context import DEFAULT_LIMITS, CommitGuard, CommitHook, MemoryLimits, Revalidation
from argosy.txn.client.keyspace import Keyspace
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.reads import read_ahead
from argosy.txn.client.reads.activity import Activity
from argosy.txn.client.reads.holds import HoldClient
from argosy.txn.client.reads.position import ReadPosition
from argosy.txn.client.reads.read_ahead import PagedRead, ReadAhead, scan_of
from argosy.txn.client.reads.replica_selector import ReplicaSelector
from argosy.txn.client.savepoint import Savepoint
from argosy.txn.client.spill.reads import KeySpans, spill_reads
from argosy.txn.client.spill.spans import coalesce_spans, condense_keys
from argosy.txn.client.spill.writes import PagedWrites, SpilledWrites
from argosy.txn.protocol.config import SPANS_MAX
from argosy.txn.protocol.errors import NO_TIMESTAMP_MESSAGE, SNAPSHOT_TOO_OLD_MESSAGE, Aborted, BadInput, Unavailable
from argosy.txn.protocol.replies import (
    READ_RESPONSES,
    BelowSafePoint,
    ReadResponse,
    ScanResponse,
    VersionedResponse,
)
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.versioned import VersionedRead

if TYPE_CHECKING:
    from argosy.txn.client.locks.held import HeldLocks
OPEN_SCANS_MAX: Final = 4  # scans of one transaction that read ahead at the same time

BeforeSnapshot = Callable[[bytes | None], Coro[ReadResponse | None]]
WrapScan = Callable[[ScanRequest], VersionedRead]
ScanKey = tuple[bytes, bytes, bool, WrapScan | None]  # the remaining span, whether the scan is reverse, and its form


class ReadSet(NamedTuple):
    """The keys and spans that were read at `ts`, and the number of rows in those spans."""

    ts: int
    keys: dict[bytes, None]
    spans: list[tuple[bytes, bytes]]
    rows: int = 0
    key_spans: tuple[KeySpans, ...] = ()  # further keys, which have left the memory

    def without(self, key: bytes) -> "ReadSet":
        """Return the read set without one of its keys."""
        return ReadSet(
            self.ts, {each: None for each in self.keys if each != key}, self.spans, self.rows, self.key_spans
        )

    def under(self, prefixes: tuple[bytes, ...]) -> "ReadSet":
        """Return the keys and spans that start with one of `prefixes`. A span that reaches beyond is cut."""
        if not prefixes:
            return ReadSet(self.ts, {}, [])
        if b"" in prefixes:  # A schema change may also have locked thousands of tables.
            prefixes = (b"",)
        keys = {key: None for key in self.keys if key.startswith(prefixes)}
        spans = self.spans + [span for part in self.key_spans for span in part.spans]
        cut = [(max(start, each), min(end, after_prefix(each) or MAX_KEY)) for each in prefixes for start, end in spans]
        return ReadSet(self.ts, keys, [span for span in cut if span[0] < span[1]], self.rows)

    def joined(self, later: "ReadSet", keys_max: int) -> "ReadSet":
        """Return a read set of bounded size that implies both. It takes over the containers of this one."""
        keys, spans, rows = self.keys, self.spans, self.rows + later.rows
        keys.update(later.keys)
        spans += later.spans
        if (count := len(keys)) > keys_max:
            spans += condense_keys(keys, keys_max // 2)
        if len(spans) > 2 * SPANS_MAX:
            spans = list(coalesce_spans(spans))
        return ReadSet(self.ts, keys, spans, rows + count - len(keys))


class SendQuery(Protocol):
    """A function that delivers a query to a replica, such as `Router.call` or `ReplicaSelector.call`."""

    def __call__(
        self, key: bytes, message: Any, timeout: float, *, follow_range_change: bool = True
    ) -> Coro[SendResult]:
        """Send the query, with retries, and return the result."""
        ...


class TxnState:
    """The timestamps, read set and write buffer that all views of one attempt share.

    1. All reads are at `start_ts`. It is 0 until the first read, or the commit of a blind write, assigns it. Only
       a refresh changes it after that (rule C8).
    2. `priority` is the `start_ts` of the first attempt, and is passed on to retries.
    3. The read set holds keys whether or not they exist, and the part of each scan that was covered. A point read
       served from the transaction's own writes is not added to it.
    4. `timestamp` is `start_ts`, and becomes the commit timestamp after the commit.
    5. With a `read_ts`, the transaction is a read-only snapshot and keeps no read set.
    6. `_prefetched` holds values at `start_ts` that were fetched early. The transaction's own writes take precedence.
    7. With `fresh_commit`, the commit validates the read set at a new timestamp (rule C7).
    8. `before_snapshot` runs once, before anything assigns `start_ts`. It is given the key if the first read is of one
       key, and may return the reply to that read.
    9. `scans` holds the latest scans that may continue, by the arguments of their next page.
    10. A transaction that `is_read_committed` takes many snapshots. `earlier_reads` holds what it has read at former
        ones and still depends on. Its commit checks those, its `locks` and its `revalidation` (rule N7).
    11. `on_snapshot` is called once, as soon as `start_ts` is assigned. If it raises, the read has no result.
    12. `writes` is a dict, a SortedDict, or the `SpilledWrites` of a large transaction. `write_bytes` counts only what
        is in memory. Beyond `keys_max` keys, most of `reads` moves to `key_spans` (rule B8).
    """

    # Few transactions change these options of the commit.
    copied_bytes = 0  # as in `CommitSet`
    statement_ts = 0  # the snapshot of a single statement, if that is fresh enough for its commit (rule C9)
    former_ts = 0  # the newest snapshot that the attempt has left, such as that of a trigger's query
    aborts_at_lock = False  # whether the commit gives up at a firm lock, because its caller does the waiting

    def __init__(
        self,
        router: Router,
        holds: HoldClient,
        timeout: float,
        priority: int = 0,
        read_ts: int = 0,
        selector: ReplicaSelector | None = None,
        limits: MemoryLimits = DEFAULT_LIMITS,
    ) -> None:
        self.start_ts = self.timestamp = read_ts
        self.priority = priority or read_ts
        self.finished = False
        self.read_only = read_ts > 0
        self.fresh_commit = False
        self.timeout = timeout
        self.writes: Any = {}  # A dict is enough for point lookups. The first scan converts it to a SortedDict.
        self.recent_writes: Any = self.writes  # the part of the write buffer that is in memory
        self.is_large = False  # whether the write buffer has outgrown the memory
        self.write_bytes = 0
        self.savepoint: Savepoint | None = None  # set while `KvTransaction.with_savepoint` runs
        self.commit_hook: CommitHook | None = None
        self.guards: tuple[CommitGuard, ...] = ()
        self.locker: Locker | None = None
        self.locks: HeldLocks | None = None
        self.revalidation: Revalidation | None = None
        self.is_read_committed = False
        self.is_delayed = False  # Steady writers can abort a delayed commit every time, like a large one (rule N16).
        self.earlier_reads: tuple[ReadSet, ...] = ()
        self.reads: dict[bytes, None] = {}
        self.spans: list[tuple[bytes, bytes]] = []
        self.key_spans: tuple[KeySpans, ...] = ()
        self.keys_max = limits.keys
        self._open_file = limits.open_file
        self.kept_under: tuple[bytes, ...] = ()  # the locked prefixes that have kept the last of `earlier_reads`
        self.scanned_rows = 0  # the number of rows found in `spans`
        # The rows fetched for the last page, if buffered deletes left that page short of its limit. Otherwise 0.
        self.masked_rows = 0
        self.before_snapshot: BeforeSnapshot | None = None
        self.on_snapshot: Callable[[], None] | None = None
        self.scans: dict[ScanKey, ReadAhead] | None = None
        self._selector = selector
        self._send_query: SendQuery = router.call if selector is None else selector.call
        self._leader_reads = selector is None
        self._router = router
        self._prefetched: dict[bytes, bytes | None] = {}
        self._coalesced_count = 0  # the length of `spans` after it was last coalesced
        self.activity = Activity(holds)
        if read_ts:
            self.activity.begin(read_ts)

    @property
    def waits_for_locks(self) -> bool:
        """Whether a commit that meets another transaction's lock joins the queue for it (rule N3)."""
        return self.locks is not None or (self.locker is not None and self.locker.is_firm)

    def replace_writes(self, writes: Mapping[bytes, bytes | None] | SpilledWrites) -> None:
        """Use another write buffer, after a spill or a rollback."""
        self.writes = writes
        self.is_large = type(writes) is SpilledWrites
        self.recent_writes = writes.recent if type(writes) is SpilledWrites else writes

    def find_writes(self, keys: Iterable[bytes]) -> dict[bytes, bytes | None]:
        """Return the buffered writes of those `keys` that have one."""
        writes = self.writes
        if type(writes) is SpilledWrites:
            return writes.find(keys)
        return {key: writes[key] for key in keys if key in writes} if writes else {}

    def written_keys(self, first: bytes, last: bytes, reverse: bool = False) -> Iterator[bytes]:
        """Return the keys in [first, last) of a write buffer that has not spilled, in the order of a scan."""
        if not self.writes:
            return iter(())
        if type(self.writes) is dict:
            self.writes = self.recent_writes = SortedDict(self.writes)
        keys: Iterator[bytes] = self.writes.irange(first, last, (True, False), reverse)
        return keys

    def require_open(self) -> None:
        """Raise BadInput if the transaction has ended, and otherwise note that it is active."""
        if self.finished:
            raise BadInput("the transaction has already ended; begin a new one")
        self.activity.note()

    def finish(self) -> None:
        """End the attempt's reads and writes."""
        self.finished = True
        if self.locks is not None:
            self.locks.on_finished()

    def too_old(self) -> Aborted:
        """Return the error for a read below the safe point, and give up the hold, which can no longer help."""
        self.activity.end()
        return Aborted(SNAPSHOT_TOO_OLD_MESSAGE)

    def get(
        self, keyspace: Keyspace, key: bytes, prefetch: bytes | None, earlier: PagedWrites | None
    ) -> Coro[bytes | None]:
        """Return the value of `key`, or None. The same request fetches `prefetch` if that is in the same range."""
        self.require_open()
        range_key = keyspace.range_key(key)
        if earlier is not None:
            if found := earlier.find((range_key,)):
                return found[range_key]
        elif range_key in self.writes:
            value: bytes | None = self.writes[range_key]
            return value
        if range_key in self._prefetched:
            return self._prefetched.pop(range_key)
        if self.before_snapshot is not None:
            early = yield from self._run_before_snapshot(range_key if prefetch is None else None)
            if early is not None and self.accept_read_ts(early.read_ts):
                return self._record_values([range_key], early.values)
        router = self._router
        descriptor = router.range_cache.find(range_key) if self._leader_reads else None
        node = None if descriptor is None else router.range_cache.leaders.get(descriptor.group_id)
        if descriptor is not None and node is not None:  # The fast path: most gets need only this one Send.
            read_ts, keys = self.start_ts, [range_key]
            if (
                prefetch is not None
                and descriptor.start <= (prefetch_key := keyspace.range_key(prefetch)) < descriptor.end
            ):
                keys.append(prefetch_key)
            reply = yield Send(
                node,
                descriptor.group_id,
                descriptor.range_version,
                ReadRequest(tuple(keys), read_ts),
                RPC_TIMEOUT_SECONDS,
            )
            if type(reply) is ReadResponse and self.accept_read_ts(reply.read_ts):
                return self._record_values(keys, reply.values)
            if read_ts and type(reply) is BelowSafePoint:
                raise self.too_old()
            router.record_failure(descriptor, node, reply)
        reply = yield from self.query(range_key, partial(ReadRequest, (range_key,)), skip_fast_path=True)
        return self._record_values([range_key], reply.values)

    def _run_before_snapshot(self, key: bytes | None) -> Coro[ReadResponse | None]:
        hook, self.before_snapshot = self.before_snapshot, None
        return None if hook is None else (yield from hook(key))

    def _record_values(self, keys: list[bytes], values: tuple[bytes | None, ...]) -> bytes | None:
        """Add `keys` to the read set, keep the prefetched values, and return the first value."""
        for key, value in zip(keys[1:], values[1:], strict=True):
            self._prefetched[key] = value
        self.record_keys(keys)
        return values[0]

    def record_keys(self, keys: Iterable[bytes]) -> None:
        """Add keys to the read set."""
        if not self.read_only:
            reads = self.reads
            reads.update(dict.fromkeys(keys))
            if (count := len(reads)) > self.keys_max:
                reads = self.reads = dict(reads)  # A `ReadPosition` may refer to the old keys.
                self.key_spans = spill_reads(reads, self.keys_max // 2, self.key_spans, self._open_file)
                self.scanned_rows += count - len(reads)

    def get_many(
        self, keyspace: Keyspace, keys: Iterable[bytes], earlier: PagedWrites | None, tracked: bool = True
    ) -> Coro[list[bytes | None]]:
        """Return the values of `keys` in the same order. Ranges are read in parallel."""
        self.require_open()
        range_keys = [keyspace.range_key(key) for key in keys]
        value_by_key = self.find_writes(range_keys) if earlier is None else earlier.find(range_keys)
        stored = missing = sorted({key for key in range_keys if key not in value_by_key})
        is_direct = self._leader_reads and total_weight(missing) <= READ_KEYS_MAX
        routes = self._router.range_cache.route_keys(missing) if is_direct else []
        if len(routes) > 1:
            yield from self.ensure_start_ts()
            messages = [ReadRequest(tuple(missing[part]), self.start_ts) for _, _, part in routes]
            missing = self._record_replies(
                missing, routes, (yield send_to_leaders(routes, messages, RPC_TIMEOUT_SECONDS)), value_by_key
            )
        if missing:
            if not self.start_ts and not routes:
                batches = yield from self._router.batch_by_range(missing, bytes, key_weight, READ_KEYS_MAX)
                if len(batches) > 1:
                    yield from self.ensure_start_ts()
            read = partial(self._read, value_by_key)
            yield from for_keys(self._router, missing, bytes, key_weight, read, READ_KEYS_MAX)
        if tracked and stored:
            self.record_keys(stored)
        return [value_by_key[key] for key in range_keys]

    def _record_replies(
        self, keys: list[bytes], routes: list[KeyRoute], replies: tuple[Any, ...], values: dict[bytes, bytes | None]
    ) -> list[bytes]:
        """Store successful replies in `values`. Returns the keys to retry."""
        retry_keys: list[bytes] = []
        for (descriptor, node, key_slice), reply in zip(routes, replies, strict=True):
            route_keys = keys[key_slice]
            if type(reply) is ReadResponse and len(reply.values) == len(route_keys):
                values.update(zip(route_keys, reply.values, strict=True))
            else:
                self._router.record_failure(descriptor, node, reply)
                retry_keys += route_keys
        return retry_keys

    def record_span(self, first: bytes, last: bytes, row_count: int) -> None:
        """Add a span with `row_count` stored rows to the read set."""
        if not self.read_only:
            self.spans.append((first, last))
            self.scanned_rows += row_count
        # Coalesce only after the list has doubled, so that the amortized cost per page stays constant.
        if len(self.spans) > 64 + 2 * self._coalesced_count:
            self.spans = list(coalesce_spans(self.spans))
            self._coalesced_count = len(self.spans)

    def read_set(self) -> ReadSet:
        """Return the read set."""
        return ReadSet(self.start_ts, self.reads, self.spans, self.scanned_rows, self.key_spans)

    def read_position(self) -> ReadPosition:
        """Return the present state of the read set, for `restore_reads`."""
        return ReadPosition(self.reads, len(self.reads), self.spans, len(self.spans), self.key_spans, self.scanned_rows)

    def restore_reads(self, position: ReadPosition | None) -> None:
        """Forget the reads since `position`, or for None all. No result or write may depend on them."""
        position = position or ReadPosition({}, 0, [], 0, (), 0)
        self.reads = position.keys
        while len(self.reads) > position.key_count:
            self.reads.popitem()
        self.spans = position.spans[: position.span_count]
        self.key_spans = position.key_spans
        self.scanned_rows = position.scanned_rows
        self._prefetched = {}

    def forget_keys_since(self, position: ReadPosition, prefix: bytes) -> None:
        """Forget the keys under `prefix` that were read since `position`, because a span covers them."""
        for key in list(islice(self.reads, position.key_count, None)):
            if key.startswith(prefix):
                del self.reads[key]

    def keep_reads_under(self, prefix: bytes) -> None:
        """Forget all reads that lie outside `prefix`."""
        self.add_reads(self.take_reads().under((prefix,)))

    def has_scanned(self, prefix: bytes) -> bool:
        """Return whether a span of the read set starts under `prefix`."""
        return any(start.startswith(prefix) for start, _ in self.spans)

    def has_read_nothing_but(self, key: bytes) -> bool:
        """Return whether the read set holds nothing, apart from `key`."""
        return not (self.spans or self.key_spans) and self.reads.keys() <= {key}

    def take_reads(self) -> ReadSet:
        """Empty the read set, and return what it held."""
        reads = self.read_set()
        self.forget_reads()
        return reads

    def forget_reads(self) -> None:
        """Empty the read set."""
        self.reads = {}
        self.spans = []
        self.key_spans = ()
        self.scanned_rows = self._coalesced_count = 0

    def add_reads(self, reads: ReadSet) -> None:
        """Add keys and spans that are known to be unchanged at `start_ts` to the read set."""
        self.reads.update(reads.keys)
        self.spans += reads.spans
        self.key_spans += reads.key_spans
        self.scanned_rows += reads.rows

    def read_ahead(self, read: PagedRead) -> ReadAhead:
        """Return the means to fetch the pages of a read early."""
        return ReadAhead(self._router, self._selector, read)

    def scan(
        self, first: bytes, last: bytes, limit: int, reverse: bool, wrap: WrapScan | None, pages_max: int = 0
    ) -> Coro[ScanResponse | VersionedResponse]:
        """Return a range's page of a span, without adding it to the read set. A `limit` of 0 stands for none.

        If the scan may continue, up to `pages_max` further pages are fetched early, and by default PAGES_AHEAD_MAX.
        """
        ahead = self.scans.pop((first, last, reverse, wrap), None) if self.scans else None
        reply = None if ahead is None else (yield from ahead.take(last if reverse else first, limit))
        if reply is None:
            make_query = partial(_scan_query, wrap, min(limit, SCAN_ROWS_MAX), reverse, first, last)
            reply = yield from self.query(key_before(last) if reverse else first, make_query)
        assert isinstance(reply, ScanResponse | VersionedResponse), "the request was a scan"
        page = reply if type(reply) is ScanResponse else scan_of(reply)
        if page.resume_key is None or len(page.rows) == limit > 0:
            if ahead is not None:
                ahead.close()
            return reply
        if ahead is None:
            read = PagedRead(
                make_query=partial(_scan_query, wrap, 0, reverse),
                bound=first if reverse else last,
                read_ts=self.start_ts,
                pages_max=pages_max or read_ahead.PAGES_AHEAD_MAX,
                requests_max=read_ahead.REQUESTS_MAX,
                reverse=reverse,
                is_versioned=wrap is not None,
            )
            ahead = self.read_ahead(read)
        first, last = (first, page.resume_key) if reverse else (page.resume_key, last)
        scans = self.scans = self.scans or {}
        scans[first, last, reverse, wrap] = ahead
        if len(scans) > OPEN_SCANS_MAX:
            scans.pop(next(iter(scans))).close()
        yield from ahead.advance(reply, limit - len(page.rows) if limit else None)
        return reply

    def ensure_start_ts(self) -> Coro[None]:
        """Fetch `start_ts` from the oracle, unless a read has already assigned it."""
        if self.before_snapshot is not None:
            yield from self._run_before_snapshot(None)
        if not self.start_ts:
            self.activity.note()
            ts = yield from self._router.get_timestamps(1, self.timeout)
            if ts is None:
                raise Unavailable(NO_TIMESTAMP_MESSAGE)
            self.accept_read_ts(ts)

    def move_snapshot(self, start_ts: int) -> None:
        """Read at another timestamp from now on, or at a fresh one for 0. The read set must hold there."""
        if self.start_ts > self.former_ts:
            self.former_ts = self.start_ts
        self.start_ts = self.timestamp = start_ts
        self._prefetched = {}
        for ahead in (self.scans or {}).values():
            ahead.close()
        self.scans = None

    def accept_read_ts(self, read_ts: int) -> bool:
        """Return whether a read was served at `start_ts`. The first read's timestamp becomes `start_ts`."""
        if read_ts > self._router.latest_ts:
            self._router.observe_timestamp(read_ts)
        if not self.start_ts:
            self.start_ts = self.timestamp = read_ts
            self.priority = self.priority or read_ts
            if not self.activity.timestamp:
                self.activity.begin(read_ts)
            if (on_snapshot := self.on_snapshot) is not None:
                self.on_snapshot = None
                on_snapshot()
        return read_ts == self.start_ts

    def keep_value(self, range_key: bytes, value: bytes | None) -> None:
        """Keep what another request has read at `start_ts` for the next `get` of that key."""
        self._prefetched[range_key] = value
        self.reads[range_key] = None

    def _read(self, values: dict[bytes, bytes | None], keys: tuple[bytes, ...]) -> Coro[EpochNotMatch | None]:
        """Read keys that are believed to be in one range into `values`."""
        while keys:  # Keys remain if their values did not fit in the reply.
            reply = yield from self.query(keys[0], partial(ReadRequest, keys), len(keys) == 1)
            if reply is None:
                yield from self.ensure_start_ts()  # The parts will be read in parallel.
                return MOVED
            values.update(zip(keys, reply.values, strict=False))
            keys = keys[len(reply.values) :]
        return None

    def query(
        self,
        key: bytes,
        make_query: Callable[[int], Any],
        follow_range_change: bool = True,
        skip_fast_path: bool = False,
        optional: bool = False,
    ) -> Coro[Any]:
        """Send one query at `start_ts` and return its reply.

        For the transaction's first query, the serving node fetches a timestamp, which becomes `start_ts`. Unless
        `skip_fast_path` is set, a cached leader is tried first with a single Send. Returns None if
        `follow_range_change` is false and the keys may have been split across ranges, or if a node refuses an
        `optional` query.
        """
        self.activity.note()
        if self.before_snapshot is not None:
            yield from self._run_before_snapshot(None)
        router = self._router
        descriptor = router.range_cache.find(key) if self._leader_reads and not skip_fast_path else None
        node = None if descriptor is None else router.range_cache.leaders.get(descriptor.group_id)
        if descriptor is not None and node is not None:
            read_ts = self.start_ts
            reply = yield Send(
                node, descriptor.group_id, descriptor.range_version, make_query(read_ts), RPC_TIMEOUT_SECONDS
            )
            if type(reply) in READ_RESPONSES and self.accept_read_ts(reply.read_ts):
                return reply
            if read_ts and type(reply) is BelowSafePoint:
                raise self.too_old()
            router.record_failure(descriptor, node, reply)
            if not follow_range_change and type(reply) is EpochNotMatch:
                return None
        return (yield from self._routed_query(key, make_query, follow_range_change, optional))

    def _routed_query(
        self, key: bytes, make_query: Callable[[int], Any], follow_range_change: bool, optional: bool
    ) -> Coro[Any]:
        """Send a query through the router, until it is answered at the transaction's timestamp."""
        router = self._router
        deadline = router.now() + self.timeout
        while True:
            read_ts = self.start_ts
            result = yield from self._send_query(
                key, make_query(read_ts), deadline - router.now(), follow_range_change=follow_range_change
            )
            reply = result.reply
            if reply is MOVED or (optional and type(reply) is Refused):
                return None
            if type(reply) is BelowSafePoint:
                if read_ts:
                    raise self.too_old()
            elif type(reply) not in READ_RESPONSES:
                raise read_error(result)
            else:
                if self.accept_read_ts(reply.read_ts):
                    return reply


def _scan_query(
    wrap: WrapScan | None, limit: int, reverse: bool, first: bytes, last: bytes, read_ts: int
) -> ScanRequest | VersionedRead:
    scan = ScanRequest(first, last, read_ts, limit, 0, reverse)
    return scan if wrap is None else wrap(scan)
