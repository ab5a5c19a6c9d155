"""What a node answers its own flows at once, and what goes the ordinary way; how callers' flows begin."""

from types import SimpleNamespace
from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import DEFERRED_QUERIES_MAX, KEYS_SCANNED_PER_STEP, NodeSettings
from argosy.node.base.coroutine import INLINE_REPLIES_MAX, LOCAL_NODE, Coro, CoroutineRunner, Send, Sleep, Spawn
from argosy.node.protocol.events import Connected, Effects, Frame, FrameKind, Hello, LogSynced, PeerRole
from argosy.node.protocol.messages import OVERLOADED, Done, GetProgress
from argosy.node.protocol.ports import NodeIdentity, StoreHooks
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Wait
from argosy.node.raft.messages import Configuration, Member
from argosy.node.raftstore.local_reads import LocalReader
from argosy.node.raftstore.store import COROUTINE_ROUNDS_MAX, Store
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.node.replica.replica import encode_replica_state
from argosy.ranges.placement.protocol.messages import PutNode
from argosy.testing.sim.disk import MemoryLogStore, SimDisk
from argosy.testing.sim.state_store import MemoryStateStore
from argosy.txn.requests.read import ReadRequest, ScanRequest

GROUP, SELF = 5, 2
ONCE = ReadRequest((b"\x10a",), 0)  # wants a tick
STATED = ReadRequest((b"\x10a",), 7 << 16)
LONG = ScanRequest(b"\x10a", b"\x10b", 7 << 16, 0, 0, False)
COMMAND = PutNode(9, 1, "n9:1")


class Machine:
    """Tells what it was asked; `waits` makes every question wait; each looks at `looks` keys."""

    configuration = Configuration(1, 2, (Member(1, SELF),))
    state_version = 0

    def __init__(self, mark: bytes = b"") -> None:
        self._mark = mark
        self.waits = False
        self.looks = 0
        self.asked: list[tuple[Any, int, int]] = []
        self.flows: list[Coro[Any]] = []

    def encode_state(self) -> bytes:
        return self._mark

    def span(self) -> tuple[bytes, bytes]:
        return b"", b""

    def admit(self, request: Any, now: float) -> Proposal:
        return Proposal(b"")

    def apply(self, body: bytes, request: Any) -> ApplyResult:
        return ApplyResult(Done())

    def read(self, request: Any, now: float) -> Answer | Wait:
        self.asked.append((request.message, request.range_version, request.ts))
        request.keys_scanned = self.looks
        return Wait(("later",)) if self.waits else Answer(Done())

    def on_become_leader(self, term: int) -> None: ...

    def follow(self) -> None: ...

    def background_tasks(self, now: float) -> list[Coro[Any]]:
        flows, self.flows = self.flows, []
        return flows


class Fake:
    """As much of a host as `Here` looks at: one group, led in term 3 under a lease until 10, the time being 9."""

    def __init__(self) -> None:
        self.machine = Machine()
        self.raft = SimpleNamespace(term=3, lease_until=10.0)
        self.group = SimpleNamespace(leader_term=3, machine=self.machine, raft=self.raft)
        self.replicas = SimpleNamespace(by_group={GROUP: self.group})
        self.identity = SimpleNamespace(node=SELF)
        self.now, self.keys_scanned = 9.0, 0
        self.tick: int | None = 12 << 16
        self.hooks = SimpleNamespace(try_timestamp=lambda: self.tick)
        self.here = LocalReader(self)  # type: ignore[arg-type]
        self.flows = CoroutineRunner(lambda copy, wish: None, self.here.try_read)
        self.started: list[Coro[Any]] = []

    def start_task(self, coroutine: Coro[Any]) -> None:
        self.started.append(coroutine)

    def answer(self, message: Any, node: int = LOCAL_NODE, group: int = GROUP) -> Any:
        return self.here.try_read(Send(node, group, 4, message, 1.0))


