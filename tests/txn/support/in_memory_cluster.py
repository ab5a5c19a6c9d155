"""An in-memory cluster in virtual time, with real range state machines, clients, coordinators and resolvers.

One seed determines the delay and loss of every message, and all leader changes, crashes and splits. Raft is assumed to
be correct: a range is one applied state and a log of proposals. A leader change keeps a prefix of that log, and the new
leader serves requests once it has applied the prefix (rule L1).
"""

import heapq
import random
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any

from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import GroupNotFound, NotLeader, Refused
from argosy.node.protocol.state_machine import WAIT_FOR_TIMESTAMP, Answer, Proposal, Request, StartGroup, Wait
from argosy.node.raft.messages import Configuration, Member
from argosy.node.replica.proposal_batch import build_entries, split_outcomes
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, VERSION_KIND
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_STEP
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, RoutesResponse, TimestampsResponse
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine
from argosy.txn.protocol.config import TXN_LIVENESS_SECONDS
from argosy.txn.protocol.replies import ReadResponse
from tests.ranges.support.fakes import FakeView
from tests.txn.support.actors import NODES, InMemoryClient, InMemoryNode
from tests.txn.support.faults import FaultInjector


@dataclass
class FaultRates:
    """Fault rates, all zero by default. `lost` and `late` are probabilities per message."""

    lost: float = 0.0
    late: float = 0.0
    elections: float = 0.0  # per second, over all ranges
    crashes: float = 0.0  # per second, over all nodes
    splits: float = 0.0  # per second
    collections: float = 0.0  # GC passes per second
    latency: float = 0.002  # the mean one-way delay of a message, in seconds


@dataclass
class FakeRange:
    """One range: its state machine, and the entries that are proposed but not yet applied."""

    group_id: int
    machine: RangeStateMachine
    leader: int
    term: int = 1
    serving: bool = False
    lead_from: float = 0.0
    log: list[tuple[bytes, Request | None, int]] = field(default_factory=list)
    parked: dict[Hashable, list[tuple[Request, Any, int]]] = field(default_factory=dict)
    background_tokens: set[Hashable] = field(default_factory=set)


class HistoryView(FakeView):
    """A view whose `all_versions` keeps every version ever written, even after garbage collection."""

    def __init__(self) -> None:
        super().__init__()
        self.all_versions: dict[tuple[bytes, bytes], bytes] = {}

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        super().put(prefix, suffix, value)
        if suffix[0] == VERSION_KIND:
            assert self.all_versions.setdefault((prefix, suffix), value) == value, "two versions at one timestamp"


