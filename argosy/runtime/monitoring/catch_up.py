"""The checks whether a restarted node has the log entries that it missed, or the replicas that its lost disk held.

Until it has them, its ranges cannot commit without each of their other replicas, so a rollout must not go on.
"""

from collections.abc import Sequence
from typing import Final

from argosy.node.base.coroutine import Coro, Gather, Send, Sleep
from argosy.node.protocol.messages import GetProgress, ProgressResponse
from argosy.node.raftstore.store import Store
from argosy.node.replica.replica import Replica
from argosy.ranges.placement.protocol.admin import NodeStatus
from argosy.ranges.placement.protocol.config import FIRST_STORE_LABEL

QUERIES_MAX: Final = 1_000  # per round
QUERY_SECONDS: Final = 0.4
ROUND_PAUSE_SECONDS: Final = 0.1
# A replica that finds no leader for this long is not waited for. Its range may have been merged or moved away.
LEADERLESS_SECONDS: Final = 30.0


def lost_predecessors(nodes: Sequence[NodeStatus], node: int) -> list[NodeStatus]:
    """Return the earlier members at the address of `node`, with their further stores, if any still has replicas."""
    address = next(each.address for each in nodes if each.node == node)
    lost = [each for each in nodes if each.node < node and each.address == address and each.state != "removed"]
    labels = {(FIRST_STORE_LABEL, str(each.node)) for each in lost}
    lost += [each for each in nodes if labels.intersection(each.labels)]
    return lost if any(each.replicas for each in lost) else []


class CatchUp:
    """The progress of a node's replicas towards the last indexes that their leaders first reported.

    The targets never rise, so steady writes cannot keep a node behind. A node that has caught up stays so until it
    restarts, because lag under load must not take every node out of service.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._is_done = store.identity.incarnation <= 1  # A new node has missed nothing.
        self._targets: dict[int, int] = {}
        self._leaderless_since: dict[int, float] = {}
        self._caught_up: set[int] = set()

    def count_behind(self) -> Coro[int]:
        """Return the number of replicas that are not known to have caught up."""
        for pause in (0.0, ROUND_PAUSE_SECONDS):  # The first round may only find entries that are in flight.
            if self._behind():
                yield Sleep(pause)
                yield from Gather(tuple(map(self._ask_leader, self._behind()[:QUERIES_MAX])))
        count = len(self._behind())
        self._is_done = not count
        return count

    def _behind(self) -> list[Replica]:
        if self._is_done:
            return []
        exempt = self._caught_up.union(self._store.liveness.unavailable_groups().groups)
        replicas = self._store.replicas.by_group.values()
        return [each for each in replicas if each.group_id not in exempt and not each.leader_term]

    def _ask_leader(self, replica: Replica) -> Coro[None]:
        store = self._store
        group_id = replica.group_id
        node = replica.node_of(replica.raft.leader) if replica.raft.leader else 0
        reply = (yield Send(node, group_id, 0, GetProgress(), QUERY_SECONDS)) if node else None
        if isinstance(reply, ProgressResponse):
            self._leaderless_since.pop(group_id, None)
            # A new leader's log may be shorter.
            target = self._targets[group_id] = min(reply.last_index, self._targets.get(group_id, reply.last_index))
            match = dict(reply.match).get(store.identity.node)
            if match is None or match >= target:  # None means that the replica was removed.
                self._caught_up.add(group_id)
        elif reply is not None or not node:
            since = self._leaderless_since.setdefault(group_id, store.now)
            if store.now - since > LEADERLESS_SECONDS:
                self._caught_up.add(group_id)
