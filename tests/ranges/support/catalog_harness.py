"""A harness for the catalog and the controller: one placement driver leader, fake groups and virtual time."""

from collections import deque
from collections.abc import Hashable
from typing import Any

from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Coro, CoroutineRunner, Send
from argosy.node.protocol.messages import (
    ChangeMembers,
    Done,
    DurableStateResponse,
    GetDurableState,
    GetProgress,
    GroupNotFound,
    NotLeader,
    ProgressResponse,
    Refused,
    TransferLeader,
)
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.raft.membership import all_members, leave_joint, next_configuration
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor, replica_descriptors
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog, RunController
from argosy.ranges.placement.metadata.format import bootstrap_rows
from argosy.ranges.placement.protocol.messages import ClusterSettings, JoinCluster, NodeHeartbeat, RangeReport
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.state.merge import (
    AbortMerge,
    CommitMerge,
    MergeCommitted,
    PrepareMerge,
    PrepareMergeResponse,
    RollbackMerge,
)
from argosy.ranges.state.split import FindLoadSplitKey, FindSizeSplitKey, Split, SplitKeyResponse, SplitResponse
from tests.ranges.support.fakes import FakeView

CLUSTER = b"c" * 16


def make_descriptor(
    group_id: int, start: bytes, end: bytes, range_version: int, configuration: int, *nodes: int
) -> RangeDescriptor:
    """Return the descriptor of a range with voters on `nodes`, whose replica ids start at 1."""
    replicas = tuple(ReplicaDescriptor(node, index + 1, True) for index, node in enumerate(nodes))
    return RangeDescriptor(group_id, start, end, range_version, configuration, replicas)


FULL_RANGE = make_descriptor(1, b"\x01", b"\xff", 1, 0, 1)


def join_nodes(harness: "CatalogHarness", nodes: int) -> None:
    """Add nodes 2 to `nodes` to the cluster."""
    for node in range(2, nodes + 1):
        harness.call(JoinCluster(bytes((node,)) * 16, f"host{node}:{node}"))


