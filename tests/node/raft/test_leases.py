"""Leases under support between nodes (rules P1 to P7, Z1 to Z7), in random schedules; seeded.

Each scenario that random search finds rarely has a golden script beside this file.
"""

import pytest

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Configuration, Entry, EntryId, EntryKind, HardState, Role
from tests.node.raft.single_replica import THREE_VOTERS
from tests.node.raft.support_cluster import SUPPORT_SECONDS, SupportCluster
from tests.node.raft.test_safety import Schedule

STEPS = 1_200
SETTINGS = RaftSettings(support=True, support_seconds=SUPPORT_SECONDS)


class LeaseSchedule(Schedule):
    """The same faults, over a cluster whose nodes support each other, with quiet times in which groups fall asleep."""

    cluster: SupportCluster

    def build(self, seed: int) -> SupportCluster:
        cluster = SupportCluster(3, SETTINGS, self.chance.random)
        cluster.run_without_faults(40)
        return cluster

    def run(self, steps: int) -> None:
        self.acts = (*self.acts, (self.rest, 1), (self.wake, 1))
        super().run(steps)

    def rest(self) -> None:
        for _ in range(self.chance.randrange(20)):
            self.cluster.tick(0.05)
            for _ in range(20):
                self.deliver()

    def wake(self) -> None:
        self.cluster.step(self.pick(), m.Unquiesce())

    def calm(self) -> None:
        self.cluster.heal()
        self.cluster.run_without_faults(100)
        self.destroy_removed()
        super().calm()


@pytest.mark.parametrize("seed", range(18))
def test_nobody_is_elected_while_a_lease_runs(seed: int) -> None:
    schedule = LeaseSchedule(seed)
    schedule.run(STEPS)
    assert schedule.cluster.leases_checked, "a lease was held at some time"


def test_an_idle_group_sleeps_and_a_dead_leader_wakes_it() -> None:
    cluster = LeaseSchedule(1).cluster
    cluster.run_without_faults(40)
    assert all(node.raft.quiesced for node in cluster.nodes.values()), "idle: everyone sleeps"
    leader = next(node.raft for node in cluster.nodes.values() if node.raft.role is Role.LEADER)
    assert leader.lease_until > cluster.clock(leader.replica_id), "and the leader still has its lease"
    cluster.isolate(leader.replica_id)
    cluster.run_without_faults(40)
    newer = [node.raft for node in cluster.nodes.values() if node.raft.can_serve]
    assert [each.replica_id for each in newer] != [leader.replica_id], "somebody else leads"
    assert leader.role is not Role.LEADER, "and the old leader has stopped (Z6)"


@pytest.mark.parametrize("quiet_until", [0.7, 0.0])
def test_a_replica_without_a_term_is_as_quiet_as_its_node(quiet_until: float) -> None:
    """P6: it may have answered a leader before its first term was durable."""
    support = SupportTable()
    support.grace_until = quiet_until
    raft = Raft(1, THREE_VOTERS, HardState(0, 0, 0), EntryId(0, 0), (), 0, SETTINGS, lambda: 0.5, 0.0, support)
    raft.now = 0.1
    raft.receive(2, m.VoteRequest(3, EntryId(0, 0)))
    assert raft.vote == (0 if quiet_until else 2)


ALONE, BOTH, ALONE_AGAIN = (
    Configuration(1 + place, 4, THREE_VOTERS.voters[:count]) for place, count in enumerate((1, 2, 1))
)


@pytest.mark.parametrize(
    ("applied", "logged", "waits"),
    [
        (ALONE, (), False),
        (ALONE, (ALONE_AGAIN,), False),
        (ALONE, (BOTH,), True),
        (ALONE, (BOTH, ALONE_AGAIN), True),
        (BOTH, (ALONE_AGAIN,), True),
    ],
)
def test_a_restarted_only_voter_waits_if_its_log_names_others(
    applied: Configuration, logged: tuple[Configuration, ...], waits: bool
) -> None:
    """P6: one of them may have a lease, as long as it is not applied that they have gone."""
    entries = [Entry(1, EntryKind.CONFIGURATION, encode_configuration(each)) for each in logged]
    raft = Raft(1, applied, HardState(1, 0, 0), EntryId(0, 0), entries, 0, SETTINGS, lambda: 0.5, 0.0)
    raft.step(m.Tick(0.0))
    assert raft.role is (Role.FOLLOWER if waits else Role.LEADER)
