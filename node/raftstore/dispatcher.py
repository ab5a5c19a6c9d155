"""Routing of decoded requests to services, to the admin handlers and to replicas."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from itertools import filterfalse
from math import inf
from typing import TYPE_CHECKING, Any, cast

from argosy.node.admission.deferred import DeferredRequests
from argosy.node.admission.disk import DiskAdmission, DispatchQueues
from argosy.node.base.config import (
    DEFERRED_QUERIES_MAX,
    FLUSH_RETRY_SECONDS,
    INBOX_REQUESTS_MAX,
    KEYS_SCANNED_PER_STEP,
    LARGE_COMMAND_BYTES,
    PD_GROUP_ID,
    REQUEST_TIMEOUT_SECONDS,
)
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.disk_messages import DiskReport
from argosy.node.protocol.messages import OVERLOADED, Busy, GroupNotFound, NotLeader, Refused
from argosy.node.protocol.requests import CommandRequest, QueryRequest, ServiceRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.lease import is_sole_voter
from argosy.node.raftstore.proxy import ProxyRequest, serve_proxy_request
from argosy.node.replica.follower_reads import FollowerReads
from argosy.node.replica.proposal_batch import BatchWindow
from argosy.node.replica.replica import Replica
from argosy.node.waves.pacing import IN_FLIGHT, OFF, Waves
from argosy.node.waves.saturation import SaturationMeter
lazy from argosy.node.replica.admin import handle_admin_request

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store
CLOSED_CONNECTIONS_MAX = 4_096
WRITTEN_ROW_KEYS = 4  # Writing a row counts as scanning this many keys.
ORACLE_SILENT_SECONDS = 5.0  # for which requests are refused after a fetch of timestamps has failed
ORACLE_PROBE_SECONDS = 0.25  # between the fetches during that time
NO_ORACLE = Busy(
    "the range's leader gets no timestamp from the placement driver; check with `argosy status` that a majority of "
    "the placement driver's nodes is running"
)


@dataclass(frozen=True, slots=True)
class TimestampShare:
    """Timestamps to fetch for another node. `deliver` gets the first one, or None if the oracle does not respond."""

    count: int
    deliver: Callable[[int | None], None]


class Dispatcher(DispatchQueues):
    """The requests of one node that have not reached their replica yet.

    1. `awaiting_timestamp` is emptied once in each round of a step, with a single request to the timestamp oracle.
       Every request thus gets a timestamp that was requested after it arrived (rules O3 and C2a). On a relay, the same
       request also covers `timestamp_shares`.
    2. Commands collect in `batched`, by group, while the log store is busy or the group's batch window is open
       (node/replica/proposal_batch.py). They then share one log record, entry, Append and timestamp request. A command
       that arrives while others of its group wait joins them. Batched commands have not been evaluated yet, so the wait
       cannot invalidate a check (rule L4). While the node is saturated, `waves` replaces the windows of its ranges.
    3. A long query starts only while the step has scanned fewer than KEYS_SCANNED_PER_STEP keys, and otherwise goes to
       `deferred`. Without this limit, a burst of scans would run in a single step, and leases would expire before it
       ended. Large commands share that budget. The senders of deferred requests take turns.
    """

    def __init__(
        self,
        store: "Store",
        services: Mapping[type, Callable[[Request], Coro[Any]]],
        fetch_timestamps: Callable[[int], Coro[int | None]],
    ) -> None:
        super().__init__()
        self._store = store
        self.disk = DiskAdmission(store, self, store.outbox, store.liveness.table)
        self._services = {ProxyRequest: self._proxy, DiskReport: self.disk.on_report, **services}
        self._fetch_timestamps = fetch_timestamps
        self.timestamp_shares: list[TimestampShare] = []
        self.deferred = DeferredRequests()
        self._batched_count = 0
        meter = SaturationMeter(store.settings, store.hooks.busy_seconds, store.now)
        self.waves = Waves(store, meter, store.outbox.send_reply)
        self.follower_reads = FollowerReads(store)
        # The running services that have a `reply_if_cut_off`, by connection and request id.
        self.interruptible: dict[tuple[int, int], Request] = {}
        self._next_flush_at = -inf
        self._oracle_silent_until = -inf
        self._next_oracle_probe_at = -inf
        # The time at which each client connection closed, oldest first.
        self._closed_connections: dict[int, float] = {}

    @property
    def wake_at(self) -> float:
        """The time at which `release_batches` is due even if no event arrives."""
        if self.waves.state is IN_FLIGHT:
            return self.waves.deadline
        if not self.batched or self._store.log_batcher.is_busy:
            return inf
        if self.waves.state is not OFF:
            return self.waves.deadline
        replicas = self._store.replicas.by_group
        windows = [replicas[group_id].batch_window if group_id in replicas else None for group_id in self.batched]
        return min([self._store.now if each is None else each.deadline for each in windows])

    def add_services(self, services: Mapping[type, Callable[[Request], Coro[Any]]]) -> None:
        """Register further handlers, by message class."""
        self._services.update(services)

    def on_client_closed(self, conn_id: int) -> None:
        """Record that a client has disconnected, so that its waiting requests are dropped instead of dispatched.

        No request waits longer than REQUEST_TIMEOUT_SECONDS, so connections that closed before that are forgotten.
        """
        closed, now = self._closed_connections, self._store.now
        while closed and (
            len(closed) >= CLOSED_CONNECTIONS_MAX or now - next(iter(closed.values())) > REQUEST_TIMEOUT_SECONDS
        ):
            del closed[next(iter(closed))]
        closed[conn_id] = now

    def is_closed(self, conn_id: int) -> bool:
        """Return whether a client connection has recently closed."""
        return conn_id in self._closed_connections

    def flush_early(self) -> None:
        """Flush the memtable before it fills and writes have to be rejected, at most every FLUSH_RETRY_SECONDS."""
        if self._store.now >= self._next_flush_at:
            self._next_flush_at = self._store.now + FLUSH_RETRY_SECONDS
            self._store.state.flush()

    def _proxy(self, request: Request) -> Coro[Any]:
        store = self._store
        return serve_proxy_request(
            request, lambda node: node != store.identity.node and store.outbox.is_reachable(node, store.now)
        )

    def try_defer(self, request: Request) -> bool:
        """Defer a long query to a later step. If too many wait, one is rejected. Returns False if it is not long."""
        if not cast(QueryRequest, request.message).is_long:
            return False
        self._defer(request)
        return True

    def _defer(self, request: Request) -> None:
        self.deferred.add(request)
        if self.deferred.count > DEFERRED_QUERIES_MAX:
            self._store.reply(self.deferred.pop_excess(), OVERLOADED)

    def _defer_bulk_write(self, request: Request) -> bool:
        """Defer a large command and return True, or else count its rows against the budget of this step."""
        if self._store.keys_scanned >= KEYS_SCANNED_PER_STEP and self.deferred.count < DEFERRED_QUERIES_MAX:
            self._defer(request)
            return True
        self._store.keys_scanned += WRITTEN_ROW_KEYS * (cast(CommandRequest, request.message).row_count or 0)
        return False

    def resume_deferred(self) -> None:
        """Dispatch the requests that earlier steps deferred, ahead of newer ones, until the budget is spent."""
        store = self._store
        for _ in range(self.deferred.count):
            before = store.keys_scanned
            if before >= KEYS_SCANNED_PER_STEP:
                return
            request = self.deferred.pop_next()
            self.dispatch(request)
            self.deferred.charge(request, store.keys_scanned - before)

    def release_batches(self) -> bool:
        """Dispatch the batches that have finished waiting. Returns whether there were any."""
        waves = self.waves
        awaits_wave = waves.state is not OFF and waves.advance(self._batched_count)
        log = self._store.log_batcher
        if log.is_busy and log.last_sync_step != self._store.steps:  # Any sync makes room for one more record.
            return log.stall_seconds > self._store.settings.disk_stall_seconds and self._redirect_batches()
        if waves.state is OFF:
            ready = list(filterfalse(self._should_wait_for_batch, self.batched))
        elif awaits_wave:
            ready = [PD_GROUP_ID] if PD_GROUP_ID in self.batched else []
        else:
            ready = list(self.batched)
        oldest = self._store.now - REQUEST_TIMEOUT_SECONDS
        for group_id in ready:
            for request in self._pop_batch(group_id):
                # On a full disk, the wait for the log store can outlast the request.
                if request.arrived_at >= oldest:
                    self.dispatch_to_replica(request)
        if waves.state is not OFF and ready and not awaits_wave:
            waves.start(ready, unstamped=self.awaiting_timestamp[-1][1] if self.awaiting_timestamp else None)
        return bool(ready)

    def _redirect_batches(self) -> bool:
        """Leave the commands that wait for a stalled disk to other nodes. Returns whether there were any.

        These commands are in no log yet, so their leaders cannot see the stall. A sole voter keeps its commands.
        """
        store = self._store
        count = self._batched_count
        for group_id in list(self.batched):
            replica = store.replicas.by_group.get(group_id)
            if replica is not None:
                if is_sole_voter(replica.raft):
                    continue
                replica.resign()
            for request in self._pop_batch(group_id):
                self.dispatch_to_replica(request)
        return self._batched_count < count

    def reject_batched(self, reason: str) -> None:
        """Answer all batched commands with `Busy`, because the log store cannot write."""
        for group_id in list(self.batched):
            for request in self._pop_batch(group_id):
                self._store.reply(request, Busy(reason))

    def _should_wait_for_batch(self, group_id: int, incoming: int = 0) -> bool:
        store = self._store
        replica = store.replicas.by_group.get(group_id)
        if replica is None:
            return False
        in_flight = replica.queues is not None and bool(replica.queues.proposed)
        window = replica.batch_window
        if window is None:
            if not in_flight:
                return False
            window = replica.batch_window = BatchWindow(replica.proposed_at)
        batched = len(self.batched.get(group_id, ()))
        return window.should_wait(batched, in_flight, store.now, store.steps, incoming)

    def _pop_batch(self, group_id: int) -> list[Request]:
        batched = self.batched.pop(group_id)
        self._batched_count -= len(batched)
        return batched

    def dispatch(self, request: Request) -> None:
        """Run a service, add a command to its group's batch, or pass a request to its replica.

        Every request passes here before it is proposed, so this is where one that is too new is refused (rule UP1).
        """
        message = request.message
        kind, versions = message.kind, self._store.hooks.versions
        try:
            refusal = versions.refusal(message) if message.since > versions.version else None
        except Exception as error:
            refusal = self._store.failure_reply(request, error)
        if refusal is not None:
            self._store.reply(request, refusal)
        elif kind == "service":
            self._run_service(request)
        elif kind == "command" and (
            (len(request.body) >= LARGE_COMMAND_BYTES and self._defer_bulk_write(request))
            or (self.disk.active and self.disk.intercept(request))
        ):
            return
        elif kind == "command" and (
            self._store.log_batcher.is_busy
            or self.waves.state is not OFF
            or request.group_id in self.batched
            or self._should_wait_for_batch(request.group_id, 1)
        ):
            if self._batched_count < INBOX_REQUESTS_MAX:
                self.batched.setdefault(request.group_id, []).append(request)
                self._batched_count += 1
                if request.recorder is not None:
                    self._store.log_batcher.time_sync(request.recorder, is_proposed=False)
            else:
                self._store.reply(request, OVERLOADED)
        else:
            self.dispatch_to_replica(request)

    def dispatch_to_replica(self, request: Request) -> None:
        """Pass a request to its replica, or queue it for a timestamp if it needs one first."""
        store, message = self._store, request.message
        if request.conn_id in self._closed_connections:
            store.admission.completed.append(request)
            return
        kind = message.kind
        replica = store.replicas.by_group.get(request.group_id)
        if replica is None:
            store.reply(request, self.no_replica_reply(request))
            return
        if store.state.is_cold and store.page_waits.hold_request(replica, request):
            if request.recorder is not None:
                request.recorder.enter("disk")
            return
        if (
            kind is not None
            and message.needs_timestamp
            and not request.ts
            and (kind == "nearby" or replica.raft.leader_state is not None)
        ):
            self.await_timestamp(replica, request)
            return
        store.schedule(replica)
        if kind is None:
            reply = handle_admin_request(replica, request)
            if reply is not None:
                store.reply(request, reply)
        elif kind == "nearby":
            self.follower_reads.handle_read(replica, request)
        else:
            replica.handle_request(request)

    def await_timestamp(self, replica: Replica, request: Request) -> None:
        """Fetch a timestamp for a request, and then pass it to its replica again."""
        if request.recorder is not None:
            request.recorder.enter("timestamp")
        self.awaiting_timestamp.append((replica, request))

    def share_timestamps(self, share: TimestampShare) -> None:
        """Add another node's timestamps to this round's request to the oracle."""
        self.timestamp_shares.append(share)

    def no_replica_reply(self, request: Request) -> GroupNotFound | NotLeader:
        """Return the reply for a group that has no replica on this node.

        Every node knows the members of the placement driver, and redirects to one of them. It does not know where other
        groups are.
        """
        pd_nodes = self._store.hooks.routes.pd_addresses() if request.group_id == 0 else ()
        if not pd_nodes:
            return GroupNotFound(request.group_id)
        return self._store.redirect(0, pd_nodes[request.request_id % len(pd_nodes)][0])

    def _run_service(self, request: Request) -> None:
        store = self._store
        service = self._services.get(type(request.message))
        if service is None:
            name = type(request.message).__name__
            store.reply(request, Refused(f"node {store.identity.node} has no handler for {name} requests"))
            return
        key = request.conn_id, request.request_id
        message: ServiceRequest = request.message  # type: ignore[assignment]
        interruptible = message.reply_if_cut_off is not None
        if interruptible:
            if self.is_partitioned():
                store.reply(request, NotLeader(request.group_id, 0))
                return
            self.interruptible[key] = request

        def on_done(reply: Any, error: BaseException | None) -> None:
            if error is not None:
                if message.on_error == "stop":
                    raise error
                failure = store.failure_reply(request, error)
                reply = failure if message.on_error == "refuse" else message.reply_if_cut_off
            answered = interruptible and self.interruptible.pop(key, None) is None
            if reply is not None and not answered:
                store.reply(request, reply)

        try:
            task = service(request)
            store.start_task(task if request.recorder is None else request.recorder.follow(task), on_done)
        except Exception as error:
            on_done(None, error)

    def interrupt_if_partitioned(self) -> None:
        """Answer the running services with their `reply_if_cut_off` if this node is on a partition's minority side.

        A client that still reaches this node would otherwise wait for the partition to end. The services keep running.
        """
        if self.is_partitioned():
            requests, self.interruptible = self.interruptible, {}
            for request in requests.values():
                reply = cast(ServiceRequest, request.message).reply_if_cut_off
                assert reply is not None, "an interruptible service must have a reply_if_cut_off"
                self._store.reply(request, reply)

    def is_partitioned(self) -> bool:
        """Return whether this node cannot reach a majority of the placement driver's members."""
        outbox, routes = self._store.outbox, self._store.hooks.routes
        return outbox.is_degraded and outbox.is_half_unreachable([node for node, _ in routes.pd_addresses()])

    def assign_timestamps(self) -> None:
        """Fetch one timestamp for each waiting request, and then pass the requests to their replicas.

        If the oracle does not respond, the requests are refused and their senders retry.
        """
        if not self.awaiting_timestamp and not self.timestamp_shares:
            return
        store = self._store
        waiting, self.awaiting_timestamp = self.awaiting_timestamp, []
        shares, self.timestamp_shares = self.timestamp_shares, []
        count = own_count = len(waiting)
        for each in shares:
            count += each.count

        def on_timestamps(first_ts: int | None, error: BaseException | None) -> None:
            if error is not None:
                raise error
            offset = own_count
            for share in shares:
                share.deliver(None if first_ts is None else first_ts + (offset << 16))
                offset += share.count
            if first_ts is None:
                self._oracle_silent_until = store.now + ORACLE_SILENT_SECONDS
                self._refuse_without_oracle(waiting)
                return
            self._oracle_silent_until = -inf
            last_scheduled = None
            for position, (replica, request) in enumerate(waiting):
                request.ts = first_ts + (position << 16)
                if replica is not last_scheduled:
                    if not store.replicas.contains(replica):
                        continue
                    store.schedule(replica)
                    last_scheduled = replica
                if request.message.kind == "nearby":
                    self.follower_reads.handle_read(replica, request)
                else:
                    replica.handle_request(request)

        # The oracle's own node needs no coroutine and no request.
        local_ts = store.hooks.try_timestamps(count)
        if local_ts is not None:
            on_timestamps(local_ts, None)
        elif store.now >= self._oracle_silent_until or self._refuse_until_probed(waiting) or shares:
            store.start_task(self._fetch_timestamps(count), on_timestamps)

    def _refuse_until_probed(self, waiting: list[tuple[Replica, Request]]) -> bool:
        """Refuse requests during an outage of the oracle, and return whether it is time to try that again.

        Their senders would otherwise time out, without knowing the cause or whether a write was applied.
        """
        self._refuse_without_oracle(waiting)
        if self._store.now < self._next_oracle_probe_at:
            return False
        self._next_oracle_probe_at = self._store.now + ORACLE_PROBE_SECONDS
        return True

    def _refuse_without_oracle(self, waiting: list[tuple[Replica, Request]]) -> None:
        """Refuse the requests and forget them, so that a later timestamp cannot revive them (rule PD4)."""
        for _, request in waiting:
            self._store.reply(request, NO_ORACLE)
        waiting.clear()
