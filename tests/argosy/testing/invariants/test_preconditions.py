"""The checker of a replica's grounds: each rule once where it holds, and once where it does not."""

from types import SimpleNamespace

import pytest

from argosy.node.base.codec import encode
from argosy.node.liveness.support import SupportGrant
from argosy.node.protocol.events import RAFT, SUPPORT, Frame, RecoveredLog
from argosy.node.protocol.messages import Done, NotLeader
from argosy.node.protocol.raft_codec import encode_raft_row
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import EntryId, SnapshotOffer, VoteRequest
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import LOGICAL_MAX
from argosy.ranges.state.merge import AbortMerge, CommitMerge, MergeCommitted
from argosy.testing.checkers.history import Violation
from argosy.testing.invariants.preconditions import PreconditionChecker, check_blocked_frame
from argosy.txn.protocol.replies import ReadConflict, ReadResponse, TimestampPushed, TxnStatusResponse
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import CheckTxnStatus, ReadRequest
from argosy.txn.requests.write import OnePhaseCommit, Prewrite
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

ID, KEY = b"a" * 16, b"\x10k"


class Watched:
    """The leader, or a follower, of a range that sleeps."""

    def __init__(self, leads=True):
        formed = ClusterHarness()
        formed.world.run(2.0)
        self.grounds, self.cluster = PreconditionChecker(formed.cluster), formed.cluster
        self.node = next(each for each in formed.cluster.nodes if (each is formed.leader()) == leads)
        self.group = self.node.store.replicas.by_group[RANGE_ID]
        self.raft, self.machine = self.group.raft, self.group.machine
        self.grounds.attach(self.node, self.node.store)

    def answers(self, asked, answer, after=0.0):
        self.node.store.reply(Request(1, 1, RANGE_ID, 1, b"", asked, self.node.store.now - after), answer)

    def look(self):
        self.grounds.after_step(self.node, [self.group])


def test_a_read_takes_a_lease_or_the_time_of_a_round():
    it, said = Watched(), (ReadRequest((KEY,), 5), ReadResponse(5, (None,)))
    it.answers(*said)
    it.raft.leader_state.lease_revoked = True
    it.answers(*said, after=0.001)
    with pytest.raises(Violation, match="without a lease"):
        it.answers(*said)


def test_a_merged_range_lets_in_nothing_below_what_was_read():
    it = Watched()
    said = CommitMerge(1, it.machine.descriptor, 0, 0, 0, 1), MergeCommitted(it.machine.descriptor)
    it.answers(*said)
    it.answers(ReadRequest((KEY,), 0), ReadResponse(it.machine.leader_state.low_water_mark + 1, (None,)))
    with pytest.raises(Violation, match="its right side was read"):
        it.answers(*said)


def test_a_merge_that_is_forgone_is_over():
    it = Watched()
    it.machine.abort_merge(1)
    it.answers(AbortMerge(1), Done())
    with pytest.raises(Violation, match="would still carry it out"):
        it.answers(AbortMerge(2), Done())


def test_a_version_is_a_fate():
    it, said = Watched(), (CheckTxnStatus(KEY, ID, 5, 0.0), TxnStatusResponse(None, None))
    it.answers(*said)
    it.machine.mvcc.put_version(encode_key(KEY), 5, ID, b"v")
    with pytest.raises(Violation, match="knows no fate"):
        it.answers(*said)


def test_a_bar_comes_before_all_else():
    it, said = Watched(), (OnePhaseCommit(ID, 5, 5, 5, (), (), ((KEY, b"v"),)), ReadConflict(KEY))
    it.answers(*said)
    it.machine.mvcc.put_rollback_record(KEY, ID, 5)
    with pytest.raises(Violation, match="which is barred"):
        it.answers(*said)


