"""Tests of the precondition checker, with a passing and a failing case for each rule."""

from types import SimpleNamespace

import pytest

from argosy.node.base.codec import encode
from argosy.node.liveness.support import SupportGrant
from argosy.node.protocol.events import RAFT, SUPPORT, Frame, RecoveredLog
from argosy.node.protocol.messages import Done, NotLeader
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import EntryId, SnapshotOffer, VoteRequest
from argosy.node.raft.rows import encode_row
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import LOGICAL_MAX
from argosy.ranges.state.merge import AbortMerge, CommitMerge, MergeCommitted
from argosy.testing.checkers.history import Violation
from argosy.txn.protocol.replies import ReadConflict, ReadResponse, TimestampPushed, TxnStatusResponse
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import CheckTxnStatus, ReadRequest
from argosy.txn.requests.write import OnePhaseCommit, Prewrite
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness
from tests.simulator.invariants.preconditions import PreconditionChecker, check_blocked_frame

ID, KEY = b"a" * 16, b"\x10k"


class CheckedReplica:
    """The leader or a follower of a quiesced range, with a precondition checker attached."""

    def __init__(self, leads=True):
        harness = ClusterHarness()
        harness.world.run(2.0)
        self.checker, self.cluster = PreconditionChecker(harness.cluster), harness.cluster
        self.node = next(each for each in harness.cluster.nodes if (each is harness.leader()) == leads)
        self.replica = self.node.store.replicas.by_group[RANGE_ID]
        self.raft, self.machine = self.replica.raft, self.replica.machine
        self.checker.attach(self.node, self.node.store)

    def reply(self, message, response, after=0.0):
        self.node.store.reply(Request(1, 1, RANGE_ID, 1, b"", message, self.node.store.now - after), response)

    def check(self):
        self.checker.after_step(self.node, [self.replica])


def test_read_requires_a_lease_or_a_read_index_round():
    subject, exchange = CheckedReplica(), (ReadRequest((KEY,), 5), ReadResponse(5, (None,)))
    subject.reply(*exchange)
    subject.raft.leader_state.lease_revoked = True
    subject.reply(*exchange, after=0.001)
    with pytest.raises(Violation, match="without a lease"):
        subject.reply(*exchange)


def test_merged_range_accepts_no_write_below_an_earlier_read():
    subject = CheckedReplica()
    exchange = CommitMerge(1, subject.machine.descriptor, 0, 0, 0, 1), MergeCommitted(subject.machine.descriptor)
    subject.reply(*exchange)
    subject.reply(ReadRequest((KEY,), 0), ReadResponse(subject.machine.leader_state.low_water_mark + 1, (None,)))
    with pytest.raises(Violation, match="a read of the merged right-hand range"):
        subject.reply(*exchange)


def test_aborted_merge_cannot_commit():
    subject = CheckedReplica()
    subject.machine.abort_merge(1)
    subject.reply(AbortMerge(1), Done())
    with pytest.raises(Violation, match="could still commit it"):
        subject.reply(AbortMerge(2), Done())


def test_committed_primary_is_not_reported_as_undecided():
    subject, exchange = CheckedReplica(), (CheckTxnStatus(KEY, ID, 5, 0.0), TxnStatusResponse(None, None))
    subject.reply(*exchange)
    subject.machine.mvcc.put_version(encode_key(KEY), 5, ID, b"v")
    with pytest.raises(Violation, match="as undecided"):
        subject.reply(*exchange)


def test_rollback_record_is_checked_before_evaluation():
    subject, exchange = CheckedReplica(), (OnePhaseCommit(ID, 5, 5, 5, (), (), ((KEY, b"v"),)), ReadConflict(KEY))
    subject.reply(*exchange)
    subject.machine.mvcc.put_rollback_record(KEY, ID, 5)
    with pytest.raises(Violation, match="despite its rollback record"):
        subject.reply(*exchange)


