"""What a soak should reach, floor by floor, and where each is seen.

Owns the list only. A name begins with the floor, then says what happened; the rules of transactions and promises are
those of txn/__init__.py and node/liveness/support.py. Read next: argosy/testing/runner/coverage.py.
"""

from collections.abc import Sequence
from typing import Any

from argosy.node.base.config import SNAPSHOT_CHUNKS_IN_FLIGHT
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader
from argosy.node.protocol.state_machine import Answer
from argosy.node.raft.messages import Configuration, Role
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.ranges.placement.protocol.decommission import NodePlanResponse
from argosy.testing.runner.coverage import CoverageProbe, HitCounter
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
    CoverageProbe("raft: an election is won", "argosy.node.raft.leader:become_leader"),
    CoverageProbe("raft: a pre-vote is lost", "argosy.node.raft.candidate:_tally_votes", _election_lost(True)),
    CoverageProbe("raft: a vote is lost", "argosy.node.raft.candidate:_tally_votes", _election_lost(False)),
    CoverageProbe("raft: a leader steps down", "argosy.node.raft.leader:step_down"),
    # in runs without leases
    CoverageProbe("raft: a leader hears no quorum", "argosy.node.raft.leader_tick:_lost_quorum", _result_is_true),
    CoverageProbe("raft: a leader's disk stalls", "argosy.node.raft.leader_tick:_is_disk_stalled", _result_is_true),
    CoverageProbe("raft: a leader lacks support (Z6)", "argosy.node.raft.leader_tick:_lost_support", _result_is_true),
    CoverageProbe("raft: a leadership round, without a lease", "argosy.node.raft.leader:start_read_round"),
    CoverageProbe("raft: a hand-over is heard (P5)", "argosy.node.raft.candidate:on_timeout_now"),
    CoverageProbe("raft: a hand-over fails", "argosy.node.raft.leader_tick:_transfer_timed_out", _result_is_true),
    CoverageProbe("raft: an Append is refused", "argosy.node.raft.leader:on_append_reject"),
    CoverageProbe("raft: a follower's log is truncated", "node.raft.log:RaftLog._truncate"),
    CoverageProbe("raft: a log is compacted", "node.raft.log:RaftLog.compact"),
    CoverageProbe("raft: members change", "argosy.node.raft.membership:next_configuration", _config_changed(lambda *_: 1)),
    CoverageProbe("raft: a joint configuration", "argosy.node.raft.membership:next_configuration", _config_changed(lambda _, new: bool(new.outgoing))),
    CoverageProbe("raft: a joint configuration is left", "argosy.node.raft.membership:leave_joint"),
    CoverageProbe("raft: a learner comes", "argosy.node.raft.membership:next_configuration",
          _config_changed(lambda now, new: bool(set(new.learners) - set(now[0].learners)))),
    CoverageProbe("raft: a learner becomes a voter", "argosy.node.raft.membership:next_configuration",
          _config_changed(lambda now, new: bool(set(new.voters) & set(now[0].learners)))),
    CoverageProbe("raft: a group goes to sleep (Z1)", "argosy.node.raft.quiescence:maybe_quiesce", _result_is_true),
    CoverageProbe("raft: a request wakes a group (Z4)", "argosy.node.raft.quiescence:on_unquiesce"),
    CoverageProbe("raft: a bound follower asks its leader (Z4)", "argosy.node.raft.quiescence:probe_leader"),
    CoverageProbe("raft: a leader's stop is heard (Z2)", "argosy.node.raft.quiescence:on_stepped_down"),
    CoverageProbe("raft: a promise lapses (P2)", "argosy.node.raft.lease:on_support_withdrawn"),
)  # fmt: skip

