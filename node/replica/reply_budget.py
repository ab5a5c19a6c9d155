"""The budget for reply bytes that a node has not sent yet, per connection and in total.

A read is small and its reply may be several megabytes, so admission control cannot bound this memory. A read that does
not fit is answered with `OVERLOADED`, if possible before it is evaluated. Replies to writes are always sent.
"""

from typing import Final

from argosy.node.base.config import (
    REPLY_BYTES_HARD_MAX,
    REPLY_BYTES_PER_CONNECTION_MAX,
    REPLY_BYTES_SOFT_MAX,
    REPLY_SCALE_MIN,
    SEND_STALL_SECONDS,
)
from argosy.node.protocol.events import SendBacklog

# Smaller replies are not counted until the transport reports them as unsent. Admission control bounds their number.
LARGE_REPLY_BYTES: Final = 4 << 10


class ReplyBudget:
    """The bytes that wait in the transport, plus the large replies of the current step.

    1. A connection that holds REPLY_BYTES_PER_CONNECTION_MAX gets no more rows.
    2. Above REPLY_BYTES_SOFT_MAX in total, only connections that hold nothing get rows. Clients that read their replies
       are thus served, however many others do not.
    3. Above REPLY_BYTES_HARD_MAX in total, no read gets a large reply.

    A memory budget lowers the last two limits.
    """

    def __init__(self, memory_scale: float = 1.0) -> None:
        scale = max(memory_scale, REPLY_SCALE_MIN)
        self._soft_limit, self._hard_limit = int(scale * REPLY_BYTES_SOFT_MAX), int(scale * REPLY_BYTES_HARD_MAX)
        self.total = 0
        self._unsent: dict[int, SendBacklog] = {}
        self._step_bytes: dict[int, int] = {}
        # The connections that had a reply rejected in this step. Their further reads are not evaluated.
        self._rejected: set[int] = set()

    def has_capacity(self, conn_id: int) -> bool:
        """Return whether a read that came by this connection should be evaluated."""
        unsent = self._unsent.get(conn_id)
        buffered = self._step_bytes.get(conn_id, 0) + (0 if unsent is None else unsent.size)
        if buffered >= REPLY_BYTES_PER_CONNECTION_MAX or conn_id in self._rejected:
            return False
        return not buffered or self.total < self._soft_limit

    def try_reserve(self, conn_id: int, size: int, rejectable: bool) -> bool:
        """Count a large reply. Returns False, and counts nothing, if it is `rejectable` and does not fit."""
        if rejectable and (self.total >= self._hard_limit or not self.has_capacity(conn_id)):
            self._rejected.add(conn_id)
            return False
        self._step_bytes[conn_id] = self._step_bytes.get(conn_id, 0) + size
        self.total += size
        return True

    def update(self, report: SendBacklog) -> None:
        """Record what the transport still holds for a connection."""
        previous = self._unsent.pop(report.conn_id, None)
        self.total += report.size - (0 if previous is None else previous.size)
        if report.size:
            self._unsent[report.conn_id] = report

    def end_step(self, now: float) -> list[int]:
        """Hand this step's replies over to the transport. Returns the stalled connections, if memory is short."""
        self.total -= sum(self._step_bytes.values())
        self._step_bytes.clear()
        self._rejected.clear()
        if self.total < self._soft_limit:
            return []
        return [conn_id for conn_id, unsent in self._unsent.items() if now - unsent.last_sent_at >= SEND_STALL_SECONDS]
