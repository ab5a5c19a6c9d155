"""Trackers: what a range's leader remembers of each watched span, so that it need not scan for changes (rule W4)."""

from bisect import insort
from collections.abc import Callable
from dataclasses import dataclass
from itertools import islice
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.raftstore.store import Store
from argosy.ranges.base.config import SKIMMED_BYTES_PER_KEY
from argosy.ranges.base.keys import VERSION_KIND, decode_key, encode_key, key_weight, version_commit_ts
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.large_txns import NEVER
from argosy.ranges.state.mvcc import decode_intent
from argosy.ranges.state.observer import WriteObserver
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.watch.limits import WatchCounters, WatchLimits, change_size
from argosy.txn.watch.messages import ChangeRow
from argosy.txn.watch.span_index import SpanIndex

INTENT_AGE_SECONDS: Final = 0.1  # The leader resolves a tracked intent that has stood for this long (rule W6).
RESOLVING_TXNS_MAX: Final = 64  # transactions per range whose intents are being resolved at one time
RESOLVE_ROUND_KEYS: Final = 32  # intents of one transaction that are resolved before the others get a turn


class Waiter:
    """A request that waits for a tracker."""

    def wake(self) -> None:
        """Have the request evaluated again. This is called in the middle of an apply, and must only take note."""
        raise NotImplementedError


@dataclass(slots=True)
class LargeIntents:
    """The number of intents that a large transaction has in a span, and one of its intents."""

    sample: Intent
    count: int = 0


