"""Follower reads on the client: try the nearest replica first, and fall back to the leader.

`Router.nearest_node` defines which node is nearest. `txn/requests/follower_read.py` defines what a follower may answer.
"""

from typing import Any

from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.messages import Busy, GroupNotFound, NotLeader
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.routing.router import REJECTIONS, RPC_TIMEOUT_SECONDS, Router, SendResult
from argosy.txn.protocol.replies import (
    READ_RESPONSES,
    BelowSafePoint,
)
lazy from argosy.txn.requests.compute import ComputeRequest
lazy from argosy.txn.requests.count import CountRequest
lazy from argosy.txn.requests.follower_read import (
    FollowerCompute,
    FollowerCount,
    FollowerQuery,
    FollowerScanSpans,
    FollowerVersionedRead,
)
lazy from argosy.txn.requests.spans import ScanSpans
lazy from argosy.txn.requests.versioned import ProbeScan, ReadLeases, VersionedRead

AVOID_SECONDS = 2.0  # how long a range's reads go to its leader after a follower failed to answer
AVOID_SICK_SECONDS = 10.0  # how long a node that has called itself sick gets no reads

ANSWERS = (*READ_RESPONSES, BelowSafePoint)
# These failures would probably recur on the next read.
UNAVAILABLE_REPLIES = (type(None), NotLeader, GroupNotFound, Busy)


class ReplicaSelector:
    """A substitute for `Router.call` that sends queries to the nearest replica.

    Queries are read-only, so an unanswered one can safely be repeated on the leader. `_avoided_until` maps a group id
    to the time until which only its leader is asked.
    """

    def __init__(self, router: Router, stale_read: bool) -> None:
        self._router = router
        self._stale_read = stale_read
        self._avoided_until: dict[int, float] = {}

    def call(self, key: bytes, message: Any, timeout: float, *, follow_range_change: bool = True) -> Coro[SendResult]:
        """Send a query like `Router.call`, but try the nearest replica first."""
        router = self._router
        descriptor = router.range_cache.find(key)
        node = 0 if descriptor is None or type(message) is ReadLeases else self._choose(descriptor)
        if descriptor is not None and node:
            started_at, request = router.now(), self._wrap(message)
            reply = yield Send(
                node, descriptor.group_id, descriptor.range_version, request, min(RPC_TIMEOUT_SECONDS, timeout)
            )
            if isinstance(reply, ANSWERS):
                return SendResult(reply, 0, descriptor.range_version)
            if type(reply) in REJECTIONS:
                raise reply.error()
            if type(reply) is NotLeader and reply.is_sick:
                router.sick_until[node] = router.now() + AVOID_SICK_SECONDS
            elif isinstance(reply, UNAVAILABLE_REPLIES):
                self._avoided_until[descriptor.group_id] = router.now() + AVOID_SECONDS
            elif type(reply) is EpochNotMatch:
                router.range_cache.update(reply.descriptors)
            timeout -= router.now() - started_at
        return (yield from router.call(key, message, timeout, follow_range_change=follow_range_change))

    def route(self, descriptor: RangeDescriptor, message: Any) -> tuple[int, Any]:
        """Return the node of the nearest follower, or 0 for the leader, and the query in the form that it accepts."""
        node = self._choose(descriptor)
        return node, self._wrap(message) if node else message

    def _wrap(self, message: Any) -> FollowerQuery:
        """Return the form of a query that a follower accepts."""
        if type(message) is ProbeScan and not message.is_versioned:
            message = message.query
        if isinstance(message, VersionedRead):  # For `ScanHeads`, a follower sends whole values and no sizes.
            return FollowerVersionedRead(message.query, self._stale_read)
        if type(message) is CountRequest:
            return FollowerCount(message, self._stale_read)
        if type(message) is ComputeRequest:
            return FollowerCompute(message, self._stale_read)
        if type(message) is ScanSpans:
            return FollowerScanSpans(message, self._stale_read)
        return FollowerQuery(message, self._stale_read)

    def _choose(self, descriptor: RangeDescriptor) -> int:
        """Return the nearest node with a follower of the range, or 0 to go straight to the leader."""
        router, group_id = self._router, descriptor.group_id
        now = router.now()
        if self._avoided_until.get(group_id, 0.0) > now:
            return 0
        node = router.nearest_node(
            [each.node for each in descriptor.replicas if router.sick_until.get(each.node, now) <= now]
        )
        return 0 if node == router.range_cache.leaders.get(group_id) else node
