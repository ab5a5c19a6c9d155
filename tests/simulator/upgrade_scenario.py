"""A rolling upgrade under transfers and faults, by an operator who keeps rolling nodes back while that is possible."""

from collections import Counter
from functools import partial
from random import Random
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Sleep
from argosy.node.base.errors import ClusterTooOld
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.versions import CLUSTER_VERSIONS, VersionRange, incompatibility
from argosy.ranges.placement.protocol.requests import PdCommand
from argosy.ranges.placement.protocol.upgrade import FinalizeUpgrade, HoldUpgrade
from argosy.testing.checkers.history import Violation
from tests.simulator.runner.simulation import Simulation

OLD, NEW = CLUSTER_VERSIONS, VersionRange(CLUSTER_VERSIONS.lowest, CLUSTER_VERSIONS.highest + 1)
SECONDS = 14.0
ROLLBACK_PROBABILITY = 0.5


class LaterCommand(PdCommand, Message, frozen=True, tag=9_440):
    """A command of the next version. The catalog has no handler, so `Refused` shows that it has passed the gate."""

    since: ClassVar[int] = NEW.highest


class UpgradeSimulation(Simulation):
    """A simulation in which no catalog may reach the next version while a member has the old release."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed, "bank", SECONDS, clients=2, large=False)
        self.rng = Random(f"upgrade of {seed}")
        self.counts: Counter[str] = Counter()
        self.is_held = self.has_risen = False
        self.cluster.supported_versions = NEW
        self.cluster.step_observers.append(self._check)

    def bootstrap(self) -> None:
        super().bootstrap()
        self.admin_client.spawn(self._operate())
        self.admin_client.spawn(self._probe())

    def _call(self, message):
        return self.admin_client.client.router.call_pd(message, 1.0)

    def _operate(self):
        while self.world.seed % 2 and not self.is_held:
            self.is_held = type((yield from self._call(HoldUpgrade()))) is Done
        rollbacks_end = self.world.now + SECONDS * 0.8
        while not self.has_risen:
            yield Sleep(self.rng.uniform(0.05, 0.6))
            nodes = [node for node in self.cluster.live_nodes() if node.start_count]
            if old := [node for node in nodes if node.supported_versions == OLD]:
                self.world.call_later(0.0, partial(self._install, self.rng.choice(old), NEW))
                continue
            if self.world.now < rollbacks_end and self.rng.random() < ROLLBACK_PROBABILITY:
                self.world.call_later(self.rng.uniform(0.0, 0.01), partial(self._install, self.rng.choice(nodes), OLD))
            if self.is_held and self.rng.random() < 0.5:
                self.is_held = False
            if not self.is_held and self.world.seed % 2:
                yield from self._call(FinalizeUpgrade())

    def _install(self, node, release: VersionRange) -> None:
        """Restart a node with another release, unless its data directory would refuse that."""
        if incompatibility(release, *node.saved_versions):
            self.counts["refused rollbacks"] += 1
            return
        self.counts["upgrades" if release == NEW else "rollbacks"] += 1
        node.supported_versions = release
        if node.up:
            node.crash()
            node.restart()

    def _probe(self):
        while not self.counts["accepted"]:
            had_risen = self.has_risen
            try:
                if type((yield from self._call(LaterCommand()))) is Refused:
                    if not self.has_risen:
                        raise Violation("a command of the next version passed the gate before the rise")
                    self.counts["accepted"] += 1
            except ClusterTooOld as error:
                if had_risen:
                    raise Violation(f"a command was refused after the version had risen: {error}") from error
                self.counts["refused"] += 1
            yield Sleep(0.1)

    def _check(self, node, replicas) -> None:
        for catalog in [each.machine for each in replicas if each.group_id == 0 and each.machine is not None]:
            if catalog.versions.version <= OLD.highest:
                continue
            if self.is_held:
                raise Violation("the version rose although it was held")
            self.has_risen = True
            for member, _ in catalog.versions.status().nodes:
                if self.cluster.nodes[member - 1].supported_versions == OLD:
                    raise Violation(f"the cluster version has risen, but node {member} has the old release")


def rolling_upgrade(seed: int) -> Counter[str]:
    """Run one seed, and return what the operator did and saw."""
    simulation = UpgradeSimulation(seed)
    simulation.run()
    if not simulation.world.run(60.0, lambda: simulation.counts["accepted"] > 0):
        raise Violation("the new command is still refused after all nodes were upgraded")
    return simulation.counts + Counter(faults=simulation.totals()["faults"])
