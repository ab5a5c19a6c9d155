"""Routing of decoded requests to services, to the admin handlers and to replicas."""

from typing import TYPE_CHECKING, cast

from argosy.node.admission.deferred import DeferredRequests
from argosy.node.admission.disk import DiskAdmission, DispatchQueues
from argosy.node.base.config import (
    DEFERRED_QUERIES_MAX,
    KEYS_SCANNED_PER_STEP,
    LARGE_COMMAND_BYTES,
    REQUEST_TIMEOUT_SECONDS,
)
from argosy.node.protocol.messages import OVERLOADED, GroupNotFound, NotLeader
from argosy.node.protocol.requests import CommandRequest, QueryRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.replica.follower_reads import FollowerReads
lazy from argosy.node.replica.admin import handle_admin_request

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store

CLOSED_CONNECTIONS_MAX = 4_096
WRITTEN_ROW_KEYS = 4  # Writing a row counts as scanning this many keys.


class Dispatcher:
    """The router of one node's requests.

    A long query starts only while the step has scanned fewer than KEYS_SCANNED_PER_STEP keys, and otherwise goes to
    `deferred`. Without this limit, a burst of scans would run in a single step, and leases would expire before it
    ended. Large commands share that budget. The senders of deferred requests take turns.
    """

    def __init__(self, store: "Store") -> None:
        self._store = store
        queues = DispatchQueues(store.batcher.batched, store.timestamps.waiting, self.dispatch)
        self.disk = DiskAdmission(store, queues, store.outbox, store.liveness.table)
        self.deferred = DeferredRequests()
        self.follower_reads = FollowerReads(store)
        # The time at which each client connection closed, oldest first.
        self._closed_connections: dict[int, float] = {}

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

    def dispatch(self, request: Request) -> None:
        """Run a service, add a command to its group's batch, or pass a request to its replica.

        Every request passes here before it is proposed, so this is where one that is too new is refused (rule UP1).
        """
        store, message = self._store, request.message
        kind, versions = message.kind, store.hooks.versions
        try:
            refusal = versions.refusal(message) if message.since > versions.version else None
        except Exception as error:
            refusal = store.failure_reply(request, error)
        if refusal is not None:
            store.reply(request, refusal)
        elif kind == "service":
            store.services.run(request)
        elif kind != "command" or not (
            (len(request.body) >= LARGE_COMMAND_BYTES and self._defer_bulk_write(request))
            or (self.disk.active and self.disk.intercept(request))
            or store.batcher.intercept(request)
        ):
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
            store.timestamps.add(replica, request)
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

    def no_replica_reply(self, request: Request) -> GroupNotFound | NotLeader:
        """Return the reply for a group that has no replica on this node.

        Every node knows the members of the placement driver, and redirects to one of them. It does not know where other
        groups are.
        """
        pd_nodes = self._store.hooks.routes.pd_addresses() if request.group_id == 0 else ()
        if not pd_nodes:
            return GroupNotFound(request.group_id)
        return self._store.redirect(0, pd_nodes[request.request_id % len(pd_nodes)][0])
