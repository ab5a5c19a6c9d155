"""The helpers that test_state_machine.py shares with other tests."""

from collections.abc import Sequence
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.state import split_finder
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState

TXN_ID = b"n" * 16


class PointWrite(split_finder.KeyedRequest, Message, frozen=True, tag=250):
    """A single-key command that writes a version at the timestamp chosen by the leader."""

    key: bytes
    kind: ClassVar[str] = "command"
    needs_timestamp: ClassVar[bool] = False
    row_count: ClassVar[int] = 1
    needs_low_water_mark: ClassVar[bool] = True

    def within(self, start: bytes, end: bytes) -> bool:
        return start <= self.key < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        return self.key, self.key

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        commit_ts = machine.active_leader_state.choose_commit_ts(self.key, request.ts, request.ts, 0)
        machine.active_leader_state.register_write(self.key, commit_ts)
        return machine.propose(request, commit_ts, (1, 2, 3))

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        assert tuple(key_commit_ts) == (1, 2, 3) and request_ts
        machine.mvcc.put_version(encode_key(self.key), commit_ts, TXN_ID, b"")
        return ApplyResult(Done(), ("a token",))

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        return (self.key,) if leader_state.release_write(self.key, commit_ts) else ()


class PointRead(split_finder.KeyedRequest, Message, frozen=True, tag=251):
    """A single-key query."""

    key: bytes
    kind: ClassVar[str] = "query"
    needs_timestamp: ClassVar[bool] = False

    def within(self, start: bytes, end: bytes) -> bool:
        return start <= self.key < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        return self.key, self.key

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        if machine.active_leader_state.is_blocked(self.key, request.ts):
            return machine.wait_for_write(self.key)
        intent = machine.mvcc.get_intent(self.key)
        return Answer(Done()) if intent is None else machine.wait_for_intent(intent)


def key(text: str) -> bytes:
    return USER_SPACE + text.encode()
