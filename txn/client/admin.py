"""Admin requests to the placement driver, with the errors of the API."""

from typing import TypeVar

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.protocol.config import NODE_HEARTBEAT_SECONDS
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import BadInput, Unavailable

T = TypeVar("T")


def ask_pd(database: KvDatabase, message: Message, kind: type[T]) -> Coro[T]:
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
