"""The choice of the follower that gets a group's entries at once during a wave.

A group with three voters needs one follower for a commit. Its leader sends new entries to that *first follower* at
once, and to the other with the next heartbeat. The node chooses the first followers so that its groups need few
partners.

The groups that are still in flight when a wave ends turn to their deferred followers. The node avoids the late partners
for one wave, and for longer whenever they are late again at once. A wave does not wait for a group that has no quorum
without avoided or dead partners. A distant or stalled range thus holds up the others only rarely.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from argosy.node.raft.leader import defer_follower
from argosy.node.raft.progress import LeaderState
from argosy.node.replica.replica import Replica

AVOIDED_WAVES_MAX: Final = 1024
AVOIDANCE_FACTOR: Final = 4
REPEAT_WAVES: Final = 4  # A node is avoided for longer if it is late within this many waves of its return.
NodePair = tuple[int, int]


class _Avoidance(NamedTuple):
    """The last wave that avoids a late node, and the number of those waves."""

    last_wave: int = 0
    waves: int = 0


class FirstFollowers:
    """The partners on which the waves of one node rely."""

    def __init__(self, node: int) -> None:
        self._node = node
        self._wave = 0
        self._live: set[int] = set()
        self._avoided: dict[int, _Avoidance] = {}
        self._pairs: set[NodePair] = set()  # The followers' nodes of the groups that were written since the review.
        self._spared: set[int] = set()

    def review(self, live: set[int]) -> None:
        """Choose the partners again, for the groups that were written lately."""
        self._live = live
        if self._pairs:
            self._spared = spared_nodes(self._pairs, self._node)
            self._pairs = set()

    def assign(self, replicas: Iterable[Replica], now: float, may_defer: bool) -> list[Replica]:
        """Defer a follower of each leader in a new wave. Returns the leaders that should reach a quorum promptly."""
        self._wave += 1
        prompt = self._live - {node for node, each in self._avoided.items() if self._wave <= each.last_wave}
        awaited = []
        for replica in replicas:
            leader = replica.raft.leader_state
            if leader is None:
                continue
            followers = leader.followers
            if len(followers) == 2:
                first, second = followers
                self._pairs.add((first.member.node, second.member.node))
                if second.member.node in prompt and (
                    first.member.node in self._spared or first.member.node not in prompt
                ):
                    first, second = second, first
                if first.member.node not in prompt:
                    leader.end_deferral()
                    continue
                if may_defer and (leader.deferred is not second or leader.deferred_until <= now):
                    defer_follower(replica.raft, leader, first, second, now)
            elif 2 * sum([each.member.node in prompt for each in followers]) < len(followers):
                continue
            awaited.append(replica)
        return awaited

    def on_late(self, leader: LeaderState) -> None:
        """Turn to a group's deferred follower, and avoid the others: for longer if they are late again at once."""
        for progress in leader.followers:
            last_wave, waves = self._avoided.get(progress.member.node, _Avoidance())
            if progress.in_flight and progress is not leader.deferred and self._wave > last_wave:
                is_repeated = self._wave <= last_wave + REPEAT_WAVES
                waves = min(AVOIDANCE_FACTOR * waves, AVOIDED_WAVES_MAX) if waves and is_repeated else 1
                self._avoided[progress.member.node] = _Avoidance(self._wave + waves, waves)
        leader.end_deferral()


def spared_nodes(pairs: Iterable[NodePair], leader_node: int) -> set[int]:
    """Return a large set of nodes that holds no pair. Ties depend on the leader's node, which spreads the work."""
    neighbors: dict[int, set[int]] = {}
    for one, other in pairs:
        neighbors.setdefault(one, set()).add(other)
        neighbors.setdefault(other, set()).add(one)
    spared = set()
    while neighbors:
        node = min(neighbors, key=lambda each: (len(neighbors[each]), each < leader_node, each))
        spared.add(node)
        decided = neighbors[node] | {node}
        neighbors = {each: others - decided for each, others in neighbors.items() if each not in decided}
    return spared