NODE_PROBES = (
    CoverageProbe("node: a snapshot is begun", "argosy.node.replica.snapshots:SnapshotManager.queue_snapshot"),
    CoverageProbe(
        "node: a snapshot is sent", "argosy.node.raft.leader:on_snapshot_sent", lambda a, _: a[1].base is not None
    ),
    CoverageProbe(
        "node: a snapshot waits for its follower's node",
        "argosy.node.replica.snapshots:SnapshotManager._send_chunks",
        lambda a, _: len(a[-1].chunks) >= SNAPSHOT_CHUNKS_IN_FLIGHT,
    ),
    CoverageProbe(
        "node: a snapshot has to begin anew", "argosy.node.raft.leader:on_snapshot_sent", lambda a, _: a[1].base is None
    ),
    CoverageProbe("node: a snapshot is installed", "argosy.node.replica.snapshots:SnapshotManager.on_restored"),
    CoverageProbe("node: an offered snapshot is not taken", "argosy.node.raft.follower:on_not_restored"),
    CoverageProbe(
        "node: a reader nearby waits for an index", "argosy.node.replica.follower_reads:FollowerReads._request_grant"
    ),
    CoverageProbe("node: a right side of a merge ends", "argosy.node.replica.lifecycle:ReplicaManager.apply_merge"),
    CoverageProbe("node: a right side of a split begins", "argosy.node.replica.lifecycle:ReplicaManager.apply_split"),
    CoverageProbe("node: a replica is dropped", "argosy.node.replica.lifecycle:ReplicaManager.remove"),
    CoverageProbe(
        "node: a node answers for a replica that has left", "argosy.node.raftstore.inbox:_reply_for_removed_replica"
    ),
    CoverageProbe(
        "node: a command is refused for want of room",
        "argosy.node.admission.disk:DiskAdmission._decide",
        _result_is_true,
    ),
    CoverageProbe("node: the digests of replicas are compared", "argosy.node.raftstore.scrub:compare_digests"),
    CoverageProbe(
        "node: a quarantined replica is removed", "argosy.node.replica.lifecycle:ReplicaManager._end_quarantine"
    ),
    CoverageProbe(
        "node: a group is handed on for want of room",
        "argosy.node.replica.leader_drain:_pick_transfer_target",
        _result_is_true,
    ),
    CoverageProbe("node: a disk fails for good", "argosy.node.raftstore.store:Store._on_failed"),
    CoverageProbe(
        "node: commands gather for the journal",
        "argosy.node.raftstore.dispatcher:Dispatcher.release_batches",
        _result_is_true,
    ),
    CoverageProbe(
        "node: a query of its own is answered at once",
        "argosy.node.raftstore.local_reads:LocalReader.try_read",
        _result_is_true,
    ),
    CoverageProbe("node: applying waits for the journal", "argosy.node.raftstore.store:Store.schedule_apply"),
    CoverageProbe(
        "node: links of a node are lost with flows on them", "argosy.node.base.coroutine:CoroutineRunner.on_disconnect"
    ),
)

RANGE_PROBES = (
    CoverageProbe("ranges: a copy is not answered", "argosy.ranges.routing.router:Router._handle_routing_error", _retried_after(type(None))),
    CoverageProbe("ranges: a copy is sent on: not the leader", "argosy.ranges.routing.router:Router._handle_routing_error", _retried_after(NotLeader)),
    CoverageProbe("ranges: a copy is sent on: no such group", "argosy.ranges.routing.router:Router._handle_routing_error", _retried_after(GroupNotFound)),
    CoverageProbe("ranges: a copy is sent again: busy", "argosy.ranges.routing.router:Router._handle_routing_error", _retried_after(Busy)),
    CoverageProbe("ranges: a copy is sent again: not yet", "argosy.ranges.routing.router:Router._handle_routing_error", _retried_after(RangeNotReady)),
    CoverageProbe("ranges: a copy is sent again: the span has changed (M1)", "argosy.ranges.routing.router:Router._handle_routing_error", _retried_after(EpochNotMatch)),
    CoverageProbe("ranges: a split is applied", "argosy.ranges.state.state_machine:RangeStateMachine.split"),
    CoverageProbe("ranges: a range freezes (M3)", "argosy.ranges.state.state_machine:RangeStateMachine.prepare_merge"),
    CoverageProbe("ranges: a range takes over its neighbour (M3)", "argosy.ranges.state.state_machine:RangeStateMachine.commit_merge"),
    CoverageProbe("ranges: a merge is forgone (M3)", "argosy.ranges.state.merge:AbortMerge.apply",
          lambda _, result: type(result.reply) is Done),
    CoverageProbe("ranges: a range thaws (M3)", "argosy.ranges.state.merge:RollbackMerge.apply"),
    CoverageProbe("ranges: a leader gives leave to read (R1, R2)", "argosy.txn.requests.follower_read:FollowerReadIndex.read"),
    CoverageProbe("ranges: a new leader raises its low-water mark (L2)", "argosy.ranges.state.timestamp_cache:RangeLeaderState.raise_low_water_mark"),
    CoverageProbe("ranges: a floor or a version pushes a C", "argosy.ranges.state.timestamp_cache:RangeLeaderState.choose_commit_ts",
          lambda args, result: result > args[2]),
    CoverageProbe("ranges: a read waits for a write (R1)", "argosy.ranges.state.state_machine:RangeStateMachine.wait_for_write"),
    CoverageProbe("ranges: somebody waits for an intent (R3)", "argosy.ranges.state.state_machine:RangeStateMachine.wait_for_intent"),
    CoverageProbe("ranges: somebody waits for a verdict", "argosy.ranges.state.state_machine:RangeStateMachine.wait_for_txn"),
    CoverageProbe("placement: members are changed", "argosy.ranges.placement.controller.controller:OperatorController._change_replicas", _result_is_true),
    CoverageProbe("placement: leadership is moved", "argosy.ranges.placement.controller.controller:OperatorController._transfer_leader", _result_is_true),
    CoverageProbe("placement: ranges are merged", "argosy.ranges.placement.controller.merge:_finish", _result_is_true),
    CoverageProbe("placement: a merge is settled by a later leader", "argosy.ranges.placement.controller.controller:OperatorController._resolve_merge"),
    CoverageProbe("placement: a node is planned to go", "argosy.ranges.placement.controller.decommission:Decommissioner._plan", _result_is_plan),
    CoverageProbe("placement: a range is split", "argosy.ranges.placement.controller.controller:OperatorController._split", _result_is_true),
    CoverageProbe("placement: a range is split for its size", "argosy.ranges.placement.controller.controller:OperatorController._split",
          lambda args, result: result and args[3] is None),
    CoverageProbe("placement: a range is split for its load", "argosy.ranges.placement.controller.controller:OperatorController._split_by_load", _result_is_true,
          hours=RARE_PROBE_HOURS),
    CoverageProbe("placement: cold ranges are to merge", "argosy.ranges.placement.scheduler.projection:ProjectedView.plan_merge"),
)  # fmt: skip

