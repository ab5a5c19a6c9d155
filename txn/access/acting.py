"""Requests on behalf of a user. Nodes accept them only from the holder of a node certificate."""

from functools import partial
from typing import TypeVar

from argosy.node.base.codec import encode
from argosy.node.base.coroutine import Coro, Send
from argosy.node.base.permissions import USER_NAME_RULE, is_user_name
from argosy.node.protocol.access import ActAs
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps
from argosy.txn.client.interception import intercept
from argosy.txn.protocol.errors import BadInput

T = TypeVar("T")


def act_as(user: str, coroutine: Coro[T]) -> Coro[T]:
    """Run a coroutine so that nodes check all its requests as those of `user`. Raises BadInput for an invalid name.

    This includes the coroutines that it starts, such as the keep-alives of leases and the polls of watches. Those serve
    everyone who shares a `KvDatabase`, so each user needs one of its own.
    """
    if not is_user_name(user):
        raise BadInput(f"a user name must have {USER_NAME_RULE}")
    return intercept(coroutine, partial(_as_user, user))


def _as_user(user: str, send: Send) -> Send:
    if type(send.message) in (GetTimestamps, GetRoutes):  # The connection shares these among all its users.
        return send
    return Send(send.node, send.group_id, send.range_version, ActAs(user, encode(send.message)), send.timeout)
