"""One replica of one group on this node: a Raft core, a machine, and the requests that wait for them.

Owns the way of a request from admission to its reply, and the order persist, send, apply. Does not own frames,
links or the disk: they are reached through the host. Read next: node/machine.py, node/joining.py.
"""

from collections.abc import Hashable, Sequence
from itertools import chain
from math import inf
from typing import Any, Final

from node.config import (
    ENTRY_BYTES_MAX,
    LARGE_COMMAND_BYTES,
    LARGE_COMMAND_LOAD_MAX,
    LEADERLESS_SECONDS,
    LOOKS_PER_STEP,
    PARKED_REQUESTS_MAX,
    REQUEST_SECONDS,
)
from node.context import StoreContext
from node.desk import Desk
from node.joining import Company, entries, outcomes
from node.machine import Answer, Applied, Machine, Permit, Proposal, Request, StartGroup, Wait
from node.mark import encode_mark
from node.messages import OVERLOADED, Busy, Done, NotLeader, Permitted
from node.ports import GroupRecord
from node.raft.core import Raft
from node.raft.membership import decode_configuration, members, node_of
from node.raft.messages import (
    CHECKPOINT,
    COMMAND,
    Configuration,
    Entry,
    Kind,
    Propose,
    ReadRound,
    Ready,
    Transfer,
    Wake,
)
from node.requests import CommandRequest
from node.space import refusal

SERVES: Final = ("serves",)  # the token of requests that came before L1 was fulfilled
LED: Final = ("led",)  # of queries that came while nobody was known to lead