TXN_PROBES = (
    CoverageProbe("txn: a put was applied before (C2a)", "argosy.txn.requests.put:PutBatch.apply", _count_replayed_puts),
    CoverageProbe("txn: one range, one entry (C2)", "argosy.txn.client.committer:TxnCommitter._commit_one_phase", lambda _, result: bool(result[1])),
    CoverageProbe("txn: a Write was applied before (C2)", "argosy.txn.requests.write:OnePhaseCommit.apply", _is_replayed_commit),
    CoverageProbe("txn: a Write meets Conflict", "argosy.txn.requests.write:OnePhaseCommit.apply", _applied_with_reply(ReadConflict)),
    CoverageProbe("txn: a Write meets Locked", "argosy.txn.requests.write:OnePhaseCommit.apply", _applied_with_reply(Locked)),
    CoverageProbe("txn: a Write is barred", "argosy.txn.requests.write:OnePhaseCommit.apply", _applied_with_reply(TxnAborted), hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: a Write meets Above", "argosy.txn.requests.write:OnePhaseCommit.admit", _rejected_with_reply(OnePhaseRejected)),
    CoverageProbe("txn: several ranges (C3)", "argosy.txn.client.committer:TxnCommitter._commit_two_phase"),
    CoverageProbe("txn: a Prewrite meets Conflict", "argosy.txn.evaluation.intents:apply_prewrite", _applied_with_reply(ReadConflict)),
    CoverageProbe("txn: a Prewrite meets Locked", "argosy.txn.evaluation.intents:apply_prewrite", _applied_with_reply(Locked)),
    # Pushed is said at admission; that it never is at application is checked (grounds.py).
    CoverageProbe("txn: a Prewrite meets Pushed", "argosy.txn.evaluation.intents:admit_prewrite", _rejected_with_reply(TimestampPushed)),
    CoverageProbe("txn: a Write meets Pushed", "argosy.txn.requests.write:OnePhaseCommit.admit", _rejected_with_reply(TimestampPushed)),
    CoverageProbe("txn: a put meets Pushed", "argosy.txn.evaluation.put:admit_put", _rejected_with_reply(TimestampPushed), hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: an implicit commit (C4)", "argosy.txn.coordinator.coordinator:TxnCoordinator.commit",
          lambda args, result: type(result) is Committed and (args[1].reads_in_write_set or result.commit_ts == args[1].start_ts)),
    CoverageProbe("txn: an explicit commit (C5)", "argosy.txn.coordinator.coordinator:TxnCoordinator._commit_explicitly",
          lambda _, result: type(result) is Committed),
    CoverageProbe("txn: a check finds a Conflict (C5)", "argosy.txn.coordinator.coordinator:TxnCoordinator._refresh",
          lambda _, result: type(result) is ReadConflict),
    CoverageProbe("txn: an attempt gives up by a verdict (F3)", "argosy.txn.coordinator.coordinator:TxnCoordinator._abort"),
    CoverageProbe("txn: an attempt is barred (F3)", "argosy.txn.client.committer:TxnCommitter.rollback_key", lambda _, result: result == 0),
    CoverageProbe("txn: a bar comes too late (F3)", "argosy.txn.client.committer:TxnCommitter.rollback_key", _result_is_true, hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: a range changes under a Write (M4)", "argosy.txn.client.committer:TxnCommitter._query_after_range_change"),
    CoverageProbe("txn: a Write before a range changed is found (M4)", "argosy.txn.client.committer:TxnCommitter._query_after_range_change", _result_is_true,
          hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: a caller asks for the fate", "argosy.txn.client.committer:TxnCommitter._determine_outcome",
          lambda args, _: type(args[3]) not in (Committed, ReadConflict, TxnAborted)),
    CoverageProbe("txn: an intent is settled by who met it", "argosy.txn.coordinator.intent_resolver:IntentResolver.resolve"),
    CoverageProbe("txn: X1 the verdict is there", "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
          _resolver_received(CheckTxnStatus, TxnStatusResponse, lambda _, reply: reply.commit_ts is not None)),
    CoverageProbe("txn: X2 all are there: committed by a settler", "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
          _resolver_received(PutTxnRecord, TxnRecordResponse, lambda args, reply: bool(args[0].commit_ts and reply.commit_ts))),
    CoverageProbe("txn: X3 aborted by a settler", "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
          _resolver_received(PutTxnRecord, TxnRecordResponse, lambda args, reply: not args[0].commit_ts and not reply.commit_ts)),
    CoverageProbe("txn: X3 a missing key is barred", "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
          _resolver_received(RollbackKey, RolledBack, lambda args, _: not args[0].is_primary)),
    CoverageProbe("txn: X3 a missing key has come meanwhile", "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
          _resolver_received(RollbackKey, RollbackRefused, lambda *_: 1)),
    CoverageProbe("txn: X4 the primary is barred", "argosy.txn.coordinator.intent_resolver:IntentResolver._call",
          _resolver_received(RollbackKey, RolledBack, lambda args, _: args[0].is_primary)),
    CoverageProbe("txn: a range is closed (F5)", "argosy.txn.requests.gc:RaiseMinStartTs.apply"),
    CoverageProbe("txn: an ending is refused by the safe point (F4)", "argosy.txn.requests.resolve:ResolutionCommand.apply", _applied_with_reply(StartTsTooOld),
          hours=RARE_PROBE_HOURS),
    CoverageProbe("txn: rows are collected (F5)", "argosy.txn.requests.gc:CollectGarbage.apply", lambda _, result: result.reply.removed),
)  # fmt: skip

SQL_PROBES = (
    CoverageProbe("sql: a statement meets a new catalog", "argosy.sql.storage.catalog:SchemaCache.current",
          lambda _, result: not result.tables),
    CoverageProbe("sql: a statement writes while an index is built", "argosy.sql.executor.write:WriteExecutor.execute",
          lambda args, _: any(entries.index.building for entries, *_ in args[0]._writer._indexes)),
    CoverageProbe("sql: a value that is there twice is refused", "argosy.sql.executor.write_buffer:WriteBuffer._duplicate_key_error"),
    CoverageProbe("sql: an index is built in portions", "argosy.sql.statements.index:run_backfill"),
    CoverageProbe("sql: somebody goes on with another one's index", "argosy.sql.statements.index:_can_resume", _result_is_true),
    CoverageProbe("sql: an index is dropped", "argosy.sql.statements.index:_drop_index"),
    CoverageProbe("sql: what was dropped is removed", "argosy.sql.statements.table:purge_dropped"),
)  # fmt: skip

PROBES: tuple[CoverageProbe, ...] = (*RAFT_PROBES, *NODE_PROBES, *RANGE_PROBES, *TXN_PROBES, *SQL_PROBES)
