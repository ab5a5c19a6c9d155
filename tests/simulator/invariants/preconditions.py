"""Checks that a replica's actions were justified by its state and by the messages that it had received.

These rules guard against races so rare that hours of client histories may not reveal a violation, so they are checked
directly:

- A read without a lease is not answered in the step in which it arrived, because it needs its own ReadIndex round (rule
  P4).
- A proxied request is not reported as having had no effect merely because its connection was lost (rule F2).
- A transaction status, and the refusal of a one-phase commit, agree with the stored versions and rollback records
  (rules X1 and C2).
- `TimestampPushed` is returned only if a key's logical timestamps are exhausted, and so never when an entry is applied
  (rules C2 and C3).
- A merge keeps writes above all reads of the right-hand range, and an aborted merge cannot be committed (rule M3).
- A node does not support a peer that cannot have heard from it, and a vote request does not end its support (rules P7
  and P3).
- A quiesced replica has no uncommitted entries (rule Z1), and the passes visit every other steady leader (rule Z12).
- A snapshot holds the rows of its own span, and overlaps no other replica on the node.
- A disk never holds the log of a split's right-hand range without the split itself.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, cast

from argosy.node.base.pauses import MARGIN_SECONDS_MAX
from argosy.node.liveness.support import ECHO_AGE_FACTOR, LOAD_MARGIN_SECONDS_MAX, SupportGrant
from argosy.node.protocol.events import RAFT, SUPPORT, Frame
from argosy.node.protocol.messages import Done, NotLeader
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.lease import is_fortifying
from argosy.node.raft.membership import node_of
from argosy.node.raft.messages import VoteRequest
from argosy.node.raft.rows import decode_row
from argosy.node.raftstore.inbox import decode_support_messages
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.replica.lifecycle import initialized_replicas
from argosy.ranges.base.keys import ROLLBACK_SUFFIX, encode_key
from argosy.ranges.base.timestamp import next_timestamp
from argosy.ranges.state.merge import AbortMerge, CommitMerge, MergeCommitted
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.txn.protocol.replies import (
    READ_RESPONSES,
    ReadConflict,
    TimestampPushed,
    TxnStatusResponse,
)
from argosy.txn.requests.compute import ComputeRequest
from argosy.txn.requests.conditional import Add, ConditionalPut
from argosy.txn.requests.count import CountRequest
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.locked_commit import CheckedPrewrite
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import CheckTxnStatus, ReadRequest, ScanRequest
from argosy.txn.requests.spans import ScanSpans
from argosy.txn.requests.versioned import ProbeScan, ScanHeads, VersionedRead
from argosy.txn.requests.write import ExactCommit, OnePhaseCommit, Prewrite


class PreconditionChecker:
    """A checker of protocol preconditions. It is valid only while clocks stay within their drift bound."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._latest_read_ts: dict[int, int] = {}  # group -> highest timestamp at which it was read
        self._checks: dict[type, Callable[[Any, Request, Any], str]] = {
            ReadRequest: self._check_read,
            GetRequest: self._check_read,
            ScanRequest: self._check_read,
            ScanSpans: self._check_read,
            CountRequest: self._check_read,
            ComputeRequest: self._check_read,
            VersionedRead: self._check_read,
            ScanHeads: self._check_read,
            ProbeScan: self._check_read,
            CommitMerge: self._check_commit_merge,
            AbortMerge: _check_abort_merge,
            CheckTxnStatus: _check_txn_status,
            OnePhaseCommit: _check_one_phase_commit,
            ExactCommit: _check_one_phase_commit,
            Prewrite: _check_pushed,
            CheckedPrewrite: _check_pushed,
            Put: _check_pushed,
            ConditionalPut: _check_pushed,
            Add: _check_pushed,
        }
        cluster.step_observers.append(self.after_step)
        cluster.world.network.on_frame_blocked = check_blocked_frame

    def attach(self, process: SimNode, store: Any) -> None:
        """Intercept the replies of a newly started `ObservedStore`."""
        reply, checks = store.reply, self._checks | {ProxyRequest: partial(_check_proxied, store)}

        def checked_reply(request: Request, response: Any) -> None:
            check = checks.get(type(request.message))
            if check is not None and (error := check(store.replicas.by_group.get(request.group_id), request, response)):
                raise Violation(f"{process}, group {request.group_id}: {error}")
            reply(request, response)

        store.reply = checked_reply

    def _check_read(self, replica: Any, request: Request, response: Any) -> str:
        if type(response) not in READ_RESPONSES:
            return ""
        self._latest_read_ts[replica.group_id] = max(response.read_ts, self._latest_read_ts.get(replica.group_id, 0))
        single_voter = len(replica.configuration.voters) == 1 or len(replica.raft.configuration.voters) == 1
        if request.arrived_at == replica.store.now >= replica.raft.lease_until and not single_voter:
            return "served a read without a lease or a ReadIndex round"
        return ""

    def _check_commit_merge(self, replica: Any, request: Request, response: Any) -> str:
        read_ts = self._latest_read_ts.get(cast(CommitMerge, request.message).right.group_id, 0)
        if type(response) is MergeCommitted and replica.machine.leader_state.low_water_mark < read_ts:
            return f"accepts writes below {read_ts}, the timestamp of a read of the merged right-hand range"
        return ""

    def after_step(self, process: SimNode, replicas: Sequence[Any]) -> None:
        """Check these replicas, which may have changed in the node's last step."""
        for replica in replicas:
            raft = replica.raft
            if raft.quiesced and raft.commit < raft.log.last_index:
                raise Violation(f"{process} is quiesced in group {replica.group_id} with uncommitted entries")
            if raft.steady and not node_of(raft.configuration, raft.leader):
                raise Violation(f"{process} has no timer in group {replica.group_id}, whose leader is no member")
            is_busy_leader = raft.steady and not raft.quiesced and raft.leader_state is not None
            if is_busy_leader and not process.store.steady.is_due_for_pass(replica):
                raise Violation(f"{process} leads group {replica.group_id} with neither a timer nor a pass")
            if raft.fortified_leader is not None and raft.fortified_leader.term < raft.term:
                _check_term_increase(process, replica)
            if replica.restoring:
                self._check_snapshot(process, replica)
        store: Any = process.port
        # With an empty apply queue, all committed entries have been replayed, unless their replica was quarantined.
        if store.replicas._logs_without_state and not store._apply_queue and not process.was_repaired:
            if any(each.raft.applied < each.raft.applying for each in store.replicas.by_group.values()):
                return  # Entries wait for the disk.
            for group_id, log in store.replicas._logs_without_state.items():
                if log.base != (0, 0) or log.entries:
                    raise Violation(
                        f"{process} has a log of group {group_id}, but has not applied the split that created it"
                    )

    def _check_snapshot(self, process: SimNode, replica: Any) -> None:
        first, last = replica.machine.span()
        if (
            replica.group_id,
            replica.raft.pending_snapshot.base.index,
            first,
            last,
        ) not in self._cluster.safety.snapshot_exports:
            raise Violation(f"{process} restores group {replica.group_id} from a snapshot of another span")
        for other, machine in initialized_replicas(process.store.replicas.by_group):
            start, end = machine.span()
            if other is not replica and first < end and start < last:
                raise Violation(
                    f"{process} restores a snapshot of group {replica.group_id} that overlaps its replica of "
                    f"group {other.group_id}"
                )


