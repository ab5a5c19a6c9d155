"""One replica with nothing real around it but its Raft core: a holder that writes down what is asked of it, in order,
and a machine that does as it is told. Read next: tests/node/replica/test_replica_requests.py."""

from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from typing import Any

from argosy.node.base.config import NodeSettings
from argosy.node.base.coroutine import Coro, CoroutineRunner, Send
from argosy.node.protocol.events import GroupRecord
from argosy.node.protocol.messages import ChangeMembers, NotLeader, TransferLeader
from argosy.node.protocol.requests import CommandRequest, QueryRequest
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, StartGroup, StopGroup, Wait
from argosy.node.raft.config import RaftSettings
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
from argosy.node.replica.admin import handle_admin_request
from argosy.node.replica.replica import Replica
from argosy.node.replica.reply_budget import ReplyBudget

GROUP = 7
INITIAL_ENTRY_ID = EntryId(1, 1)
LEASE_END = 50.0
SUPPORT_EPOCH = 5
CallLog = list[tuple[Any, ...]]


@dataclass(frozen=True, slots=True)
class FakeMessage(CommandRequest, QueryRequest):
    """A message of which nobody needs to know more."""

    kind: str | None
    needs_timestamp: bool = False


def put(request_id: int, body: bytes = b"x", since: float = 0.0) -> Request:
    return Request(1, request_id, GROUP, 1, body, FakeMessage("command"), since)


def get(request_id: int, since: float = 0.0) -> Request:
    return Request(1, request_id, GROUP, 1, b"", FakeMessage("query"), since)


class Signal:
    """What flows wait for until a test sets it (`Keeper.set`)."""


def wait_for_signal(signal: Signal) -> Coro[Any]:
    return (yield Send(1, 0, 0, signal, 1000.0))


def record_run(ran: list[int], number: int) -> Coro[None]:
    """A flow that notes that it ran."""
    ran.append(number)
    return
    yield


class ScriptedMachine:
    """A machine. `outcomes` are what admit and read say to a copy, one after the other, before the ordinary;
    `given` is what applying an entry gives. The ordinary: propose with the stamp `+`, reply the entry's body."""

    configuration: Configuration | None = None
    frozen_merge_id = 0
    membership_locked = False

    def __init__(self, calls: CallLog) -> None:
        self.calls = calls
        self.saved_state = b"mark"
        self.state_version = 0
        self.split_results: dict[int, list[Any]] = {}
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
        outcomes = self.split_results.get(request_id)
        return outcomes.pop(0) if outcomes else default

    def apply(self, body: bytes, request: Request | None) -> ApplyResult:
        self.calls.append(("apply", body, request and request.request_id))
        return self.apply_results.get(body) or ApplyResult(body)

    def on_become_leader(self, term: int) -> None:
        self.calls.append(("lead", term))

    def on_step_down(self) -> None:
        self.calls.append(("follow",))

    def background_tasks(self, now: float) -> Sequence[Coro[Any]]:
        flows, self.tasks = self.tasks, []
        return flows


class FakeStateStore:
    """A state that keeps no rows: how full it is, and what was sealed."""

    def __init__(self, calls: CallLog) -> None:
        self.calls = calls
        self.load_factor = 0.0

    def load(self) -> float:
        return self.load_factor

    def commit_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        assert group_id == GROUP
        self.calls.append(("seal", index, replica_state))


class FakeStore:
    """What a group needs of its host and of that one's parts, which are all this one. `did` is all that was asked of
    it, its state and its machine, in order."""

    def __init__(self, settings: NodeSettings) -> None:
        self.now, self.steps, self.keys_scanned = 0.0, 0, 0
        self.log_batcher = self.replicas = self.snapshots = self.timers = self
        self.calls: CallLog = []
        self.state = FakeStateStore(self.calls)
        self.reply_budget = ReplyBudget()
        self.is_partitioned = lambda: False
        self.settings = settings
        self.sent: list[tuple[int, Any]] = []
        self.coroutines = CoroutineRunner(
            lambda request_id, instruction: self.sent.append((request_id, instruction.message))
        )
        self.replica: Replica
        self.ready_queue: dict[Replica, None] = {}
        self.written: list[tuple[EntryId, Sequence[tuple[int, RaftMessage]]]] = []

    def reply(self, request: Request, reply: Any) -> None:
        self.calls.append(("reply", request.request_id, reply))

    def redirect(self, group_id: int, node: int) -> NotLeader:
        return NotLeader(group_id, node, f"n{node}" if node else "")

    def try_defer(self, request: Request) -> bool:
        return False

    def dispatch_to_replica(self, request: Request) -> None:
        self.calls.append(("hand over", request.request_id))
        self.replica.handle_request(request)

    def set_signal(self, signal: Signal, value: Any = "set") -> None:
        for request_id, message in list(self.sent):
            if message is signal:
                self.coroutines.on_reply(request_id, value)

    def start_task(self, coroutine: Coro[Any], done: Callable[[Any, BaseException | None], None] | None = None) -> None:
        self.calls.append(("start",))
        self.coroutines.start(coroutine, done)

    def send_raft(self, replica: Replica, target: int, message: RaftMessage) -> None:
        self.calls.append(("send", target, message))

    def persist(self, replica: Replica, change: GroupRecord, messages: Sequence[tuple[int, RaftMessage]]) -> None:
        assert change.group_id == replica.group_id
        self.calls.append(("persist", change))
        self.written.append((replica.raft.last_entry_id, messages))

    def send_after_sync(self, replica: Replica, messages: Sequence[tuple[int, RaftMessage]]) -> None:
        self.calls.append(("promise", list(messages)))

    def schedule_apply(self, replica: Replica) -> None:
        self.calls.append(("apply soon",))

    def apply_split(self, parent: Replica, effect: StartGroup) -> None:
        self.calls.append(("start group", effect))

    def apply_merge(self, parent: Replica, effect: StopGroup) -> None:
        self.calls.append(("stop group", effect))

    def queue_snapshot(self, replica: Replica, follower: int) -> None:
        self.calls.append(("send snapshot", follower))

    def handle_offer(self, replica: Replica, offer: SnapshotOffer) -> None:
        self.calls.append(("take snapshot", offer))

    def remove(self, group_id: int, replica_id: int) -> None:
        self.calls.append(("removed",))

    def schedule(self, replica: Replica) -> None:
        self.ready_queue[replica] = None
        replica.raft.step(Tick(self.now))

    def add_timeout(self, deadline: float, replica: Replica, token: Hashable) -> None:
        self.calls.append(("alarm", token, deadline - self.now))


