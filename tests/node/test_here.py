"""What a node answers its own flows at once, and what goes the ordinary way; how callers' flows begin."""

from types import SimpleNamespace
from typing import Any

import pytest

from argosy.testing.disk import Disk, MemoryJournal
from argosy.testing.rows import MemoryState
from node.codec import encode
from node.config import LOOKS_PER_STEP, POSTPONED_MAX, Settings
from node.flow import AT_ONCE_MAX, HERE, Behind, Flow, Flows, Send, Sleep
from node.group import encode_mark
from node.here import Here
from node.host import FLOW_ROUNDS_MAX, Host
from node.machine import Answer, Applied, Proposal, Wait
from node.messages import OVERLOADED, AskProgress, Done
from node.ports import Assembly, Effects, Frame, Hello, Identity, Kind, LinkUp, Role, Synced
from node.raft.messages import Configuration, Member
from node.replicas import FIRST
from ranges.placement.messages import PutNode
from txn.queries import Read, Scan

GROUP, SELF = 5, 2
ONCE = Read((b"\x10a",), 0)  # wants a tick
STATED = Read((b"\x10a",), 7 << 16)
LONG = Scan(b"\x10a", b"\x10b", 7 << 16, 0, 0, False)
COMMAND = PutNode(9, 1, "n9:1")


class Machine:
    """Tells what it was asked; `waits` makes every question wait; each looks at `looks` keys."""

    configuration = Configuration(1, 2, (Member(1, SELF),))
    moves = 0

    def __init__(self, mark: bytes = b"") -> None:
        self._mark = mark
        self.waits = False
        self.looks = 0
        self.asked: list[tuple[Any, int, int]] = []
        self.flows: list[Flow[Any]] = []

    def mark(self) -> bytes:
        return self._mark

    def span(self) -> tuple[bytes, bytes]:
        return b"", b""

    def admit(self, request: Any, now: float) -> Proposal:
        return Proposal(b"")

    def apply(self, body: bytes, request: Any) -> Applied:
        return Applied(Done())

    def read(self, request: Any, now: float) -> Answer | Wait:
        self.asked.append((request.message, request.span, request.tick))
        request.looks = self.looks
        return Wait(("later",)) if self.waits else Answer(Done())

    def lead(self, term: int) -> None: ...

    def follow(self) -> None: ...

    def duties(self, now: float) -> list[Flow[Any]]:
        flows, self.flows = self.flows, []
        return flows


class Fake:
    """As much of a host as `Here` looks at: one group, led in term 3 under a lease until 10, the time being 9."""

    def __init__(self) -> None:
        self.machine = Machine()
        self.raft = SimpleNamespace(term=3, lease_until=10.0)
        self.group = SimpleNamespace(leading=3, machine=self.machine, raft=self.raft)
        self.replicas = SimpleNamespace(groups={GROUP: self.group})
        self.identity = SimpleNamespace(node=SELF)
        self.now, self.looks = 9.0, 0
        self.tick: int | None = 12 << 16
        self.assembly = SimpleNamespace(tick=lambda: self.tick)
        self.here = Here(self)  # type: ignore[arg-type]
        self.flows = Flows(lambda copy, wish: None, self.here.answer)
        self.started: list[Flow[Any]] = []

    def start(self, flow: Flow[Any]) -> None:
        self.started.append(flow)

    def answer(self, message: Any, node: int = HERE, group: int = GROUP) -> Any:
        return self.here.answer(Send(node, group, 4, message, 1.0))


@pytest.mark.parametrize("node", [HERE, SELF])
def test_a_leader_with_a_lease_answers_at_once(node: int) -> None:
    fake = Fake()
    assert fake.answer(STATED, node) == Done()
    assert fake.answer(ONCE, node) == Done()
    assert fake.machine.asked == [(STATED, 4, 0), (ONCE, 4, 12 << 16)], "the second one at a tick"


def test_what_is_not_for_this_node_or_is_no_query_leaves() -> None:
    fake = Fake()
    assert fake.answer(STATED, node=1) is None
    assert fake.answer(STATED, group=6) is None
    assert fake.answer(COMMAND) is None
    assert fake.answer(AskProgress()) is None
    assert fake.answer(Done()) is None
    assert fake.machine.asked == []