class Group:
    """A replica and its requests.

    1. `waiting` holds the leader's proposed requests by index; it is empty while this replica does not lead, so an
       entry that a later leader put at the same index never answers an older request (F3).
    2. A request is in exactly one of: `proposals`, `waiting`, `reading`, `rounds`, `parked`, or answered.
    3. `machine` is None while the replica is uninitialised: it waits for its first snapshot.
    """

    __slots__ = (
        "_desk", "asked", "booked", "company", "configuration", "crowd", "flushed", "host", "leading", "machine",
        "marked", "moves", "number", "placed", "raft", "replica", "restoring", "round", "scheduled", "sequence",
    )  # fmt: skip

    def __init__(self, host: StoreContext, number: int, replica: int, raft: Raft, machine: Machine | None) -> None:
        self._desk: Desk | None = None
        self.host = host
        self.number, self.replica = number, replica
        self.raft = raft
        self.machine = machine
        self.marked: Configuration | None = None  # of the durable mark, or what is to become it
        self.moves = 0  # how often the machine's had moved then
        self.booked: Configuration | None = None  # both are of node/liveness.py
        self.placed: Configuration | None = None
        self.configuration = raft.configuration_at(raft.applied)  # as of what is applied, whatever the log goes on to
        self.leading = 0  # the term in which `machine.lead` was called, 0 if it does not lead
        self.flushed = raft.applied
        self.sequence = 0  # the last record that holds something of this group
        self.scheduled, self.round, self.restoring = inf, 0, False
        self.crowd, self.asked = 0, False  # how many are parked; whether a request has come since the last cycle
        self.company: Company | None = None
        if machine is not None:
            machine.configuration = self.configuration

    # -- requests --------------------------------------------------------------------------------------------------

    def desk(self) -> Desk:
        """Its requests and what is to be applied."""
        if self._desk is None:
            self._desk = Desk()
        return self._desk

    def node_of(self, replica: int) -> int:
        """The node on which a replica lives; 0 if nobody knows."""
        nodes = self.desk().nodes
        node = nodes.get(replica)
        if not node:
            follow = self.raft.follow  # a leader that is leaving may be named there only
            led = follow.node if follow is not None and follow.replica == replica else 0
            node = nodes[replica] = led or node_of(self.raft.configuration, replica)
        return node

    @property
    def follows(self) -> bool:
        """Whether requests are sent elsewhere."""
        return self.raft.leadership is None or self.machine is None

    def not_leader(self) -> NotLeader:
        """The reply of a replica that does not lead, with whom it follows."""
        leader = self.raft.leader
        node = self.node_of(leader) if leader and leader != self.replica else 0
        return self.host.redirect(self.number, node)

    def take(self, request: Request) -> None:
        """Begin, or begin again (L4), at the first rule."""
        host, raft, self.asked = self.host, self.raft, True
        if self.follows:
            if raft.asleep or not raft.leader:
                raft.step(Wake())  # Z4: it may be that nobody leads any more
            if raft.leader or request.since < host.now or request.message.sort == "command":
                host.reply(request, self.not_leader())  # a command's sender must know at once that nothing comes of it
            elif host.is_cut_off():  # It would not hear of the next leader.
                host.reply(request, self.not_leader())
            else:  # who asks again and again finds the next leader no sooner
                self.park(request, Wait(LED, seconds=LEADERLESS_SECONDS))
        elif not self.leading:
            self.park(request, Wait(SERVES))
        elif request.message.sort == "command":
            self._take_command(request)
        elif raft.lease_until > host.now:
            self._read(request)
        else:
            self.desk().reading.append(request)

    def _take_command(self, request: Request) -> None:
        host, machine = self.host, self.machine
        assert machine is not None, "a leader has a machine"
        command: CommandRequest = request.message  # type: ignore[assignment]
        full = refusal(host.state, self.number, command)
        if full or len(request.body) > ENTRY_BYTES_MAX or not self.raft.accepts_proposals:
            host.reply(request, Busy(full))
            return
        if host.state.load() >= (LARGE_COMMAND_LOAD_MAX if len(request.body) >= LARGE_COMMAND_BYTES else 1.0):
            host.reply(request, OVERLOADED)
            return
        outcome = machine.admit(request, host.now)
        if type(outcome) is Proposal:
            self.desk().proposals.append((outcome, request))
        elif type(outcome) is Answer:
            host.reply(request, outcome.reply)
        else:
            assert type(outcome) is Wait, "admit answers, proposes or waits"
            self.park(request, outcome)

    def _read(self, request: Request) -> None:
        host, machine = self.host, self.machine
        assert machine is not None, "a leader has a machine"
        if host.budget.total and host.rejects_read(request):
            return
        if host.looks >= LOOKS_PER_STEP and host.postpones(request):
            return
        outcome = machine.read(request, host.now)
        host.looks += request.looks
        if type(outcome) is Answer:
            host.reply(request, outcome.reply)
        elif type(outcome) is Permit:  # no less than what is applied, also in the middle of an apply
            host.reply(request, Permitted(self.raft.handed))
        else:
            assert type(outcome) is Wait, "read answers, waits or permits"
            self.park(request, outcome)

    def park(self, request: Request, wait: Wait, reply: Any = None) -> None:
        """Let a request wait for a token; with a `reply`, only the reply waits. Busy where too many wait already."""
        token = wait.token
        if reply is None and self.crowd >= PARKED_REQUESTS_MAX:
            self.host.reply(request, OVERLOADED)
            return
        self.crowd += 1
        desk = self.desk()
        desk.parked.setdefault(token, []).append((request, reply))
        until = self.host.now + wait.seconds
        if until < desk.alarms.get(token, inf):  # one for all: each wakes all of them
            desk.alarms[token] = until
            self.host.timers.alarm(until, self, token)
        if wait.flow is not None and token not in desk.behind:
            desk.behind.add(token)
            self.host.start(wait.flow, lambda _, __: self._ended(token))

    def _ended(self, token: Hashable) -> None:
        self.desk().behind.discard(token)
        self.wake(token)

    def ring(self, token: Hashable) -> None:
        """An alarm: who waits for this token has waited for long enough, if none has rung since it was set."""
        if self.desk().alarms.get(token, inf) <= self.host.now:
            self.wake(token)

    def wake(self, token: Hashable) -> None:
        """Who waits for this token begins again; who is older than its deadline is dropped."""
        rows = self.desk().parked.pop(token, None)
        if rows is None:
            return
        del self.desk().alarms[token]
        self.crowd -= len(rows)
        oldest = self.host.now - REQUEST_SECONDS
        for request, reply in rows:
            if reply is not None:
                self.host.reply(request, reply)
            elif request.since >= oldest:
                self.host.hand_over(request)
        self.host.touch(self)

    def stop(self) -> None:
        """This replica goes: what waits here is sent elsewhere."""
        self._follow()

    def hand_on(self, target: int) -> str | None:
        """Have another voter lead; why not, if the core does not take the order."""
        self.host.touch(self)
        if self.desk().proposals:  # what was admitted is proposed first: else readers would wait for it for ever
            self._propose()
        return self.raft.step(Transfer(target))

    # -- the cycle -------------------------------------------------------------------------------------------------

    def cycle(self) -> None:
        """All that the core wants done, until it wants nothing more."""
        desk = self.desk()
        self._roles(desk)
        while True:
            if desk.proposals:
                self._propose()
            if desk.reading:
                self._ask_round()
            ready = self.raft.ready()
            if ready is None:
                break
            more = self._carry_out(ready, desk)
            if more or ready.committed:
                self._roles(desk)
            if not more:
                break
        if self.leading and self.machine is not None:
            for flow in self.machine.duties(self.host.now):
                self.host.start(flow)
        if self.raft.asleep and not self.asked:  # who is asked in its sleep, for ticks or to read, is so again soon
            self.company = None
            desk.nodes.clear()
            if desk.is_empty():
                self._desk = None
        self.asked = False

    def _propose(self) -> None:
        desk = self.desk()
        rows, desk.proposals = desk.proposals, []
        self.company = Company(self.host.now)
        bodies, index = [], self.raft.log.last_index
        for body, request in entries(rows):
            index += 1
            desk.waiting[index] = request
            bodies.append(body)
        self.raft.step(Propose(bodies))
        assert index == self.raft.log.last_index, "the core appended all or nothing"

    def _ask_round(self) -> None:
        self.round += 1
        desk = self.desk()
        desk.rounds[self.round], desk.reading = desk.reading, []
        self.raft.step(ReadRound(self.round))

    def _roles(self, desk: Desk) -> None:
        """Tell the machine when its leadership begins and ends (L1: not before an own entry is applied)."""
        raft = self.raft
        leads = raft.term if raft.leadership is not None else 0
        if leads == self.leading and (leads or not desk.parked):
            return
        if self.leading and leads != self.leading:
            self._follow()
        elif not leads and SERVES in desk.parked:
            self.wake(SERVES)
        if raft.leader and LED in desk.parked:
            self.wake(LED)
        if leads and not self.leading and raft.serves and self.machine is not None:
            self.leading = raft.term
            self.machine.lead(raft.term)
            self.wake(SERVES)

    def _follow(self) -> None:
        """Leadership is over. What was proposed is not answered (F3); the rest never was proposed."""
        if self.leading:
            assert self.machine is not None, "who led has a machine"
            self.leading = 0
            self.machine.follow()
        self.company, desk = None, self.desk()
        desk.waiting.clear()
        desk.ordered.clear()
        rounds, parked, desk.rounds, desk.parked, self.crowd = desk.rounds, desk.parked, {}, {}, 0
        desk.alarms.clear()
        unproposed = [request for _, request in desk.proposals] + desk.reading + list(chain(*rounds.values()))
        desk.proposals, desk.reading = [], []
        for request, reply in chain(*parked.values()):
            if reply is None:
                unproposed.append(request)
            else:
                self.host.reply(request, reply)
        for request in unproposed:
            self.host.reply(request, self.not_leader())

    def _carry_out(self, ready: Ready, desk: Desk) -> bool:
        """Do it; whether it can have given the core more to do. To write and to send cannot: it hears of that later.
        And to a follower's core it does not matter what is applied."""
        host = self.host
        if ready.hard is not None:  # with every change of the log there is one
            change = GroupRecord(self.number, ready.hard, ready.first, ready.entries, ready.base)
            host.records.persist(self, change, ready.promises)
        elif ready.promises:
            host.records.promise(self, ready.promises)
        for target, message in ready.messages:
            host.send_raft(self, target, message)
        if ready.committed:
            desk.backlog.append((ready.commit_first, ready.committed))
            size = 0
            for entry in ready.committed:
                size += len(entry.body)
            if size < host.settings.apply_later_bytes:
                self.apply()
            else:
                host.apply_soon(self)
        if not ready.rare:
            if desk.proposals or desk.reading:
                return True
            return self.raft.leadership is not None and self.raft.has_more()
        self._carry_out_rare(ready)
        return True

    def _carry_out_rare(self, ready: Ready) -> None:
        host = self.host
        self.apply()  # each of these looks at the rows
        for token, index in ready.rounds:
            assert index <= self.raft.applied, "a round is handed out when its index is applied"
            for request in self.desk().rounds.pop(token, ()):
                self._read(request)
        for request in chain(*(self.desk().rounds.pop(token, ()) for token in ready.dropped)):
            host.reply(request, self.not_leader())
        for follower in ready.snapshots:
            host.snapshots.begin(self, follower)
        if ready.restore is not None:
            host.snapshots.take_offer(self, ready.restore)

    # -- applying ----------------------------------------------------------------------------------------------------

    def apply(self) -> None:
        """Apply what is committed and was handed out."""
        desk = self.desk()
        backlog, desk.backlog = desk.backlog, []
        for first, committed in backlog:
            self._apply(first, committed)

    def _apply(self, first: int, entries: Sequence[Entry]) -> None:
        machine, waiting = self.machine, self.desk().waiting
        assert machine is not None, "a replica applies only after its first snapshot"
        index, configured = first, False
        moves = machine.moves if len(entries) > 1 else 0
        for entry in entries:
            kind, body = entry.kind, entry.body
            if kind == COMMAND:
                if index > first and (configured or machine.moves != moves):
                    self._seal(index - 1)  # if this one has effects, the mark of before it cannot be had any more
                    moves = self.moves
                request = waiting.pop(index, None) if waiting else None
                applied = machine.apply(body, request)
                if applied.effects:
                    self.host.state.seal(self.number, index - 1, None)
                    for effect in applied.effects:
                        if isinstance(effect, StartGroup):
                            self.host.replicas.split_off(self, effect)
                        else:
                            self._seal(index)  # the longer span is durable no later than the other's tombstone
                            self.host.replicas.absorb(self, effect)
                if request is not None:
                    for each, outcome in outcomes(request, applied):
                        self._answer(each, outcome)
                    if self.company is not None:
                        self.company.answered(request, self.host.now, self.host.steps)
                for token in applied.wakes:
                    self.wake(token)
            elif kind == Kind.CONFIGURATION:
                self.configuration = machine.configuration = decode_configuration(body)
                configured = True
            elif body == CHECKPOINT:
                self._seal(index)
                self.host.state.digest(self.number, index, *machine.span())
            index += 1
        self._seal(index - 1)
        self.raft.applied_to(index - 1)
        if configured:
            self._configured()

    def _configured(self) -> None:
        """A configuration is applied: done is what ordered it or an earlier one, but not by its joint half. A replica
        that it leaves out goes, unless it came later: a newcomer's snapshot may be older than other changes."""
        if not self.configuration.outgoing:
            ordered = self.desk().ordered
            for version in [each for each in ordered if each <= self.configuration.version]:
                for request in ordered.pop(version):
                    self.host.reply(request, Done())
        came = self.replica < self.configuration.next_replica
        if came and all(each.replica != self.replica for each in members(self.configuration)):
            self.host.replicas.drop(self.number, self.replica)

    def _answer(self, request: Request, applied: Applied) -> None:
        if applied.wait is not None:
            self.park(request, applied.wait, applied.reply)
        else:
            self.host.reply(request, applied.reply)

    def _seal(self, index: int) -> None:
        """One atomic batch: rows, applied index, and the mark if it has changed (traps 4)."""
        assert self.machine is not None, "a replica applies only after its first snapshot"
        configuration, moves, mark = self.configuration, self.machine.moves, None
        if moves != self.moves or configuration is not self.marked:
            mark = encode_mark(self.replica, configuration, self.machine.mark())
            self.marked, self.moves = configuration, moves
        self.host.state.seal(self.number, index, mark)