@pytest.mark.parametrize(
    "asked",
    [
        OnePhaseCommit(ID, 5, 5, 5, (), (), ((KEY, b"v"),)),
        Prewrite(ID, 5, 5, 5, ((KEY, b"v", False),), KEY, (KEY,), True),
        Put(ID, 5, KEY, b"v"),
    ],
)
def test_nobody_is_pushed_while_a_sub_step_is_left(asked):
    it = Watched()
    last = it.machine.leader_state.max_read_ts(KEY) | LOGICAL_MAX
    it.machine.leader_state.record_read(KEY, last)
    it.answers(asked, TimestampPushed())
    it.machine.mvcc.put_version(encode_key(KEY), last + 1, ID, b"v")
    with pytest.raises(Violation, match="there is room above"):
        it.answers(asked, TimestampPushed())


def test_a_pending_write_may_take_the_last_sub_step_of_any_key():
    it = Watched()
    it.machine.leader_state.register_write(KEY + b"2", it.machine.leader_state.low_water_mark | LOGICAL_MAX)
    it.answers(OnePhaseCommit(ID, 5, 5, 5, (), (), ((KEY, b"v"), (KEY + b"2", b"v"))), TimestampPushed())


def test_who_does_not_lead_has_no_grounds_to_push():
    with pytest.raises(Violation, match="pushes the attempt"):
        Watched(leads=False).answers(Put(ID, 5, KEY, b"v"), TimestampPushed())


def test_who_sleeps_has_nothing_left():
    it = Watched(leads=False)
    it.look()
    it.raft.commit -= 1
    with pytest.raises(Violation, match="sleeps in group"):
        it.look()


def test_who_is_bound_takes_a_term_only_from_whom_its_leader_has_sent():
    it = Watched(leads=False)
    it.raft.term += 1
    forced, other = (
        encode_raft_row(RANGE_ID, 9, 1, VoteRequest(it.raft.term, INITIAL_ENTRY_ID, forced=each))
        for each in (True, False)
    )
    it.node.stepper.last_events = [Frame(1, RAFT, (forced, other))]
    it.look()
    it.node.stepper.last_events = [Frame(1, RAFT, (other,))]
    with pytest.raises(Violation, match="from a candidate"):
        it.look()


def test_a_snapshot_is_of_its_own_span_and_of_nobody_elses():
    it = Watched(leads=False)
    it.group.restoring, it.raft.pending_snapshot = True, SnapshotOffer(1, EntryId(99, 1), it.raft.configuration)
    with pytest.raises(Violation, match="another span"):
        it.look()
    it.cluster.safety.snapshot_exports.add((RANGE_ID, 99, *it.machine.span()))
    it.look()
    it.node.store.replicas.by_group[9] = SimpleNamespace(group_id=9, machine=it.machine)
    with pytest.raises(Violation, match="over its replica of group 9"):
        it.look()


def test_a_log_without_a_replica_is_of_no_right_side():
    it = Watched()
    it.node.store.replicas._logs_without_state[9] = log = RecoveredLog()
    it.look()
    log.base = INITIAL_ENTRY_ID
    with pytest.raises(Violation, match="does not know of its split"):
        it.look()


def test_nobody_is_supported_who_has_not_heard_for_long():
    node, grant = Watched().node, Frame(1, SUPPORT, (encode(SupportGrant(1, 0.0, 1)),))
    check_blocked_frame(node, grant, 1.0)
    with pytest.raises(Violation, match="has not heard it"):
        check_blocked_frame(node, grant, 1.2)


def test_what_was_passed_on_is_refused_only_by_whom_it_went_to():
    it, refusal = Watched(), NotLeader(RANGE_ID, 0)
    linked = min(it.node.store.outbox.connection_by_node)
    it.answers(ProxyRequest(linked, RANGE_ID, 1, b""), refusal, after=0.5)
    it.answers(ProxyRequest(9, RANGE_ID, 1, b""), refusal)
    with pytest.raises(Violation, match="refuses a copy that it has passed on to node 9"):
        it.answers(ProxyRequest(9, RANGE_ID, 1, b""), refusal, after=0.5)
