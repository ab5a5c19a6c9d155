"""Descriptors of ranges and replicas, as stored in the cluster catalog and range caches and sent in replies.

A descriptor is a copy that may be stale. The range's state machine is authoritative for the span, and its Raft
configuration for the replicas.
"""

from functools import lru_cache

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.node.raft.membership import CONFIGURATION_CACHE_SIZE
from argosy.node.raft.messages import Configuration


class ReplicaDescriptor(Message, frozen=True, tag=Tag.REPLICA_DESCRIPTOR):
    """One member of a Raft group. A replica id is never reused within its group."""

    node: int
    replica_id: int
    is_voter: bool


class RangeDescriptor(Message, frozen=True, tag=Tag.RANGE_DESCRIPTOR):
    """The span [start, end) of a range, with the Raft group and the replicas that serve it.

    `range_version` rises with every split and merge, and `configuration_version` with every membership change.
    `replicas` is empty if the sender does not know them.
    """

    group_id: int
    start: bytes
    end: bytes
    range_version: int
    configuration_version: int
    replicas: tuple[ReplicaDescriptor, ...]

    @property
    def epoch(self) -> tuple[int, int]:
        """The pair that orders all descriptors of one group. Requests carry only the range version (rule M1)."""
        return self.range_version, self.configuration_version

    @property
    def longest_bound(self) -> bytes:
        """The longer of the two bounds, whose `key_weight` stands for that of the descriptor."""
        return max(self.start, self.end, key=len)

    def __str__(self) -> str:
        nodes = " ".join(f"n{each.node}" + ("" if each.is_voter else "?") for each in self.replicas)
        epoch = f"v{self.range_version}.{self.configuration_version}"
        return f"g{self.group_id} [{self.start!r}, {self.end!r}) {epoch} {nodes}"


def format_replicas(descriptor: RangeDescriptor) -> str:
    """Format the nodes that hold a range for display."""
    return " ".join(f"{each.node}{'' if each.is_voter else ' (learner)'}" for each in descriptor.replicas)


@lru_cache(maxsize=CONFIGURATION_CACHE_SIZE)
def replica_descriptors(configuration: Configuration) -> tuple[ReplicaDescriptor, ...]:
    """Return the members of a Raft configuration by replica id. Both halves of a joint configuration are voters."""
    voters = set(configuration.voters) | set(configuration.outgoing)
    all_members = sorted(voters | set(configuration.learners))
    return tuple(ReplicaDescriptor(member.node, member.replica_id, member in voters) for member in all_members)
