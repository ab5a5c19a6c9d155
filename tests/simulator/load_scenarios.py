"""Simulated clusters under skewed load, with checks of what balancing by load does to them.

The checks count the requests that each node receives, and do not use the scheduler's own estimates.
"""

from collections import Counter
from collections.abc import Callable
from itertools import count
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import USER_SPACE, bucket_start
from argosy.ranges.base.messages import HOT_KEY, SEQUENTIAL_KEYS
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.network import LAN
from argosy.testing.sim.zones import ZoneLayout
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import OutcomeUnknown, Unavailable
from tests.simulator.runner.simulation import Simulation
from tests.simulator.workloads.sql.connections import Gateways, query

CLIENTS = 8  # These send their requests at the same instants, so that they share steps and the run is cheap.
PERIOD_SECONDS = 0.05
INSERT_PERIOD_SECONDS = 0.1
SLOWNESS = 16.0  # With this factor, a node that leads all of the load is saturated.
CONVERGE_SECONDS = 45.0
GETS_CONVERGE_SECONDS = 180.0
STEADY_SECONDS = 25.0
BUSIEST_SHARE_MAX = 0.45  # of all requests, on five nodes


class LoadedCluster(Simulation):
    """A cluster with the default settings, which records each change of a range's members or leader."""

    def __init__(self, seed: int, nodes: int, slowness: float = SLOWNESS, zones: ZoneLayout | None = None) -> None:
        super().__init__(seed, nodes=nodes, clients=0, ranges=1, zones=zones)
        self.slowness, self.membership.cluster_settings = slowness, NEW_CLUSTER_SETTINGS
        self.world.network.link_model = LAN
        self.rng = Random(seed)
        self.changes = 0
        self._placements: dict[int, tuple[int, set[int]]] = {}
        self.bootstrap()
        self.world.run(10.0)
        self._watch_placements()

    def leaders(self) -> list[tuple[int, RangeStateMachine]]:
        """Return the node and the state machine of each range's leader."""
        return [
            (node.node, replica.machine)
            for node in self.cluster.nodes
            for replica in node.store.replicas.by_group.values()
            if replica.leader_term and isinstance(replica.machine, RangeStateMachine)
        ]

    def _watch_placements(self) -> None:
        for node, machine in self.leaders():
            placement = node, {member.node for member in machine.configuration.voters}
            self.changes += self._placements.get(machine.group_id) != placement
            self._placements[machine.group_id] = placement
        self.world.call_later(0.5, self._watch_placements)

    def split(self, key: bytes) -> None:
        """Split the range that holds the user key."""
        self._run_until_done("a split", 60.0, self.admin_operations.send_until_done(AdminSplit(USER_SPACE + key)))

    def start_load(self, next_key: Callable[[], bytes], write: bool = False, is_timed: bool = True) -> None:
        """Send reads or puts at a steady rate from now on. SLOWNESS assumes that each takes a timestamp."""
        database = KvDatabase(self.admin_client.client.router, timeout=10.0)  # It reads from the leaders.

        def client() -> Coro[None]:
            while True:
                yield Sleep(PERIOD_SECONDS - (self.world.now + 0.001) % PERIOD_SECONDS + 0.001)
                try:
                    reader = database.begin() if is_timed else database
                    yield from database.put(next_key(), b"v") if write else reader.get(next_key())
                except (Unavailable, OutcomeUnknown) as error:
                    raise Violation(f"a request failed although no fault was injected: {error}") from error

        for _ in range(CLIENTS):
            self.admin_client.spawn(client())

    def start_sharded_inserts(self) -> None:
        """Insert at a steady rate into a new table with a serial key and a time index, both hash-sharded."""
        database = KvDatabase(self.admin_client.client.router, timeout=10.0)
        gateways = Gateways()
        schema = (
            "CREATE TABLE events (id serial PRIMARY KEY, at timestamptz DEFAULT now()) WITH (bucket_count = 8);"
            "CREATE INDEX ON events (at) WITH (bucket_count = 8)"
        )
        self._run_until_done("the schema", 10.0, query(gateways.connect(database, {}), schema))

        def client() -> Coro[None]:
            session = gateways.connect(database, {})
            while True:
                yield Sleep(INSERT_PERIOD_SECONDS - (self.world.now + 0.001) % INSERT_PERIOD_SECONDS + 0.001)
                yield from query(session, "INSERT INTO events DEFAULT VALUES")

        for _ in range(CLIENTS):
            self.admin_client.spawn(client())

    def random_key(self) -> bytes:
        """Return one of many keys, all equally likely."""
        return b"k%06d" % self.rng.randrange(1_000_000)

    def require_steady(self, seconds: float, changes_max: int = 0) -> float:
        """Run on, and require that next to nothing changes. Returns the busiest node's share of the requests."""
        changes, before = self.changes, {(node, each.group_id): each.request_count for node, each in self.leaders()}
        self.world.run(seconds)
        if self.changes - changes > changes_max:
            raise Violation(f"{self.changes - changes} ranges were split or moved under a steady load")
        requests: Counter[int] = Counter()
        for node, each in self.leaders():
            requests[node] += each.request_count - before.get((node, each.group_id), 0)
        return max(requests.values()) / requests.total()

    def require_ranges(self, count_max: int) -> None:
        """Require that there are at most so many ranges."""
        if len(self._placements) > count_max:
            raise Violation(f"there are {len(self._placements)} ranges, but at most {count_max} were expected")

    def require_hot_spots(self, *patterns: str) -> None:
        """Require that the cluster's status reports exactly these patterns."""
        status = self._run_until_done(
            "the status", 10.0, self.admin_client.client.router.call_pd(GetClusterStatus(), 5)
        )
        if tuple(each.pattern for each in status.hot_spots) != patterns:
            raise Violation(f"expected the hot spots {patterns}, but the status has {status.hot_spots}")


