"""Pure functions that validate a handshake and choose between duplicate connections.

The dialer sends HELLO. The listener answers with WELCOME, or with REFUSED and a reason. Each side states its range of
wire versions, and both use the highest that they share. Fields that a later release appends to a Hello are ignored.
"""

from dataclasses import replace

from argosy.node.protocol.events import FrameKind, Hello, PeerRole
from argosy.node.protocol.versions import FLOOR_RELEASE, VersionRange

HELLO_BYTES_MAX = 64 << 10  # The limit of a frame during the handshake.
SIMULTANEOUS_DIAL_SECONDS = 2.0  # Two connections established within this time count as simultaneous dials.
FROM_CLIENT_KINDS = frozenset((FrameKind.REQUESTS, FrameKind.HEARTBEAT))
TO_CLIENT_KINDS = frozenset((FrameKind.REPLIES, FrameKind.HEARTBEAT, FrameKind.RETURNED))
NODE_KINDS = frozenset(
    (FrameKind.REQUESTS, FrameKind.REPLIES, FrameKind.RAFT, FrameKind.SUPPORT, FrameKind.SNAPSHOT, FrameKind.HEARTBEAT)
)
NOT_A_NODE_MESSAGE = "the certificate is not that of a node"
STARTING_MESSAGE = "this node does not belong to a cluster yet; if it has just been started, try again"
ALREADY_CONNECTED_MESSAGE = "these two nodes are already connected"


def decode_hello(payload: object) -> Hello | None:
    """Decode a handshake payload. Returns None if it is malformed."""
    match payload:
        case (
            int(role),
            bytes(cluster),
            int(node),
            int(incarnation),
            str(address),
            tuple(routes),
            int(expected_node),
            (int(lowest), int(highest)),
            *later,
        ):
            pass
        case _:
            return None
    wire_versions = VersionRange(lowest, highest)
    if not _are_pairs(routes, str) or role not in (PeerRole.NODE, PeerRole.CLIENT) or not wire_versions.is_valid():
        return None
    hello = Hello(role, cluster, node, incarnation, address, routes, expected_node, wire_versions, highest_version=0)
    match later:
        case (int(highest_version), tuple(incarnations), *_) if _are_pairs(incarnations, int):
            return replace(hello, highest_version=highest_version, incarnations=incarnations)
    return hello


def _are_pairs(rows: tuple[object, ...], value_type: type) -> bool:
    """Return whether each row is a node id and a value of this type."""
    return all(type(row) is tuple and tuple(map(type, row)) == (int, value_type) for row in rows)


def encode_hello(hello: Hello) -> tuple[object, ...]:
    """Return the frame payload for a Hello."""
    return (
        int(hello.role),
        hello.cluster,
        hello.node,
        hello.incarnation,
        hello.address,
        hello.routes,
        hello.expected_node,
        (hello.wire_versions.lowest, hello.wire_versions.highest),
        hello.highest_version,
        hello.incarnations,
    )


def negotiate(local: Hello, remote: Hello) -> int:
    """Return the highest wire version that both sides support, or 0 if there is none."""
    highest = min(local.wire_versions.highest, remote.wire_versions.highest)
    return highest if highest >= max(local.wire_versions.lowest, remote.wire_versions.lowest) else 0


def check_handshake(local: Hello, remote: Hello, outbound: bool, expected_node: int) -> str | None:
    """Return the reason to refuse the connection, or None.

    On an outbound connection the peer must be `expected_node`, unless that is 0 or less.
    """
    if remote.highest_version < local.lowest_version:
        return _too_old_message(remote)
    if not negotiate(local, remote):
        dialer, listener = (local, remote) if outbound else (remote, local)
        return (
            f"node {listener.node} runs another version of Argosy: it supports wire version {listener.wire_versions}, "
            f"and the connecting {PeerRole(dialer.role).name.lower()} supports {dialer.wire_versions}; upgrade the "
            "older one, because only neighboring releases work together"
        )
    return _check_outbound(local, remote, expected_node) if outbound else _check_inbound(local, remote)


def _too_old_message(remote: Hello) -> str:
    too_old = f"runs another version of Argosy, from before release {FLOOR_RELEASE}"
    if remote.role == PeerRole.CLIENT:
        return f"the client {too_old}; upgrade the client"
    return f"node {remote.node} {too_old}; stop all nodes, and start them with the same release"


def is_misdirected(local: Hello, remote: Hello) -> bool:
    """Return whether a node of this cluster expected another node at this address, because addresses changed.

    The dialer may know no current address at all. Its Hello has its own address, so this node can dial back.
    """
    return (
        remote.cluster == local.cluster
        and 0 < remote.expected_node != local.node
        and remote.node not in (0, local.node)
    )


def allowed_kinds(local: Hello, remote: Hello) -> frozenset[int]:
    """Return the frame kinds that the peer may send on an established connection."""
    if remote.role == PeerRole.CLIENT:
        kinds = FROM_CLIENT_KINDS
    else:
        kinds = TO_CLIENT_KINDS if local.role == PeerRole.CLIENT else NODE_KINDS
    return kinds | {FrameKind.FRAGMENT}


def _check_inbound(local: Hello, remote: Hello) -> str | None:
    """Return the reason to refuse a dialer. A misdirected dial would replace the existing connection to its node.

    A node that is about to create a cluster has that cluster's id, but no node id. Only a dialer with another cluster
    learns of that id.
    """
    if not local.cluster or (not local.node and remote.cluster in (b"", local.cluster)):
        return STARTING_MESSAGE
    if remote.cluster != local.cluster and (remote.cluster or remote.role == PeerRole.NODE):
        return f"this node belongs to cluster {local.cluster.hex()}, not to {remote.cluster.hex()}"
    if remote.role == PeerRole.CLIENT:
        return None
    if remote.expected_node > 0 and remote.expected_node != local.node:
        return _wrong_node_message(local.node, remote.expected_node)
    if remote.node == local.node or remote.node <= 0:
        return f"the peer's node id {remote.node} is invalid or is this node's own; check the configured addresses"
    return None


def _check_outbound(local: Hello, remote: Hello, expected_node: int) -> str | None:
    if remote.role != PeerRole.NODE:
        return "the peer is not a node"
    if local.cluster and remote.cluster != local.cluster:
        return f"the peer belongs to cluster {remote.cluster.hex()}, not to {local.cluster.hex()}"
    if expected_node > 0 and remote.node != expected_node:
        return _wrong_node_message(remote.node, expected_node)
    return None


def _wrong_node_message(node: int, expected_node: int) -> str:
    return f"node {node} answered where node {expected_node} was expected"


def foreign_node_message(hello: Hello) -> str:
    """Return the message for users about a node of another cluster that dialed this one."""
    target = f"its node {hello.expected_node}" if hello.expected_node > 0 else "its nodes"
    return f"node {hello.node} of cluster {hello.cluster.hex()[:8]} expects {target} at this address"


def prefer_new_connection(
    local: int, remote: int, old: tuple[int, bool], new: tuple[int, bool], old_age: float
) -> bool:
    """Return whether a new connection between the nodes `local` and `remote` replaces the existing one.

    `old` and `new` are (remote incarnation, outbound). The higher incarnation wins. Otherwise the new connection
    normally wins, because the peer would not have dialed if it still had the old one. After simultaneous dials, both
    sides keep the connection that the node with the lower id dialed.
    """
    if old[0] != new[0]:
        return new[0] > old[0]
    if old[1] == new[1] or old_age > SIMULTANEOUS_DIAL_SECONDS:
        return True
    return new[1] == (local < remote)
