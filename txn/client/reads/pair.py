"""A read of two keys in different ranges in one round trip, for a first key that rarely changes (rule R5)."""

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.txn.protocol.replies import ReadResponse, VersionedResponse
from argosy.txn.requests.read import ReadRequest
from argosy.txn.requests.versioned import VersionedRead


def read_across_ranges(router: Router, stable_key: bytes, key: bytes) -> Coro[tuple[bytes | None, ...] | None]:
    """Return the values of two range keys at one timestamp, or None if they need a transaction.

    This is tried only if one node leads both ranges. It numbers requests in their order of arrival, so that the read of
    `stable_key` usually gets the later timestamp.
    """
    range_cache = router.range_cache
    stable_range, key_range = range_cache.find(stable_key), range_cache.find(key)
    if stable_range is None or key_range is None:
        return None
    node = range_cache.leaders.get(key_range.group_id)
    if node is None or node != range_cache.leaders.get(stable_range.group_id):
        return None
    read, stable_read = ReadRequest((key,), 0), VersionedRead(ReadRequest((stable_key,), 0))
    reply, stable = yield Gather(
        (
            Send(node, key_range.group_id, key_range.range_version, read, RPC_TIMEOUT_SECONDS),
            Send(node, stable_range.group_id, stable_range.range_version, stable_read, RPC_TIMEOUT_SECONDS),
        )
    )
    if type(reply) is not ReadResponse:
        router.record_failure(key_range, node, reply)
    elif type(stable) is not VersionedResponse:
        router.record_failure(stable_range, node, stable)
    elif type(stable.response) is ReadResponse and 0 < stable.versions[0] <= reply.read_ts <= stable.read_ts:
        router.observe_timestamp(stable.read_ts)
        return stable.response.values[0], reply.values[0]
    return None
