"""The handshake of a link: what two Hellos must agree on, and which of two links between two nodes stays.

Pure decisions; sockets are node/transport/transport.py's. The dialling side says HELLO, the other WELCOME or REFUSED with a text.
"""

from argosy.node.protocol.events import FrameKind, Hello, PeerRole

HELLO_BYTES_MAX = 64 << 10  # a frame before the handshake is done
SIMULTANEOUS_DIAL_SECONDS = 2.0  # two links that came up within this time were dialled at once from both sides
FROM_CLIENT_KINDS = frozenset((FrameKind.REQUESTS, FrameKind.HEARTBEAT))
TO_CLIENT_KINDS = frozenset((FrameKind.REPLIES, FrameKind.HEARTBEAT, FrameKind.RETURNED))
NODE_KINDS = frozenset(
    (FrameKind.REQUESTS, FrameKind.REPLIES, FrameKind.RAFT, FrameKind.SUPPORT, FrameKind.SNAPSHOT, FrameKind.HEARTBEAT)
)
NOT_A_NODE_MESSAGE = "the certificate is not that of a node"
ALREADY_CONNECTED_MESSAGE = "there is a link between these two nodes already"


def decode_hello(payload: object) -> Hello | None:
    """A Hello of the right form, or None."""
    match payload:
        case (int(role), bytes(cluster), int(node), int(incarnation), str(address), tuple(routes), int(expected_node)):
            pass
        case _:
            return None
    valid_routes = all(
        type(row) is tuple and len(row) == 2 and type(row[0]) is int and type(row[1]) is str for row in routes
    )
    valid_role = role in (PeerRole.NODE, PeerRole.CLIENT)
    return (
        Hello(role, cluster, node, incarnation, address, routes, expected_node) if valid_routes and valid_role else None
    )


def encode_hello(hello: Hello) -> tuple[object, ...]:
    """A Hello as the payload of its frame."""
    return (
        int(hello.role),
        hello.cluster,
        hello.node,
        hello.incarnation,
        hello.address,
        hello.routes,
        hello.expected_node,
    )


def check_handshake(local: Hello, remote: Hello, outbound: bool, expected_node: int) -> str | None:
    """Why the two do not talk; None if they do. If we `dialled`, node `wanted` is expected (0 or less: any)."""
    return _check_outbound(local, remote, expected_node) if outbound else _check_inbound(local, remote)


def is_misdirected(local: Hello, remote: Hello) -> bool:
    """Whether a node of our cluster looks for another one here: nodes have changed places.

    It may know where nobody is by now; but it says where it is itself, so we can dial it.
    """
    return (
        remote.cluster == local.cluster
        and 0 < remote.expected_node != local.node
        and remote.node not in (0, local.node)
    )


def allowed_kinds(local: Hello, remote: Hello) -> frozenset[int]:
    """The kinds of frames that the other side may send on a link that stands."""
    if remote.role == PeerRole.CLIENT:
        return FROM_CLIENT_KINDS
    return TO_CLIENT_KINDS if local.role == PeerRole.CLIENT else NODE_KINDS


def _check_inbound(local: Hello, remote: Hello) -> str | None:
    """Who is not meant must say so: the link would take the place of the one that stands between the two."""
    if not local.cluster:
        return "this node belongs to no cluster yet: if it has just been started, try again"
    if remote.cluster != local.cluster and (remote.cluster or remote.role == PeerRole.NODE):
        return f"this node belongs to cluster {local.cluster.hex()}, not to {remote.cluster.hex()}"
    if remote.role == PeerRole.CLIENT:
        return None
    if remote.expected_node > 0 and remote.expected_node != local.node:
        return _wrong_node_message(local.node, remote.expected_node)
    if remote.node == local.node or remote.node <= 0:
        return f"node {remote.node} is this node itself, or no node: does an address name the wrong machine?"
    return None


def _check_outbound(local: Hello, remote: Hello, expected_node: int) -> str | None:
    if remote.role != PeerRole.NODE:
        return "who answered is not a node"
    if local.cluster and remote.cluster != local.cluster:
        return f"who answered belongs to cluster {remote.cluster.hex()}, not to {local.cluster.hex()}"
    if expected_node > 0 and remote.node != expected_node:
        return _wrong_node_message(remote.node, expected_node)
    return None


def _wrong_node_message(node: int, expected_node: int) -> str:
    return f"node {node} answered where node {expected_node} was expected"


def foreign_node_message(hello: Hello) -> str:
    """What people are told of a node of another cluster that dialled this one."""
    target = f"its node {hello.expected_node}" if hello.expected_node > 0 else "its nodes"
    return f"node {hello.node} of cluster {hello.cluster.hex()[:8]} looks for {target} at this address"


def prefer_new_connection(
    local: int, remote: int, old: tuple[int, bool], new: tuple[int, bool], old_age: float
) -> bool:
    """Of two links between the nodes `own` and `other`, whether the newer one stays.

    A link is told by (life of the other node, dialled by us). Normally the newer one: the other side would not have
    made it if it still had the old. When both sides dialled at once, both keep the one that the smaller node dialled.
    """
    if old[0] != new[0]:
        return new[0] > old[0]
    if old[1] == new[1] or old_age > SIMULTANEOUS_DIAL_SECONDS:
        return True
    return new[1] == (local < remote)
