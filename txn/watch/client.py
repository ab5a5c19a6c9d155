"""A watch as coroutines, which the sync API, the async API and the coordination recipes all run."""

from collections import deque
from math import inf
from typing import Any, Final

from argosy.node.base.codec import UINT_MAX
from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.node.protocol.denials import Denied
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.retries.loop import backoff_seconds
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.protocol.errors import BadInput, HistoryCollected, PermissionDenied
from argosy.txn.watch.buffer import Batch, ChangeBuffer, Reply
from argosy.txn.watch.hub import SharedRequest, Watcher, hub_of
from argosy.txn.watch.limits import BATCH_BYTES_MAX, BUFFER_BYTES_MAX
from argosy.txn.watch.messages import ChangesRequest

# A change in one range makes the watch read all others. Over many ranges, rounds of reads are therefore spaced out.
ROUND_SECONDS_PER_RANGE: Final = 0.0001
UNPACED_RANGES_MAX: Final = 16
FAILURE_MEMORY_SECONDS: Final = 5.0  # After this long without a failed request, the backoff starts from zero.


class KvWatch(Watcher):
    """The changes of [start, end) above the timestamp `after`, or from now on if that is None (rules W1 and W3).

    Call `open`, then `next_batch` any number of times, and `close` in any case. The watch retries through every outage.
    With `previous`, changes carry the value that they replaced. With `progress`, an idle watch delivers empty batches.
    A consumer of several watches gives them one `signal`, and calls `poll`. The constructor raises BadInput.
    """

    def __init__(
        self,
        database: KvDatabase,
        start: bytes,
        end: bytes | None,
        after: int | None,
        previous: bool = False,
        progress: bool = False,
        buffer_bytes: int = BUFFER_BYTES_MAX,
        signal: Signal | None = None,
    ) -> None:
        super().__init__()
        self._start, self._end = database.keyspace.range_bound(start), database.keyspace.range_bound(end)
        if self._start >= self._end:
            raise BadInput("the span of a watch is empty; its start must be below its end")
        if after is not None and not 0 <= after <= UINT_MAX:
            raise BadInput(f"`after` must be the timestamp of a batch, transaction or snapshot, not {after}")
        self.after = after  # `open` replaces None with the current timestamp.
        self.closed = False
        self.buffer = ChangeBuffer(self._start, self._end, after or 0, buffer_bytes)
        self.batches: deque[Batch] = deque()  # `fetch` adds to these, and any thread may pop them.
        self._router, self._timeout, self._hub = database.router, database.timeout, hub_of(database)
        self._database = database
        self._previous, self._progress, self._buffer_bytes = previous, progress, buffer_bytes
        self._requests: dict[bytes, SharedRequest] = {}  # by the start of their span
        self._target = 0  # the highest timestamp for which progress was requested
        self._awaited = 0  # the timestamp at which the consumer wants the signal, or 0
        self._marks: list[int] = []  # the timestamps for which the consumer expects a batch
        self._safe_point = 0  # set if the watch has fallen below it
        self._error: Exception | None = None
        self._failures, self._failed_at = 0, -inf
        self._signal = signal or Signal()

    # -- Interface for the consumer ----------------------------------------------------------------------------------

    def open(self) -> Coro[None]:
        """Start the watch. Raises BadInput if `after` is in the future or Unavailable.

        This does not wait if the connection has already seen a timestamp as high as `after`.
        """
        if self.after is None:
            after = yield from fresh_timestamp(self._router, self._timeout)
            self._start_at(after)
        else:
            yield from self._require_past(self.after)
        if not self.closed:
            yield from self._hub.add(self)

    def next_batch(self, timeout: float | None) -> Coro[Batch | None]:
        """Return the next batch, or None after `timeout` or if the watch is closed. Raises HistoryCollected."""
        yield from self.fetch(timeout)
        return self.batches.popleft() if self.batches else None

    def fetch(self, timeout: float | None) -> Coro[None]:
        """Wait until `batches` is not empty, the watch is closed, or `timeout` has passed. Raises HistoryCollected."""
        deadline, timed_out = inf if timeout is None else self._router.now() + timeout, False
        while not self.closed and not self.poll() and not timed_out:
            self._signal.clear()
            timed_out = not (yield from Wait(self._signal, deadline - self._router.now()))

    def poll(self) -> bool:
        """Fill `batches` without waiting, and return whether it has any. Raises HistoryCollected."""
        buffer = self.buffer
        if self.batches:
            return True
        if buffer.ready:
            if buffer.is_full:
                self._hub.schedule(self)
            self.batches.extend(buffer.take())
            return True
        if self._safe_point:
            raise HistoryCollected(self._safe_point)
        if self._error is not None:
            raise self._error
        return False

    def sync(self, timestamp: int | None = None) -> Coro[int]:
        """Request a batch at or above `timestamp`, which defaults to a fresh one, and return that timestamp.

        The batch is empty if there is no such change. Raises BadInput for a future timestamp, or Unavailable.
        """
        if timestamp is None:
            timestamp = yield from fresh_timestamp(self._router, self._timeout)
        else:
            yield from self._require_past(timestamp)
        self.request_batch(timestamp)
        return timestamp

    def request_batch(self, timestamp: int) -> None:
        """Request a batch at or above a timestamp that is known to be in the past."""
        self._marks.append(timestamp)
        self._advance_to(timestamp)
        self.deliver()

    def advance_to(self, timestamp: int) -> None:
        """Have the signal set when `buffer.resolved` reaches a past timestamp, unless an earlier one is awaited."""
        if not self._awaited or timestamp < self._awaited:
            self._awaited = timestamp
            self._advance_to(timestamp)

    def close(self) -> None:
        """End the watch, discard what it has buffered, and wake its consumers. Closing it again does nothing."""
        if not self.closed:
            self.closed = True
            self._stop()
            self.buffer = ChangeBuffer(self._start, self._end, self.buffer.resolved, 0)
            self.batches.clear()
            self._signal.set()

    def _start_at(self, after: int) -> None:
        if self.after is None:  # Of several concurrent calls of `open`, the first decides.
            self.after, self.buffer = after, ChangeBuffer(self._start, self._end, after, self._buffer_bytes)

    def _require_past(self, timestamp: int) -> Coro[None]:
        if timestamp > self._router.latest_ts:
            latest_ts = yield from fresh_timestamp(self._router, self._timeout)
            if timestamp > latest_ts:
                raise BadInput(
                    f"watch timestamp {timestamp} is in the future (latest timestamp: {latest_ts}); "
                    "pass a timestamp that this database has returned"
                )

    def _stop(self) -> None:
        for request in self._requests.values():
            self._hub.cancel(self, request)
        self._requests.clear()
        self._hub.remove(self)

    def _advance_to(self, timestamp: int) -> None:
        self._target = max(self._target, timestamp)
        self._hub.schedule(self)

    # -- Interface for the hub ---------------------------------------------------------------------------------------

    def plan(self) -> None:
        """Make sure that each range of the span has a request that will bring the watch forward."""
        if self.buffer.is_full:
            return
        key, ranges = self._start, 0
        while key < self._end:
            ranges += 1
            request = self._requests.get(key)
            if request is not None:
                if not self._is_outdated(request.message):
                    key = request.message.end
                    continue
                self._hub.cancel(self, self._requests.pop(key))
            descriptor, is_usable = self._hub.route(self, key)
            if descriptor is None:
                break
            end = min(descriptor.end, self._end)
            if is_usable:
                self._request(descriptor, key, end)
            key = end
        if ranges > UNPACED_RANGES_MAX:
            self.plan_at = self._router.now() + ranges * ROUND_SECONDS_PER_RANGE

    def _is_outdated(self, message: ChangesRequest) -> bool:
        """Return whether a request may wait for a change although the watch needs an answer now.

        A request with a target is answered as soon as possible. Replacing it whenever the target rises would discard
        the replies of a slow range forever.
        """
        if not message.target and max(self._target, self.buffer.newest) > message.after:
            return True
        return self.buffer.frontier.lowest(message.start, message.end)[1] < message.after

    def _request(self, descriptor: RangeDescriptor, start: bytes, end: bytes) -> None:
        buffer = self.buffer
        first, after = buffer.frontier.lowest(start, end)
        if buffer.ceiling and after >= buffer.ceiling:
            return
        target = max(self._target, buffer.newest)
        if first > start:  # The keys before `first` get their turn only after this request has been answered.
            target = max(target, after + 1)
        message = ChangesRequest(
            descriptor.group_id,
            descriptor.range_version,
            start,
            end,
            first,
            after,
            target if target > after else 0,
            buffer.ceiling,
            self._previous,
        )
        self._requests[start] = self._hub.send(self, descriptor, message)

    def on_reply(self, request: SharedRequest, reply: Any) -> None:
        """Buffer a reply's changes, note that the history is gone, or back off after a failure."""
        del self._requests[request.message.start]
        if type(reply) is Reply:
            self.buffer.accept(reply)
        elif type(reply) is Denied:
            self._error = reply.error()
        elif reply is not None:
            self._safe_point = reply.safe_point
        else:
            now = self._router.now()
            if now - self._failed_at > FAILURE_MEMORY_SECONDS:
                self._failures = 0
            elif now > self._failed_at:  # The failures of one step count once.
                self._failures += 1
                self.plan_at = now + backoff_seconds(self._failures - 1, self._router.rng)
            self._failed_at = now

    def deliver(self) -> None:
        """Make complete batches and due progress marks available, and wake the consumers."""
        buffer = self.buffer
        buffer.release()
        if self._marks and min(self._marks) <= buffer.resolved:
            buffer.mark_progress(max([each for each in self._marks if each <= buffer.resolved]))
            self._marks = [each for each in self._marks if each > buffer.resolved]
        if buffer.oversized_ts:
            message = (
                f"a transaction changed more of the watched keys at timestamp {buffer.oversized_ts} than one batch can "
                f"hold ({BATCH_BYTES_MAX >> 20} MiB); read the current data and continue from there"
            )
            self._error = HistoryCollected(buffer.oversized_ts, message)
        has_failed = self._safe_point > 0 or self._error is not None
        if has_failed:
            self._stop()
        if 0 < self._awaited <= buffer.resolved:
            self._awaited = 0
            self._signal.set()
        if buffer.ready or has_failed:
            self._signal.set()

    def on_denied(self, error: PermissionDenied) -> None:
        """Raise `error` in the consumer after the batches that are ready."""
        self._error = error
        self.deliver()

    def fail(self, error: Exception) -> None:
        """Raise `error` in the consumer. The buffer may be incomplete, so it is discarded."""
        self._error = error
        self._stop()
        self._marks = []
        self.buffer = ChangeBuffer(self._start, self._end, self.buffer.resolved, 0)
        self._signal.set()

    def on_fresh_timestamp(self, timestamp: int) -> None:
        """Advance to `timestamp`, with a progress mark if the consumer wants them."""
        if self._progress and not self._marks:
            self._marks.append(timestamp)
        self._advance_to(timestamp)
