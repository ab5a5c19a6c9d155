"""The messages that map a past time to a timestamp (rules O5 to O8)."""

from math import inf
from typing import ClassVar

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import Permission
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.requests import PdCommand, PdQuery, require


class StoreIdlePeriod(PdCommand, Message, frozen=True, tag=Tag.STORE_IDLE_PERIOD):
    """A command that stores a period without allocations, in milliseconds since 1970. The reply is Done.

    `read_ts` lies just below the next allocation. `stepped_ms` is the sum of all measured steps of the clock. After a
    step back, the clock was `behind_ms` behind `end_ms`. `follows_unknown_step` marks the first period after a step
    back that no node measured (rule O8).
    """

    read_ts: UInt
    start_ms: UInt
    end_ms: UInt
    stepped_ms: int = 0
    behind_ms: UInt = 0
    follows_unknown_step: bool = False

    @property
    def wall_time(self) -> float:
        """The time that the leader's clock showed when the period ended, in seconds."""
        return (self.end_ms - self.behind_ms) / 1000

    def check(self) -> None:
        """Raise ValueError if the times are out of order."""
        require(self.start_ms <= self.end_ms, "a period must not end before its start")


class GetPastTimestamp(PdQuery, Message, frozen=True, tag=Tag.GET_PAST_TIMESTAMP):
    """A query for the newest idle period that began at least `seconds` ago. The reply is PastTimestamp.

    With `time_of_day`, the query is for that reading of the cluster's clock instead, and the ages of the reply count
    from it (rule O7). The leader may refuse it (rule O8).
    With `below_ts`, it is for the newest period below that timestamp.
    """

    seconds: float
    time_of_day: float | None = None
    below_ts: UInt = 0
    permission: ClassVar[Permission] = "user"

    def check(self) -> None:
        """Raise ValueError if the age is out of range."""
        require(0 <= self.seconds < inf, "the age of a snapshot must be finite and not negative")


class PastTimestamp(Message, frozen=True, tag=Tag.PAST_TIMESTAMP):
    """An idle period, with ages in seconds. If none is old enough, it is the oldest one that can still be read."""

    start_age: float
    end_age: float
    read_ts: int
    accepts_time_of_day: bool = False  # unused
