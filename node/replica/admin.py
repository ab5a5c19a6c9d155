"""The host's own messages to a group: change its members, hand its leadership over, say how far it is.

Owns which of them are taken, and the reply to each. Does not own what the core does then (node/raft/leader.py), nor who
gives orders (ranges/placement/). Read next: node/raft/leader.py.
"""

from typing import TYPE_CHECKING, Any, cast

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

if TYPE_CHECKING:
    from argosy.node.protocol.state_machine import Request
    from argosy.node.replica.replica import Replica


def handle_admin_request(replica: "Replica", request: "Request") -> Any:
    """The reply; None to a change of members that is under way. That is done when it is applied (`Group.ordered`): it
    is proposed, so if leadership is lost before, there is no answer (F3)."""
    match request.message:
        case ChangeMembers():
            return _change_members(replica, request)
        case TransferLeader(node):
            return _transfer_leader(replica, node)
        case GetProgress():
            return _get_progress(replica)
        case GetDurableState():
            return _get_durable_index(replica)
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
    """An order that was decided by what had been changes nothing, and members stay while a merge counts on them.

    Who is to vote has learned here before (thesis 4.2.1). The driver sees to that, but another driver may have taken
    its learner away since it looked. A voter that is not there yet may never come: its node takes it for a stranger
    while a former replica of the group lives there, and that one goes only if the group has a leader.
    """
    if replica.machine is not None and replica.machine.membership_locked:
        return "it is being merged: its members stay as they are"
    known_nodes = {each.node for each in replica.raft.configuration.voters}
    if known_nodes != set(change.expected_voters):
        return f"its voters are on nodes {sorted(known_nodes)} by now, not on {sorted(change.expected_voters)}"
    known_nodes |= {replica.node_of(each.replica_id) for each in replica.raft.status().progress if each.match}
    unknown_nodes = [node for node in change.voters if node not in known_nodes]
    return f"node {unknown_nodes[0]} has not learned yet: it comes as a learner first" if unknown_nodes else ""


def _transfer_leader(replica: "Replica", node: int) -> Any:
    """To the voter on a node."""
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
    return ProgressResponse(replica.raft.last_entry_id.index, rows)


def _get_durable_index(replica: "Replica") -> DurableStateResponse:
    """What is not durable yet is sent to the disk now, so that whoever asks again need not wait for long."""
    is_flushed = replica.flushed_index >= replica.raft.applied
    if not is_flushed:
        replica.store.state.flush()
    frozen = (
        replica.machine.frozen_merge_id if is_flushed and replica.machine is not None and not replica.restoring else 0
    )
    return DurableStateResponse(replica.replica_id, replica.flushed_index, frozen)
