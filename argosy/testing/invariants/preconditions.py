"""Whether a replica had grounds for what it did, by what it held and had heard at that moment.

Owns `Grounds`. These rules guard against coincidences so rare that hours of histories show nothing where one of them is
broken; so they are looked at themselves:

    a query without a lease     is not answered in the step that it came in: no round is that quick     (P4, traps 5)
    a copy that was passed on   is not said to have done nothing because its link is gone                         (F2)
    a fate, a refused Write     go by the versions and bars that are there                                    (X1, C2)
    Pushed                      is said only where a key's sub-steps are used up, so never of an entry        (C2, C3)
    a merge                     keeps writes above what was read on the right; one that is forgone is over        (M3)
    a promise                   is not made to who cannot have heard us, and no request for a vote ends it    (P7, P3)
    who sleeps                  holds nothing that is not committed                                               (Z1)
    a snapshot                  holds the rows of its own span, which no other replica here has         (traps 13, 15)
    the log of a right side     is not on a disk that does not know of its split                             (traps 4)

Does not own what is said ahead of the disk (promises.py). Read next: argosy/testing/sim/mvcc_model.py.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, cast

from argosy.node.liveness.support import ECHO_AGE_FACTOR, SupportGrant
from argosy.node.protocol.events import RAFT, SUPPORT, Frame
from argosy.node.protocol.messages import Done, NotLeader
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.lease import is_fortifying
from argosy.node.raft.messages import VoteRequest
from argosy.node.raftstore.inbox import decode_raft_messages, decode_support_messages
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.replica.lifecycle import initialized_replicas
from argosy.ranges.base.keys import ROLLBACK_SUFFIX, encode_key
from argosy.ranges.base.timestamp import next_timestamp
from argosy.ranges.state.merge import AbortMerge, CommitMerge, MergeCommitted
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.txn.protocol.replies import ReadConflict, ReadResponse, ScanResponse, TimestampPushed, TxnStatusResponse
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import CheckTxnStatus, ReadRequest, ScanRequest
from argosy.txn.requests.write import OnePhaseCommit, Prewrite


class PreconditionChecker:
    """Listens to a cluster whose clocks keep their bound."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._latest_read_ts: dict[int, int] = {}  # group -> the latest time at which it was read
        self._checks: dict[type, Callable[[Any, Request, Any], str]] = {
            ReadRequest: self._check_read,
            ScanRequest: self._check_read,
            CommitMerge: self._check_commit_merge,
            AbortMerge: _check_abort_merge,
            CheckTxnStatus: _check_txn_status,
            OnePhaseCommit: _check_one_phase_commit,
            Prewrite: _check_pushed,
            Put: _check_pushed,
        }
        cluster.step_observers.append(self.after_step)
        cluster.world.network.on_frame_blocked = check_blocked_frame

    def attach(self, process: SimNode, store: Any) -> None:
        """Listen to a `WatchedHost` from its start on."""
        reply, checks = store.reply, self._checks | {ProxyRequest: partial(_check_proxied, store)}

        def answered(request: Request, response: Any) -> None:
            check = checks.get(type(request.message))
            if check is not None and (error := check(store.replicas.by_group.get(request.group_id), request, response)):
                raise Violation(f"{process}, group {request.group_id}, {error}")
            reply(request, response)

        store.reply = answered

    def _check_read(self, replica: Any, request: Request, response: Any) -> str:
        if type(response) is not ReadResponse and type(response) is not ScanResponse:
            return ""
        self._latest_read_ts[replica.group_id] = max(response.read_ts, self._latest_read_ts.get(replica.group_id, 0))
        single_voter = len(replica.configuration.voters) == 1 or len(replica.raft.configuration.voters) == 1
        if request.arrived_at == replica.store.now >= replica.raft.lease_until and not single_voter:
            return "answers a read without a lease, and has asked nobody"
        return ""

    def _check_commit_merge(self, replica: Any, request: Request, response: Any) -> str:
        read = self._latest_read_ts.get(cast(CommitMerge, request.message).right.group_id, 0)
        if type(response) is MergeCommitted and replica.machine.leader_state.low_water_mark < read:
            return f"lets in writes below {read}, at which its right side was read"
        return ""

    def after_step(self, process: SimNode, replicas: Sequence[Any]) -> None:
        """Look at these groups, which may have changed in the node's last step."""
        for replica in replicas:
            raft = replica.raft
            if raft.quiesced and raft.commit < raft.log.last_index:
                raise Violation(f"{process} sleeps in group {replica.group_id} with entries that are not committed")
            if raft.fortified_leader is not None and raft.fortified_leader.term < raft.term:
                _check_term_increase(process, replica)
            if replica.restoring:
                self._check_snapshot(process, replica)
        store: Any = process.port
        # Without `_behind`, all that the journal calls committed is applied again, unless its replica was quarantined.
        if store.replicas._logs_without_state and not store._apply_queue and not process.was_repaired:
            for group_id, log in store.replicas._logs_without_state.items():
                if log.base != (0, 0) or log.entries:
                    raise Violation(f"{process} holds a log of group {group_id}, and does not know of its split")

    def _check_snapshot(self, process: SimNode, replica: Any) -> None:
        first, last = replica.machine.span()
        if (
            replica.group_id,
            replica.raft.pending_snapshot.base.index,
            first,
            last,
        ) not in self._cluster.safety.snapshot_exports:
            raise Violation(f"{process} restores group {replica.group_id} from the rows of another span")
        for other, machine in initialized_replicas(process.store.replicas.by_group):
            start, end = machine.span()
            if other is not replica and first < end and start < last:
                raise Violation(
                    f"{process} restores group {replica.group_id} over its replica of group {other.group_id}"
                )


