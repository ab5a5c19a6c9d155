"""Where a range is: its span, its epoch and who holds its replicas.

Owns `Descriptor` and `Replica`, as they stand in the catalog, in directories and in replies. The truth is the
range's own log: its machine knows the span, its Raft configuration the replicas. Read next: ranges/state/state_machine.py.
"""

from functools import lru_cache

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.node.raft.membership import CONFIGURATION_CACHE_SIZE
from argosy.node.raft.messages import Configuration


class ReplicaDescriptor(Message, frozen=True, tag=Tag.REPLICA_DESCRIPTOR):
    """One member of a group: the node it is on, its id (never used twice in the group), whether it votes."""

    node: int
    replica_id: int
    is_voter: bool


class RangeDescriptor(Message, frozen=True, tag=Tag.RANGE_DESCRIPTOR):
    """A range: `group` serves the range keys in [start, end).

    The span version rises at every split and merge, the configuration version at every change of replicas.
    `replicas` is empty where the sender does not know them.
    """

    group_id: int
    start: bytes
    end: bytes
    range_version: int
    configuration_version: int
    replicas: tuple[ReplicaDescriptor, ...]

    @property
    def epoch(self) -> tuple[int, int]:
        """What orders all descriptors of one group. Messages carry the span version alone (M1)."""
        return self.range_version, self.configuration_version

    def __str__(self) -> str:
        where = " ".join(f"n{each.node}" + ("" if each.is_voter else "?") for each in self.replicas)
        return f"g{self.group_id} [{self.start!r}, {self.end!r}) v{self.range_version}.{self.configuration_version} {where}"


def format_replicas(descriptor: RangeDescriptor) -> str:
    """The nodes that hold a range, for people."""
    return " ".join(f"{each.node}{'' if each.is_voter else ' (learner)'}" for each in descriptor.replicas)


@lru_cache(maxsize=CONFIGURATION_CACHE_SIZE)
def replica_descriptors(configuration: Configuration) -> tuple[ReplicaDescriptor, ...]:
    """The members of a Raft configuration, in the order of their ids; those of both halves of a joint one vote."""
    voters = set(configuration.voters) | set(configuration.outgoing)
    all_members = sorted(voters | set(configuration.learners))
    return tuple(ReplicaDescriptor(member.node, member.replica_id, member in voters) for member in all_members)
