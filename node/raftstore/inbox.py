"""What came in a frame, checked before anything acts on it: bytes from outside never reach further than here.

Whatever fails in here is the sender's fault and closes its link; whatever fails after it is our own fault and stops the
node. Does not own the forms of payloads (node/transport/frame.py) nor what the messages mean. Read next: node/raftstore/store.py.

What came in a frame, on its way to whom it is for: requests, replies, Raft messages, support, snapshots.

Owns the order: nothing acts before the whole frame is known to be well-formed. Does not own the forms (node/raftstore/inbox.py)
nor what anything of it does. Read next: node/raftstore/dispatcher.py, node/replica/replica.py.
"""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from argosy.node.base.codec import decode
from argosy.node.base.config import FOLLOWER_LOAD_MAX, PD_GROUP_ID, REQUEST_COST_BYTES
from argosy.node.base.errors import RECOVERY_ADVICE, Malformed
from argosy.node.liveness.support import SupportMessage
from argosy.node.protocol.events import HEARTBEAT, RAFT, REPLIES, REQUESTS, SUPPORT, Frame, FrameKind
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.raft_codec import RaftRow, decode_raft_row, encode_raft_row
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import (
    Append,
    AppendReply,
    Heartbeat,
    HeartbeatReply,
    ProbeLeader,
    Quiesce,
    RaftMessage,
    SteppedDown,
)
from argosy.node.raftstore.access import permission_denied_reason
from argosy.node.transport.frame import decode_payload
from argosy.node.transport.heartbeat import PROBE_AFTER

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store
    from argosy.node.replica.replica import Replica


def decode_requests(conn_id: int, payload: Iterable[tuple[int, int, int, bytes]], now: float) -> list[Request]:
    """REQUESTS: ((copy, group, span, body), …)."""
    requests = []
    for request_id, group_id, range_version, body in payload:
        requests.append(Request(conn_id, request_id, group_id, range_version, body, decode(body), now))
    return requests


def decode_replies(payload: Iterable[tuple[int, bytes]]) -> list[tuple[int, Any]]:
    """REPLIES: ((copy, body), …)."""
    replies = []
    for request_id, body in payload:
        replies.append((request_id, decode(body)))
    return replies


def decode_raft_messages(payload: Iterable[RaftRow]) -> list[tuple[int, int, int, RaftMessage]]:
    """RAFT: rows of node/protocol/raft_codec.py."""
    return list(map(decode_raft_row, payload))


def decode_support_messages(payload: Iterable[bytes]) -> list[SupportMessage]:
    """SUPPORT: (body, …)."""
    messages = list(map(decode, payload))
    for each in messages:
        if not isinstance(each, SupportMessage):
            raise Malformed("expected what nodes say of their support")
    return messages


_COMMIT_WITHIN_ACKED = (Heartbeat, Quiesce)  # their commit is never beyond what the follower has acknowledged


def handle_frame(store: "Store", frame: Frame) -> None:
    """Hand out what a frame holds; its link goes if it is malformed or comes from somebody who may not send it."""
    conn_id, kind, payload = frame.conn_id, frame.kind, frame.payload
    node = store.outbox.node_by_connection.get(conn_id, 0)  # 0: a client
    if node:
        store.outbox.detector.clear(conn_id)
    if kind == HEARTBEAT:
        if payload >= PROBE_AFTER:
            store.outbox.answer_probe(conn_id)
            if node:
                store.outbox.detector.on_probe(conn_id, payload, store.now)
        return
    decoded: Any = None
    try:
        if kind == REQUESTS:
            decoded = decode_requests(conn_id, payload if node else _admit_requests(store, conn_id, payload), store.now)
        elif node and kind in _DECODERS:
            decoded = _DECODERS[kind](payload)
    except Malformed:
        pass
    if decoded is None:
        store.outbox.disconnect(conn_id)
    elif kind == REQUESTS:
        store.handle_requests(
            _authorize_requests(store, decoded) if conn_id in store.dispatcher.client_cert_connections else decoded
        )
    elif kind == RAFT:
        _handle_raft_messages(store, node, decoded)
    elif kind == REPLIES:
        for request_id, reply in decoded:
            store.coroutines.on_reply(request_id, reply)
    elif kind == SUPPORT:
        store.liveness.handle_messages(node, decoded)
    else:
        store.snapshots.handle_chunk(decoded)


def _admit_requests(store: "Store", conn_id: int, payload: Any) -> Any:
    """Reject the requests of a client's frame that the node has no room for. Returns the others. Raises `Malformed`."""
    if type(payload) is bytes:
        if store.admission.is_full(conn_id, store.now):
            store.outbox.reject_frame(conn_id, payload)
            return ()
        payload = decode_payload(REQUESTS, payload)
    elif len(payload) == 1 and store.admission.is_light_step:
        _, group_id, _, body = payload[0]
        if group_id != PD_GROUP_ID and len(body) < REQUEST_COST_BYTES:
            return payload
    count = store.admission.admit(conn_id, payload, store.now)
    if count == len(payload):
        return payload
    store.outbox.reject(conn_id, payload[count:])
    return payload[:count]


def _authorize_requests(store: "Store", requests: list[Request]) -> list[Request]:
    """Refuse the requests that a client certificate does not permit. Returns the others."""
    permitted = []
    for request in requests:
        reason = permission_denied_reason(request.message)
        if reason:
            store.reply(request, Refused(reason))
        else:
            permitted.append(request)
    return permitted


def _handle_raft_messages(store: "Store", node: int, rows: list[tuple[int, int, int, RaftMessage]]) -> None:
    """A node with too much in memory that is not durable yet takes no Appends, but group 0's: they are sent again."""
    memtable_full = store.state.load() >= FOLLOWER_LOAD_MAX
    for group_id, source, target, message in rows:
        replica = store.replicas.get_or_create(group_id, target)
        if replica is None:
            if type(message) is ProbeLeader and store.replicas.is_removed(group_id, target):
                _reply_for_removed_replica(store, node, (group_id, target, source), message.term)
            continue
        raft, kind = replica.raft, type(message)
        if kind is AppendReply or kind is HeartbeatReply:
            raft.now = store.now
            raft.receive(source, message)
            store.schedule_if_ready(replica)
        elif not memtable_full or kind is not Append or group_id == PD_GROUP_ID:
            if kind in _COMMIT_WITHIN_ACKED and message.commit > raft.log.last_index:  # type: ignore[union-attr]
                _stop_on_lost_entries(store, replica)
                return
            replica.pending().node_by_replica[source] = node  # for good: no replica ever moves to another one
            store.schedule(replica)
            raft.receive(source, message)


def _stop_on_lost_entries(store: "Store", replica: "Replica") -> None:
    """The leader names what this replica has said that it holds durably. Nobody sends that again, and who has lost it
    may not vote any more: a majority may have counted it."""
    store.stop_reason = (
        f"node {store.identity.node} stops: it lacks what it has acknowledged in group {replica.group_id}. Its directory is "
        f"an older copy, or its disk lost something; {RECOVERY_ADVICE}"
    )


def _reply_for_removed_replica(store: "Store", node: int, route: tuple[int, int, int], term: int) -> None:
    """A replica that has left leads in no term of the past: else who is bound to it would wait for ever (Z4)."""
    store.outbox.send_raft(node, encode_raft_row(*route, SteppedDown(term)), store.now)


_DECODERS: dict[int, Callable[[Any], Any]] = {
    RAFT: decode_raft_messages,
    REPLIES: decode_replies,
    SUPPORT: decode_support_messages,
    FrameKind.SNAPSHOT: tuple,  # as it came: its frame has checked all of it
}
