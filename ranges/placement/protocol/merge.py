"""Split from ranges/placement/metadata/merges.py: AdminMerge, BeginMerge, BeginMergeResponse, EndMerge."""

from argosy.node.base.codec import Message
from argosy.ranges.placement.protocol.requests import PdCommand, PdService


class AdminMerge(PdService, Message, frozen=True, tag=80):
    """Service: the range that begins at `key` joins its left neighbour. Answered with `Done` or `Refused`."""

    key: bytes


class BeginMerge(PdCommand, Message, frozen=True, tag=81):
    """Command: `left` is to take over `right`; neither is in a merge. -> MergeBegun | Refused"""

    left: int
    right: int


class BeginMergeResponse(Message, frozen=True, tag=82):
    """Its id, larger than all before."""

    merge_id: int


class EndMerge(PdCommand, Message, frozen=True, tag=83):
    """Command: the merge is over, for ever: it came about (`done`), or its right side was thawed. -> Done"""

    merge_id: int
    committed: bool
