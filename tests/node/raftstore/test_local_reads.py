"""Local reads that a node answers without a step, and the scheduling of its callers' coroutines."""

from types import SimpleNamespace
from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import DEFERRED_QUERIES_MAX, KEYS_SCANNED_PER_STEP, LARGE_COMMAND_BYTES
from argosy.node.base.coroutine import INLINE_REPLIES_MAX, LOCAL_NODE, Coro, CoroutineRunner, Send, Sleep, Spawn
from argosy.node.protocol.events import Connected, Frame, FrameKind, Hello, LogSynced, PeerRole
from argosy.node.protocol.messages import OVERLOADED, Done, GetProgress
from argosy.node.protocol.state_machine import WAIT_FOR_TIMESTAMP, Answer, Request
from argosy.node.raftstore.local_reads import LocalReader
from argosy.node.raftstore.store import COROUTINE_ROUNDS_MAX
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.read import ScanRequest
from tests.node.raftstore.local_reads_support import (
    COMMAND,
    GROUP,
    NODE_ID,
    TIMED_READ,
    UNTIMED_READ,
    RecordingMachine,
    SingleNode,
    _get_timestamps,
    _run_instructions,
)

LONG_SCAN = ScanRequest(b"\x10a", b"\x10b", 7 << 16, 0, 0, False)


class FakeLeaseholder:
    """The part of a store that `LocalReader` uses. It leads one group in term 3, at time 9, with a lease until 10."""

    def __init__(self) -> None:
        self.machine = RecordingMachine()
        self.raft = SimpleNamespace(term=3, lease_until=10.0)
        self.group = SimpleNamespace(leader_term=3, machine=self.machine, raft=self.raft)
        self.replicas = SimpleNamespace(by_group={GROUP: self.group})
        self.state = SimpleNamespace(is_cold=False)
        self.identity = SimpleNamespace(node=NODE_ID)
        self.now, self.keys_scanned = 9.0, 0
        self.timestamp: int | None = 12 << 16
        self.hooks = SimpleNamespace(try_timestamps=lambda count: self.timestamp)
        self.reader = LocalReader(self)  # type: ignore[arg-type]
        self.coroutines = CoroutineRunner(lambda request_id, instruction: None, self.reader.try_read)
        self.started: list[Coro[Any]] = []

    def start_task(self, coroutine: Coro[Any]) -> None:
        self.started.append(coroutine)

    def try_read(self, message: Any, node: int = LOCAL_NODE, group: int = GROUP) -> Any:
        return self.reader.try_read(Send(node, group, 4, message, 1.0))


@pytest.mark.parametrize("node", [LOCAL_NODE, NODE_ID])
def test_leaseholder_answers_read_immediately(node: int) -> None:
    store = FakeLeaseholder()
    assert store.try_read(TIMED_READ, node) == Done()
    assert store.try_read(UNTIMED_READ, node) == Done()
    assert store.machine.reads == [(TIMED_READ, 4, 0), (UNTIMED_READ, 4, 12 << 16)], (
        "the second read gets a timestamp from the oracle"
    )


def test_only_queries_for_local_replicas_are_answered() -> None:
    store = FakeLeaseholder()
    assert store.try_read(TIMED_READ, node=1) is None
    assert store.try_read(TIMED_READ, group=6) is None
    assert store.try_read(COMMAND) is None
    assert store.try_read(GetProgress()) is None
    assert store.try_read(Done()) is None
    assert store.machine.reads == []


def test_local_read_needs_lease_leadership_and_state_machine() -> None:
    for change in (
        {"raft": SimpleNamespace(term=3, lease_until=9.0)},
        {"raft": SimpleNamespace(term=4, lease_until=10.0)},
        {"leader_term": 0},
        {"machine": None},
    ):
        store = FakeLeaseholder()
        vars(store.group).update(change)
        assert store.try_read(TIMED_READ) is None and store.machine.reads == [], change


