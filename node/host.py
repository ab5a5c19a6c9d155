"""The host of a node: every group, one step at a time. Sans-IO.

Owns the order of a step: take events, let the touched groups cycle, gather one record for the journal and one frame
of each kind per link. Does not own sockets, disks, clocks or what machines mean.
Read next: node/group.py, node/replicas.py, node/drivers/engine.py.
"""

from collections.abc import Callable, Sequence
from typing import Any

from mypy_extensions import mypyc_attr

from node.admission import LIGHT_STEP_EVENTS, Admission
from node.budget import LARGE_REPLY_BYTES
from node.codec import Dispatchable, encode
from node.config import DISK_SILENT_SECONDS, FLUSH_LOAD, INBOX_REQUESTS_MAX, Settings
from node.context import StoreContext
from node.delivery import deliver
from node.flow import HERE, Done, Flow, Flows, Send
from node.group import Group
from node.here import FLOWS_LINK, Here
from node.intake import Intake
from node.liveness import Liveness
from node.machine import Request
from node.messages import OVERLOADED, NotLeader
from node.outbox import OVERLOADED_BODY, Outbox
from node.ports import (
    Assembly,
    Digested,
    Dumped,
    Effects,
    Failed,
    Flushed,
    Frame,
    Hello,
    Identity,
    JournalPort,
    LinkDown,
    LinkUp,
    Receiving,
    Restored,
    Role,
    StatePort,
    Synced,
    Unsent,
)
from node.raft.messages import Message, Tick
from node.records import Records
from node.relief import relieve
from node.replicas import Replicas
from node.requests import QueryRequest
from node.scrub import Scrubber
from node.snapshots import Snapshots
from node.timers import Timers
from node.wire import pack_row

STEP_ROUNDS_MAX = 10_000
FLOW_ROUNDS_MAX = 100  # in which flows go on in one step; each may ask some 64 questions whose answers are known
Move = tuple[Callable[..., None], Any, Any]


