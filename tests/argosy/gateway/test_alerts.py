"""The alert rules, and the documentation of alerts and metrics."""

import re
from pathlib import Path

from argosy.gateway.http.metrics import ALERT_RULES, COUNTERS, GAUGES
from tests.argosy.gateway.alerts_support import GUIDE, promtool

RULE_TESTS = Path(__file__).with_name("alerts_test.yml")


def test_rules_pass_their_unit_tests():
    promtool("check", "rules", ALERT_RULES)
    promtool("test", "rules", RULE_TESTS)


def test_every_alert_is_tested_and_has_a_remedy():
    alerts = set(re.findall(r"alert: (\w+)", ALERT_RULES.read_text()))
    assert alerts == set(re.findall(r'alertname="(\w+)"', RULE_TESTS.read_text()))
    assert alerts == set(re.findall(r"^\| `(Argosy\w+)`", GUIDE, re.MULTILINE))


def test_every_value_is_documented():
    assert not [name for name in [*GAUGES, *(f"{each}_total" for each in COUNTERS)] if f"`{name}`" not in GUIDE]