def test_without_lease_leadership_or_machine_nothing_is_answered() -> None:
    for change in (
        {"raft": SimpleNamespace(term=3, lease_until=9.0)},
        {"raft": SimpleNamespace(term=4, lease_until=10.0)},
        {"leading": 0},
        {"machine": None},
    ):
        fake = Fake()
        vars(fake.group).update(change)
        assert fake.answer(STATED) is None and fake.machine.asked == [], change


def test_what_would_wait_is_not_answered() -> None:
    fake = Fake()
    fake.machine.waits = True
    assert fake.answer(STATED) is None
    fake.machine.waits, fake.tick = False, None
    assert fake.answer(ONCE) is None, "its tick would be waited for"
    assert fake.answer(STATED) == Done()


def test_a_group_that_is_only_asked_still_does_its_duties() -> None:
    fake = Fake()
    duty = _ticks(1)
    fake.machine.flows = [duty]
    fake.answer(STATED)
    assert fake.started == [duty]


class Lone:
    """A host with one group of one voter, its disk in the test's hands."""

    def __init__(self) -> None:
        disk, later = Disk(), lambda seconds, act: None
        self.machine = Machine(b"m")
        disk.marks[GROUP] = (1, encode_mark(1, Machine.configuration, b"m", FIRST))
        routes = SimpleNamespace(address=lambda node: None, control_nodes=lambda: (), learn_control=lambda nodes: None)
        assembly = Assembly(lambda number, mark, view: self.machine, {}, _ticks, lambda: 12 << 16, routes)  # type: ignore[arg-type]
        self.now = 100.0
        self.host = Host(
            Identity(b"c" * 16, SELF, 1, "n2:1"),
            MemoryJournal(disk, later, lambda: 0.0),
            MemoryState(disk, later, lambda: 0.0),
            assembly,
            lambda: 0.5,
            Settings(),
            self.now,
        )
        self.ended: list[Any] = []

    def step(self, *events: Any) -> Effects:
        return self.host.step(self.now, events)

    def lead(self) -> None:
        for _ in range(6):
            self.now = max(self.now, min(self.host.wake_at, self.now + 10.0))
            effects = self.step()
            while effects.record is not None:
                effects = self.step(Synced(effects.record.sequence))
        assert self.host.replicas.groups[GROUP].leading

    def begin(self, *wishes: Any) -> bool:
        return self.host.begin(self.now, _asks(*wishes), lambda value, error: self.ended.append(value))


def _ticks(count: int) -> Flow[int | None]:
    return 12 << 16
    yield


def _asks(*wishes: Any) -> Flow[list[Any]]:
    got = []
    for wish in wishes:
        got.append((yield wish))
    return got


def send(message: Any) -> Send:
    return Send(HERE, GROUP, 4, message, 1.0)


def test_a_caller_whose_question_needs_no_wait_needs_no_step() -> None:
    lone = Lone()
    lone.lead()
    due = lone.host.wake_at
    assert due > lone.now
    lone.begin(send(ONCE), send(STATED))
    assert lone.ended == [[Done(), Done()]]
    assert lone.host.wake_at == due, "nothing is left to do"


def test_whoever_asks_what_is_known_is_told_unless_that_leaves_something_to_do() -> None:
    lone = Lone()
    lone.lead()
    lone.now += 0.001
    assert lone.host.ask(lone.now, send(ONCE)) == Done() and lone.host.now == lone.now
    assert lone.host.ask(lone.now, send(COMMAND)) is None
    lone.machine.flows = [_ticks(1)]
    assert lone.host.ask(lone.now, send(ONCE)) is None
    assert lone.host.wake_at == lone.now, "there is a duty"


def test_a_caller_hears_whether_its_flow_has_left_anything_to_do() -> None:
    lone = Lone()
    lone.lead()
    assert not lone.begin(send(ONCE), send(STATED))
    assert lone.begin(Behind(_asks(Sleep(1.0)))), "a time"
    lone.machine.flows = [_ticks(1)]
    assert lone.begin(send(ONCE)), "a duty"


def test_a_command_is_due_at_once_and_answered_by_the_steps() -> None:
    lone = Lone()
    lone.lead()
    lone.now += 0.001
    lone.begin(send(STATED), send(COMMAND))
    assert lone.ended == [] and lone.host.wake_at == lone.now
    record = lone.step().record
    assert record is not None
    lone.step(Synced(record.sequence))
    assert lone.ended == [[Done(), Done()]]
    assert lone.host.wake_at > lone.now


