"""The nemesis, which injects the faults of a schedule and heals the cluster at the end."""

from collections.abc import Collection
from random import Random

from tests.simulator.injectors.context import FaultContext
from tests.simulator.injectors.schedule import FAULT_INJECTORS, ZONE_INJECTORS, Fault
lazy from argosy.testing.sim.cluster import SimCluster


class Nemesis:
    """An injector of scheduled faults, active from `start` until `stop`.

    1. Each fault heals itself after a while, and `stop` heals all at once. Dead nodes stay dead.
    2. Each fault has its own random source, so its random numbers do not depend on earlier faults.
    """

    def __init__(self, cluster: "SimCluster", faults: Collection[Fault]) -> None:
        self._cluster = cluster
        self._stopped = False
        self.faults = faults
        self.counts: dict[str, int] = {}  # fault name -> number of injections

    def start(self) -> None:
        """Schedule the faults, with their times counted from now."""
        for fault in self.faults:
            self._cluster.world.call_later(fault.at, lambda fault=fault: self._inject(fault))  # type: ignore[misc]

    def stop(self) -> None:
        """Heal all faults, and inject no more."""
        self._stopped = True
        self._cluster.heal()

    def _inject(self, fault: Fault) -> None:
        if self._stopped:
            return
        admin_operation = self._cluster.admin_operations.get(fault.name)
        rng = Random(fault.seed)
        if admin_operation is not None:
            admin_operation(rng)
            description = "requested"
        else:
            injector = ZONE_INJECTORS.get(fault.name) or FAULT_INJECTORS[fault.name]
            description = injector(FaultContext(self._cluster, rng, lambda: self._stopped))
        self._cluster.log(f"{fault}: {description or 'no target'}")
        if description:
            self.counts[fault.name] = self.counts.get(fault.name, 0) + 1
