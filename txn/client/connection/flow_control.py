"""Client-side flow control: a window of requests in flight to each node, and a queue behind it.

An overloaded node rejects requests without executing them (`node/admission/requests.py`,
`node/replica/reply_budget.py`). The window then shrinks to what the node accepted, and the rejected requests wait here
until replies make room. Their callers notice only the delay, so overload causes neither timeouts nor a storm of
retries.
"""

from bisect import insort
from collections import deque
from collections.abc import Callable
from math import inf
from typing import Final

from argosy.node.base.config import LARGE_MESSAGE_BYTES
from argosy.node.base.coroutine import BUSY_SECONDS_MAX, CoroutineRunner
from argosy.node.protocol.messages import OVERLOADED
from argosy.node.raftstore.proxy import RequestRow

WINDOW_REQUESTS_MAX: Final = 1024  # requests in flight to one node
WINDOW_BYTES_MAX: Final = 8 << 20  # the total size of those requests; the last one may exceed it
# A request that has waited for this long goes back to its caller, which checks its deadline and its route.
QUEUE_TIMEOUT_SECONDS: Final = 3.0
# Once the oldest request has waited for this long, the newest is sent first. In a queue that never drains, first in,
# first out would serve only requests whose callers are about to give up.
LIFO_AFTER_SECONDS: Final = 0.5
GROW_SECONDS: Final = 0.05  # The window grows by a quarter, plus one, after this time without a rejection.
# A rejected request was transmitted in vain, so after a large one the window grows more slowly.
REJECTED_BYTES_PER_SECOND: Final = 1 << 20
BACKOFF_SECONDS_MAX: Final = 0.5  # the longest delay between attempts while a node accepts nothing
# An overloaded node gets this much more time for what it has accepted, because repeating that would add to its load.
OVERLOAD_GRACE_SECONDS: Final = 2.0

assert QUEUE_TIMEOUT_SECONDS < BUSY_SECONDS_MAX, "a request that leaves the queue must still have its whole timeout"

# A request and its submission time. Entries sort by age, because request ids increase.
QueuedRequest = tuple[RequestRow, float]


