"""The helpers that test_safety.py shares with other tests."""

import random

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.membership import all_members
from argosy.node.raft.messages import Role
from tests.node.raft.cluster import LeaselessCluster, RaftCluster


class Schedule:
    """A random sequence of actions on a cluster, determined by a seed."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.cluster = self.build(seed)
        self.proposed = 0
        self.actions = (
            (self.deliver, 60), (self.tick, 14), (self.propose, 8), (self.toggle_disk, 4), (self.drop, 2),
            (self.duplicate, 2), (self.restart, 1), (self.cut, 1), (self.heal, 1), (self.change, 1), (self.compact, 1),
            (self.transfer, 1), (self.read, 1),
        )  # fmt: skip

    def build(self, seed: int) -> RaftCluster:
        settings = RaftSettings(pre_vote=seed % 3 != 0, in_flight_appends_max=3, entries_per_append_max=3)
        return LeaselessCluster(self.rng.choice((3, 3, 5)), 0, settings, self.rng.random)

    def run(self, steps: int) -> None:
        actions, weights = zip(*self.actions, strict=True)
        for action in self.rng.choices(actions, weights, k=steps):
            action()
        self.heal_and_check()

    def heal_and_check(self) -> None:
        """End all faults, and check that a leader emerges and all members converge on its log."""
        cluster = self.cluster
        cluster.heal()
        for node in cluster.nodes.values():
            node.disk_paused = False
            cluster.sync(node)
            cluster.process_ready(node)
        for _ in range(100):
            cluster.tick(0.1)
            cluster.deliver_all()
            self.destroy_removed()
        leader = next(n.raft for n in cluster.nodes.values() if n.raft.role is Role.LEADER and n.raft.can_serve)
        assert not leader.configuration.outgoing, "the leader must leave a joint configuration automatically"
        for each in cluster.nodes.values():
            if is_member(leader, each.replica_id):
                assert each.raft.applied == leader.log.last_index, "every member must catch up"
                assert each.rows == cluster.nodes[leader.replica_id].rows, "all members must have the same rows"
        check_log_matching(cluster)

    def destroy_removed(self) -> None:
        """Destroy the replicas that the newest applied configuration omits, as the placement driver would."""
        nodes = self.cluster.nodes
        newest = max(nodes.values(), key=lambda node: node.configuration.version).configuration
        for replica in sorted(set(nodes) - {each.replica_id for each in all_members(newest)}):
            del nodes[replica]
            self.cluster.cuts |= {(other, replica) for other in nodes}

    def random_replica(self) -> int:
        return self.rng.choice(sorted(self.cluster.nodes))

    def deliver(self) -> None:
        if self.cluster.queue:
            reorder = self.rng.random() < 0.1
            self.cluster.deliver(self.rng.randrange(len(self.cluster.queue)) if reorder else 0)

    def tick(self) -> None:
        self.cluster.tick(self.rng.choice((0.02, 0.05, 0.1, 0.3)), (self.random_replica(), self.random_replica()))

    def propose(self) -> None:
        for replica, node in sorted(self.cluster.nodes.items()):
            if node.raft.accepts_proposals:
                bodies = [b"%d" % (self.proposed + k) for k in range(self.rng.randrange(1, 6))]
                self.proposed += len(bodies)
                self.cluster.propose(replica, *bodies)

    def toggle_disk(self) -> None:
        node = self.cluster.nodes[self.random_replica()]
        node.disk_paused = not node.disk_paused and self.rng.random() < 0.5
        if not node.disk_paused:
            self.cluster.sync(node)
            self.cluster.process_ready(node)

    def drop(self) -> None:
        if self.cluster.queue:
            self.cluster.queue.pop(self.rng.randrange(len(self.cluster.queue)))

    def duplicate(self) -> None:
        if self.cluster.queue:
            self.cluster.queue.append(self.rng.choice(self.cluster.queue))

    def restart(self) -> None:
        self.cluster.restart(self.random_replica())

    def cut(self) -> None:
        if self.rng.random() < 0.3:
            self.cluster.isolate(self.random_replica())
        else:
            self.cluster.cuts.add((self.random_replica(), self.random_replica()))

    def heal(self) -> None:
        self.cluster.heal()

    def change(self) -> None:
        """Request a random set of voters and learners. A new node gets the same id as its replica."""
        for replica, node in sorted(self.cluster.nodes.items()):
            if node.raft.role is Role.LEADER and len(self.cluster.nodes) < 9:
                member_nodes = [each.node for each in node.raft.configuration.voters + node.raft.configuration.learners]
                nodes = self.rng.sample(
                    [*member_nodes, node.raft.configuration.next_replica_id], k=min(4, len(member_nodes) + 1)
                )
                self.cluster.step(replica, m.ChangeMembership(tuple(nodes[:3]), tuple(nodes[3:])))

    def compact(self) -> None:
        node = self.cluster.nodes[self.random_replica()]
        if (
            node.raft.applied == node.disk.last_index()
            and not node.disk_paused
            and node.raft.applied > node.raft.log.offset
        ):
            self.cluster.compact(node.replica_id, self.rng.randint(node.raft.log.offset + 1, node.raft.applied))

    def transfer(self) -> None:
        for replica, node in sorted(self.cluster.nodes.items()):
            if node.raft.role is Role.LEADER:
                self.cluster.step(replica, m.TransferLeadership(self.random_replica()))

    def read(self) -> None:
        """Start a read, whose index must cover everything that any replica has committed so far."""
        cluster = self.cluster
        token = len(cluster.read_min_indexes)
        cluster.read_min_indexes[token] = max(cluster.committed, default=0)
        cluster.step(self.random_replica(), m.ReadIndex(token))


def is_member(leader: object, replica: int) -> bool:
    configuration = leader.configuration  # type: ignore[attr-defined]
    return any(each.replica_id == replica for each in configuration.voters + configuration.learners)


def check_log_matching(cluster: RaftCluster) -> None:
    """Check that two logs with the same term at an index are equal up to that index (paper 5.3)."""
    rafts = [node.raft for node in cluster.nodes.values()]
    for one in rafts:
        for other in rafts:
            last = min(one.log.last_index, other.log.last_index)
            first = max(one.log.offset, other.log.offset) + 1
            while last >= first and one.log.term(last) != other.log.term(last):
                last -= 1
            if last < first:
                continue  # The logs have no common entry that both still hold.
            assert one.log.slice(first, last) == other.log.slice(first, last), "log matching"
