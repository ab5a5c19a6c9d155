"""What a soak should reach, floor by floor, and where each is seen.

Owns the list only. A name begins with the floor, then says what happened; the rules of transactions and promises are
those of txn/__init__.py and node/support.py. Read next: argosy/testing/coverage.py.
"""

from collections.abc import Sequence
from typing import Any

from argosy.testing.coverage import CoverageProbe, HitCounter
from node.config import SNAPSHOT_CHUNKS_IN_FLIGHT
from node.machine import Answer
from node.messages import Busy, Done, GroupNotFound, NotLeader
from node.raft.messages import Configuration, Role
from ranges.messages import EpochNotMatch, RangeNotReady
from ranges.placement.leaving import NodePlanResponse
from txn.endings import PutTxnRecord, RollbackKey
from txn.queries import CheckTxnStatus
from txn.replies import (
    Committed,
    Locked,
    OnePhaseRejected,
    ReadConflict,
    RollbackRefused,
    RolledBack,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
    TxnRecordResponse,
    TxnStatusResponse,
)

RARE_PROBE_HOURS = 15.0  # simulated ones, for what the fewest runs reach; half an hour of two cores makes more


def _result_is_true(_: Sequence[Any], result: Any) -> int:
    return bool(result)


def _election_lost(pre: bool) -> HitCounter:
    def look(args: Sequence[Any], _: Any) -> int:
        raft = args[0]
        return raft.votes is None and raft.role is Role.FOLLOWER and raft.pre_voting is pre

    return look


def _config_changed(condition: HitCounter) -> HitCounter:
    """A change of members that is taken: of (configuration now, …) to the result."""
    return lambda args, result: isinstance(result, Configuration) and condition(args, result)


def _applied_with_reply(kind: type) -> HitCounter:
    """An entry that was applied with such a reply."""
    return lambda _, result: type(result.reply) is kind


def _rejected_with_reply(kind: type) -> HitCounter:
    """A command that got such a reply in place of being proposed."""
    return lambda _, result: type(result) is Answer and type(result.reply) is kind


def _retried_after(kind: type) -> HitCounter:
    """A copy that got such an answer."""
    return lambda args, _: type(args[6]) is kind


def _resolver_received(message: type, reply: type, condition: HitCounter) -> HitCounter:
    """A settler's question that got such a reply."""
    return lambda args, result: type(args[2]) is message and type(result) is reply and condition(args[2:], result)


def _result_is_plan(_: Sequence[Any], result: Any) -> int:
    return type(result) is NodePlanResponse


def _is_replayed_commit(args: Sequence[Any], result: Any) -> int:
    """C2: a version by this id was there already, so the reply is another C than the one chosen for this copy."""
    return type(result.reply) is Committed and result.reply.commit_ts != args[2]


def _count_replayed_puts(args: Sequence[Any], result: Any) -> int:
    if type(result.reply) is not list:
        return 0
    return sum(
        type(reply_ts) is int and reply_ts not in (0, chosen)
        for reply_ts, chosen in zip(result.reply, args[0].key_commit_ts, strict=True)
    )


RAFT_PROBES = (
    CoverageProbe("raft: an election is won", "node.raft.leader:become_leader"),
    CoverageProbe("raft: a pre-vote is lost", "node.raft.candidate:_tally_votes", _election_lost(True)),
    CoverageProbe("raft: a vote is lost", "node.raft.candidate:_tally_votes", _election_lost(False)),
    CoverageProbe("raft: a leader steps down", "node.raft.leader:step_down"),
    # in runs without leases
    CoverageProbe("raft: a leader hears no quorum", "node.raft.watch:_lost_quorum", _result_is_true),
    CoverageProbe("raft: a leader's disk stalls", "node.raft.watch:_is_disk_stalled", _result_is_true),
    CoverageProbe("raft: a leader lacks support (Z6)", "node.raft.watch:_lost_support", _result_is_true),
    CoverageProbe("raft: a leadership round, without a lease", "node.raft.orders:start_read_round"),
    CoverageProbe("raft: a hand-over is heard (P5)", "node.raft.candidate:on_timeout_now"),
    CoverageProbe("raft: a hand-over fails", "node.raft.watch:_transfer_timed_out", _result_is_true),
    CoverageProbe("raft: an Append is refused", "node.raft.leader:on_append_reject"),
    CoverageProbe("raft: a follower's log is truncated", "node.raft.log:RaftLog._truncate"),
    CoverageProbe("raft: a log is compacted", "node.raft.log:RaftLog.compact"),
    CoverageProbe("raft: members change", "node.raft.membership:next_configuration", _config_changed(lambda *_: 1)),
    CoverageProbe("raft: a joint configuration", "node.raft.membership:next_configuration", _config_changed(lambda _, new: bool(new.outgoing))),
    CoverageProbe("raft: a joint configuration is left", "node.raft.membership:leave_joint"),
    CoverageProbe("raft: a learner comes", "node.raft.membership:next_configuration",
          _config_changed(lambda now, new: bool(set(new.learners) - set(now[0].learners)))),
    CoverageProbe("raft: a learner becomes a voter", "node.raft.membership:next_configuration",
          _config_changed(lambda now, new: bool(set(new.voters) & set(now[0].learners)))),
    CoverageProbe("raft: a group goes to sleep (Z1)", "node.raft.sleep:maybe_quiesce", _result_is_true),
    CoverageProbe("raft: a request wakes a group (Z4)", "node.raft.sleep:on_unquiesce"),
    CoverageProbe("raft: a bound follower asks its leader (Z4)", "node.raft.sleep:probe_leader"),
    CoverageProbe("raft: a leader's stop is heard (Z2)", "node.raft.sleep:on_stepped_down"),
    CoverageProbe("raft: a promise lapses (P2)", "node.raft.leases:on_support_withdrawn"),
)  # fmt: skip

