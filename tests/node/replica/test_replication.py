"""The checks and the stored fields of replication (rule Z11), on one store whose peers and disk the test plays.

Ids, terms and indexes all differ, so that no field can stand in for another. `tests/mutants/replication.txt` has a bug
for each check and each field.
"""

from math import inf

import pytest

from argosy.node.base.config import FOLLOWER_LOAD_MAX, NodeSettings
from argosy.node.protocol.events import (
    Connected,
    Frame,
    FrameKind,
    GroupRecord,
    Hello,
    LogSynced,
    PeerRole,
    RecoveredLog,
)
from argosy.node.protocol.messages import Done
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.protocol.state_machine import Request, Wait
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import (
    COMPLETE,
    STEADY,
    TIMED,
    Append,
    AppendReject,
    AppendReply,
    Campaign,
    Configuration,
    Entry,
    EntryId,
    EntryKind,
    Heartbeat,
    HeartbeatReply,
    Member,
    Resign,
    SteppedDown,
    VoteReply,
)
from argosy.node.raft.rows import decode_row, encode_row
from argosy.node.replica.advance import advance
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.node.replica.replica import LEADER_KNOWN_TOKEN
from tests.node.raftstore.store_support import CONN_ID, GROUP, EchoMachine, Node, sent_replies
from tests.node.support.replica_harness import FakeMessage, record_run

FIRST, OWN, THIRD = 21, 22, 23  # The replicas on the nodes 1, 2 and 3.
VOTERS = Configuration(1, 24, (Member(FIRST, 1), Member(OWN, 2), Member(THIRD, 3)))
CONNECTIONS = {FIRST: CONN_ID, THIRD: CONN_ID + 1}
OLD_TERM, TERM, EPOCH = 13, 17, 31
OLD = Entry(OLD_TERM, EntryKind.COMMAND, b"old")
NEW = Entry(TERM, EntryKind.COMMAND, b"new")
LAST = EntryId(4, OLD_TERM)  # The log has three entries at first, and the first of them is committed.


class ScriptedNode(Node):
    """The store of replica `OWN`. It keeps its log records and what it sends, until a test takes them."""

    def __init__(self, term, vote):
        self.now, self.sequence = 0.0, 0
        self.records, self.sent, self.replies = [], [], []
        state = 1, encode_replica_state(OWN, VOTERS, b"echo", INITIAL_ENTRY_ID)
        third = Connected(CONNECTIONS[THIRD], Hello(PeerRole.NODE, b"c" * 16, 3, 1, "n3:1", ()))
        log = RecoveredLog((term, vote, 2), INITIAL_ENTRY_ID, [OLD] * 3)
        super().__init__(settings=NodeSettings(), replica_state=state, frames=[third], **{f"g{GROUP}": log})
        self.replica = self.store.replicas.by_group[GROUP]
        self.raft = self.replica.raft

    def step(self, *events):
        effects = self.store.step(self.now, events)
        assert not effects.stop_reason
        if effects.record is not None:
            self.sequence = effects.record.sequence
            self.records += effects.record.groups
        for conn_id, kind, rows in effects.sends:
            for row in rows if kind == FrameKind.RAFT else ():
                group_id, source, target = row[1:4]
                assert group_id != GROUP or (source, conn_id) == (OWN, CONNECTIONS[target])
                self.sent.append((target, decode_row(row)))
        self.replies += sent_replies(effects)
        return effects

    def receive(self, source, *messages):
        self.step(*[frame(source, each) for each in messages])

    def prepare(self, source, message):
        """Deliver a message, sync its writes, and forget the output."""
        self.store.schedule(self.replica)
        self.receive(source, message)
        self.sync()
        self.take()

    def sync(self):
        self.step(LogSynced(self.sequence))

    def take(self):
        """Return the records and the messages since the last call."""
        taken, self.records, self.sent = (self.records, self.sent), [], []
        return taken

    def submit(self, kind):
        """Hand the replica a request, which the next step goes on with."""
        self.store.schedule(self.replica)
        self.replica.handle_request(Request(CONN_ID, 1, GROUP, 1, b"new", FakeMessage(kind), self.now))


def frame(source, message, target=OWN, group_id=GROUP):
    return Frame(CONNECTIONS[source], FrameKind.RAFT, (encode_row(group_id, source, target, message),))


@pytest.fixture(autouse=True)
def three_voters(monkeypatch):
    monkeypatch.setattr(EchoMachine, "configuration", VOTERS)


@pytest.fixture
def follower():
    """Return a steady follower of `FIRST` in `TERM`, which has voted for the other candidate."""
    node = ScriptedNode(TERM, THIRD)
    node.raft.support.supporting[1] = EPOCH
    node.prepare(FIRST, Heartbeat(TERM, 2, 0, STEADY))
    assert node.raft.steady
    return node