def _check_proxied(store: Any, _: Any, request: Request, response: Any) -> str:
    """Check that a proxied request is refused for lack of a connection only in the step in which it arrived.

    A later refusal must have come from the target, over the connection.
    """
    node = cast(ProxyRequest, request.message).node
    if type(response) is NotLeader and request.arrived_at < store.now and node not in store.outbox.connection_by_node:
        return f"refused a request that it had already proxied to node {node}"
    return ""


def _check_abort_merge(replica: Any, request: Request, response: Any) -> str:
    message = cast(AbortMerge, request.message)
    if type(response) is Done and replica.machine.finished_merge_id < message.merge_id:
        return f"aborted merge {message.merge_id}, but could still commit it"
    return ""


def _check_txn_status(replica: Any, request: Request, response: Any) -> str:
    message, undecided = (
        cast(CheckTxnStatus, request.message),
        type(response) is TxnStatusResponse and response.commit_ts is None,
    )
    if undecided and replica.machine.mvcc.find_commit_ts(message.primary, message.txn_id, message.start_ts):
        return f"reported transaction {message.txn_id.hex()} as undecided, but its primary key has a committed version"
    return ""


def _check_one_phase_commit(replica: Any, request: Request, response: Any) -> str:
    message = cast(OnePhaseCommit, request.message)
    if type(response) is ReadConflict and replica.machine.mvcc.view.get(
        encode_key(message.writes[0][0]), ROLLBACK_SUFFIX + message.txn_id
    ):
        return f"evaluated transaction {message.txn_id.hex()} despite its rollback record"
    return _check_pushed(replica, request, response)


