"""Tests of the `Split` command and the search for a size split key."""

from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request
from argosy.node.raft.membership import decode_configuration
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.keys import encode_key, version_suffix
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.placement.scheduler.operators import SplitBySize
from argosy.ranges.state.split import FindSizeSplitKey, Split, SplitKeyResponse, SplitResponse
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine
from tests.ranges.placement.controller.controller_support import Cluster, start
from tests.ranges.support.fakes import FakeView

THREE_VOTERS = Configuration(4, 9, (Member(1, 10), Member(2, 20), Member(5, 50)))


def _get_timestamp(count: int) -> Coro[int | None]:
    return 1 << 20
    yield


def make_machine(configuration: Configuration = THREE_VOTERS, *, is_leader: bool = True) -> RangeStateMachine:
    def resolve_intent(_: Any) -> Coro[None]:
        raise AssertionError("no intent should need resolving")

    machine = RangeStateMachine(3, FakeView(), RangeState(b"\x01", b"\xff").pack(), resolve_intent, _get_timestamp)
    machine.configuration = configuration
    if is_leader:
        machine.on_become_leader(1)
        for coroutine in machine.background_tasks(0.0):
            with pytest.raises(StopIteration):
                coroutine.send(None)
    return machine


def admit(machine: RangeStateMachine, message: Any, range_version: int = 1) -> Any:
    return machine.admit(Request(0, 1, 3, range_version, encode(message), message, 0.0), 0.0)


def apply(machine: RangeStateMachine, message: Any, range_version: int = 1) -> ApplyResult:
    header = b"".join(number.to_bytes(size) for number, size in ((0, 8), (0, 8), (range_version, 4), (0, 4)))
    return machine.apply(header + encode(message), None)


def test_split_gives_the_upper_part_to_the_new_range() -> None:
    machine = make_machine()
    assert type(admit(machine, Split(b"\x10m", 7))) is Proposal
    applied = apply(machine, Split(b"\x10m", 7))
    assert type(applied.reply) is SplitResponse
    left, right = applied.reply.left, applied.reply.right
    assert (left.group_id, left.start, left.end, left.range_version) == (3, b"\x01", b"\x10m", 2)
    assert (right.group_id, right.start, right.end, right.range_version) == (7, b"\x10m", b"\xff", 2)
    assert left.replicas == right.replicas
    assert (machine.start, machine.end, machine.range_version) == (b"\x01", b"\x10m", 2)


def test_right_side_starts_with_same_members_and_its_own_state() -> None:
    machine = make_machine()
    (effect,) = apply(machine, Split(b"\x10m", 7)).effects
    assert (effect.group_id, effect.replica_id) == (7, 0), "each node finds its own replica in the configuration"
    assert decode_configuration(effect.configuration) == THREE_VOTERS
    right = make_machine(is_leader=False)
    right.restore(effect.machine_state)
    assert (right.start, right.end, right.range_version) == (b"\x10m", b"\xff", 2)


def test_leader_and_follower_split_identically() -> None:
    one, other = (apply(make_machine(is_leader=is_leader), Split(b"\x10m", 7)) for is_leader in (True, False))
    assert (one.reply, one.effects) == (other.reply, other.effects)


def test_duplicate_split_is_rejected() -> None:
    machine = make_machine()
    apply(machine, Split(b"\x10m", 7))
    duplicate = apply(machine, Split(b"\x10m", 7))
    assert type(duplicate.reply) is EpochNotMatch
    assert duplicate.effects == ()
    assert machine.range_version == 2


def test_split_at_a_range_boundary_is_rejected() -> None:
    for split_key in (b"\x01", b"\xff"):
        assert type(admit(make_machine(), Split(split_key, 7)).reply) is EpochNotMatch
        assert type(apply(make_machine(), Split(split_key, 7)).reply) is EpochNotMatch


def test_split_is_refused_during_a_membership_change() -> None:
    joint = Configuration(5, 9, THREE_VOTERS.voters[:2], outgoing=THREE_VOTERS.voters)
    with_learner = Configuration(5, 9, THREE_VOTERS.voters, learners=(Member(8, 80),))
    for configuration in (joint, with_learner):
        machine = make_machine(configuration)
        outcome = admit(machine, Split(b"\x10m", 7))
        assert type(outcome) is Answer
        assert type(outcome.reply) is Refused
        applied = apply(machine, Split(b"\x10m", 7))
        assert (type(applied.reply), applied.effects, machine.range_version) == (Refused, (), 1)


def test_split_with_an_invalid_key_or_group_id_is_refused() -> None:
    for split_key, group in ((b"", 7), (b"\x10" + b"k" * 5000, 7), (b"\x10m", 0)):
        with pytest.raises(ValueError):
            Split(split_key, group).check()


def test_size_split_key_is_near_the_middle() -> None:
    machine = make_machine()
    for index in range(100):
        machine.mvcc.view.put(encode_key(b"\x10%02d" % index), version_suffix(1), b"x" * 100)
        machine.mvcc.statistics.added_bytes += 100
    request = Request(0, 1, 3, 1, b"", FindSizeSplitKey(), 0.0)
    answers = [machine.read(request, 0.0) for _ in range(3)]
    keys = [answer.reply.key for answer in answers if type(answer) is Answer and type(answer.reply) is SplitKeyResponse]
    assert keys[-1] is not None
    assert b"\x1040" < keys[-1] < b"\x1060"


def test_range_with_one_key_refuses_to_find_a_split_key() -> None:
    machine = make_machine()
    for commit_ts in range(1, 100):
        machine.mvcc.view.put(encode_key(b"\x10hot"), version_suffix(commit_ts), b"x" * 100)
        machine.mvcc.statistics.added_bytes += 100
    answer = machine.read(Request(0, 1, 3, 1, b"", FindSizeSplitKey(), 0.0), 0.0)
    assert type(answer) is Answer and type(answer.reply) is Refused


def test_controller_pauses_between_steps_of_the_split_key_scan() -> None:
    cluster = Cluster(1, scheduling=False)
    cluster.groups[1].scan_steps = 2
    start(cluster, SplitBySize(1))
    for steps in (1, 2):
        assert cluster.sent_requests() == ["FindSizeSplitKey"] * steps
        cluster.run(0.25)
    assert cluster.sent_requests() == ["FindSizeSplitKey"] * 3 + ["Split"]
