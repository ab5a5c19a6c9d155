"""The budget for reply bytes that a node has not sent yet, per connection and in total.

A read is small and its reply may be several megabytes, so admission control cannot bound this memory. A read that does
not fit is answered with `OVERLOADED`, if possible before it is evaluated. Replies to writes are always sent.
"""

from typing import Final

from node.config import LINK_STUCK_SECONDS, REPLY_BYTES_HARD_MAX, REPLY_BYTES_PER_LINK_MAX, REPLY_BYTES_SOFT_MAX
from node.ports import Unsent

# Smaller replies are not counted until the transport reports them as unsent. Admission control bounds their number.
LARGE_REPLY_BYTES: Final = 4 << 10


class ReplyBudget:
    """The bytes that wait in the transport, plus the large replies of the present step.

    1. A connection that holds REPLY_BYTES_PER_LINK_MAX gets no more rows.
    2. Above REPLY_BYTES_SOFT_MAX in total, only connections that hold nothing get rows. Clients that read their replies
       are thus served, however many others do not.
    3. Above REPLY_BYTES_HARD_MAX in total, no read gets a large reply.
    """

    def __init__(self) -> None:
        self.total = 0
        self._unsent: dict[int, Unsent] = {}
        self._gathered: dict[int, int] = {}
        self._refused: set[int] = set()  # in this step; their further reads are not even evaluated

    def has_room(self, link: int) -> bool:
        """Return whether a read that came by this connection should be evaluated."""
        unsent = self._unsent.get(link)
        held = self._gathered.get(link, 0) + (0 if unsent is None else unsent.size)
        if held >= REPLY_BYTES_PER_LINK_MAX or link in self._refused:
            return False
        return not held or self.total < REPLY_BYTES_SOFT_MAX

    def take(self, link: int, size: int, refusable: bool) -> bool:
        """Count a large reply. Returns False, and counts nothing, if it is `refusable` and does not fit."""
        if refusable and (self.total >= REPLY_BYTES_HARD_MAX or not self.has_room(link)):
            self._refused.add(link)
            return False
        self._gathered[link] = self._gathered.get(link, 0) + size
        self.total += size
        return True

    def update(self, report: Unsent) -> None:
        """Record what the transport still holds for a connection."""
        before = self._unsent.pop(report.link, None)
        self.total += report.size - (0 if before is None else before.size)
        if report.size:
            self._unsent[report.link] = report

    def end_step(self, now: float) -> list[int]:
        """Hand this step's replies over to the transport. Returns the stalled connections, if memory is short."""
        self.total -= sum(self._gathered.values())
        self._gathered.clear()
        self._refused.clear()
        if self.total < REPLY_BYTES_SOFT_MAX:
            return []
        return [link for link, unsent in self._unsent.items() if now - unsent.moved >= LINK_STUCK_SECONDS]
