"""The bounds of each search of Raft's states: a starting state, and inputs that may each happen once, at any time."""

from collections.abc import Callable
from typing import NamedTuple

from argosy.node.raft.config import RaftSettings
from argosy.node.raft.messages import ChangeMembership, ReadIndex, Role, Tick
from tests.node.raft.cluster import RaftCluster

# Leases and pre-votes only prevent elections, so the search goes without them, and needs no clock.
SETTINGS = RaftSettings(
    leases=False, pre_vote=False, check_quorum=False, entries_per_append_max=1, append_bytes_max=256
)
READ_TOKEN = 1


class Input(NamedTuple):
    """Something that happens to one replica. It does nothing while the replica's role rules it out."""

    replica_id: int
    action: Callable[[RaftCluster, int], None]


class Bounds(NamedTuple):
    """The starting state of a search, with its cut links, and the inputs that may follow."""

    cluster: RaftCluster
    inputs: tuple[Input, ...]


def campaign(cluster: RaftCluster, replica_id: int) -> None:
    if cluster.raft(replica_id).role is not Role.LEADER:
        cluster.raft(replica_id).deadline = cluster.now
        cluster.step(replica_id, Tick(cluster.now))


def propose(cluster: RaftCluster, replica_id: int) -> None:
    if cluster.raft(replica_id).accepts_proposals:
        cluster.propose(replica_id, b"x")


def read(cluster: RaftCluster, replica_id: int) -> None:
    """Begin a ReadIndex round, which also sends heartbeats."""
    cluster.step(replica_id, ReadIndex(READ_TOKEN))


def keep_only_self(cluster: RaftCluster, replica_id: int) -> None:
    cluster.step(replica_id, ChangeMembership((replica_id,), ()))


def replace_self(cluster: RaftCluster, replica_id: int) -> None:
    cluster.step(replica_id, ChangeMembership(tuple(sorted({1, 2, 3} - {replica_id})), ()))


def _cluster(voters: int = 3) -> RaftCluster:
    return RaftCluster(voters, 3 - voters, SETTINGS, rng=float)  # `float()` is 0, and can be pickled.


def _elect_without_appends(cluster: RaftCluster, replica_id: int) -> None:
    campaign(cluster, replica_id)
    while cluster.raft(replica_id).role is not Role.LEADER:
        cluster.deliver()
    cluster.queue.clear()


def elections() -> Bounds:
    """Two replicas that cannot reach each other campaign, and the third has a slow disk and restarts."""
    cluster = _cluster()
    cluster.cut(1, 3)
    cluster.nodes[2].disk_paused = True
    return Bounds(cluster, (Input(1, campaign), Input(3, campaign), Input(2, RaftCluster.restart)))


def replication() -> Bounds:
    """A leader with a slow disk proposes and restarts, and a follower campaigns."""
    cluster = _cluster()
    cluster.elect(1)
    cluster.nodes[1].disk_paused = True
    return Bounds(cluster, (Input(1, propose), Input(1, RaftCluster.restart), Input(3, campaign)))


def older_terms() -> Bounds:
    """Two former leaders each hold an entry of their own at one index, and campaign again (paper, figure 8)."""
    cluster = _cluster()
    for replica_id in 1, 3:
        _elect_without_appends(cluster, replica_id)
    cluster.restart(3)
    campaign(cluster, 3)  # Its next term is then above that of replica 1.
    cluster.queue.clear()
    cluster.cut(1, 3)
    return Bounds(cluster, (Input(1, campaign), Input(3, campaign), Input(1, propose), Input(3, propose)))


def shrinking() -> Bounds:
    """A leader removes both other voters, while one of them campaigns."""
    cluster = _cluster()
    cluster.elect(1)
    return Bounds(cluster, (Input(1, keep_only_self), Input(3, campaign)))


def replacement() -> Bounds:
    """A leader replaces itself with a learner, which campaigns. The leader also asks for the opposite change."""
    cluster = _cluster(voters=2)
    cluster.elect(1)
    return Bounds(cluster, (Input(1, replace_self), Input(1, keep_only_self), Input(3, campaign)))


def deposed() -> Bounds:
    """A leader with an uncommitted entry has missed the election of its successor, and both read."""
    cluster = _cluster()
    cluster.elect(1)
    cluster.isolate(1)
    propose(cluster, 1)
    cluster.elect(2)
    cluster.heal()
    cluster.cut(2, 3)
    cluster.read_min_indexes[READ_TOKEN] = cluster.raft(2).commit
    return Bounds(cluster, (Input(1, read), Input(2, read)))


def empty_probe() -> Bounds:
    """A committed entry is too large for a probe, and a former leader holds another entry at its index."""
    cluster = _cluster()
    cluster.elect(1)
    cluster.propose(1, b"x" * (SETTINGS.append_bytes_max + 1))
    cluster.queue.clear()
    _elect_without_appends(cluster, 3)
    cluster.isolate(3)
    cluster.elect(1)
    cluster.heal()
    cluster.isolate(2)
    return Bounds(cluster, (Input(1, read),))


def slow_read() -> Bounds:
    """A leader with a slow disk reads, after its followers have committed an entry."""
    cluster = _cluster()
    cluster.elect(1)
    cluster.nodes[1].disk_paused = True
    propose(cluster, 1)
    cluster.deliver_all()
    return Bounds(cluster, (Input(1, read),))


def snapshot() -> Bounds:
    """A learner has missed its promotion, which only a snapshot holds. The leader reads, and the learner restarts."""
    cluster = _cluster(voters=2)
    cluster.elect(1)
    cluster.isolate(3)
    cluster.step(1, ChangeMembership((1, 2, 3), ()))
    cluster.deliver_all()
    cluster.compact(1, cluster.raft(1).applied)
    cluster.heal()
    cluster.isolate(2)
    return Bounds(cluster, (Input(1, read), Input(3, RaftCluster.restart)))


SEARCHES = {
    "raft-" + each.__name__.replace("_", "-"): each
    for each in (elections, replication, older_terms, shrinking, replacement, deposed, empty_probe, slow_read, snapshot)
}
