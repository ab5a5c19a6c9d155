"""The bounds of each search of Raft's states: a starting state, and inputs that may each happen once, at any time."""

from collections.abc import Callable, Iterable
from math import inf
from typing import NamedTuple

from argosy.node.raft import candidate
from argosy.node.raft.messages import ChangeMembership, ReadIndex, Role, Tick, TransferLeadership
from tests.explore.raft_support import NODES, SETTINGS, TimelessCluster, expire, renew, resume, withdraw
from tests.node.raft.cluster import RaftCluster

READ_TOKEN = 1

Action = Callable[[RaftCluster, int], None]
restart = RaftCluster.restart


class Input(NamedTuple):
    """Something that happens to one replica. It does nothing while the replica's state rules it out."""

    replica_id: int
    action: Action


class Bounds(NamedTuple):
    """The starting state of a search, with its cut links, and the inputs that may follow."""

    cluster: RaftCluster
    inputs: tuple[Input, ...]


def campaign(cluster: RaftCluster, replica_id: int) -> None:
    """Expire the election timer, at a time when the other nodes are reachable. A fortifying replica only probes."""
    if cluster.raft(replica_id).role is not Role.LEADER:
        cluster.raft(replica_id).support.live_until = dict.fromkeys(NODES, inf)
        _expire_timer(cluster, replica_id)


def tick(cluster: RaftCluster, replica_id: int) -> None:
    """Expire a leader's timer. It sends heartbeats, becomes steady or steps down."""
    if cluster.raft(replica_id).role is Role.LEADER:
        _expire_timer(cluster, replica_id)


def _expire_timer(cluster: RaftCluster, replica_id: int) -> None:
    cluster.raft(replica_id).deadline = cluster.now
    cluster.step(replica_id, Tick(cluster.now))


def restart_and_wait(cluster: RaftCluster, replica_id: int) -> None:
    restart(cluster, replica_id)
    withdraw(cluster, replica_id)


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


def transfer_to_next(cluster: RaftCluster, replica_id: int) -> None:
    cluster.step(replica_id, TransferLeadership(replica_id + 1))


def _cluster(voters: int = 3) -> RaftCluster:
    cluster = TimelessCluster(voters)
    _start_support(cluster, epoch=1)
    return cluster


def _start_support(cluster: RaftCluster, epoch: int) -> None:
    for each in NODES:
        resume(cluster, each, epoch)
        renew(cluster, each, epoch)


def _end_support(cluster: RaftCluster) -> None:
    for each in NODES:
        withdraw(cluster, each)
        expire(cluster, each)


def _win_election(cluster: RaftCluster, replica_id: int) -> None:
    """End all support, elect a replica, and begin a new epoch. The first Appends are not delivered yet."""
    _end_support(cluster)
    campaign(cluster, replica_id)
    while cluster.raft(replica_id).role is not Role.LEADER:
        cluster.deliver()
    _start_support(cluster, epoch=1 + cluster.raft(replica_id).term)


def _elect(cluster: RaftCluster, replica_id: int) -> None:
    _win_election(cluster, replica_id)
    cluster.deliver_all()
    assert cluster.raft(replica_id).lease_until == inf, "the leader must start with a lease"


def _elect_without_appends(cluster: RaftCluster, replica_id: int) -> None:
    _win_election(cluster, replica_id)
    cluster.queue.clear()


def _bounds(cluster: RaftCluster, *actions: Iterable[Action]) -> Bounds:
    """Return the bounds with these inputs for the replicas 1, 2 and 3."""
    return Bounds(cluster, tuple(Input(node, each) for node, own in enumerate(actions, 1) for each in own))


def elections() -> Bounds:
    """Two replicas that cannot reach each other campaign, and the third has a slow disk and restarts."""
    cluster = _cluster()
    cluster.cut(1, 3)
    cluster.nodes[2].disk_paused = True
    return _bounds(cluster, [campaign], [restart, withdraw], [campaign])


def replication() -> Bounds:
    """A leader with a slow disk has lost its support. It proposes and restarts, and a follower campaigns."""
    cluster = _cluster()
    _elect(cluster, 1)
    _end_support(cluster)
    cluster.nodes[1].disk_paused = True
    return _bounds(cluster, [propose, restart_and_wait], [], [campaign])


