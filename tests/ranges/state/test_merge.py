"""Tests of the four merge commands on the state machines of both ranges (rule M3)."""

from typing import Any

import pytest

from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, Request, StopGroup
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent, RangeNotReady
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.merge import (
    AbortMerge,
    CommitMerge,
    MergeCommitted,
    PrepareMerge,
    PrepareMergeResponse,
    RollbackMerge,
)
from argosy.ranges.state.split import FindSizeSplitKey, Split
from argosy.ranges.state.state_machine import RangeStateMachine
from tests.ranges.state.merge_support import LEFT, LEFT_MEMBERS, MERGE_ID, RIGHT, RIGHT_MEMBERS, Pair
from tests.ranges.state.state_machine_support import TXN_ID, PointRead, PointWrite, key
from tests.ranges.support.fakes import FakeView, no_resolver

# -- the right side --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("range_version", [2, 3, 4])
@pytest.mark.parametrize("message", [PointWrite(key("n")), PointRead(key("n")), Split(key("p"), 9), FindSizeSplitKey()])
def test_frozen_range_refuses_commands_and_queries(message: Any, range_version: int) -> None:
    pair = Pair()
    pair.freeze()
    assert type(pair.right.send(message, range_version)) is (EpochNotMatch if range_version == 2 else RangeNotReady)
    assert not pair.right.leader.mvcc.view.values  # type: ignore[attr-defined]


@pytest.mark.parametrize("message", [PointWrite(key("n")), Split(key("p"), 9), CommitMerge(6, None, 0, 0, 0, 0)])  # type: ignore[arg-type]
def test_a_frozen_range_proposes_nothing(message: Any) -> None:
    pair = Pair()
    pair.freeze()
    request = Request(0, 1, RIGHT, 3, b"", message, 0.0, TIMESTAMP_STEP)
    assert pair.right.leader.admit(request, 0.0) == Answer(RangeNotReady())
    assert not pair.right.leader.active_leader_state.in_flight


def test_write_ordered_after_the_freeze_is_rejected_and_released() -> None:
    pair = Pair()
    freeze = pair.right.propose(PrepareMerge(MERGE_ID, LEFT))
    late = pair.right.propose(PointWrite(key("n")))
    assert type(pair.right.apply(*freeze).reply) is PrepareMergeResponse
    assert type(pair.right.apply(*late).reply) is EpochNotMatch
    assert not pair.right.leader.active_leader_state.in_flight


def test_write_ordered_after_a_second_freeze_is_rejected() -> None:
    pair = Pair()
    pair.freeze()
    pair.right.send(RollbackMerge(MERGE_ID))
    freeze = pair.right.propose(PrepareMerge(MERGE_ID + 1, LEFT))
    late = pair.right.propose(PointWrite(key("n")))
    assert type(pair.right.apply(*freeze).reply) is PrepareMergeResponse
    assert type(pair.right.apply(*late).reply) is EpochNotMatch


def test_freeze_wakes_requests_parked_on_intents() -> None:
    pair = Pair()
    for each in (pair.right.leader, pair.right.follower):
        each.mvcc.put_intent(Intent(key("x"), TXN_ID, 1, 1, 1, key("x"), (), True), b"")
    pair.right.leader.read(pair.right.request(PointRead(key("x"))), 0.0)
    applied = pair.right.apply(*pair.right.propose(PrepareMerge(MERGE_ID, LEFT)))
    assert list(applied.wake_tokens) == [("intent", key("x"), TXN_ID)]


def test_prepare_merge_is_idempotent() -> None:
    pair = Pair()
    assert pair.freeze() == pair.freeze()
    assert pair.right.leader.range_version == 3


def test_prepare_merge_is_refused_during_a_membership_change() -> None:
    joint = Configuration(5, 9, RIGHT_MEMBERS.voters[:2], outgoing=RIGHT_MEMBERS.voters)
    with_learner = Configuration(5, 9, RIGHT_MEMBERS.voters, learners=(Member(8, 80),))
    for configuration in (joint, with_learner):
        pair = Pair(right=configuration)
        assert type(pair.right.send(PrepareMerge(MERGE_ID, LEFT))) is Refused
        assert not pair.right.leader.frozen_merge_id


def test_a_range_freezes_for_one_merge_at_a_time() -> None:
    pair = Pair()
    pair.freeze()
    assert type(pair.right.send(PrepareMerge(MERGE_ID + 1, LEFT))) is Refused
    assert pair.right.leader.frozen_merge_id == MERGE_ID


def test_rolled_back_range_serves_again_and_refuses_that_merge() -> None:
    pair = Pair()
    pair.freeze()
    assert pair.right.send(RollbackMerge(MERGE_ID)) == Done()
    assert pair.right.send(PointWrite(key("n"))) == Done()
    assert type(pair.right.send(PrepareMerge(MERGE_ID, LEFT))) is Refused
    assert type(pair.right.send(PointRead(key("o")))) is Done
    assert type(pair.right.send(PrepareMerge(MERGE_ID + 1, LEFT))) is PrepareMergeResponse


