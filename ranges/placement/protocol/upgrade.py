"""The messages with which the placement driver keeps the cluster version."""

from typing import ClassVar, Final

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import Permission
from argosy.node.protocol.tags import Tag
from argosy.node.protocol.versions import FIRST_VERSION, VersionRange
from argosy.ranges.placement.protocol.requests import PdCommand, PdQuery, require


class NodeVersions(Message, frozen=True, tag=Tag.NODE_VERSIONS):
    """The cluster versions that a node supports, the highest that it has seen, and the one that it has promised."""

    lowest: int = FIRST_VERSION
    highest: int = FIRST_VERSION
    version: int = FIRST_VERSION
    promised: int = FIRST_VERSION

    def check(self) -> None:
        """Raise ValueError if the versions contradict each other."""
        is_ordered = FIRST_VERSION <= self.version <= self.promised <= self.highest
        require(self.supported.is_valid() and is_ordered, "a node's versions are out of order or out of range")

    @property
    def supported(self) -> VersionRange:
        """The versions that the release supports."""
        return VersionRange(self.lowest, self.highest)


FIRST_NODE_VERSIONS: Final = NodeVersions()  # those of a node that has never reported any others


class PutNodeVersions(PdCommand, Message, frozen=True, tag=Tag.PUT_NODE_VERSIONS):
    """A command that records the versions from a node's heartbeat."""

    node: UInt
    versions: NodeVersions

    def check(self) -> None:
        """Validate the versions."""
        self.versions.check()


class NodeIncompatible(Message, frozen=True, tag=Tag.NODE_INCOMPATIBLE):
    """The reply to a heartbeat from a node whose release does not support the cluster version. The node stops."""

    reason: str


class HoldUpgrade(PdCommand, Message, frozen=True, tag=Tag.HOLD_UPGRADE):
    """A command that keeps the cluster version as it is until `FinalizeUpgrade`. The reply is `Done` or `Refused`."""

    permission: ClassVar[Permission] = "admin"


class FinalizeUpgrade(PdCommand, Message, frozen=True, tag=Tag.FINALIZE_UPGRADE):
    """A command that ends a hold if all members support the same version. `Done` means that the rise has begun."""

    permission: ClassVar[Permission] = "admin"


class GetClusterVersion(PdQuery, Message, frozen=True, tag=Tag.GET_CLUSTER_VERSION):
    """A query for the cluster version. The reply is an `UpgradeStatus` without nodes."""

    permission: ClassVar[Permission] = "user"


class UpgradeStatus(Message, frozen=True, tag=Tag.UPGRADE_STATUS):
    """The cluster version, the version that it is rising to or else the same, and the versions of each member."""

    version: int = FIRST_VERSION
    target: int = FIRST_VERSION
    held: bool = False
    nodes: tuple[tuple[int, NodeVersions], ...] = ()

    @property
    def available(self) -> int:
        """The highest version that any member supports."""
        return max([self.target, *[versions.highest for _, versions in self.nodes]])

    def outdated_nodes(self) -> list[int]:
        """Return the members that do not support the available version."""
        available = self.available
        return [node for node, versions in self.nodes if versions.highest < available]

    def awaited_nodes(self) -> list[int]:
        """Return the members whose promise a rise that has begun still needs."""
        return [node for node, versions in self.nodes if self.version < self.target > versions.promised]
