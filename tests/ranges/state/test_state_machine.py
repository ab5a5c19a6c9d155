"""The range machine around its commands: gates, opening, stamps, memory, splits, marks."""

from collections.abc import Sequence
from typing import ClassVar

import pytest

from argosy.node.base.codec import Message, encode
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent, RangeNotReady
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.protocol.messages import AllocateGroup, GetTimestamps
from argosy.ranges.state import split_finder
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from tests.ranges.support.fakes import FakeView, no_resolver

NAME = b"n" * 16


class Touch(split_finder.KeyedRequest, Message, frozen=True, tag=250):
    """A command of one key that writes a version where the leader chose."""

    key: bytes
    kind: ClassVar[str] = "command"
    needs_timestamp: ClassVar[bool] = False

    def within(self, start: bytes, end: bytes) -> bool:
        return start <= self.key < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        return self.key, self.key

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        commit = machine.active_leader_state.choose_commit_ts(self.key, request.ts, request.ts, 0)
        machine.active_leader_state.register_write(self.key, commit)
        return machine.propose(request, commit, (1, 2, 3))

    def apply(self, machine: RangeStateMachine, commit: int, tick: int, commits: Sequence[int]) -> ApplyResult:
        assert tuple(commits) == (1, 2, 3) and tick
        machine.mvcc.put_version(encode_key(self.key), commit, NAME, b"")
        return ApplyResult(Done(), ("a token",))

    def release(self, memory: RangeLeaderState, commit: int, commits: Sequence[int]) -> Sequence[bytes]:
        return (self.key,) if memory.release_write(self.key, commit) else ()


class Look(split_finder.KeyedRequest, Message, frozen=True, tag=251):
    """A query of one key."""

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


class Fixture:
    """A machine over [a, z) of group 4, with an oracle that answers what it is told to."""

    def __init__(self) -> None:
        self.view = FakeView()
        self.oracle: list[int | None] = []
        self.machine = RangeStateMachine(4, self.view, RangeState(key("a"), key("z")).pack(), no_resolver, self.tick)

    def tick(self) -> Coro[int | None]:
        return self.oracle.pop(0)
        yield

    def open(self) -> "Fixture":
        self.machine.on_become_leader(1)
        self.machine.active_leader_state.writes_enabled = True
        return self

    def request(self, body: Touch | Look, span: int = 1, tick: int = 9 * TIMESTAMP_STEP) -> Request:
        return Request(0, 1, 4, span, encode(body), body, 0.0, tick)

    def propose(self, body: Touch, span: int = 1) -> tuple[bytes, Request]:
        request = self.request(body, span)
        outcome = self.machine.admit(request, 0.0)
        assert type(outcome) is Proposal
        return outcome.header + request.body, request


def test_a_range_that_is_watched_finds_the_middle_of_what_both_doors_are_asked_for() -> None:
    one = Fixture().open()
    machine = one.machine

    def ask(requests: int) -> None:
        for place in range(requests):
            name = "b" if place % 4 == 0 else f"m{place % 7}"
            if place % 3:
                one.propose(Touch(key(name)))
            else:
                machine.read(one.request(Look(key(name))), 0.0)

    ask(100)
    assert machine.request_count == 100
    assert machine.find_load_split_key(10.0) == (False, None), "what came before it was watched does not count"
    assert machine.find_load_split_key(20.0) == (True, None)
    assert machine.find_load_split_key(20.0) == (False, None)
    ask(1000)
    done, middle = machine.find_load_split_key(30.0)
    assert done
    assert middle in (key("m2"), key("m3")), "a quarter is below m0, and each of seven keys has as much of the rest"
    machine.find_load_split_key(30.0)
    machine.on_step_down()
    machine.on_become_leader(2)
    assert machine.find_load_split_key(40.0) == (False, None), "another leadership begins anew"


def test_a_mark_holds_all_that_is_not_rows() -> None:
    one = Fixture().machine
    one.raise_min_start_ts(7)
    one.raise_safe_point(5)
    one.mvcc.size = 1234
    other = RangeStateMachine(4, FakeView(), one.encode_state(), no_resolver, Fixture().tick)
    assert (other.start, other.end, other.range_version) == (key("a"), key("z"), 1)
    assert (other.min_start_ts, other.safe_point, other.size) == (7, 5, 1234)
    assert other.encode_state() == one.encode_state()
    assert other.span() == (encode_key(key("a")), encode_key(key("z")))


def test_a_mark_of_another_length_is_refused() -> None:
    with pytest.raises(AssertionError, match="expected another length"):
        Fixture().machine.restore(RangeState(b"a", b"z").pack() + b"?")


def test_closed_and_safe_never_fall_and_safe_is_closed() -> None:
    machine = Fixture().machine
    machine.raise_safe_point(5)
    machine.raise_min_start_ts(3)
    machine.raise_safe_point(4)
    assert (machine.min_start_ts, machine.safe_point) == (5, 5)


