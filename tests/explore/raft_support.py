"""Support between the nodes of a search of Raft's states, without a clock.

Time stands still, and what would happen in time is an input: a node withdraws its support or resumes it, and the grants
that it holds expire or are renewed. The inputs may come in any order. The clock assumption is that a grant has expired
when its support ends, so `holds_lease` disregards such a grant even if its holder has not noticed.
"""

from collections.abc import Sequence
from math import inf

from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.lease import NEVER
from tests.node.raft.cluster import RaftCluster, RaftNode
from tests.node.raft.single_replica import give_support, receive_support, withdraw_support

NODES = (1, 2, 3)
# A leader that is idle or lacks support reacts at its next tick. The other settings only limit the size of an Append.
SETTINGS = RaftSettings(idle_seconds=0, unsupported_seconds_max=0, entries_per_append_max=1, append_bytes_max=256)
NEW_EPOCH = 100  # This is above the epochs of all starting states.


class SupportingNode(RaftNode):
    """A node with the epoch in which the others may count on its support, or 0. That outlasts a restart (rule P6)."""

    promised_epoch = 0

    def start(self, *arguments) -> None:
        super().start(*arguments)
        self.raft.support.allows_steady = True


class TimelessCluster(RaftCluster):
    """Three replicas, of which the first `voters` vote. No node supports another yet."""

    node_class = SupportingNode

    def __init__(self, voters: int = 3) -> None:
        super().__init__(voters, len(NODES) - voters if voters else 0, SETTINGS, rng=float)  # `float()` is 0.


def withdraw(cluster: RaftCluster, replica_id: int) -> None:
    """Let all the support that a node has given run out. That also ends its wait after a restart."""
    node = cluster.nodes[replica_id]
    node.promised_epoch, node.raft.grace_until = 0, NEVER
    for other in list(node.raft.support.supporting):
        cluster.step(replica_id, withdraw_support(node.raft, other))


def resume(cluster: RaftCluster, replica_id: int, epoch: int = NEW_EPOCH) -> None:
    """Support the other nodes in a new epoch, if the last one is over."""
    node = cluster.nodes[replica_id]
    if not node.promised_epoch:
        node.promised_epoch = epoch
        for other in _others(replica_id):
            give_support(node.raft, other, epoch)


def expire(cluster: RaftCluster, replica_id: int) -> None:
    """Let all the grants that a leader's node holds expire, so that the other nodes seem to be unreachable."""
    raft = cluster.raft(replica_id)
    if raft.leader_state is not None:
        raft.support.supported_by.clear()
        raft.support.live_until.clear()
        raft.support.version += 1


def renew(cluster: RaftCluster, replica_id: int, epoch: int = NEW_EPOCH) -> None:
    """Give a node grants of a new epoch from both other nodes."""
    for other in _others(replica_id):
        cluster.step(replica_id, receive_support(cluster.raft(replica_id), other, epoch, inf))


def holds_lease(raft: Raft, promised_epochs: Sequence[int]) -> bool:
    """Return whether a replica may answer a read alone. This removes the grants that must have expired."""
    grants = raft.support.supported_by
    for node, promised_epoch in zip(NODES, promised_epochs, strict=True):
        if node in grants and grants[node][0] != promised_epoch:
            del grants[node]
    raft.support.version += 1
    return raft.can_serve and raft.lease_until > raft.now


def _others(replica_id: int) -> list[int]:
    return [each for each in NODES if each != replica_id]
