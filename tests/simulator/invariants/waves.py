"""A check that waves hold nothing back beyond their limits."""

from collections.abc import Sequence

from argosy.node.raft.config import HEARTBEAT_STRETCH_MAX
from argosy.node.replica.replica import Replica
from argosy.node.waves.pacing import IN_FLIGHT, WAVE_SECONDS_MAX
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimNode
from argosy.testing.sim.world import ROUNDING_SECONDS


def check_waves(node: SimNode, changed: Sequence[Replica]) -> None:
    """Raise `Violation` if a step has left a reply or a follower waiting without a bound."""
    store = node.store
    waves = store.batcher.waves
    if waves._replies and (waves.state is not IN_FLIGHT or store.wake_at > waves.deadline):
        raise Violation(f"{node} holds replies, and will not wake to send them")
    if waves._replies and store.now > waves._started_at + WAVE_SECONDS_MAX:
        raise Violation(f"{node} holds replies beyond the limit of a wave")
    for replica in changed:
        raft = replica.raft
        leader = raft.leader_state
        if leader is None or leader.deferred is None:
            continue
        subject = f"the leader of group {replica.group_id} on {node}"
        if leader.transferee or leader.deferred not in leader.followers or list(map(len, leader.voter_sets)) != [3]:
            raise Violation(f"{subject} defers a follower that it may need")
        limit = store.now + HEARTBEAT_STRETCH_MAX * raft.settings.heartbeat_seconds + ROUNDING_SECONDS
        if not raft.quiesced and (store.steady.wake_at if raft.steady else raft.deadline) > limit:
            raise Violation(f"{subject} defers a follower, and has no heartbeat due")
