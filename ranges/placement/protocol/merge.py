"""Messages that request a merge and record its start and end in the cluster catalog."""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.requests import PdCommand, PdService


class AdminMerge(PdService, Message, frozen=True, tag=Tag.ADMIN_MERGE):
    """A request to merge the range that starts at `key` into its left neighbor. The reply is `Done` or `Refused`."""

    key: bytes
    permission: ClassVar[Permission] = "admin"


class BeginMerge(PdCommand, Message, frozen=True, tag=Tag.BEGIN_MERGE):
    """A command that registers a merge of `right` into `left`, neither of which may be in another merge.

    The reply is `BeginMergeResponse` or `Refused`.
    """

    left: int
    right: int


class BeginMergeResponse(Message, frozen=True, tag=Tag.BEGIN_MERGE_RESPONSE):
    """The id of the new merge, which is larger than all earlier ones."""

    merge_id: int


class EndMerge(PdCommand, Message, frozen=True, tag=Tag.END_MERGE):
    """A command that ends a merge permanently, after its commit or rollback. The reply is `Done`."""

    merge_id: int
    committed: bool