NODE_PROBES = (
    CoverageProbe("node: a snapshot is begun", "node.snapshots:SnapshotManager.queue_snapshot"),
    CoverageProbe("node: a snapshot is sent", "node.raft.leader:on_snapshot_sent", lambda a, _: a[1].base is not None),
    CoverageProbe(
        "node: a snapshot waits for its follower's node",
        "node.snapshots:SnapshotManager._send_chunks",
        lambda a, _: len(a[-1].chunks) >= SNAPSHOT_CHUNKS_IN_FLIGHT,
    ),
    CoverageProbe(
        "node: a snapshot has to begin anew", "node.raft.leader:on_snapshot_sent", lambda a, _: a[1].base is None
    ),
    CoverageProbe("node: a snapshot is installed", "node.snapshots:SnapshotManager.on_restored"),
    CoverageProbe("node: an offered snapshot is not taken", "node.raft.follower:on_not_restored"),
    CoverageProbe("node: a reader nearby waits for an index", "node.following:FollowerReads._request_grant"),
    CoverageProbe("node: a right side of a merge ends", "node.replicas:ReplicaManager.apply_merge"),
    CoverageProbe("node: a right side of a split begins", "node.replicas:ReplicaManager.apply_split"),
    CoverageProbe("node: a replica is dropped", "node.replicas:ReplicaManager.remove"),
    CoverageProbe("node: a node answers for a replica that has left", "node.delivery:_reply_for_removed_replica"),
    CoverageProbe(
        "node: a command is refused for want of room", "node.disk_admission:DiskAdmission._decide", _result_is_true
    ),
    CoverageProbe("node: the digests of replicas are compared", "node.scrub:compare_digests"),
    CoverageProbe("node: a quarantined replica is removed", "node.replicas:ReplicaManager._end_quarantine"),
    CoverageProbe("node: a group is handed on for want of room", "node.relief:_pick_transfer_target", _result_is_true),
    CoverageProbe("node: a disk fails for good", "node.host:Store._on_failed"),
    CoverageProbe("node: commands gather for the journal", "node.intake:Dispatcher.release_batches", _result_is_true),
    CoverageProbe("node: a query of its own is answered at once", "node.here:LocalReader.try_read", _result_is_true),
    CoverageProbe("node: applying waits for the journal", "node.host:Store.schedule_apply"),
    CoverageProbe("node: links of a node are lost with flows on them", "node.flow:CoroutineRunner.on_disconnect"),
)

