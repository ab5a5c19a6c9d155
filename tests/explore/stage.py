"""The calm cluster from which every schedule starts: three nodes, each of which leads one range."""

from dataclasses import replace

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import TransferLeader
from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.testing.controls import _wait_for_replication
from argosy.testing.sim.network import LinkModel
from argosy.txn.contention.lock_messages import LockKeys
from argosy.txn.contention.lock_table import LockTable
from argosy.txn.gc.collector import led_ranges
from tests.simulator.invariants.preconditions import PreconditionChecker
from tests.simulator.runner.simulation import Simulation

# The digit is the node that leads a key's range. A, B and CATALOG hold lists. V holds a number, and takes blind writes.
A1, B1, V1, A2, B2, V2, A3, B3, V3 = (USER_SPACE + each for each in b"1a 1b 1v 2a 2b 2v 3a 3b 3v".split())
CATALOG = SQL_SPACE + VERSION_KEY
LISTS = (A1, B1, A2, B2, A3, B3, CATALOG)
KEYS = (*LISTS, V1, V2, V3)
COUNTERS = C1, C2, C3 = tuple(USER_SPACE + each for each in b"1c 2c 3c".split())  # These take adds, and start missing.

LATENCY_SECONDS = 0.0003
SYNC_SECONDS = 0.001
LIVENESS_SECONDS = 0.1  # A delay is shorter, and a stall is longer.
CALL_SECONDS_MAX = 60.0


class Stage(Simulation):
    """A simulation with fixed latencies, the checkers of replies, and no faults of its own."""

    def __init__(self) -> None:
        super().__init__(seed=2, nodes=3, clients=4, ranges=1)
        self.settings = replace(self.settings, election_seconds_min=0.25, scrub_seconds=3600.0)
        self.slowness = 1.0
        self._intent_wait_seconds = LIVENESS_SECONDS
        self._precondition_checker = PreconditionChecker(self.cluster)
        self.cluster.changes_addresses = False
        self.world.network.link_model = LinkModel("calm", (LATENCY_SECONDS, LATENCY_SECONDS), 0, 0, 0, 1)
        self.world.network.encode_payloads = False
        for node in self.cluster.nodes:
            node.disk_latency_factor = 0.0
            node.extra_sync_seconds = SYNC_SECONDS
        for client in self.clients:
            client.client.router.nearest_node = min
        self.databases = {client: client.open_core() for client in self.clients}
        self.router = self.admin_client.client.router
        self.bootstrap()
        self._run_until_done("the setup", CALL_SECONDS_MAX, self._create_ranges())

    def _create_ranges(self) -> Coro[None]:
        yield from _wait_for_replication(self.router, 3)
        for key in A2, A3:
            yield from self.admin_operations.send_until_done(AdminSplit(key))
        yield Sleep(2 * COOLDOWN_SECONDS)
        for node, key in enumerate((A1, A2, A3), 1):
            yield from self.router.call(key, TransferLeader(node), CALL_SECONDS_MAX)
        yield Sleep(COOLDOWN_SECONDS)

    def leader(self, key: bytes) -> int:
        """Return a node that believes that it leads a key's range, or 0."""
        for node in self.cluster.nodes:
            if node.up and any(each.start <= key < each.end for each in led_ranges(node.store)):
                return node.node
        return 0

    def has_intent(self, *keys: bytes) -> bool:
        """Return whether one of the keys has an intent, by the newest applied entry of its range."""
        return any(self.cluster.safety.mvcc_model.has_intent(key, key + b"\x00") for key in keys)

    def lock_tables(self) -> list[LockTable]:
        """Return the lock tables of the running nodes."""
        services = [node.store.hooks.services[LockKeys].service for node in self.cluster.nodes if node.up]
        return [each.table for each in services if each is not None]