def test_rollback_before_prepare_also_ends_the_merge() -> None:
    pair = Pair()
    pair.right.send(RollbackMerge(MERGE_ID))
    assert type(pair.right.send(PrepareMerge(MERGE_ID, LEFT))) is Refused
    assert not pair.right.leader.frozen_merge_id


def test_late_rollback_of_an_older_merge_does_not_unfreeze() -> None:
    pair = Pair()
    pair.right.send(PrepareMerge(MERGE_ID + 1, LEFT))
    pair.right.send(RollbackMerge(MERGE_ID))
    assert pair.right.leader.frozen_merge_id == MERGE_ID + 1


# -- the left side ---------------------------------------------------------------------------------------------------


def test_commit_merge_extends_the_left_range_without_moving_rows() -> None:
    pair = Pair()
    pair.left.send(PointWrite(key("b")))
    pair.right.send(PointWrite(key("n")))
    rows, size = dict(pair.left.leader.mvcc.view.values), pair.left.leader.size + pair.right.leader.size  # type: ignore[attr-defined]
    outcome = pair.left.propose(pair.commit_merge(pair.freeze()))
    applied = pair.left.apply(*outcome)
    assert type(applied.reply) is MergeCommitted
    assert list(applied.effects) == [StopGroup(RIGHT, MERGE_ID)]
    left = pair.left.leader
    assert (left.start, left.end, left.size) == (key("a"), key("z"), size)
    assert applied.reply.left == left.descriptor
    assert left.mvcc.view.values == rows  # type: ignore[attr-defined]
    assert left.span() == (encode_key(key("a")), encode_key(key("z")))


def test_merged_range_version_exceeds_that_of_both_sides() -> None:
    pair = Pair()
    for split_key in ("d", "c", "b"):
        pair.left.send(Split(key(split_key), 20))
    assert pair.left.leader.range_version == 5
    pair = Pair()
    for split_key in ("x", "w", "v"):
        pair.right.send(Split(key(split_key), 20))
    frozen = pair.freeze()
    assert frozen.right.range_version == 6
    pair.left.send(pair.commit_merge(frozen))
    assert pair.left.leader.range_version == 7
    for range_version in range(1, 7):
        assert type(pair.left.send(PointRead(key("n")), range_version)) is EpochNotMatch


@pytest.mark.parametrize(("left", "right"), [((4, 2), (7, 5)), ((7, 5), (4, 2)), ((7, 2), (5, 4))])
def test_merged_range_takes_the_larger_gc_bounds(left: tuple[int, int], right: tuple[int, int]) -> None:
    pair = Pair()
    for side, (min_start_ts, safe_point) in ((pair.left, left), (pair.right, right)):
        for each in (side.leader, side.follower):
            each.raise_min_start_ts(min_start_ts)
            each.raise_safe_point(safe_point)
    pair.left.send(pair.commit_merge(pair.freeze()))
    merged = pair.left.leader
    assert (merged.min_start_ts, merged.safe_point) == (max(left[0], right[0]), max(left[1], right[1]))


def test_merge_timestamp_becomes_the_low_water_mark() -> None:
    """The mark is above every read that the right range served before it froze, so no write commits below one."""
    pair = Pair()
    commit_merge = pair.commit_merge(pair.freeze())
    assert commit_merge.needs_timestamp, (
        "the timestamp must be fetched after the request arrives, which is after the freeze was applied"
    )
    pair.left.send(commit_merge, ts=77 * TIMESTAMP_STEP)
    assert pair.left.leader.active_leader_state.max_read_ts(key("n")) == 77 * TIMESTAMP_STEP
    assert pair.left.leader.active_leader_state.choose_commit_ts(key("n"), 1, 1, 0) > 77 * TIMESTAMP_STEP


def test_write_ordered_after_commit_merge_is_rejected_and_released() -> None:
    pair = Pair()
    frozen = pair.freeze()
    commit_merge, write = pair.left.propose(pair.commit_merge(frozen)), pair.left.propose(PointWrite(key("b")))
    pair.left.apply(*commit_merge)
    assert type(pair.left.apply(*write).reply) is EpochNotMatch
    assert not pair.left.leader.active_leader_state.in_flight


