"""What goes wrong in a simulated cluster: carries out the faults of a schedule, and undoes them at the end.

Owns `Nemesis`. Does not own which faults come when (faults.py) nor what each of them does (network_faults.py,
disk_faults.py, node_faults.py; orders of an operator: orders.py). Read next: argosy/testing/faults/node.py.
"""

from collections.abc import Collection
from random import Random
from typing import TYPE_CHECKING

from argosy.testing.faults.context import FaultContext
from argosy.testing.faults.schedule import FAULT_INJECTORS, Fault

if TYPE_CHECKING:
    from argosy.testing.sim.cluster import SimCluster


class Nemesis:
    """One fault after another, as the schedule has them, until `end`.

    1. Whatever it does is undone by itself after a while, and all at once by `end`; but the dead stay dead.
    2. Each fault has a chance of its own: what it draws does not depend on the faults before it.
    """

    def __init__(self, cluster: "SimCluster", faults: Collection[Fault]) -> None:
        self._cluster = cluster
        self._stopped = False
        self.faults = faults
        self.counts: dict[str, int] = {}  # name -> how often it was carried out

    def start(self) -> None:
        """From now on their time runs."""
        for fault in self.faults:
            self._cluster.world.call_later(fault.at, lambda fault=fault: self._inject(fault))  # type: ignore[misc]

    def stop(self) -> None:
        """Undo everything; nothing goes wrong any more."""
        self._stopped = True
        self._cluster.heal()

    def _inject(self, fault: Fault) -> None:
        if self._stopped:
            return
        admin_operation = self._cluster.admin_operations.get(fault.name)
        rng = Random(fault.seed)
        if admin_operation is not None:
            admin_operation(rng)
            description = "ordered"
        else:
            description = FAULT_INJECTORS[fault.name](FaultContext(self._cluster, rng, lambda: self._stopped))
        self._cluster.log(f"{fault}: {description or 'finds nobody'}")
        if description:
            self.counts[fault.name] = self.counts.get(fault.name, 0) + 1
