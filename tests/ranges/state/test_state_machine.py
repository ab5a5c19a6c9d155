"""Tests of the range state machine: routing checks, new leaders, application, splits and durable state."""

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, Proposal, Request, Wait
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent, RangeNotReady
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.protocol.messages import AllocateGroup, GetTimestamps
from argosy.ranges.state import split_finder
from argosy.ranges.state.split_finder import LoadDivision
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine
from tests.ranges.state.state_machine_support import TXN_ID, PointRead, PointWrite, key
from tests.ranges.support.fakes import FakeView, no_resolver


class RangeFixture:
    """The state machine of range 4 over [a, z), with an oracle that returns the timestamps in `oracle`."""

    def __init__(self) -> None:
        self.view = FakeView()
        self.oracle: list[int | None] = []
        self.machine = RangeStateMachine(
            4, self.view, RangeState(key("a"), key("z")).pack(), no_resolver, self.get_timestamp
        )

    def get_timestamp(self, count: int) -> Coro[int | None]:
        return self.oracle.pop(0)
        yield

    def as_leader(self) -> "RangeFixture":
        self.machine.on_become_leader(1)
        self.machine.active_leader_state.writes_enabled = True
        return self

    def request(self, message: PointWrite | PointRead, range_version: int = 1, ts: int = 9 * TIMESTAMP_STEP) -> Request:
        return Request(0, 1, 4, range_version, encode(message), message, 0.0, ts)

    def propose(self, message: PointWrite, range_version: int = 1) -> tuple[bytes, Request]:
        request = self.request(message, range_version)
        outcome = self.machine.admit(request, 0.0)
        assert type(outcome) is Proposal
        return outcome.header + request.body, request


def test_load_sampling_counts_both_commands_and_queries() -> None:
    fixture = RangeFixture().as_leader()
    machine = fixture.machine

    def send_requests(requests: int) -> None:
        for index in range(requests):
            name = "b" if index % 4 == 0 else f"m{index % 7}"
            if index % 3:
                fixture.propose(PointWrite(key(name)))
            else:
                machine.read(fixture.request(PointRead(key(name))), 0.0)

    send_requests(100)
    assert machine.request_count == 100
    assert machine.find_load_split_key(10.0) is None, "requests before the sampling started do not count"
    assert machine.find_load_split_key(20.0) == LoadDivision()
    assert machine.find_load_split_key(20.0) is None
    send_requests(1000)
    (split_key,) = machine.find_load_split_key(30.0).keys
    assert split_key in (key("m2"), key("m3")), (
        "a quarter of the load is below m0, and seven keys share the rest equally"
    )
    machine.find_load_split_key(30.0)
    machine.on_step_down()
    machine.on_become_leader(2)
    assert machine.find_load_split_key(40.0) is None, "sampling restarts in a new term"


def test_encoded_state_holds_everything_except_the_rows() -> None:
    one = RangeFixture().machine
    one.raise_min_start_ts(7)
    one.raise_safe_point(5)
    one.mvcc.statistics.added_bytes = 1234
    other = RangeStateMachine(4, FakeView(), one.encode_state(), no_resolver, RangeFixture().get_timestamp)
    assert (other.start, other.end, other.range_version) == (key("a"), key("z"), 1)
    assert (other.min_start_ts, other.safe_point, other.size) == (7, 5, 1234)
    assert other.encode_state() == one.encode_state()
    assert other.span() == (encode_key(key("a")), encode_key(key("z")))


def test_encoded_state_with_wrong_length_is_refused() -> None:
    with pytest.raises(AssertionError, match="unexpected length"):
        RangeFixture().machine.restore(RangeState(b"a", b"z").pack() + b"?")


def test_gc_bounds_never_decrease_and_safe_point_raises_min_start_ts() -> None:
    machine = RangeFixture().machine
    machine.raise_safe_point(5)
    machine.raise_min_start_ts(3)
    machine.raise_safe_point(4)
    assert (machine.min_start_ts, machine.safe_point) == (5, 5)


# -- range version checks (rule M1) ----------------------------------------------------------------------------------


@pytest.mark.parametrize("message", [PointWrite(key("b")), PointRead(key("b"))])
def test_wrong_range_version_is_rejected_for_commands_and_queries(message: PointWrite | PointRead) -> None:
    machine = RangeFixture().as_leader().machine
    machine.configuration = Configuration(3, 9, (Member(2, 7), Member(1, 5)), learners=(Member(4, 6),))
    entry_point = machine.admit if message.kind == "command" else machine.read
    replicas = (ReplicaDescriptor(5, 1, True), ReplicaDescriptor(7, 2, True), ReplicaDescriptor(6, 4, False))
    stale = EpochNotMatch((RangeDescriptor(4, key("a"), key("z"), 1, 3, replicas),))
    assert entry_point(RangeFixture().request(message, range_version=0), 0.0) == Answer(stale)
    assert entry_point(RangeFixture().request(message, range_version=2), 0.0) == Answer(RangeNotReady())


