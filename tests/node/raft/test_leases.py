"""Tests of leases and quiescence (rules P1 to P7 and Z1 to Z7) in seeded random schedules.

Scenarios that a random search rarely finds have golden scripts in tests/node/raft/scripts.
"""

import pytest

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Configuration, Entry, EntryId, EntryKind, HardState, Role
from tests.node.raft.safety_support import Schedule
from tests.node.raft.single_replica import THREE_VOTERS, receive
from tests.node.raft.support_cluster import SUPPORT_SECONDS, SupportCluster

STEPS = 1_200
SETTINGS = RaftSettings(support_seconds=SUPPORT_SECONDS)


class LeaseSchedule(Schedule):
    """A schedule for a cluster with support. It adds idle periods, in which the group can quiesce."""

    cluster: SupportCluster

    def build(self, seed: int) -> SupportCluster:
        cluster = SupportCluster(3, SETTINGS, self.rng.random)
        cluster.run_without_faults(40)
        return cluster

    def run(self, steps: int) -> None:
        self.actions = (*self.actions, (self.idle, 1), (self.unquiesce, 1))
        super().run(steps)

    def idle(self) -> None:
        for _ in range(self.rng.randrange(20)):
            self.cluster.tick(0.05)
            for _ in range(20):
                self.deliver()

    def unquiesce(self) -> None:
        self.cluster.step(self.random_replica(), m.Unquiesce())

    def heal_and_check(self) -> None:
        self.cluster.heal()
        self.cluster.run_without_faults(100)
        self.destroy_removed()
        super().heal_and_check()


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(18))
def test_no_leader_is_elected_during_valid_lease(seed: int) -> None:
    schedule = LeaseSchedule(seed)
    schedule.run(STEPS)
    assert schedule.cluster.leases_checked, "the run must include a valid lease"


def test_idle_group_quiesces_and_wakes_when_leader_is_lost() -> None:
    cluster = LeaseSchedule(1).cluster
    cluster.run_without_faults(40)
    assert all(node.raft.quiesced for node in cluster.nodes.values()), "all replicas of an idle group quiesce"
    leader = next(node.raft for node in cluster.nodes.values() if node.raft.role is Role.LEADER)
    assert leader.lease_until > cluster.clock(leader.replica_id), "a quiesced leader keeps its lease"
    cluster.isolate(leader.replica_id)
    cluster.run_without_faults(40)
    leaders = [node.raft for node in cluster.nodes.values() if node.raft.can_serve]
    assert [each.replica_id for each in leaders] != [leader.replica_id], "another replica must take over"
    assert leader.role is not Role.LEADER, "a leader without a quorum's support steps down (rule Z6)"


@pytest.mark.parametrize("grace_until", [0.7, 0.0])
def test_replica_without_term_uses_grace_period_of_node(grace_until: float) -> None:
    """The replica may have fortified a leader before its first term was durable (rule P6)."""
    support = SupportTable()
    support.grace_until = grace_until
    raft = Raft(1, THREE_VOTERS, HardState(0, 0, 0), EntryId(0, 0), (), 0, SETTINGS, lambda: 0.5, 0.0, support)
    raft.now = 0.1
    receive(raft, 2, m.VoteRequest(3, EntryId(0, 0)))
    assert raft.vote == (0 if grace_until else 2)


SOLE_VOTER, TWO_VOTERS, SOLE_VOTER_AGAIN = (
    Configuration(1 + position, 4, THREE_VOTERS.voters[:count]) for position, count in enumerate((1, 2, 1))
)


@pytest.mark.parametrize(
    ("applied", "logged", "waits"),
    [
        (SOLE_VOTER, (), False),
        (SOLE_VOTER, (SOLE_VOTER_AGAIN,), False),
        (SOLE_VOTER, (TWO_VOTERS,), True),
        (SOLE_VOTER, (TWO_VOTERS, SOLE_VOTER_AGAIN), True),
        (TWO_VOTERS, (SOLE_VOTER_AGAIN,), True),
    ],
)
def test_restarted_sole_voter_waits_if_log_has_other_voters(
    applied: Configuration, logged: tuple[Configuration, ...], waits: bool
) -> None:
    """Another voter may hold a lease until its removal is applied (rule P6)."""
    entries = [Entry(1, EntryKind.CONFIGURATION, encode_configuration(each)) for each in logged]
    raft = Raft(1, applied, HardState(1, 0, 0), EntryId(0, 0), entries, 0, SETTINGS, lambda: 0.5, 0.0)
    raft.step(m.Tick(0.0))
    assert raft.role is (Role.FOLLOWER if waits else Role.LEADER)