class ReplicaHarness:
    """Replica 1 of so many voters; replica n lives on node 10 + n. The test plays the others, the disk and the time."""

    def __init__(self, voters: int = 1, support: bool = False, apply_later_bytes: int = 2048) -> None:
        members = tuple(Member(each, 10 + each) for each in range(1, voters + 1))
        configuration = Configuration(1, voters + 1, members)
        self.store = FakeStore(NodeSettings(leases=support, deferred_apply_bytes=apply_later_bytes))
        self.calls = self.store.calls
        self.machine = ScriptedMachine(self.calls)
        settings = RaftSettings(support=support)
        hard = HardState(1, 0, 1)
        self.raft = Raft(
            1, configuration, hard, INITIAL_ENTRY_ID, (), INITIAL_ENTRY_ID.index, settings, lambda: 0.5, 0.0
        )
        self.raft.grace_until = 0.0  # it has promised nothing in an earlier life
        self.replica = self.store.replica = Replica(self.store, GROUP, 1, self.raft, self.machine)  # type: ignore[arg-type]

    def calls_of(self, *kinds: str) -> CallLog:
        """What was done of these kinds."""
        return [each for each in self.calls if each[0] in kinds]

    @property
    def replies(self) -> dict[int, Any]:
        """By copy. Nothing is answered twice."""
        rows = [each[1:] for each in self.calls if each[0] == "reply"]
        assert len(dict(rows)) == len(rows), rows
        return dict(rows)

    @property
    def sent_messages(self) -> CallLog:
        """(target, message) of all that left at once."""
        return [each[1:] for each in self.calls if each[0] == "send"]

    @property
    def request_queues(self) -> dict[int, str]:
        """Where each request is, by copy; never in two places, and nowhere once it is answered."""
        replica = self.replica
        rows = [(request.request_id, "proposals") for _, request in replica.pending().unproposed]
        rows += [(request.request_id, "waiting") for request in replica.pending().proposed.values()]
        rows += [(request.request_id, "reading") for request in replica.pending().queued_reads]
        rows += [
            (request.request_id, "rounds")
            for requests in replica.pending().reads_by_round.values()
            for request in requests
        ]
        rows += [
            (request.request_id, "parked") for waiters in replica.pending().parked.values() for request, _ in waiters
        ]
        rows += [
            (request.request_id, "ordered")
            for requests in replica.pending().config_changes.values()
            for request in requests
        ]
        assert len(dict(rows)) == len(rows), rows
        assert not dict(rows).keys() & self.replies.keys()
        return dict(rows)

    def admin_request(self, request_id: int, message: Any) -> None:
        """One of the host's own messages comes."""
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
        """Let what was touched cycle."""
        while self.store.ready_queue:
            touched, self.store.ready_queue = self.store.ready_queue, {}
            for replica in touched:
                replica.handle_ready()

    def submit(self, *requests: Request) -> None:
        """Requests come, and the step has not ended yet."""
        for request in requests:
            self.store.schedule(self.replica)
            self.replica.handle_request(request)

    def submit_and_run(self, *requests: Request) -> None:
        self.submit(*requests)
        self.run_until_idle()

    def receive(self, source: int, *messages: RaftMessage) -> None:
        self.store.schedule(self.replica)
        for message in messages:
            self.raft.receive(source, message)
        self.run_until_idle()

    def sync(self) -> None:
        """The disk answers for all that it was given."""
        written, self.store.written = self.store.written, []
        self.store.schedule(self.replica)
        for last, messages in written:
            self.raft.persisted_to(last.term, last.index)
            for target, message in messages:
                self.store.send_raft(self.replica, target, message)
        self.run_until_idle()

    def tick(self, now: float) -> None:
        self.store.now = now
        self.store.schedule(self.replica)
        self.run_until_idle()

    def elect(self) -> "ReplicaHarness":
        """It leads term 2, and its first entry, at index 2, is nowhere durable."""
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
        """Its first entry is applied; what was done so far is forgotten."""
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
        """A majority holds the log durably up to here."""
        if len(self.raft.configuration.voters) > 1:
            self.receive(2, AppendReply(2, index, epoch))

    def lose_leadership(self) -> None:
        """Replica 3 leads a later term."""
        self.receive(3, Append(3, INITIAL_ENTRY_ID, (), 1))
