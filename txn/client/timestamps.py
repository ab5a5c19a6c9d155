"""Timestamps from the placement driver, for work that cannot go on without one."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.routing.router import Router
from argosy.txn.protocol.errors import NO_TIMESTAMP_MESSAGE, Unavailable


def fresh_timestamp(router: Router, timeout: float) -> Coro[int]:
    """Return a timestamp that is newer than all that the caller has seen (rule O3). Raises Unavailable.

    The paths of ordinary reads and commits use `Router.get_timestamps` directly, which saves them a generator.
    """
    timestamp = yield from router.get_timestamps(1, timeout)
    if timestamp is None:
        raise Unavailable(NO_TIMESTAMP_MESSAGE)
    return timestamp
