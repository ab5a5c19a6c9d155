"""Requests on behalf of a user. Nodes accept them only from the holder of a node certificate."""

from collections.abc import Callable
from typing import Any, TypeVar

from argosy.node.base.codec import encode
from argosy.node.base.coroutine import Coro, Gather, Send, Spawn
from argosy.node.base.permissions import USER_NAME_RULE, is_user_name
from argosy.node.protocol.access import ActAs
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps
from argosy.txn.protocol.errors import BadInput

T = TypeVar("T")


def act_as(user: str, coroutine: Coro[T]) -> Coro[T]:
    """Run a coroutine so that nodes check all its requests as those of `user`. Raises BadInput for an invalid name.

    This includes the coroutines that it starts, such as the keep-alives of leases and the polls of watches. Those serve
    everyone who shares a `KvDatabase`, so each user needs one of its own.
    """
    if not is_user_name(user):
        raise BadInput(f"a user name must have {USER_NAME_RULE}")
    return _forward(user, coroutine)


def _forward(user: str, coroutine: Coro[T]) -> Coro[T]:
    resume: Callable[[Any], Any] = coroutine.send
    value: Any = None
    try:
        while True:
            try:
                instruction = resume(value)
            except StopIteration as end:
                result: T = end.value
                return result
            try:
                resume, value = coroutine.send, (yield _wrap(user, instruction))
            except Exception as error:  # A part of a Gather has failed.
                resume, value = coroutine.throw, error
    finally:
        coroutine.close()


def _wrap(user: str, instruction: Any) -> Any:
    if isinstance(instruction, Send):
        message = instruction.message
        if type(message) in (GetTimestamps, GetRoutes):  # The connection shares these among all its users.
            return instruction
        wrapped = ActAs(user, encode(message))
        return Send(instruction.node, instruction.group_id, instruction.range_version, wrapped, instruction.timeout)
    if isinstance(instruction, Gather):
        parts = [_wrap(user, part) if isinstance(part, Send) else _forward(user, part) for part in instruction.parts]
        return Gather(tuple(parts))
    return Spawn(_forward(user, instruction.coroutine)) if isinstance(instruction, Spawn) else instruction
