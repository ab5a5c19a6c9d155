"""The host of a node: every group, one step at a time. Sans-IO.

Owns the order of a step: take events, let the touched groups cycle, gather one record for the journal and one frame
of each kind per link. Does not own sockets, disks, clocks or what machines mean.
Read next: node/replica/replica.py, node/replica/lifecycle.py, node/drivers/event_loop.py.
"""

from collections.abc import Callable, Sequence
from typing import Any

from mypy_extensions import mypyc_attr

from argosy.node.admission.requests import LIGHT_STEP_EVENTS, RequestAdmission
from argosy.node.base.codec import Dispatchable, encode
from argosy.node.base.config import DISK_STALL_WARNING_SECONDS, FLUSH_LOAD, INBOX_REQUESTS_MAX, NodeSettings
from argosy.node.base.coroutine import LOCAL_NODE, Coro, CoroutineRunner, DoneCallback, Send
from argosy.node.protocol.events import (
    Connected,
    DigestComputed,
    Disconnected,
    DiskFailed,
    Effects,
    Frame,
    Hello,
    LogSynced,
    PartialFrame,
    PeerRole,
    SendBacklog,
    SnapshotExported,
    SnapshotRestored,
    StateFlushed,
)
from argosy.node.protocol.messages import OVERLOADED, NotLeader
from argosy.node.protocol.ports import LogStorePort, NodeIdentity, StateStorePort, StoreHooks
from argosy.node.protocol.raft_codec import encode_raft_row
from argosy.node.protocol.requests import QueryRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import RaftMessage, Tick
from argosy.node.raftstore.dispatcher import Dispatcher
from argosy.node.raftstore.inbox import handle_frame
from argosy.node.raftstore.local_reads import LOCAL_CONNECTION, LocalReader
from argosy.node.raftstore.outbox import OVERLOADED_BODY, Outbox
from argosy.node.raftstore.scrub import Scrubber
from argosy.node.replica.context import StoreContext
from argosy.node.replica.leader_drain import drain_leaders_on_full_disk
from argosy.node.replica.lifecycle import ReplicaManager
from argosy.node.replica.liveness import ReplicaLiveness
from argosy.node.replica.log_writes import LogWriteBatcher
from argosy.node.replica.replica import Replica
from argosy.node.replica.reply_budget import LARGE_REPLY_BYTES
from argosy.node.replica.snapshots import SnapshotManager
from argosy.node.replica.timers import ReplicaTimers

STEP_ROUNDS_MAX = 10_000
COROUTINE_ROUNDS_MAX = 100  # in which flows go on in one step; each may ask some 64 questions whose answers are known
Resumption = tuple[Callable[..., None], Any, Any]


