"""Recognition of repeated admin requests.

A router sends a request again if it has no reply after 0.8 s, and ignores a late reply to the earlier transmission.
Many changes take longer. The repetition must get the result of the change that the first transmission has started.
Otherwise it would be refused because of that very change, and the caller would conclude that nothing has happened.
"""

from dataclasses import dataclass
from typing import Any

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.protocol.config import POLL_SECONDS, REPEAT_WAIT_SECONDS


@dataclass(slots=True)
class _Execution:
    """One execution of a request. `reply` is None until it ends."""

    started_at: float
    reply: Any = None


class RepeatedRequests:
    """The admin requests that are being executed or have just succeeded, by leadership term and request."""

    def __init__(self) -> None:
        self._executions: dict[tuple[int, Any], _Execution] = {}

    def is_repeat(self, context: LeaderContext, message: Any) -> bool:
        """Return whether an equal request is being executed or has just succeeded."""
        return (context.term, message) in self._executions

    def wait_for_reply(self, context: LeaderContext, message: Any, seconds: float = REPEAT_WAIT_SECONDS) -> Coro[Any]:
        """Return the reply to the equal request. If that takes long, say so before the caller gives up."""
        execution = self._executions[context.term, message]
        while execution.reply is None:
            if not context.is_current or context.catalog.now - execution.started_at >= seconds:
                return Refused("this change has begun and is not finished yet; run `argosy status` to follow it", True)
            yield Sleep(POLL_SECONDS)
        return execution.reply

    def execute(self, context: LeaderContext, message: Any, action: Coro[Any], keep_seconds: float = 0.0) -> Coro[Any]:
        """Run `action` and return its reply. A success also answers the repetitions in the next `keep_seconds`.

        No request may be able to undo the change within that time.
        """
        key, execution = (context.term, message), _Execution(context.catalog.now)
        self._executions[key] = execution
        try:
            execution.reply = yield from action
        finally:
            is_kept = keep_seconds > 0.0 and type(execution.reply) is Done
            if not is_kept:
                del self._executions[key]
        if is_kept:
            yield Spawn(self._forget_after(key, keep_seconds))
        return execution.reply

    def _forget_after(self, key: tuple[int, Any], seconds: float) -> Coro[None]:
        yield Sleep(seconds)
        del self._executions[key]
