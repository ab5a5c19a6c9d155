"""Measures several loads in rounds, so that a change in the machine's speed affects them all alike."""

import subprocess
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace

from argosy.bench.harness.cpu_cap.cap import CpuCap
from argosy.bench.harness.steady.load import LoadSample, steady_load
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn

WARMUP_SECONDS = 1.0


def warm_up_seconds(run_seconds: float) -> float:
    """Return for how long a load runs before a sample of this length."""
    return max(run_seconds / 4, min(run_seconds, WARMUP_SECONDS))


@dataclass(slots=True)
class Trial:
    """A load on running servers, and its results: one sample per round, and the totals that its workload keeps.

    `prepare` is called before each run, and returns the load for the servers as they are then.
    """

    label: str
    servers: Sequence["subprocess.Popen[bytes]"]
    spec: LoadSpec
    seconds: float
    prepare: Callable[[LoadSpec], LoadSpec] = lambda spec: spec
    samples: list[LoadSample] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)

    def settle(self, share: float, processes: int, seconds: float, progress: ProgressFn) -> None:
        """Run the load under the cap without measuring it, so that the cluster can split and move its ranges."""
        with steady_load(replace(self.spec, seed=self.spec.seed - 1), processes) as load:
            load.sample(min(seconds, WARMUP_SECONDS), until_success=True)
            with CpuCap(share, self.servers):
                while seconds > 0:
                    sample = load.sample(min(seconds, WARMUP_SECONDS))
                    progress(f"{self.label}, balancing for {seconds:.0f} s more at {sample.per_second:,.0f}/s")
                    seconds -= sample.seconds
            self.counts += load.stop()

    def run(self, share: float, processes: int) -> None:
        """Start the load, let it warm up, take a sample, and stop it. With a `share`, each server is capped."""
        spec = self.prepare(replace(self.spec, seed=self.spec.seed + len(self.samples)))
        with steady_load(spec, processes, [each.pid for each in self.servers]) as load:
            if not self.samples:  # Imports and the planning of statements would take many seconds under the cap.
                load.sample(min(self.seconds, WARMUP_SECONDS), until_success=True)
            elif spec.client == "library":  # A new client must first look up its routes.
                load.sample(0, until_success=True)
            with CpuCap(share, self.servers) if share else nullcontext():
                load.sample(0)
                load.sample(warm_up_seconds(self.seconds))
                self.samples.append(load.sample(self.seconds, until_success=True))
            self.counts += load.stop()


def alternate(
    trials: Sequence[Trial], rounds: int, progress: ProgressFn, share: float = 0, processes: int = 1, planned: int = 0
) -> None:
    """Run each trial until it has `rounds` samples. Every other round is reversed, which cancels a steady drift.

    `planned` is the number of rounds that the progress names, if later calls add some.
    """
    for number in range(len(trials[0].samples) if trials else 0, rounds):
        for trial in reversed(trials) if number % 2 else trials:
            progress(f"{trial.label}, run {number + 1} of {max(rounds, planned)}")
            trial.run(share, processes)