# -- M1 ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("body", [Touch(key("b")), Look(key("b"))])
def test_another_span_version_is_answered_by_both_doors(body: Touch | Look) -> None:
    machine = Fixture().open().machine
    machine.configuration = Configuration(3, 9, (Member(2, 7), Member(1, 5)), learners=(Member(4, 6),))
    door = machine.admit if body.kind == "command" else machine.read
    replicas = (ReplicaDescriptor(5, 1, True), ReplicaDescriptor(7, 2, True), ReplicaDescriptor(6, 4, False))
    stale = EpochNotMatch((RangeDescriptor(4, key("a"), key("z"), 1, 3, replicas),))
    assert door(Fixture().request(body, span=0), 0.0) == Answer(stale)
    assert door(Fixture().request(body, span=2), 0.0) == Answer(RangeNotReady())


@pytest.mark.parametrize("text", ["A", "z"])
def test_keys_elsewhere_are_answered_with_the_descriptor(text: str) -> None:
    machine = Fixture().open().machine
    for body in (Touch(key(text)), Look(key(text))):
        outcome = (machine.admit if body.kind == "command" else machine.read)(Fixture().request(body), 0.0)
        assert type(outcome) is Answer and type(outcome.reply) is EpochNotMatch


def test_what_a_split_overtakes_is_refused_at_application_and_released() -> None:
    fixture = Fixture().open()
    machine = fixture.machine
    near, far = fixture.propose(Touch(key("b"))), fixture.propose(Touch(key("n")))
    assert type(machine.read(fixture.request(Look(key("n"))), 0.0)) is Wait
    machine.split(key("m"), 5)
    applied = [machine.apply(*each) for each in (near, far)]
    assert [type(each.reply) for each in applied] == [EpochNotMatch, EpochNotMatch]
    assert [list(each.wake_tokens) for each in applied] == [[], [("key", key("n"))]]
    assert not machine.active_leader_state.in_flight and not fixture.view.values


# -- L2 ------------------------------------------------------------------------------------------------------------


def test_a_new_leader_reads_at_once_and_writes_when_it_has_its_tick() -> None:
    fixture = Fixture()
    machine = fixture.machine
    machine.on_become_leader(1)
    assert machine.read(fixture.request(Look(key("b"))), 0.0) == Answer(Done())
    outcome = machine.admit(fixture.request(Touch(key("b"))), 0.0)
    assert type(outcome) is Wait and outcome.token == ("open", 4)
    fixture.oracle = [None, 12 * TIMESTAMP_STEP]
    (duty,) = machine.background_tasks(0.0)
    assert not machine.background_tasks(0.0), "a duty is handed out once"
    assert type(next(duty)) is Sleep and not machine.active_leader_state.writes_enabled
    assert next(duty, "done") == "done" and machine.active_leader_state.writes_enabled
    assert machine.active_leader_state.max_read_ts(key("b")) == 12 * TIMESTAMP_STEP
    # The flow behind a waiting write finds that it is done.
    assert outcome.coroutine is not None and next(outcome.coroutine, "done") == "done"


def test_a_tick_that_comes_after_another_election_opens_nothing() -> None:
    fixture = Fixture()
    fixture.machine.on_become_leader(1)
    fixture.oracle = [None, 12 * TIMESTAMP_STEP]
    (duty,) = fixture.machine.background_tasks(0.0)
    next(duty)
    fixture.machine.on_step_down()
    fixture.machine.on_become_leader(2)
    assert next(duty, "done") == "done"
    assert not fixture.machine.active_leader_state.writes_enabled and fixture.oracle == [12 * TIMESTAMP_STEP], (
        "nor is another one asked for"
    )


def test_who_does_not_lead_has_no_memory() -> None:
    fixture = Fixture().open()
    fixture.machine.on_step_down()
    assert fixture.machine.leader_state is None and not fixture.machine.background_tasks(0.0)
    with pytest.raises(AssertionError, match="does not lead"):
        fixture.machine.admit(fixture.request(Touch(key("b"))), 0.0)


# -- application ---------------------------------------------------------------------------------------------------


def test_leader_and_follower_do_the_same_with_an_entry() -> None:
    leader, follower = Fixture().open(), Fixture()
    body, request = leader.propose(Touch(key("b")))
    led, followed = leader.machine.apply(body, request), follower.machine.apply(body, None)
    assert led == followed
    assert (
        leader.view.values == follower.view.values and leader.machine.encode_state() == follower.machine.encode_state()
    )


def test_wakes_of_a_release_come_after_those_of_the_command() -> None:
    fixture = Fixture().open()
    entry = fixture.propose(Touch(key("b")))
    wait = fixture.machine.read(fixture.request(Look(key("b"))), 0.0)
    assert type(wait) is Wait and wait.coroutine is None
    assert list(fixture.machine.apply(*entry).wake_tokens) == ["a token", wait.token]


