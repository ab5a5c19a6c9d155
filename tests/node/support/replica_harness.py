"""A harness for one replica with a real Raft core, a fake store that records calls, and a scripted state machine."""

from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from typing import Any

from argosy.node.admission.requests import RequestAdmission
from argosy.node.base.config import NodeSettings
from argosy.node.base.coroutine import Coro, CoroutineRunner, Send
from argosy.node.protocol.events import GroupRecord
from argosy.node.protocol.messages import OVERLOADED, Busy, ChangeMembers, NotLeader, TransferLeader
from argosy.node.protocol.requests import CommandRequest, QueryRequest
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, StartGroup, StopGroup, Wait
from argosy.node.raft.core import Raft
from argosy.node.raft.messages import (
    Append,
    AppendReply,
    Campaign,
    Configuration,
    EntryId,
    HardState,
    Member,
    RaftMessage,
    Role,
    SnapshotOffer,
    Tick,
    VoteReply,
)
from argosy.node.raft.rows import RaftRow, decode_row
from argosy.node.replica.admin import handle_admin_request
from argosy.node.replica.advance import advance
from argosy.node.replica.context import OutgoingRows
from argosy.node.replica.observer import ReplicaObserver
from argosy.node.replica.replica import Replica
from argosy.node.replica.reply_budget import ReplyBudget
from tests.node.raft.single_replica import receive

GROUP = 7
INITIAL_ENTRY_ID = EntryId(1, 1)
LEASE_END = 50.0
SUPPORT_EPOCH = 5
CallLog = list[tuple[Any, ...]]


@dataclass(frozen=True, slots=True)
class FakeMessage(CommandRequest, QueryRequest):
    """A request with only the attributes that dispatch reads."""

    kind: str | None
    needs_timestamp: bool = False


def put(request_id: int, body: bytes = b"x", since: float = 0.0) -> Request:
    return Request(1, request_id, GROUP, 1, body, FakeMessage("command"), since)


def get(request_id: int, since: float = 0.0) -> Request:
    return Request(1, request_id, GROUP, 1, b"", FakeMessage("query"), since)


class Signal:
    """An event that coroutines wait for until a test calls `FakeStore.set_signal`."""


def wait_for_signal(signal: Signal) -> Coro[Any]:
    return (yield Send(1, 0, 0, signal, 1000.0))


def record_run(ran: list[int], number: int) -> Coro[None]:
    """Append `number` to `ran` when this coroutine runs."""
    ran.append(number)
    return
    yield


class ScriptedMachine:
    """A state machine whose results are set by the test.

    `outcomes` maps a request id to the successive results of `admit` or `read`, and `apply_results` maps an entry's
    body to the result of `apply`. By default, a command is proposed with the header `+`, and its reply is the entry's
    body.
    """

    configuration: Configuration | None = None
    frozen_merge_id = 0
    size = 0
    membership_locked = False
    may_have_tasks = True

    def __init__(self, calls: CallLog) -> None:
        self.calls = calls
        self.saved_state = b"state"
        self.outcomes: dict[int, list[Any]] = {}
        self.apply_results: dict[bytes, ApplyResult] = {}
        self.tasks: list[Coro[Any]] = []

    def encode_state(self) -> bytes:
        return self.saved_state

    def admit(self, request: Request, now: float) -> Proposal | Answer | Wait:
        self.calls.append(("admit", request.request_id))
        return self._next(request.request_id, Proposal(b"+"))

    def read(self, request: Request, now: float) -> Answer | Wait:
        self.calls.append(("read", request.request_id))
        return self._next(request.request_id, Answer("read"))

    def _next(self, request_id: int, default: Any) -> Any:
        outcomes = self.outcomes.get(request_id)
        return outcomes.pop(0) if outcomes else default

    def apply(self, body: bytes, request: Request | None) -> ApplyResult:
        self.calls.append(("apply", body, request and request.request_id))
        return self.apply_results.get(body) or ApplyResult(body)

    def on_become_leader(self, term: int) -> None:
        self.calls.append(("become_leader", term))

    def on_step_down(self) -> None:
        self.calls.append(("step_down",))

    def background_tasks(self, now: float) -> Sequence[Coro[Any]]:
        tasks, self.tasks = self.tasks, []
        return tasks


class FakeStateStore:
    """A state store without rows. It reports a load factor and records the committed batches."""

    def __init__(self, calls: CallLog) -> None:
        self.calls = calls
        self.load_factor = 0.0
        self.is_cold = False

    def load(self) -> float:
        return self.load_factor

    def commit_batch(self, group_id: int, index: int, replica_state) -> None:
        assert group_id == GROUP
        self.calls.append(("commit_batch", index, replica_state() if callable(replica_state) else replica_state))


