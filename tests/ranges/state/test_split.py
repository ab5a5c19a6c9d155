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
from tests.ranges.placement.controller.test_controller import Cluster, start
from tests.ranges.support.fakes import FakeView

THREE = Configuration(4, 9, (Member(1, 10), Member(2, 20), Member(5, 50)))


def _tick() -> Coro[int | None]:
    return 1 << 20
    yield


def machine(configuration: Configuration = THREE, *, leads: bool = True) -> RangeStateMachine:
    def settle(_: Any) -> Coro[None]:
        raise AssertionError("nothing to settle")

    made = RangeStateMachine(3, FakeView(), RangeState(b"\x01", b"\xff").pack(), settle, _tick)
    made.configuration = configuration
    if leads:
        made.on_become_leader(1)
        for flow in made.background_tasks(0.0):
            with pytest.raises(StopIteration):
                flow.send(None)
    return made


def admit(each: RangeStateMachine, message: Any, span: int = 1) -> Any:
    return each.admit(Request(0, 1, 3, span, encode(message), message, 0.0), 0.0)


def apply(each: RangeStateMachine, message: Any, span: int = 1) -> ApplyResult:
    stamp = b"".join(number.to_bytes(size) for number, size in ((0, 8), (0, 8), (span, 4), (0, 4)))
    return each.apply(stamp + encode(message), None)


def test_the_left_keeps_its_start_and_the_right_takes_the_rest() -> None:
    each = machine()
    assert type(admit(each, Split(b"\x10m", 7))) is Proposal
    applied = apply(each, Split(b"\x10m", 7))
    assert type(applied.reply) is SplitResponse
    left, right = applied.reply.left, applied.reply.right
    assert (left.group_id, left.start, left.end, left.range_version) == (3, b"\x01", b"\x10m", 2)
    assert (right.group_id, right.start, right.end, right.range_version) == (7, b"\x10m", b"\xff", 2)
    assert left.replicas == right.replicas
    assert (each.start, each.end, each.range_version) == (b"\x01", b"\x10m", 2)


def test_the_right_begins_with_the_same_members_and_its_own_mark() -> None:
    each = machine()
    (effect,) = apply(each, Split(b"\x10m", 7)).effects
    assert (effect.group_id, effect.replica_id) == (7, 0), "each node finds its own replica in the configuration"
    assert decode_configuration(effect.configuration) == THREE
    right = machine(leads=False)
    right.restore(effect.machine_state)
    assert (right.start, right.end, right.range_version) == (b"\x10m", b"\xff", 2)


def test_leader_and_follower_split_alike() -> None:
    one, other = (apply(machine(leads=leads), Split(b"\x10m", 7)) for leads in (True, False))
    assert (one.reply, one.effects) == (other.reply, other.effects)


def test_a_copy_that_comes_twice_splits_nothing() -> None:
    each = machine()
    apply(each, Split(b"\x10m", 7))
    again = apply(each, Split(b"\x10m", 7))
    assert type(again.reply) is EpochNotMatch
    assert again.effects == ()
    assert each.range_version == 2


def test_a_key_at_the_edge_or_outside_splits_nothing() -> None:
    for at in (b"\x01", b"\xff"):
        assert type(admit(machine(), Split(at, 7)).reply) is EpochNotMatch
        assert type(apply(machine(), Split(at, 7)).reply) is EpochNotMatch


def test_no_split_while_members_change() -> None:
    joint = Configuration(5, 9, THREE.voters[:2], outgoing=THREE.voters)
    learning = Configuration(5, 9, THREE.voters, learners=(Member(8, 80),))
    for configuration in (joint, learning):
        each = machine(configuration)
        outcome = admit(each, Split(b"\x10m", 7))
        assert type(outcome) is Answer
        assert type(outcome.reply) is Refused
        applied = apply(each, Split(b"\x10m", 7))
        assert (type(applied.reply), applied.effects, each.range_version) == (Refused, (), 1)


def test_a_split_at_no_key_or_into_no_group_is_refused() -> None:
    for at, group in ((b"", 7), (b"\x10" + b"k" * 500, 7), (b"\x10m", 0)):
        with pytest.raises(ValueError):
            Split(at, group).check()


def test_the_key_to_split_at_is_near_the_middle() -> None:
    each = machine()
    for place in range(100):
        each.mvcc.view.put(encode_key(b"\x10%02d" % place), version_suffix(1), b"x" * 100)
        each.mvcc.size += 100
    request = Request(0, 1, 3, 1, b"", FindSizeSplitKey(), 0.0)
    answers = [each.read(request, 0.0) for _ in range(3)]
    keys = [answer.reply.key for answer in answers if type(answer) is Answer and type(answer.reply) is SplitKeyResponse]
    assert keys[-1] is not None
    assert b"\x1040" < keys[-1] < b"\x1060"


def test_a_range_of_one_key_is_not_asked_again_where_to_split() -> None:
    each = machine()
    for commit in range(1, 100):
        each.mvcc.view.put(encode_key(b"\x10hot"), version_suffix(commit), b"x" * 100)
        each.mvcc.size += 100
    answer = each.read(Request(0, 1, 3, 1, b"", FindSizeSplitKey(), 0.0), 0.0)
    assert type(answer) is Answer and type(answer.reply) is Refused


def test_others_have_their_turn_between_two_steps_of_a_walk() -> None:
    cluster = Cluster(1, decides=False)
    cluster.groups[1].scan_steps = 2
    start(cluster, SplitBySize(1))
    for asked in (1, 2):
        assert cluster.told() == ["FindSizeSplitKey"] * asked
        cluster.run(0.25)
    assert cluster.told() == ["FindSizeSplitKey"] * 3 + ["Split"]