class FakeGroup:
    """A Raft group that executes every request immediately.

    It refuses the next `refusals` membership changes and leadership transfers. Learners on the nodes in `slow` never
    catch up. Nodes in `lagging` have not persisted `PrepareMerge`, and nodes in `unresponsive` do not answer
    `GetDurableState`.
    """

    def __init__(self, descriptor: RangeDescriptor, configuration: Configuration, leader: int) -> None:
        self.descriptor = descriptor
        self.configuration = configuration
        self.leader = leader
        self.term = 1
        self.refusals = 0
        self.slow: set[int] = set()
        self.lagging: set[int] = set()
        self.unresponsive: set[int] = set()
        self.frozen_merge_id = self.finished_merge_id = self.committed_merge_id = 0
        self.load_polls = 0
        self.load_split_key: bytes | None = None  # None if one key has most of the load
        self.unsplittable = False  # True if one key has most of the bytes
        self.scan_steps = 0  # steps of the search for a split key before its last step
        self.load = 0
        self.received: list[str] = []

    def current_descriptor(self) -> RangeDescriptor:
        version = self.configuration.version
        return self.descriptor.replace(configuration_version=version, replicas=replica_descriptors(self.configuration))

    def range_report(self, size: int = 0) -> RangeReport:
        return RangeReport(self.current_descriptor(), self.configuration.next_replica_id, self.term, size, self.load)

    def handle(self, message: Any) -> Any:
        self.received.append(_describe(message))
        if self.refusals and isinstance(message, ChangeMembers | TransferLeader):
            self.refusals -= 1
            return Refused("temporarily refused")
        match message:
            case ChangeMembers(voters, learners, before):
                if {member.node for member in self.configuration.voters} != set(before):
                    return Refused("the voters have changed")
                return self._change(voters, learners)
            case TransferLeader(node):
                assert node in {member.node for member in self.configuration.voters}, "only a voter may lead"
                self.leader, self.term = node, self.term + 1
                return Done()
            case GetProgress():
                others = [each.node for each in all_members(self.configuration) if each.node != self.leader]
                return ProgressResponse(500, tuple((node, 3 if node in self.slow else 500) for node in others))
            case FindLoadSplitKey():
                self.load_polls += 1
                if self.load_polls < 5:
                    return SplitKeyResponse(None)
                return Refused("one key") if self.load_split_key is None else SplitKeyResponse(self.load_split_key)
            case FindSizeSplitKey() if self.scan_steps:
                self.scan_steps -= 1
                return SplitKeyResponse(None)
            case FindSizeSplitKey():
                return Refused("one key") if self.unsplittable else SplitKeyResponse(b"\x10m")
            case Split(split_key, group):
                return self._split(split_key, group)
            case PrepareMerge() | CommitMerge() | AbortMerge() | RollbackMerge():
                return self._merge(message)
            case _:
                raise AssertionError(f"unexpected request to a group: {message!r}")

    def durable(self, node: int) -> DurableStateResponse | None:
        """Return the durable state of the replica on `node`, or None if the node is unresponsive."""
        replica = next((each.replica_id for each in replica_descriptors(self.configuration) if each.node == node), 0)
        if node in self.unresponsive:
            return None
        return DurableStateResponse(replica, 500, 0 if node in self.lagging else self.frozen_merge_id)

    def _merge(self, message: PrepareMerge | CommitMerge | AbortMerge | RollbackMerge) -> Any:
        """Apply a merge command, as a simplified version of `ranges/state/merge.py`."""
        match message:
            case PrepareMerge(merge_id):
                if merge_id <= self.finished_merge_id:
                    return Refused("over")
                self.frozen_merge_id = merge_id
                return PrepareMergeResponse(self.current_descriptor(), 0, 0, 0)
            case CommitMerge(merge_id, right):
                if merge_id <= self.finished_merge_id or self.descriptor.end != right.start:
                    return Refused("over")
                self.finished_merge_id = self.committed_merge_id = merge_id
                version = max(self.descriptor.range_version, right.range_version) + 1
                self.descriptor = self.descriptor.replace(end=right.end, range_version=version)
                return MergeCommitted(self.current_descriptor())
            case AbortMerge(merge_id):
                if merge_id == self.committed_merge_id:
                    return MergeCommitted(self.current_descriptor())
                self.finished_merge_id = max(self.finished_merge_id, merge_id)
            case RollbackMerge(merge_id):
                self.finished_merge_id = max(self.finished_merge_id, merge_id)
                self.frozen_merge_id = 0 if self.frozen_merge_id == merge_id else self.frozen_merge_id
        return Done()

    def _change(self, voters: tuple[int, ...], learners: tuple[int, ...]) -> Any:
        assert self.leader in voters or len(voters) == 1, (
            "leadership must be transferred before the leader's replica is removed"
        )
        target = next_configuration(self.configuration, voters, learners)
        if isinstance(target, str):
            return Refused(target)
        self.configuration = leave_joint(target) if target.outgoing else target
        return Done()

    def _split(self, split_key: bytes, group_id: int) -> SplitResponse:
        before = self.current_descriptor()
        self.load //= 2
        self.descriptor = before.replace(end=split_key, range_version=before.range_version + 1)
        return SplitResponse(
            self.current_descriptor(),
            before.replace(group_id=group_id, start=split_key, range_version=before.range_version + 1),
        )


