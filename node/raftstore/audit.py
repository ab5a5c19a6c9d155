"""The audit log: admin actions, logins, schema changes and refusals, with the name of their user."""

import logging
from collections import Counter
from collections.abc import Callable
from typing import Any, Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader, Refused
lazy from argosy.node.base.terminal import escape_control_chars

# Log parsers depend on these names.
ADMIN_ACTION: Final = "admin action"
PERMISSION_DENIED: Final = "permission denied"
LOGIN: Final = "login"
SCHEMA_CHANGE: Final = "schema change"
OMITTED: Final = "audit lines omitted"

PERIOD_SECONDS: Final = 10.0
# The lines in one period, for each user and for all together. No event can use up the lines of another.
LINES_MAX: Final = {
    ADMIN_ACTION: (200, 1_000),
    PERMISSION_DENIED: (10, 100),
    LOGIN: (200, 1_000),
    SCHEMA_CHANGE: (5_000, 50_000),
}
TEXT_CHARACTERS_MAX: Final = 1_000


def _write_to_logging(event: str, **fields: object) -> None:
    logging.getLogger("argosy.audit").info("%s: %s", event, fields)


def _as_line(text: str) -> str:
    return escape_control_chars(text if len(text) <= TEXT_CHARACTERS_MAX else text[:TEXT_CHARACTERS_MAX] + "...")


class AuditLog:
    """A rate-limited log. The node's owner may replace `write(event, **fields)`. Omitted lines are counted."""

    def __init__(self, start_task: Callable[[Coro[None]], None]) -> None:
        self.write: Callable[..., None] = _write_to_logging
        self._start_task = start_task
        self._totals: Counter[str] = Counter()  # the lines written in this period, by event
        self._written: Counter[tuple[str, str]] = Counter()  # the same by event and user
        self._omitted: Counter[tuple[str, str]] = Counter()

    def record(self, event: str, user: str, **facts: str) -> None:
        """Record an event. Its facts may hold any text of a user."""
        if self._has_room(event, user):
            self.write(event, user=user, **{name: _as_line(each) for name, each in facts.items()})

    def refused(self, user: str, reason: str, **facts: str) -> None:
        """Record a refused request."""
        self.record(PERMISSION_DENIED, user, why=reason, **facts)

    def acted(self, user: str, action: str, result: str) -> None:
        """Record an admin request and its result."""
        self.record(ADMIN_ACTION, user, action=action, result=result)

    def _has_room(self, event: str, user: str) -> bool:
        if not self._totals:
            self._start_task(self._end_period())
        user_max, total_max = LINES_MAX[event]
        if self._written[event, user] < user_max and self._totals[event] < total_max:
            self._written[event, user] += 1
            self._totals[event] += 1
            return True
        self._omitted[event, user if (event, user) in self._written else "(others)"] += 1
        return False

    def _end_period(self) -> Coro[None]:
        yield Sleep(PERIOD_SECONDS)
        for (event, user), count in self._omitted.items():
            self.write(OMITTED, kind=event, user=user, count=count)
        self._totals, self._written, self._omitted = Counter(), Counter(), Counter()


class AuditedCaller:
    """The `Caller` of an admin request, which logs the request when it is answered."""

    def __init__(self, audit: AuditLog, user: str, message: Any) -> None:
        self._audit, self.user, self._message = audit, user, message

    def check(self, message: Any) -> Any:
        """Permit everything, because the user is an admin."""

    def filter_reply(self, reply: Any) -> Any:
        """Log the result, unless the client is only told to try again or elsewhere."""
        kind = type(reply)
        if kind not in (NotLeader, GroupNotFound, Busy):
            result = "done" if kind is Done else f"refused: {reply.reason}" if kind is Refused else str(reply)
            self._audit.acted(self.user, str(self._message), result)
        return reply
