"""Balancing by load in simulated clusters: the scenarios of tests/simulator/load_scenarios.py."""

import pytest

from tests.simulator.load_scenarios import SCENARIOS


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(
    "name", [pytest.param(each, marks=[pytest.mark.long] * (each == "sharded_inserts")) for each in SCENARIOS]
)
def test_scenario(name: str) -> None:
    SCENARIOS[name](1)
