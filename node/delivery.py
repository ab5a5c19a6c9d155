"""What came in a frame, on its way to whom it is for: requests, replies, Raft messages, support, snapshots.

Owns the order: nothing acts before the whole frame is known to be well-formed. Does not own the forms (node/inbox.py)
nor what anything of it does. Read next: node/intake.py, node/group.py.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from node.access import reason_to_refuse
from node.config import CONTROL_GROUP, FOLLOWER_LOAD_MAX, REQUEST_COST_BYTES
from node.errors import RECOVER, Malformed
from node.frame import unpacked
from node.heartbeat import PROBE_AFTER
from node.inbox import read_raft, read_replies, read_requests, read_support
from node.machine import Request
from node.messages import Refused
from node.ports import HEARTBEAT, RAFT, REPLIES, REQUESTS, SUPPORT, Frame, Kind
from node.raft.messages import Append, AppendReply, AskLeader, GoToSleep, Heartbeat, HeartbeatReply, Message, Stopped
from node.wire import pack_row

if TYPE_CHECKING:
    from node.group import Group
    from node.host import Host

_NAME_WHAT_IS_HELD = (Heartbeat, GoToSleep)  # their commit is never beyond what the follower has acknowledged


def deliver(host: "Host", frame: Frame) -> None:
    """Hand out what a frame holds; its link goes if it is malformed or comes from somebody who may not send it."""
    link, kind, payload = frame.link, frame.kind, frame.payload
    node = host.outbox.node_of.get(link, 0)  # 0: a client
    if node:
        host.outbox.detector.clear(link)
    if kind == HEARTBEAT:
        if payload >= PROBE_AFTER:
            host.outbox.answer_probe(link)
            if node:
                host.outbox.detector.probed(link, payload, host.now)
        return
    found: Any = None
    try:
        if kind == REQUESTS:
            found = read_requests(link, payload if node else _admitted(host, link, payload), host.now)
        elif node and kind in _READERS:
            found = _READERS[kind](payload)
    except Malformed:
        pass
    if found is None:
        host.outbox.hang_up(link)
    elif kind == REQUESTS:
        host.take_requests(_permitted(host, found) if link in host.intake.client_certificates else found)
    elif kind == RAFT:
        _deliver_raft(host, node, found)
    elif kind == REPLIES:
        for copy, reply in found:
            host.flows.replied(copy, reply)
    elif kind == SUPPORT:
        host.liveness.take(node, found)
    else:
        host.snapshots.take_chunk(found)


def _admitted(host: "Host", link: int, payload: Any) -> Any:
    """Reject the requests of a client's frame that the node has no room for. Returns the others. Raises `Malformed`."""
    if type(payload) is bytes:
        if host.admission.is_full(link, host.now):
            host.outbox.send_back(link, payload)
            return ()
        payload = unpacked(REQUESTS, payload)
    elif len(payload) == 1 and host.admission.is_light_step:
        _, group, _, body = payload[0]
        if group != CONTROL_GROUP and len(body) < REQUEST_COST_BYTES:
            return payload
    count = host.admission.admit(link, payload, host.now)
    if count == len(payload):
        return payload
    host.outbox.reject(link, payload[count:])
    return payload[:count]


def _permitted(host: "Host", requests: list[Request]) -> list[Request]:
    """Refuse the requests that a client certificate does not permit. Returns the others."""
    permitted = []
    for request in requests:
        why = reason_to_refuse(request.message)
        if why:
            host.reply(request, Refused(why))
        else:
            permitted.append(request)
    return permitted


def _deliver_raft(host: "Host", node: int, rows: list[tuple[int, int, int, Message]]) -> None:
    """A node with too much in memory that is not durable yet takes no Appends, but group 0's: they are sent again."""
    crowded = host.state.load() >= FOLLOWER_LOAD_MAX
    for number, source, target, message in rows:
        group = host.replicas.receiver(number, target)
        if group is None:
            if type(message) is AskLeader and host.replicas.has_left(number, target):
                _answer_for_gone(host, node, (number, target, source), message.term)
            continue
        raft, kind = group.raft, type(message)
        if kind is AppendReply or kind is HeartbeatReply:
            raft.now = host.now
            raft.receive(source, message)
            host.answered(group)
        elif not crowded or kind is not Append or number == CONTROL_GROUP:
            if kind in _NAME_WHAT_IS_HELD and message.commit > raft.log.last_index:  # type: ignore[union-attr]
                _stop_as_outdated(host, group)
                return
            group.desk().nodes[source] = node  # for good: no replica ever moves to another one
            host.touch(group)
            raft.receive(source, message)


def _stop_as_outdated(host: "Host", group: "Group") -> None:
    """The leader names what this replica has said that it holds durably. Nobody sends that again, and who has lost it
    may not vote any more: a majority may have counted it."""
    host.stopped = (
        f"node {host.identity.node} stops: it lacks what it has acknowledged in group {group.number}. Its directory is "
        f"an older copy, or its disk lost something; {RECOVER}"
    )


def _answer_for_gone(host: "Host", node: int, way: tuple[int, int, int], term: int) -> None:
    """A replica that has left leads in no term of the past: else who is bound to it would wait for ever (Z4)."""
    host.outbox.raft(node, pack_row(*way, Stopped(term)), host.now)


_READERS: dict[int, Callable[[Any], Any]] = {
    RAFT: read_raft,
    REPLIES: read_replies,
    SUPPORT: read_support,
    Kind.SNAPSHOT: tuple,  # as it came: its frame has checked all of it
}
