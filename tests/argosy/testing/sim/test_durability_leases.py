"""Tests that the durability and lease checker detects each forbidden message and state."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from argosy.node.protocol.messages import NotLeader
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.messages import Append, AppendReply, Configuration, EntryId, Heartbeat, Member, VoteReply
from argosy.node.raft.progress import Progress
from argosy.node.raft.rows import encode_row
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.durability_leases import DurabilityLeaseChecker
from argosy.txn.protocol.replies import ReadResponse
from tests.argosy.testing.sim.raft_safety_support import disk_with


class FakeNode:
    """A running node that leads group 7. Voter 2, on node 2, has acknowledged it in support epoch 5."""

    def __init__(self, name, term, lease_until=0.0):
        self.name, self.node, self.clock, self.up, self.sent = name, int(name[1:]), 10.0, True, []
        voter = Progress(Member(2, 2), 5)
        voter.support_epoch = 5
        leader_state = SimpleNamespace(
            term_start_index=3, own_progress=None, lease_revoked=False, progress_of={2: voter}.get
        )
        self.raft = SimpleNamespace(
            term=term,
            commit=4,
            applied=4,
            leader_state=leader_state,
            lease_until=lease_until,
            configuration_index=2,
            prior_configurations=((0, None),),
            support=SupportTable(),
        )
        pending = SimpleNamespace(proposed={})
        range_state = SimpleNamespace(writes_enabled=True, low_water_mark=100)
        self.replica = SimpleNamespace(
            group_id=7,
            replica_id=self.node,
            raft=self.raft,
            node_of=int,
            machine=SimpleNamespace(leader_state=range_state),
            pending=lambda: pending,
        )
        self.disk = disk_with(1, 1, 1, 2)
        self.disk.logs[7].hard_state = (2, 3, 4)
        replicas = SimpleNamespace(contains=lambda replica: True, by_group={7: self.replica})
        self.store = self.port = SimpleNamespace(
            replicas=replicas,
            send_raft=lambda *sent: self.sent.append(sent),
            reply=lambda *sent: self.sent.append(sent),
        )

    def send(self, target, message):
        self.store.send_raft([(self.replica, [encode_row(7, self.node, target, message)])])

    def __str__(self):
        return self.name


def test_election_during_a_valid_lease_is_detected():
    checker, old, new = DurabilityLeaseChecker(None), FakeNode("n1", 2, 11.0), FakeNode("n2", 3, 0.0)
    checker.after_step(old, [old.replica])
    with pytest.raises(Violation, match="n2 leads group 7 in term 3 while n1 holds a lease from term 2"):
        checker.after_step(new, [new.replica])
    old.clock = 11.0
    checker.after_step(old, [old.replica])  # The old leader does not know yet that it is deposed.
    checker.after_step(new, [new.replica])


@pytest.mark.parametrize(
    "make", [lambda commit: Append(2, EntryId(3, 2), [], commit), lambda commit: Heartbeat(2, commit, 0)]
)
def test_announcing_an_unapplied_commit_index_is_detected(make):
    checker, node = DurabilityLeaseChecker(None), FakeNode("n1", 2, 0.0)
    checker.attach(node, node.store)
    node.send(2, make(4))
    assert len(node.sent) == 1
    with pytest.raises(Violation, match="n1 announced a commit index of group 7 that it has not applied"):
        node.send(2, make(5))


def attach_checker(*nodes, leader=1):
    """Return a checker that is attached to all these nodes, and that takes node `leader` for the current leader."""
    checker = DurabilityLeaseChecker(
        SimpleNamespace(nodes=nodes, safety=SimpleNamespace(leader_node=lambda replica: leader))
    )
    for node in nodes:
        checker.attach(node, node.store)
    return checker


def test_acknowledgement_in_a_term_that_is_not_durable_is_detected():
    node = FakeNode("n1", 3)
    attach_checker(node)
    node.send(2, AppendReply(2, 4, 0))
    with pytest.raises(Violation, match="n1 acknowledged an Append of group 7 in term 3, but its durable term is 2"):
        node.send(2, AppendReply(3, 4, 0))


def test_vote_while_supporting_the_leader_is_detected():
    leader, voter = FakeNode("n1", 1), FakeNode("n2", 2)
    attach_checker(leader, voter)
    vote = VoteReply(2, True)
    leader.raft.support.record_grant(2, 4, 11.0)  # an earlier support epoch than that of the acknowledgement
    voter.send(3, vote)
    leader.raft.support.record_grant(2, 5, 11.0)
    with pytest.raises(Violation, match=r"replica 3 .* but the leader n1 relies on its support for another 1\.000 s"):
        voter.send(3, vote)
    leader.clock = 11.0
    voter.send(3, vote)


@pytest.mark.parametrize(("term_start_index", "change_index", "prior_index"), [(3, 6, 5), (5, 6, 2)])
def test_premature_membership_change_is_detected(term_start_index, change_index, prior_index):
    """A change must wait until the previous change and the leader's first entry are committed."""
    checker, node = attach_checker(), FakeNode("n1", 2)
    node.raft.configuration_index = 5
    checker.after_step(node, [node.replica])
    node.raft.leader_state.term_start_index = term_start_index
    node.raft.configuration_index = change_index
    node.raft.prior_configurations = ((prior_index, None),)
    with pytest.raises(
        Violation, match="n1 changed the membership of group 7 at index 6, but has committed only up to 4"
    ):
        checker.after_step(node, [node.replica])


