"""One simulated node with default settings and one client, and the counts of their work."""

from random import Random
from typing import NamedTuple

from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.simulated.cluster import DATA_CENTER
from argosy.node.base.config import NodeSettings
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.events import REQUESTS, Effects
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.protocol.versions import CLUSTER_VERSIONS, VersionGate
from argosy.node.raftstore.store import Store
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.runtime.addresses import SavedAddresses
from argosy.runtime.wiring import bootstrap_data, build_store
from argosy.testing.sim.builder import CLUSTER_ID, SimClient
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.testing.sim.world import SimWorld
from tests.perf.cost.calls import count_calls

SEED = 1
# These two are simulated times.
OPERATION_SECONDS_MAX = 60.0
SETTLE_SECONDS = 0.005  # for the work that follows a reply, such as the release of locks


class Cost(NamedTuple):
    """The work of one operation."""

    client_calls: int
    node_calls: int
    requests: int
    log_entries: int
    syncs: int


class _CountingClient(SimClient):
    """A client that counts the requests that it sends."""

    requests = 0

    def execute_effects(self, effects: Effects) -> None:
        self.requests += sum(len(rows) for _, kind, rows in effects.sends if kind == REQUESTS)
        super().execute_effects(effects)


def start_cluster(settings: ClusterSettings | None = None) -> SimCluster:
    """Return a new cluster with one running node."""
    world = SimWorld(SEED)
    world.network.link_model = DATA_CENTER
    cluster = SimCluster(world, _build_store)
    node = cluster.add_node()
    data = bootstrap_data(CLUSTER_ID, node.address, settings)
    for row in data.rows:
        node.disk.put(*row)
    node.disk.replica_states.update(data.replica_states)
    node.restart()
    return cluster


def _build_store(node: SimNode) -> Store:
    return build_store(
        NodeIdentity(CLUSTER_ID, node.node, node.incarnation, node.address),
        node.log_store,
        node.state_store,
        rng=Random(node.node).random,
        settings=NodeSettings(),
        now=node.clock,
        busy_seconds=lambda: node.stepper.busy_seconds,
        wall_clock=node.world.wall_time,
        addresses=SavedAddresses(node.saved_routes or ((node.node, node.address),)),
        versions=VersionGate(version=CLUSTER_VERSIONS.highest, promised=CLUSTER_VERSIONS.highest),
    )


class CostMeter:
    """A running node, and the `database` of its client."""

    def __init__(self) -> None:
        cluster = start_cluster()
        self._world = cluster.world
        self._node = node = cluster.nodes[0]
        self._client = _CountingClient(self._world, "client", [node.address])
        self.database = self._client.open_core()

    def run(self, operation: Coro[object]) -> None:
        """Run an operation in the client, and the work that follows it. Raises its error, or BenchFailed."""
        results: list[object] = []
        self._client.spawn(operation, results.append)
        if not self._world.run(OPERATION_SECONDS_MAX, lambda: bool(results)):
            raise BenchFailed(f"an operation did not end within {OPERATION_SECONDS_MAX:g} simulated seconds")
        self._world.run(SETTLE_SECONDS)

    def measure(self, operation: Coro[object]) -> Cost:
        """Run an operation, and return all the work that was done meanwhile."""
        requests = self._client.requests
        log_entries = self._count_log_entries()
        syncs = self._node.log_store.sync_count
        with count_calls() as calls:
            self.run(operation)
        return Cost(
            client_calls=calls["client"],
            node_calls=calls["node"],
            requests=self._client.requests - requests,
            log_entries=self._count_log_entries() - log_entries,
            syncs=self._node.log_store.sync_count - syncs,
        )

    def _count_log_entries(self) -> int:
        return sum(replica.raft.log.last_index for replica in self._node.store.replicas.by_group.values())