def _check_proxied(store: Any, _: Any, request: Request, response: Any) -> str:
    """What finds no link is refused in the step that it came in; a later refusal has come by the link."""
    node = cast(ProxyRequest, request.message).node
    if type(response) is NotLeader and request.arrived_at < store.now and node not in store.outbox.connection_by_node:
        return f"refuses a copy that it has passed on to node {node}"
    return ""


def _check_abort_merge(replica: Any, request: Request, response: Any) -> str:
    message = cast(AbortMerge, request.message)
    if type(response) is Done and replica.machine.finished_merge_id < message.merge_id:
        return f"forgoes merge {message.merge_id}, and would still carry it out"
    return ""


def _check_txn_status(replica: Any, request: Request, response: Any) -> str:
    message, undecided = (
        cast(CheckTxnStatus, request.message),
        type(response) is TxnStatusResponse and response.commit_ts is None,
    )
    if undecided and replica.machine.mvcc.find_commit_ts(message.primary, message.txn_id, message.start_ts):
        return f"knows no fate of the attempt {message.txn_id.hex()}, whose primary has its version"
    return ""


def _check_one_phase_commit(replica: Any, request: Request, response: Any) -> str:
    message = cast(OnePhaseCommit, request.message)
    if type(response) is ReadConflict and replica.machine.mvcc.view.get(
        encode_key(message.writes[0][0]), ROLLBACK_SUFFIX + message.txn_id
    ):
        return f"goes on with the attempt {message.txn_id.hex()}, which is barred"
    return _check_pushed(replica, request, response)


def _check_pushed(replica: Any, request: Request, response: Any) -> str:
    """A leader chooses C_k above all that stands or is pending, and its entries are applied in that order; a version
    that comes of an intent meanwhile is settled behind them. So the same check at application is never to refuse."""
    if type(response) is not TimestampPushed:
        return ""
    message: Any = request.message
    memory = replica.machine.leader_state
    for key in [message.key] if type(message) is Put else [key for key, *_ in message.writes]:
        newest = replica.machine.mvcc.intent_and_latest(encode_key(key))[1]
        if memory is not None and not next_timestamp(
            max(memory.max_read_ts(key), newest, *memory.in_flight.get(key, ()))
        ):
            return ""
    return f"pushes the attempt {message.txn_id.hex()} back, though there is room above all of its keys"


def _check_term_increase(process: SimNode, replica: Any) -> None:
    """If its term rose in this step, then not only by requests that its promise forbids it to hear."""
    raft, frames = replica.raft, [each for each in process.stepper.last_events if type(each) is Frame]
    if process.log_store.submitted_log(replica.group_id).term == raft.term or any(
        each.kind == SUPPORT for each in frames
    ):
        return  # the promise may have begun after the request
    forbidden = [
        type(message) is VoteRequest and not message.forced and is_fortifying(raft, source)
        for frame in frames
        if frame.kind == RAFT
        for group_id, source, _, message in decode_raft_messages(frame.payload)
        if group_id == replica.group_id and message.term == raft.term
    ]
    if forbidden and all(forbidden):
        raise Violation(f"{process} is bound in group {replica.group_id}, and takes term {raft.term} from a candidate")


def check_blocked_frame(source: Any, frame: Frame, seconds: float) -> None:
    """A frame is sent on a way by which nothing has got through for so many seconds."""
    if frame.kind != SUPPORT:
        return
    max_silence = ECHO_AGE_FACTOR * source.store.settings.support_seconds / (1 - source.world.clock_rate_error)
    if seconds > max_silence and SupportGrant in map(type, decode_support_messages(frame.payload)):
        raise Violation(f"{source} supports a node that has not heard it for {seconds:.2f} s")
