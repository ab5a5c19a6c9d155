"""Placement rules and distant regions in simulated clusters."""

import pytest

from argosy.ranges.placement.protocol.rules import GetPlacementPlan
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.testing.sim.zones import ZoneLayout, parse_sites
from tests.simulator import goal_scenarios
from tests.simulator.rule_scenarios import EAST, SCENARIOS, ask
from tests.simulator.zone_scenarios import ZonedCluster


@pytest.mark.parametrize(
    "name", [pytest.param(each, marks=[] if each == "pinned_prefix" else [pytest.mark.long]) for each in SCENARIOS]
)
def test_scenario(name):
    SCENARIOS[name](1)


@pytest.mark.long
@pytest.mark.parametrize("name", goal_scenarios.SCENARIOS)
def test_competing_goals(name):
    goal_scenarios.SCENARIOS[name](1)


def test_plan_that_outlasts_every_attempt_is_answered(monkeypatch):
    zoned = ZonedCluster(1, ZoneLayout(parse_sites("east/a east/b east/c")), ranges=1)
    expected = ask(zoned, GetPlacementPlan(EAST))
    monkeypatch.setattr("argosy.ranges.placement.controller.rules.PLAN_OPERATORS_PER_STEP", 1)
    monkeypatch.setattr("argosy.ranges.placement.controller.rules.PLAN_PAUSE_SECONDS", RPC_TIMEOUT_SECONDS_MAX / 2)
    assert ask(zoned, GetPlacementPlan(EAST)) == expected