@pytest.fixture
def early_leader():
    """Return the steady leader of `TERM`. `FIRST` holds its log up to index 5, and `THIRD` has not answered yet."""
    node = ScriptedNode(TERM - 1, 0)
    node.raft.grace_until = 0.0
    node.raft.support.record_grant(1, EPOCH, 50.0)
    node.store.schedule(node.replica)
    node.raft.step(Campaign())
    for message in VoteReply(TERM, True, pre_vote=True), VoteReply(TERM, True), AppendReply(TERM, 5, EPOCH):
        node.prepare(FIRST, message)
    node.now = node.raft.deadline
    node.step()
    node.take()
    assert node.raft.steady and node.raft.applied == 5
    return node


@pytest.fixture
def leader(early_leader):
    """Return that leader once both followers hold its log."""
    early_leader.prepare(THIRD, AppendReply(TERM, 5, EPOCH))
    return early_leader


# -- A follower ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("commit", "stored_commit"), [(2, 2), (5, 5), (9, 6)])
def test_follower_stores_an_append_and_acknowledges_it_after_the_sync(follower, commit, stored_commit):
    follower.receive(FIRST, Append(TERM, LAST, (NEW, NEW), commit))
    assert follower.take() == ([GroupRecord(GROUP, (TERM, THIRD, stored_commit), 5, [NEW, NEW])], [])
    assert follower.raft.applied == min(stored_commit, 4), "only durable entries are applied"
    follower.sync()
    assert follower.take() == ([], [(FIRST, AppendReply(TERM, 6, EPOCH))])
    assert follower.raft.applied == stored_commit and follower.raft.log.stable == 6


def test_follower_stores_a_deferred_commit_index_only_when_it_adopts_it(follower):
    follower.receive(FIRST, Append(TERM, LAST, (NEW,), 3))
    follower.receive(FIRST, Append(TERM, EntryId(5, TERM), (NEW,), 4))
    follower.now = follower.store.settings.heartbeat_seconds
    follower.receive(FIRST, Append(TERM, EntryId(6, TERM), (NEW,), 4))
    assert [each.hard_state for each in follower.records] == [(TERM, THIRD, commit) for commit in (3, 3, 4)]


def test_follower_acknowledges_old_entries_in_the_present_term(follower):
    follower.receive(FIRST, Append(TERM, LAST, (OLD,), 2))
    follower.sync()
    assert follower.take() == ([GroupRecord(GROUP, (TERM, THIRD, 2), 5, [OLD])], [(FIRST, AppendReply(TERM, 5, EPOCH))])
    assert follower.raft.log.stable == 5


def test_each_acknowledgement_waits_for_its_own_record(follower):
    follower.receive(FIRST, Append(TERM, LAST, (NEW,), 2))
    follower.receive(FIRST, Append(TERM, EntryId(5, TERM), (NEW,), 2))
    follower.step(LogSynced(follower.sequence - 1))
    assert follower.sent == [(FIRST, AppendReply(TERM, 5, EPOCH))] and follower.raft.log.stable == 5


@pytest.mark.parametrize("prev", [EntryId(5, OLD_TERM), EntryId(4, OLD_TERM + 1)], ids=["index", "term"])
def test_append_that_does_not_continue_the_log_is_rejected(follower, prev):
    follower.receive(FIRST, Append(TERM, prev, (NEW,), 2))
    assert follower.take() == ([], [(FIRST, AppendReject(TERM, prev.index, LAST, EPOCH))])


def test_empty_append_is_answered_without_a_write(follower):
    follower.receive(FIRST, Append(TERM, LAST, (), 2))
    assert follower.take() == ([], [(FIRST, AppendReply(TERM, 4, EPOCH))])


def test_append_of_an_earlier_term_is_not_stored(follower):
    follower.receive(THIRD, Append(OLD_TERM, LAST, (OLD,), 5))
    assert not follower.records and (follower.raft.log.last_index, follower.raft.commit) == (4, 2)


def test_append_of_a_later_term_starts_that_term(follower):
    follower.receive(THIRD, Append(TERM + 1, LAST, (OLD,), 2))
    assert follower.records == [GroupRecord(GROUP, (TERM + 1, 0, 2), 5, [OLD])]
    assert follower.raft.leader == THIRD and not follower.raft.steady


def test_append_for_another_replica_of_the_group_is_not_stored(follower):
    follower.step(frame(FIRST, Append(TERM, LAST, (NEW,), 2), target=OWN + 10))
    assert follower.take() == ([], []) and follower.raft.log.last_index == 4


