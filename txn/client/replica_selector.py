"""Asking the nearest replica first, and the leader where that one does not answer.

Owns the choice, and the memory of where it was in vain. Its `call` stands in for the router's. Does not own what
"near" means (Router.near: txn/client/client.py, argosy/runtime/embedded.py) nor what a replica may answer (txn/requests/follower_read.py).
Read next: txn/requests/follower_read.py.
"""

from typing import Any

from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.messages import Busy, GroupNotFound, NotLeader
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router, SendResult
from argosy.txn.protocol.replies import BelowSafePoint, ReadResponse, ScanResponse
from argosy.txn.requests.follower_read import FollowerQuery

AVOID_SECONDS = 2.0  # a range's replicas that did not answer are passed over for so long

UNAVAILABLE_REPLIES = (type(None), NotLeader, GroupNotFound, Busy)  # as replies: it would be so again


class ReplicaSelector:
    """Queries to the nearest replica.

    1. A query is read-only, so a copy that was not answered means nothing: the leader is asked then.
    2. `_avoided` holds groups of the directory, with the time until which only their leader is asked.
    """

    def __init__(self, router: Router, stale_read: bool) -> None:
        self._router = router
        self._stale_read = stale_read
        self._avoided_until: dict[int, float] = {}

    def call(self, key: bytes, message: Any, timeout: float, *, follow_range_change: bool = True) -> Coro[SendResult]:
        """Like `Router.call`."""
        router = self._router
        descriptor = router.range_cache.find(key)
        node = 0 if descriptor is None else self._choose(descriptor)
        if descriptor is not None and node:
            started_at, request = router.now(), FollowerQuery(message, self._stale_read)
            reply = yield Send(
                node, descriptor.group_id, descriptor.range_version, request, min(RPC_TIMEOUT_SECONDS, timeout)
            )
            if isinstance(reply, ReadResponse | ScanResponse | BelowSafePoint):
                return SendResult(reply, 0, descriptor.range_version)
            if isinstance(reply, UNAVAILABLE_REPLIES):
                self._avoided_until[descriptor.group_id] = router.now() + AVOID_SECONDS
            elif type(reply) is EpochNotMatch:
                router.range_cache.update(reply.descriptors)
            timeout -= router.now() - started_at
        return (yield from router.call(key, message, timeout, follow_range_change=follow_range_change))

    def _choose(self, descriptor: RangeDescriptor) -> int:
        """The nearest node, if it holds a replica that does not lead: 0 if the leader is to be asked at once."""
        router, group_id = self._router, descriptor.group_id
        if self._avoided_until.get(group_id, 0.0) > router.now():
            return 0
        node = router.nearest_node([each.node for each in descriptor.replicas])
        return 0 if node == router.range_cache.leaders.get(group_id) else node
