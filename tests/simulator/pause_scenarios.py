"""The longest pause of each kind of operation under a lasting fault of one node or link, in simulated time."""

from collections.abc import Callable
from functools import partial
from itertools import product

from argosy.node.base.config import PD_GROUP_ID, NodeSettings
from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader
from argosy.testing.sim.builder import SimClient
from argosy.testing.sim.cluster import SimNode
from argosy.testing.sim.network import LinkModel
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.locks.user_keys import get_for_update
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import TXN_LIVENESS_SECONDS
from tests.simulator.runner.simulation import EAGER_RELAY_LIMITS, Simulation

EVEN = LinkModel("even", (0.0003, 0.0003), 1.0, 0.0, 0.0, 1.0)
THINK_SECONDS = 0.05  # between the reads of a transaction and its commit
FOREVER = 1e6


def _transfer(source: bytes, target: bytes, read: Callable[..., Coro[object]], txn: KvTransaction) -> Coro[None]:
    yield from read(txn, source)
    yield Sleep(THINK_SECONDS)
    txn.put(source, b"1")
    txn.put(target, b"1")


OPERATIONS: dict[str, Callable[[KvDatabase], Coro[object]]] = {
    "get": lambda db: db.get(b"a0"),
    "put": lambda db: db.put(b"a1", b"1"),
    "scan": lambda db: db.scan(b"l", b"n"),
    "one range": lambda db: db.run(partial(_transfer, b"a2", b"a3", KvTransaction.get)),
    "two ranges": lambda db: db.run(partial(_transfer, b"z4", b"a4", KvTransaction.get)),
    "locking": lambda db: db.run(partial(_transfer, b"z5", b"a5", get_for_update)),
}


class PauseCluster(Simulation):
    """A cluster with the settings of real nodes, an even network, two ranges and a client for each operation.

    The range of "a" has the primary key of every commit, so its leader coordinates.
    """

    def __init__(self, nodes: int = 3, has_relays: bool = False, seed: int = 1) -> None:
        super().__init__(seed, nodes=nodes, clients=len(OPERATIONS), ranges=1)
        self.settings, self._intent_wait_seconds, self.slowness = NodeSettings(), TXN_LIVENESS_SECONDS, 1.0
        self.cluster.changes_addresses = False
        self.network = self.world.network
        self.network.link_model, self.network.reports_loss = EVEN, False
        self.network.connection_timeout_seconds = (30.0, 30.0)
        if has_relays:
            self.relay_limits = EAGER_RELAY_LIMITS
        self.bootstrap()
        self.execute(self.admin_operations.send_until_done(AdminSplit(USER_SPACE + b"m")))
        self.world.run(20.0)

    def execute[T](self, coroutine: Coro[T]) -> T:
        return self._run_until_done("the call", 60.0, coroutine)

    def group_of(self, key: bytes | None) -> int:
        """Return the group of a key's range, or for None that of the placement driver."""
        if key is None:
            return PD_GROUP_ID
        return self.execute(self.admin_client.client.router.locate(USER_SPACE + key, 5.0)).group_id

    def members(self, key: bytes | None) -> list[SimNode]:
        group_id = self.group_of(key)
        return [node for node in self.cluster.nodes if group_id in node.store.replicas.by_group]

    def lead(self, key: bytes | None, node: SimNode) -> None:
        group_id = self.group_of(key)
        while self.cluster.safety.leader_node(group_id) != node.node:
            self.execute(self.admin_client.client.router.call_pd(MoveLeader(group_id, node.node), 5.0))
            self.world.run(0.3)

    def cut(self, sources: list[SimNode | SimClient], targets: list[SimNode | SimClient], one_way=False) -> None:
        paths = [(one.name, other.name) for one, other in product(sources, targets) if one is not other]
        self.network.block(paths if one_way else paths + [path[::-1] for path in paths])

    def pauses(
        self, fault: Callable[[], object], delay: float, period: float = 0.2, seconds: float = 2.0
    ) -> dict[str, float]:
        """Return the longest time that each operation takes. All begin once in each period, if they are not running.

        The fault begins `delay` seconds into a period, and operations begin for `seconds` after that period's start.
        """
        world, longest, running = self.world, dict.fromkeys(OPERATIONS, 0.0), set(OPERATIONS)
        start = world.now + 2 * period

        def repeat(name: str, database: KvDatabase) -> Coro[None]:
            while world.now < start + seconds:
                began = world.now
                yield from OPERATIONS[name](database)
                longest[name] = max(longest[name], round(world.now - began, 2))
                yield Sleep(period - (world.now - start) % period)
            running.remove(name)

        for name, process in zip(OPERATIONS, self.clients, strict=True):
            process.spawn(repeat(name, process.open_core(30.0)))
        world.call_at(start + delay, fault)
        assert world.run(60.0, lambda: not running)
        return longest
