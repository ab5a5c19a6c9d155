"""The faults of a run, drawn before it begins: what goes wrong, when, and with which luck.

Owns `Fault`, the schedule of a seed, and how likely each fault is in its climate. A schedule is data: leaving one
fault out changes nothing about how the others are drawn. Does not own what a fault does.
Read next: argosy/testing/faults/nemesis.py.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from random import Random

from argosy.testing.faults import disk, network, node
from argosy.testing.faults.context import FaultContext

FAULT_INTERVAL_SECONDS = (0.2, 2.5)
CATEGORY_WEIGHT_FACTOR = 5  # how much likelier the faults of a climate's kind are
SINGLE_FAULT_WEIGHT_FACTOR = 12  # and how much likelier a single fault, in climates that have one

ADMIN_OPERATION_WEIGHTS = {
    "split": 4,
    "merge": 4,
    "move leader": 4,
    "move replica": 4,
    "collect": 2,
    "drain": 2,
    "decommission": 2,
}
"""Of an operator."""
FAULT_CATEGORIES = {"nodes": node.FAULTS, "network": network.FAULTS, "disks": disk.FAULTS}

FAULT_INJECTORS: Mapping[str, Callable[[FaultContext], str]] = {
    name: injector for faults in FAULT_CATEGORIES.values() for name, (_, injector) in faults.items()
}
"""What carries a fault out, and says what it did to whom; nothing if there was nobody to do it to."""

FAULT_WEIGHTS: Mapping[str, Mapping[str, int]] = {
    **{kind: {name: weight for name, (weight, _) in faults.items()} for kind, faults in FAULT_CATEGORIES.items()},
    "placement": ADMIN_OPERATION_WEIGHTS,
}
"""Kind -> fault -> how likely it is. What an operator orders is drawn like all that goes wrong."""


@dataclass(frozen=True, slots=True)
class Fault:
    """One entry of a schedule: `at` seconds after the nemesis begins; all its luck is drawn from `seed`."""

    index: int
    at: float
    name: str
    seed: int

    def __str__(self) -> str:
        return f"fault {self.index} at {self.at:.2f}: {self.name}"


def fault_profile(seed: int) -> tuple[str, dict[str, int]]:
    """What a seed's run emphasises: nothing, one kind of faults, or one fault; and the weights that follow."""
    rng = Random(f"climate of {seed}")
    weights = {name: weight for faults in FAULT_WEIGHTS.values() for name, weight in faults.items()}
    kind = rng.choice(("even", "fault", *FAULT_WEIGHTS))
    if kind == "fault":
        kind = rng.choice(sorted(weights))
        weights[kind] *= SINGLE_FAULT_WEIGHT_FACTOR
    for name in FAULT_WEIGHTS.get(kind, ()):
        weights[name] *= CATEGORY_WEIGHT_FACTOR
    return kind, weights


def generate_schedule(seed: int, seconds: float, weights: Mapping[str, int] | None = None) -> tuple[Fault, ...]:
    """All faults of a seed's run, in order of time; `weights` stand in for those of its climate."""
    weights = weights or fault_profile(seed)[1]
    rng = Random(f"faults of {seed}")
    names, shares = list(weights), list(weights.values())
    faults: list[Fault] = []
    at = rng.uniform(*FAULT_INTERVAL_SECONDS)
    while at < seconds:
        faults.append(Fault(len(faults), at, rng.choices(names, shares)[0], rng.getrandbits(32)))
        at += rng.uniform(*FAULT_INTERVAL_SECONDS)
    return tuple(faults)
