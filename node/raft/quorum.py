"""Majorities, of one set of voters or of both halves of a joint configuration (paper section 6).

Owns the counting; knows no roles and no messages. All functions are pure. Read next: node/raft/membership.py.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar

from argosy.node.raft.messages import Configuration, Member

Number = TypeVar("Number", int, float)


def quorum_value(values: Sequence[Number]) -> Number:
    """The largest value that a majority has reached. `values` is not empty: one per voter."""
    return sorted(values)[(len(values) - 1) // 2]


def voter_sets(configuration: Configuration) -> tuple[tuple[Member, ...], ...]:
    """The sets of voters of which each must agree: one, or two while the configuration is joint."""
    if configuration.outgoing:
        return (configuration.voters, configuration.outgoing)
    return (configuration.voters,)


def has_quorum(configuration: Configuration, predicate: Callable[[Member], bool]) -> bool:
    """Whether a majority of each half holds; never true without voters."""
    for voters in voter_sets(configuration):
        margin = 0
        for each in voters:
            margin += 1 if predicate(each) else -1
        if margin <= 0:
            return False
    return True


def vote_result(configuration: Configuration, votes: Mapping[int, bool]) -> bool | None:
    """Whether an election is won or lost; None while it is open. Votes of non-voters do not count (traps 7)."""
    if has_quorum(configuration, lambda each: votes.get(each.replica_id, False)):
        return True
    return None if has_quorum(configuration, lambda each: votes.get(each.replica_id, True)) else False
