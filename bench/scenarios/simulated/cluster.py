"""A simulated cluster of real stores, with one range and one client per node, whose nodes pay for their work in time.

Range i has its leader on node i and its followers on the next two nodes. The replicas are written to the disks
before the nodes start, because the scheduler would need minutes of simulated time to move them there.

Balancing by load empties the node of a busy timestamp oracle, but only after some 20 seconds of load, which are too
many to simulate for a large cluster. With `oracle_apart`, the ranges therefore start on the other nodes.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from math import inf
from random import Random
from typing import Any

from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.keys import expected_value
from argosy.bench.workloads.spread import KEYS_PER_RANGE, KeyLayout
from argosy.node.base.codec import decode
from argosy.node.base.config import PD_GROUP_ID, NodeSettings
from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.protocol.events import REQUESTS, Effects, Frame
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.raft.messages import Configuration, Member
from argosy.node.raftstore.store import Store
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, USER_SPACE
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.admin import (
    GetClusterStatus,
    ListRanges,
    MoveLeader,
)
from argosy.ranges.placement.protocol.config import RANGES_PER_LOOKUP_MAX
from argosy.ranges.placement.protocol.messages import ClusterSettings, GetTimestamps, RelayTimestamps
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.state.state_machine import RangeState
from argosy.runtime.addresses import SavedAddresses
from argosy.runtime.wiring import bootstrap_data, build_store
from argosy.testing.sim.builder import CLUSTER_ID, SimClient
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.testing.sim.membership import MembershipAdmin
from argosy.testing.sim.network import LinkModel, frame_bytes
from argosy.testing.sim.world import CLOCK_RATE_ERROR, SimWorld
from argosy.txn.client.database import KvDatabase

REPLICAS = 3
DATA_CENTER = LinkModel("data center", (0.0001, 0.0001), 1.0, 0.0, 0.0, 1.0)
SETUP_SECONDS_MAX = 120.0  # simulated
REQUEST_SECONDS = 10.0
POLL_SECONDS = 0.5
SMALL_FRAME_BYTES = 48  # The cost of a frame covers this many bytes, which hold a timestamp request or its reply.


@dataclass(frozen=True, slots=True)
class CostModel:
    """CPU microseconds for each frame received or sent and each log write, and for each further byte of a frame."""

    frame_us: float
    byte_us: float


class MeteredNode(SimNode):
    """A node that counts its work in `work`. While `costs` is set, a step also lasts as long as its work."""

    def __init__(self, cluster: SimCluster, node_id: int) -> None:
        super().__init__(cluster, node_id)
        self.costs: CostModel | None = None
        self.work: Counter[str] = Counter()

    def execute_effects(self, effects: Effects) -> None:
        """Count the work of the step that has just ended, and execute its effects."""
        if self.costs is not None:
            received = [event for event in self.stepper.last_events if type(event) is Frame]
            payloads = [each.payload for each in received] + [payload for _, _, payload in effects.sends]
            frames, sizes = len(payloads) + (effects.record is not None), list(map(frame_bytes, payloads))
            size = sum(max(0, each - SMALL_FRAME_BYTES) for each in sizes)
            self.work.update(frames=frames, bytes=sum(sizes), further_bytes=size)
            for frame in received:
                if frame.kind == REQUESTS:
                    self._count_placement_requests(frame)
            self.pause((frames * self.costs.frame_us + size * self.costs.byte_us) / 1e6)
        super().execute_effects(effects)

    def _count_placement_requests(self, frame: Frame) -> None:
        kinds = {type(decode(body)) for _, group_id, _, body in frame.payload if group_id == PD_GROUP_ID}
        kinds.discard(RelayTimestamps)  # A relay serves these, not the placement driver.
        if kinds:
            self.work["timestamp_frames" if GetTimestamps in kinds else "other_placement_frames"] += 1


@dataclass(frozen=True, slots=True)
class Window:
    """A measured interval of simulated time, with the puts that ended in it and the work of each node."""

    seconds: float
    puts: int
    work: list[Counter[str]]

    def total(self, name: str) -> int:
        """Return one count, summed over all nodes."""
        return sum(each[name] for each in self.work)


class MeteredCluster:
    """A cluster of `size` nodes. `on_progress` is called now and then while simulated time passes."""

    def __init__(self, size: int, seed: int, on_progress: Callable[[str], None], oracle_apart: bool = False) -> None:
        self._world = world = SimWorld(seed)
        world.clock_rate_error, world.network.link_model = CLOCK_RATE_ERROR, DATA_CENTER
        self._cluster = SimCluster(world, self._build_store)
        self._nodes = [MeteredNode(self._cluster, number) for number in range(1, size + 1)]
        self._cluster.nodes += self._nodes
        self._holders = self._nodes[1:] if oracle_apart else self._nodes
        self._layout, self._on_progress = KeyLayout(size), on_progress
        self._seeds = [self._nodes[0].address]
        self._admin = SimClient(world, "operator", self._seeds)
        self._puts = 0

    def start(self, inflight: int) -> None:
        """Form the cluster, place the ranges, and start `inflight` loops of puts on each range."""
        first = self._nodes[0]
        data = bootstrap_data(CLUSTER_ID, first.address, ClusterSettings(replicas=REPLICAS, split_bytes=1 << 40))
        for row in data.rows:
            first.disk.put(*row)
        first.disk.replica_states[PD_GROUP_ID] = data.replica_states[PD_GROUP_ID]
        self._create_replicas()
        first.restart()
        self._run_to_end([(self._admin, self._set_up())])
        keys = self._layout.keys()
        parts = [keys[index : index + KEYS_PER_RANGE] for index in range(0, len(keys), KEYS_PER_RANGE)]
        clients = [SimClient(self._world, f"c{node.node}", self._seeds) for node in self._nodes]
        databases = [KvDatabase(client.client.router) for client in clients]
        # The first put fetches the routes, opens the connections and wakes the range.
        self._run_to_end([(c, d.put(p[0], b"")) for c, d, p in zip(clients, databases, parts, strict=True)])
        for client, database, part in zip(clients, databases, parts, strict=True):
            for _ in range(inflight):
                client.spawn(self._put_forever(database, part))

    def measure(self, costs: CostModel, puts: int) -> Window:
        """Run until `puts` more puts have ended, and return the work that the nodes did meanwhile."""
        for node in self._nodes:
            node.costs, node.work = costs, Counter()
        started, goal = self._world.now, self._puts + puts
        self._run_until(lambda: self._puts >= goal, "running puts", 0.005)
        return Window(self._world.now - started, puts + self._puts - goal, [node.work for node in self._nodes])

    def _build_store(self, node: SimNode) -> Store:
        return build_store(
            NodeIdentity(CLUSTER_ID, node.node, node.incarnation, node.address),
            node.log_store,
            node.state_store,
            Random(self._world.rng.random()).random,
            NodeSettings(),
            node.clock,
            lambda: self._world.now,
            SavedAddresses(node.saved_routes or ((1, self._nodes[0].address),)),
        )

    def _run_to_end(self, tasks: list[tuple[SimClient, Coro[Any]]]) -> None:
        results: list[Any] = []
        for client, coroutine in tasks:
            client.spawn(coroutine, results.append)
        self._run_until(lambda: len(results) == len(tasks), "placing the ranges", POLL_SECONDS)

    def _run_until(self, condition: Callable[[], bool], activity: str, slice_seconds: float) -> None:
        deadline = self._world.now + SETUP_SECONDS_MAX
        while not self._world.run(slice_seconds, condition):
            self._on_progress(f"{activity}, at {self._world.now:.2f} simulated seconds")
            if self._world.now > deadline:
                raise BenchFailed(f"the simulated cluster got stuck while {activity}; try another --seed")

    def _split_keys(self) -> list[bytes]:
        return [USER_SPACE + key for key in self._layout.split_keys()]

    def _create_replicas(self) -> None:
        """Store every range as if the first one had been split and moved. The catalog learns of them by heartbeats."""
        bounds = [MIN_KEY, *self._split_keys(), MAX_KEY]
        for index, (start, end) in enumerate(pairwise(bounds)):
            holders = self._holders_of(index + 1)
            # The catalog's first descriptor has replica 1 on the first node, so that id is not used again.
            members = tuple(Member(replica_id, node.node) for replica_id, node in enumerate(holders, 2))
            configuration, state = Configuration(2, REPLICAS + 2, members), RangeState(start, end, 2).pack()
            for replica_id, node in enumerate(holders, 2):
                replica_state = encode_replica_state(replica_id, configuration, state, INITIAL_ENTRY_ID)
                node.disk.replica_states[index + 1] = (1, replica_state)

    def _holders_of(self, group_id: int) -> list[MeteredNode]:
        """Return the nodes of a range, with its leader first."""
        return [self._holders[(group_id - 1 + offset) % len(self._holders)] for offset in range(REPLICAS)]

    def _set_up(self) -> Coro[None]:
        """Join the nodes, and wait until each range's first holder leads it and the placement driver is replicated."""
        router = self._admin.client.router
        membership = MembershipAdmin(self._cluster, self._admin.spawn, router, allow_eager=False)
        cluster_view = self._cluster_view()
        # The scheduler does not even out the replica counts of nodes that it believes slow.
        cluster_view._slow_nodes.update({each.node: inf for each in self._nodes})
        # This range has a majority long before the last node joins, so the scheduler would replace that replica.
        wrapping_group = len(self._holders)
        cluster_view.begin_operator(wrapping_group, None)
        for node in self._nodes[1:]:
            yield from membership.join(node)
        cluster_view.end_operator(wrapping_group, done=False)
        cluster_view.release(wrapping_group)
        while True:
            yield Sleep(POLL_SECONDS)
            leaders = yield from self._list_leaders()
            if len(leaders) <= len(self._split_keys()):
                continue
            wanted = {group_id: self._holders_of(group_id)[0].node for group_id in leaders}
            misplaced = [MoveLeader(group_id, node) for group_id, node in wanted.items() if leaders[group_id] != node]
            if misplaced:
                yield from Gather(tuple(router.call_pd(each, REQUEST_SECONDS) for each in misplaced))
            elif getattr((yield from router.call_pd(GetClusterStatus(), REQUEST_SECONDS)), "healthy", False):
                return

    def _list_leaders(self) -> Coro[dict[int, int]]:
        """Return the leader of each range in the catalog, or of only some if a request times out."""
        leaders: dict[int, int] = {}
        key: bytes | None = MIN_KEY
        while key is not None:
            page = yield from self._admin.client.router.call_pd(ListRanges(key, RANGES_PER_LOOKUP_MAX), REQUEST_SECONDS)
            if page is None:
                break
            leaders.update({each.descriptor.group_id: each.leader for each in page.ranges})
            key = page.resume_key
        return leaders

    def _cluster_view(self) -> ClusterView:
        first = self._nodes[0]
        assert first.store is not None, "the first node must be running"
        catalog = first.store.replicas.by_group[PD_GROUP_ID].machine
        assert isinstance(catalog, ClusterCatalog), "the first node must hold the catalog"
        return catalog.cluster_view

    def _put_forever(self, database: KvDatabase, keys: list[bytes]) -> Coro[None]:
        while True:
            key = self._world.rng.choice(keys)
            yield from database.put(key, expected_value(key))
            self._puts += 1
