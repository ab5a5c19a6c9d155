"""One replica of one group on this node: a Raft core, a machine, and the requests that wait for them.

Owns the way of a request from admission to its reply, and the order persist, send, apply. Does not own frames,
links or the disk: they are reached through the host. Read next: node/protocol/state_machine.py, node/replica/proposal_batch.py.

What lies before a replica: its requests by what they wait for, and what is to be applied.

Owns the containers, which are there only while one of them holds something: ten thousand sleeping groups have ten
each, and an empty set takes 216 bytes. Does not own what moves requests between them (node/replica/replica.py).
"""

from collections.abc import Hashable, Sequence
from itertools import chain
from math import inf
from typing import Any, Final

from argosy.node.base.config import (
    ENTRY_BYTES_MAX,
    KEYS_SCANNED_PER_STEP,
    LARGE_COMMAND_BYTES,
    LARGE_COMMAND_LOAD_MAX,
    LEADER_WAIT_SECONDS,
    PARKED_REQUESTS_MAX,
    REQUEST_TIMEOUT_SECONDS,
)
from argosy.node.protocol.events import GroupRecord
from argosy.node.protocol.messages import OVERLOADED, Busy, Done, NotLeader, ReadIndexGrant
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.protocol.requests import CommandRequest
from argosy.node.protocol.state_machine import (
    Answer,
    ApplyResult,
    GrantReadIndex,
    Proposal,
    Request,
    StartGroup,
    StateMachine,
    Wait,
)
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import all_members, decode_configuration, node_of
from argosy.node.raft.messages import (
    CHECKPOINT,
    COMMAND,
    Configuration,
    Entry,
    EntryKind,
    Propose,
    ReadIndex,
    Ready,
    TransferLeadership,
    Unquiesce,
)
from argosy.node.replica.context import StoreContext
from argosy.node.replica.proposal_batch import AdmittedRequest, BatchWindow, build_entries, split_outcomes
from argosy.node.storage.disk.space import command_rejection_reason


class PendingRequests:
    """Made when a group first needs one of these (`Group.desk`), gone when it sleeps and all are empty."""

    __slots__ = (
        "apply_queue",
        "config_changes",
        "node_by_replica",
        "park_deadlines",
        "parked",
        "proposed",
        "queued_reads",
        "reads_by_round",
        "running_tokens",
        "unproposed",
    )  # fmt: skip

    def __init__(self) -> None:
        # replica -> node, of those that were heard or looked for since it last slept
        self.node_by_replica: dict[int, int] = {}
        self.proposed: dict[int, Request] = {}
        self.apply_queue: list[tuple[int, Sequence[Entry]]] = []  # committed entries that are not applied yet
        self.unproposed: list[AdmittedRequest] = []
        self.queued_reads: list[Request] = []
        self.reads_by_round: dict[int, list[Request]] = {}
        self.parked: dict[Hashable, list[tuple[Request, Any]]] = {}
        self.park_deadlines: dict[Hashable, float] = {}  # when the next one of each token that is parked on rings
        self.running_tokens: set[Hashable] = set()
        self.config_changes: dict[int, list[Request]] = {}  # changes under way, by the version of their configuration

    def is_empty(self) -> bool:
        """Would nothing be lost without it?"""
        in_use = self.node_by_replica or self.proposed or self.apply_queue or self.unproposed or self.queued_reads
        return not (
            in_use
            or self.reads_by_round
            or self.parked
            or self.park_deadlines
            or self.running_tokens
            or self.config_changes
        )


LEADER_READY_TOKEN: Final = ("serves",)  # the token of requests that came before L1 was fulfilled
LEADER_KNOWN_TOKEN: Final = ("led",)  # of queries that came while nobody was known to lead


