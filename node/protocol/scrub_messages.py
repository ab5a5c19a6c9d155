"""The messages with which replicas are verified and compared. Each request names its group in the frame."""

from typing import ClassVar

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import Permission
from argosy.node.protocol.requests import ErrorPolicy, ServiceRequest
from argosy.node.protocol.tags import Tag


class ScrubRequest(ServiceRequest):
    """A request that the node serves with a coroutine."""

    __slots__ = ()


class VerifyRows(ScrubRequest, Message, frozen=True, tag=Tag.VERIFY_ROWS):
    """A request that any replica verify its next few thousand stored rows.

    The reply is `VerifyRowsResponse` or `GroupNotFound`.
    """

    start: bytes = b""
    permission: ClassVar[Permission] = "inspect"


class VerifyRowsResponse(Message, frozen=True, tag=Tag.VERIFY_ROWS_RESPONSE):
    """`resume` is the next `start`, or None at the end of the span. `problem` is empty if the rows are sound."""

    rows: int
    resume: bytes | None
    problem: str = ""


class CompareReplicas(ScrubRequest, Message, frozen=True, tag=Tag.COMPARE_REPLICAS):
    """A request that the leader compare the rows of all replicas at one log index.

    The reply is `CompareReplicasResponse` or `NotLeader`.
    """

    permission: ClassVar[Permission] = "inspect"
    on_error: ClassVar[ErrorPolicy] = "stop"


class CompareReplicasResponse(Message, frozen=True, tag=Tag.COMPARE_REPLICAS_RESPONSE):
    """The nodes of a group's members, by the outcome of a comparison.

    `agreeing` is a majority of the voters with equal rows, and `differing` are the others that answered. If there is no
    such majority, `agreeing` is empty, and `differing` has all that answered unless these are equal to each other.
    """

    agreeing: tuple[int, ...]
    differing: tuple[int, ...]
    missing: tuple[int, ...]


class GetDigest(ScrubRequest, Message, frozen=True, tag=Tag.GET_DIGEST):
    """A request for a replica's digest at a checkpoint entry. The reply is `DigestResponse` or `GroupNotFound`."""

    replica_id: UInt
    index: UInt


class DigestResponse(Message, frozen=True, tag=Tag.DIGEST_RESPONSE):
    """The digest, which is empty if the replica has not computed it yet."""

    digest: tuple[int, ...]


class ReportComparison(ScrubRequest, Message, frozen=True, tag=Tag.REPORT_COMPARISON):
    """A notice that a replica has `diverged` from a majority, or that its group is `inconsistent` without one.

    With neither flag, a majority agrees with the replica. The reply is `Done` or `GroupNotFound`.
    """

    replica_id: UInt
    diverged: bool
    inconsistent: bool
