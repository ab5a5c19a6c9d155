"""The coverage probes that a soak should reach, grouped by layer.

A probe's name is its layer and the event. The cited rules are stated in docs/internals.
"""

from collections.abc import Sequence
from typing import Any

from argosy.node.base.config import SNAPSHOT_CHUNKS_IN_FLIGHT
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader
from argosy.node.protocol.state_machine import Answer
from argosy.node.raft.messages import Configuration, Role
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.ranges.placement.protocol.decommission import NodePlanResponse
from argosy.txn.protocol.replies import (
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
from argosy.txn.requests.read import CheckTxnStatus
from argosy.txn.requests.resolve import PutTxnRecord, RollbackKey
from tests.simulator.runner.coverage import CoverageProbe, HitCounter

RARE_PROBE_HOURS = 15.0  # simulated hours, for rare events


def _result_is_true(_: Sequence[Any], result: Any) -> int:
    return bool(result)


def _election_lost(pre: bool) -> HitCounter:
    def count_hits(args: Sequence[Any], _: Any) -> int:
        raft = args[0]
        return raft.votes is None and raft.role is Role.FOLLOWER and raft.pre_voting is pre

    return count_hits


def _config_changed(condition: HitCounter) -> HitCounter:
    """Count accepted membership changes for which `condition(args, new_configuration)` holds."""
    return lambda args, result: isinstance(result, Configuration) and condition(args, result)


def _applied_with_reply(kind: type) -> HitCounter:
    """Count entries that were applied with a reply of this type."""
    return lambda _, result: type(result.reply) is kind


def _rejected_with_reply(kind: type) -> HitCounter:
    """Count commands that were answered with a reply of this type instead of being proposed."""
    return lambda _, result: type(result) is Answer and type(result.reply) is kind


def _retried_after(kind: type) -> HitCounter:
    """Count RPC attempts that got a response of this type."""
    return lambda args, _: type(args[6]) is kind


def _resolver_received(message: type, reply: type, condition: HitCounter) -> HitCounter:
    """Count the intent resolver's requests of type `message` that got a response of type `reply`."""
    return lambda args, result: type(args[2]) is message and type(result) is reply and condition(args[2:], result)


def _result_is_plan(_: Sequence[Any], result: Any) -> int:
    return type(result) is NodePlanResponse


def _is_replayed_commit(args: Sequence[Any], result: Any) -> int:
    """Count a retried one-phase commit whose reply has the commit_ts of an earlier transmission (rule C2)."""
    return type(result.reply) is Committed and result.reply.commit_ts != args[2]


def _count_replayed_puts(args: Sequence[Any], result: Any) -> int:
    if type(result.reply) is not list:
        return 0
    return sum(
        type(reply_ts) is int and reply_ts not in (0, chosen)
        for reply_ts, chosen in zip(result.reply, args[0].key_commit_ts, strict=True)
    )


RAFT_PROBES = (
    CoverageProbe("raft: election won", "argosy.node.raft.leader:become_leader"),
    CoverageProbe("raft: pre-vote lost", "argosy.node.raft.candidate:_tally_votes", _election_lost(True)),
    CoverageProbe("raft: election lost", "argosy.node.raft.candidate:_tally_votes", _election_lost(False)),
    CoverageProbe("raft: leader steps down", "argosy.node.raft.leader:step_down"),
    CoverageProbe("raft: leader's disk stalls", "argosy.node.raft.leader_tick:_is_disk_stalled", _result_is_true),
    CoverageProbe("raft: leader loses support (Z6)", "argosy.node.raft.leader_tick:_lost_support", _result_is_true),
    CoverageProbe("raft: ReadIndex round without a lease", "argosy.node.raft.leader:start_read_round"),
    CoverageProbe("raft: TimeoutNow received (P5)", "argosy.node.raft.candidate:on_timeout_now"),
    CoverageProbe(
        "raft: leadership transfer times out", "argosy.node.raft.leader_tick:_transfer_timed_out", _result_is_true
    ),
    CoverageProbe("raft: Append rejected", "argosy.node.raft.leader:on_append_reject"),
    CoverageProbe("raft: follower log truncated", "argosy.node.raft.log:RaftLog._truncate"),
    CoverageProbe("raft: log compacted", "argosy.node.raft.log:RaftLog.compact"),
    CoverageProbe(
        "raft: membership changed", "argosy.node.raft.membership:next_configuration", _config_changed(lambda *_: 1)
    ),
    CoverageProbe(
        "raft: joint configuration entered",
        "argosy.node.raft.membership:next_configuration",
        _config_changed(lambda _, new: bool(new.outgoing)),
    ),
    CoverageProbe("raft: joint configuration left", "argosy.node.raft.membership:leave_joint"),
    CoverageProbe(
        "raft: learner added",
        "argosy.node.raft.membership:next_configuration",
        _config_changed(lambda args, new: bool(set(new.learners) - set(args[0].learners))),
    ),
    CoverageProbe(
        "raft: learner promoted",
        "argosy.node.raft.membership:next_configuration",
        _config_changed(lambda args, new: bool(set(new.voters) & set(args[0].learners))),
    ),
    CoverageProbe("raft: pass visits a steady leader (Z12)", "argosy.node.raft.leader_tick:on_pass"),
    CoverageProbe("raft: group quiesces (Z1)", "argosy.node.raft.quiescence:maybe_quiesce", _result_is_true),
    CoverageProbe("raft: request unquiesces a group (Z4)", "argosy.node.raft.quiescence:on_unquiesce"),
    CoverageProbe("raft: follower probes its fortified leader (Z4)", "argosy.node.raft.quiescence:probe_leader"),
    CoverageProbe("raft: leader's step-down received (Z2)", "argosy.node.raft.quiescence:on_stepped_down"),
    CoverageProbe("raft: support withdrawn (P2)", "argosy.node.raft.lease:on_support_withdrawn"),
)

NODE_PROBES = (
    CoverageProbe("node: snapshot queued", "argosy.node.replica.snapshots:SnapshotManager.queue_snapshot"),
    CoverageProbe(
        "node: snapshot sent", "argosy.node.raft.leader:on_snapshot_sent", lambda args, _: args[1].base is not None
    ),
    CoverageProbe(
        "node: snapshot waits for its receiver",
        "argosy.node.replica.snapshots:SnapshotManager._send_chunks",
        lambda args, _: len(args[-1].chunks) >= SNAPSHOT_CHUNKS_IN_FLIGHT,
    ),
    CoverageProbe(
        "node: snapshot must restart", "argosy.node.raft.leader:on_snapshot_sent", lambda args, _: args[1].base is None
    ),
    CoverageProbe("node: snapshot installed", "argosy.node.replica.snapshots:SnapshotManager.on_restored"),
    CoverageProbe("node: offered snapshot not installed", "argosy.node.raft.follower:on_snapshot_rejected"),
    CoverageProbe(
        "node: follower read requests a read index", "argosy.node.replica.follower_reads:FollowerReads._request_grant"
    ),
    CoverageProbe(
        "node: merge removes the right-hand replica", "argosy.node.replica.lifecycle:ReplicaManager.apply_merge"
    ),
    CoverageProbe(
        "node: split creates the right-hand replica", "argosy.node.replica.lifecycle:ReplicaManager.apply_split"
    ),
    CoverageProbe("node: replica removed", "argosy.node.replica.lifecycle:ReplicaManager.remove"),
    CoverageProbe("node: reply sent for a removed replica", "argosy.node.raftstore.inbox:_reply_for_removed_replica"),
    CoverageProbe(
        "node: command rejected on a full disk",
        "argosy.node.admission.disk:DiskAdmission._decide",
        _result_is_true,
    ),
    CoverageProbe("node: replica digests compared", "argosy.node.raftstore.scrub:compare_digests"),
    CoverageProbe("node: quarantined replica removed", "argosy.node.replica.lifecycle:ReplicaManager._end_quarantine"),
    CoverageProbe(
        "node: leadership transferred on a full disk",
        "argosy.node.replica.leader_drain:_pick_transfer_target",
        _result_is_true,
    ),
    CoverageProbe("node: wave ends late", "argosy.node.waves.first_followers:FirstFollowers.on_late"),
    CoverageProbe("node: disk error stops the node", "argosy.node.raftstore.store:Store._on_disk_failed"),
    CoverageProbe(
        "node: batched commands released",
        "argosy.node.raftstore.batcher:CommandBatcher.release",
        _result_is_true,
    ),
    CoverageProbe(
        "node: local read answered immediately",
        "argosy.node.raftstore.local_reads:LocalReader.try_read",
        _result_is_true,
    ),
    CoverageProbe("node: applying waits for the log store", "argosy.node.raftstore.store:Store.schedule_apply"),
    CoverageProbe(
        "node: connection lost with coroutines waiting on it",
        "argosy.node.base.coroutine:CoroutineRunner.on_disconnect",
    ),
)

RANGE_PROBES = (
    CoverageProbe(
        "ranges: timestamps relayed (O4)", "argosy.ranges.placement.controller.timestamp_relay:TimestampRelay._reply"
    ),
    CoverageProbe("ranges: failed relay bypassed (O4)", "argosy.ranges.routing.router:Router._bypass_relay"),
    CoverageProbe(
        "ranges: RPC gets no response",
        "argosy.ranges.routing.router:Router._handle_routing_error",
        _retried_after(type(None)),
    ),
    CoverageProbe(
        "ranges: RPC redirected after NotLeader",
        "argosy.ranges.routing.router:Router._handle_routing_error",
        _retried_after(NotLeader),
    ),
    CoverageProbe(
        "ranges: RPC redirected after GroupNotFound",
        "argosy.ranges.routing.router:Router._handle_routing_error",
        _retried_after(GroupNotFound),
    ),
    CoverageProbe(
        "ranges: RPC retried after Busy",
        "argosy.ranges.routing.router:Router._handle_routing_error",
        _retried_after(Busy),
    ),
    CoverageProbe(
        "ranges: RPC retried after RangeNotReady",
        "argosy.ranges.routing.router:Router._handle_routing_error",
        _retried_after(RangeNotReady),
    ),
    CoverageProbe(
        "ranges: RPC retried after EpochNotMatch (M1)",
        "argosy.ranges.routing.router:Router._handle_routing_error",
        _retried_after(EpochNotMatch),
    ),
    CoverageProbe("ranges: split applied", "argosy.ranges.state.state_machine:RangeStateMachine.split"),
    CoverageProbe("ranges: merge prepared (M3)", "argosy.ranges.state.state_machine:RangeStateMachine.prepare_merge"),
    CoverageProbe(
        "ranges: merge committed (M3)",
        "argosy.ranges.state.state_machine:RangeStateMachine.commit_merge",
    ),
    CoverageProbe(
        "ranges: merge aborted (M3)",
        "argosy.ranges.state.merge:AbortMerge.apply",
        lambda _, result: type(result.reply) is Done,
    ),
    CoverageProbe("ranges: merge rolled back (M3)", "argosy.ranges.state.merge:RollbackMerge.apply"),
    CoverageProbe(
        "ranges: leader grants a follower read (R1, R2)", "argosy.txn.requests.follower_read:FollowerReadIndex.read"
    ),
    CoverageProbe(
        "ranges: new leader raises its low-water mark (L2)",
        "argosy.ranges.state.timestamp_cache:RangeLeaderState.raise_low_water_mark",
    ),
    CoverageProbe(
        "ranges: commit_ts pushed by a read or a version",
        "argosy.ranges.state.timestamp_cache:RangeLeaderState.choose_commit_ts",
        lambda args, result: result > args[2],
    ),
    CoverageProbe(
        "ranges: write waits for the entry of a get (R8)",
        "argosy.ranges.state.state_machine:RangeStateMachine.wait_for_owed_reads",
    ),
    CoverageProbe(
        "ranges: read waits for an in-flight write (R1)",
        "argosy.ranges.state.state_machine:RangeStateMachine.wait_for_write",
    ),
    CoverageProbe(
        "ranges: request waits for an intent (R3)",
        "argosy.ranges.state.state_machine:RangeStateMachine.wait_for_intent",
    ),
    CoverageProbe(
        "ranges: request waits for a transaction record",
        "argosy.ranges.state.state_machine:RangeStateMachine.wait_for_txn",
    ),
    CoverageProbe(
        "placement: replicas changed",
        "argosy.ranges.placement.controller.controller:OperatorController._change_replicas",
        _result_is_true,
    ),
    CoverageProbe(
        "placement: leadership transferred",
        "argosy.ranges.placement.controller.controller:OperatorController._transfer_leader",
        _result_is_true,
    ),
    CoverageProbe("placement: ranges merged", "argosy.ranges.placement.controller.merge:_finish", _result_is_true),
    CoverageProbe(
        "placement: merge resolved by a later leader",
        "argosy.ranges.placement.controller.controller:OperatorController._resolve_merge",
    ),
    CoverageProbe(
        "placement: node removal planned",
        "argosy.ranges.placement.controller.decommission:Decommissioner._plan",
        _result_is_plan,
    ),
    CoverageProbe(
        "placement: range split",
        "argosy.ranges.placement.controller.controller:OperatorController._split",
        _result_is_true,
    ),
    CoverageProbe(
        "placement: range split by size",
        "argosy.ranges.placement.controller.controller:OperatorController._split",
        lambda args, result: result and args[3] is None,
    ),
    CoverageProbe(
        "placement: range split by load",
        "argosy.ranges.placement.controller.controller:OperatorController._split_by_load",
        _result_is_true,
        hours=RARE_PROBE_HOURS,
    ),
    CoverageProbe(
        "placement: range moved by load",
        "argosy.ranges.placement.controller.controller:OperatorController._move_by_load",
        _result_is_true,
        hours=RARE_PROBE_HOURS,
    ),
    CoverageProbe(
        "placement: merge of cold ranges planned",
        "argosy.ranges.placement.scheduler.projection:ProjectedView.plan_merge",
    ),
    CoverageProbe(
        "placement: nearly full node sheds a replica",
        "argosy.ranges.placement.scheduler.replica_balance:plan_shedding",
        _result_is_true,
    ),
    CoverageProbe(
        "placement: replica moves to another zone (FD1)",
        "argosy.ranges.placement.scheduler.policy:diversified_voters",
        _result_is_true,
    ),
    CoverageProbe(
        "placement: leader moves to a preferred zone (FD3)",
        "argosy.ranges.placement.scheduler.policy:_preferred_leader",
        _result_is_true,
    ),
)

TXN_PROBES = (
    CoverageProbe(
        "txn: retried put was already applied (C2a)", "argosy.txn.requests.put:PutBatch.apply", _count_replayed_puts
    ),
    CoverageProbe(
        "txn: one-phase commit (C2)",
        "argosy.txn.client.commit.one_phase:OnePhaseSender.send",
        lambda _, result: type(result) is Committed,
    ),
    CoverageProbe(
        "txn: retried one-phase commit was already applied (C2)",
        "argosy.txn.requests.write:OnePhaseCommit.apply",
        _is_replayed_commit,
    ),
    CoverageProbe(
        "txn: one-phase commit gets ReadConflict",
        "argosy.txn.requests.write:OnePhaseCommit.apply",
        _applied_with_reply(ReadConflict),
    ),
    CoverageProbe(
        "txn: one-phase commit gets Locked",
        "argosy.txn.requests.write:OnePhaseCommit.apply",
        _applied_with_reply(Locked),
    ),
    CoverageProbe(
        "txn: one-phase commit finds a rollback record",
        "argosy.txn.requests.write:OnePhaseCommit.apply",
        _applied_with_reply(TxnAborted),
        hours=RARE_PROBE_HOURS,
    ),
    CoverageProbe(
        "txn: one-phase commit gets OnePhaseRejected",
        "argosy.txn.requests.write:OnePhaseCommit.admit",
        _rejected_with_reply(OnePhaseRejected),
    ),
    CoverageProbe(
        "txn: prewrite checks its dependencies (C9)", "argosy.txn.requests.locked_commit:CheckedPrewrite.admit"
    ),
    CoverageProbe(
        "txn: write passes a decided intent (X8)",
        "argosy.txn.evaluation.admission:pass_decided",
        lambda _, result: bool(result),
    ),
    CoverageProbe("txn: commit releases its locks (N13)", "argosy.txn.contention.range_gate:RangeGate.release_locks"),
    CoverageProbe(
        "txn: commit with locks gets OnePhaseRejected (N13)",
        "argosy.txn.requests.locked_commit:LockedCommit.admit",
        _rejected_with_reply(OnePhaseRejected),
    ),
    CoverageProbe(
        "txn: locked row is read without a request (N14)",
        "argosy.txn.client.locks.held:HeldLocks.reread",
        lambda _, result: bool(result),
    ),
    CoverageProbe("txn: locks are granted in a page (N10)", "argosy.txn.contention.lock_table:LockTable.grant_packed"),
    CoverageProbe("txn: a barrier is raised (N16)", "argosy.txn.client.locks.held:HeldLocks.want_barrier"),
    CoverageProbe("txn: two-phase commit (C3)", "argosy.txn.client.commit.two_phase:TwoPhaseSender.send"),
    CoverageProbe(
        "txn: prewrite gets ReadConflict",
        "argosy.txn.evaluation.intents:apply_prewrite",
        _applied_with_reply(ReadConflict),
    ),
    CoverageProbe(
        "txn: prewrite gets Locked", "argosy.txn.evaluation.intents:apply_prewrite", _applied_with_reply(Locked)
    ),
    # `TimestampPushed` is returned at admission. `PreconditionChecker` checks that applying an entry never returns it.
    CoverageProbe(
        "txn: prewrite gets TimestampPushed",
        "argosy.txn.evaluation.intents:admit_prewrite",
        _rejected_with_reply(TimestampPushed),
    ),
    CoverageProbe(
        "txn: one-phase commit gets TimestampPushed",
        "argosy.txn.requests.write:OnePhaseCommit.admit",
        _rejected_with_reply(TimestampPushed),
    ),
    CoverageProbe(
        "txn: put gets TimestampPushed",
        "argosy.txn.evaluation.put:admit_put",
        _rejected_with_reply(TimestampPushed),
        hours=RARE_PROBE_HOURS,
    ),
    CoverageProbe(
        "txn: implicit commit (C4)",
        "argosy.txn.coordinator.coordinator:TxnCoordinator.commit",
        lambda args, result: (
            type(result) is Committed and (args[1].reads_in_write_set or result.commit_ts == args[1].start_ts)
        ),
    ),
    CoverageProbe(
        "txn: explicit commit (C5)",
        "argosy.txn.coordinator.coordinator:TxnCoordinator._commit_explicitly",
        lambda _, result: type(result) is Committed,
    ),
    CoverageProbe(
        "txn: refresh finds a conflict (C5)",
        "argosy.txn.coordinator.coordinator:TxnCoordinator._refresh",
        lambda _, result: type(result) is ReadConflict,
    ),
    CoverageProbe(
        "txn: abort by a transaction record (F3)", "argosy.txn.coordinator.coordinator:TxnCoordinator._abort"
    ),
    CoverageProbe(
        "txn: abort by a rollback record (F3)",
        "argosy.txn.client.commit.submission:Submission._write_rollback_record",
        lambda _, result: result is None,
    ),
    CoverageProbe(
        "txn: rollback comes after the commit (F3)",
        "argosy.txn.client.commit.submission:Submission._write_rollback_record",
        lambda _, result: type(result) is Committed,
        hours=RARE_PROBE_HOURS,
    ),
    CoverageProbe(
        "txn: range changes during a one-phase commit (M4)",
        "argosy.txn.client.commit.one_phase:OnePhaseSender._query_after_range_change",
    ),
    CoverageProbe(
        "txn: commit found after a range change (M4)",
        "argosy.txn.client.commit.one_phase:OnePhaseSender._query_after_range_change",
        lambda _, result: type(result) is Committed,
        hours=RARE_PROBE_HOURS,
    ),
    CoverageProbe(
        "txn: client queries the transaction status",
        "argosy.txn.client.commit.two_phase:TwoPhaseSender._look_up_status",
    ),
    CoverageProbe(
        "txn: intent resolved by a conflicting request", "argosy.txn.coordinator.intent_resolver:IntentResolver.resolve"
    ),
    CoverageProbe(
        "txn: resolver finds the transaction record (X1)",
        "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
        _resolver_received(CheckTxnStatus, TxnStatusResponse, lambda _, reply: reply.commit_ts is not None),
    ),
    CoverageProbe(
        "txn: resolver finds all intents and commits (X2)",
        "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
        _resolver_received(
            PutTxnRecord, TxnRecordResponse, lambda args, reply: bool(args[0].commit_ts and reply.commit_ts)
        ),
    ),
    CoverageProbe(
        "txn: resolver aborts the transaction (X3)",
        "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
        _resolver_received(
            PutTxnRecord, TxnRecordResponse, lambda args, reply: not args[0].commit_ts and not reply.commit_ts
        ),
    ),
    CoverageProbe(
        "txn: resolver rolls back a missing intent (X3)",
        "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
        _resolver_received(RollbackKey, RolledBack, lambda args, _: not args[0].is_primary),
    ),
    CoverageProbe(
        "txn: missing intent arrives before its rollback (X3)",
        "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
        _resolver_received(RollbackKey, RollbackRefused, lambda *_: 1),
    ),
    CoverageProbe(
        "txn: resolver rolls back the primary (X4)",
        "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
        _resolver_received(RollbackKey, RolledBack, lambda args, _: args[0].is_primary),
    ),
    CoverageProbe("txn: min_start_ts raised (F5)", "argosy.txn.requests.gc:RaiseMinStartTs.apply"),
    CoverageProbe(
        "txn: resolution refused below the safe point (F4)",
        "argosy.txn.requests.resolve:ResolutionCommand.apply",
        _applied_with_reply(StartTsTooOld),
        hours=RARE_PROBE_HOURS,
    ),
    CoverageProbe(
        "txn: garbage rows removed (F5)",
        "argosy.txn.requests.gc:RemoveGarbage.apply",
        lambda _, result: result.reply.removed,
    ),
    CoverageProbe("txn: large transaction pushed (B3)", "argosy.ranges.state.mvcc:MvccStorage.note_commit_bound"),
    CoverageProbe("txn: large transaction refreshes (B5)", "argosy.ranges.state.mvcc:MvccStorage.refresh_span_again"),
    CoverageProbe(
        "txn: large commit overtaken (B5)",
        "argosy.txn.requests.large:CommitLargeTxn.admit",
        _rejected_with_reply(TimestampPushed),
    ),
    CoverageProbe("txn: large transaction finished (B7)", "argosy.txn.requests.large:EndLargeTxn.execute"),
)

SQL_PROBES = (
    CoverageProbe(
        "sql: statement sees a new catalog version",
        "argosy.sql.storage.catalog:SchemaCache.current",
        lambda _, result: not result.tables,
    ),
    CoverageProbe(
        "sql: statement writes during an index backfill",
        "argosy.sql.executor.writes.statement:WritePlan.execute",
        lambda args, _: any(entries.index.building for entries, *_ in args[0].change.encoder._indexes),
    ),
    CoverageProbe("sql: duplicate key rejected", "argosy.sql.executor.references.uniqueness:unique_violation"),
    CoverageProbe("sql: index backfilled in batches", "argosy.sql.statements.index:run_backfill"),
    CoverageProbe(
        "sql: session resumes another's backfill", "argosy.sql.statements.index:_can_resume", _result_is_true
    ),
    CoverageProbe("sql: failed backfill removed", "argosy.sql.statements.index:_drop_index", hours=RARE_PROBE_HOURS),
    CoverageProbe("sql: scan served by a block", "argosy.txn.evaluation.blocks:SliceReader._serve"),
    CoverageProbe("sql: block patched", "argosy.txn.evaluation.blocks:SliceReader._patch", _result_is_true),
    CoverageProbe("sql: block widened", "argosy.txn.evaluation.blocks:SliceReader._add_columns", _result_is_true),
    CoverageProbe("sql: index dropped", "argosy.sql.statements.schema.removal:drop_index"),
    CoverageProbe("sql: dropped data purged", "argosy.sql.statements.table:purge_dropped"),
    CoverageProbe("sql: dropped span cleared", "argosy.ranges.state.mvcc:MvccStorage.clear_span"),
)

PROBES: tuple[CoverageProbe, ...] = (*RAFT_PROBES, *NODE_PROBES, *RANGE_PROBES, *TXN_PROBES, *SQL_PROBES)