def test_read_that_would_wait_is_not_answered_locally() -> None:
    store = FakeLeaseholder()
    store.machine.waits = True
    assert store.try_read(TIMED_READ) is None
    store.machine.waits, store.timestamp = False, None
    assert store.try_read(UNTIMED_READ) is None, "the read would wait for its timestamp"
    assert store.try_read(TIMED_READ) == Done()


def test_local_read_starts_background_tasks() -> None:
    store = FakeLeaseholder()
    task = _get_timestamps(1)
    store.machine.tasks = [task]
    store.try_read(TIMED_READ)
    assert store.started == [task]


def send(message: Any) -> Send:
    return Send(LOCAL_NODE, GROUP, 4, message, 1.0)


def test_coroutine_with_only_local_reads_needs_no_step() -> None:
    node = SingleNode()
    node.elect()
    due = node.store.wake_at
    assert due > node.now
    node.spawn(send(UNTIMED_READ), send(TIMED_READ))
    assert node.results == [[Done(), Done()]]
    assert node.store.wake_at == due, "no work is left"


def test_get_that_meets_a_writer_takes_a_local_timestamp(monkeypatch: pytest.MonkeyPatch) -> None:
    store, get = FakeLeaseholder(), GetRequest((b"\x10a",))
    monkeypatch.setattr(
        store.machine, "read", lambda request, _: Answer(request.ts) if request.ts else WAIT_FOR_TIMESTAMP
    )
    assert store.try_read(get) == store.timestamp
    store.timestamp = None
    assert store.try_read(get) is None


def test_spawn_reports_whether_a_step_is_needed() -> None:
    node = SingleNode()
    node.elect()
    assert not node.spawn(send(UNTIMED_READ), send(TIMED_READ))
    assert node.spawn(Spawn(_run_instructions(Sleep(1.0)))), "a timer was set"
    node.machine.tasks = [_get_timestamps(1)]
    assert node.spawn(send(UNTIMED_READ)), "a background task was started"


def test_command_makes_step_due_and_is_answered_after_sync() -> None:
    node = SingleNode()
    node.elect()
    node.now += 0.001
    node.spawn(send(TIMED_READ), send(COMMAND))
    assert node.results == [] and node.store.wake_at == node.now
    record = node.step().record
    assert record is not None
    node.step(LogSynced(record.sequence))
    assert node.results == [[Done(), Done()]]
    assert node.store.wake_at > node.now


def test_started_task_runs_in_the_next_step() -> None:
    """A task never runs inside `start_task`, whose caller may be advancing a replica or running another coroutine."""
    node = SingleNode()
    node.elect()
    node.store.start_task(_run_instructions(send(TIMED_READ)), lambda value, error: node.results.append(value))
    assert node.results == [] and node.store.wake_at == node.now
    node.step()
    assert node.results == [[Done()]]


def test_coroutine_with_many_reads_lets_the_step_end() -> None:
    """An example is a query that does a lookup for each of a million rows."""
    node = SingleNode()
    node.elect()
    node.spawn(*[send(TIMED_READ)] * (2 * INLINE_REPLIES_MAX * COROUTINE_ROUNDS_MAX))
    node.step()
    assert node.results == [] and node.store.wake_at == node.now, (
        "the coroutine continues in the next step, without delay"
    )
    node.step()
    node.step()
    assert len(node.results) == 1


def test_concurrent_long_queries_are_spread_over_steps() -> None:
    node = SingleNode()
    node.elect()
    node.machine.scan_size = KEYS_SCANNED_PER_STEP
    count = DEFERRED_QUERIES_MAX + 2
    rows = [(request_id, GROUP, 4, encode(LONG_SCAN)) for request_id in range(count)] + [
        (count, GROUP, 4, encode(TIMED_READ))
    ]
    done, busy = encode(Done()), encode(OVERLOADED)
    ((_, _, replies),) = node.step(Frame(7, FrameKind.REQUESTS, tuple(rows))).sends
    assert replies == ((0, done), (count - 1, busy), (count, done)), "a short query is not deferred"
    for request_id in range(1, count - 1):
        assert node.store.wake_at == node.now
        ((_, _, replies),) = node.step(Frame(7, FrameKind.REQUESTS, rows[-2:][:1])).sends
        assert replies[0] == (request_id, done), "deferred queries run in arrival order"


