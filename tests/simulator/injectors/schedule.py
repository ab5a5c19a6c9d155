"""The fault schedule of a run, derived from the seed before the run begins.

Each fault has its own time and seed, so omitting one does not change the others. Shrinking relies on this.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from random import Random

from tests.simulator.injectors import disk, network, node, zones
from tests.simulator.injectors.context import FaultContext

FAULT_INTERVAL_SECONDS = (0.2, 2.5)
CATEGORY_WEIGHT_FACTOR = 5  # for the category that a fault profile emphasizes
SINGLE_FAULT_WEIGHT_FACTOR = 12  # for the single fault that a fault profile emphasizes

ADMIN_OPERATION_WEIGHTS = {
    "split": 4,
    "merge": 4,
    "move leader": 4,
    "move replica": 4,
    "collect": 2,
    "drain": 2,
    "decommission": 2,
}
"""The relative frequencies of the admin operations."""
FAULT_CATEGORIES = {"nodes": node.FAULTS, "network": network.FAULTS, "disks": disk.FAULTS}

FAULT_INJECTORS: Mapping[str, Callable[[FaultContext], str]] = {
    name: injector for faults in FAULT_CATEGORIES.values() for name, (_, injector) in faults.items()
}
"""Fault name -> injector. An injector returns a description of what it did, or "" if it found no target."""
ZONE_INJECTORS = {name: injector for name, (_, injector) in zones.FAULTS.items()}

FAULT_WEIGHTS: Mapping[str, Mapping[str, int]] = {
    **{kind: {name: weight for name, (weight, _) in faults.items()} for kind, faults in FAULT_CATEGORIES.items()},
    "placement": ADMIN_OPERATION_WEIGHTS,
}
"""Category -> fault name -> relative frequency. Admin operations are scheduled like faults."""


@dataclass(frozen=True, slots=True)
class Fault:
    """A scheduled fault, injected `at` seconds after the nemesis starts. `seed` determines its random choices."""

    index: int
    at: float
    name: str
    seed: int

    def __str__(self) -> str:
        return f"fault {self.index} at {self.at:.2f}: {self.name}"


def fault_profile(seed: int) -> tuple[str, dict[str, int]]:
    """Return what a seed emphasizes ("even", a category or a single fault), and the resulting weights."""
    rng = Random(f"climate of {seed}")
    weights = {name: weight for faults in FAULT_WEIGHTS.values() for name, weight in faults.items()}
    kind = rng.choice(("even", "fault", *FAULT_WEIGHTS))
    if kind == "fault":
        kind = rng.choice(sorted(weights))
        weights[kind] *= SINGLE_FAULT_WEIGHT_FACTOR
    for name in FAULT_WEIGHTS.get(kind, ()):
        weights[name] *= CATEGORY_WEIGHT_FACTOR
    return kind, weights


def generate_schedule(
    seed: int, seconds: float, weights: Mapping[str, int] | None = None, has_zones: bool = False
) -> tuple[Fault, ...]:
    """Return the faults of a seed in time order. `weights` overrides the seed's fault profile."""
    weights = weights or fault_profile(seed)[1]
    if has_zones:
        weights = {**weights, **{name: weight for name, (weight, _) in zones.FAULTS.items()}}
    rng = Random(f"faults of {seed}")
    names, shares = list(weights), list(weights.values())
    faults: list[Fault] = []
    at = rng.uniform(*FAULT_INTERVAL_SECONDS)
    while at < seconds:
        faults.append(Fault(len(faults), at, rng.choices(names, shares)[0], rng.getrandbits(32)))
        at += rng.uniform(*FAULT_INTERVAL_SECONDS)
    return tuple(faults)
