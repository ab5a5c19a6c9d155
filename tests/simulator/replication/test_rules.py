"""Placement rules and distant regions in simulated clusters."""

import pytest

from tests.simulator.rule_scenarios import SCENARIOS


@pytest.mark.parametrize(
    "name", [pytest.param(each, marks=[] if each == "pinned_prefix" else [pytest.mark.long]) for each in SCENARIOS]
)
def test_scenario(name):
    SCENARIOS[name](1)
