"""The requests that a connection with a client certificate may send.

Every other request is reserved for nodes: joining, node heartbeats, membership changes, garbage collection and the
steps of splits and merges. A new request is thus reserved until it is listed here. The list holds message tags, because
most of the classes belong to higher layers.
"""

from typing import Any, Final

from argosy.node.base.codec import decode
from argosy.node.base.errors import Malformed
from argosy.node.raftstore.proxy import ProxyRequest

CLIENT_TAGS: Final = frozenset(
    (
        *(78, 100, 102),  # timestamps and routes: MomentAgo, Ticks, Lookup
        *(137, 138, 163),  # reads: Read, Scan, Nearby
        *(128, 129, 176, 177),  # writes: Put, Write, Commit, Part
        *(131, 132, 140, 141),  # recovery of a commit's outcome: Bar, Verdict, Fate, Attempt
        *(75, 117, 120, 126),  # operator queries: AskLeft, ListNodes, ListRanges, ClusterStatus
        *(72, 74, 80, 115),  # operator commands: PlanNode, OrderNode, MergeRange, SetRules
        *(190, 192),  # `argosy check`: VerifyRows, CompareReplicas
        *(123, 124, 125),  # operator commands: SplitRange, MoveReplica, MoveLeader
    )
)


def permission_denied_reason(message: Any) -> str:
    """Return why a client certificate does not permit this request, or an empty string if it does."""
    if type(message) is ProxyRequest:
        try:
            message = decode(message.body)
        except Malformed:
            return ""  # the proxy service refuses it, and names the reason
    if message.__struct_config__.tag in CLIENT_TAGS:
        return ""
    return (
        f"only a node may send {type(message).__name__}, and this connection presented a client certificate; "
        "a node needs a certificate from `argosy cert node`"
    )