class InMemoryCluster(FaultInjector):
    """The nodes, ranges and clients, and the event queue that drives them."""

    def __init__(
        self,
        seed: int,
        splits: tuple[bytes, ...] = (),
        faults: FaultRates | None = None,
        liveness_timeout: float = TXN_LIVENESS_SECONDS,
    ) -> None:
        self.rng = random.Random(seed)
        self.faults = faults or FaultRates()
        self.liveness_timeout = liveness_timeout
        self.now, self.connections, self.last_ts, self.sequence = 0.0, 0, 9, 0
        self.events: list[tuple[float, int, Callable[[], None]]] = []
        self.view = HistoryView()
        self.configuration = Configuration(1, 4, tuple(Member(node, node) for node in NODES))
        self.groups: dict[int, FakeRange] = {}
        self.catalog: list[RangeDescriptor] = []
        self.nodes = {number: InMemoryNode(self, number) for number in NODES}
        self.clients: list[InMemoryClient] = []
        self.reply_callbacks: dict[int, Callable[[Any], None]] = {}
        self.untimed_gets = []  # (time, keys, values, the point in the serial order that rule R7 promises)
        edges = (MIN_KEY, *splits, MAX_KEY)
        for number, (start, end) in enumerate(pairwise(edges), 1):
            self.create_range(number, RangeState(start, end).pack())
            self.elect(self.groups[number], self.rng.choice(NODES))
        self.last_group_id = len(self.groups)
        self.catalog = [group.machine.descriptor for group in self.groups.values()]
        self.schedule_faults()

    # -- Time --------------------------------------------------------------------------------------------------------

    def after(self, seconds: float, action: Callable[[], None]) -> None:
        self.sequence += 1
        heapq.heappush(self.events, (self.now + seconds, self.sequence, action))

    def transmit(self, action: Callable[[], None]) -> None:
        """Deliver a message at most once, and possibly late, by running `action`."""
        faults, rng = self.faults, self.rng
        if rng.random() < faults.lost:
            return
        late = rng.random() < faults.late
        self.after(rng.expovariate(1 / faults.latency) if not late else rng.uniform(0.1, 8.0), action)

    def step(self) -> bool:
        """Run the next event. Returns False if there will never be another."""
        actors = [*self.nodes.values(), *self.clients]
        wakes = [self.wake_at(each) for each in actors]
        first = self.events[0][0] if self.events else float("inf")
        due = min(first, *wakes)
        if due == float("inf"):
            return False
        self.now = max(self.now, due)
        for each, wake in zip(actors, wakes, strict=True):
            if wake <= self.now:
                self.step_actor(each)
        if first <= self.now:
            heapq.heappop(self.events)[2]()
        for client in self.clients:
            if client.events:
                client.step()
        return True

    def wake_at(self, actor: Any) -> float:
        if isinstance(actor, InMemoryNode):
            return actor.coroutines.wake_at
        return float("inf") if actor.dead else actor.client.wake_at

    def step_actor(self, actor: Any) -> None:
        if isinstance(actor, InMemoryNode):
            actor.coroutines.step(self.now)
        else:
            actor.step()

    def run(self, seconds: float) -> None:
        until = self.now + seconds
        while self.now < until and self.step():
            pass

    def add_client(self) -> InMemoryClient:
        self.clients.append(InMemoryClient(self, len(self.clients) + 1))
        return self.clients[-1]

    def run_until_done(self, coroutine: Coro[Any], client: InMemoryClient | None = None) -> Any:
        """Run the cluster until the client's coroutine ends, and return its result or raise its error."""
        ended: list[tuple[Any, BaseException | None]] = []
        (client or self.add_client()).client.start_task(coroutine, lambda result, error: ended.append((result, error)))
        while not ended:
            assert self.step(), "the coroutine has not ended, but no events remain"
        result, error = ended[0]
        if error is not None:
            raise error
        return result

    # -- Request handling --------------------------------------------------------------------------------------------

    def new_range_cache(self) -> RangeCache:
        range_cache = RangeCache()
        range_cache.update_pd_nodes((node, f"n{node}") for node in NODES)
        return range_cache

    def deliver(self, node: int, request: Request, on_reply: Callable[[Any], None]) -> None:
        """Hand a request to a node. The reply is subject to the same delay and loss."""
        incarnation = self.nodes[node].coroutines

        def answer(reply: Any) -> None:
            if self.nodes[node].coroutines is incarnation:
                self.transmit(lambda: on_reply(decode(encode(reply))))

        request.arrived_at = self.now
        request.conn_id = self.sequence = self.sequence + 1
        self.reply_callbacks[request.conn_id] = answer
        self.dispatch(node, request)

    def reply(self, request: Request, reply: Any) -> None:
        self.reply_callbacks.pop(request.conn_id)(reply)

    def dispatch(self, node: int, request: Request) -> None:
        message, target = request.message, self.nodes[node]
        target.coroutines.now = self.now
        if message.kind == "service" and type(message) not in target.services:
            self.reply(request, Refused("no handler"))
        elif message.kind == "service":
            target.coroutines.start(
                target.services[type(message)](request),
                lambda reply, error: self.on_service_done(request, reply, error),
            )
        elif request.group_id == 0:
            self.handle_pd_request(node, request)
        elif message.needs_timestamp and not request.ts:
            self.after(
                self.rng.expovariate(1 / self.faults.latency), lambda: self.dispatch_with_timestamp(node, request)
            )
        else:
            self.handle(node, request)

    def on_service_done(self, request: Request, reply: Any, error: BaseException | None) -> None:
        if error is not None:
            raise error
        if reply is not None:
            self.reply(request, reply)

    def dispatch_with_timestamp(self, node: int, request: Request) -> None:
        request.ts = self.allocate_ts()
        self.after(self.rng.expovariate(1 / self.faults.latency), lambda: self.handle(node, request))

    def allocate_ts(self, count: int = 1) -> int:
        self.last_ts += count
        return (self.last_ts - count + 1) * TIMESTAMP_STEP

    def handle_pd_request(self, node: int, request: Request) -> None:
        if node != 1:
            self.reply(request, NotLeader(0, 1))
        elif type(request.message) is GetTimestamps:
            self.reply(request, TimestampsResponse(self.allocate_ts(request.message.count)))
        else:
            assert type(request.message) is GetRoutes
            key = request.message.key
            rows = tuple(each for each in self.catalog if each.end > key)[: request.message.count]
            self.reply(request, RoutesResponse(rows, tuple((each, f"n{each}") for each in NODES)))

    def handle(self, node: int, request: Request) -> None:
        """Admit or evaluate a request, in place of node/replica/replica.py."""
        group = self.groups.get(request.group_id)
        if group is None:
            self.reply(request, GroupNotFound(request.group_id))
            return
        if group.leader != node or not group.serving:
            hint = group.leader if group.leader != node and self.rng.random() < 0.8 else 0
            self.reply(request, NotLeader(request.group_id, hint))
            return
        machine = group.machine
        outcome = (machine.admit if request.message.kind == "command" else machine.read)(request, self.now)
        if type(outcome) is Proposal:
            self.propose(group, outcome, request)
        elif type(outcome) is Answer:
            if type(outcome.reply) is ReadResponse and not outcome.reply.read_ts:
                point = self.last_ts * TIMESTAMP_STEP | LOGICAL_MAX
                self.untimed_gets.append((self.now, request.message.keys, outcome.reply.values, point))
            self.reply(request, outcome.reply)
        elif outcome is WAIT_FOR_TIMESTAMP:
            self.dispatch_with_timestamp(node, request)
        else:
            self.park(group, request, outcome, None)

    def park(self, group: FakeRange, request: Request, wait: Wait, reply: Any) -> None:
        """Park a request until its token is woken. It is then retried, or answered with `reply` if that is set."""
        token, term = wait.token, group.term
        row = (request, reply, term)
        group.parked.setdefault(token, []).append(row)
        coroutines = self.nodes[group.leader].coroutines
        if wait.coroutine is not None and token not in group.background_tokens:
            group.background_tokens.add(token)

            def ended(_: Any, error: BaseException | None) -> None:
                if error is not None:
                    raise error
                group.background_tokens.discard(token)
                self.wake(group, token)

            coroutines.now = self.now
            coroutines.start(wait.coroutine, ended)
        # The remaining timeout may be too small to advance the floating-point clock, so enforce a minimum.
        self.after(max(wait.timeout, 1e-3), lambda: self.wake(group, token, row))

    def wake(self, group: FakeRange, token: Hashable, only: Any = None) -> None:
        rows = group.parked.get(token, [])
        woken = [row for row in rows if only is None or row is only]
        group.parked[token] = [row for row in rows if not (only is None or row is only)]
        for request, reply, term in woken:
            if term != group.term:
                continue
            if reply is not None:
                self.reply(request, reply)
            else:
                self.handle(group.leader, request)

    # -- Ranges ------------------------------------------------------------------------------------------------------

    def create_range(self, group_id: int, machine_state: bytes) -> FakeRange:
        def resolve(intent: Any) -> Coro[None]:
            return self.nodes[group.leader].resolver.resolve(intent)

        def get_timestamp(count: int) -> Coro[int | None]:
            return self.nodes[group.leader].router.get_timestamps(count)

        machine = RangeStateMachine(group_id, self.view, machine_state, resolve, get_timestamp)
        machine.configuration = self.configuration
        group = self.groups[group_id] = FakeRange(group_id, machine, 0)
        return group

    def propose(self, group: FakeRange, proposal: Proposal, request: Request) -> None:
        ((body, request),) = build_entries([(proposal, request)])
        group.log.append((body, request, group.term))
        self.after(self.rng.expovariate(1 / self.faults.latency), lambda: self.apply(group))

    def apply(self, group: FakeRange) -> None:
        """Commit and apply the oldest entry."""
        if not group.log:
            return
        body, request, term = group.log.pop(0)
        own_request = request if term == group.term else None
        applied = group.machine.apply(body, own_request)
        for each, outcome in split_outcomes(own_request, applied) if own_request is not None else ():
            if outcome.wait is not None and group.serving:
                self.park(group, each, outcome.wait, outcome.reply)
            else:
                self.reply(each, outcome.reply)
        for effect in applied.effects:
            self.start_split_sibling(effect, group.leader)
        if applied.effects:
            self.after(self.rng.uniform(0.0, 0.5), self.update_catalog)
        for token in applied.wake_tokens:
            self.wake(group, token)
        self.maybe_serve(group)

    def start_split_sibling(self, effect: StartGroup, leader: int) -> None:
        """Create the right side of a split, which elects its leader after a short delay."""
        right = self.create_range(effect.group_id, effect.machine_state)
        self.after(self.rng.uniform(0.0, 0.3), lambda: self.elect(right, leader))

    def update_catalog(self) -> None:
        """Update the placement driver's catalog with the current descriptors."""
        self.catalog = sorted((each.machine.descriptor for each in self.groups.values()), key=lambda each: each.start)

    def elect(self, group: FakeRange, node: int) -> None:
        """Make `node` the leader. It keeps a random prefix of the proposals, and serves once those are applied."""
        group.machine.on_step_down()
        del group.log[self.rng.randint(0, len(group.log)) :]
        group.leader, group.term, group.serving = node, group.term + 1, False
        group.parked, group.background_tokens = {}, set()
        self.maybe_serve(group)

    def maybe_serve(self, group: FakeRange) -> None:
        if group.serving or group.log:
            return
        group.serving = True
        group.machine.on_become_leader(group.term)
        coroutines = self.nodes[group.leader].coroutines
        coroutines.now = self.now
        for task in group.machine.background_tasks(self.now):
            coroutines.start(task)

    def stop_faults(self) -> None:
        """Stop injecting faults and bring the catalog up to date."""
        self.faults = FaultRates()
        self.update_catalog()
