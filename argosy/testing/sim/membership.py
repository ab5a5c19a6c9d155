"""Membership changes in a simulated cluster: joining, draining, decommissioning and replacing nodes.

This module also derives the placement driver's settings from the seed.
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
DECOMMISSION_RETRY_SECONDS = 1.0  # delay before a refused decommission is requested again
UNDO_PROBABILITY = 0.4  # chance that a request undoes an earlier drain or decommission, if there is one
UNDO_OPERATIONS = {"drain": "undrain", "decommission": "recommission"}
DEAD_TIMEOUT_MILLISECONDS = (4_000, 15_000, 300_000)  # silence after which a node is declared dead
# The fraction of runs whose thresholds are low enough for a small workload to cause splits and merges.
EAGER_PROBABILITY = 0.2
EAGER_SPLIT_BYTES = (6 << 10, 24 << 10)
EAGER_SPLIT_LOAD = (25, 50)  # requests per second
EAGER_COLD_SECONDS = (1.0, 5.0)
# Automatic splits and merges stop at this many groups, because the queue bounds assume a small cluster.
EAGER_GROUPS_MAX = 12


def random_cluster_settings(seed: int, allow_eager: bool) -> tuple[ClusterSettings, float]:
    """Return the cluster settings of a seed, and the idle seconds after which a range may be merged."""
    dead = Random(f"rules of {seed}").choice(DEAD_TIMEOUT_MILLISECONDS)
    settings = ClusterSettings(dead_milliseconds=dead, balance_load=allow_eager)
    rng = Random(f"eagerness of {seed}")
    if not allow_eager or rng.random() >= EAGER_PROBABILITY:
        return settings, MERGE_IDLE_SECONDS
    size, load = rng.choice(EAGER_SPLIT_BYTES), rng.choice(EAGER_SPLIT_LOAD)
    return settings.replace(split_bytes=size, split_load=load), rng.choice(EAGER_COLD_SECONDS)


class MembershipAdmin:
    """A simulated administrator that adds and removes nodes.

    1. Nodes join one at a time, so a node's number in the simulation equals the id that the cluster assigns.
    2. The admin client remembers the address of every node that joins, because all of the original nodes may be gone
       before it learns of others.
    """

    def __init__(
        self, cluster: SimCluster, spawn: Callable[[Coro[Any]], None], router: Router, allow_eager: bool
    ) -> None:
        self.cluster_settings, self.cold_seconds = random_cluster_settings(cluster.world.seed, allow_eager)
        self._cluster = cluster
        self._spawn = spawn
        self._router = router
        self._pending_joins = 0  # nodes that wait to join
        self._joining = False
        self._targeted_nodes: dict[str, set[int]] = {operation: set() for operation in UNDO_OPERATIONS}
        cluster.replace_node, cluster.request_new_node = self.replace_node, self.request_new_node
        if self.cold_seconds < MERGE_IDLE_SECONDS:
            spawn(self._limit_eager_policy())

    def join(self, node: SimNode) -> Coro[None]:
        """Join a node to the cluster, and start it."""
        token = (b"%d" % node.node).ljust(JOIN_TOKEN_BYTES, b"\0")
        request = JoinCluster(token, node.address, node.labels, node.supported_versions)
        reply = yield from self._send_until_answered(request)
        assert isinstance(reply, JoinResponse), f"unexpected reply to a join: {reply}"
        assert reply.node == node.node, "node ids must be assigned in the order of joining"
        self._router.range_cache.update_addresses([(node.node, node.address)])
        node.saved_routes = reply.pd_nodes
        node.saved_versions = reply.cluster_version, reply.cluster_version
        node.restart()

    def request_new_node(self) -> None:
        """Add a new node once all earlier joins have finished."""
        self._pending_joins += 1
        if not self._joining:
            self._joining = True
            self._spawn(self._join_pending())

    def request_labeled_node(self, labels: tuple[tuple[str, str], ...]) -> int:
        """Like `request_new_node`, but give the node labels. Returns the id that it will have."""
        node_id = len(self._cluster.nodes) + self._pending_joins + 1
        self._cluster.vacant_labels.append(labels)
        self.request_new_node()
        return node_id

    def replace_node(self, node: SimNode) -> None:
        """Decommission a node that is permanently gone, and add a new one in its place."""
        self._spawn(self._decommission(node))
        self.request_new_node()

    def next_node_request(self, operation: str, rng: Random) -> AdminNodeOperation:
        """Return a request that drains or decommissions a random node, or that undoes an earlier such request."""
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
        """Cancel the drain or decommission of every live node that has not been removed yet."""
        undo_by_state = {"draining": "undrain", "leaving": "recommission"}
        for node in self._cluster.live_nodes():
            status = yield from self._send_until_answered(GetDrainProgress(node.node))
            if isinstance(status, DrainProgressResponse) and status.state in undo_by_state:
                yield from self._send_until_answered(AdminNodeOperation(node.node, undo_by_state[status.state]))

    def _limit_eager_policy(self) -> Coro[None]:
        """Stop automatic splits and merges at `EAGER_GROUPS_MAX`, or a long run would keep creating ranges."""
        nodes = self._cluster.nodes
        while all(
            group_id < EAGER_GROUPS_MAX for node in nodes if node.up for group_id in node.store.replicas.by_group
        ):
            yield Sleep(RETRY_SECONDS)
        yield from self._send_until_answered(
            SetSettings(ClusterSettings(dead_milliseconds=self.cluster_settings.dead_milliseconds, merge_bytes=0))
        )
        self._cluster.log("automatic splits and merges are disabled")

    def _join_pending(self) -> Coro[None]:
        while self._pending_joins:
            self._pending_joins -= 1
            node = self._cluster.add_node()
            yield from self.join(node)
            self._cluster.log(f"{node} has joined")
        self._joining = False

    def _decommission(self, node: SimNode) -> Coro[None]:
        """Request the decommission until it is accepted. It may be refused until a replacement has joined."""
        while True:
            status = yield from self._send_until_answered(GetDrainProgress(node.node))
            if not isinstance(status, DrainProgressResponse) or status.state in ("leaving", "removed"):
                self._cluster.log(f"{node} is being decommissioned: {status}")
                return
            yield from self._send_until_answered(AdminNodeOperation(node.node, "decommission"))
            yield Sleep(DECOMMISSION_RETRY_SECONDS)

    def _send_until_answered(
        self, message: JoinCluster | GetDrainProgress | AdminNodeOperation | SetSettings
    ) -> Coro[Any]:
        """Send a request until the placement driver responds. All of these requests are safe to repeat."""
        while True:
            reply = yield from self._router.call_pd(message, ADMIN_TIMEOUT_SECONDS)
            if isinstance(reply, (JoinResponse, DrainProgressResponse, Done, Refused)):
                return reply
            yield Sleep(RETRY_SECONDS)