@pytest.mark.parametrize("text", ["A", "z"])
def test_key_outside_the_range_gets_epoch_not_match(text: str) -> None:
    machine = RangeFixture().as_leader().machine
    for message in (PointWrite(key(text)), PointRead(key(text))):
        outcome = (machine.admit if message.kind == "command" else machine.read)(RangeFixture().request(message), 0.0)
        assert type(outcome) is Answer and type(outcome.reply) is EpochNotMatch


def test_write_ordered_after_a_split_is_rejected_and_released() -> None:
    fixture = RangeFixture().as_leader()
    machine = fixture.machine
    near, far = fixture.propose(PointWrite(key("b"))), fixture.propose(PointWrite(key("n")))
    assert type(machine.read(fixture.request(PointRead(key("n"))), 0.0)) is Wait
    machine.split(key("m"), 5)
    applied = [machine.apply(*each) for each in (near, far)]
    assert [type(each.reply) for each in applied] == [EpochNotMatch, EpochNotMatch]
    assert [list(each.wake_tokens) for each in applied] == [[], [("key", key("n"))]]
    assert not machine.active_leader_state.in_flight and not fixture.view.values


# -- the low-water mark of a new leader (rule L2) --------------------------------------------------------------------


def test_new_leader_serves_reads_but_delays_writes_until_low_water_mark() -> None:
    fixture = RangeFixture()
    machine = fixture.machine
    machine.on_become_leader(1)
    assert machine.read(fixture.request(PointRead(key("b"))), 0.0) == Answer(Done())
    outcome = machine.admit(fixture.request(PointWrite(key("b"))), 0.0)
    assert type(outcome) is Wait and outcome.token == ("open", 4)
    fixture.oracle = [None, 12 * TIMESTAMP_STEP]
    (task,) = machine.background_tasks(0.0)
    assert not machine.background_tasks(0.0), "the task is returned only once"
    assert type(next(task)) is Sleep and not machine.active_leader_state.writes_enabled
    assert next(task, "done") == "done" and machine.active_leader_state.writes_enabled
    assert machine.active_leader_state.max_read_ts(key("b")) == 12 * TIMESTAMP_STEP
    # The coroutine of the parked write finds that writes are already enabled.
    assert outcome.coroutine is not None and next(outcome.coroutine, "done") == "done"


def test_task_of_an_earlier_term_does_not_enable_writes() -> None:
    fixture = RangeFixture()
    fixture.machine.on_become_leader(1)
    fixture.oracle = [None, 12 * TIMESTAMP_STEP]
    (task,) = fixture.machine.background_tasks(0.0)
    next(task)
    fixture.machine.on_step_down()
    fixture.machine.on_become_leader(2)
    assert next(task, "done") == "done"
    assert not fixture.machine.active_leader_state.writes_enabled and fixture.oracle == [12 * TIMESTAMP_STEP], (
        "the task must not request another timestamp either"
    )


def test_follower_has_no_leader_state() -> None:
    fixture = RangeFixture().as_leader()
    fixture.machine.on_step_down()
    assert fixture.machine.leader_state is None and not fixture.machine.background_tasks(0.0)
    with pytest.raises(AssertionError, match="is not the leader"):
        fixture.machine.admit(fixture.request(PointWrite(key("b"))), 0.0)


# -- application ---------------------------------------------------------------------------------------------------


def test_leader_and_follower_apply_an_entry_identically() -> None:
    leader, follower = RangeFixture().as_leader(), RangeFixture()
    body, request = leader.propose(PointWrite(key("b")))
    on_leader, on_follower = leader.machine.apply(body, request), follower.machine.apply(body, None)
    assert on_leader == on_follower
    assert (
        leader.view.values == follower.view.values and leader.machine.encode_state() == follower.machine.encode_state()
    )


def test_release_tokens_are_woken_after_those_of_the_command() -> None:
    fixture = RangeFixture().as_leader()
    entry = fixture.propose(PointWrite(key("b")))
    wait = fixture.machine.read(fixture.request(PointRead(key("b"))), 0.0)
    assert type(wait) is Wait and wait.coroutine is None
    assert list(fixture.machine.apply(*entry).wake_tokens) == ["a token", wait.token]


def test_intent_token_is_woken_only_if_a_request_is_parked() -> None:
    fixture = RangeFixture().as_leader()
    machine = fixture.machine
    machine.mvcc.put_intent(Intent(key("b"), TXN_ID, 1, 1, 1, key("b"), (), True), b"")
    assert machine.intent_wake_tokens([key("b")], TXN_ID) == machine.txn_wake_tokens(TXN_ID), (
        "the transaction's token is always woken, because its waiters are not tracked in `parked`"
    )
    wait = machine.read(fixture.request(PointRead(key("b"))), 0.0)
    assert type(wait) is Wait and wait.coroutine is not None
    txn_token = machine.wait_for_txn(TXN_ID, 1.0).token
    assert machine.intent_wake_tokens([key("b")], TXN_ID) == (wait.token, txn_token), (
        "the intent may be the primary's, whose resolution decides the transaction"
    )
    assert machine.intent_wake_tokens([key("b")], TXN_ID) == (txn_token,)
    machine.on_step_down()
    assert machine.intent_wake_tokens([key("b")], TXN_ID) == machine.txn_wake_tokens(TXN_ID) == ()