def test_append_for_an_unknown_group_creates_a_replica(follower):
    follower.step(frame(FIRST, Append(TERM, LAST, (NEW,), 2), group_id=GROUP + 1))
    assert GROUP + 1 in follower.store.replicas.by_group


def test_append_restarts_the_timer_of_a_follower_that_is_not_steady(follower):
    follower.receive(FIRST, Heartbeat(TERM, 2, 0, TIMED))
    deadline = follower.raft.deadline
    follower.now += 0.01
    follower.receive(FIRST, Append(TERM, LAST, (NEW,), 2))
    assert follower.raft.deadline > deadline


def test_appends_of_one_step_share_a_write(follower):
    follower.receive(FIRST, Append(TERM, EntryId(3, OLD_TERM), (NEW,), 2), Append(TERM, EntryId(4, TERM), (NEW,), 2))
    assert follower.take() == ([GroupRecord(GROUP, (TERM, THIRD, 2), 4, [NEW, NEW])], [])
    follower.sync()
    assert [message.matched for _, message in follower.sent] == [4, 5]


def test_configuration_in_an_append_takes_effect_at_once(follower):
    changed = Configuration(2, 25, VOTERS.voters, learners=(Member(24, 4),))
    follower.receive(
        FIRST, Append(TERM, LAST, (Entry(TERM, EntryKind.CONFIGURATION, encode_configuration(changed)),), 2)
    )
    assert follower.raft.configuration == changed and not follower.raft.steady
    assert follower.replica.indexed_configuration == changed


def test_removed_replica_acknowledges_nothing(follower):
    follower.receive(FIRST, Append(TERM, LAST, (NEW,), 2))
    follower.store.replicas.remove(GROUP, OWN)
    follower.sync()
    assert not follower.sent


def test_replica_that_a_merge_removes_in_the_same_step_applies_nothing(follower, monkeypatch):
    other = ScriptedNode(TERM, THIRD)
    other.raft.support.supporting[1] = EPOCH
    other.prepare(FIRST, Heartbeat(TERM, 2, 0, STEADY))
    apply = EchoMachine.apply
    follower.raft.commit = other.raft.commit = 3

    def merge(*arguments):
        other.store.replicas.remove(GROUP, OWN)
        return apply(*arguments)

    monkeypatch.setattr(EchoMachine, "apply", merge)
    advance(follower.store, [follower.replica, other.replica])
    assert (follower.raft.applying, other.raft.applying) == (3, 2)


def test_append_is_dropped_while_the_memtable_is_overfull(follower, monkeypatch):
    monkeypatch.setattr(follower.state, "load", lambda: FOLLOWER_LOAD_MAX)
    follower.receive(FIRST, Append(TERM, LAST, (NEW,), 2))
    assert follower.take() == ([], [])


def test_append_is_dropped_while_the_disk_has_no_room(follower, monkeypatch):
    monkeypatch.setattr(follower.store.dispatcher.disk, "active", True)
    monkeypatch.setattr(type(follower.store.dispatcher.disk), "admit_entries", lambda *_: None)
    follower.receive(FIRST, Append(TERM, LAST, (NEW,), 2))
    assert follower.take() == ([], [])


def test_entry_of_an_unknown_kind_is_not_stored(follower):
    follower.receive(FIRST, Append(TERM, LAST, (Entry(TERM, 99, b""),), 2))
    assert follower.take() == ([], [])


def test_steady_follower_sends_the_messages_that_it_has_queued(follower):
    follower.receive(FIRST, Heartbeat(TERM, 2, 0, STEADY))
    assert follower.sent == [(FIRST, HeartbeatReply(TERM, 0, EPOCH, STEADY))]


def test_follower_whose_leader_has_stepped_down_gets_its_timer_back(follower):
    follower.now = 5.0
    follower.step()
    follower.raft.support.record_grant(3, EPOCH, 50.0)
    quiesced = follower.store.liveness.support.quiesced.groups
    assert GROUP in quiesced
    follower.receive(FIRST, SteppedDown(TERM))
    assert follower.replica.scheduled_at == follower.raft.deadline < inf and GROUP not in quiesced


def test_quiesced_follower_frees_its_queues(follower):
    follower.prepare(FIRST, Heartbeat(TERM, 4, 0, COMPLETE))
    follower.replica.pending()
    follower.store.schedule(follower.replica)
    follower.step()
    assert follower.raft.quiesced and follower.replica.queues is None


def test_steady_follower_indexes_a_new_configuration(follower):
    follower.raft.configuration = Configuration(2, 25, VOTERS.voters, learners=(Member(24, 4),))
    follower.store.schedule(follower.replica)
    follower.step()
    assert follower.replica.indexed_configuration is follower.raft.configuration