class CatalogHarness:
    """Node 1 as the leader of the placement driver. Commands are applied immediately, and `run` advances time."""

    def __init__(self, settings: ClusterSettings | None = None, run_controller: RunController | None = None) -> None:
        self.view = FakeView()
        for row in bootstrap_rows(CLUSTER, "host1:1", settings=settings):
            self.view.put(*row)
        self.catalog = ClusterCatalog(self.view, b"", run_controller, node=1)
        self.catalog.configuration = Configuration(1, 2, (Member(1, 1),))
        self.range_cache = RangeCache()
        self.groups: dict[int, FakeGroup] = {}
        self.coroutines = CoroutineRunner(self._send)
        self.now = 0.0
        self.entries: list[Any] = []
        self.replies: list[Any] = []
        self.unresponsive_groups: set[int] = set()  # groups that do not answer
        self.dropped_reply_types: set[type] = set()  # requests that are executed, but whose replies are lost
        self._queue: deque[tuple[int, Send]] = deque()
        self._parked: dict[Hashable, list[Request]] = {}
        self._next_request_id = 1_000_000

    # -- interface for tests -----------------------------------------------------------------------------------------

    def become_leader(self, term: int = 1) -> None:
        self.catalog.on_become_leader(term)
        self.run_until_idle()

    def call(self, message: Any) -> Any:
        """Send a request to the placement driver. Return the last reply produced, or None if the request is parked."""
        self._next_request_id += 1
        request = Request(0, self._next_request_id, 0, 0, encode(message), message, self.now)
        self.replies = []
        self._dispatch(request)
        self.run_until_idle()
        return self.replies[-1] if self.replies else None

    def run(self, seconds: float, step: float = 0.25) -> None:
        until = self.now + seconds
        while self.now < until:
            self.now += step
            self.coroutines.step(self.now)
            self.run_until_idle()

    def start(self, coroutine: Coro[Any]) -> list[Any]:
        """Start a coroutine, and return a list that receives its result or error."""
        results: list[Any] = []
        self.coroutines.start(coroutine, lambda value, error: results.append(error or value))
        self.run_until_idle()
        return results

    def heartbeat(self, node: int, *led_ranges: RangeReport, **fields: Any) -> Any:
        leader_state = self.catalog.leader_state
        assert leader_state is not None
        address = self.catalog.nodes[node].address
        fields = {"pd_term": leader_state.term, "address_version": leader_state.address_version, **fields}
        return self.call(NodeHeartbeat(node, fields.pop("incarnation", 0), address, led_ranges=led_ranges, **fields))

    def call_group(self, descriptor: RangeDescriptor, message: Any, timeout: float) -> Coro[Any]:
        """Send a request to a group, in place of `Router.call_group`."""
        return (yield Send(-1, descriptor.group_id, descriptor.range_version, message, timeout))

    # -- stand-in for the store --------------------------------------------------------------------------------------

    def run_until_idle(self) -> None:
        while True:
            for coroutine in self.catalog.background_tasks(self.now):
                self.coroutines.start(coroutine)
            if not self._queue:
                return
            request_id, instruction = self._queue.popleft()
            self._deliver(request_id, instruction)

    def _send(self, request_id: int, instruction: Send) -> None:
        self._queue.append((request_id, instruction))

    def _deliver(self, request_id: int, instruction: Send) -> None:
        if instruction.group_id in self.unresponsive_groups:
            return
        if getattr(instruction.message, "kind", None) is not None and instruction.group_id == 0:
            self._dispatch(Request(-2, request_id, 0, 0, encode(instruction.message), instruction.message, self.now))
        elif instruction.group_id in self.groups:
            self._deliver_to_group(request_id, instruction)
            if instruction.group_id == 0:
                self.catalog.configuration = self.groups[0].configuration
        else:
            self.coroutines.on_reply(request_id, GroupNotFound(instruction.group_id))

    def _deliver_to_group(self, request_id: int, instruction: Send) -> None:
        group, message = self.groups[instruction.group_id], instruction.message
        if type(message) is GetDurableState:
            reply = group.durable(instruction.node)
            if reply is not None:
                self.coroutines.on_reply(request_id, reply)
            return
        reply = group.handle(message)
        if type(message) is CommitMerge and type(reply) is MergeCommitted:
            del self.groups[message.right.group_id]
        if type(message) not in self.dropped_reply_types:
            self.coroutines.on_reply(request_id, reply)

    def _dispatch(self, request: Request) -> None:
        if self.catalog.leader_state is None:
            self._reply(request, NotLeader(0, 0))
        elif request.message.kind == "command":
            outcome = self.catalog.admit(request, self.now)
            if type(outcome) is Proposal:
                self.entries.append(decode(request.body))
                applied = self.catalog.apply(outcome.header + request.body, request)
                assert type(applied) is ApplyResult
                self._reply(request, applied.reply)
                for token in applied.wake_tokens:
                    self._wake(token)
            else:
                assert type(outcome) is Answer
                self._reply(request, outcome.reply)
        else:
            self._read(request)

    def _read(self, request: Request) -> None:
        outcome = self.catalog.read(request, self.now)
        if type(outcome) is Answer:
            self._reply(request, outcome.reply)
            return
        assert type(outcome) is Wait
        self._parked.setdefault(outcome.token, []).append(request)
        if outcome.coroutine is not None:
            self.coroutines.start(outcome.coroutine, lambda _, __: self._wake(outcome.token))

    def _wake(self, token: Hashable) -> None:
        for request in self._parked.pop(token, []):
            self._dispatch(request)

    def _reply(self, request: Request, reply: Any) -> None:
        if request.conn_id == -2:
            self.coroutines.on_reply(request.request_id, reply)
        else:
            self.replies.append(reply)


def _describe(message: Any) -> str:
    match message:
        case ChangeMembers(voters, learners, _):
            learner_text = "".join(f" n{node}?" for node in learners)
            return "members" + "".join(f" n{node}" for node in voters) + learner_text
        case TransferLeader(node):
            return f"leader n{node}"
        case _:
            return type(message).__name__
