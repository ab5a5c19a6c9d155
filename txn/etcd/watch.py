"""An etcd watch: the batches of a `KvWatch` as events with revisions (rule G5)."""

from collections import deque
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.timestamp import LOGICAL_BITS, LOGICAL_MAX
from argosy.txn.client.retries.loop import BACKOFF_SECONDS_MAX
from argosy.txn.etcd.errors import EmptyWatchRange
from argosy.txn.etcd.execution import compacted_revision
from argosy.txn.etcd.model import DELETE, PUT, Event, KeyValue, WatchCreateRequest, WatchResponse
from argosy.txn.etcd.rows import read_timestamp, replaced_revision, revision_of, span_of, unpack
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.etcd.validation import KEY_OVERHEAD_BYTES, check_storable
from argosy.txn.etcd.view import View
from argosy.txn.protocol.errors import Aborted, HistoryCollected, Unavailable
from argosy.txn.watch.buffer import Batch, Change
from argosy.txn.watch.client import KvWatch

BUFFER_BYTES: Final = 4 << 20
RESPONSE_BYTES: Final = 1 << 20  # Only the first revision of a response may exceed this size.


class EtcdWatch:
    """The events of one span. Call `open`, then `next_response` from one task at a time, and `close` in any case.

    1. `_position` is the revision up to which all events have been returned.
    2. `_marks` holds the revisions, in ascending order, at which a response without events is due.
    3. A batch leaves the `KvWatch` only in the step that returns its events, so a cancelled call loses nothing.
    """

    def __init__(self, store: EtcdStore, request: WatchCreateRequest) -> None:
        key, range_end = request.key or b"\x00", request.range_end
        if range_end not in (b"", b"\x00") and key >= range_end:
            raise EmptyWatchRange()
        self._start, self._end = span_of(key, range_end)
        if self._end is not None and self._start >= self._end:
            check_storable(key)
        self._store, self._request = store, request
        self._watch: KvWatch | None = None
        self._is_closed = False
        self._position = self._compact_revision = 0
        self._marks: deque[int] = deque()

    def open(self) -> Coro[int]:
        """Start the watch, and return the current revision."""
        request, database = self._request, self._store.database
        if request.start_revision:
            transaction = database.begin()
            compacted = yield from compacted_revision(transaction)
            revision = revision_of(transaction.start_ts)
            if request.start_revision < max(compacted, 0):
                self._compact_revision = max(compacted, 1)
                return revision
            self._position = min(request.start_revision - 1, revision)
        else:
            revision = self._position = yield from self._store.revision()
        if not self._is_closed:
            after, previous, progress = self._position << LOGICAL_BITS, request.prev_kv, request.progress_notify
            self._watch = KvWatch(database, self._start, self._end, after, previous, progress, BUFFER_BYTES)
            yield from self._watch.open()
        return revision

    def request_progress(self, revision: int) -> Coro[None]:
        """Ask for a response without events after the events up to `revision`, which must have been reached.

        A revision below the start of the watch gets none (rule G9).
        """
        is_new = revision >= self._request.start_revision and (not self._marks or revision > self._marks[-1])
        if self._watch is not None and is_new:
            self._marks.append(revision)
            # A waiting call is woken only by a batch, so the watch must get beyond those that it has delivered.
            yield from self._watch.sync(None if revision <= self._position else revision << LOGICAL_BITS)

    def close(self) -> None:
        """End the watch, and wake its consumer. Closing it again does nothing."""
        self._is_closed = True
        if self._watch is not None:
            self._watch.close()

    def next_response(self, timeout: float | None = None) -> Coro[WatchResponse | None]:
        """Return the next response, or None after `timeout` or if the watch is closed. It waits out every outage."""
        watch, now = self._watch, self._store.database.router.now
        deadline = None if timeout is None else now() + timeout
        while watch is not None and not self._is_closed and not self._compact_revision:
            if self._is_mark_due(watch):
                self._position = max(self._position, self._marks.popleft())
                return WatchResponse(self._position, [])
            try:
                if watch.batches:
                    response = yield from self._take(watch)
                    if response is not None:
                        return response
                else:
                    yield from watch.fetch(None if deadline is None else max(0.0, deadline - now()))
                    if not watch.batches:
                        return None
            except HistoryCollected as error:
                self._compact_revision = revision_of(error.safe_point + LOGICAL_MAX) + 1
        if self._compact_revision and not self._is_closed:
            return WatchResponse(self._store.known_revision, [], self._compact_revision)
        return None

    def _is_mark_due(self, watch: KvWatch) -> bool:
        if not self._marks:
            return False
        mark = self._marks[0]
        return mark <= self._position or (bool(watch.batches) and revision_of(watch.batches[0].timestamp) > mark)

    def _take(self, watch: KvWatch) -> Coro[WatchResponse | None]:
        """Consume at least one batch. Returns None if the consumed batches produce no response."""
        batches = self._next_batches(watch)
        events: list[Event] = []
        for batch in batches:
            if revision_of(batch.timestamp) >= self._request.start_revision:
                events += yield from self._events(batch)
        if self._is_closed:
            return None
        for _ in batches:
            watch.batches.popleft()
        self._position = max(self._position, revision_of(batches[-1].timestamp))
        # Progress below the start would make a client that resumes from it get events that it did not ask for (G9).
        is_progress = self._request.progress_notify and self._position >= self._request.start_revision
        if events or (is_progress and not batches[-1].changes and not self._marks):
            return WatchResponse(self._position, events)
        return None

    def _next_batches(self, watch: KvWatch) -> list[Batch]:
        batches: list[Batch] = []
        size = 0
        for batch in watch.batches:
            size += sum([_change_size(change) for change in batch.changes])
            if batches and (size > RESPONSE_BYTES or (self._marks and revision_of(batch.timestamp) > self._marks[0])):
                break
            batches.append(batch)
        return batches

    def _events(self, batch: Batch) -> Coro[list[Event]]:
        events: list[Event] = []
        deleted: list[Event] = []
        for key, row, previous, _ in batch.changes:
            if (DELETE if row is None else PUT) in self._request.filters:
                continue
            if row is None:
                events.append(Event(DELETE, KeyValue(key, 0, revision_of(batch.timestamp))))
                if previous is not None:
                    deleted.append(events[-1])
            else:
                old = None if previous is None else unpack(key, previous, replaced_revision(row) << LOGICAL_BITS)
                events.append(Event(PUT, unpack(key, row, batch.timestamp), old))
        if deleted:
            yield from self._add_deleted_values(deleted, revision_of(batch.timestamp))
        return events

    def _add_deleted_values(self, events: list[Event], revision: int) -> Coro[None]:
        """Read the keys that a revision deleted. A tombstone has no envelope to tell their revisions."""
        view = View(self._store.database.read_at(read_timestamp(revision - 1)))
        while not self._is_closed:
            try:
                yield from view.read_all([event.kv.key for event in events])
            except Aborted:
                return  # etcd also leaves out a previous value that has been compacted.
            except Unavailable:
                yield Sleep(BACKOFF_SECONDS_MAX)
                continue
            for event in events:
                event.prev_kv = view.stored[event.kv.key]
            return


def _change_size(change: Change) -> int:
    return len(change.key) + len(change.value or b"") + len(change.previous or b"") + KEY_OVERHEAD_BYTES