class FakeStore:
    """A stand-in for the store and for all of its components that a replica uses.

    `calls` lists the calls to the store, the state store and the state machine, in order.
    """

    def __init__(self, settings: NodeSettings) -> None:
        self.now, self.steps, self.keys_scanned = 0.0, 0, 0
        self.answered_entries = 0
        self.entry_seconds = 0.0
        self.log_batcher = self.replicas = self.snapshots = self.timers = self
        self.copying_to = []
        self.calls: CallLog = []
        self.state = FakeStateStore(self.calls)
        self.admission = RequestAdmission()
        self.reply_budget = ReplyBudget()
        self.observer = ReplicaObserver()
        self.is_partitioned = lambda: False
        self.settings = settings
        self.sent: list[tuple[int, Any]] = []
        self.coroutines = CoroutineRunner(
            lambda request_id, instruction: self.sent.append((request_id, instruction.message))
        )
        self.replica: Replica
        self.by_group: dict[int, Replica] = {}
        self.has_ample_room = False
        self.ready_queue: dict[Replica, None] = {}
        self.written: list[tuple[EntryId, Sequence[RaftRow]]] = []

    def reply(self, request: Request, reply: Any) -> None:
        self.calls.append(("reply", request.request_id, reply))

    def redirect(self, group_id: int, node: int) -> NotLeader:
        return NotLeader(group_id, node, f"n{node}" if node else "")

    def refuse_command(self, request: Request) -> Busy | None:
        is_admitted = self.admission.admit_command(request.message, len(request.body), self.state.load(), self.now)
        return None if is_admitted else OVERLOADED

    def try_defer(self, request: Request) -> bool:
        return False

    def dispatch_to_replica(self, request: Request) -> None:
        self.calls.append(("dispatch", request.request_id))
        self.replica.handle_request(request)

    def set_signal(self, signal: Signal, value: Any = "set") -> None:
        for request_id, message in list(self.sent):
            if message is signal:
                self.coroutines.on_reply(request_id, value)

    def start_task(self, coroutine: Coro[Any], done: Callable[[Any, BaseException | None], None] | None = None) -> None:
        self.calls.append(("start_task",))
        self.coroutines.start(coroutine, done)

    def send_raft(self, outgoing: Sequence[OutgoingRows]) -> None:
        self.calls += [("send", row[3], decode_row(row)) for _, rows in outgoing for row in rows]

    def persist(self, replica: Replica, change: GroupRecord, rows: Sequence[RaftRow]) -> None:
        assert change.group_id == replica.group_id
        self.calls.append(("persist", change))
        self.written.append((replica.raft.last_entry_id, rows))

    def send_after_sync(self, replica: Replica, rows: Sequence[RaftRow]) -> None:
        self.calls.append(("send_after_sync", [(row[3], decode_row(row)) for row in rows]))

    def schedule_apply(self, replica: Replica) -> None:
        self.calls.append(("schedule_apply",))

    def apply_split(self, parent: Replica, effect: StartGroup) -> None:
        self.calls.append(("apply_split", effect))

    def apply_merge(self, parent: Replica, effect: StopGroup) -> None:
        self.calls.append(("apply_merge", effect))

    def queue_snapshot(self, replica: Replica, follower: int) -> None:
        self.calls.append(("queue_snapshot", follower))

    def handle_offer(self, replica: Replica, offer: SnapshotOffer) -> None:
        self.calls.append(("handle_offer", offer))

    def remove(self, group_id: int, replica_id: int) -> None:
        self.calls.append(("removed",))

    def schedule(self, replica: Replica) -> None:
        self.ready_queue[replica] = None
        replica.raft.step(Tick(self.now))

    def add_timeout(self, deadline: float, replica: Replica, token: Hashable) -> None:
        self.calls.append(("add_timeout", token, deadline - self.now))


