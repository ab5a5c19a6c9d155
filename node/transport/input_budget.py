"""The budget for the messages that clients have only partly sent. It does no I/O.

Admission control sees a request only when all of it has arrived. Without this budget, each connection could hold one
of the largest values meanwhile.

A message that does not fit waits, unless it comes in fragments. Such a message is skipped and answered with
`OVERLOADED`. A queue of them could outlast the timeouts of their clients, and would then hold only stale requests.
"""

from collections.abc import Callable
from typing import Final

from argosy.node.base.config import SEND_STALL_SECONDS

UNCOUNTED_BYTES_MAX: Final = 32 << 10
HEADERS_BYTES: Final = 64  # An incomplete message can shrink by this much when a fragment is decoded.
PROGRESS_BYTES: Final = 1 << 20


class InputBudget:
    """The size of each connection's incomplete message, in the order in which they began.

    1. Above the limit, only the first message fits. It therefore completes, and the others follow in order.
    2. The first message has stalled if it has not gained PROGRESS_BYTES for SEND_STALL_SECONDS.

    `is_busy` returns whether the node would reject a large request now.
    """

    def __init__(self, limit: int, is_busy: Callable[[], bool] = bool) -> None:
        self.is_busy = is_busy
        self.waiting: set[int] = set()
        self._limit, self.total = limit, 0
        self._sizes: dict[int, int] = {}
        self._progress_at = 0.0

    def _first(self) -> int:
        return next(iter(self._sizes), -1)

    def fits(self, conn_id: int) -> bool:
        """Return whether a connection's message may grow."""
        return self.total <= self._limit or conn_id not in self._sizes or conn_id == self._first()

    def update(self, conn_id: int, size: int, now: float) -> None:
        """Record the bytes that a connection holds. A further message takes the last place."""
        if not (size or self.total or self.waiting):
            return
        previous = self._sizes.get(conn_id, 0)
        if size <= UNCOUNTED_BYTES_MAX or size < previous - HEADERS_BYTES:
            self.remove(conn_id, now)
            previous = 0
        if size > UNCOUNTED_BYTES_MAX:
            self._sizes[conn_id] = size
            self.total += size - previous
            if conn_id == self._first() and (not previous or size // PROGRESS_BYTES > previous // PROGRESS_BYTES):
                self._progress_at = now

    def remove(self, conn_id: int, now: float) -> None:
        """Forget a connection's message."""
        if conn_id == self._first():
            self._progress_at = now
        self.total -= self._sizes.pop(conn_id, 0)
        self.waiting.discard(conn_id)

    def take_resumed(self) -> list[int]:
        """Return the waiting connections that may be read again."""
        resumed = [each for each in self.waiting if self.fits(each)]
        self.waiting.difference_update(resumed)
        return resumed

    def stalled(self, now: float) -> int | None:
        """Return the first connection, if it has stalled."""
        return self._first() if self._sizes and now - self._progress_at >= SEND_STALL_SECONDS else None
