"""The checker of what nodes say and of their leases, fed with what must never happen."""

from types import SimpleNamespace

import pytest

from argosy.testing.linear import Violation
from argosy.testing.promises import Promises
from node.messages import NotLeader
from node.raft.leases import Support
from node.raft.messages import Append, AppendReply, Heartbeat, Member, Position, VoteReply
from node.raft.progress import Standing
from tests.simulator.test_safety import disk_with
from txn.replies import Values


class Station:
    """A node that runs, with one replica of group 7: it leads, and voter 2 on node 2 has acknowledged in stretch 5."""

    def __init__(self, name, term, lease_until=0.0):
        self.name, self.node, self.clock, self.up, self.sent = name, int(name[1:]), 10.0, True, []
        voter = Standing(Member(2, 2), 5)
        voter.stretch = 5
        lead = SimpleNamespace(first=3, own=None, given_up=False, standing={2: voter}.get)
        self.raft = SimpleNamespace(
            term=term, commit=4, applied=4, leadership=lead, lease_until=lease_until, since=2, earlier=((0, None),),
            support=Support(),
        )  # fmt: skip
        desk = SimpleNamespace(waiting={})
        memory = SimpleNamespace(open=True, low=100)
        self.group = SimpleNamespace(
            number=7, replica=self.node, raft=self.raft, node_of=int, machine=SimpleNamespace(memory=memory),
            desk=lambda: desk,
        )  # fmt: skip
        self.disk = disk_with(1, 1, 1, 2)
        self.disk.logs[7].hard = (2, 3, 4)
        replicas = SimpleNamespace(holds=lambda group: True, groups={7: self.group})
        self.host = self.port = SimpleNamespace(
            replicas=replicas,
            send_raft=lambda *sent: self.sent.append(sent),
            reply=lambda *sent: self.sent.append(sent),
        )

    def __str__(self):
        return self.name


def test_nobody_is_elected_while_a_lease_runs():
    promises, old, new = Promises(None), Station("n1", 2, 11.0), Station("n2", 3, 0.0)
    promises.stepped(old, [old.group])
    with pytest.raises(Violation, match="n2 leads group 7 in term 3 while n1 has a lease of term 2"):
        promises.stepped(new, [new.group])
    old.clock = 11.0
    promises.stepped(old, [old.group])  # deposed, and does not know
    promises.stepped(new, [new.group])


@pytest.mark.parametrize(
    "make", [lambda commit: Append(2, Position(3, 2), [], commit), lambda commit: Heartbeat(2, commit, 0)]
)
def test_a_leader_names_what_it_has_applied(make):
    promises, station = Promises(None), Station("n1", 2, 0.0)
    promises.watch(station, station.host)
    station.host.send_raft(station.group, 2, make(4))
    assert len(station.sent) == 1
    with pytest.raises(Violation, match="n1 names a commit of group 7 that it has not applied"):
        station.host.send_raft(station.group, 2, make(5))


def heard(*stations, leader=1):
    """All of them are listened to, and node 1 leads."""
    promises = Promises(SimpleNamespace(nodes=stations, safety=SimpleNamespace(leads=lambda group: leader)))
    for station in stations:
        promises.watch(station, station.host)
    return promises


def test_an_acknowledgement_is_of_a_durable_term():
    station = Station("n1", 3)
    heard(station)
    station.host.send_raft(station.group, 2, AppendReply(2, 4, 0))
    with pytest.raises(Violation, match="n1 acknowledges group 7 in term 3, its disk is in term 2"):
        station.host.send_raft(station.group, 2, AppendReply(3, 4, 0))


def test_whom_a_leader_counts_votes_for_nobody_else():
    leader, voter = Station("n1", 1), Station("n2", 2)
    heard(leader, voter)
    vote = VoteReply(2, True)
    leader.raft.support.grant(2, 4, 11.0)  # of an earlier stretch than the acknowledgement
    voter.host.send_raft(voter.group, 3, vote)
    leader.raft.support.grant(2, 5, 11.0)
    with pytest.raises(Violation, match=r"replica 3 .* and n1, which leads it, counts on n2 for 1\.000 s more"):
        voter.host.send_raft(voter.group, 3, vote)
    leader.clock = 11.0
    voter.host.send_raft(voter.group, 3, vote)


@pytest.mark.parametrize(("first", "since", "earlier"), [(3, 6, 5), (5, 6, 2)])
def test_members_change_one_step_at_a_time_and_after_an_own_entry(first, since, earlier):
    promises, station = heard(), Station("n1", 2)
    station.raft.since = 5
    promises.stepped(station, [station.group])
    station.raft.leadership.first, station.raft.since, station.raft.earlier = first, since, ((earlier, None),)
    with pytest.raises(Violation, match="n1 changes the members of group 7 at 6, but has committed only 4"):
        promises.stepped(station, [station.group])


def test_who_is_deposed_answers_only_of_times_before_its_successor():
    new, old = Station("n1", 3), Station("n2", 2)
    heard(new, old)
    request = SimpleNamespace(group=7)
    old.host.reply(request, Values(100, ()))
    new.host.reply(request, Values(101, ()))
    old.host.replicas.groups[0], new.host.replicas.groups[0] = old.group, new.group
    old.host.reply(SimpleNamespace(group=0), Values(101, ()))  # passed on from another node
    with pytest.raises(
        Violation, match="n2 answers for group 7 at 101, though n1 leads it and lets in writes above 100"
    ):
        old.host.reply(request, Values(101, ()))


def test_whom_a_leader_has_proposed_it_does_not_send_away():
    station = Station("n1", 2)
    heard(station)
    station.group.desk().waiting[5] = proposed = SimpleNamespace(group=7, message=Values(1, ()))
    station.host.reply(SimpleNamespace(group=7), NotLeader(7, 2, "n2"))
    with pytest.raises(Violation, match="n1 sends a Values away from group 7, although it has proposed it"):
        station.host.reply(proposed, NotLeader(7, 2, "n2"))
