"""A bootstrapped, fully replicated simulated cluster for tests that inject specific faults."""

from collections.abc import Callable
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.messages import SetPdVoters
from argosy.testing.sim.cluster import SimNode
from argosy.testing.sim.network import LAN
from argosy.txn.protocol.errors import OutcomeUnknown, Unavailable
from tests.simulator.injectors.context import FaultContext
from tests.simulator.runner.simulation import Simulation

RANGE_ID = 1


class ClusterHarness(Simulation):
    """A simulation without scheduled faults or workload clients, which the test drives through the admin client."""

    def __init__(self, seed: int = 1, nodes: int = 3) -> None:
        super().__init__(seed, nodes=nodes, clients=0, ranges=1)
        self.log_lines: list[str] = []
        self.cluster.log = self.log_lines.append
        self.world.network.link_model = LAN
        self.admin_client.database.timeout = 10.0
        self.bootstrap()
        if nodes >= 5:  # These tests need nodes without replicas.
            self.execute(self.admin_operations.send_until_done(SetPdVoters(3)))
        self.put(b"first", b"row")
        assert self.world.run(60.0, self.is_fully_replicated), "both groups reach three voters"
        # Refresh the client's range cache.
        self.execute(self.admin_client.client.router.locate(USER_SPACE + b"first", 5.0))

    def execute(self, coroutine: Coro[Any], seconds: float = 60.0) -> Any:
        return self._run_until_done("the call", seconds, coroutine)

    def put(self, key: bytes, value: bytes) -> None:
        self.execute(self.admin_client.database.put(key, value))

    def get(self, key: bytes) -> Any:
        return self.execute(self.admin_client.database.get(key))

    def is_fully_replicated(self) -> bool:
        """Return whether both groups have three replicas on running nodes, each of which lists all three as voters."""
        for group_id in (0, RANGE_ID):
            running = [
                (node.node, node.store.replicas.by_group.get(group_id)) for node in self.cluster.nodes if node.up
            ]
            replicas = {
                node: replica for node, replica in running if replica is not None and replica.machine is not None
            }
            voters = [{member.node for member in replica.configuration.voters} for replica in replicas.values()]
            if len(replicas) != 3 or any(each != set(replicas) for each in voters):
                return False
        return True

    def inject(self, fault: Callable[[FaultContext], str], seed: int = 1) -> str:
        """Inject a fault now, and return its description. The description is empty if the fault had no target."""
        return fault(FaultContext(self.cluster, Random(seed), lambda: False))

    def leader(self, group_id: int = RANGE_ID) -> SimNode:
        """Return the node that leads the group, by default the first range."""
        return next(
            node
            for node in self.cluster.nodes
            if node.up and (replica := node.store.replicas.by_group.get(group_id)) is not None and replica.leader_term
        )

    def expect_put_failure(self, key: bytes) -> Exception:
        failures: list[Exception] = []

        def attempt() -> Coro[None]:
            try:
                yield from self.admin_client.database.put(key, b"never")
            except (Unavailable, OutcomeUnknown) as error:
                failures.append(error)

        self.execute(attempt())
        assert failures, "the write succeeded"
        return failures[0]