RANGE_PROBES = (
    CoverageProbe("ranges: a copy is not answered", "ranges.router:Router._handle_routing_error", _retried_after(type(None))),
    CoverageProbe("ranges: a copy is sent on: not the leader", "ranges.router:Router._handle_routing_error", _retried_after(NotLeader)),
    CoverageProbe("ranges: a copy is sent on: no such group", "ranges.router:Router._handle_routing_error", _retried_after(GroupNotFound)),
    CoverageProbe("ranges: a copy is sent again: busy", "ranges.router:Router._handle_routing_error", _retried_after(Busy)),
    CoverageProbe("ranges: a copy is sent again: not yet", "ranges.router:Router._handle_routing_error", _retried_after(RangeNotReady)),
    CoverageProbe("ranges: a copy is sent again: the span has changed (M1)", "ranges.router:Router._handle_routing_error", _retried_after(EpochNotMatch)),
    CoverageProbe("ranges: a split is applied", "ranges.machine:RangeStateMachine.split"),
    CoverageProbe("ranges: a range freezes (M3)", "ranges.machine:RangeStateMachine.prepare_merge"),
    CoverageProbe("ranges: a range takes over its neighbour (M3)", "ranges.machine:RangeStateMachine.commit_merge"),
    CoverageProbe("ranges: a merge is forgone (M3)", "ranges.merging:AbortMerge.apply",
          lambda _, result: type(result.reply) is Done),
    CoverageProbe("ranges: a range thaws (M3)", "ranges.merging:RollbackMerge.apply"),
    CoverageProbe("ranges: a leader gives leave to read (R1, R2)", "txn.nearby:FollowerReadIndex.read"),
    CoverageProbe("ranges: a new leader raises its low-water mark (L2)", "ranges.floors:RangeLeaderState.raise_low_water_mark"),
    CoverageProbe("ranges: a floor or a version pushes a C", "ranges.floors:RangeLeaderState.choose_commit_ts",
          lambda args, result: result > args[2]),
    CoverageProbe("ranges: a read waits for a write (R1)", "ranges.machine:RangeStateMachine.wait_for_write"),
    CoverageProbe("ranges: somebody waits for an intent (R3)", "ranges.machine:RangeStateMachine.wait_for_intent"),
    CoverageProbe("ranges: somebody waits for a verdict", "ranges.machine:RangeStateMachine.wait_for_txn"),
    CoverageProbe("placement: members are changed", "ranges.placement.driver:OperatorController._change_replicas", _result_is_true),
    CoverageProbe("placement: leadership is moved", "ranges.placement.driver:OperatorController._transfer_leader", _result_is_true),
    CoverageProbe("placement: ranges are merged", "ranges.placement.merger:_finish", _result_is_true),
    CoverageProbe("placement: a merge is settled by a later leader", "ranges.placement.driver:OperatorController._resolve_merge"),
    CoverageProbe("placement: a node is planned to go", "ranges.placement.departures:Decommissioner._plan", _result_is_plan),
    CoverageProbe("placement: a range is split", "ranges.placement.driver:OperatorController._split", _result_is_true),
    CoverageProbe("placement: a range is split for its size", "ranges.placement.driver:OperatorController._split",
          lambda args, result: result and args[3] is None),
    CoverageProbe("placement: a range is split for its load", "ranges.placement.driver:OperatorController._split_by_load", _result_is_true,
          hours=RARE_PROBE_HOURS),
    CoverageProbe("placement: cold ranges are to merge", "ranges.placement.draft:ProjectedView.plan_merge"),
)  # fmt: skip

