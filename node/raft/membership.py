"""Raft configurations: their encoding, and single-step and joint changes (paper 6; thesis chapter 4).

The configuration is the only authoritative record of a group's members, because a second one could disagree with it.
"""

import struct
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache

from argosy.node.raft.messages import Configuration, Member

_HEADER = struct.Struct("<QQHHH")
_MEMBER = struct.Struct("<QQ")

CONFIGURATION_CACHE_SIZE = 1024

EMPTY_CONFIGURATION = Configuration(0, 1, ())  # The configuration of an uninitialized replica.


@lru_cache(maxsize=CONFIGURATION_CACHE_SIZE)
def encode_configuration(configuration: Configuration) -> bytes:
    """Encode a configuration as the body of a log entry."""
    groups = (configuration.voters, configuration.outgoing, configuration.learners)
    header = _HEADER.pack(configuration.version, configuration.next_replica_id, *(len(each) for each in groups))
    return header + b"".join(_MEMBER.pack(*member) for members in groups for member in members)


@lru_cache(maxsize=CONFIGURATION_CACHE_SIZE)
def decode_configuration(body: bytes) -> Configuration:
    """Decode the body of a configuration entry. Raises `ValueError` if it is malformed.

    Ranges that were split from one range have identical configurations, so the cache lets them share one object.
    """
    if len(body) < _HEADER.size:
        raise ValueError(f"configuration of {len(body)} bytes is too short")
    version, next_replica_id, voters, outgoing, learners = _HEADER.unpack_from(body)
    if len(body) != _HEADER.size + _MEMBER.size * (voters + outgoing + learners):
        raise ValueError(f"configuration of {len(body)} bytes does not match the member counts in its header")
    members = tuple(Member(*each) for each in _MEMBER.iter_unpack(body[_HEADER.size :]))
    joint = voters + outgoing
    return Configuration(version, next_replica_id, members[:voters], members[voters:joint], members[joint:])


def all_members(configuration: Configuration) -> tuple[Member, ...]:
    """Return all voters, outgoing voters and learners, without duplicates and sorted by replica id."""
    return tuple(sorted({*configuration.voters, *configuration.outgoing, *configuration.learners}))


def node_of(configuration: Configuration, replica_id: int) -> int:
    """Return the node of a member, or 0 if the replica is not a member."""
    for group in (configuration.voters, configuration.outgoing, configuration.learners):
        for member in group:
            if member[0] == replica_id:
                return member[1]
    return 0


def is_voter(configuration: Configuration, replica_id: int) -> bool:
    """Return whether a replica is a voter or an outgoing voter."""
    return any(each[0] == replica_id for each in configuration.voters + configuration.outgoing)


def next_configuration(
    configuration: Configuration, voters: Sequence[int], learners: Sequence[int]
) -> Configuration | str:
    """Return the configuration that has these nodes as voters and learners, or the reason for refusing the change.

    A node that is already a member keeps its replica id. Any other node gets a new id, even a former member, since it
    has lost its log and its votes. Adding or removing one voter is a single step. A larger change gives a joint
    configuration whose `outgoing` are the current voters.
    """
    if configuration.outgoing:
        return "a membership change is in progress (joint configuration)"
    if not voters:
        return "a group needs at least one voter"
    if len({*voters, *learners}) != len(voters) + len(learners):
        return "a node is listed twice"
    by_node = {each.node: each for each in all_members(configuration)}
    next_id = configuration.next_replica_id
    for node in (*voters, *learners):
        if node not in by_node:
            by_node[node] = Member(next_id, node)
            next_id += 1
    new_voters = tuple(sorted(by_node[node] for node in voters))
    new_learners = tuple(sorted(by_node[node] for node in learners))
    if (new_voters, new_learners) == (configuration.voters, configuration.learners):
        return "the group already has these members"
    single = len(set(new_voters) ^ set(configuration.voters)) <= 1
    outgoing = () if single else configuration.voters
    return Configuration(configuration.version + 1, next_id, new_voters, outgoing, new_learners)


def leave_joint(configuration: Configuration) -> Configuration:
    """Return the configuration that ends a joint one. Outgoing voters leave unless they are also voters or learners."""
    assert configuration.outgoing, "configuration is not joint"
    return replace(configuration, version=configuration.version + 1, outgoing=())