@pytest.mark.parametrize("node", [LOCAL_NODE, SELF])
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
    assert fake.answer(GetProgress()) is None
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
        disk, later = SimDisk(), lambda seconds, act: None
        self.machine = Machine(b"m")
        disk.replica_states[GROUP] = (1, encode_replica_state(1, Machine.configuration, b"m", INITIAL_ENTRY_ID))
        routes = SimpleNamespace(address=lambda node: None, pd_addresses=lambda: (), update_pd_nodes=lambda nodes: None)
        assembly = StoreHooks(lambda number, mark, view: self.machine, {}, _ticks, lambda: 12 << 16, routes)  # type: ignore[arg-type]
        self.now = 100.0
        self.host = Store(
            NodeIdentity(b"c" * 16, SELF, 1, "n2:1"),
            MemoryLogStore(disk, later, lambda: 0.0),
            MemoryStateStore(disk, later, lambda: 0.0),
            assembly,
            lambda: 0.5,
            NodeSettings(),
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
                effects = self.step(LogSynced(effects.record.sequence))
        assert self.host.replicas.by_group[GROUP].leader_term

    def begin(self, *wishes: Any) -> bool:
        return self.host.spawn(self.now, _asks(*wishes), lambda value, error: self.ended.append(value))


def _ticks(count: int) -> Coro[int | None]:
    return 12 << 16
    yield


def _asks(*wishes: Any) -> Coro[list[Any]]:
    got = []
    for wish in wishes:
        got.append((yield wish))
    return got


def send(message: Any) -> Send:
    return Send(LOCAL_NODE, GROUP, 4, message, 1.0)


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
    assert lone.host.try_read(lone.now, send(ONCE)) == Done() and lone.host.now == lone.now
    assert lone.host.try_read(lone.now, send(COMMAND)) is None
    lone.machine.flows = [_ticks(1)]
    assert lone.host.try_read(lone.now, send(ONCE)) is None
    assert lone.host.wake_at == lone.now, "there is a duty"


def test_a_caller_hears_whether_its_flow_has_left_anything_to_do() -> None:
    lone = Lone()
    lone.lead()
    assert not lone.begin(send(ONCE), send(STATED))
    assert lone.begin(Spawn(_asks(Sleep(1.0)))), "a time"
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
    lone.step(LogSynced(record.sequence))
    assert lone.ended == [[Done(), Done()]]
    assert lone.host.wake_at > lone.now


def test_a_flow_behind_begins_with_the_next_round_and_is_due() -> None:
    """Never where it is asked for: that may be in the middle of a group's cycle, or of another flow."""
    lone = Lone()
    lone.lead()
    lone.host.start_task(_asks(send(STATED)), lambda value, error: lone.ended.append(value))
    assert lone.ended == [] and lone.host.wake_at == lone.now
    lone.step()
    assert lone.ended == [[Done()]]


def test_a_flow_that_asks_on_and_on_lets_the_step_end() -> None:
    """As a query that looks something up for each of a million rows."""
    lone = Lone()
    lone.lead()
    lone.begin(*[send(STATED)] * (2 * INLINE_REPLIES_MAX * COROUTINE_ROUNDS_MAX))
    lone.step()
    assert lone.ended == [] and lone.host.wake_at == lone.now, "it goes on at once"
    lone.step()
    lone.step()
    assert len(lone.ended) == 1


def test_long_queries_that_come_together_are_spread_over_steps() -> None:
    lone = Lone()
    lone.lead()
    lone.machine.looks = KEYS_SCANNED_PER_STEP
    count = DEFERRED_QUERIES_MAX + 2
    rows = [(copy, GROUP, 4, encode(LONG)) for copy in range(count)] + [(count, GROUP, 4, encode(STATED))]
    done, busy = encode(Done()), encode(OVERLOADED)
    ((_, _, replies),) = lone.step(Frame(7, FrameKind.REQUESTS, tuple(rows))).sends
    assert replies == ((0, done), (count - 1, busy), (count, done)), "what is short does not wait"
    for copy in range(1, count - 1):
        assert lone.host.wake_at == lone.now
        ((_, _, replies),) = lone.step(Frame(7, FrameKind.REQUESTS, rows[-2:][:1])).sends
        assert replies[0] == (copy, done), "who came first goes first"


def test_a_flow_of_long_queries_lets_others_have_their_turn() -> None:
    lone = Lone()
    lone.lead()
    lone.machine.looks = KEYS_SCANNED_PER_STEP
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
        if len(cycled) < 2 * COROUTINE_ROUNDS_MAX:
            lone.host.schedule(group)

    monkeypatch.setattr(lone.host, "_handle_ready", cycle)
    lone.host.schedule(lone.host.replicas.by_group[GROUP])
    lone.step()
    assert len(cycled) == 2 * COROUTINE_ROUNDS_MAX


def test_what_a_flow_sends_in_a_step_leaves_with_it_and_makes_no_other_due() -> None:
    lone = Lone()
    lone.lead()
    lone.host.start_task(_asks(Send(3, 9, 1, ONCE, 1.0)))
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
    hello = Hello(PeerRole.NODE, b"c" * 16, 3, 1, "n3:1", ())
    lone.step(Connected(7, hello))
    lone.begin(Send(3, 9, 1, ONCE, 50.0), Send(3, 9, 1, ONCE, 1.0))
    lone.step()
    lone.now += 30.0
    lone.step(Frame(7, FrameKind.REPLIES, ((1, encode(Done())),)))
    assert lone.ended == [], "the second one has its whole time before it"
    lone.now += 1.0
    lone.step()
    assert lone.ended == [[Done(), None]]