def test_steady_follower_redirects_a_query_that_has_waited_for_a_leader(follower):
    follower.replica.park(Request(CONN_ID, 1, GROUP, 1, b"", FakeMessage("query"), 0.0), Wait(LEADER_KNOWN_TOKEN))
    follower.store.schedule(follower.replica)
    follower.step()
    assert not follower.replica.parked_count and len(follower.replies) == 1


# -- A leader ------------------------------------------------------------------------------------------------------


def propose(leader, count=1):
    for _ in range(count):
        leader.submit("command")
    leader.step()
    return leader.take()


def test_leader_stores_and_sends_a_command_and_commits_it_with_a_quorum(leader):
    propose(leader)
    records, sent = propose(leader, 2)
    assert records == [GroupRecord(GROUP, (TERM, OWN, 5), 7, [NEW, NEW])]
    assert sent == [(each, Append(TERM, EntryId(6, TERM), (NEW, NEW), 5)) for each in (FIRST, THIRD)]
    leader.receive(FIRST, AppendReply(TERM, 6, EPOCH))
    assert leader.raft.commit == 5, "the leader's own copy is not durable"
    leader.sync()
    assert leader.raft.commit == 6 and leader.replies == [Done()]
    leader.receive(FIRST, AppendReply(TERM, 7, EPOCH))
    assert leader.raft.applied == 7 and leader.replies == [Done()] * 2


def test_leader_sends_a_lagging_follower_the_term_of_its_previous_entry(early_leader):
    leader = early_leader
    leader.receive(THIRD, AppendReply(TERM, 4, EPOCH + 1))
    assert leader.sent == [(THIRD, Append(TERM, LAST, (Entry(TERM, EntryKind.NOOP, b""),), 5))]
    progress = leader.raft.leader_state.progress_of(THIRD)
    assert (progress.match, progress.support_epoch) == (4, EPOCH + 1)


def test_leader_probes_a_follower_whose_log_may_differ(early_leader):
    leader = early_leader
    progress = leader.raft.leader_state.progress_of(THIRD)
    progress.paused = False
    _, sent = propose(leader)
    assert [target for target, _ in sent] == [FIRST, THIRD]
    assert progress.paused and not progress.in_flight


@pytest.mark.parametrize(
    ("term", "target", "is_restoring"),
    [(OLD_TERM, OWN, False), (TERM + 1, OWN, False), (TERM, OWN - 10, False), (TERM, OWN, True)],
    ids=["earlier-term", "later-term", "other-replica", "restoring"],
)
def test_acknowledgement_that_is_not_for_this_leader_commits_nothing(leader, term, target, is_restoring):
    propose(leader)
    leader.sync()
    leader.replica.restoring = is_restoring
    leader.step(frame(FIRST, AppendReply(term, 6, EPOCH), target))
    assert leader.raft.commit == 5 and not leader.replies
    assert leader.raft.term == max(term, TERM)


def test_leader_with_a_queued_message_sends_its_entries_behind_it(leader):
    leader.submit("command")
    leader.raft.send(FIRST, Heartbeat(TERM, 5, 0, STEADY))
    leader.step()
    assert [type(message) for _, message in leader.sent] == [Heartbeat, Append, Append]


def test_leader_without_a_lease_confirms_a_read(leader):
    leader.raft.support.supported_by.clear()
    leader.raft.support.version += 1
    leader.submit("query")
    leader.step()
    assert (FIRST, Heartbeat(TERM, 5, 1, TIMED)) in leader.sent and not leader.replies


def test_leader_starts_the_tasks_of_its_state_machine(leader, monkeypatch):
    ran = []
    tasks = [[record_run(ran, 1)]]
    monkeypatch.setattr(EchoMachine, "may_have_tasks", property(lambda _: bool(tasks)))
    monkeypatch.setattr(EchoMachine, "background_tasks", lambda *_: tasks.pop())
    propose(leader)
    assert ran == [1]


def test_removed_leader_stores_and_sends_nothing(leader):
    leader.store.schedule(leader.replica)
    leader.raft.propose(b"new")
    leader.store.replicas.remove(GROUP, OWN)
    leader.step()
    assert leader.take() == ([], [])


def test_leader_that_has_stepped_down_redirects_its_requests(leader):
    leader.submit("command")
    leader.raft.step(Resign())
    leader.step()
    assert not leader.records and not leader.replica.leader_term and len(leader.replies) == 1


@pytest.mark.parametrize("change", ["timed", "quiesced", "removed"])
def test_pass_leaves_out_a_leader_that_is_not_steady_and_busy(leader, change):
    if change == "removed":
        leader.store.replicas.remove(GROUP, OWN)
    leader.raft.steady, leader.raft.quiesced = change != "timed", change == "quiesced"
    leader.store.steady.run_pass()
    assert not leader.store.steady.is_due_for_pass(leader.replica)
