"""Messages for giving up ranges that have lost all replicas (docs/internals/placement.md#lost-ranges)."""

from typing import ClassVar

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import Permission
from argosy.node.protocol.requests import ErrorPolicy, ServiceRequest
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.placement.protocol.requests import PdCommand, PdService

RANGE_VERSION_GAP = 1 << 16  # more than the splits and merges that a lost range can have left unreported


class GetLossPlan(PdService, Message, frozen=True, tag=Tag.GET_LOSS_PLAN):
    """A request for the ranges that are lost with these nodes. The reply is `LossPlan` or `Refused`."""

    nodes: tuple[UInt, ...]
    permission: ClassVar[Permission] = "admin"
    on_error: ClassVar[ErrorPolicy] = "refuse"


class LossPlan(Message, frozen=True, tag=Tag.LOSS_PLAN):
    """The ranges without any replica, and those that have one but no majority. A gap has the group id 0."""

    lost: tuple[RangeDescriptor, ...]
    recoverable: tuple[RangeDescriptor, ...]


class AdminGiveUp(PdService, Message, frozen=True, tag=Tag.ADMIN_GIVE_UP):
    """A request to give up the lost ranges of a plan. The reply is `Done` once the new ranges serve, or `Refused`."""

    nodes: tuple[UInt, ...]
    confirmed: tuple[RangeDescriptor, ...]
    permission: ClassVar[Permission] = "admin"


class FindReplicas(ServiceRequest, Message, frozen=True, tag=Tag.FIND_REPLICAS):
    """A request for the ranges of which a node holds any key. The reply is a `LossPlan` for that node alone."""

    candidates: tuple[RangeDescriptor, ...]
    on_error: ClassVar[ErrorPolicy] = "refuse"


class ReplaceRange(PdCommand, Message, frozen=True, tag=Tag.REPLACE_RANGE):
    """A command that removes `nodes`, and gives the span of `lost` to a new group on `target` (rule LR3)."""

    nodes: tuple[UInt, ...]
    lost: RangeDescriptor
    target: UInt
    range_version: UInt


class CreateRange(ServiceRequest, Message, frozen=True, tag=Tag.CREATE_RANGE):
    """A request that a node try to create the first replica of an empty range (rule LR4). The reply is `Done`."""

    descriptor: RangeDescriptor
    on_error: ClassVar[ErrorPolicy] = "ambiguous"
