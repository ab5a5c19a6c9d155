"""Split from ranges/placement/metadata/merges.py: AdminMerge, BeginMerge, BeginMergeResponse, EndMerge."""

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.requests import PdCommand, PdService


class AdminMerge(PdService, Message, frozen=True, tag=Tag.ADMIN_MERGE):
    """Service: the range that begins at `key` joins its left neighbour. Answered with `Done` or `Refused`."""

    key: bytes


class BeginMerge(PdCommand, Message, frozen=True, tag=Tag.BEGIN_MERGE):
    """Command: `left` is to take over `right`; neither is in a merge. -> MergeBegun | Refused"""

    left: int
    right: int


class BeginMergeResponse(Message, frozen=True, tag=Tag.BEGIN_MERGE_RESPONSE):
    """Its id, larger than all before."""

    merge_id: int


class EndMerge(PdCommand, Message, frozen=True, tag=Tag.END_MERGE):
    """Command: the merge is over, for ever: it came about (`done`), or its right side was thawed. -> Done"""

    merge_id: int
    committed: bool
