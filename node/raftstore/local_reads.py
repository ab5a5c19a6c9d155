"""What a node answers its own flows at once, inside of the flow: without a copy, a frame, or a cycle of the group.

Owns the one door to such answers. They are those of `Group.take` for a leader with a lease; whatever would have to
wait, and every command, goes the ordinary way (`Host`). Does not own what a query means. Read next: node/base/coroutine.py.
"""

from typing import TYPE_CHECKING, Any, cast

from argosy.node.base.config import KEYS_SCANNED_PER_STEP
from argosy.node.base.coroutine import LOCAL_NODE, Send
from argosy.node.protocol.requests import QueryRequest
from argosy.node.protocol.state_machine import Answer, Request, StateMachine

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store

LOCAL_CONNECTION = -2  # the link of requests that this node's own flows send to itself


class LocalReader:
    """Answers from memory.

    1. The look at the lease, the tick that the query wants (asked for now, so after the query: O3, C2a) and the
       answer are one step (L3, L4): where any of them would have to wait there is no answer.
    2. Flows never run inside of a group's cycle, so a machine is never read in the middle of an apply.
    """

    def __init__(self, store: "Store") -> None:
        self._store = store

    def leased_machine(self, group_id: int) -> StateMachine | None:
        """The machine of a group that this node leads under a lease, for what is done with it in this very step."""
        store = self._store
        replica = store.replicas.by_group.get(group_id)
        if replica is None or replica.raft.term != replica.leader_term or not replica.raft.lease_until > store.now:
            return None
        return replica.machine

    def try_read(self, instruction: Send) -> Any:
        """The reply to a query for a group that this node leads under a lease; None if it must be asked otherwise."""
        store, message = self._store, instruction.message
        if instruction.node not in (LOCAL_NODE, store.identity.node) or message.kind != "query":
            return None
        if store.keys_scanned >= KEYS_SCANNED_PER_STEP and cast(QueryRequest, message).is_long:
            return None
        machine = self.leased_machine(instruction.group_id)
        timestamp = store.hooks.try_timestamp() if machine is not None and message.needs_timestamp else 0
        if machine is None or timestamp is None:
            return None
        now = store.now
        request = Request(
            LOCAL_CONNECTION, 0, instruction.group_id, instruction.range_version, b"", message, now, timestamp
        )
        outcome = machine.read(request, now)
        store.keys_scanned += request.keys_scanned
        for coroutine in machine.background_tasks(now):  # a group that is only asked does not cycle
            store.start_task(coroutine)
        return outcome.reply if type(outcome) is Answer else None
