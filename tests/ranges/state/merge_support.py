"""The helpers that test_merge.py shares with other tests."""

from typing import Any

from argosy.node.base.codec import encode
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.merge import (
    CommitMerge,
    PrepareMerge,
    PrepareMergeResponse,
)
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine
from tests.ranges.state.state_machine_support import key
from tests.ranges.support.fakes import FakeView, no_resolver

LEFT_MEMBERS = Configuration(4, 9, (Member(1, 10), Member(2, 20), Member(5, 50)))
RIGHT_MEMBERS = Configuration(6, 9, (Member(7, 10), Member(3, 20), Member(4, 50)))  # the same nodes, other replicas
LEFT, RIGHT, MERGE_ID = 3, 8, 5


class ReplicatedRange:
    """The leader and a follower of one range, which must never diverge. Both ranges share each node's rows."""

    def __init__(self, group_id: int, start: bytes, end: bytes, configuration: Configuration, views: Any) -> None:
        self.oracle = 40
        self.leader, self.follower = (
            RangeStateMachine(group_id, view, RangeState(start, end, 2).pack(), no_resolver, self._get_timestamp)
            for view in views
        )
        for each in (self.leader, self.follower):
            each.configuration = configuration
        self.leader.on_become_leader(1)
        self.leader.active_leader_state.writes_enabled = True

    def _get_timestamp(self, count: int) -> Any:
        self.oracle += 1
        return self.oracle * TIMESTAMP_STEP
        yield

    def send(self, message: Any, range_version: int = 0, ts: int = 9 * TIMESTAMP_STEP) -> Any:
        """Send a request to the leader and return the reply. An admitted command is applied on both replicas."""
        request = self.request(message, range_version, ts)
        entry_point = self.leader.admit if message.kind == "command" else self.leader.read
        outcome = entry_point(request, 0.0)
        if type(outcome) is Proposal:
            return self.apply(outcome, request).reply
        assert type(outcome) is Answer, outcome
        return outcome.reply

    def request(self, message: Any, range_version: int = 0, ts: int = 9 * TIMESTAMP_STEP) -> Request:
        version = range_version or self.leader.range_version
        return Request(0, 1, self.leader.group_id, version, encode(message), message, 0.0, ts)

    def propose(self, message: Any, range_version: int = 0) -> tuple[Proposal, Request]:
        request = self.request(message, range_version)
        outcome = self.leader.admit(request, 0.0)
        assert type(outcome) is Proposal
        return outcome, request

    def apply(self, proposal: Proposal, request: Request) -> ApplyResult:
        body = proposal.header + request.body
        applied, on_follower = self.leader.apply(body, request), self.follower.apply(body, None)
        assert (applied.reply, applied.effects) == (on_follower.reply, on_follower.effects)
        assert self.leader.encode_state() == self.follower.encode_state()
        return applied


class Pair:
    """Two adjacent ranges, [a, m) and [m, z), on the same nodes."""

    def __init__(self, left: Configuration = LEFT_MEMBERS, right: Configuration = RIGHT_MEMBERS) -> None:
        views = (FakeView(), FakeView())
        self.left = ReplicatedRange(LEFT, key("a"), key("m"), left, views)
        self.right = ReplicatedRange(RIGHT, key("m"), key("z"), right, views)

    def freeze(self) -> PrepareMergeResponse:
        frozen = self.right.send(PrepareMerge(MERGE_ID, LEFT))
        assert type(frozen) is PrepareMergeResponse
        return frozen

    def commit_merge(
        self, frozen: PrepareMergeResponse, merge_id: int = MERGE_ID, configuration: int = LEFT_MEMBERS.version
    ) -> CommitMerge:
        return CommitMerge(merge_id, frozen.right, frozen.min_start_ts, frozen.safe_point, frozen.size, configuration)