class Tracker:
    """The intents and recent versions of one span.

    1. Recording starts when the tracker is created. The scan for what existed before continues at `scan_key`.
    2. Once `scan_key` is None, `intents` is complete, and `versions` holds every version above `base`.
    3. `newest` is then at least the timestamp of every version, and at least `base`.
    4. The intents of large transactions are only counted, in `large`. That covers the keys below `scan_key`.
    """

    def __init__(self, start: bytes, end: bytes, limits: WatchLimits, counters: WatchCounters) -> None:
        self.start, self.end = start, end
        self.is_single_key = end == start + b"\x00"
        self.scan_key: bytes | None = start
        self.base = 0
        self.newest = 0
        self.versions: list[ChangeRow] = []  # ascending, and without previous values
        self.intents: dict[bytes, int] = {}  # the provisional timestamp by key
        self.large: dict[bytes, LargeIntents] = {}  # by transaction id
        self.cached_ts = 0  # The span's entry in the timestamp cache is at least this.
        self.used_at = 0.0
        self.waiters: dict[Waiter, None] = {}
        self._version_bytes = 0
        self._limits, self._counters = limits, counters

    def add_version(self, row: ChangeRow, size: int) -> None:
        """Record a version, and wake the waiters. Beyond a memory limit, the older half of the versions is evicted."""
        if row[0] > self.newest:
            self.newest = row[0]
            self.versions.append(row)
        else:
            insort(self.versions, row)
        self._version_bytes += size
        self._counters.tracker_bytes += size
        if self._version_bytes > self._limits.tracker_bytes or self._counters.tracker_bytes > self._limits.node_bytes:
            self.evict((len(self.versions) + 1) // 2)
        if self.waiters:
            self.wake()

    def evict(self, count: int) -> None:
        """Forget the oldest `count` versions. Requests that need them scan the rows."""
        if count:
            self.base = max(self.base, self.versions[count - 1][0])
            size = sum([change_size(row[1], row[2]) for row in self.versions[:count]])
            del self.versions[:count]
            self._version_bytes -= size
            self._counters.tracker_bytes -= size

    def add_intent(self, key: bytes, commit_ts: int) -> None:
        """Record an intent, which holds the resolved timestamp below `commit_ts`."""
        if key not in self.intents:
            self._counters.tracker_bytes += change_size(key, None)
        self.intents[key] = commit_ts

    def remove_intent(self, key: bytes) -> None:
        """Forget an intent, and wake the waiters."""
        if self.intents.pop(key, None) is not None:
            self._counters.tracker_bytes -= change_size(key, None)
            self.wake()

    def count_large_intent(self, sample: Intent) -> None:
        """Count an intent of a large transaction, which holds the resolved timestamp below its commit."""
        if sample.txn_id not in self.large:
            self.large[sample.txn_id] = LargeIntents(sample)
        self.large[sample.txn_id].count += 1

    def remove_large_intent(self, txn_id: bytes) -> None:
        """Subtract an intent, and wake the waiters if it was the transaction's last."""
        self.large[txn_id].count -= 1
        if not self.large[txn_id].count:
            del self.large[txn_id]
            self.wake()

    def has_scanned(self, key: bytes) -> bool:
        """Return whether the scan for existing intents has passed a key."""
        return self.scan_key is None or key < self.scan_key

    def wake(self) -> None:
        """Wake and forget all waiters."""
        waiters, self.waiters = self.waiters, {}
        for waiter in waiters:
            waiter.wake()

    def close(self) -> None:
        """Give up the tracker's memory, and wake its waiters."""
        self.evict(len(self.versions))
        for key in list(self.intents):
            self.remove_intent(key)
        self.wake()


class RangeTrackers(WriteObserver):
    """The trackers of one range, for one term of its leader and one range version.

    The range feeds them as it applies writes, and detaches them when its leadership or its range version changes.
    """

    def __init__(
        self,
        machine: RangeStateMachine,
        store: Store,
        resolve_intent: Callable[[Intent], Coro[None]],
        limits: WatchLimits,
        counters: WatchCounters,
    ) -> None:
        self.machine = machine
        self.by_span: dict[tuple[bytes, bytes], Tracker] = {}
        self.blocked: dict[Tracker, None] = {}  # trackers with a request that waits for an in-flight write
        self._index: SpanIndex[Tracker] = SpanIndex()
        # For each transaction with tracked intents, the time at which the first was seen, and their keys.
        self._open_txns: dict[bytes, tuple[float, dict[bytes, None]]] = {}
        self._resolving: set[bytes] = set()
        self._pushing: set[bytes] = set()  # the large transactions for which `_push` is running
        self._resolver_is_running = False
        self._store, self._resolve_intent = store, resolve_intent
        self._limits, self._counters = limits, counters

    def find_or_add(self, start: bytes, end: bytes) -> Tracker | None:
        """Return a tracker that covers the span, or None if there is none and the node is at a limit.

        Spans that overlap too many others share a tracker of the whole range, which bounds the work of each write.
        """
        tracker, counters, limits = self.by_span.get((start, end)), self._counters, self._limits
        if tracker is None:
            if counters.trackers >= limits.node_trackers or counters.tracker_bytes > limits.node_bytes:
                return None
            tracker, whole_range = Tracker(start, end, limits, counters), (self.machine.start, self.machine.end)
            if not self._index.add(start, end, tracker, None if (start, end) == whole_range else limits.overlap):
                return self.find_or_add(self.machine.start, self.machine.end)
            self.by_span[start, end] = tracker
            counters.trackers += 1
        tracker.used_at = self._store.now
        return tracker

    def drop(self, tracker: Tracker) -> None:
        """Remove a tracker."""
        del self.by_span[tracker.start, tracker.end]
        self._index.remove(tracker.start, tracker.end)
        self.blocked.pop(tracker, None)
        self._counters.trackers -= 1
        tracker.close()

    def scan_page(self, tracker: Tracker, first: bytes, after: int) -> int:
        """Continue a tracker's scan for existing intents and for the newest version. Returns the keys visited.

        A range without a change above `after`, where the watch stands, needs no scan.
        """
        mvcc, visited = self.machine.mvcc, 0
        tracker.scan_key = None
        if not tracker.is_single_key and mvcc.statistics.is_unchanged_since(after):
            tracker.base = max(tracker.base, mvcc.statistics.summary().newest_write)
            first = tracker.end
        for prefix, suffix, first_row in mvcc.scan_keys(encode_key(first), encode_key(tracker.end)):
            if visited >= self._limits.page_keys:
                tracker.scan_key = decode_key(prefix)
                break
            visited += key_weight(prefix) + len(first_row) // SKIMMED_BYTES_PER_KEY
            if suffix[0] == VERSION_KIND:
                latest_ts = version_commit_ts(suffix)
            else:
                row, latest_ts = mvcc.intent_and_latest(prefix)
                if row is not None and (intent := decode_intent(decode_key(prefix), row)).is_large:
                    self._count_large_intent(tracker, intent)
                elif row is not None:
                    tracker.add_intent(intent.key, intent.commit_ts)
                    self._note_open_txn(intent.key, intent.txn_id)
            if latest_ts > tracker.base:
                tracker.base = latest_ts
        tracker.newest = max(tracker.newest, tracker.base)
        return visited

    # -- The range's writes ------------------------------------------------------------------------------------------

    def on_version(self, prefix: bytes, commit_ts: int, txn_id: bytes, value: bytes | None) -> None:
        """Add a version to the trackers that contain its key. They share one row."""
        key = decode_key(prefix)
        trackers = self._index.containing(key)
        if trackers:
            row: ChangeRow = (commit_ts, key, value, None, txn_id)
            size = change_size(key, value)
            for tracker in trackers:
                tracker.add_version(row, size)

    def on_intent(self, key: bytes, commit_ts: int, txn_id: bytes) -> None:
        """Add an intent to the trackers that contain its key."""
        trackers = self._index.containing(key)
        for tracker in trackers:
            tracker.add_intent(key, commit_ts)
        if trackers:
            self._note_open_txn(key, txn_id)

    def on_large_intent(self, key: bytes, sample: Intent) -> None:
        """Count an intent in the trackers that contain its key, unless their scan will find it."""
        for tracker in self._index.containing(key):
            if tracker.has_scanned(key):
                self._count_large_intent(tracker, sample)

    def on_intent_removed(self, key: bytes, txn_id: bytes) -> None:
        """Remove an intent from the trackers."""
        for tracker in self._index.containing(key):
            if txn_id in tracker.large and tracker.has_scanned(key):
                tracker.remove_large_intent(txn_id)
            tracker.remove_intent(key)
        txn = self._open_txns.get(txn_id)
        if txn is not None:
            txn[1].pop(key, None)
            if not txn[1]:
                del self._open_txns[txn_id]

    def on_applied(self) -> None:
        """Wake the requests that wait for an in-flight write, which may have ended without writing anything."""
        if self.blocked:
            blocked, self.blocked = self.blocked, {}
            for tracker in blocked:
                tracker.wake()

    def on_detached(self) -> None:
        """Drop all trackers. Their requests are evaluated again, and so get a routing error."""
        for tracker in list(self.by_span.values()):
            self.drop(tracker)
        self._open_txns.clear()

    # -- Large transactions ------------------------------------------------------------------------------------------

    def _count_large_intent(self, tracker: Tracker, sample: Intent) -> None:
        tracker.count_large_intent(sample)
        if sample.txn_id not in self._pushing:
            self._pushing.add(sample.txn_id)
            self._store.start_task(self._push(sample))

    def _push(self, sample: Intent) -> Coro[None]:
        """Keep pushing a large transaction, so that watches advance, and remove its intents if it aborts (rule W8)."""
        while True:
            yield Sleep(INTENT_AGE_SECONDS)
            trackers = [each for each in self.by_span.values() if sample.txn_id in each.large]
            if not trackers:
                break
            yield from self.machine.push_txn(sample, 0)
            for tracker in trackers:
                tracker.wake()
            if (self.machine.mvcc.commit_bounds or {}).get(sample.txn_id) == (NEVER, False):
                # A prewrite can arrive after the primary's leader has resolved the aborted transaction's intents.
                span = min([each.start for each in trackers]), max([each.end for each in trackers])
                yield from self.machine.large_txn_agent.sweep(sample.txn_id, sample.start_ts, 0, (span,))
        self._pushing.discard(sample.txn_id)

    # -- Abandoned intents -------------------------------------------------------------------------------------------

    def _note_open_txn(self, key: bytes, txn_id: bytes) -> None:
        if txn_id not in self._open_txns:
            self._open_txns[txn_id] = self._store.now, {}
        self._open_txns[txn_id][1][key] = None
        if not self._resolver_is_running:
            self._resolver_is_running = True
            self._store.start_task(self._resolve_old_intents())

    def _resolve_old_intents(self) -> Coro[None]:
        """Resolve intents that their owners have left, or a commit whose coordinator died would never be reported."""
        while self._open_txns:
            yield Sleep(INTENT_AGE_SECONDS)
            seen_before = self._store.now - INTENT_AGE_SECONDS
            for txn_id, (seen_at, keys) in list(self._open_txns.items()):
                if seen_at > seen_before or len(self._resolving) >= RESOLVING_TXNS_MAX:
                    break
                if txn_id not in self._resolving:
                    self._resolving.add(txn_id)
                    yield Spawn(self._resolve_txn(txn_id, list(islice(keys, RESOLVE_ROUND_KEYS))))
        self._resolver_is_running = False

    def _resolve_txn(self, txn_id: bytes, keys: list[bytes]) -> Coro[None]:
        for key in keys:
            intent = self.machine.mvcc.get_intent(key) if txn_id in self._open_txns else None
            if intent is not None and intent.txn_id == txn_id:
                yield from self._resolve_intent(intent)
        self._resolving.discard(txn_id)
