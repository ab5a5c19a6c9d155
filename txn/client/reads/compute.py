"""The client's side of a computation: a program that runs over a span in several ranges at once.

The caller gets the results in key order. A result enters the read set only then, so the read set is that of a scan. A
range cannot see the transaction's buffered writes, so for the parts that have some, the caller gets rows instead.
"""

from collections import deque
from functools import partial
from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.protocol.config import COMPUTE_SLICES_MAX
from argosy.txn.protocol.replies import ComputeResponse
from argosy.txn.requests.compute import ComputeRequest

LANES_MAX: Final = 8  # ranges that compute at the same time
LANE_BYTES_MAX: Final = 1 << 20  # A later range pauses when this much of its results is waiting.
REPLY_OVERHEAD_BYTES: Final = 512


class _Lane:
    """The part of the span that one range held when it was claimed. `replies` cover its keys below `position`."""

    def __init__(self, position: bytes, end: bytes) -> None:
        self.position, self.end = position, end
        self.replies: deque[ComputeResponse] = deque()
        self.size = 0


class SpanComputation:
    """One run of a program over [start, end) in a transaction.

    1. The keys below `_position` have been returned. `_lanes` are adjacent, and the first contains `_position`.
    2. Requests are sent in rounds, one per lane, and only during `next`. An abandoned computation needs no cleanup.
    3. Each round adds a lane, so a caller that stops early has caused little work in vain.
    4. Once `is_pushed` is false, the caller gets rows. A node's refusal clears it, and so may the caller.
    5. The caller may replace `program` and `arguments`, and then gets results of either for a while.
    """

    def __init__(self, transaction: KvTransaction, start: bytes, end: bytes, program: bytes, arguments: bytes) -> None:
        self._transaction = transaction
        self.program, self.arguments = program, arguments
        self._position, self._end = transaction.range_bound(start), transaction.range_bound(end)
        self._lanes: list[_Lane] = []
        self._rounds = 0
        self.is_pushed = True

    @property
    def is_done(self) -> bool:
        """Whether the whole span has been returned."""
        return self._position >= self._end

    @property
    def position(self) -> bytes:
        """The key, without its key space, below which the span has been returned."""
        return self._position[1:]

    def next(self, limit: int | None, few: bool) -> Coro[ComputeResponse | list[Row]]:
        """Return the result or the rows of the next part of the span, which is read in slices of `limit` rows.

        With `few`, only one slice is read. Raises like `KvTransaction.scan_page`.
        """
        transaction, first, last = self._transaction, self._position, self._end
        transaction.state.require_open()
        if self.is_pushed and transaction.first_write(first, last) != first:
            if not self._lanes or not self._lanes[0].replies:
                yield from self._run_round(limit or 0, few)
            if self.is_pushed and (reply := self._take_reply()) is not None:
                return reply
        return (yield from self._read_rows(limit))

    def _read_rows(self, limit: int | None) -> Coro[list[Row]]:
        """Return a page of rows. While the program is in use, the page ends with the first lane's last write."""
        transaction, first, last = self._transaction, self._position, self._end
        if self.is_pushed:
            last = self._lanes[0].end if self._lanes else last
            last = (transaction.first_write(first, last, reverse=True) or first) + b"\x00"
        page = yield from transaction.scan_page(first[1:], last[1:], limit)
        self._position = last if page.resume_key is None else first[:1] + page.resume_key
        if self._lanes and self._position < self._lanes[0].end:
            self._lanes[0] = _Lane(self._position, self._lanes[0].end)
        else:
            del self._lanes[:1]
        return page.rows

    def _take_reply(self) -> ComputeResponse | None:
        """Return the next reply, unless there is none or the transaction has written to its part in the meantime."""
        lane = self._lanes[0]
        if not lane.replies or self._transaction.first_write(self._position, lane.replies[0].covered_end) is not None:
            return None
        reply = lane.replies.popleft()
        lane.size -= _size(reply)
        self._transaction.state.record_span(self._position, reply.covered_end, reply.row_count)
        self._position = reply.covered_end
        if self._position >= lane.end:
            del self._lanes[0]
        return reply

    def _run_round(self, limit: int, few: bool) -> Coro[None]:
        self._rounds += 1
        self._add_lanes(1 if few else min(self._rounds, LANES_MAX))
        lanes = [each for each in self._lanes if each.position < each.end and each.size < LANE_BYTES_MAX]
        if len(lanes) == 1:
            yield from self._request(lanes[0], limit, few)
        else:  # The first round had one lane, so the snapshot is fixed by now.
            yield from Gather(tuple([self._request(each, limit, few) for each in lanes]))

    def _add_lanes(self, count: int) -> None:
        """Claim further ranges, as far as their descriptors are cached. A stale one only costs parallelism."""
        lanes, range_cache = self._lanes, self._transaction.database.router.range_cache
        if len(lanes) == 1 and not lanes[0].replies:
            lanes.clear()  # The last request may have revealed a split.
        while len(lanes) < count and (position := lanes[-1].end if lanes else self._position) < self._end:
            descriptor = range_cache.find(position)
            if descriptor is None and lanes:
                return
            lanes.append(_Lane(position, self._end if descriptor is None else min(descriptor.end, self._end)))

    def _request(self, lane: _Lane, limit: int, few: bool) -> Coro[None]:
        """Compute from the lane's position, at most up to the transaction's next write."""
        first = lane.position
        last = self._transaction.first_write(first, lane.end) or lane.end
        if first == last:
            return
        slices = 1 if few or self._is_local(first) else COMPUTE_SLICES_MAX
        make_query = partial(ComputeRequest, first, last, self.program, self.arguments, limit, slices)
        reply = yield from self._transaction.state.query(first, make_query, optional=True)
        if reply is None or reply.result is None:
            self.is_pushed = False
        else:
            lane.replies.append(reply)
            lane.position, lane.size = reply.covered_end, lane.size + _size(reply)

    def _is_local(self, key: bytes) -> bool:
        """Return whether the key's leader is in this process, where replies are free and a parked request is not."""
        router = self._transaction.database.router
        descriptor = router.range_cache.find(key)
        return descriptor is not None and router.range_cache.leader(descriptor) == router.local_node


def _size(reply: ComputeResponse) -> int:
    return REPLY_OVERHEAD_BYTES + len(reply.result or b"")
