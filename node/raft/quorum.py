"""Pure functions for majorities of one voter set, or of both sets of a joint configuration (paper 6)."""

from collections.abc import Callable, Mapping, Sequence

from argosy.node.raft.messages import Configuration, Member


def quorum_value[Number: (int, float)](values: Sequence[Number]) -> Number:
    """Return the largest value that a majority has reached. `values` has one element per voter and is not empty."""
    return sorted(values)[(len(values) - 1) // 2]


def voter_sets(configuration: Configuration) -> tuple[tuple[Member, ...], ...]:
    """Return the voter sets that must each agree: two in a joint configuration, and otherwise one."""
    if configuration.outgoing:
        return (configuration.voters, configuration.outgoing)
    return (configuration.voters,)


def has_quorum(configuration: Configuration, predicate: Callable[[Member], bool]) -> bool:
    """Return whether a majority of each voter set satisfies `predicate`. The result is False without voters."""
    for voters in voter_sets(configuration):
        margin = 0
        for each in voters:
            margin += 1 if predicate(each) else -1
        if margin <= 0:
            return False
    return True


def vote_result(configuration: Configuration, votes: Mapping[int, bool]) -> bool | None:
    """Return True if the election is won, False if it is lost and None if it is undecided. Only voters count."""
    if has_quorum(configuration, lambda each: votes.get(each.replica_id, False)):
        return True
    return None if has_quorum(configuration, lambda each: votes.get(each.replica_id, True)) else False
