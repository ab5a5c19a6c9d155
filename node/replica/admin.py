"""Handlers for the admin requests to a replica: membership changes, leadership transfers and progress queries.

The placement driver sends these requests (ranges/placement/). They do not go through the state machine.
"""

from typing import Any, cast

from argosy.node.protocol.messages import (
    ChangeMembers,
    Done,
    DurableStateResponse,
    GetDurableState,
    GetProgress,
    ProgressResponse,
    Refused,
    TransferLeader,
)
from argosy.node.raft.messages import ChangeMembership, Role
lazy from argosy.node.protocol.state_machine import Request
lazy from argosy.node.replica.replica import Replica


def handle_admin_request(replica: "Replica", request: "Request") -> Any:
    """Handle an admin request and return its reply, or None for a membership change that has been proposed.

    A proposed change is answered when it is applied (`PendingRequests.config_changes`). If leadership is lost first,
    the outcome is unknown, so the request gets no reply (rule F3).
    """
    match request.message:
        case ChangeMembers():
            return _change_members(replica, request)
        case TransferLeader(node):
            return _transfer_leader(replica, node)
        case GetProgress():
            return _get_progress(replica)
        case GetDurableState():
            return _get_durable_state(replica)
        case _:
            return Refused(f"{type(request.message).__name__} is not a request")


def _change_members(replica: "Replica", request: "Request") -> Any:
    change, raft = cast(ChangeMembers, request.message), replica.raft
    if raft.role != Role.LEADER or not replica.leader_term:
        return replica.not_leader_reply()
    reason = _validate_change(replica, change) or raft.step(ChangeMembership(change.voters, change.learners))
    if reason:
        return Refused(f"group {replica.group_id}: {reason}")
    replica.pending().config_changes.setdefault(raft.configuration.version, []).append(request)
    return None


def _validate_change(replica: "Replica", change: ChangeMembers) -> str:
    """Return why a membership change must be refused, or an empty string.

    A change is refused while a merge depends on the current members, and if it was planned against other voters than
    the current ones.

    A new voter must also have caught up as a learner (Raft thesis, section 4.2.1). The controller ensures that, but
    another controller may have removed the learner since. A voter whose replica does not exist yet may never start: its
    node ignores it while an earlier replica of the group is still there, and that replica is removed only if the group
    has a leader.
    """
    if replica.machine is not None and replica.machine.membership_locked:
        return "its members cannot change while it is being merged"
    known_nodes = {each.node for each in replica.raft.configuration.voters}
    if known_nodes != set(change.expected_voters):
        return (
            f"its voters are on nodes {sorted(known_nodes)}, but the change expected {sorted(change.expected_voters)}"
        )
    known_nodes |= {replica.node_of(each.replica_id) for each in replica.raft.status().progress if each.match}
    unknown_nodes = [node for node in change.voters if node not in known_nodes]
    return f"node {unknown_nodes[0]} has not caught up; add it as a learner first" if unknown_nodes else ""


def _transfer_leader(replica: "Replica", node: int) -> Any:
    """Transfer leadership to the voter on `node`."""
    target = next((each.replica_id for each in replica.raft.configuration.voters if each.node == node), 0)
    if replica.raft.role != Role.LEADER:
        return replica.not_leader_reply()
    if not target:
        return Refused(f"node {node} has no voter of group {replica.group_id}")
    reason = replica.transfer_leadership(target) if target != replica.replica_id else None
    return Done() if reason is None else Refused(f"group {replica.group_id}: {reason}")


def _get_progress(replica: "Replica") -> Any:
    if not replica.leader_term:
        return replica.not_leader_reply()
    rows = tuple((replica.node_of(each.replica_id), each.match) for each in replica.raft.status().progress)
    return ProgressResponse(replica.raft.last_entry_id.index, rows, tuple(replica.store.snapshots.copying_to))


def _get_durable_state(replica: "Replica") -> DurableStateResponse:
    """Report the replica's flushed index. Start a flush if it lags, so that the caller's next poll succeeds soon."""
    is_flushed = replica.flushed_index >= replica.raft.applied
    if not is_flushed:
        replica.store.state.flush()
    merge_id = (
        replica.machine.frozen_merge_id if is_flushed and replica.machine is not None and not replica.restoring else 0
    )
    return DurableStateResponse(replica.replica_id, replica.flushed_index, merge_id)