class _Window:
    """The send window and queue for one node."""

    def __init__(self, node: int, key: int) -> None:
        self.node = node
        self.key = key  # the node, or its complement for the window of large requests
        self.limit = WINDOW_REQUESTS_MAX
        self.count = 0  # requests in flight
        self.size = 0  # their bytes
        self.peak = 0  # `count` when the last request was sent
        self.queue: deque[QueuedRequest] = deque()
        self.grow_at = 0.0
        self.grow_seconds = GROW_SECONDS
        self.backoff = GROW_SECONDS

    def has_room(self) -> bool:
        return self.count < self.limit and self.size < WINDOW_BYTES_MAX

    def grow(self, now: float) -> None:
        if now < self.grow_at:
            return
        for _ in range(1 + min(int((now - self.grow_at) / self.grow_seconds), 32)):
            self.limit = min(WINDOW_REQUESTS_MAX, self.limit + self.limit // 4 + 1)
        self.grow_at = now + self.grow_seconds


class SendWindows:
    """The windows of one client. `send(node, row)` transmits a request.

    1. A request is either in flight or queued. It returns to the queue only after `OVERLOADED`, which guarantees that
       the node did nothing, so it is still executed at most once.
    2. The timeout of a request starts when it leaves the queue.
    3. Large requests have a window of their own, so that small ones do not queue behind them.
    """

    def __init__(
        self, coroutines: CoroutineRunner, send: Callable[[int, RequestRow], None], rng: Callable[[], float]
    ) -> None:
        self._coroutines = coroutines
        self._send = send
        self._rng = rng
        self._windows: dict[int, _Window] = {}
        self.in_flight: dict[int, tuple[_Window, RequestRow, float]] = {}
        self.backlogged: dict[int, _Window] = {}  # the windows whose queue is not empty, by key

    @property
    def wake_at(self) -> float:
        """The time at which `flush` is due even if no reply arrives."""
        earliest = inf
        for window in self.backlogged.values():
            earliest = min(earliest, window.grow_at, window.queue[0][1] + QUEUE_TIMEOUT_SECONDS)
        return earliest

    def has_in_flight(self, node: int) -> bool:
        """Return whether a request to this node is in flight."""
        window, large = self._windows.get(node), self._windows.get(~node)
        return (window is not None and window.count > 0) or (large is not None and large.count > 0)

    def submit(self, node: int, row: RequestRow) -> None:
        """Send a request, or queue it."""
        key = node if len(row[3]) < LARGE_MESSAGE_BYTES else ~node
        window = self._windows.get(key)
        if window is None:
            window = self._windows[key] = _Window(node, key)
        if window.count < window.limit and window.size < WINDOW_BYTES_MAX and not window.queue:
            # This is `has_room` and `_transmit`, written out because every request passes here.
            self.in_flight[row[0]] = window, row, self._coroutines.now
            window.peak = window.count = window.count + 1
            window.size += len(row[3])
            self._send(node, row)
        else:
            self._enqueue(window, row, self._coroutines.now)

    def finish(self, request_id: int) -> None:
        """Free the slot of a request that was answered or has timed out."""
        entry = self.in_flight.pop(request_id, None)
        if entry is not None:
            window, row, _ = entry
            window.count -= 1
            window.size -= len(row[3])
            window.backoff = GROW_SECONDS

    def requeue(self, request_id: int) -> bool:
        """Queue a request that its node has rejected, and shrink the window. Returns False if it is not in flight."""
        entry = self.in_flight.pop(request_id, None)
        if entry is None:
            return False
        window, row, submitted_at = entry
        window.count -= 1
        window.size -= len(row[3])
        window.limit = max(0, min(window.limit, window.peak) - 1)
        if not window.limit and not window.count:
            window.backoff = min(2 * window.backoff, BACKOFF_SECONDS_MAX)
        window.grow_seconds = max(GROW_SECONDS, min(1.0, len(row[3]) / REJECTED_BYTES_PER_SECOND))
        window.grow_at = self._coroutines.now + max(window.backoff, window.grow_seconds) * (0.5 + self._rng())
        self._coroutines.note_busy(window.node, OVERLOAD_GRACE_SECONDS)
        self._enqueue(window, row, submitted_at)
        return True

    def flush(self) -> None:
        """Send the queued requests that fit, and hand those that have waited for too long back to their callers."""
        coroutines, now = self._coroutines, self._coroutines.now
        unsent: list[int] = []
        for window in list(self.backlogged.values()):
            queue = window.queue
            window.grow(now)
            while queue and queue[0][1] + QUEUE_TIMEOUT_SECONDS <= now:
                unsent.append(queue.popleft()[0][0])
            while queue and window.has_room():
                row, submitted_at = queue.pop() if now - queue[0][1] > LIFO_AFTER_SECONDS else queue.popleft()
                if coroutines.is_abandoned(row[0]):
                    unsent.append(row[0])
                else:
                    coroutines.start_timeout(row[0], now)
                    self._transmit(window, row, submitted_at)
            if not queue:
                del self.backlogged[window.key]
        for request_id in unsent:
            coroutines.on_reply(request_id, OVERLOADED)

    def _enqueue(self, window: _Window, row: RequestRow, submitted_at: float) -> None:
        queue = window.queue
        if queue and row[0] < queue[-1][0][0]:
            insort(queue, (row, submitted_at))
        else:
            queue.append((row, submitted_at))
        self.backlogged[window.key] = window
        self._coroutines.start_timeout(row[0], submitted_at + QUEUE_TIMEOUT_SECONDS)

    def _transmit(self, window: _Window, row: RequestRow, submitted_at: float) -> None:
        self.in_flight[row[0]] = window, row, submitted_at
        window.peak = window.count = window.count + 1
        window.size += len(row[3])
        self._send(window.node, row)
