"""One run of a scenario: the controls that the scenario uses, the departures, and the final checks."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from argosy.node.base.codec import Message, decode
from argosy.node.protocol.events import RAFT, REPLIES, REQUESTS, Frame
from argosy.node.protocol.messages import TransferLeader
from argosy.node.raft.rows import decode_row
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.sim.network import ConnectionEnd, SimNetwork
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS
from tests.explore.departures import DELAY_SECONDS, STALL_SECONDS, Action, Schedule, Sent
from tests.explore.scripts import Script
from tests.explore.stage import A1, CALL_SECONDS_MAX, CATALOG, COUNTERS, KEYS, LATENCY_SECONDS, V3, Stage
from tests.simulator.checkers.adds import Add, AddChecker
from tests.simulator.checkers.serializability import SerializabilityChecker
from tests.simulator.invariants.queue_bounds import check_bounds

# No departure begins at the messages that only keep time or find a route.
ROUTINE = frozenset(
    (
        *("Heartbeat", "HeartbeatReply", "Quiesce", "ProbeLeader", "NodeHeartbeat", "NodeHeartbeatResponse"),
        *("GetRoutes", "RoutesResponse", "NotLeader", "RangeNotReady", "GroupNotFound"),
    )
)
HOP_SECONDS = 1.5 * LATENCY_SECONDS  # enough for a frame to arrive, and for its receiver's step
PATIENCE_SECONDS = 2 * STALL_SECONDS  # A scenario then goes on, since a departure may prevent what it waits for.


@dataclass
class Trap:
    """A place that keeps the next frame with one of some messages, by default between any processes."""

    names: frozenset[str]
    source: int | None
    target: int | None
    deliver: Callable[[], None] | None = None


class Play:
    """One run of a scenario.

    `frames` holds the frames at which a departure is possible. `before_frame` gets the number of each, and may extend
    `schedule`. `sent` counts the messages by name, while departures are allowed.
    """

    def __init__(self, stage: Stage, schedule: Schedule = ()) -> None:
        self.stage = stage
        self.schedule = schedule
        self.frames: list[Sent] = []
        self.sent: Counter[str] = Counter()
        self.before_frame: Callable[[int], None] = lambda number: None
        self._world = stage.world
        self._scripts: list[Script] = []
        self._traps: list[Trap] = []
        self._is_exploring = False
        self._faults_end_at = 0.0
        self._world.network._schedule_delivery = self._on_frame

    # -- Controls ----------------------------------------------------------------------------------------------------

    def explore(self) -> None:
        """End the scenario's preparation, and allow departures from here on."""
        self._is_exploring = True

    def stop_exploring(self) -> None:
        """Allow no departures from here on."""
        self._is_exploring = False

    def explore_arrival(self, trap: Trap) -> None:
        """Release a frame, and allow departures only until its receiver has acted on it."""
        self.explore()
        self.release(trap)
        self.sleep(HOP_SECONDS)
        self.stop_exploring()

    def begin(self, timeout: float = OPERATION_TIMEOUT_SECONDS, nearest: bool = False) -> Script:
        """Return a new transaction on the next client. With `nearest`, it reads from node 1."""
        client = self.stage.clients[len(self._scripts) % len(self.stage.clients)]
        is_default = timeout == OPERATION_TIMEOUT_SECONDS and not nearest
        database = self.stage.databases[client] if is_default else client.open_core(timeout, nearest)
        self._scripts.append(Script(len(self._scripts) + 1, client, database))
        return self._scripts[-1]

    def start(self, script: Script) -> Script:
        """Start a transaction's queued actions."""
        if not script.is_running:
            script.is_running = True
            script.client.spawn(script.perform())
        return script

    def do(self, script: Script) -> Script:
        """Run a transaction's queued actions, and wait for them."""
        self.start(script)
        self.wait(lambda: not script.is_running)
        return script

    def wait(self, condition: Callable[[], object]) -> None:
        """Run until a condition holds."""
        self.expect(condition() or self._world.run(PATIENCE_SECONDS, condition), "each wait ends")

    def sleep(self, seconds: float) -> None:
        """Let simulated time pass."""
        self._world.run(seconds)

    def expect(self, condition: object, claim: str) -> None:
        """Check a claim about the calm run. It keeps the scenario from missing its point after a change to the code."""
        if not condition and not self.schedule:
            raise Violation(f"the calm run breaks the claim that {claim}")

    def catch(self, kinds: type | tuple[type, ...], source: int | None = None, target: int | None = None) -> Trap:
        """Run until a message is sent, and keep its frame back. It is lost without a `release`."""
        names = frozenset(each.__name__ for each in (kinds if isinstance(kinds, tuple) else (kinds,)))
        trap = Trap(names, source, target)
        self._traps.append(trap)
        self.wait(lambda: trap.deliver)
        self._traps.remove(trap)
        return trap

    def release(self, trap: Trap) -> None:
        """Send on a frame that was kept back. A departure can affect it now."""
        if trap.deliver is not None:
            trap.deliver()

    def kill(self, node_id: int) -> None:
        """Kill a node, which restarts soon. It has lost its leases then, so its ranges hold elections."""
        node = self.stage.cluster.nodes[node_id - 1]
        if node.up:
            node.crash()
            self._end_fault(DELAY_SECONDS, node.restart)

    def slow_sync(self, node_id: int) -> None:
        """Delay a node's next sync, which keeps the writes that it proposes in flight."""
        self.stage.cluster.nodes[node_id - 1].stall_seconds = DELAY_SECONDS

    def lose_locks(self) -> None:
        """Make all nodes forget their locks, without the knowledge of the holders."""
        for table in self.stage.lock_tables():
            for owner in list(table.owners.values()):
                table.remove(owner, 0.0)

    def move_leader(self, key: bytes, node_id: int) -> None:
        """Transfer the leadership of a key's range, and wait for the new leader."""
        self.stage.admin_client.spawn(self.stage.router.call(key, TransferLeader(node_id), PATIENCE_SECONDS))
        self.wait(lambda: self.stage.leader(key) == node_id)

    def administer(self, request: Message) -> Callable[[], object]:
        """Send a request to the placement driver, and return the condition that it has ended."""
        replies: list[object] = []
        self.stage.admin_client.spawn(self.stage.router.call_pd(request, PATIENCE_SECONDS), replies.append)
        return lambda: replies

    def settle(self) -> None:
        """Wait for all transactions, and for the end of all faults."""
        self._wait_for_scripts()
        self.sleep(DELAY_SECONDS)
        while self._world.now < self._faults_end_at:
            self.sleep(self._faults_end_at - self._world.now + DELAY_SECONDS)

    # -- Checks ------------------------------------------------------------------------------------------------------

    def check(self) -> None:
        """End the run, read all keys, and run the checkers. Raises `Violation`."""
        self.settle()
        self.stop_exploring()
        final = self.start(self.begin().scan(A1, V3).read(CATALOG).commit())
        self._wait_for_scripts()
        if final.outcome is not Outcome.OK:
            raise Violation("the final read failed, although all faults had ended")
        self._wait_for_versions()
        checker = SerializabilityChecker()
        for script in self._scripts:
            checker.record(script.attempt())
        checker.check()
        self._check_adds()
        self.stage.cluster.safety.mvcc_model.check()
        self.stage.cluster.compare_replicas()
        for node in self.stage.cluster.nodes:
            check_bounds(node)

    def _wait_for_versions(self) -> None:
        """Wait until no intent is left. The final read has passed those that are known to be committed."""
        has_intent = partial(self.stage.has_intent, *KEYS, *COUNTERS)
        if not has_intent() or self._world.run(PATIENCE_SECONDS, lambda: not has_intent()):
            return
        # If the node that resolves a large transaction has died, only a writer or garbage collection goes on (rule B7).
        for intent in self.stage.cluster.safety.mvcc_model.intents():
            if intent.is_large:
                self.stage.admin_client.spawn(IntentResolver(self.stage.router).resolve(intent))
        if not self._world.run(PATIENCE_SECONDS, lambda: not has_intent()):
            raise Violation("an intent is left, although all transactions and faults have ended")

    def _check_adds(self) -> None:
        txns = [script.adding_txn() for script in self._scripts]
        if any(isinstance(step, Add) for txn in txns for step in txn.steps):
            checker = AddChecker(COUNTERS)
            for txn in txns:
                checker.record(txn)
            checker.check(self.stage.cluster.safety.mvcc_model.values())

    def _wait_for_scripts(self) -> None:
        for script in self._scripts:
            if script.is_running and not self._world.run(CALL_SECONDS_MAX, lambda s=script: not s.is_running):
                raise Violation(f"a transaction did not end within {CALL_SECONDS_MAX:g} simulated seconds")

    # -- Frames ------------------------------------------------------------------------------------------------------

    def _on_frame(self, end: ConnectionEnd, frame: Frame) -> None:
        is_watched = frame.kind in (RAFT, REQUESTS, REPLIES) and (self._is_exploring or self._traps)
        if not (is_watched and self._intercept(end, frame)):
            SimNetwork._schedule_delivery(self._world.network, end, frame)

    def _intercept(self, end: ConnectionEnd, frame: Frame) -> bool:
        """Apply the traps and the departures to a frame. Returns True if it must not be delivered now."""
        sent = _describe(self._world.now, end, frame)
        for trap in self._traps:
            is_on_path = trap.source in (None, end.peer.process.node) and trap.target in (None, end.process.node)
            if trap.deliver is None and is_on_path and not trap.names.isdisjoint(sent.names):
                trap.deliver = partial(self._on_frame, end, frame)
                return True
        if not self._is_exploring or ROUTINE.issuperset(sent.names):
            return False
        number = len(self.frames)
        self.frames.append(sent)
        self.sent.update(sent.names)
        self.before_frame(number)
        are_withheld = [self._depart(each.action, end, frame) for each in self.schedule if each.frame == number]
        return any(are_withheld)

    def _depart(self, action: Action, end: ConnectionEnd, frame: Frame) -> bool:
        source = end.peer.process
        self.stage.cluster.log(f"DEPARTURE: {action}")
        if action is Action.KILL:
            self._world.call_later(0.0, partial(self.kill, source.node))
        elif action is Action.SLOW:
            self.slow_sync(source.node)
        elif action is Action.CUT:
            network = self._world.network
            paths = [(source.name, each.name) for each in self.stage.cluster.nodes if each is not source]
            partition = network.block(paths + [path[::-1] for path in paths])
            self._end_fault(STALL_SECONDS, partial(network.unblock, partition))
        else:
            self._end_fault(DELAY_SECONDS if action is Action.DELAY else STALL_SECONDS, partial(end.deliver, frame))
        return action not in (Action.KILL, Action.SLOW)

    def _end_fault(self, seconds: float, action: Callable[[], None]) -> None:
        self._faults_end_at = max(self._faults_end_at, self._world.now + seconds)
        self._world.call_later(seconds, action)


def _describe(now: float, end: ConnectionEnd, frame: Frame) -> Sent:
    if frame.kind == RAFT:
        messages = list(map(decode_row, frame.payload))
        groups = frozenset(row[1] for row in frame.payload)
    else:
        messages = [decode(body) for *_, body in frame.payload]
        groups = frozenset()
    names = tuple(type(each).__name__ for each in messages)
    return Sent(now, *end.path, names, groups, is_from_node=bool(end.peer.process.node))


def by_name(*scenarios: Callable[[Play], None]) -> dict[str, Callable[[Play], None]]:
    """Return scenarios by their names on the command line."""
    return {each.__name__.replace("_", "-"): each for each in scenarios}
