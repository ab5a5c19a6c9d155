"""The queries that any node answers from its own knowledge, for callers that cannot reach the placement driver."""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.access import AccessRules


class GetNodeRoutes(ServiceRequest, Message, frozen=True, tag=Tag.GET_NODE_ROUTES):
    """A query for the first of the node's own ranges that end after `key`.

    The reply is a `RoutesResponse` with the addresses of all nodes. It names no leader for a range without a quorum.
    """

    key: bytes
    permission: ClassVar[Permission] = "user"


class GetKnownTimestamp(ServiceRequest, Message, frozen=True, tag=Tag.GET_KNOWN_TIMESTAMP):
    """A query for the newest read timestamp that the node has. The reply is `KnownTimestamp` or `Refused`."""

    permission: ClassVar[Permission] = "user"


class KnownTimestamp(Message, frozen=True, tag=Tag.KNOWN_TIMESTAMP):
    """A read timestamp that covers every write acknowledged more than `age` seconds before the query (rule PD2)."""

    read_ts: int
    age: float
    max_staleness: float


class GetKnownRules(ServiceRequest, Message, frozen=True, tag=Tag.GET_KNOWN_RULES):
    """A query for the node's copy of the access rules. The reply is `KnownRules` or `Refused`."""

    permission: ClassVar[Permission] = "inspect"


class KnownRules(Message, frozen=True, tag=Tag.KNOWN_RULES):
    """Access rules that may be used until `remaining_seconds` after the query was sent (rule PD3)."""

    rules: AccessRules
    remaining_seconds: float


class GetNodeReport(ServiceRequest, Message, frozen=True, tag=Tag.GET_NODE_REPORT):
    """A query for the node's view of the cluster. The reply is `NodeReport`."""

    permission: ClassVar[Permission] = "inspect"


class NodeReport(Message, frozen=True, tag=Tag.NODE_REPORT):
    """The nodes that a node knows, and the group ids of the ranges that it holds, and of those that it serves.

    `pd_silent_seconds` is the age of its last answered heartbeat, or None if it has had none since its start.
    """

    node: int
    addresses: tuple[tuple[int, str], ...]
    pd_members: tuple[int, ...]
    pd_silent_seconds: float | None
    ranges: tuple[int, ...]
    served_ranges: tuple[int, ...]
    write_stall_reason: str
