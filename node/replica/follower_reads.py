"""Follower reads: a replica gets one read index from the leader for a batch of queries, and reads its own rows.

    client               this replica                            the leader
      | FollowerQuery ---> | gets a timestamp if needed            |
      |                    | one request for a step's queries ---> | under its lease, or after a ReadIndex round,
      |                    | <------------- ReadIndexGrant(index)  | applies rules R1 and R2
      |                    | waits until it has applied the index  |
      | <--------- reply   | checks the range version, and reads   |

txn/requests/follower_read.py defines the queries and the leader's checks.

Correctness, for a read at the timestamp `read_ts`:

1. The leader grants the read in the same step in which it checks its lease (rules L3 and L4), so no later leader exists
   yet.
2. The leader has applied all writes at or below `read_ts` that it admitted (rule R1), and its timestamp cache admits no
   more (rule R2). A later leader admits none either (rule L2). The writes of earlier leaders are applied before it
   serves (rule L1).
3. The granted index is the last one that the leader has handed out for applying, which is committed and at least its
   applied index. Every write at or below `read_ts` is therefore in the log at or below that index, and a replica that
   has applied the index holds all of them permanently.
4. The request for the grant carries the range version of its queries. The leader checks it (rule M1), and the replica
   checks it again in the step in which it reads. The replica thus holds exactly that span, with no split, merge or move
   in between. Nothing is read while a snapshot replaces the rows.

Real-time order holds because `read_ts` was either requested after the query arrived (rule O3), or given to the client
earlier.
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
from argosy.node.raft.rows import encode_row
from argosy.node.replica.context import StoreContext
from argosy.node.replica.replica import Replica
lazy from argosy.node.base.containment import contain

READS_PER_BATCH_MAX = 256  # The number of queries that share one request for a grant.
# The timeout for the leader's grant, and again for applying its index. After it, the client is sent to the leader.
READ_INDEX_TIMEOUT_SECONDS = 0.35


@dataclass(eq=False, slots=True)
class _ReadGrant:
    """A read index from the leader, and the requests that wait until it is applied."""

    index: int
    query: Any
    requests: Sequence[Request]


class FollowerReads:
    """The follower reads of one node that wait for a leader on another node.

    1. A request for a grant is sent after all the queries that it covers have arrived, and they all have its range
       version.
    2. A query is in `_queued`, or covered by an outstanding request for a grant, or in one `_ReadGrant`, or deferred,
       or answered.
    3. `awaiting_apply` holds a replica exactly while some grant waits for it to apply an index.
    """

    def __init__(self, store: StoreContext) -> None:
        self._store = store
        self._queued: dict[Replica, list[Request]] = {}
        self.awaiting_apply: dict[Replica, list[_ReadGrant]] = {}

    def handle_read(self, replica: Replica, request: Request) -> None:
        """Answer a query locally, or queue it for a grant from the leader. A leader handles it like any other query."""
        # A caller in this process has no connection, and any other replica is further away from it.
        is_avoided = self._store.now < self._store.avoided_until and request.conn_id >= 0
        if is_avoided and replica.is_follower and replica.raft.leader:
            self._store.reply(request, replica.not_leader_reply().replace(is_sick=True))
            return
        readable = replica.is_follower and self._is_readable(replica)
        if readable and self._try_serve(replica, request, None):
            return
        if request.recorder is not None:
            request.recorder.enter("consensus")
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
        """Request grants for a replica's queued queries. This runs after the step's frames have been dispatched."""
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
        try:
            query = cast(FollowerReadRequest, requests[0].message).read_index_request(replica.machine, requests)
        except Exception as error:  # The leader serves each query by itself, so only the cause of the error can fail.
            contain("a request for a read index", error)
            self._redirect_to_leader(replica, requests)
            return
        reply = yield Send(node, replica.group_id, range_version, query, READ_INDEX_TIMEOUT_SECONDS)
        if type(reply) is not ReadIndexGrant:
            self._redirect_to_leader(replica, requests)
            return
        grant = _ReadGrant(reply.index, query, requests)
        if self._try_serve_grant(replica, grant):
            return
        self.awaiting_apply.setdefault(replica, []).append(grant)
        replica.raft.commit_awaited = max(replica.raft.commit_awaited, grant.index)
        # The leader responds with its commit index, which would otherwise wait for its next heartbeat.
        if replica.raft.leader:
            probe = encode_row(
                replica.group_id, replica.replica_id, replica.raft.leader, ProbeLeader(replica.raft.term)
            )
            self._store.send_raft([(replica, [probe])])
        yield Sleep(READ_INDEX_TIMEOUT_SECONDS)
        if grant.requests:
            self._remove_grant(replica, grant)
            self._redirect_to_leader(replica, grant.requests)

    def on_advanced(self, replica: Replica) -> None:
        """Serve the reads whose granted index the replica has just applied."""
        for grant in self.awaiting_apply.get(replica, [])[:]:
            if self._try_serve_grant(replica, grant):
                self._remove_grant(replica, grant)

    def _try_serve_grant(self, replica: Replica, grant: _ReadGrant) -> bool:
        """Answer a grant's requests if its index has been applied. Returns whether it did."""
        if replica.raft.applied < grant.index or not self._is_readable(replica):
            return False
        for request in grant.requests:
            self._try_serve(replica, request, grant.query)
        grant.requests = ()
        return True

    def _try_serve(self, replica: Replica, request: Request, granted: Any) -> bool:
        """Answer, reject or defer a query. Returns False if it needs a grant from the leader first."""
        store = self._store
        if store.reply_budget.total and store.reject_read_if_over_budget(request):
            return True
        if store.keys_scanned >= KEYS_SCANNED_PER_STEP and store.try_defer(request):
            return True
        if request.recorder is not None:
            request.recorder.enter("node")
        query: FollowerReadRequest = request.message  # type: ignore[assignment]
        try:
            reply = query.try_answer(replica.machine, request, granted)
        except Exception as error:
            reply = store.failure_reply(request, error, replica.machine)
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
        """Answer the requests with `NotLeader`, so that their clients ask the leader."""
        for request in requests:
            self._store.reply(request, replica.not_leader_reply())