class ReplicaHarness:
    """Replica 1 of a group with `voters` voters, in which replica n is on node 10 + n.

    The test plays the other replicas, the disk and the clock.
    """

    def __init__(self, voters: int = 1, apply_later_bytes: int = 2048) -> None:
        members = tuple(Member(each, 10 + each) for each in range(1, voters + 1))
        configuration = Configuration(1, voters + 1, members)
        self.store = FakeStore(NodeSettings(deferred_apply_bytes=apply_later_bytes))
        self.calls = self.store.calls
        self.machine = ScriptedMachine(self.calls)
        hard = HardState(1, 0, 1)
        self.raft = Raft(
            1, configuration, hard, INITIAL_ENTRY_ID, (), INITIAL_ENTRY_ID.index, self.store.settings, lambda: 0.5, 0.0
        )
        self.raft.grace_until = 0.0  # No earlier incarnation has granted support.
        self.replica = self.store.replica = Replica(self.store, GROUP, 1, self.raft, self.machine)  # type: ignore[arg-type]
        self.store.by_group[GROUP] = self.replica

    def calls_of(self, *kinds: str) -> CallLog:
        """Return the recorded calls of these kinds."""
        return [each for each in self.calls if each[0] in kinds]

    @property
    def replies(self) -> dict[int, Any]:
        """The replies by request id. Asserts that no request was answered twice."""
        rows = [each[1:] for each in self.calls if each[0] == "reply"]
        assert len(dict(rows)) == len(rows), rows
        return dict(rows)

    @property
    def sent_messages(self) -> CallLog:
        """The (target, message) pair of each Raft message that was sent."""
        return [each[1:] for each in self.calls if each[0] == "send"]

    @property
    def request_queues(self) -> dict[int, str]:
        """The queue of each pending request, by request id.

        Asserts that no request is in two queues, and that no answered request is in any.
        """
        replica = self.replica
        rows = [(request.request_id, "unproposed") for _, request in replica.pending().unproposed]
        rows += [(request.request_id, "proposed") for request in replica.pending().proposed.values()]
        rows += [(request.request_id, "queued_reads") for request in replica.pending().queued_reads]
        rows += [
            (request.request_id, "reads_by_round")
            for requests in replica.pending().reads_by_round.values()
            for request in requests
        ]
        rows += [
            (request.request_id, "parked") for waiters in replica.pending().parked.values() for request, _ in waiters
        ]
        rows += [
            (request.request_id, "config_changes")
            for requests in replica.pending().config_changes.values()
            for request in requests
        ]
        assert len(dict(rows)) == len(rows), rows
        assert not dict(rows).keys() & self.replies.keys()
        return dict(rows)

    def admin_request(self, request_id: int, message: Any) -> None:
        """Deliver an admin request, which bypasses the state machine."""
        request = Request(1, request_id, GROUP, 1, b"", message, 0.0)
        self.store.schedule(self.replica)
        reply = handle_admin_request(self.replica, request)
        if reply is not None:
            self.store.reply(request, reply)

    def change_members(self, request_id: int, voters: tuple[int, ...], learners: tuple[int, ...] = ()) -> None:
        before = tuple(each.node for each in self.raft.configuration.voters)
        self.admin_request(request_id, ChangeMembers(voters, learners, before))

    def transfer(self, request_id: int, node: int) -> None:
        self.admin_request(request_id, TransferLeader(node))

    def run_until_idle(self) -> None:
        """Handle the scheduled replicas until none is left."""
        while self.store.ready_queue:
            scheduled, self.store.ready_queue = self.store.ready_queue, {}
            advance(self.store, scheduled)

    def submit(self, *requests: Request) -> None:
        """Deliver requests without finishing the step."""
        for request in requests:
            self.store.schedule(self.replica)
            self.replica.handle_request(request)

    def submit_and_run(self, *requests: Request) -> None:
        self.submit(*requests)
        self.run_until_idle()

    def receive(self, source: int, *messages: RaftMessage) -> None:
        self.store.schedule(self.replica)
        for message in messages:
            receive(self.raft, source, message)
        self.run_until_idle()

    def sync(self) -> None:
        """Complete all pending log writes, and send the messages that waited for them."""
        written, self.store.written = self.store.written, []
        self.store.schedule(self.replica)
        for last, messages in written:
            self.raft.persisted_to(last.term, last.index)
            self.store.send_raft([(self.replica, messages)])
        self.run_until_idle()

    def tick(self, now: float) -> None:
        self.store.now = now
        self.store.schedule(self.replica)
        self.run_until_idle()

    def elect(self) -> "ReplicaHarness":
        """Make the replica the leader of term 2. Its first entry, at index 2, is not durable anywhere yet."""
        self.raft.support.record_grant(12, SUPPORT_EPOCH, LEASE_END)
        self.store.schedule(self.replica)
        self.raft.step(Campaign())
        self.run_until_idle()
        if len(self.raft.configuration.voters) > 1:
            self.receive(2, VoteReply(2, True, pre_vote=True))
            self.receive(2, VoteReply(2, True))
        assert self.raft.role is Role.LEADER
        return self

    def serve(self, epoch: int = 0) -> "ReplicaHarness":
        """Elect the replica, apply its first entry, and clear the recorded calls."""
        self.elect()
        self.sync()
        self.acknowledge(2, epoch)
        self.store.schedule(self.replica)
        self.replica.apply_committed()
        self.run_until_idle()
        assert self.replica.leader_term == 2
        self.calls.clear()
        return self

    def acknowledge(self, index: int, epoch: int = 0) -> None:
        """Acknowledge the log up to `index` from enough followers to form a quorum with the leader."""
        if len(self.raft.configuration.voters) > 1:
            self.receive(2, AppendReply(2, index, epoch))

    def lose_leadership(self) -> None:
        """Deliver an Append from replica 3 as the leader of a later term."""
        self.receive(3, Append(3, INITIAL_ENTRY_ID, (), 1))
