"""The alert rules, and the documentation of alerts and metrics."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from argosy.gateway.http.metrics import ALERT_RULES, COUNTERS, GAUGES

RULE_TESTS = Path(__file__).with_name("alerts_test.yml")
DOCS = Path(__file__).parents[3] / "docs"
GUIDE = (DOCS / "operations.md").read_text() + (DOCS / "reference/metrics.md").read_text()


def promtool(*arguments, stdin=""):
    if shutil.which("promtool") is None:
        pytest.skip("promtool is not on the PATH")
    done = subprocess.run(["promtool", *arguments], input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_rules_pass_their_unit_tests():
    promtool("check", "rules", ALERT_RULES)
    promtool("test", "rules", RULE_TESTS)


def test_every_alert_is_tested_and_has_a_remedy():
    alerts = set(re.findall(r"alert: (\w+)", ALERT_RULES.read_text()))
    assert alerts == set(re.findall(r'alertname="(\w+)"', RULE_TESTS.read_text()))
    assert alerts == set(re.findall(r"^\| `(Argosy\w+)`", GUIDE, re.MULTILINE))


def test_every_value_is_documented():
    assert not [name for name in [*GAUGES, *(f"{each}_total" for each in COUNTERS)] if f"`{name}`" not in GUIDE]
