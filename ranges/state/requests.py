"""Base classes of the commands and queries that a range executes.

Each request class implements its own evaluation, and most are defined in `txn/`. `RangeStateMachine` checks routing and
leadership before it calls them.
"""

from collections.abc import Sequence
from typing import ClassVar

from argosy.node.protocol.requests import CommandRequest, QueryRequest
from argosy.node.protocol.state_machine import Answer, ApplyResult, GrantReadIndex, Proposal, Request, Wait
from argosy.ranges.state.timestamp_cache import RangeLeaderState
lazy from argosy.node.base.footprint import Footprint
lazy from argosy.ranges.state.state_machine import RangeStateMachine


class RangeCommand(CommandRequest):
    """A replicated request to a range. Its timestamp arguments come from the entry header that `admit` created.

    A subclass implements the methods below. It also overrides each attribute of `CommandRequest` and `Dispatchable`
    whose default does not fit, such as `row_count` and `needs_timestamp`.
    """

    __slots__ = ()
    # Whether a new leader holds the command back until its timestamp cache has a low-water mark (rule L2).
    needs_low_water_mark: ClassVar[bool] = True

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all keys that the command needs in this range lie in [start, end)."""
        raise NotImplementedError

    def admit(self, machine: "RangeStateMachine", request: Request, now: float) -> Proposal | Answer | Wait:
        """On the leader, choose timestamps, register in-flight writes and call `machine.propose`."""
        raise NotImplementedError

    def apply(
        self, machine: "RangeStateMachine", commit_ts: int, request_ts: int, extras: Sequence[int]
    ) -> ApplyResult:
        """Apply the command. Every replica must produce the same rows and the same reply.

        `extras` has the further integers that `admit` has put into the entry's header. Their meaning is the command's.
        """
        raise NotImplementedError

    def release(self, leader_state: RangeLeaderState, commit_ts: int, extras: Sequence[int]) -> Sequence[bytes]:
        """On the leader, undo what `admit` registered, after the entry was applied or rejected.

        Returns the keys whose waiters must be woken.
        """
        return ()


class RangeQuery(QueryRequest):
    """A read-only request to a range. The leader evaluates it in one uninterrupted step (rule L4)."""

    __slots__ = ()

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all requested keys and spans lie in [start, end)."""
        raise NotImplementedError

    def next_footprint(self, machine: "RangeStateMachine", request: Request) -> Footprint:
        """Return the footprint of the next `read`. A query that continues earlier work overrides this."""
        return self.footprint()

    def read(self, machine: "RangeStateMachine", request: Request, now: float) -> Answer | Wait | GrantReadIndex:
        """Answer the query, park it, or grant a read index to a follower."""
        raise NotImplementedError


class RangeWide:
    """A mixin for requests that address a whole range. It must precede `RangeCommand` or `RangeQuery` in the bases."""

    __slots__ = ()

    def within(self, start: bytes, end: bytes) -> bool:
        """Return True, because the range version check is sufficient."""
        return True


class AllowedWhileFrozen:
    """A marker for the commands that a frozen range still accepts, namely those that freeze or unfreeze it."""

    __slots__ = ()