def skewed_load(seed: int, is_timed: bool = True) -> None:
    """Check that load on one range spreads over the nodes, and then stays in place.

    The idle ranges make the counts uneven in a way that disagrees with the load.
    """
    cluster = LoadedCluster(seed, 5, slowness=0.75 * SLOWNESS)
    for number in range(9):
        cluster.split(b"a%d" % number)
    cluster.world.run(15.0)
    cluster.start_load(cluster.random_key, is_timed=is_timed)
    cluster.world.run(CONVERGE_SECONDS if is_timed else GETS_CONVERGE_SECONDS)
    share = cluster.require_steady(STEADY_SECONDS, changes_max=2)
    if share > BUSIEST_SHARE_MAX:
        raise Violation(f"one of five nodes still serves {share:.0%} of the requests")
    cluster.require_ranges(20)
    cluster.require_hot_spots()


def skewed_gets(seed: int) -> None:
    """Check the same for gets without timestamps, which the balancer spreads more evenly and in more steps."""
    skewed_load(seed, is_timed=False)


def hot_key(seed: int) -> None:
    """Check that a range with one hot key is reported, and is neither split nor passed from node to node."""
    cluster = LoadedCluster(seed, 4)
    cluster.start_load(lambda: b"k500000" if cluster.rng.random() < 0.9 else cluster.random_key())
    cluster.world.run(20.0)
    cluster.require_steady(20.0)
    cluster.require_ranges(1)
    cluster.require_hot_spots(HOT_KEY)


def hot_key_among_warm_ranges(seed: int) -> None:
    """Check that other ranges leave the node with a hot key, and that balancing by count does not return them."""
    cluster = LoadedCluster(seed, 3)
    for digit in range(6):
        cluster.split(b"k%d" % digit)
    cluster.world.run(10.0)
    cluster.start_load(lambda: b"a" if cluster.rng.random() < 0.55 else b"k%d" % cluster.rng.randrange(6))
    cluster.world.run(CONVERGE_SECONDS)
    share = cluster.require_steady(STEADY_SECONDS, changes_max=2)
    if share > 0.6:
        raise Violation(f"the node with the hot key still serves {share:.0%} of the requests")


def sequential_keys(seed: int) -> None:
    """Check that a range whose keys are visited in order is reported, and not split."""
    cluster, numbers = LoadedCluster(seed, 3, slowness=0.7 * SLOWNESS), count()
    cluster.start_load(lambda: b"k%06d" % next(numbers), write=True)
    cluster.world.run(20.0)
    cluster.require_ranges(1)
    cluster.require_hot_spots(SEQUENTIAL_KEYS)


def sharded_inserts(seed: int) -> None:
    """Check that inserts with hash-sharded keys spread over the nodes, in ranges that consist of whole buckets."""
    cluster = LoadedCluster(seed, 5, slowness=0.75 * SLOWNESS)
    cluster.start_sharded_inserts()
    cluster.world.run(30.0)
    share = cluster.require_steady(5.0, changes_max=5)
    if share > BUSIEST_SHARE_MAX:
        raise Violation(f"one of five nodes still serves {share:.0%} of the requests")
    if cuts := [each.start for _, each in cluster.leaders() if bucket_start(each.start) not in (None, each.start)]:
        raise Violation(f"ranges start inside of buckets, at {cuts}")
    cluster.require_hot_spots()


def light_load(seed: int) -> None:
    """Check that nothing changes while the nodes have time to spare, however skewed the load is."""
    cluster = LoadedCluster(seed, 4, slowness=1.0)
    cluster.start_load(cluster.random_key)
    cluster.require_steady(15.0)


def single_node(seed: int) -> None:
    """Check that a saturated node without peers does not split its range."""
    cluster = LoadedCluster(seed, 1, slowness=1000.0)
    cluster.start_load(cluster.random_key)
    cluster.require_steady(15.0)


SCENARIOS: dict[str, Callable[[int], None]] = {
    each.__name__: each
    for each in (
        skewed_load,
        skewed_gets,
        hot_key,
        hot_key_among_warm_ranges,
        sequential_keys,
        sharded_inserts,
        light_load,
        single_node,
    )
}