def older_terms() -> Bounds:
    """Two former leaders each hold an entry of their own at one index, and campaign again (paper, figure 8)."""
    cluster = _cluster()
    for replica_id in 1, 3:
        _elect_without_appends(cluster, replica_id)
    restart_and_wait(cluster, 3)
    candidate.campaign(cluster.raft(3))  # Its next term is then above that of replica 1.
    cluster.process_ready(cluster.nodes[3])
    cluster.queue.clear()
    cluster.cut(1, 3)
    return _bounds(cluster, [campaign, propose], [withdraw], [campaign, propose])


def shrinking() -> Bounds:
    """A leader removes both other voters, while one of them campaigns."""
    cluster = _cluster()
    _elect(cluster, 1)
    return _bounds(cluster, [keep_only_self, expire], [withdraw], [withdraw, campaign])


def replacement() -> Bounds:
    """A leader replaces itself with a learner, which campaigns. The leader also asks for the opposite change."""
    cluster = _cluster(voters=2)
    _elect(cluster, 1)
    return _bounds(cluster, [replace_self, keep_only_self, expire], [withdraw], [withdraw, campaign])


def deposed() -> Bounds:
    """A leader with an uncommitted entry has missed the election of its successor, and both read."""
    cluster = _cluster()
    _elect(cluster, 1)
    cluster.isolate(1)
    propose(cluster, 1)
    _elect(cluster, 2)
    cluster.heal()
    cluster.cut(2, 3)
    cluster.read_min_indexes[READ_TOKEN] = cluster.raft(2).commit
    return _bounds(cluster, [read], [read])


def empty_probe() -> Bounds:
    """A committed entry is too large for a probe, and a former leader holds another entry at its index."""
    cluster = _cluster()
    _elect(cluster, 1)
    cluster.propose(1, b"x" * (SETTINGS.append_bytes_max + 1))
    cluster.queue.clear()
    _elect_without_appends(cluster, 3)
    cluster.isolate(3)
    _elect(cluster, 1)
    cluster.heal()
    cluster.isolate(2)
    return _bounds(cluster, [read])


def slow_read() -> Bounds:
    """A leader with a slow disk reads, after its followers have committed an entry."""
    cluster = _cluster()
    _elect(cluster, 1)
    cluster.nodes[1].disk_paused = True
    propose(cluster, 1)
    cluster.deliver_all()
    return _bounds(cluster, [read])


def snapshot() -> Bounds:
    """A learner has missed its promotion, which only a snapshot holds. The leader reads, and the learner restarts."""
    cluster = _cluster(voters=2)
    _elect(cluster, 1)
    cluster.isolate(3)
    cluster.step(1, ChangeMembership((1, 2, 3), ()))
    cluster.deliver_all()
    cluster.compact(1, cluster.raft(1).applied)
    cluster.heal()
    cluster.isolate(2)
    return _bounds(cluster, [read], [], [restart])


def lapse() -> Bounds:
    """A follower restarts, or withdraws and resumes its support, while the other has lost the leader and campaigns."""
    cluster = _cluster()
    _elect(cluster, 1)
    cluster.cut(1, 3)
    withdraw(cluster, 3)
    return _bounds(cluster, [renew], [restart, withdraw, resume], [campaign])


def transfer() -> Bounds:
    """A leader hands over to a follower, and the other follower campaigns."""
    cluster = _cluster()
    _elect(cluster, 1)
    return _bounds(cluster, [transfer_to_next, expire], [], [withdraw, campaign])


def steady() -> Bounds:
    """A leader becomes steady or steps down, and a follower probes it or campaigns."""
    cluster = _cluster()
    _elect(cluster, 1)
    return _bounds(cluster, [tick, expire], [withdraw], [withdraw, campaign])


SEARCHES = {
    "raft-" + each.__name__.replace("_", "-"): each
    for each in (
        elections, replication, older_terms, shrinking, replacement, deposed, empty_probe, slow_read, snapshot,
        lapse, transfer, steady,
    )
}  # fmt: skip
