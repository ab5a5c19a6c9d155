"""The timestamps that a request names, and a node's knowledge of those that the oracle has issued.

A range's leader trusts the timestamps of a request. After a read in the future, it would commit the writes of other
users in the future too, where no snapshot sees them. A node therefore checks the timestamps of client certificates.
"""

from collections.abc import Callable
from typing import Final

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.timestamp import LOGICAL_MAX
from argosy.ranges.routing.router import Router
from argosy.txn.watch.messages import PollWatches

# These fields can enter a timestamp cache or a version. The other timestamps of a request are only compared.
TIMESTAMP_FIELDS: Final = frozenset(("read_ts", "start_ts", "min_commit_ts", "commit_ts"))
WRAPPED_FIELDS: Final = frozenset(("query", "commit", "dependencies"))


class GetIssuedTimestamp(ServiceRequest, Message, frozen=True, tag=Tag.GET_ISSUED_TIMESTAMP):
    """A node's query for the newest timestamp that another node has seen. The reply is `IssuedTimestamp`."""


class IssuedTimestamp(Message, frozen=True, tag=Tag.ISSUED_TIMESTAMP):
    """A timestamp that is lower than every one that the oracle issues later."""

    timestamp: int


def highest_timestamp(request: object) -> int:
    """Return the highest timestamp at which a request reads or writes, or 0 if it names none."""
    if not isinstance(request, Message):  # It is of a later release, and will be refused.
        return 0
    if isinstance(request, PollWatches):
        return max((watch.target for _, watch in request.add), default=0)
    highest = 0
    for name in request.__struct_fields__:
        if name in TIMESTAMP_FIELDS:
            highest = max(highest, getattr(request, name))
        elif name in WRAPPED_FIELDS:
            highest = max(highest, highest_timestamp(getattr(request, name)))
    return highest


class IssuedTimestamps:
    """A tracker of the newest timestamp that the oracle is known to have issued.

    `heartbeat_ts` returns the read timestamp of the node's last heartbeat.
    """

    def __init__(self, router: Router, heartbeat_ts: Callable[[], int]) -> None:
        self._router = router
        self._heartbeat_ts = heartbeat_ts
        self._peer_ts = 0

    def covers(self, timestamp: int) -> bool:
        """Return whether every timestamp that the oracle issues from now on is known to be higher."""
        return timestamp <= self._newest() | LOGICAL_MAX

    def refresh(self, timeout: float) -> Coro[bool]:
        """Cover all timestamps that were issued before this call, and return whether the oracle has answered.

        If it has not, cover those that the other nodes have seen, so that reads and watches continue in an outage.
        """
        fresh_ts = yield from self._router.get_timestamps(1, timeout)
        if fresh_ts is None:
            yield from self._router.ask_nodes(GetIssuedTimestamp(), self._adopt, timeout)
            return False
        assert self.covers(fresh_ts), "the router must observe the timestamps that it fetches"
        return True

    def serve(self, _: Request) -> Coro[IssuedTimestamp]:
        """Answer `GetIssuedTimestamp`."""
        yield from ()
        return IssuedTimestamp(self._newest())

    def _newest(self) -> int:
        return max(self._router.latest_ts, self._router.last_fetched_ts, self._heartbeat_ts(), self._peer_ts)

    def _adopt(self, reply: object) -> bool:
        if isinstance(reply, IssuedTimestamp):
            self._peer_ts = max(self._peer_ts, reply.timestamp)
        return False  # Any other node may know a newer one.
