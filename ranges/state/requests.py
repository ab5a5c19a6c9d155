"""What a range can be asked: the two open sets of messages that know how to act inside of it.

Owns their form, and what many of them have in common. Most are defined on floor 3. Does not own the gates before them
(ranges/state/state_machine.py). Read next: ranges/state/state_machine.py.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from argosy.node.protocol.requests import CommandRequest, QueryRequest
from argosy.node.protocol.state_machine import Answer, ApplyResult, GrantReadIndex, Proposal, Request, Wait
from argosy.ranges.state.timestamp_cache import RangeLeaderState

if TYPE_CHECKING:
    from argosy.ranges.state.state_machine import RangeStateMachine


class RangeCommand(CommandRequest):
    """A command of a range. `commit`, `tick` and `commits` come from the stamp that its `admit` made.

    A subclass implements the methods below. It also overrides each attribute whose default does not fit: `row_count`,
    `only_deletes` and `ends` (see `CommandRequest`), and `wants_tick` and `returns` (see `Dispatchable`).
    """

    __slots__ = ()

    def within(self, start: bytes, end: bytes) -> bool:
        """Do all keys that it must have here lie in [start, end)?"""
        raise NotImplementedError

    def admit(self, machine: "RangeStateMachine", request: Request, now: float) -> Proposal | Answer | Wait:
        """On the leader: choose the timestamps, register what is pending, and stamp it (`machine.propose`)."""
        raise NotImplementedError

    def apply(
        self, machine: "RangeStateMachine", commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """On every replica, with the same reply and rows."""
        raise NotImplementedError

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """On the leader, after apply or a refusal there: give back what `admit` registered; keys to wake."""
        return ()


class RangeQuery(QueryRequest):
    """A query of a range, answered by its leader in one step (L4)."""

    __slots__ = ()

    def within(self, start: bytes, end: bytes) -> bool:
        """Do all keys and spans that it asks for lie in [start, end)?"""
        raise NotImplementedError

    def read(self, machine: "RangeStateMachine", request: Request, now: float) -> Answer | Wait | GrantReadIndex:
        """Answer it, or wait, or give leave."""
        raise NotImplementedError


class RangeWide:
    """What concerns a whole range, and no key. It stands before `Command` or `Query` among the bases."""

    __slots__ = ()

    def within(self, start: bytes, end: bytes) -> bool:
        """The span version says it all."""
        return True


class AllowedWhileFrozen:
    """A command that a frozen range takes all the same: it freezes or thaws."""

    __slots__ = ()