def test_commit_merge_is_refused_if_the_left_membership_differs() -> None:
    joint = Configuration(LEFT_MEMBERS.version, 9, LEFT_MEMBERS.voters[:2], outgoing=LEFT_MEMBERS.voters)
    with_learner = Configuration(LEFT_MEMBERS.version, 9, LEFT_MEMBERS.voters, learners=(Member(8, 80),))
    newer = Configuration(LEFT_MEMBERS.version + 1, 9, LEFT_MEMBERS.voters)
    other_nodes = Configuration(LEFT_MEMBERS.version, 9, (*LEFT_MEMBERS.voters[:2], Member(6, 60)))
    for configuration in (joint, with_learner, newer, other_nodes):
        pair = Pair(left=configuration)
        reply = pair.left.send(pair.commit_merge(pair.freeze()))
        assert type(reply) is Refused, configuration
        assert pair.left.leader.end == key("m")


def test_commit_merge_is_refused_after_a_split_of_the_left() -> None:
    pair = Pair()
    commit_merge = pair.commit_merge(pair.freeze())
    pair.left.send(Split(key("f"), 20))
    reply = pair.left.send(commit_merge)
    assert type(reply) is Refused
    assert "not adjacent" in reply.reason


def test_aborted_merge_never_commits() -> None:
    pair = Pair()
    commit_merge = pair.commit_merge(pair.freeze())
    late = pair.left.propose(commit_merge)
    assert pair.left.send(AbortMerge(MERGE_ID)) == Done()
    assert type(pair.left.apply(*late).reply) is Refused
    assert type(pair.left.send(commit_merge)) is Refused
    assert pair.left.leader.end == key("m")


def test_committed_merge_cannot_be_aborted() -> None:
    pair = Pair()
    late = pair.left.propose(AbortMerge(MERGE_ID))
    pair.left.send(pair.commit_merge(pair.freeze()))
    assert type(pair.left.apply(*late).reply) is EpochNotMatch
    assert type(pair.left.send(AbortMerge(MERGE_ID))) is MergeCommitted
    assert pair.left.leader.end == key("z")


def test_duplicate_commit_merge_is_refused() -> None:
    pair = Pair()
    commit_merge = pair.commit_merge(pair.freeze())
    pair.left.send(commit_merge)
    pair.left.send(Split(key("m"), 20))
    assert type(pair.left.send(commit_merge)) is Refused
    assert pair.left.leader.end == key("m")


# -- the interface to the node layer ---------------------------------------------------------------------------------


def test_membership_is_locked_from_prepare_proposal_until_rollback() -> None:
    pair = Pair()
    right = pair.right.leader
    freeze = pair.right.propose(PrepareMerge(MERGE_ID, LEFT))
    assert right.membership_locked and not pair.right.follower.membership_locked
    pair.right.apply(*freeze)
    right.on_step_down()
    assert right.membership_locked and pair.right.follower.membership_locked
    right.on_become_leader(2)
    right.active_leader_state.writes_enabled = True
    pair.right.send(RollbackMerge(MERGE_ID))
    assert not right.membership_locked


def test_membership_is_locked_while_commit_merge_is_in_flight() -> None:
    pair = Pair()
    commit_merge = pair.left.propose(pair.commit_merge(pair.freeze()))
    assert pair.left.leader.membership_locked
    pair.left.apply(*commit_merge)
    assert not pair.left.leader.membership_locked


def test_encoded_state_preserves_the_merge_fields() -> None:
    pair = Pair()
    pair.left.send(pair.commit_merge(pair.freeze()))
    for side in (pair.left, pair.right):
        one = side.leader
        other = RangeStateMachine(1, FakeView(), one.encode_state(), no_resolver, side._get_timestamp)
        assert (other.frozen_merge_id, other.merge_target, other.finished_merge_id, other.committed_merge_id) == (
            one.frozen_merge_id, one.merge_target, one.finished_merge_id, one.committed_merge_id,
        )  # fmt: skip
    assert (pair.right.leader.frozen_merge_id, pair.right.leader.merge_target) == (MERGE_ID, LEFT)
    assert (pair.left.leader.finished_merge_id, pair.left.leader.committed_merge_id) == (MERGE_ID, MERGE_ID)


def test_has_absorbed_holds_only_for_the_merged_right_side() -> None:
    pair = Pair()
    left, right = pair.left.leader, pair.right.leader
    frozen = pair.freeze()
    assert not left.has_absorbed(right) and not right.has_absorbed(left)
    pair.left.send(pair.commit_merge(frozen))
    assert left.has_absorbed(right) and not right.has_absorbed(left)
    pair.left.send(Split(key("m"), 20))
    assert not left.has_absorbed(right), "another range owns these keys after the split"


def test_range_before_a_split_has_not_absorbed_its_right_side() -> None:
    pair = Pair()
    before = pair.left.follower
    _, state, _ = pair.left.leader.split(key("f"), 20)
    right = RangeStateMachine(20, FakeView(), state, no_resolver, pair.left._get_timestamp)
    assert before.start < right.start < before.end
    assert not before.has_absorbed(right)
