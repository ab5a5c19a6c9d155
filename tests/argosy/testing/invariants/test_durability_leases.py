"""The checker of what nodes say and of their leases, fed with what must never happen."""

from types import SimpleNamespace

import pytest

from argosy.node.protocol.messages import NotLeader
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.messages import Append, AppendReply, EntryId, Heartbeat, Member, VoteReply
from argosy.node.raft.progress import Progress
from argosy.testing.checkers.history import Violation
from argosy.testing.invariants.durability_leases import DurabilityLeaseChecker
from argosy.txn.protocol.replies import ReadResponse
from tests.argosy.testing.sim.test_raft_safety import disk_with


class Station:
    """A node that runs, with one replica of group 7: it leads, and voter 2 on node 2 has acknowledged in stretch 5."""

    def __init__(self, name, term, lease_until=0.0):
        self.name, self.node, self.clock, self.up, self.sent = name, int(name[1:]), 10.0, True, []
        voter = Progress(Member(2, 2), 5)
        voter.support_epoch = 5
        lead = SimpleNamespace(term_start_index=3, own_progress=None, lease_revoked=False, progress_of={2: voter}.get)
        self.raft = SimpleNamespace(
            term=term, commit=4, applied=4, leader_state=lead, lease_until=lease_until, configuration_index=2, prior_configurations=((0, None),),
            support=SupportTable(),
        )  # fmt: skip
        desk = SimpleNamespace(proposed={})
        memory = SimpleNamespace(open=True, low=100)
        self.group = SimpleNamespace(
            group_id=7, replica_id=self.node, raft=self.raft, node_of=int, machine=SimpleNamespace(leader_state=memory),
            pending=lambda: desk,
        )  # fmt: skip
        self.disk = disk_with(1, 1, 1, 2)
        self.disk.logs[7].hard_state = (2, 3, 4)
        replicas = SimpleNamespace(contains=lambda group: True, by_group={7: self.group})
        self.store = self.port = SimpleNamespace(
            replicas=replicas,
            send_raft=lambda *sent: self.sent.append(sent),
            reply=lambda *sent: self.sent.append(sent),
        )

    def __str__(self):
        return self.name


def test_nobody_is_elected_while_a_lease_runs():
    promises, old, new = DurabilityLeaseChecker(None), Station("n1", 2, 11.0), Station("n2", 3, 0.0)
    promises.after_step(old, [old.group])
    with pytest.raises(Violation, match="n2 leads group 7 in term 3 while n1 has a lease of term 2"):
        promises.after_step(new, [new.group])
    old.clock = 11.0
    promises.after_step(old, [old.group])  # deposed, and does not know
    promises.after_step(new, [new.group])


@pytest.mark.parametrize(
    "make", [lambda commit: Append(2, EntryId(3, 2), [], commit), lambda commit: Heartbeat(2, commit, 0)]
)
def test_a_leader_names_what_it_has_applied(make):
    promises, station = DurabilityLeaseChecker(None), Station("n1", 2, 0.0)
    promises.attach(station, station.store)
    station.store.send_raft(station.group, 2, make(4))
    assert len(station.sent) == 1
    with pytest.raises(Violation, match="n1 names a commit of group 7 that it has not applied"):
        station.store.send_raft(station.group, 2, make(5))


def heard(*stations, leader=1):
    """All of them are listened to, and node 1 leads."""
    promises = DurabilityLeaseChecker(
        SimpleNamespace(nodes=stations, safety=SimpleNamespace(leader_node=lambda group: leader))
    )
    for station in stations:
        promises.attach(station, station.store)
    return promises


def test_an_acknowledgement_is_of_a_durable_term():
    station = Station("n1", 3)
    heard(station)
    station.store.send_raft(station.group, 2, AppendReply(2, 4, 0))
    with pytest.raises(Violation, match="n1 acknowledges group 7 in term 3, its disk is in term 2"):
        station.store.send_raft(station.group, 2, AppendReply(3, 4, 0))


def test_whom_a_leader_counts_votes_for_nobody_else():
    leader, voter = Station("n1", 1), Station("n2", 2)
    heard(leader, voter)
    vote = VoteReply(2, True)
    leader.raft.support.record_grant(2, 4, 11.0)  # of an earlier stretch than the acknowledgement
    voter.store.send_raft(voter.group, 3, vote)
    leader.raft.support.record_grant(2, 5, 11.0)
    with pytest.raises(Violation, match=r"replica 3 .* and n1, which leads it, counts on n2 for 1\.000 s more"):
        voter.store.send_raft(voter.group, 3, vote)
    leader.clock = 11.0
    voter.store.send_raft(voter.group, 3, vote)


@pytest.mark.parametrize(("first", "since", "earlier"), [(3, 6, 5), (5, 6, 2)])
def test_members_change_one_step_at_a_time_and_after_an_own_entry(first, since, earlier):
    promises, station = heard(), Station("n1", 2)
    station.raft.configuration_index = 5
    promises.after_step(station, [station.group])
    station.raft.leader_state.term_start_index, station.raft.configuration_index, station.raft.prior_configurations = (
        first,
        since,
        ((earlier, None),),
    )
    with pytest.raises(Violation, match="n1 changes the members of group 7 at 6, but has committed only 4"):
        promises.after_step(station, [station.group])


def test_who_is_deposed_answers_only_of_times_before_its_successor():
    new, old = Station("n1", 3), Station("n2", 2)
    heard(new, old)
    request = SimpleNamespace(group_id=7)
    old.store.reply(request, ReadResponse(100, ()))
    new.store.reply(request, ReadResponse(101, ()))
    old.store.replicas.by_group[0], new.store.replicas.by_group[0] = old.group, new.group
    old.store.reply(SimpleNamespace(group_id=0), ReadResponse(101, ()))  # passed on from another node
    with pytest.raises(
        Violation, match="n2 answers for group 7 at 101, though n1 leads it and lets in writes above 100"
    ):
        old.store.reply(request, ReadResponse(101, ()))


def test_whom_a_leader_has_proposed_it_does_not_send_away():
    station = Station("n1", 2)
    heard(station)
    station.group.pending().proposed[5] = proposed = SimpleNamespace(group_id=7, message=ReadResponse(1, ()))
    station.store.reply(SimpleNamespace(group_id=7), NotLeader(7, 2, "n2"))
    with pytest.raises(Violation, match="n1 sends a Values away from group 7, although it has proposed it"):
        station.store.reply(proposed, NotLeader(7, 2, "n2"))
