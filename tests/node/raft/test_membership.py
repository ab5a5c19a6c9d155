"""Tests of configurations: their encoding, membership changes and quorums."""

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from argosy.node.raft.membership import (
    all_members,
    decode_configuration,
    encode_configuration,
    is_voter,
    leave_joint,
    next_configuration,
    node_of,
)
from argosy.node.raft.messages import Configuration, Member
from argosy.node.raft.quorum import has_quorum, quorum_value, vote_result
from tests.node.raft.single_replica import THREE_VOTERS

few_examples = settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.too_slow])
ids = st.integers(0, 2**64 - 1)
member_tuples = st.lists(st.builds(Member, ids, ids), max_size=5).map(tuple)


@few_examples
@given(st.builds(Configuration, ids, ids, member_tuples, member_tuples, member_tuples))
def test_configuration_encoding_round_trip(configuration: Configuration) -> None:
    body = encode_configuration(configuration)
    assert decode_configuration(body) == configuration
    for wrong in (body[:-1], body + b"\0", b""):
        with pytest.raises(ValueError, match="configuration"):
            decode_configuration(wrong)


def test_only_multi_voter_change_uses_joint_configuration() -> None:
    wider = next_configuration(THREE_VOTERS, (1, 2, 3, 9), ())
    assert wider == Configuration(2, 5, (*THREE_VOTERS.voters, Member(4, 9)))
    swapped = next_configuration(THREE_VOTERS, (1, 2, 9), ())
    assert swapped == Configuration(2, 5, (Member(1, 1), Member(2, 2), Member(4, 9)), THREE_VOTERS.voters)
    assert isinstance(swapped, Configuration)
    assert leave_joint(swapped) == Configuration(3, 5, (Member(1, 1), Member(2, 2), Member(4, 9)))


def test_promoted_learner_keeps_replica_id() -> None:
    with_learner = next_configuration(THREE_VOTERS, (1, 2, 3), (7,))
    assert isinstance(with_learner, Configuration) and with_learner.learners == (Member(4, 7),)
    promoted = next_configuration(with_learner, (1, 2, 3, 7), ())
    assert isinstance(promoted, Configuration)
    assert (promoted.voters[-1], promoted.next_replica_id, promoted.outgoing) == (Member(4, 7), 5, ())


def test_demoted_voter_votes_until_joint_configuration_is_left() -> None:
    joint = next_configuration(THREE_VOTERS, (1, 9), (3,))
    assert isinstance(joint, Configuration) and is_voter(joint, 3) and joint.learners == (Member(3, 3),)
    assert [each.replica_id for each in all_members(joint)] == [1, 2, 3, 4]
    assert not is_voter(leave_joint(joint), 3) and node_of(leave_joint(joint), 3) == 3


def test_returning_node_gets_new_replica_id() -> None:
    without = next_configuration(THREE_VOTERS, (1, 2), ())
    assert isinstance(without, Configuration)
    readded = next_configuration(without, (1, 2, 3), ())
    assert isinstance(readded, Configuration) and readded.voters[-1] == Member(4, 3)


@pytest.mark.parametrize(
    ("voters", "learners", "reason"),
    [((), (), "needs at least one voter"), ((1, 1), (), "twice"), ((1,), (1,), "twice"), ((3, 2, 1), (), "already")],
)
def test_invalid_membership_change_is_refused(voters: tuple[int, ...], learners: tuple[int, ...], reason: str) -> None:
    refusal = next_configuration(THREE_VOTERS, voters, learners)
    assert isinstance(refusal, str) and reason in refusal


def test_change_during_joint_configuration_is_refused() -> None:
    joint = next_configuration(THREE_VOTERS, (4, 5, 6), ())
    assert isinstance(joint, Configuration)
    assert "joint" in str(next_configuration(joint, (1,), ()))


@few_examples
@given(st.lists(st.integers(0, 9), min_size=1, max_size=7))
def test_quorum_value_is_largest_reached_by_majority(values: list[int]) -> None:
    reached = quorum_value(values)
    assert 2 * sum(each >= reached for each in values) > len(values)
    assert 2 * sum(each > reached for each in values) <= len(values)


def test_empty_configuration_has_no_quorum() -> None:
    assert not has_quorum(Configuration(0, 1, ()), lambda each: True)


def test_election_is_lost_once_majority_is_impossible() -> None:
    assert vote_result(THREE_VOTERS, {1: True, 2: False}) is None
    assert vote_result(THREE_VOTERS, {1: True, 2: False, 3: False}) is False
    assert vote_result(THREE_VOTERS, {1: True, 2: True, 9: True}) is True