@pytest.mark.parametrize(
    "message",
    [
        OnePhaseCommit(ID, 5, 5, 5, (), (), ((KEY, b"v"),)),
        Prewrite(ID, 5, 5, 5, ((KEY, b"v", False),), KEY, (KEY,), True),
        Put(ID, 5, KEY, b"v"),
    ],
)
def test_no_push_while_a_logical_timestamp_is_free(message):
    subject = CheckedReplica()
    last = subject.machine.leader_state.max_read_ts(KEY) | LOGICAL_MAX
    subject.machine.leader_state.record_read(KEY, last)
    subject.reply(message, TimestampPushed())
    subject.machine.mvcc.put_version(encode_key(KEY), last + 1, ID, b"v")
    with pytest.raises(Violation, match="have a free timestamp"):
        subject.reply(message, TimestampPushed())


def test_in_flight_write_on_any_key_justifies_a_push():
    subject = CheckedReplica()
    subject.machine.leader_state.register_write(KEY + b"2", subject.machine.leader_state.low_water_mark | LOGICAL_MAX)
    subject.reply(OnePhaseCommit(ID, 5, 5, 5, (), (), ((KEY, b"v"), (KEY + b"2", b"v"))), TimestampPushed())


def test_follower_may_not_push_a_transaction():
    with pytest.raises(Violation, match="pushed transaction"):
        CheckedReplica(leads=False).reply(Put(ID, 5, KEY, b"v"), TimestampPushed())


def test_quiesced_replica_has_no_uncommitted_entries():
    subject = CheckedReplica(leads=False)
    subject.check()
    subject.raft.commit -= 1
    with pytest.raises(Violation, match="is quiesced in group"):
        subject.check()


def test_fortifying_follower_adopts_a_term_only_for_a_transfer():
    subject = CheckedReplica(leads=False)
    subject.raft.term += 1
    forced, other = (
        encode_row(RANGE_ID, 9, 1, VoteRequest(subject.raft.term, INITIAL_ENTRY_ID, forced=each))
        for each in (True, False)
    )
    subject.node.stepper.last_events = [Frame(1, RAFT, (forced, other))]
    subject.check()
    subject.node.stepper.last_events = [Frame(1, RAFT, (other,))]
    with pytest.raises(Violation, match="from a candidate"):
        subject.check()


def test_snapshot_matches_its_span_and_overlaps_no_replica():
    subject = CheckedReplica(leads=False)
    subject.replica.restoring, subject.raft.pending_snapshot = (
        True,
        SnapshotOffer(1, EntryId(99, 1), subject.raft.configuration),
    )
    with pytest.raises(Violation, match="another span"):
        subject.check()
    subject.cluster.safety.snapshot_exports.add((RANGE_ID, 99, *subject.machine.span()))
    subject.check()
    subject.node.store.replicas.by_group[9] = SimpleNamespace(group_id=9, machine=subject.machine)
    with pytest.raises(Violation, match="overlaps its replica of group 9"):
        subject.check()


def test_right_hand_log_requires_its_split_to_be_applied():
    subject = CheckedReplica()
    subject.node.store.replicas._logs_without_state[9] = log = RecoveredLog()
    subject.check()
    log.base = INITIAL_ENTRY_ID
    with pytest.raises(Violation, match="has not applied the split that created it"):
        subject.check()


def test_no_support_for_a_node_that_is_long_cut_off():
    node, grant = CheckedReplica().node, Frame(1, SUPPORT, (encode(SupportGrant(1, 0.0, 1)),))
    check_blocked_frame(node, grant, 1.0)
    with pytest.raises(Violation, match="has not heard from it"):
        check_blocked_frame(node, grant, 1.2)


def test_proxied_request_is_not_refused_by_the_proxy():
    subject, refusal = CheckedReplica(), NotLeader(RANGE_ID, 0)
    peer = min(subject.node.store.outbox.connection_by_node)
    subject.reply(ProxyRequest(peer, RANGE_ID, 1, b""), refusal, after=0.5)
    subject.reply(ProxyRequest(9, RANGE_ID, 1, b""), refusal)
    with pytest.raises(Violation, match="refused a request that it had already proxied to node 9"):
        subject.reply(ProxyRequest(9, RANGE_ID, 1, b""), refusal, after=0.5)
