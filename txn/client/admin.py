"""Admin requests to the placement driver, with the errors of the API."""

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.protocol.admin import ListRanges, ListRangesResponse, RangeStatus
from argosy.ranges.placement.protocol.config import NODE_HEARTBEAT_SECONDS, RANGES_PER_LOOKUP_MAX
from argosy.ranges.placement.protocol.messages import GetRoutes, RoutesResponse
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import BadInput, Unavailable


def ask_pd[T](database: KvDatabase, message: Message, kind: type[T]) -> Coro[T]:
    """Send a request to the placement driver, and repeat it after a temporary refusal."""
    router = database.router
    deadline = router.now() + database.timeout
    while not isinstance(reply := (yield from router.call_pd(message, database.timeout)), kind):
        if not isinstance(reply, Refused):
            raise Unavailable("the placement driver did not respond; `argosy status` shows what the nodes know")
        if not reply.retryable:
            raise BadInput(reply.reason)
        if router.now() >= deadline:
            raise Unavailable(reply.reason)
        yield Sleep(NODE_HEARTBEAT_SECONDS)
    return reply


def ranges_between(
    database: KvDatabase, start: bytes, end: bytes, with_figures: bool = True
) -> Coro[list[RangeStatus]]:
    """Return the ranges that have keys in a span. Only an admin may ask for their sizes and loads."""
    ranges: list[RangeStatus] = []
    while start < end:
        if with_figures:
            page = (yield from ask_pd(database, ListRanges(start, RANGES_PER_LOOKUP_MAX), ListRangesResponse)).ranges
        else:
            routes = yield from ask_pd(database, GetRoutes(start, RANGES_PER_LOOKUP_MAX), RoutesResponse)
            page = tuple(RangeStatus(*each, 0, 0) for each in zip(routes.descriptors, routes.leaders, strict=True))
        ranges += [each for each in page if each.descriptor.start < end]
        start = page[-1].descriptor.end if page else end
    return ranges
