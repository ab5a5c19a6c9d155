"""The checker of a replica's grounds: each rule once where it holds, and once where it does not."""

from types import SimpleNamespace

import pytest

from argosy.testing.grounds import Grounds, check_held
from argosy.testing.linear import Violation
from node.codec import encode
from node.machine import Request
from node.messages import Done, NotLeader
from node.passing import PassOn
from node.ports import RAFT, SUPPORT, Frame, Recovered
from node.raft.messages import Position, SnapshotOffer, VoteRequest
from node.replicas import FIRST
from node.support import Grant
from node.wire import pack_row
from ranges.keys import SUBSTEP_LAST, head
from ranges.merging import Absorb, Absorbed, Forgo
from tests.simulator.formed import RANGE, Formed
from txn.commands import Prewrite, Write
from txn.puts import Put
from txn.queries import Fate, Read
from txn.replies import Conflict, FateIs, Pushed, Values

ID, KEY = b"a" * 16, b"\x10k"


class Watched:
    """The leader, or a follower, of a range that sleeps."""

    def __init__(self, leads=True):
        formed = Formed()
        formed.world.run(2.0)
        self.grounds, self.cluster = Grounds(formed.cluster), formed.cluster
        self.node = next(each for each in formed.cluster.nodes if (each is formed.leader()) == leads)
        self.group = self.node.host.replicas.groups[RANGE]
        self.raft, self.machine = self.group.raft, self.group.machine
        self.grounds.watch(self.node, self.node.host)

    def answers(self, asked, answer, after=0.0):
        self.node.host.reply(Request(1, 1, RANGE, 1, b"", asked, self.node.host.now - after), answer)

    def look(self):
        self.grounds.stepped(self.node, [self.group])


def test_a_read_takes_a_lease_or_the_time_of_a_round():
    it, said = Watched(), (Read((KEY,), 5), Values(5, (None,)))
    it.answers(*said)
    it.raft.leadership.given_up = True
    it.answers(*said, after=0.001)
    with pytest.raises(Violation, match="without a lease"):
        it.answers(*said)


def test_a_merged_range_lets_in_nothing_below_what_was_read():
    it = Watched()
    said = Absorb(1, it.machine.descriptor, 0, 0, 0, 1), Absorbed(it.machine.descriptor)
    it.answers(*said)
    it.answers(Read((KEY,), 0), Values(it.machine.memory.low + 1, (None,)))
    with pytest.raises(Violation, match="its right side was read"):
        it.answers(*said)


def test_a_merge_that_is_forgone_is_over():
    it = Watched()
    it.machine.thaw(1)
    it.answers(Forgo(1), Done())
    with pytest.raises(Violation, match="would still carry it out"):
        it.answers(Forgo(2), Done())


def test_a_version_is_a_fate():
    it, said = Watched(), (Fate(KEY, ID, 5, 0.0), FateIs(None, None))
    it.answers(*said)
    it.machine.rows.put_version(head(KEY), 5, ID, b"v")
    with pytest.raises(Violation, match="knows no fate"):
        it.answers(*said)


def test_a_bar_comes_before_all_else():
    it, said = Watched(), (Write(ID, 5, 5, 5, (), (), ((KEY, b"v"),)), Conflict(KEY))
    it.answers(*said)
    it.machine.rows.put_bar(KEY, ID, 5)
    with pytest.raises(Violation, match="which is barred"):
        it.answers(*said)


@pytest.mark.parametrize(
    "asked",
    [
        Write(ID, 5, 5, 5, (), (), ((KEY, b"v"),)),
        Prewrite(ID, 5, 5, 5, ((KEY, b"v", False),), KEY, (KEY,), True),
        Put(ID, 5, KEY, b"v"),
    ],
)
def test_nobody_is_pushed_while_a_sub_step_is_left(asked):
    it = Watched()
    last = it.machine.memory.floor(KEY) | SUBSTEP_LAST
    it.machine.memory.raise_key(KEY, last)
    it.answers(asked, Pushed())
    it.machine.rows.put_version(head(KEY), last + 1, ID, b"v")
    with pytest.raises(Violation, match="there is room above"):
        it.answers(asked, Pushed())


def test_a_pending_write_may_take_the_last_sub_step_of_any_key():
    it = Watched()
    it.machine.memory.register(KEY + b"2", it.machine.memory.low | SUBSTEP_LAST)
    it.answers(Write(ID, 5, 5, 5, (), (), ((KEY, b"v"), (KEY + b"2", b"v"))), Pushed())


def test_who_does_not_lead_has_no_grounds_to_push():
    with pytest.raises(Violation, match="pushes the attempt"):
        Watched(leads=False).answers(Put(ID, 5, KEY, b"v"), Pushed())


def test_who_sleeps_has_nothing_left():
    it = Watched(leads=False)
    it.look()
    it.raft.commit -= 1
    with pytest.raises(Violation, match="sleeps in group"):
        it.look()


def test_who_is_bound_takes_a_term_only_from_whom_its_leader_has_sent():
    it = Watched(leads=False)
    it.raft.term += 1
    forced, other = (pack_row(RANGE, 9, 1, VoteRequest(it.raft.term, FIRST, forced=each)) for each in (True, False))
    it.node.turns.taken = [Frame(1, RAFT, (forced, other))]
    it.look()
    it.node.turns.taken = [Frame(1, RAFT, (other,))]
    with pytest.raises(Violation, match="from a candidate"):
        it.look()


def test_a_snapshot_is_of_its_own_span_and_of_nobody_elses():
    it = Watched(leads=False)
    it.group.restoring, it.raft.restoring = True, SnapshotOffer(1, Position(99, 1), it.raft.configuration)
    with pytest.raises(Violation, match="another span"):
        it.look()
    it.cluster.safety.dumps.add((RANGE, 99, *it.machine.span()))
    it.look()
    it.node.host.replicas.groups[9] = SimpleNamespace(number=9, machine=it.machine)
    with pytest.raises(Violation, match="over its replica of group 9"):
        it.look()


def test_a_log_without_a_replica_is_of_no_right_side():
    it = Watched()
    it.node.host.replicas._unmarked[9] = log = Recovered()
    it.look()
    log.base = FIRST
    with pytest.raises(Violation, match="does not know of its split"):
        it.look()


def test_nobody_is_supported_who_has_not_heard_for_long():
    node, grant = Watched().node, Frame(1, SUPPORT, (encode(Grant(1, 0.0, 1)),))
    check_held(node, grant, 1.0)
    with pytest.raises(Violation, match="has not heard it"):
        check_held(node, grant, 1.2)


def test_what_was_passed_on_is_refused_only_by_whom_it_went_to():
    it, refusal = Watched(), NotLeader(RANGE, 0)
    linked = min(it.node.host.outbox.link_of)
    it.answers(PassOn(linked, RANGE, 1, b""), refusal, after=0.5)
    it.answers(PassOn(9, RANGE, 1, b""), refusal)
    with pytest.raises(Violation, match="refuses a copy that it has passed on to node 9"):
        it.answers(PassOn(9, RANGE, 1, b""), refusal, after=0.5)
