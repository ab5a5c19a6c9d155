"""The share of its workload's cost that a shortcut saves."""

import gc
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from statistics import quantiles
from typing import NamedTuple

import pytest

from tests.shortcuts.hooks import Findings, Hook, Shortcut
from tests.shortcuts.workloads import step_of
from tests.shortcuts.workloads.lab import Lab, Step

PAIRS_MIN = 2


class Saving(NamedTuple):
    """The quartiles of `1 - on / off` over pairs of runs."""

    low: float
    median: float
    high: float
    pairs: int


@contextmanager
def switched(lab: Lab, shortcut: Shortcut, is_on: bool) -> Iterator[Findings]:
    """Install the switch of a shortcut during a block."""
    findings = Findings()
    with pytest.MonkeyPatch.context() as patch:
        lab.in_node(lambda: shortcut.switch(Hook(shortcut.name, patch, findings, is_on)))
        lab.forget_plans()
        try:
            yield findings
        finally:
            lab.in_node(patch.undo)


def seconds_of(step: Step) -> float:
    """Return the CPU time of a step in this process, unless the step has a clock of its own."""
    clock = getattr(step, "clock", time.process_time)
    gc.disable()
    try:
        started = clock()
        step()
        return clock() - started
    finally:
        gc.enable()


def measure(lab: Lab, shortcut: Shortcut, seconds: float, cost_of: Callable[[Step], float] = seconds_of) -> Saving:
    """Run a workload with a shortcut on and off in turn, for about `seconds`. An unmeasured step precedes each run."""
    step = step_of(lab, shortcut.workload)
    savings = []
    deadline = time.monotonic() + seconds
    while len(savings) < PAIRS_MIN or time.monotonic() < deadline:
        costs = {}
        for is_on in (True, False) if len(savings) % 2 else (False, True):
            with switched(lab, shortcut, is_on):
                step()
                costs[is_on] = cost_of(step)
        savings.append(1 - costs[True] / costs[False])
    return Saving(*quantiles(savings, method="inclusive"), len(savings))