def test_scan_of_another_sender_overtakes_a_full_queue() -> None:
    node = SingleNode()
    node.elect()
    node.machine.scan_size = KEYS_SCANNED_PER_STEP
    rows = tuple((request_id, GROUP, 4, encode(LONG_SCAN)) for request_id in range(DEFERRED_QUERIES_MAX + 1))
    node.step(Frame(7, FrameKind.REQUESTS, rows), Frame(8, FrameKind.REQUESTS, rows[:1]))
    assert [node.step().sends[0][0] for _ in range(3)] == [7, 8, 7]


def test_senders_of_bulk_writes_take_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    node = SingleNode()
    node.elect()
    senders = []
    monkeypatch.setattr(node.machine, "admit", lambda request, now: senders.append(request.conn_id) or Answer(Done()))
    monkeypatch.setattr(type(COMMAND), "row_count", KEYS_SCANNED_PER_STEP)
    sizes = [(7, LARGE_COMMAND_BYTES)] * 4 + [(8, LARGE_COMMAND_BYTES), (9, 10)]
    node.store.handle_requests([Request(conn, 1, GROUP, 4, bytes(size), COMMAND, node.now) for conn, size in sizes])
    assert senders == [7, 9]
    for _ in range(3):
        node.step()
    assert senders == [7, 9, 7, 8, 7]


def test_coroutine_runs_one_long_query_per_step() -> None:
    node = SingleNode()
    node.elect()
    node.machine.scan_size = KEYS_SCANNED_PER_STEP
    node.spawn(*[send(LONG_SCAN)] * 4)
    for read_count in (1, 2, 3):
        assert len(node.machine.reads) == read_count and node.store.wake_at == node.now
        node.step()
    assert len(node.results) == 1


def test_step_handles_replicas_until_none_is_scheduled(monkeypatch: pytest.MonkeyPatch) -> None:
    """Work that is left over has no deadline, so no later step would be due for it."""
    node, handled = SingleNode(), list[Any]()
    node.elect()

    def advance(store: Any, scheduled: Any) -> Any:
        handled.extend(scheduled)
        if len(handled) < 2 * COROUTINE_ROUNDS_MAX:
            store.schedule(*scheduled)
        return scheduled

    monkeypatch.setattr("argosy.node.raftstore.store.advance", advance)
    node.store.schedule(node.store.replicas.by_group[GROUP])
    node.step()
    assert len(handled) == 2 * COROUTINE_ROUNDS_MAX


def test_send_during_step_needs_no_further_step() -> None:
    node = SingleNode()
    node.elect()
    node.store.start_task(_run_instructions(Send(3, 9, 1, UNTIMED_READ, 1.0)))
    node.step()
    assert node.store.wake_at > node.now


def test_timeout_after_idle_period_starts_at_current_time() -> None:
    node = SingleNode()
    node.elect()
    node.now += 3_000.0
    node.spawn(Send(3, 9, 1, UNTIMED_READ, 1.0))
    node.step()
    assert node.results == [], "the timeout of one second has only started"
    node.now += 1.0
    node.step()
    assert node.results == [[None]]


def test_timeout_of_send_after_late_reply_starts_at_reply() -> None:
    node = SingleNode()
    node.elect()
    hello = Hello(PeerRole.NODE, b"c" * 16, 3, 1, "n3:1", ())
    node.step(Connected(7, hello))
    node.spawn(Send(3, 9, 1, UNTIMED_READ, 50.0), Send(3, 9, 1, UNTIMED_READ, 1.0))
    node.step()
    node.now += 30.0
    node.step(Frame(7, FrameKind.REPLIES, ((1, encode(Done())),)))
    assert node.results == [], "the second request has its full timeout"
    node.now += 1.0
    node.step()
    assert node.results == [[Done(), None]]