def test_deposed_leader_may_not_read_above_the_new_low_water_mark():
    new, old = FakeNode("n1", 3), FakeNode("n2", 2)
    attach_checker(new, old)
    request = SimpleNamespace(group_id=7)
    old.store.reply(request, ReadResponse(100, ()))
    new.store.reply(request, ReadResponse(101, ()))
    old.store.replicas.by_group[0], new.store.replicas.by_group[0] = old.replica, new.replica
    old.store.reply(SimpleNamespace(group_id=0), ReadResponse(101, ()))  # proxied from another node
    with pytest.raises(
        Violation, match="n2 served a read of group 7 at 101, but the new leader n1 accepts writes above 100"
    ):
        old.store.reply(request, ReadResponse(101, ()))


def test_redirect_of_a_proposed_request_is_detected():
    node = FakeNode("n1", 2)
    attach_checker(node)
    node.replica.pending().proposed[5] = proposed = SimpleNamespace(group_id=7, message=ReadResponse(1, ()))
    node.store.reply(SimpleNamespace(group_id=7), NotLeader(7, 2, "n2"))
    with pytest.raises(Violation, match="n1 redirected a ReadResponse for group 7 after proposing it"):
        node.store.reply(proposed, NotLeader(7, 2, "n2"))


@pytest.mark.parametrize(("acknowledged", "merge_id"), [(4, 1), (4, 0), (3, 1)])
def test_deleted_log_counts_only_if_it_had_the_entry_and_its_range_is_merging(acknowledged, merge_id):
    leader, follower = FakeNode("n1", 2), FakeNode("n2", 2)
    checker, raft = attach_checker(leader, follower), leader.raft
    raft.configuration = Configuration(1, 3, (Member(1, 1), Member(2, 2)))
    raft.configuration_at, raft.log = lambda _: raft.configuration, SimpleNamespace(term=lambda _: 2)
    raft.commit, leader.replica.machine.frozen_merge_id = 3, merge_id
    checker.after_step(leader, [leader.replica])
    follower.send(1, AppendReply(2, acknowledged, 0))
    follower.disk.logs.clear()
    raft.commit, follower.dead = 4, False
    with nullcontext() if acknowledged == 4 and merge_id else pytest.raises(Violation, match="not durable"):
        checker.after_step(leader, [leader.replica])