@mypyc_attr(allow_interpreted_subclasses=True)  # the simulated world listens to hosts
class Store(StoreContext):
    """All groups of one node.

    1. A step never blocks and never loses an event.
    2. What is to be made durable leaves a step before anything is applied: entries that are committed wait for the
       next step (`_behind`), which comes at once, if this one has a record for the journal.
    """

    def __init__(
        self,
        identity: NodeIdentity,
        log_store: LogStorePort,
        state: StateStorePort,
        hooks: StoreHooks,
        rng: Callable[[], float],
        settings: NodeSettings,
        now: float,
    ) -> None:
        super().__init__(identity, settings, state, now)
        self.hooks = hooks
        self.stop_reason: str | None = None
        self.superseded_by = ""  # the address of another process that runs as this node, if it stopped for that
        self.removed_from_cluster = False  # stopped because the node is of the cluster no more: nothing has failed
        self.outbox = Outbox(hooks.routes.address)
        self.admission = RequestAdmission()
        self.local_reader = LocalReader(self)
        self.coroutines = CoroutineRunner(self._send_request, self.local_reader.try_read)
        self.coroutines.now = now
        self.liveness = ReplicaLiveness(self, self.outbox, now)
        self.replicas = ReplicaManager(self, log_store, state, hooks, self.liveness, rng)
        self.snapshots = SnapshotManager(self, self.outbox, self.replicas, state, hooks)
        self._inbox: list[Request] = []
        self._resumptions: list[Resumption] = []  # of flows: they never run inside of a group's cycle
        self._has_pending_sends = False  # a flow has sent something since the last step ended
        self.scrubber = Scrubber(self)
        self.dispatcher = Dispatcher(self, {**self.scrubber.services(), **hooks.services}, hooks.fetch_timestamps)
        self._ready_queue: dict[Replica, None] = {}
        self.processed: list[Replica] = []  # in the last step, or told something
        self._changed_groups: dict[int, None] = {}
        self.log_batcher = LogWriteBatcher(self)
        self._apply_queue: dict[Replica, None] = {}  # groups with entries to apply
        self.timers = ReplicaTimers(self.replicas.by_group.get)
        self.replicas.recover()
        monitors = self.replicas.disk_monitors
        if monitors:
            self.start_task(self.dispatcher.disk.run(monitors))
            self.start_task(drain_leaders_on_full_disk(self, self.outbox, monitors, self.dispatcher.reject_batched))

    @property
    def wake_at(self) -> float:
        """When `step` must be called next even if nothing happens, in seconds of the node's clock."""
        if self._has_pending_sends or self._resumptions or self._apply_queue or self.dispatcher.deferred:
            return self.now
        first = self.coroutines.wake_at
        if self.outbox.detector.wake_at < first:
            first = self.outbox.detector.wake_at
        if self.liveness.wake_at < first:
            first = self.liveness.wake_at
        if self.timers.earliest < first and (timed := self.timers.wake_at()) < first:
            first = timed
        return min(first, self.dispatcher.wake_at) if self.dispatcher.batched else first

    def write_stall_reason(self) -> str:
        """Why this node takes no writes, for want of room or of an answer of its disk; empty if it does."""
        seconds = int(self.log_batcher.stall_seconds)
        if seconds < DISK_STALL_WARNING_SECONDS:
            return self.replicas.write_stall_reason()
        return f"node {self.identity.node} takes no writes: its disk has not answered for {seconds} s"

    def hello(self) -> Hello:
        """What this node says first on a link."""
        identity = self.identity
        return Hello(
            PeerRole.NODE,
            identity.cluster,
            identity.node,
            identity.incarnation,
            identity.address,
            self.hooks.routes.pd_addresses(),
        )

    def spawn(self, now: float, coroutine: Coro[Any], done: DoneCallback) -> bool:
        """Run a flow of a caller in this process as far as it goes without a wait; the next step takes what it sent."""
        coroutines = self.coroutines
        self.now = coroutines.now = now
        waits = coroutines.last_wait_id
        coroutines.start(coroutine, done)
        return coroutines.last_wait_id != waits or len(self._resumptions) > 0

    def try_read(self, now: float, instruction: Send) -> Any:
        """The reply to a caller's query, if it is known here and its answer leaves nothing to do; else None."""
        self.now = self.coroutines.now = now
        reply = self.local_reader.try_read(instruction)
        return None if self._resumptions else reply

    # -- the step --------------------------------------------------------------------------------------------------

    def step(self, now: float, events: Sequence[Any]) -> Effects:
        """Take what happened; return what to do."""
        stop_reason = self.stop_reason  # not asked directly: compiled, it would have to stay None to the step's end
        if stop_reason is not None:
            return Effects(stop_reason=stop_reason)
        if now - self.now > DISK_STALL_WARNING_SECONDS:
            self.log_batcher.reset_stall_timer(now)  # it was this node that stood still
        self.now = self.coroutines.now = now
        self.steps += 1
        self.keys_scanned = 0
        self.processed = []
        if self._apply_queue:
            self._apply_committed()
        if self.dispatcher.deferred:
            self.dispatcher.resume_deferred()
        self.admission.is_light_step = len(events) <= LIGHT_STEP_EVENTS
        for event in events:
            _HANDLERS[type(event)](self, event)
        if now >= self.timers.earliest:
            self._fire_timers()
        if now >= self.coroutines.wake_at:
            self.coroutines.step(now)
        if now >= self.liveness.wake_at:
            self.liveness.tick()
        if now >= self.outbox.detector.wake_at:
            self.outbox.tick(now)
        if self.dispatcher.interruptible:
            self.dispatcher.interrupt_if_partitioned()
        self._run_until_idle()
        while self._apply_queue and not self.log_batcher.batch:
            self._apply_committed()
            self._run_until_idle()
        if self.dispatcher.batched and self.dispatcher.release_batches():
            self._run_until_idle()
        effects = Effects(
            [], [], [], self.log_batcher.pop_record() if self.log_batcher.batch else None, self.stop_reason
        )
        if effects.record is not None and self.state.load() >= FLUSH_LOAD:
            self.dispatcher.flush_early()
        if self.admission.completed:
            self.admission.end_step()
        if self.reply_budget.total:
            self._close_stalled_clients()
        self.outbox.drain_into(effects, now)
        self._has_pending_sends = False
        return effects

    def _close_stalled_clients(self) -> None:
        """End the step for the reply budget, and free it of the clients that have stopped reading."""
        for conn_id in self.reply_budget.end_step(self.now):
            if conn_id not in self.outbox.node_by_connection:
                self.outbox.disconnect(conn_id)

    def _run_until_idle(self) -> None:
        """Cycle until nothing is left to do in this step: local requests and woken groups come round again.

        Where only flows go on and on, the next step goes on with them: it comes at once, but takes what else has come.
        """
        rounds, dispatcher = 0, self.dispatcher
        while (
            self._ready_queue
            or self._inbox
            or dispatcher.awaiting_timestamp
            or (self._resumptions and rounds < COROUTINE_ROUNDS_MAX)
        ):
            rounds += 1
            assert rounds <= STEP_ROUNDS_MAX, "a step does not come to rest: a flow or a group wakes itself at once"
            if self._resumptions:
                resumptions, self._resumptions = self._resumptions, []
                for resume, target, outcome in resumptions:
                    resume(target, outcome)
            if self._inbox:
                inbox, self._inbox = self._inbox, []
                for request in inbox:
                    dispatcher.dispatch(request)
            if dispatcher.awaiting_timestamp:
                dispatcher.assign_timestamps()
            if self._ready_queue:
                ready, self._ready_queue = self._ready_queue, {}
                self.processed += ready
                for replica in ready:
                    self._handle_ready(replica)

    def _apply_committed(self) -> None:
        """Apply what is committed."""
        apply_queue, self._apply_queue = self._apply_queue, {}
        for replica in apply_queue:
            if self.replicas.contains(replica):
                self.schedule(replica)
                replica.apply_committed()

    def _fire_timers(self) -> None:
        """Timers of groups and of parked requests that are due."""
        for replica in self.timers.pop_due(self.now, len(self.processed) + len(self._ready_queue)):
            self.schedule(replica)
            if replica.raft.deadline <= self.now:
                replica.raft.step(Tick(self.now))
        self.timers.fire_timeouts(self.now)

    def _handle_ready(self, replica: Replica) -> None:
        """Let a group cycle; then what it waits for, and who waits for it, may be another."""
        replicas, group_id, raft = self.replicas.by_group, replica.group_id, replica.raft
        if replicas.get(group_id) is not replica:
            return
        replica.handle_ready()
        if replicas.get(group_id) is not replica:
            return  # its own cycle has removed it
        if raft.quiesced:
            self.replicas.on_quiesced(replica)
        if raft.quiesced or replica.liveness_configuration is not raft.configuration:
            self.liveness.on_ready_handled(replica)
        if self.dispatcher.follower_reads.awaiting_apply:
            self.dispatcher.follower_reads.on_ready_handled(replica)
        if raft.deadline < replica.scheduled_at:
            self.timers.reschedule(replica)

    def schedule(self, replica: Replica) -> None:
        """Let the group know the time, and cycle before the step ends. A leader does at once what is due; an election
        waits for its turn (node/replica/timers.py), and for what else has come."""
        if replica not in self._ready_queue:
            self._ready_queue[replica] = None
            self._changed_groups[replica.group_id] = None
            raft = replica.raft
            raft.now = self.now
            if raft.deadline <= self.now and raft.leader_state is not None:
                raft.step(Tick(self.now))

    def schedule_if_ready(self, replica: Replica) -> None:
        """A core has taken the answer of its disk or of another replica: the group cycles only if that gives it more to
        do, and most answers of a quorum do not."""
        if replica.raft.has_ready():
            self.schedule(replica)
        else:
            self.processed.append(replica)

    def mark_changed(self, group_id: int) -> None:
        """A group has gone."""
        self._changed_groups[group_id] = None

    def pop_changed_groups(self) -> dict[int, None]:
        """Groups that were stepped, have come or have gone since the last call."""
        changed, self._changed_groups = self._changed_groups, {}
        return changed

    # -- events ----------------------------------------------------------------------------------------------------

    def handle_requests(self, requests: list[Request]) -> None:
        """Requests of one frame."""
        if len(requests) + len(self._inbox) > INBOX_REQUESTS_MAX:
            for request in requests:
                self.reply(request, OVERLOADED)
        else:
            for request in requests:
                self.dispatcher.dispatch(request)

    def _on_connected(self, event: Connected) -> None:
        if event.hello.role == PeerRole.NODE:
            self.outbox.on_connected(event.hello.node, event.conn_id)
            self.hooks.routes.update_pd_nodes(event.hello.routes)
        elif event.client_certificate:
            self.dispatcher.client_cert_connections.add(event.conn_id)

    def _on_disconnected(self, event: Disconnected) -> None:
        node = self.outbox.on_disconnected(event.conn_id, event.node, self.now)
        if node:
            self.coroutines.on_disconnect(node)
        elif event.conn_id >= 0:
            self.dispatcher.on_client_closed(event.conn_id)
        self.reply_budget.update(SendBacklog(event.conn_id, 0, self.now))

    def _on_receiving(self, event: PartialFrame) -> None:
        self.outbox.detector.on_partial_frame(event.conn_id, self.now)

    def _on_unsent(self, event: SendBacklog) -> None:
        self.reply_budget.update(event)

    def _on_log_synced(self, event: LogSynced) -> None:
        self.log_batcher.on_synced(event.sequence)
        self.replicas.on_log_synced(event.sequence)
        self.dispatcher.on_log_synced()

    def _on_state_flushed(self, event: StateFlushed) -> None:
        for group_id, index in event.applied_indexes:
            self.replicas.on_state_flushed(group_id, index)

    def _on_snapshot_exported(self, event: SnapshotExported) -> None:
        self.snapshots.on_exported(event)

    def _on_digest(self, event: DigestComputed) -> None:
        self.scrubber.on_digest(event)

    def _on_restored(self, event: SnapshotRestored) -> None:
        self.snapshots.on_restored(event.group_id)

    def _on_failed(self, event: DiskFailed) -> None:
        self.stop_reason = f"node {self.identity.node} stops: {event.reason}"

    # -- what groups and flows need --------------------------------------------------------------------------------

    def reply(self, request: Request, reply: Dispatchable) -> None:
        """Answer one request."""
        if request.conn_id == LOCAL_CONNECTION:
            self._resumptions.append((self.coroutines.on_reply, request.request_id, reply))
            return
        body = encode(reply)
        if len(body) >= LARGE_REPLY_BYTES:
            # A proxied read is a service here, and only its reply shows that it has changed nothing.
            rejectable = reply.holds_rows or request.message.kind == "query"
            if not self.reply_budget.try_reserve(request.conn_id, len(body), rejectable):
                body = OVERLOADED_BODY
        if self.admission.total:
            self.admission.completed.append(request)
        self.outbox.send_reply(request.conn_id, request.request_id, body)

    def reject_read_if_over_budget(self, request: Request) -> bool:
        """Answer a read with `OVERLOADED` if its connection has no room for rows. Returns whether it did."""
        query: QueryRequest = request.message  # type: ignore[assignment]
        if not query.returns_rows or self.reply_budget.has_capacity(request.conn_id):
            return False
        self.reply(request, OVERLOADED)
        return True

    def try_defer(self, request: Request) -> bool:
        """Defer a long query to the next step. Returns False if the query must run now."""
        return self.dispatcher.try_defer(request)

    def dispatch_to_replica(self, request: Request) -> None:
        """Dispatch a request to its replica again."""
        self.dispatcher.dispatch_to_replica(request)

    def is_partitioned(self) -> bool:
        """Return whether this node cannot reach a majority of the placement driver's members."""
        return self.dispatcher.is_partitioned()

    def redirect(self, group_id: int, node: int) -> NotLeader:
        """The reply that names who may lead a group, with the address where that is known."""
        address = self.hooks.routes.address(node) if node else None
        return NotLeader(group_id, node, address or "")

    def start_task(self, coroutine: Coro[Any], done: DoneCallback | None = None) -> None:
        """Run a flow behind: from this step on, or from the next one if none is under way."""
        self._resumptions.append((self.coroutines.start, coroutine, done))

    def _send_request(self, request_id: int, instruction: Send) -> None:
        self._has_pending_sends, node = True, instruction.node
        if node in (LOCAL_NODE, self.identity.node):
            command = instruction.message.kind == "command"
            body = encode(instruction.message) if command else b""
            self.coroutines.record_transfer(node, len(body))
            self._inbox.append(
                Request(
                    LOCAL_CONNECTION,
                    request_id,
                    instruction.group_id,
                    instruction.range_version,
                    body,
                    instruction.message,
                    self.now,
                )
            )
        else:
            body = encode(instruction.message)
            self.coroutines.record_transfer(node, len(body))
            direct = instruction.message.keeps_order
            self.outbox.send_request(
                node, (request_id, instruction.group_id, instruction.range_version, body), self.now, direct
            )

    def send_raft(self, replica: Replica, target: int, message: RaftMessage) -> None:
        """Send a Raft message to a replica when this step ends."""
        node = replica.node_of(target)
        if node:
            self.outbox.send_raft(
                node, encode_raft_row(replica.group_id, replica.replica_id, target, message), self.now
            )

    def schedule_apply(self, replica: Replica) -> None:
        """The group has entries to apply: it is called back when what this step persists is on its way."""
        self._apply_queue[replica] = None


_HANDLERS: dict[type, Callable[[Store, Any], None]] = {
    Frame: handle_frame,
    Connected: Store._on_connected,
    Disconnected: Store._on_disconnected,
    PartialFrame: Store._on_receiving,
    SendBacklog: Store._on_unsent,
    LogSynced: Store._on_log_synced,
    StateFlushed: Store._on_state_flushed,
    SnapshotExported: Store._on_snapshot_exported,
    DigestComputed: Store._on_digest,
    SnapshotRestored: Store._on_restored,
    DiskFailed: Store._on_failed,
}
