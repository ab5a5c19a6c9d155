"""Who belongs to a simulated cluster: how an operator takes nodes in, sends them away, and gives up dead ones.

Owns the joining of nodes, one at a time, whom an operator drains or decommissions and takes back, what is ordered about
a node whose disk is gone, and the rules of the policy. Does not own when that happens (node_faults.py, faults.py) nor
what the cluster makes of it (ranges/placement/). Read next: argosy/testing/runner/simulation.py.
"""

from collections.abc import Callable
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.placement.protocol.config import JOIN_TOKEN_BYTES, MERGE_IDLE_SECONDS
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation, DrainProgressResponse, GetDrainProgress
from argosy.ranges.placement.protocol.messages import ClusterSettings, JoinCluster, JoinResponse, SetSettings
from argosy.ranges.routing.router import Router
from argosy.testing.sim.cluster import SimCluster, SimNode

ADMIN_TIMEOUT_SECONDS = 5.0
RETRY_SECONDS = 0.2
DECOMMISSION_RETRY_SECONDS = 1.0  # until what was impossible is ordered again
UNDO_PROBABILITY = 0.4  # of the orders, where somebody was sent
UNDO_OPERATIONS = {"drain": "undrain", "decommission": "recommission"}
DEAD_TIMEOUT_MILLISECONDS = (4_000, 15_000, 300_000)  # of silence, until a run's policy takes a node for dead
EAGER_PROBABILITY = 0.2  # of the runs, in which the policy splits and merges the little that a workload makes
EAGER_SPLIT_BYTES = (6 << 10, 24 << 10)
EAGER_SPLIT_LOAD = (25, 50)  # requests a second
EAGER_COLD_SECONDS = (1.0, 5.0)
EAGER_GROUPS_MAX = 12  # when so many have been made, it splits and merges no more: a run has few (queues.py)


def random_cluster_settings(seed: int, allow_eager: bool) -> tuple[ClusterSettings, float]:
    """What a seed's policy aims at, and after how many seconds it takes a range for cold."""
    dead = Random(f"rules of {seed}").choice(DEAD_TIMEOUT_MILLISECONDS)
    rng = Random(f"eagerness of {seed}")
    if not allow_eager or rng.random() >= EAGER_PROBABILITY:
        return ClusterSettings(dead_milliseconds=dead), MERGE_IDLE_SECONDS
    size, load = rng.choice(EAGER_SPLIT_BYTES), rng.choice(EAGER_SPLIT_LOAD)
    return ClusterSettings(split_bytes=size, split_load=load, dead_milliseconds=dead), rng.choice(EAGER_COLD_SECONDS)


class MembershipAdmin:
    """An operator's hand.

    1. Nodes join one after another, so a node's number in the world is the id that the cluster hands out.
    2. An operator knows where each node is that was taken in: those of the beginning may all be gone before anybody
       has to name others.
    """

    def __init__(
        self, cluster: SimCluster, spawn: Callable[[Coro[Any]], None], router: Router, allow_eager: bool
    ) -> None:
        self.cluster_settings, self.cold_seconds = random_cluster_settings(cluster.world.seed, allow_eager)
        self._cluster = cluster
        self._spawn = spawn
        self._router = router
        self._pending_joins = 0  # nodes that are to join
        self._joining = False
        self._targeted_nodes: dict[str, set[int]] = {operation: set() for operation in UNDO_OPERATIONS}
        cluster.replace_node, cluster.request_new_node = self.replace_node, self.request_new_node
        if self.cold_seconds < MERGE_IDLE_SECONDS:
            spawn(self._limit_eager_policy())

    def join(self, node: SimNode) -> Coro[None]:
        """Take a node in, and start it."""
        token = (b"%d" % node.node).ljust(JOIN_TOKEN_BYTES, b"\0")
        reply = yield from self._send_until_answered(JoinCluster(token, node.address))
        assert isinstance(reply, JoinResponse), f"{reply} is no answer to a join"
        assert reply.node == node.node, "ids are handed out in the order of joining"
        self._router.range_cache.update_addresses([(node.node, node.address)])
        node.saved_routes = reply.pd_nodes
        node.restart()

    def request_new_node(self) -> None:
        """One more node joins, when those before it have."""
        self._pending_joins += 1
        if not self._joining:
            self._joining = True
            self._spawn(self._join_pending())

    def replace_node(self, node: SimNode) -> None:
        """This node never comes back: its replicas are to live elsewhere, and another node comes in its place."""
        self._spawn(self._decommission(node))
        self.request_new_node()

    def next_node_request(self, operation: str, rng: Random) -> AdminNodeOperation:
        """What to order next: that some node drains or is decommissioned, or that one that was sent so comes back."""
        living, targeted = [node.node for node in self._cluster.live_nodes()], self._targeted_nodes[operation]
        undoable = sorted(targeted.intersection(living))
        if undoable and rng.random() < UNDO_PROBABILITY:
            node = rng.choice(undoable)
            targeted.remove(node)
            return AdminNodeOperation(node, UNDO_OPERATIONS[operation])
        node = rng.choice(living)
        targeted.add(node)
        return AdminNodeOperation(node, operation)

    def undo_node_operations(self) -> Coro[None]:
        """No living node drains or leaves any more, unless it has been removed already."""
        undo_by_state = {"draining": "undrain", "leaving": "recommission"}
        for node in self._cluster.live_nodes():
            status = yield from self._send_until_answered(GetDrainProgress(node.node))
            if isinstance(status, DrainProgressResponse) and status.state in undo_by_state:
                yield from self._send_until_answered(AdminNodeOperation(node.node, undo_by_state[status.state]))

    def _limit_eager_policy(self) -> Coro[None]:
        """An eager policy comes to an end: a long run would make ever more ranges."""
        nodes = self._cluster.nodes
        while all(
            group_id < EAGER_GROUPS_MAX for node in nodes if node.up for group_id in node.store.replicas.by_group
        ):
            yield Sleep(RETRY_SECONDS)
        yield from self._send_until_answered(
            SetSettings(ClusterSettings(dead_milliseconds=self.cluster_settings.dead_milliseconds, merge_bytes=0))
        )
        self._cluster.log("the policy splits and merges no more")

    def _join_pending(self) -> Coro[None]:
        while self._pending_joins:
            self._pending_joins -= 1
            node = self._cluster.add_node()
            yield from self.join(node)
            self._cluster.log(f"{node} has joined")
        self._joining = False

    def _decommission(self, node: SimNode) -> Coro[None]:
        """What is impossible now is ordered again: another node is to take its place first."""
        while True:
            status = yield from self._send_until_answered(GetDrainProgress(node.node))
            if not isinstance(status, DrainProgressResponse) or status.state in ("leaving", "removed"):
                self._cluster.log(f"{node} is given up: {status}")
                return
            yield from self._send_until_answered(AdminNodeOperation(node.node, "decommission"))
            yield Sleep(DECOMMISSION_RETRY_SECONDS)

    def _send_until_answered(
        self, message: JoinCluster | GetDrainProgress | AdminNodeOperation | SetSettings
    ) -> Coro[Any]:
        """Ask until somebody answers; each of these may be asked again."""
        while True:
            reply = yield from self._router.call_pd(message, ADMIN_TIMEOUT_SECONDS)
            if isinstance(reply, JoinResponse | DrainProgressResponse | Done | Refused):
                return reply
            yield Sleep(RETRY_SECONDS)
