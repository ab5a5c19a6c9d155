"""The parameters of one simulator run, the command that replays it, and the classification of its failure."""

import re
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from argosy.testing.sim.zones import random_layout
from argosy.txn.protocol.config import TXN_LIVENESS_SECONDS
from tests.shortcuts.selection import AuditFailed
from tests.shortcuts.variation import RELEASED, Variation
from tests.simulator.injectors.schedule import generate_schedule
from tests.simulator.runner.simulation import Simulation
from tests.simulator.workloads.fairness import FairnessWorkload

DEFAULT_SECONDS = 30.0
# These workloads need larger tiny limits: a long key counts as many, and etcd's keys have no large transactions.
TINY_FACTORS = {"long-keys": 70, "etcd": 10}
# A new name in `WORKLOADS` would change the seeds of the others, so a soak runs these beside its cycle.
FURTHER_WORKLOADS = {FairnessWorkload.name: FairnessWorkload}
PROJECT_ROOT = Path(__file__).resolve().parents[2]
# Matches the bytes and numbers in a message, which vary between failures of the same kind.
VARIABLE_PARTS = re.compile(r"b'(?:[^'\\]|\\.)*'|\d+(?:[.,:@ ]+\d+)*")


@dataclass(frozen=True)
class RunConfig:
    """The parameters of one run. `nodes=0` lets the seed choose the count, and `faults=None` injects all faults."""

    seed: int
    workload: str = "bank"
    seconds: float = DEFAULT_SECONDS
    nodes: int = 0
    faults: tuple[int, ...] | None = None
    files: bool = False
    wild_clocks: bool = False
    zones: bool = False
    variation: Variation = RELEASED

    def execute(self, prepare: Callable[[Simulation], object] | None = None) -> "tuple[Simulation, RunFailure | None]":
        """Create a simulation under the variation, pass it to `prepare`, and run it. Returns it and its failure."""
        try:
            with self._varied():
                simulation = self.create_simulation()
                if prepare:
                    prepare(simulation)
                return simulation, run_simulation(simulation)
        except AuditFailed as error:
            return simulation, RunFailure(str(error).partition("\n")[0], str(error), simulation.world.now)

    @contextmanager
    def _varied(self) -> Iterator[None]:
        tiny = self.variation.tiny * TINY_FACTORS.get(self.workload, 1)
        with self.variation._replace(tiny=tiny).applied(), pytest.MonkeyPatch.context() as patch:
            if (
                tiny
            ):  # Impatient nodes abort a large transaction between two heartbeats, and now all clients have those.
                patch.setattr("argosy.testing.sim.builder.INTENT_WAIT_SECONDS", (TXN_LIVENESS_SECONDS,))
            yield

    def create_simulation(self) -> Simulation:
        """Return a simulation with these parameters that has not run yet. The caller applies the variation."""
        return Simulation(
            self.seed, FURTHER_WORKLOADS.get(self.workload, self.workload), self.seconds, self.nodes,
            faults=self.faults, files=self.files, wild_clocks=self.wild_clocks,
            zones=random_layout(self.seed) if self.zones else None,
        )  # fmt: skip

    def fault_indexes(self) -> tuple[int, ...]:
        """Return the schedule indexes of the faults that this run injects."""
        indexes = tuple(each.index for each in generate_schedule(self.seed, self.seconds, has_zones=self.zones))
        return indexes if self.faults is None else tuple(each for each in indexes if each in self.faults)

    def with_faults(self, faults: tuple[int, ...]) -> "RunConfig":
        """Return a copy that injects only these faults."""
        return replace(self, faults=faults)

    def command_line(self) -> str:
        """Return the command that replays this run."""
        words = [f"python -m tests.simulator --seed {self.seed} --workload {self.workload} --seconds {self.seconds:g}"]
        if self.nodes:
            words.append(f"--nodes {self.nodes}")
        if self.faults is not None:
            words.append(f"--faults {','.join(map(str, self.faults)) or 'none'}")
        if self.files:
            words.append("--files")
        if self.wild_clocks:
            words.append("--wild-clocks")
        if self.zones:
            words.append("--zones")
        return " ".join([*words, self.variation.options()])


@dataclass(frozen=True)
class RunFailure:
    """A failure at the simulated time `at`. Failures with the same `kind` count as the same bug."""

    kind: str
    message: str
    at: float


def run_simulation(simulation: Simulation) -> RunFailure | None:
    """Run the simulation. Returns its failure, or None if all guarantees held."""
    try:
        simulation.run()
    except Exception as error:
        kind = f"{type(error).__name__} {_failure_signature(error)}"
        return RunFailure(kind, "".join(traceback.format_exception(error)), simulation.world.now)
    return None


def _failure_signature(error: Exception) -> str:
    """Return the project function that raised the error, and the message's first line without its variable parts."""
    frames = [
        each for each in traceback.extract_tb(error.__traceback__) if Path(each.filename).is_relative_to(PROJECT_ROOT)
    ]
    where = f"{Path(frames[-1].filename).relative_to(PROJECT_ROOT)}:{frames[-1].name}" if frames else "?"
    return f"in {where}: {VARIABLE_PARTS.sub('#', str(error).partition(chr(10))[0])}"
