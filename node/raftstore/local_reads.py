"""The fast path for queries that a node's own coroutines send to a group that it leads.

The query is answered inside the coroutine, without a request id, a frame or a step. The answer is the one that
`Replica.handle_request` gives under a lease. Commands, and queries that would have to wait, take the normal path.
"""

from typing import TYPE_CHECKING, Any, cast

from argosy.node.base.config import KEYS_SCANNED_PER_STEP
from argosy.node.base.coroutine import LOCAL_NODE, Send
from argosy.node.protocol.requests import QueryRequest
from argosy.node.protocol.state_machine import WAIT_FOR_TIMESTAMP, Answer, Request, StateMachine
from argosy.node.protocol.versions import FIRST_VERSION

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store

LOCAL_CONNECTION = -2  # The connection id of the requests that a node sends to itself.


class LocalReader:
    """A reader that answers local queries synchronously under a lease.

    1. The lease check, the timestamp and the read all happen in one step (rules L3 and L4). The timestamp is taken
       after the query was made (rules O3 and C2a). If any of the three would have to wait, there is no answer.
    2. Coroutines never run while a replica advances, so a state machine is never read in the middle of an
       apply.
    """

    def __init__(self, store: "Store") -> None:
        self._store = store

    def leased_machine(self, group_id: int) -> StateMachine | None:
        """Return a group's state machine if this node holds its lease. The result is valid only in this step."""
        store = self._store
        replica = store.replicas.by_group.get(group_id)
        if replica is None or replica.raft.term != replica.leader_term or not replica.raft.lease_until > store.now:
            return None
        return replica.machine

    def try_read(self, instruction: Send) -> Any:
        """Return the reply to a query for a group whose lease this node holds, or None if it needs the normal path."""
        store, message = self._store, instruction.message
        if instruction.node not in (LOCAL_NODE, store.identity.node) or message.kind != "query":
            return None
        if message.since != FIRST_VERSION and message.since > store.hooks.versions.version:
            return None
        if store.keys_scanned >= KEYS_SCANNED_PER_STEP and cast(QueryRequest, message).is_long:
            return None
        machine = self.leased_machine(instruction.group_id)
        timestamp = store.hooks.try_timestamps(1) if machine is not None and message.needs_timestamp else 0
        if machine is None or timestamp is None:
            return None
        now = store.now
        request = Request(
            LOCAL_CONNECTION, 0, instruction.group_id, instruction.range_version, b"", message, now, timestamp
        )
        try:
            if store.state.is_cold and not store.page_waits.is_known_cached(machine.request_footprint(request)):
                return None
            outcome = machine.read(request, now)
            if outcome is WAIT_FOR_TIMESTAMP and (timestamp := store.hooks.try_timestamps(1)):
                request.ts = timestamp
                outcome = machine.read(request, now)
        except Exception as error:
            outcome = Answer(store.failure_reply(request, error, machine))
        store.keys_scanned += request.keys_scanned
        # A replica that serves only local reads never advances, which would start these tasks.
        if machine.may_have_tasks:
            for coroutine in machine.background_tasks(now):
                store.start_task(coroutine)
        return outcome.reply if type(outcome) is Answer else None