def test_a_flow_behind_begins_with_the_next_round_and_is_due() -> None:
    """Never where it is asked for: that may be in the middle of a group's cycle, or of another flow."""
    lone = Lone()
    lone.lead()
    lone.host.start(_asks(send(STATED)), lambda value, error: lone.ended.append(value))
    assert lone.ended == [] and lone.host.wake_at == lone.now
    lone.step()
    assert lone.ended == [[Done()]]


def test_a_flow_that_asks_on_and_on_lets_the_step_end() -> None:
    """As a query that looks something up for each of a million rows."""
    lone = Lone()
    lone.lead()
    lone.begin(*[send(STATED)] * (2 * AT_ONCE_MAX * FLOW_ROUNDS_MAX))
    lone.step()
    assert lone.ended == [] and lone.host.wake_at == lone.now, "it goes on at once"
    lone.step()
    lone.step()
    assert len(lone.ended) == 1


def test_long_queries_that_come_together_are_spread_over_steps() -> None:
    lone = Lone()
    lone.lead()
    lone.machine.looks = LOOKS_PER_STEP
    count = POSTPONED_MAX + 2
    rows = [(copy, GROUP, 4, encode(LONG)) for copy in range(count)] + [(count, GROUP, 4, encode(STATED))]
    done, busy = encode(Done()), encode(OVERLOADED)
    ((_, _, replies),) = lone.step(Frame(7, Kind.REQUESTS, tuple(rows))).sends
    assert replies == ((0, done), (count - 1, busy), (count, done)), "what is short does not wait"
    for copy in range(1, count - 1):
        assert lone.host.wake_at == lone.now
        ((_, _, replies),) = lone.step(Frame(7, Kind.REQUESTS, rows[-2:][:1])).sends
        assert replies[0] == (copy, done), "who came first goes first"


def test_a_flow_of_long_queries_lets_others_have_their_turn() -> None:
    lone = Lone()
    lone.lead()
    lone.machine.looks = LOOKS_PER_STEP
    lone.begin(*[send(LONG)] * 4)
    for asked in (1, 2, 3):
        assert len(lone.machine.asked) == asked and lone.host.wake_at == lone.now
        lone.step()
    assert len(lone.ended) == 1


def test_groups_cycle_until_they_rest_however_long_that_takes(monkeypatch: pytest.MonkeyPatch) -> None:
    """What they leave undone has no time of its own: no next step would come for it."""
    lone, cycled = Lone(), list[Any]()
    lone.lead()

    def cycle(group: Any) -> None:
        cycled.append(group)
        if len(cycled) < 2 * FLOW_ROUNDS_MAX:
            lone.host.touch(group)

    monkeypatch.setattr(lone.host, "_cycle", cycle)
    lone.host.touch(lone.host.replicas.groups[GROUP])
    lone.step()
    assert len(cycled) == 2 * FLOW_ROUNDS_MAX


def test_what_a_flow_sends_in_a_step_leaves_with_it_and_makes_no_other_due() -> None:
    lone = Lone()
    lone.lead()
    lone.host.start(_asks(Send(3, 9, 1, ONCE, 1.0)))
    lone.step()
    assert lone.host.wake_at > lone.now


def test_a_caller_that_comes_after_a_long_rest_is_timed_from_now() -> None:
    lone = Lone()
    lone.lead()
    lone.now += 3_000.0
    lone.begin(Send(3, 9, 1, ONCE, 1.0))
    lone.step()
    assert lone.ended == [], "its second has only begun"
    lone.now += 1.0
    lone.step()
    assert lone.ended == [[None]]


def test_what_a_flow_sends_upon_a_reply_after_a_long_rest_is_timed_from_now() -> None:
    lone = Lone()
    lone.lead()
    hello = Hello(Role.NODE, b"c" * 16, 3, 1, "n3:1", ())
    lone.step(LinkUp(7, hello))
    lone.begin(Send(3, 9, 1, ONCE, 50.0), Send(3, 9, 1, ONCE, 1.0))
    lone.step()
    lone.now += 30.0
    lone.step(Frame(7, Kind.REPLIES, ((1, encode(Done())),)))
    assert lone.ended == [], "the second one has its whole time before it"
    lone.now += 1.0
    lone.step()
    assert lone.ended == [[Done(), None]]