def _check_pushed(replica: Any, request: Request, response: Any) -> str:
    """Check that `TimestampPushed` is returned only if some key has no logical timestamp left.

    A leader chooses each key's commit timestamp above all stored and in-flight writes, and applies its entries in that
    order. An intent that is resolved meanwhile is resolved after them. The same check must therefore never fail when
    the entry is applied.
    """
    if type(response) is not TimestampPushed:
        return ""
    message: Any = request.message
    leader_state = replica.machine.leader_state
    for key in [message.key] if type(message) in (Put, ConditionalPut, Add) else [key for key, *_ in message.writes]:
        newest = replica.machine.mvcc.intent_and_latest(encode_key(key))[1]
        if leader_state is not None and not next_timestamp(
            max(leader_state.max_read_ts(key), newest, *leader_state.in_flight.get(key, ()))
        ):
            return ""
    return f"pushed transaction {message.txn_id.hex()}, although all of its keys have a free timestamp"


def _check_term_increase(process: SimNode, replica: Any) -> None:
    """Check that a term increase in this step was not caused only by vote requests that support forbids."""
    raft, frames = replica.raft, [each for each in process.stepper.last_events if type(each) is Frame]
    if process.log_store.submitted_log(replica.group_id).term == raft.term or any(
        each.kind == SUPPORT for each in frames
    ):
        return  # The support may have begun after the vote request.
    forbidden = [
        type(message) is VoteRequest and not message.forced and is_fortifying(raft, row[2])
        for frame in frames
        if frame.kind == RAFT
        for row in frame.payload
        if row[1] == replica.group_id and (message := decode_row(row)).term == raft.term
    ]
    if forbidden and all(forbidden):
        raise Violation(
            f"{process} supports the leader of group {replica.group_id}, but adopted term {raft.term} from a candidate"
        )


def check_blocked_frame(source: Any, frame: Frame, seconds: float) -> None:
    """Check that a frame on a path that has been blocked for too many `seconds` grants no support (rule P7).

    A node that has paused lately may add its margin (rule Z8). That may have fallen later in the same step.
    A saturated node may add the margin of rule Z9.
    """
    if frame.kind != SUPPORT:
        return
    support = source.store.liveness.support
    margin = MARGIN_SECONDS_MAX if support._pauses._pauses else min(support._load_margin, LOAD_MARGIN_SECONDS_MAX)
    echo_age = ECHO_AGE_FACTOR * source.store.settings.support_seconds + margin
    max_silence = echo_age / (1 - source.world.clock_rate_error)
    if seconds > max_silence and SupportGrant in map(type, decode_support_messages(frame.payload)):
        raise Violation(f"{source} granted support to a node that has not heard from it for {seconds:.2f} s")
