"""The requests that a connection with a client certificate may send.

Every other request is reserved for nodes: joining, node heartbeats, membership changes, garbage collection and the
steps of splits and merges. A new request is thus reserved until it is listed here. The list holds message tags, because
most of the classes belong to higher layers.
"""

from typing import Any, Final

from argosy.node.base.codec import decode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.tags import Tag
from argosy.node.raftstore.proxy import ProxyRequest

CLIENT_TAGS: Final = frozenset(
    (
        # Timestamps and routes
        Tag.GET_STALE_TIMESTAMP,
        Tag.GET_TIMESTAMPS,
        Tag.GET_ROUTES,
        # Reads
        Tag.READ_REQUEST,
        Tag.SCAN_REQUEST,
        Tag.COUNT_REQUEST,
        Tag.FOLLOWER_QUERY,
        Tag.FOLLOWER_COUNT,
        Tag.VERSIONED_READ,
        Tag.FOLLOWER_VERSIONED_READ,
        Tag.REFRESH,
        # Writes
        Tag.PUT,
        Tag.CONDITIONAL_PUT,
        Tag.ADD,
        Tag.ONE_PHASE_COMMIT,
        Tag.COMMIT_REQUEST,
        Tag.COMMIT_CHUNK,
        # Queues on contended keys
        Tag.AWAIT_TURN,
        Tag.END_TURN,
        # Watches
        Tag.POLL_WATCHES,
        Tag.FIND_LEADER,
        # TTL leases
        Tag.GRANT_LEASE,
        Tag.KEEP_LEASES_ALIVE,
        Tag.EXPIRE_LEASES,
        # Recovery of a commit's outcome
        Tag.ROLLBACK_KEY,
        Tag.PUT_TXN_RECORD,
        Tag.CHECK_TXN_STATUS,
        Tag.QUERY_INTENT,
        Tag.GET_CONFLICT_KEY,
        # Admin queries
        Tag.GET_DRAIN_PROGRESS,
        Tag.LIST_NODES,
        Tag.LIST_RANGES,
        Tag.GET_CLUSTER_STATUS,
        Tag.GET_CONTENDED_KEYS,
        Tag.VERIFY_ROWS,
        Tag.COMPARE_REPLICAS,
        # Admin commands
        Tag.GET_NODE_PLAN,
        Tag.ADMIN_NODE_OPERATION,
        Tag.ADMIN_MERGE,
        Tag.SET_SETTINGS,
        Tag.ADMIN_SPLIT,
        Tag.MOVE_REPLICA,
        Tag.MOVE_LEADER,
    )
)


def permission_denied_reason(message: Any) -> str:
    """Return why a client certificate does not permit this request, or an empty string if it does."""
    if type(message) is ProxyRequest:
        try:
            message = decode(message.body)
        except Malformed:
            return ""  # The proxy service refuses a malformed request and gives the reason.
    if message.__struct_config__.tag in CLIENT_TAGS:
        return ""
    return (
        f"only a node may send {type(message).__name__}, and this connection presented a client certificate; "
        "a node needs a certificate from `argosy cert node`"
    )