TXN_PROBES = (
    CoverageProbe("txn: a put was applied before (C2a)", "txn.puts:PutBatch.apply", _count_replayed_puts),
    CoverageProbe("txn: one range, one entry (C2)", "txn.committing:TxnCommitter._commit_one_phase", lambda _, result: bool(result[1])),
    CoverageProbe("txn: a Write was applied before (C2)", "txn.commands:OnePhaseCommit.apply", _is_replayed_commit),
    CoverageProbe("txn: a Write meets Conflict", "txn.commands:OnePhaseCommit.apply", _applied_with_reply(ReadConflict)),
    CoverageProbe("txn: a Write meets Locked", "txn.commands:OnePhaseCommit.apply", _applied_with_reply(Locked)),
    CoverageProbe("txn: a Write is barred", "txn.commands:OnePhaseCommit.apply", _applied_with_reply(TxnAborted), hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: a Write meets Above", "txn.commands:OnePhaseCommit.admit", _rejected_with_reply(OnePhaseRejected)),
    CoverageProbe("txn: several ranges (C3)", "txn.committing:TxnCommitter._commit_two_phase"),
    CoverageProbe("txn: a Prewrite meets Conflict", "txn.intents:apply_prewrite", _applied_with_reply(ReadConflict)),
    CoverageProbe("txn: a Prewrite meets Locked", "txn.intents:apply_prewrite", _applied_with_reply(Locked)),
    # Pushed is said at admission; that it never is at application is checked (grounds.py).
    CoverageProbe("txn: a Prewrite meets Pushed", "txn.intents:admit_prewrite", _rejected_with_reply(TimestampPushed)),
    CoverageProbe("txn: a Write meets Pushed", "txn.commands:OnePhaseCommit.admit", _rejected_with_reply(TimestampPushed)),
    CoverageProbe("txn: a put meets Pushed", "txn.putting:admit_put", _rejected_with_reply(TimestampPushed), hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: an implicit commit (C4)", "txn.coordinator:TxnCoordinator.commit",
          lambda args, result: type(result) is Committed and (args[1].reads_in_write_set or result.commit_ts == args[1].start_ts)),
    CoverageProbe("txn: an explicit commit (C5)", "txn.coordinator:TxnCoordinator._commit_explicitly",
          lambda _, result: type(result) is Committed),
    CoverageProbe("txn: a check finds a Conflict (C5)", "txn.coordinator:TxnCoordinator._refresh",
          lambda _, result: type(result) is ReadConflict),
    CoverageProbe("txn: an attempt gives up by a verdict (F3)", "txn.coordinator:TxnCoordinator._abort"),
    CoverageProbe("txn: an attempt is barred (F3)", "txn.committing:TxnCommitter.rollback_key", lambda _, result: result == 0),
    CoverageProbe("txn: a bar comes too late (F3)", "txn.committing:TxnCommitter.rollback_key", _result_is_true, hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: a range changes under a Write (M4)", "txn.committing:TxnCommitter._query_after_range_change"),
    CoverageProbe("txn: a Write before a range changed is found (M4)", "txn.committing:TxnCommitter._query_after_range_change", _result_is_true,
          hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: a caller asks for the fate", "txn.committing:TxnCommitter._determine_outcome",
          lambda args, _: type(args[3]) not in (Committed, ReadConflict, TxnAborted)),
    CoverageProbe("txn: an intent is settled by who met it", "txn.settling:IntentResolver.resolve"),
    CoverageProbe("txn: X1 the verdict is there", "txn.settling:IntentResolver._call",
          _resolver_received(CheckTxnStatus, TxnStatusResponse, lambda _, reply: reply.commit_ts is not None)),
    CoverageProbe("txn: X2 all are there: committed by a settler", "txn.settling:IntentResolver._call",
          _resolver_received(PutTxnRecord, TxnRecordResponse, lambda args, reply: bool(args[0].commit_ts and reply.commit_ts))),
    CoverageProbe("txn: X3 aborted by a settler", "txn.settling:IntentResolver._call",
          _resolver_received(PutTxnRecord, TxnRecordResponse, lambda args, reply: not args[0].commit_ts and not reply.commit_ts)),
    CoverageProbe("txn: X3 a missing key is barred", "txn.settling:IntentResolver._call",
          _resolver_received(RollbackKey, RolledBack, lambda args, _: not args[0].is_primary)),
    CoverageProbe("txn: X3 a missing key has come meanwhile", "txn.settling:IntentResolver._call",
          _resolver_received(RollbackKey, RollbackRefused, lambda *_: 1)),
    CoverageProbe("txn: X4 the primary is barred", "txn.settling:IntentResolver._call",
          _resolver_received(RollbackKey, RolledBack, lambda args, _: args[0].is_primary)),
    CoverageProbe("txn: a range is closed (F5)", "txn.closing:RaiseMinStartTs.apply"),
    CoverageProbe("txn: an ending is refused by the safe point (F4)", "txn.endings:ResolutionCommand.apply", _applied_with_reply(StartTsTooOld),
          hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: rows are collected (F5)", "txn.closing:CollectGarbage.apply", lambda _, result: result.reply.removed),
)  # fmt: skip

SQL_PROBES = (
    CoverageProbe("sql: a statement meets a new catalog", "sql_lite_frontend.schema:SchemaCache.current",
          lambda _, result: not result.tables),
    CoverageProbe("sql: a statement writes while an index is built", "sql_lite_frontend.writes:WriteExecutor.execute",
          lambda args, _: any(entries.index.building for entries, *_ in args[0]._writer._indexes)),
    CoverageProbe("sql: a value that is there twice is refused", "sql_lite_frontend.pending:WriteBuffer._duplicate_key_error"),
    CoverageProbe("sql: an index is built in portions", "sql_lite_frontend.indexes:run_backfill"),
    CoverageProbe("sql: somebody goes on with another one's index", "sql_lite_frontend.indexes:_can_resume", _result_is_true),
    CoverageProbe("sql: an index is dropped", "sql_lite_frontend.indexes:_drop_index"),
    CoverageProbe("sql: what was dropped is removed", "sql_lite_frontend.ddl:purge_dropped"),
)  # fmt: skip

PROBES: tuple[CoverageProbe, ...] = (*RAFT_PROBES, *NODE_PROBES, *RANGE_PROBES, *TXN_PROBES, *SQL_PROBES)