# -- splits --------------------------------------------------------------------------------------------------------


def test_split_changes_the_end_key_without_moving_rows() -> None:
    fixture = RangeFixture()
    machine = fixture.machine
    for text in "bcnx":
        machine.mvcc.put_version(encode_key(key(text)), TIMESTAMP_STEP, TXN_ID, b"value")
    machine.raise_min_start_ts(3)
    machine.raise_safe_point(2)
    rows, size = dict(fixture.view.values), machine.size
    machine.configuration = Configuration(1, 3, (Member(1, 5),))
    sibling, state, wake_tokens = machine.split(key("m"), 5)
    right = RangeStateMachine(5, fixture.view, state, no_resolver, fixture.get_timestamp)
    assert (machine.start, machine.end, machine.range_version) == (key("a"), key("m"), 2)
    assert (right.start, right.end, right.range_version) == (key("m"), key("z"), 2)
    assert (right.min_start_ts, right.safe_point) == (machine.min_start_ts, machine.safe_point) == (3, 2)
    assert machine.size + right.size == size and fixture.view.values == rows and list(wake_tokens) == []
    assert sibling == RangeDescriptor(5, key("m"), key("z"), 2, 1, (ReplicaDescriptor(5, 1, True),))
    assert machine.routing_error(1) == EpochNotMatch((machine.descriptor, sibling))


def test_split_wakes_requests_parked_on_intents() -> None:
    fixture = RangeFixture().as_leader()
    for text in "xb":
        fixture.machine.mvcc.put_intent(Intent(key(text), TXN_ID, 1, 1, 1, key(text), (), True), b"")
        fixture.machine.read(fixture.request(PointRead(key(text))), 0.0)
    *_, wake_tokens = fixture.machine.split(key("m"), 5)
    assert list(wake_tokens) == [("intent", key("b"), TXN_ID), ("intent", key("x"), TXN_ID)]
    assert not fixture.machine.active_leader_state.parked


@pytest.mark.parametrize("text", ["a", "z", "A"])
def test_split_key_outside_the_range_fails_an_assertion(text: str) -> None:
    with pytest.raises(AssertionError, match="does not lie inside"):
        RangeFixture().machine.split(key(text), 5)


def scan_for_split_key(machine: RangeStateMachine) -> tuple[int, bytes | None]:
    """Scan for a size split key. Returns the number of steps before the last one, and the key."""
    steps = 0
    while not (result := machine.find_size_split_key())[0]:
        steps += 1
    return steps, result[1]


def test_size_split_key_is_found_in_bounded_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(split_finder, "SPLIT_SCAN_ROWS_MAX", 10)
    machine = RangeFixture().machine
    for number in range(100):
        machine.mvcc.put_version(
            encode_key(key(f"k{number:02}")), TIMESTAMP_STEP, TXN_ID, b"v" * (1 if number < 90 else 81)
        )
    steps, split_key = scan_for_split_key(machine)
    assert steps == 9 and split_key is not None and key("k60") < split_key < key("k65")
    assert machine.find_size_split_key() == (True, split_key), "the split key is cached until the range is split"
    machine.split(split_key, 5)
    assert machine.find_size_split_key() == (False, None), "a split restarts the scan"


def test_single_key_range_has_no_split_key_after_bounded_steps(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(split_finder, "SPLIT_SCAN_ROWS_MAX", 10)
    machine = RangeFixture().machine
    assert scan_for_split_key(machine) == (0, None)
    for ts in range(1, 50):
        machine.mvcc.put_version(encode_key(key("a")), ts, TXN_ID, b"value")
    assert scan_for_split_key(machine) == (4, None)
    machine.mvcc.put_version(encode_key(key("b")), 1, TXN_ID, b"value")
    assert scan_for_split_key(machine) == (4, key("b"))


def test_descriptor_is_formatted_on_one_line() -> None:
    replicas = (ReplicaDescriptor(5, 1, True), ReplicaDescriptor(7, 2, False))
    assert str(RangeDescriptor(4, b"a", b"z", 2, 3, replicas)) == "g4 [b'a', b'z') v2.3 n5 n7?"


def test_pd_request_sent_to_a_range_is_rejected_without_crashing():
    fixture = RangeFixture().as_leader()
    for entry_point, message in ((fixture.machine.read, GetTimestamps(1)), (fixture.machine.admit, AllocateGroup())):
        answer = entry_point(fixture.request(message), 0.0)
        assert type(answer) is Answer and type(answer.reply) is EpochNotMatch