@mypyc_attr(allow_interpreted_subclasses=True)  # the simulated world listens to hosts
class Host(StoreContext):
    """All groups of one node.

    1. A step never blocks and never loses an event.
    2. What is to be made durable leaves a step before anything is applied: entries that are committed wait for the
       next step (`_behind`), which comes at once, if this one has a record for the journal.
    """

    def __init__(
        self,
        identity: Identity,
        journal: JournalPort,
        state: StatePort,
        assembly: Assembly,
        chance: Callable[[], float],
        settings: Settings,
        now: float,
    ) -> None:
        super().__init__(identity, settings, state, now)
        self.assembly = assembly
        self.stopped: str | None = None
        self.outlived = ""  # the address of another process that runs as this node, if it stopped for that
        self.left = False  # stopped because the node is of the cluster no more: nothing has failed
        self.outbox = Outbox(assembly.routes.address)
        self.admission = Admission()
        self.here = Here(self)
        self.flows = Flows(self._send_wish, self.here.answer)
        self.flows.now = now
        self.liveness = Liveness(self, self.outbox, now)
        self.replicas = Replicas(self, journal, state, assembly, self.liveness, chance)
        self.snapshots = Snapshots(self, self.outbox, self.replicas, state, assembly)
        self._inbox: list[Request] = []
        self._moves: list[Move] = []  # of flows: they never run inside of a group's cycle
        self._due = False  # a flow has sent something since the last step ended
        self.scrubber = Scrubber(self)
        self.intake = Intake(self, {**self.scrubber.services(), **assembly.services}, assembly.ticks)
        self._touched: dict[Group, None] = {}
        self.cycled: list[Group] = []  # in the last step, or told something
        self._stirred: dict[int, None] = {}
        self.records = Records(self)
        self._behind: dict[Group, None] = {}  # groups with entries to apply
        self.timers = Timers(self.replicas.groups.get)
        self.replicas.recover()
        monitors = self.replicas.disk_monitors
        if monitors:
            self.start(self.intake.disk.run(monitors))
            self.start(relieve(self, self.outbox, monitors, self.intake.refuse_held))

    @property
    def wake_at(self) -> float:
        """When `step` must be called next even if nothing happens, in seconds of the node's clock."""
        if self._due or self._moves or self._behind or self.intake.postponed:
            return self.now
        first = self.flows.wake_at
        if self.outbox.detector.wake_at < first:
            first = self.outbox.detector.wake_at
        if self.liveness.wake_at < first:
            first = self.liveness.wake_at
        if self.timers.soonest < first and (timed := self.timers.wake_at()) < first:
            first = timed
        return min(first, self.intake.wake_at) if self.intake.held else first

    def short(self) -> str:
        """Why this node takes no writes, for want of room or of an answer of its disk; empty if it does."""
        seconds = int(self.records.silence)
        if seconds < DISK_SILENT_SECONDS:
            return self.replicas.short()
        return f"node {self.identity.node} takes no writes: its disk has not answered for {seconds} s"

    def hello(self) -> Hello:
        """What this node says first on a link."""
        who = self.identity
        return Hello(Role.NODE, who.cluster, who.node, who.life, who.address, self.assembly.routes.control_nodes())

    def begin(self, now: float, flow: Flow[Any], done: Done) -> bool:
        """Run a flow of a caller in this process as far as it goes without a wait; the next step takes what it sent."""
        flows = self.flows
        self.now = flows.now = now
        waits = flows.waits
        flows.start(flow, done)
        return flows.waits != waits or len(self._moves) > 0

    def ask(self, now: float, wish: Send) -> Any:
        """The reply to a caller's query, if it is known here and its answer leaves nothing to do; else None."""
        self.now = self.flows.now = now
        reply = self.here.answer(wish)
        return None if self._moves else reply

    # -- the step --------------------------------------------------------------------------------------------------

    def step(self, now: float, events: Sequence[Any]) -> Effects:
        """Take what happened; return what to do."""
        stopped = self.stopped  # not asked directly: compiled, it would have to stay None to the step's end
        if stopped is not None:
            return Effects(stop=stopped)
        if now - self.now > DISK_SILENT_SECONDS:
            self.records.pardon(now)  # it was this node that stood still
        self.now = self.flows.now = now
        self.steps += 1
        self.looks = 0
        self.cycled = []
        if self._behind:
            self._catch_up()
        if self.intake.postponed:
            self.intake.go_on()
        self.admission.is_light_step = len(events) <= LIGHT_STEP_EVENTS
        for event in events:
            _HANDLERS[type(event)](self, event)
        if now >= self.timers.soonest:
            self._clock()
        if now >= self.flows.wake_at:
            self.flows.step(now)
        if now >= self.liveness.wake_at:
            self.liveness.tick()
        if now >= self.outbox.detector.wake_at:
            self.outbox.tick(now)
        if self.intake.interruptible:
            self.intake.interrupt_if_cut_off()
        self._settle_down()
        while self._behind and not self.records.gathered:
            self._catch_up()
            self._settle_down()
        if self.intake.held and self.intake.release():
            self._settle_down()
        effects = Effects([], [], [], self.records.take() if self.records.gathered else None, self.stopped)
        if effects.record is not None and self.state.load() >= FLUSH_LOAD:
            self.intake.flush_early()
        if self.admission.answered:
            self.admission.end_step()
        if self.budget.total:
            self._close_stalled_clients()
        self.outbox.empty_into(effects, now)
        self._due = False
        return effects

    def _close_stalled_clients(self) -> None:
        """End the step for the reply budget, and free it of the clients that have stopped reading."""
        for link in self.budget.end_step(self.now):
            if link not in self.outbox.node_of:
                self.outbox.hang_up(link)

    def _settle_down(self) -> None:
        """Cycle until nothing is left to do in this step: local requests and woken groups come round again.

        Where only flows go on and on, the next step goes on with them: it comes at once, but takes what else has come.
        """
        rounds, intake = 0, self.intake
        while self._touched or self._inbox or intake.ticking or (self._moves and rounds < FLOW_ROUNDS_MAX):
            rounds += 1
            assert rounds <= STEP_ROUNDS_MAX, "a step does not come to rest: a flow or a group wakes itself at once"
            if self._moves:
                moves, self._moves = self._moves, []
                for move, what, outcome in moves:
                    move(what, outcome)
            if self._inbox:
                inbox, self._inbox = self._inbox, []
                for request in inbox:
                    intake.take(request)
            if intake.ticking:
                intake.ask_ticks()
            if self._touched:
                touched, self._touched = self._touched, {}
                self.cycled += touched
                for group in touched:
                    self._cycle(group)

    def _catch_up(self) -> None:
        """Apply what is committed."""
        behind, self._behind = self._behind, {}
        for group in behind:
            if self.replicas.holds(group):
                self.touch(group)
                group.apply()

    def _clock(self) -> None:
        """Timers of groups and of parked requests that are due."""
        for group in self.timers.due(self.now, len(self.cycled) + len(self._touched)):
            self.touch(group)
            if group.raft.deadline <= self.now:
                group.raft.step(Tick(self.now))
        self.timers.ring(self.now)

    def _cycle(self, group: Group) -> None:
        """Let a group cycle; then what it waits for, and who waits for it, may be another."""
        groups, number, raft = self.replicas.groups, group.number, group.raft
        if groups.get(number) is not group:
            return
        group.cycle()
        if groups.get(number) is not group:
            return  # its own cycle has removed it
        if raft.asleep:
            self.replicas.rest(group)
        if raft.asleep or group.booked is not raft.configuration:
            self.liveness.cycled(group)
        if self.intake.following.awaited:
            self.intake.following.cycled(group)
        if raft.deadline < group.scheduled:
            self.timers.cycled(group)

    def touch(self, group: Group) -> None:
        """Let the group know the time, and cycle before the step ends. A leader does at once what is due; an election
        waits for its turn (node/timers.py), and for what else has come."""
        if group not in self._touched:
            self._touched[group] = None
            self._stirred[group.number] = None
            raft = group.raft
            raft.now = self.now
            if raft.deadline <= self.now and raft.leadership is not None:
                raft.step(Tick(self.now))

    def answered(self, group: Group) -> None:
        """A core has taken the answer of its disk or of another replica: the group cycles only if that gives it more to
        do, and most answers of a quorum do not."""
        if group.raft.has_more():
            self.touch(group)
        else:
            self.cycled.append(group)

    def stir(self, number: int) -> None:
        """A group has gone."""
        self._stirred[number] = None

    def take_stirred(self) -> dict[int, None]:
        """Groups that were stepped, have come or have gone since the last call."""
        stirred, self._stirred = self._stirred, {}
        return stirred

    # -- events ----------------------------------------------------------------------------------------------------

    def take_requests(self, requests: list[Request]) -> None:
        """Requests of one frame."""
        if len(requests) + len(self._inbox) > INBOX_REQUESTS_MAX:
            for request in requests:
                self.reply(request, OVERLOADED)
        else:
            for request in requests:
                self.intake.take(request)

    def _on_link_up(self, event: LinkUp) -> None:
        if event.hello.role == Role.NODE:
            self.outbox.up(event.hello.node, event.link)
            self.assembly.routes.learn_control(event.hello.routes)
        elif event.client_certificate:
            self.intake.client_certificates.add(event.link)

    def _on_link_down(self, event: LinkDown) -> None:
        node = self.outbox.down(event.link, event.node, self.now)
        if node:
            self.flows.lost(node)
        elif event.link >= 0:
            self.intake.abandon(event.link)
        self.budget.update(Unsent(event.link, 0, self.now))

    def _on_receiving(self, event: Receiving) -> None:
        self.outbox.detector.receiving(event.link, self.now)

    def _on_unsent(self, event: Unsent) -> None:
        self.budget.update(event)

    def _on_synced(self, event: Synced) -> None:
        self.records.synced(event.sequence)
        self.replicas.synced(event.sequence)
        self.intake.answered()

    def _on_flushed(self, event: Flushed) -> None:
        for number, index in event.marks:
            self.replicas.flushed(number, index)

    def _on_dumped(self, event: Dumped) -> None:
        self.snapshots.dumped(event)

    def _on_digested(self, event: Digested) -> None:
        self.scrubber.digested(event)

    def _on_restored(self, event: Restored) -> None:
        self.snapshots.restored(event.group)

    def _on_failed(self, event: Failed) -> None:
        self.stopped = f"node {self.identity.node} stops: {event.what}"

    # -- what groups and flows need --------------------------------------------------------------------------------

    def reply(self, request: Request, reply: Dispatchable) -> None:
        """Answer one request."""
        if request.link == FLOWS_LINK:
            self._moves.append((self.flows.replied, request.copy, reply))
            return
        body = encode(reply)
        if len(body) >= LARGE_REPLY_BYTES:
            # A proxied read is a service here, and only its reply shows that it has changed nothing.
            refusable = reply.holds_rows or request.message.sort == "query"
            if not self.budget.take(request.link, len(body), refusable):
                body = OVERLOADED_BODY
        if self.admission.total:
            self.admission.answered.append(request)
        self.outbox.reply(request.link, request.copy, body)

    def rejects_read(self, request: Request) -> bool:
        """Answer a read with `OVERLOADED` if its connection has no room for rows. Returns whether it did."""
        query: QueryRequest = request.message  # type: ignore[assignment]
        if not query.returns_rows or self.budget.has_room(request.link):
            return False
        self.reply(request, OVERLOADED)
        return True

    def postpones(self, request: Request) -> bool:
        """Defer a long query to the next step. Returns False if the query must run now."""
        return self.intake.postpones(request)

    def hand_over(self, request: Request) -> None:
        """Dispatch a request to its replica again."""
        self.intake.hand_over(request)

    def is_cut_off(self) -> bool:
        """Return whether this node cannot reach a majority of the placement driver's members."""
        return self.intake.is_cut_off()

    def redirect(self, group: int, node: int) -> NotLeader:
        """The reply that names who may lead a group, with the address where that is known."""
        address = self.assembly.routes.address(node) if node else None
        return NotLeader(group, node, address or "")

    def start(self, flow: Flow[Any], done: Done | None = None) -> None:
        """Run a flow behind: from this step on, or from the next one if none is under way."""
        self._moves.append((self.flows.start, flow, done))

    def _send_wish(self, copy: int, wish: Send) -> None:
        self._due, node = True, wish.node
        if node in (HERE, self.identity.node):
            command = wish.message.sort == "command"
            body = encode(wish.message) if command else b""
            self.flows.weigh(node, len(body))
            self._inbox.append(Request(FLOWS_LINK, copy, wish.group, wish.span, body, wish.message, self.now))
        else:
            body = encode(wish.message)
            self.flows.weigh(node, len(body))
            direct = wish.message.keeps_order
            self.outbox.request(node, (copy, wish.group, wish.span, body), self.now, direct)

    def send_raft(self, group: Group, target: int, message: Message) -> None:
        """Send a Raft message to a replica when this step ends."""
        node = group.node_of(target)
        if node:
            self.outbox.raft(node, pack_row(group.number, group.replica, target, message), self.now)

    def apply_soon(self, group: Group) -> None:
        """The group has entries to apply: it is called back when what this step persists is on its way."""
        self._behind[group] = None


_HANDLERS: dict[type, Callable[[Host, Any], None]] = {
    Frame: deliver,
    LinkUp: Host._on_link_up,
    LinkDown: Host._on_link_down,
    Receiving: Host._on_receiving,
    Unsent: Host._on_unsent,
    Synced: Host._on_synced,
    Flushed: Host._on_flushed,
    Dumped: Host._on_dumped,
    Digested: Host._on_digested,
    Restored: Host._on_restored,
    Failed: Host._on_failed,
}