class Replica:
    """A replica and its requests.

    1. `waiting` holds the leader's proposed requests by index; it is empty while this replica does not lead, so an
       entry that a later leader put at the same index never answers an older request (F3).
    2. A request is in exactly one of: `proposals`, `waiting`, `reading`, `rounds`, `parked`, or answered.
    3. `machine` is None while the replica is uninitialised: it waits for its first snapshot.
    """

    __slots__ = (
        "_pending",
        "batch_window",
        "configuration",
        "flushed_index",
        "group_id",
        "had_request",
        "indexed_configuration",
        "last_log_sequence",
        "leader_term",
        "liveness_configuration",
        "machine",
        "parked_count",
        "raft",
        "read_round",
        "replica_id",
        "restoring",
        "saved_configuration",
        "saved_state_version",
        "scheduled_at",
        "store",
    )  # fmt: skip

    def __init__(
        self, store: StoreContext, group_id: int, replica_id: int, raft: Raft, machine: StateMachine | None
    ) -> None:
        self._pending: PendingRequests | None = None
        self.store = store
        self.group_id, self.replica_id = group_id, replica_id
        self.raft = raft
        self.machine = machine
        self.saved_configuration: Configuration | None = None  # of the durable mark, or what is to become it
        self.saved_state_version = 0  # how often the machine's had moved then
        self.liveness_configuration: Configuration | None = None  # both are of node/replica/liveness.py
        self.indexed_configuration: Configuration | None = None
        self.configuration = raft.configuration_at(raft.applied)  # as of what is applied, whatever the log goes on to
        self.leader_term = 0  # the term in which `machine.lead` was called, 0 if it does not lead
        self.flushed_index = raft.applied
        self.last_log_sequence = 0  # the last record that holds something of this group
        self.scheduled_at, self.read_round, self.restoring = inf, 0, False
        # how many are parked; whether a request has come since the last cycle
        self.parked_count, self.had_request = 0, False
        self.batch_window: BatchWindow | None = None
        if machine is not None:
            machine.configuration = self.configuration

    # -- requests --------------------------------------------------------------------------------------------------

    def pending(self) -> PendingRequests:
        """Its requests and what is to be applied."""
        if self._pending is None:
            self._pending = PendingRequests()
        return self._pending

    def node_of(self, replica_id: int) -> int:
        """The node on which a replica lives; 0 if nobody knows."""
        nodes = self.pending().node_by_replica
        node = nodes.get(replica_id)
        if not node:
            follow = self.raft.fortified_leader  # a leader that is leaving may be named there only
            leader_node = follow.node if follow is not None and follow.replica_id == replica_id else 0
            node = nodes[replica_id] = leader_node or node_of(self.raft.configuration, replica_id)
        return node

    @property
    def is_follower(self) -> bool:
        """Whether requests are sent elsewhere."""
        return self.raft.leader_state is None or self.machine is None

    def not_leader_reply(self) -> NotLeader:
        """The reply of a replica that does not lead, with whom it follows."""
        leader = self.raft.leader
        node = self.node_of(leader) if leader and leader != self.replica_id else 0
        return self.store.redirect(self.group_id, node)

    def handle_request(self, request: Request) -> None:
        """Begin, or begin again (L4), at the first rule."""
        store, raft, self.had_request = self.store, self.raft, True
        if self.is_follower:
            if raft.quiesced or not raft.leader:
                raft.step(Unquiesce())  # Z4: it may be that nobody leads any more
            if raft.leader or request.arrived_at < store.now or request.message.kind == "command":
                # a command's sender must know at once that nothing comes of it
                store.reply(request, self.not_leader_reply())
            elif store.is_partitioned():  # It would not hear of the next leader.
                store.reply(request, self.not_leader_reply())
            else:  # who asks again and again finds the next leader no sooner
                self.park(request, Wait(LEADER_KNOWN_TOKEN, timeout=LEADER_WAIT_SECONDS))
        elif not self.leader_term:
            self.park(request, Wait(LEADER_READY_TOKEN))
        elif request.message.kind == "command":
            self._handle_command(request)
        elif raft.lease_until > store.now:
            self._read(request)
        else:
            self.pending().queued_reads.append(request)

    def _handle_command(self, request: Request) -> None:
        store, machine = self.store, self.machine
        assert machine is not None, "a leader has a machine"
        command: CommandRequest = request.message  # type: ignore[assignment]
        stall_reason = command_rejection_reason(store.state, self.group_id, command)
        if stall_reason or len(request.body) > ENTRY_BYTES_MAX or not self.raft.accepts_proposals:
            store.reply(request, Busy(stall_reason))
            return
        if store.state.load() >= (LARGE_COMMAND_LOAD_MAX if len(request.body) >= LARGE_COMMAND_BYTES else 1.0):
            store.reply(request, OVERLOADED)
            return
        outcome = machine.admit(request, store.now)
        if type(outcome) is Proposal:
            self.pending().unproposed.append((outcome, request))
        elif type(outcome) is Answer:
            store.reply(request, outcome.reply)
        else:
            assert type(outcome) is Wait, "admit answers, proposes or waits"
            self.park(request, outcome)

    def _read(self, request: Request) -> None:
        store, machine = self.store, self.machine
        assert machine is not None, "a leader has a machine"
        if store.reply_budget.total and store.reject_read_if_over_budget(request):
            return
        if store.keys_scanned >= KEYS_SCANNED_PER_STEP and store.try_defer(request):
            return
        outcome = machine.read(request, store.now)
        store.keys_scanned += request.keys_scanned
        if type(outcome) is Answer:
            store.reply(request, outcome.reply)
        elif type(outcome) is GrantReadIndex:  # no less than what is applied, also in the middle of an apply
            store.reply(request, ReadIndexGrant(self.raft.applying))
        else:
            assert type(outcome) is Wait, "read answers, waits or permits"
            self.park(request, outcome)

    def park(self, request: Request, wait: Wait, reply: Any = None) -> None:
        """Let a request wait for a token; with a `reply`, only the reply waits. Busy where too many wait already."""
        token = wait.token
        if reply is None and self.parked_count >= PARKED_REQUESTS_MAX:
            self.store.reply(request, OVERLOADED)
            return
        self.parked_count += 1
        pending = self.pending()
        pending.parked.setdefault(token, []).append((request, reply))
        deadline = self.store.now + wait.timeout
        if deadline < pending.park_deadlines.get(token, inf):  # one for all: each wakes all of them
            pending.park_deadlines[token] = deadline
            self.store.timers.add_timeout(deadline, self, token)
        if wait.coroutine is not None and token not in pending.running_tokens:
            pending.running_tokens.add(token)
            self.store.start_task(wait.coroutine, lambda _, __: self._on_wait_task_done(token))

    def _on_wait_task_done(self, token: Hashable) -> None:
        self.pending().running_tokens.discard(token)
        self.unpark(token)

    def on_timeout(self, token: Hashable) -> None:
        """An alarm: who waits for this token has waited for long enough, if none has rung since it was set."""
        if self.pending().park_deadlines.get(token, inf) <= self.store.now:
            self.unpark(token)

    def unpark(self, token: Hashable) -> None:
        """Who waits for this token begins again; who is older than its deadline is dropped."""
        rows = self.pending().parked.pop(token, None)
        if rows is None:
            return
        del self.pending().park_deadlines[token]
        self.parked_count -= len(rows)
        oldest = self.store.now - REQUEST_TIMEOUT_SECONDS
        for request, reply in rows:
            if reply is not None:
                self.store.reply(request, reply)
            elif request.arrived_at >= oldest:
                self.store.dispatch_to_replica(request)
        self.store.schedule(self)

    def stop(self) -> None:
        """This replica goes: what waits here is sent elsewhere."""
        self._on_leadership_lost()

    def transfer_leadership(self, target: int) -> str | None:
        """Have another voter lead; why not, if the core does not take the order."""
        self.store.schedule(self)
        if self.pending().unproposed:  # what was admitted is proposed first: else readers would wait for it for ever
            self._propose()
        return self.raft.step(TransferLeadership(target))

    # -- the cycle -------------------------------------------------------------------------------------------------

    def handle_ready(self) -> None:
        """All that the core wants done, until it wants nothing more."""
        pending = self.pending()
        self._sync_role(pending)
        while True:
            if pending.unproposed:
                self._propose()
            if pending.queued_reads:
                self._start_read_round()
            ready = self.raft.ready()
            if ready is None:
                break
            more = self._process_ready(ready, pending)
            if more or ready.committed:
                self._sync_role(pending)
            if not more:
                break
        if self.leader_term and self.machine is not None:
            for coroutine in self.machine.background_tasks(self.store.now):
                self.store.start_task(coroutine)
        # who is asked in its sleep, for ticks or to read, is so again soon
        if self.raft.quiesced and not self.had_request:
            self.batch_window = None
            pending.node_by_replica.clear()
            if pending.is_empty():
                self._pending = None
        self.had_request = False

    def _propose(self) -> None:
        pending = self.pending()
        rows, pending.unproposed = pending.unproposed, []
        self.batch_window = BatchWindow(self.store.now)
        bodies, index = [], self.raft.log.last_index
        for body, request in build_entries(rows):
            index += 1
            pending.proposed[index] = request
            bodies.append(body)
        self.raft.step(Propose(bodies))
        assert index == self.raft.log.last_index, "the core appended all or nothing"

    def _start_read_round(self) -> None:
        self.read_round += 1
        pending = self.pending()
        pending.reads_by_round[self.read_round], pending.queued_reads = pending.queued_reads, []
        self.raft.step(ReadIndex(self.read_round))

    def _sync_role(self, pending: PendingRequests) -> None:
        """Tell the machine when its leadership begins and ends (L1: not before an own entry is applied)."""
        raft = self.raft
        leader_term = raft.term if raft.leader_state is not None else 0
        if leader_term == self.leader_term and (leader_term or not pending.parked):
            return
        if self.leader_term and leader_term != self.leader_term:
            self._on_leadership_lost()
        elif not leader_term and LEADER_READY_TOKEN in pending.parked:
            self.unpark(LEADER_READY_TOKEN)
        if raft.leader and LEADER_KNOWN_TOKEN in pending.parked:
            self.unpark(LEADER_KNOWN_TOKEN)
        if leader_term and not self.leader_term and raft.can_serve and self.machine is not None:
            self.leader_term = raft.term
            self.machine.on_become_leader(raft.term)
            self.unpark(LEADER_READY_TOKEN)

    def _on_leadership_lost(self) -> None:
        """Leadership is over. What was proposed is not answered (F3); the rest never was proposed."""
        if self.leader_term:
            assert self.machine is not None, "who led has a machine"
            self.leader_term = 0
            self.machine.on_step_down()
        self.batch_window, pending = None, self.pending()
        pending.proposed.clear()
        pending.config_changes.clear()
        rounds, parked, pending.reads_by_round, pending.parked, self.parked_count = (
            pending.reads_by_round,
            pending.parked,
            {},
            {},
            0,
        )
        pending.park_deadlines.clear()
        unproposed = (
            [request for _, request in pending.unproposed] + pending.queued_reads + list(chain(*rounds.values()))
        )
        pending.unproposed, pending.queued_reads = [], []
        for request, reply in chain(*parked.values()):
            if reply is None:
                unproposed.append(request)
            else:
                self.store.reply(request, reply)
        for request in unproposed:
            self.store.reply(request, self.not_leader_reply())

    def _process_ready(self, ready: Ready, pending: PendingRequests) -> bool:
        """Do it; whether it can have given the core more to do. To write and to send cannot: it hears of that later.
        And to a follower's core it does not matter what is applied."""
        store = self.store
        if ready.hard_state is not None:  # with every change of the log there is one
            change = GroupRecord(self.group_id, ready.hard_state, ready.first_index, ready.entries, ready.base)
            store.log_batcher.persist(self, change, ready.messages_after_append)
        elif ready.messages_after_append:
            store.log_batcher.send_after_sync(self, ready.messages_after_append)
        for target, message in ready.messages:
            store.send_raft(self, target, message)
        if ready.committed:
            pending.apply_queue.append((ready.first_committed_index, ready.committed))
            size = 0
            for entry in ready.committed:
                size += len(entry.body)
            if size < store.settings.deferred_apply_bytes:
                self.apply_committed()
            else:
                store.schedule_apply(self)
        if not ready.has_uncommon:
            if pending.unproposed or pending.queued_reads:
                return True
            return self.raft.leader_state is not None and self.raft.has_ready()
        self._process_rare_ready(ready)
        return True

    def _process_rare_ready(self, ready: Ready) -> None:
        store = self.store
        self.apply_committed()  # each of these looks at the rows
        for token, index in ready.read_states:
            assert index <= self.raft.applied, "a round is handed out when its index is applied"
            for request in self.pending().reads_by_round.pop(token, ()):
                self._read(request)
        for request in chain(*(self.pending().reads_by_round.pop(token, ()) for token in ready.dropped_reads)):
            store.reply(request, self.not_leader_reply())
        for follower in ready.snapshot_targets:
            store.snapshots.queue_snapshot(self, follower)
        if ready.snapshot is not None:
            store.snapshots.handle_offer(self, ready.snapshot)

    # -- applying ----------------------------------------------------------------------------------------------------

    def apply_committed(self) -> None:
        """Apply what is committed and was handed out."""
        pending = self.pending()
        apply_queue, pending.apply_queue = pending.apply_queue, []
        for first, committed in apply_queue:
            self._apply_entries(first, committed)

    def _apply_entries(self, first_index: int, entries: Sequence[Entry]) -> None:
        machine, proposed = self.machine, self.pending().proposed
        assert machine is not None, "a replica applies only after its first snapshot"
        index, config_changed = first_index, False
        state_version = machine.state_version if len(entries) > 1 else 0
        for entry in entries:
            kind, body = entry.kind, entry.body
            if kind == COMMAND:
                if index > first_index and (config_changed or machine.state_version != state_version):
                    # if this one has effects, the mark of before it cannot be had any more
                    self._commit_batch(index - 1)
                    state_version = self.saved_state_version
                request = proposed.pop(index, None) if proposed else None
                applied = machine.apply(body, request)
                if applied.effects:
                    self.store.state.commit_batch(self.group_id, index - 1, None)
                    for effect in applied.effects:
                        if isinstance(effect, StartGroup):
                            self.store.replicas.apply_split(self, effect)
                        else:
                            self._commit_batch(index)  # the longer span is durable no later than the other's tombstone
                            self.store.replicas.apply_merge(self, effect)
                if request is not None:
                    for each, outcome in split_outcomes(request, applied):
                        self._reply_applied(each, outcome)
                    if self.batch_window is not None:
                        self.batch_window.on_replied(request, self.store.now, self.store.steps)
                for token in applied.wake_tokens:
                    self.unpark(token)
            elif kind == EntryKind.CONFIGURATION:
                self.configuration = machine.configuration = decode_configuration(body)
                config_changed = True
            elif body == CHECKPOINT:
                self._commit_batch(index)
                self.store.state.digest(self.group_id, index, *machine.span())
            index += 1
        self._commit_batch(index - 1)
        self.raft.applied_to(index - 1)
        if config_changed:
            self._on_configuration_applied()

    def _on_configuration_applied(self) -> None:
        """A configuration is applied: done is what ordered it or an earlier one, but not by its joint half. A replica
        that it leaves out goes, unless it came later: a newcomer's snapshot may be older than other changes."""
        if not self.configuration.outgoing:
            config_changes = self.pending().config_changes
            for version in [each for each in config_changes if each <= self.configuration.version]:
                for request in config_changes.pop(version):
                    self.store.reply(request, Done())
        was_added = self.replica_id < self.configuration.next_replica_id
        if was_added and all(each.replica_id != self.replica_id for each in all_members(self.configuration)):
            self.store.replicas.remove(self.group_id, self.replica_id)

    def _reply_applied(self, request: Request, applied: ApplyResult) -> None:
        if applied.wait is not None:
            self.park(request, applied.wait, applied.reply)
        else:
            self.store.reply(request, applied.reply)

    def _commit_batch(self, index: int) -> None:
        """One atomic batch: rows, applied index, and the mark if it has changed (traps 4)."""
        assert self.machine is not None, "a replica applies only after its first snapshot"
        configuration, state_version, replica_state = self.configuration, self.machine.state_version, None
        if state_version != self.saved_state_version or configuration is not self.saved_configuration:
            replica_state = encode_replica_state(self.replica_id, configuration, self.machine.encode_state())
            self.saved_configuration, self.saved_state_version = configuration, state_version
        self.store.state.commit_batch(self.group_id, index, replica_state)
