"""The helpers that test_merges.py shares with other tests."""

from dataclasses import replace
from typing import Any

from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, ListRanges
from argosy.testing.sim.network import LAN
from tests.simulator.runner.simulation import Simulation

TIMEOUT_SECONDS = 120.0


class SplitCluster(Simulation):
    """Three nodes with one range split in two. The only faults are those that the test injects."""

    def __init__(self, seed: int, **settings: Any) -> None:
        super().__init__(seed, "bank", nodes=3, ranges=1)
        self.settings = replace(self.settings, **settings)
        self.world.network.link_model = LAN
        self.bootstrap()
        self.call_until_done(lambda: AdminSplit(USER_SPACE + b"m"))
        self.wait_until(lambda: len(self.groups()) == 2)

    def call_pd(self, message: Any) -> Any:
        return self._run_until_done(
            str(message), TIMEOUT_SECONDS, self.admin_client.client.router.call_pd(message, 20.0)
        )

    def call_until_done(self, message: Any) -> None:
        def done() -> bool:
            return isinstance(self.call_pd(message()), Done)

        self.wait_until(done)

    def wait_until(self, condition: Any) -> None:
        end = self.world.now + TIMEOUT_SECONDS
        while not condition():
            assert self.world.now < end, "the condition did not become true in time"
            self.world.run(0.5)

    def ranges(self) -> list[bytes]:
        return [each.descriptor.start for each in self.call_pd(ListRanges(USER_SPACE, 9)).ranges]

    def groups(self) -> set[int]:
        """Return the ids of the ranges on the running nodes, or an empty set if the nodes disagree."""
        group_ids = [set(node.store.replicas.by_group) - {0} for node in self.cluster.nodes if node.up]
        return group_ids[0] if all(each == group_ids[0] for each in group_ids) else set()

    def fill(self, prefix: bytes) -> None:
        """Add 40 entries to the log of the range that contains `prefix`."""
        for number in range(40):
            self._run_until_done(
                "a put", TIMEOUT_SECONDS, self.admin_client.database.put(prefix + b"%02d" % number, b"value")
            )

    def stabilize(self) -> "SplitCluster":
        """Wait until every range has three replicas, and then let the cluster go idle."""
        self.wait_until(
            lambda: all(len(each.descriptor.replicas) == 3 for each in self.call_pd(ListRanges(USER_SPACE, 9)).ranges)
        )
        self.world.run(15.0)
        return self


def non_leader(harness: SplitCluster) -> Any:
    """Return a node that leads neither the placement driver nor the left range."""
    leads = {node: {group_id for group_id, replica in node.store.replicas.by_group.items() if replica.leader_term}
             for node in harness.cluster.nodes}  # fmt: skip
    return next(each for each in harness.cluster.nodes if not leads[each] & {0, 1})
