"""What becomes of a request when it reaches a node: a service's flow, an order to a group, a tick, or its group.

Owns the way from a whole, decoded request to its group. Does not own frames (node/raftstore/inbox.py) nor what a group does
with it (node/replica/replica.py). Read next: node/replica/replica.py.
"""

from collections.abc import Callable, Mapping
from itertools import filterfalse
from math import inf
from typing import TYPE_CHECKING, Any, cast

from argosy.node.admission.disk import DiskAdmission, DispatchQueues
from argosy.node.base.config import (
    DEFERRED_QUERIES_MAX,
    FLUSH_RETRY_SECONDS,
    INBOX_REQUESTS_MAX,
    REQUEST_TIMEOUT_SECONDS,
)
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.disk_messages import DiskReport
from argosy.node.protocol.messages import OVERLOADED, Busy, GroupNotFound, NotLeader, Refused
from argosy.node.protocol.requests import QueryRequest, ServiceRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.proxy import ProxyRequest, serve_proxy_request
from argosy.node.replica.admin import handle_admin_request
from argosy.node.replica.follower_reads import FollowerReads

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store

CLOSED_CONNECTIONS_MAX = 4_096


class Dispatcher(DispatchQueues):
    """The requests of one node that have not reached their group yet.

    1. `ticking` is emptied once in each round of a step: one question for all that came before it (O3, C2a).
    2. While the journal is busy, or there is company to wait for (node/replica/proposal_batch.py), commands gather in `held`, by
       group: the next record, entry, Append and tick then serve all of them. Who comes while others are held joins
       them. Nothing of them has been looked at before, so nothing can be out of date (L4).
    3. Long queries begin only while a step has looked at less than LOOKS_PER_STEP keys; the others are `postponed`. All
       that came at once would be one step, and promises between nodes lapse before its end.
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
        self.deferred: list[Request] = []
        self._batched_count = 0
        self._last_sync_step = -1  # the step in which the journal answered last
        self.follower_reads = FollowerReads(store)
        self.interruptible: dict[tuple[int, int], Request] = {}  # services in progress, by link and copy
        self.client_cert_connections: set[int] = set()  # the links that may not send what is reserved for nodes
        self._next_flush_at = -inf
        self._closed_connections: dict[int, float] = {}  # client links that have closed, and when, in that order

    @property
    def wake_at(self) -> float:
        """When `release` is due even if nothing happens."""
        if not self.batched or self._store.log_batcher.is_busy:
            return inf
        replicas = self._store.replicas.by_group
        windows = [replicas[group_id].batch_window if group_id in replicas else None for group_id in self.batched]
        return min([self._store.now if each is None else each.deadline for each in windows])

    def on_client_closed(self, conn_id: int) -> None:
        """Drop the waiting requests of a client that has gone, each when its turn comes.

        Nothing waits for longer than REQUEST_SECONDS, so older links are forgotten.
        """
        self.client_cert_connections.discard(conn_id)
        closed, now = self._closed_connections, self._store.now
        while closed and (
            len(closed) >= CLOSED_CONNECTIONS_MAX or now - next(iter(closed.values())) > REQUEST_TIMEOUT_SECONDS
        ):
            del closed[next(iter(closed))]
        closed[conn_id] = now

    def flush_early(self) -> None:
        """Flush the overlay before it fills and writes have to be rejected, at most every FLUSH_AGAIN_SECONDS."""
        if self._store.now >= self._next_flush_at:
            self._next_flush_at = self._store.now + FLUSH_RETRY_SECONDS
            self._store.state.flush()

    def _proxy(self, request: Request) -> Coro[Any]:
        store = self._store
        return serve_proxy_request(
            request, lambda node: node != store.identity.node and store.outbox.is_reachable(node, store.now)
        )

    def try_defer(self, request: Request) -> bool:
        """Where a step has done enough: a long query begins again with the next one, if not too many wait for that."""
        if not cast(QueryRequest, request.message).is_long:
            return False
        if len(self.deferred) < DEFERRED_QUERIES_MAX:
            self.deferred.append(request)
        else:
            self._store.reply(request, OVERLOADED)
        return True

    def resume_deferred(self) -> None:
        """Begin what the last step has left, before what has come since."""
        requests, self.deferred = self.deferred, []
        for request in requests:
            self.dispatch(request)

    def on_log_synced(self) -> None:
        """The journal has answered: the next record is for what is held, even if another one is under way."""
        self._last_sync_step = self._store.steps

    def release_batches(self) -> bool:
        """Begin what has waited for long enough; whether there was any."""
        if self._store.log_batcher.is_busy and self._last_sync_step != self._store.steps:
            return False
        ready = list(filterfalse(self._should_wait_for_batch, self.batched))
        oldest = self._store.now - REQUEST_TIMEOUT_SECONDS
        for group_id in ready:
            for request in self._pop_batch(group_id):
                if request.arrived_at >= oldest:  # a journal may wait for room for long
                    self.dispatch_to_replica(request)
        return bool(ready)

    def reject_batched(self, reason: str) -> None:
        """The journal does not answer: who waits for it is told why."""
        for group_id in list(self.batched):
            for request in self._pop_batch(group_id):
                self._store.reply(request, Busy(reason))

    def _should_wait_for_batch(self, group_id: int, incoming: int = 0) -> bool:
        store = self._store
        replica = store.replicas.by_group.get(group_id)
        window = None if replica is None else replica.batch_window
        if replica is None or window is None:
            return False
        batched, in_flight = len(self.batched.get(group_id, ())), bool(replica.pending().proposed)
        return window.should_wait(batched, in_flight, store.now, store.steps, incoming)

    def _pop_batch(self, group_id: int) -> list[Request]:
        batched = self.batched.pop(group_id)
        self._batched_count -= len(batched)
        return batched

    def dispatch(self, request: Request) -> None:
        """Send a request on its way."""
        kind = request.message.kind
        if kind == "service":
            self._run_service(request)
        elif self.disk.active and kind == "command" and self.disk.intercept(request):
            return
        elif kind == "command" and (
            self._store.log_batcher.is_busy
            or request.group_id in self.batched
            or self._should_wait_for_batch(request.group_id, 1)
        ):
            if self._batched_count < INBOX_REQUESTS_MAX:
                self.batched.setdefault(request.group_id, []).append(request)
                self._batched_count += 1
            else:
                self._store.reply(request, OVERLOADED)
        else:
            self.dispatch_to_replica(request)

    def dispatch_to_replica(self, request: Request) -> None:
        """Have its group take it, with a tick if it wants one."""
        store, message = self._store, request.message
        if request.conn_id in self._closed_connections:
            store.admission.completed.append(request)
            return
        kind = message.kind
        replica = store.replicas.by_group.get(request.group_id)
        if replica is None:
            store.reply(request, self._no_replica_reply(request))
            return
        if (
            kind is not None
            and message.needs_timestamp
            and not request.ts
            and (kind == "nearby" or not replica.is_follower)
        ):
            self.awaiting_timestamp.append((replica, request))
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

    def _no_replica_reply(self, request: Request) -> GroupNotFound | NotLeader:
        """Any node may be asked for group 0 and knows its members; of other groups it knows nothing."""
        pd_nodes = self._store.hooks.routes.pd_addresses() if request.group_id == 0 else ()
        if not pd_nodes:
            return GroupNotFound(request.group_id)
        return self._store.redirect(0, pd_nodes[request.request_id % len(pd_nodes)][0])

    def _run_service(self, request: Request) -> None:
        store, service = self._store, self._services.get(type(request.message))
        if service is None:
            name = type(request.message).__name__
            store.reply(request, Refused(f"node {store.identity.node} does not offer {name}"))
            return
        key, interruptible = (
            (request.conn_id, request.request_id),
            cast(ServiceRequest, request.message).reply_if_cut_off is not None,
        )
        if interruptible:
            if self.is_partitioned():
                store.reply(request, NotLeader(request.group_id, 0))
                return
            self.interruptible[key] = request

        def served(reply: Any, error: BaseException | None) -> None:
            if error is not None:
                raise error
            answered = interruptible and self.interruptible.pop(key, None) is None
            if reply is not None and not answered:
                store.reply(request, reply)

        store.start_task(service(request), served)

    def interrupt_if_partitioned(self) -> None:
        """Answer the services in progress with their `reply_if_cut_off` if this node is on a partition's minority side.

        A client that still reaches this node would otherwise wait for the partition to end. The work itself goes on.
        """
        if self.is_partitioned():
            requests, self.interruptible = self.interruptible, {}
            for request in requests.values():
                reply = cast(ServiceRequest, request.message).reply_if_cut_off
                assert reply is not None, "only a service with such a reply is interruptible"
                self._store.reply(request, reply)

    def is_partitioned(self) -> bool:
        """Return whether this node cannot reach a majority of the placement driver's members."""
        outbox, routes = self._store.outbox, self._store.hooks.routes
        return outbox.is_degraded and outbox.is_half_unreachable([node for node, _ in routes.pd_addresses()])

    def assign_timestamps(self) -> None:
        """Fetch one tick for each that wants one; on silence their senders send again."""
        if not self.awaiting_timestamp:
            return
        store = self._store
        rows, self.awaiting_timestamp = self.awaiting_timestamp, []

        def got(first: int | None, error: BaseException | None) -> None:
            if error is not None:
                raise error
            if first is None:
                return
            last = None
            for position, (replica, request) in enumerate(rows):
                request.ts = first + (position << 16)
                if replica is not last:
                    if not store.replicas.contains(replica):
                        continue
                    store.schedule(replica)
                    last = replica
                if request.message.kind == "nearby":
                    self.follower_reads.handle_read(replica, request)
                else:
                    replica.handle_request(request)

        store.start_task(self._fetch_timestamps(len(rows)), got)