def test_an_intents_token_is_woken_where_somebody_waits_and_only_there() -> None:
    fixture = Fixture().open()
    machine = fixture.machine
    machine.mvcc.put_intent(Intent(key("b"), NAME, 1, 1, 1, key("b"), (), True), b"")
    assert machine.intent_wake_tokens(key("b"), NAME) == machine.txn_wake_tokens(NAME), (
        "who waits for the verdict is not in the table"
    )
    wait = machine.read(fixture.request(Look(key("b"))), 0.0)
    assert type(wait) is Wait and wait.coroutine is not None
    decided = machine.wait_for_txn(NAME, 1.0).token
    assert machine.intent_wake_tokens(key("b"), NAME) == (wait.token, decided), (
        "it may be the primary's: its version says the fate"
    )
    assert machine.intent_wake_tokens(key("b"), NAME) == (decided,)
    machine.on_step_down()
    assert machine.intent_wake_tokens(key("b"), NAME) == machine.txn_wake_tokens(NAME) == ()


# -- splits --------------------------------------------------------------------------------------------------------


def test_a_split_moves_the_end_and_no_row() -> None:
    fixture = Fixture()
    machine = fixture.machine
    for text in "bcnx":
        machine.mvcc.put_version(encode_key(key(text)), TIMESTAMP_STEP, NAME, b"value")
    machine.raise_min_start_ts(3)
    machine.raise_safe_point(2)
    rows, size = dict(fixture.view.values), machine.size
    machine.configuration = Configuration(1, 3, (Member(1, 5),))
    beside, mark, wakes = machine.split(key("m"), 5)
    right = RangeStateMachine(5, fixture.view, mark, no_resolver, fixture.tick)
    assert (machine.start, machine.end, machine.range_version) == (key("a"), key("m"), 2)
    assert (right.start, right.end, right.range_version) == (key("m"), key("z"), 2)
    assert (right.min_start_ts, right.safe_point) == (machine.min_start_ts, machine.safe_point) == (3, 2)
    assert machine.size + right.size == size and fixture.view.values == rows and list(wakes) == []
    assert beside == RangeDescriptor(5, key("m"), key("z"), 2, 1, (ReplicaDescriptor(5, 1, True),))
    assert machine.routing_error(1) == EpochNotMatch((machine.descriptor, beside))


def test_a_split_wakes_who_waits_for_a_settlement() -> None:
    fixture = Fixture().open()
    for text in "xb":
        fixture.machine.mvcc.put_intent(Intent(key(text), NAME, 1, 1, 1, key(text), (), True), b"")
        fixture.machine.read(fixture.request(Look(key(text))), 0.0)
    *_, wakes = fixture.machine.split(key("m"), 5)
    assert list(wakes) == [("intent", key("b"), NAME), ("intent", key("x"), NAME)]
    assert not fixture.machine.active_leader_state.parked


@pytest.mark.parametrize("text", ["a", "z", "A"])
def test_a_split_outside_is_impossible(text: str) -> None:
    with pytest.raises(AssertionError, match="does not lie inside"):
        Fixture().machine.split(key(text), 5)


def middle(machine: RangeStateMachine) -> tuple[int, bytes | None]:
    """How many steps a walk for the middle takes before its last one, and what it finds."""
    steps = 0
    while not (said := machine.find_size_split_key())[0]:
        steps += 1
    return steps, said[1]


def test_the_sampler_finds_the_middle_in_steps_of_bounded_work(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(split_finder, "SPLIT_SCAN_ROWS_MAX", 10)
    machine = Fixture().machine
    for number in range(100):
        machine.mvcc.put_version(
            encode_key(key(f"k{number:02}")), TIMESTAMP_STEP, NAME, b"v" * (1 if number < 90 else 81)
        )
    steps, found = middle(machine)
    assert steps == 9 and found is not None and key("k60") < found < key("k65")
    assert machine.find_size_split_key() == (True, found), "a range keeps its middle until it is split"
    machine.split(found, 5)
    assert machine.find_size_split_key() == (False, None), "and then looks anew"


def test_a_range_of_one_key_has_no_middle_and_says_so_after_steps_of_bounded_work(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(split_finder, "SPLIT_SCAN_ROWS_MAX", 10)
    machine = Fixture().machine
    assert middle(machine) == (0, None)
    for at in range(1, 50):
        machine.mvcc.put_version(encode_key(key("a")), at, NAME, b"value")
    assert middle(machine) == (4, None)
    machine.mvcc.put_version(encode_key(key("b")), 1, NAME, b"value")
    assert middle(machine) == (4, key("b"))


def test_a_descriptor_prints_itself_in_one_line() -> None:
    where = (ReplicaDescriptor(5, 1, True), ReplicaDescriptor(7, 2, False))
    assert str(RangeDescriptor(4, b"a", b"z", 2, 3, where)) == "g4 [b'a', b'z') v2.3 n5 n7?"


def test_what_is_meant_for_group_0_is_refused_and_ends_nothing():
    fixture = Fixture().open()
    for ask, meant in ((fixture.machine.read, GetTimestamps(1)), (fixture.machine.admit, AllocateGroup())):
        answer = ask(fixture.request(meant), 0.0)
        assert type(answer) is Answer and type(answer.reply) is EpochNotMatch
