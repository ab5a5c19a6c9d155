"""Queries at a replica that does not lead: one question to the leader for all that wait, then the own rows.

Owns what waits here for the leader's leave, or for the index that it named. Does not own what a query means, nor
what the leader checks before it permits (txn/requests/follower_read.py: R1, R2). Read next: txn/requests/follower_read.py.

    client            this replica                          the leader
      | Nearby ---------> | tick, if it wants one              |
      |                   | one question for all of a step --> | under its lease, or after a round: R1 and R2
      |                   | <------------- Permitted(index) -- |
      |                   | has that index been applied here?
      | <------ answer -- | the gates (M1) again, and the rows

Why it is right. The leader permits in one step with its check of the lease (L3, L4): no later leader had begun, all
writes at or below T that it had admitted are applied, and it lets in no more of them (R1, R2); a later leader lets in
none either (L2). Older leaders' writes are applied before it serves (L1). So every write at or below T stands in the
log at or below the index that it names, and that is committed: a replica that has applied it holds all of them, and
from then on for ever. The index is that of all that the leader has handed out for application, which is no less than
what it has applied. The span version of the question is the query's; the leader looks at it (M1), and the replica
again when it answers, in one step with the reading of the rows: it is the replica of that very span, whole, and no
split, merge or move has come between. Where the rows are being replaced by a snapshot's nothing is read.

Real time holds, for T is a tick asked for after the query came (O3), or one that its client was told before.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, cast

from argosy.node.base.config import KEYS_SCANNED_PER_STEP
from argosy.node.base.coroutine import Coro, Send, Sleep, Spawn
from argosy.node.protocol.messages import ReadIndexGrant
from argosy.node.protocol.requests import FollowerReadRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import ProbeLeader
from argosy.node.replica.context import StoreContext
from argosy.node.replica.replica import Replica

READS_PER_BATCH_MAX = 256  # queries that one question stands for
# for the leader's answer, and again for its index: then the client asks the leader itself
READ_INDEX_TIMEOUT_SECONDS = 0.35


@dataclass(eq=False, slots=True)
class _ReadGrant:
    """What the leader permitted, and who waits until its index is applied."""

    index: int
    query: Any
    requests: Sequence[Request]


class FollowerReads:
    """The queries of one node that wait for a leader elsewhere.

    1. A question leaves after every query that it stands for has come, and all of them name its span version.
    2. A query is in `_asking`, or in a question under way, or in one `_Leave`, or answered, or postponed.
    3. `awaited` holds a group exactly while an index is waited for there.
    """

    def __init__(self, store: StoreContext) -> None:
        self._store = store
        self._queued: dict[Replica, list[Request]] = {}
        self.awaiting_apply: dict[Replica, list[_ReadGrant]] = {}

    def handle_read(self, replica: Replica, request: Request) -> None:
        """Answer it from the rows, or ask the leader; where this replica leads it is a query like any other."""
        readable = replica.is_follower and self._is_readable(replica)
        if readable and self._try_serve(replica, request, None):
            return
        if not replica.is_follower or not replica.raft.leader:
            replica.handle_request(request)
        elif not readable:
            self._redirect_to_leader(replica, (request,))
        elif replica in self._queued:
            self._queued[replica].append(request)
        else:
            self._queued[replica] = [request]
            self._store.start_task(self._request_grants(replica))

    def _request_grants(self, replica: Replica) -> Coro[None]:
        """Runs when all that came in the same frames has been taken."""
        requests = self._queued.pop(replica)
        for first in range(0, len(requests), READS_PER_BATCH_MAX):
            yield Spawn(self._request_grant(replica, requests[first : first + READS_PER_BATCH_MAX]))

    def _request_grant(self, replica: Replica, requests: Sequence[Request]) -> Coro[None]:
        range_version, node = requests[0].range_version, replica.node_of(replica.raft.leader)
        self._redirect_to_leader(replica, [each for each in requests if each.range_version != range_version])
        requests = [each for each in requests if each.range_version == range_version]
        if not node or not self._is_readable(replica):
            self._redirect_to_leader(replica, requests)
            return
        query = cast(FollowerReadRequest, requests[0].message).read_index_request(replica.machine, requests)
        reply = yield Send(node, replica.group_id, range_version, query, READ_INDEX_TIMEOUT_SECONDS)
        if type(reply) is not ReadIndexGrant:
            self._redirect_to_leader(replica, requests)
            return
        grant = _ReadGrant(reply.index, query, requests)
        if self._try_serve_grant(replica, grant):
            return
        self.awaiting_apply.setdefault(replica, []).append(grant)
        if replica.raft.leader:  # it answers with its commit index: else that comes with the next heartbeat
            self._store.send_raft(replica, replica.raft.leader, ProbeLeader(replica.raft.term))
        yield Sleep(READ_INDEX_TIMEOUT_SECONDS)
        if grant.requests:
            self._remove_grant(replica, grant)
            self._redirect_to_leader(replica, grant.requests)

    def on_ready_handled(self, replica: Replica) -> None:
        """The group may have applied what somebody waits for."""
        for grant in self.awaiting_apply.get(replica, [])[:]:
            if self._try_serve_grant(replica, grant):
                self._remove_grant(replica, grant)

    def _try_serve_grant(self, replica: Replica, grant: _ReadGrant) -> bool:
        """Answer what the leader has permitted, if its index has been applied here."""
        if replica.raft.applied < grant.index or not self._is_readable(replica):
            return False
        for request in grant.requests:
            self._try_serve(replica, request, grant.query)
        grant.requests = ()
        return True

    def _try_serve(self, replica: Replica, request: Request, granted: Any) -> bool:
        """Whether it is answered, or postponed as the leader's long queries are (node/raftstore/dispatcher.py); else ask first."""
        store = self._store
        if store.reply_budget.total and store.reject_read_if_over_budget(request):
            return True
        if store.keys_scanned >= KEYS_SCANNED_PER_STEP and store.try_defer(request):
            return True
        query: FollowerReadRequest = request.message  # type: ignore[assignment]
        reply = query.try_answer(replica.machine, request, granted)
        store.keys_scanned += request.keys_scanned
        if reply is not None:
            store.reply(request, reply)
        return reply is not None

    def _remove_grant(self, replica: Replica, grant: _ReadGrant) -> None:
        remaining = [each for each in self.awaiting_apply[replica] if each is not grant]
        if remaining:
            self.awaiting_apply[replica] = remaining
        else:
            del self.awaiting_apply[replica]

    def _is_readable(self, replica: Replica) -> bool:
        return self._store.replicas.contains(replica) and not replica.restoring and replica.machine is not None

    def _redirect_to_leader(self, replica: Replica, requests: Sequence[Request]) -> None:
        """The leader is to be asked."""
        for request in requests:
            self._store.reply(request, replica.not_leader_reply())
