"""Each switch and each audit takes effect in the workload of its shortcut."""

import pytest

from tests.shortcuts.entries import SHORTCUTS, optimizer
from tests.shortcuts.hooks import Findings, Hook
from tests.shortcuts.measuring import switched
from tests.shortcuts.workloads import step_of
from tests.shortcuts.workloads.lab import open_lab


@pytest.fixture(scope="module")
def lab():
    with open_lab() as opened:
        yield opened


# tests/sql/optimizer/test_switches.py proves the optimizer's switches on smaller tables.
@pytest.mark.parametrize(
    "name",
    [pytest.param(name, marks=[pytest.mark.long] * (each in optimizer.SHORTCUTS)) for name, each in SHORTCUTS.items()],
)
def test_workload_takes_the_shortcut_and_has_the_same_result_without_it(lab, name):
    shortcut = SHORTCUTS[name]
    step = step_of(lab, shortcut.workload)
    results = []
    for is_on in (True, False):
        with switched(lab, shortcut, is_on) as findings:
            results.append(step())
            if not findings.switched[name]:  # The first step has filled a cache.
                results.append(step())
        assert findings.switched[name]
    assert all(each == results[0] for each in results)


@pytest.mark.parametrize("name", [name for name, each in SHORTCUTS.items() if each.audit])
def test_audit_compares_hits_and_finds_no_difference(lab, name, monkeypatch):
    step = step_of(lab, SHORTCUTS[name].workload)
    findings = Findings()
    SHORTCUTS[name].audit(Hook(name, monkeypatch, findings))
    lab.forget_plans()
    step()
    if not findings.audited[name]:
        step()
    assert findings.audited[name]
    assert not findings.failures, findings.failures[0]
