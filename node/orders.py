"""The host's own messages to a group: change its members, hand its leadership over, say how far it is.

Owns which of them are taken, and the reply to each. Does not own what the core does then (node/raft/orders.py), nor who
gives orders (ranges/placement/). Read next: node/raft/orders.py.
"""

from typing import TYPE_CHECKING, Any, cast

from node.messages import AskDurable, AskProgress, ChangeMembers, Done, DurableIs, ProgressIs, Refused, TransferLeader
from node.raft.messages import Change, Role

if TYPE_CHECKING:
    from node.group import Group
    from node.machine import Request


def carry_out(group: "Group", request: "Request") -> Any:
    """The reply; None to a change of members that is under way. That is done when it is applied (`Group.ordered`): it
    is proposed, so if leadership is lost before, there is no answer (F3)."""
    match request.message:
        case ChangeMembers():
            return _change(group, request)
        case TransferLeader(node):
            return _transfer(group, node)
        case AskProgress():
            return _progress(group)
        case AskDurable():
            return _durable(group)
        case _:
            return Refused(f"{type(request.message).__name__} is not a request")


def _change(group: "Group", request: "Request") -> Any:
    order, raft = cast(ChangeMembers, request.message), group.raft
    if raft.role != Role.LEADER or not group.leading:
        return group.not_leader()
    why = _why_not(group, order) or raft.step(Change(order.voters, order.learners))
    if why:
        return Refused(f"group {group.number}: {why}")
    group.desk().ordered.setdefault(raft.configuration.version, []).append(request)
    return None


def _why_not(group: "Group", order: ChangeMembers) -> str:
    """An order that was decided by what had been changes nothing, and members stay while a merge counts on them.

    Who is to vote has learned here before (thesis 4.2.1). The driver sees to that, but another driver may have taken
    its learner away since it looked. A voter that is not there yet may never come: its node takes it for a stranger
    while a former replica of the group lives there, and that one goes only if the group has a leader.
    """
    if group.machine is not None and group.machine.fixed:
        return "it is being merged: its members stay as they are"
    there = {each.node for each in group.raft.configuration.voters}
    if there != set(order.before):
        return f"its voters are on nodes {sorted(there)} by now, not on {sorted(order.before)}"
    there |= {group.node_of(each.replica) for each in group.raft.status().progress if each.match}
    strangers = [node for node in order.voters if node not in there]
    return f"node {strangers[0]} has not learned yet: it comes as a learner first" if strangers else ""


def _transfer(group: "Group", node: int) -> Any:
    """To the voter on a node."""
    target = next((each.replica for each in group.raft.configuration.voters if each.node == node), 0)
    if group.raft.role != Role.LEADER:
        return group.not_leader()
    if not target:
        return Refused(f"node {node} has no voter of group {group.number}")
    why = group.hand_on(target) if target != group.replica else None
    return Done() if why is None else Refused(f"group {group.number}: {why}")


def _progress(group: "Group") -> Any:
    if not group.leading:
        return group.not_leader()
    rows = tuple((group.node_of(each.replica), each.match) for each in group.raft.status().progress)
    return ProgressIs(group.raft.last.index, rows)


def _durable(group: "Group") -> DurableIs:
    """What is not durable yet is sent to the disk now, so that whoever asks again need not wait for long."""
    is_whole = group.flushed >= group.raft.applied
    if not is_whole:
        group.host.state.flush()
    frozen = group.machine.frozen if is_whole and group.machine is not None and not group.restoring else 0
    return DurableIs(group.replica, group.flushed, frozen)
