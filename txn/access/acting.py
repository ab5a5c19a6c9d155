"""Requests on behalf of a user. Nodes accept them only from the holder of a node certificate."""

from functools import partial

from argosy.node.base.codec import encode
from argosy.node.base.coroutine import Coro, Send
from argosy.node.base.permissions import USER_NAME_RULE, is_user_name
from argosy.node.protocol.access import ActAs, ActInSql
from argosy.ranges.placement.protocol.access import GetAccessRules, SetAccessRules
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps
from argosy.txn.client.interception import intercept
from argosy.txn.protocol.errors import BadInput


def act_as[T](user: str, coroutine: Coro[T]) -> Coro[T]:
    """Run a coroutine so that nodes check all its requests as those of `user`. Raises BadInput for an invalid name.

    This includes the coroutines that it starts, such as the keep-alives of leases and the polls of watches. Those serve
    everyone who shares a `KvDatabase`, so each user needs one of its own.
    """
    if not is_user_name(user):
        raise BadInput(f"a user name must have {USER_NAME_RULE}")
    return intercept(coroutine, partial(_as_user, user, ActAs, ActAs))


def act_in_sql[T](user: str, is_checked: bool, coroutine: Coro[T]) -> Coro[T]:
    """Like `act_as`, for a SQL session. Unless it `is_checked`, the session checks only its role statements."""
    return intercept(coroutine, partial(_as_user, user, ActInSql if is_checked else ActAs, ActInSql))


def _as_user(user: str, for_data: type[ActAs], for_rules: type[ActAs], send: Send) -> Send:
    if type(send.message) in (GetTimestamps, GetRoutes):  # The connection shares these among all its users.
        return send
    envelope = for_rules if type(send.message) in (GetAccessRules, SetAccessRules) else for_data
    return Send(send.node, send.group_id, send.range_version, envelope(user, encode(send.message)), send.timeout)
