"""An audit notices a wrong entry wherever it runs, and the lists agree with the product and the manual."""

import subprocess
import sys
from contextlib import suppress
from decimal import Decimal

import pytest

import argosy
from argosy.ranges.state.mvcc import MvccStorage
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.client.context import MemoryLimits
from tests.shortcuts.entries import SHORTCUTS
from tests.shortcuts.patching import holders_of, resolve
from tests.shortcuts.sameness import find_difference
from tests.shortcuts.selection import AuditFailed, Selection, take_failures
from tests.sql.support.shrinking import tiny_limits, tiny_values
from tests.sql.support.sync_session import SyncSession

AUDITED = Selection(audit=True)
WRONG_ENTRY = """
from argosy.ranges.placement.scheduler.topology import Topology
topology = Topology({})
topology._depths[1, 2] = 99
topology.shared_depth(1, 2)
"""


@pytest.fixture(scope="module")
def db():
    with argosy.open(":memory:") as opened:
        yield opened


def test_audit_fails_the_run_although_exceptions_are_caught():
    with pytest.raises(AuditFailed, match="audit of topology"), AUDITED.applied(), suppress(BaseException):
        exec(WRONG_ENTRY)


@pytest.mark.long
def test_audit_of_a_child_process_reaches_its_parent(tmp_path):
    report = tmp_path / "report"
    subprocess.run([sys.executable, "-c", WRONG_ENTRY], env=AUDITED.environment(report), check=True)
    assert "value is 99" in take_failures(report)
    assert not take_failures(report)


def test_audit_finds_a_plan_of_another_catalog_version(db):
    run = SyncSession(SqlEngine(db.router), db.runner.run)
    run("CREATE TABLE t (a INTEGER)")
    with pytest.raises(AuditFailed, match="audit of plans"), AUDITED.applied():
        run("SELECT * FROM t")
        outdated = run.engine.schemas.latest.plans
        run("ALTER TABLE t ADD b INTEGER")
        run("SELECT b FROM t")
        run.engine.schemas.latest.plans = outdated
        run("SELECT * FROM t")


def test_switch_avoids_a_missed_invalidation_and_the_audit_finds_it(db, monkeypatch):
    db.batch((b"%02d" % each, b"") for each in range(50))
    db.delete_range(b"0", b"9")
    assert not list(db.scan())
    monkeypatch.setattr(MvccStorage, "_exclude", lambda self, prefix: None)
    db.put(b"25", b"new")
    with Selection(off=("deleted-spans",)).applied():
        assert list(db.scan()) == [(b"25", b"new")]
    with pytest.raises(AuditFailed, match="audit of deleted-spans"), AUDITED.applied():
        assert not list(db.scan())


def _closure(value):
    return lambda: value


@pytest.mark.parametrize(("left", "right"), [(Decimal("1.0"), Decimal("1.00")), (0.0, -0.0), (1, True), ([], ())])
@pytest.mark.parametrize("enclose", [lambda value: {"key": [value]}, _closure])
def test_equal_values_are_not_the_same(left, right, enclose):
    assert find_difference(enclose(left), enclose(right))
    assert not find_difference(enclose(left), enclose(left))


def test_seeds_turn_off_every_shortcut_and_sometimes_none():
    selections = list(map(Selection.of_seed, range(60)))
    assert {name for each in selections for name in each.off} == set(SHORTCUTS)
    assert {Selection(), AUDITED} <= set(selections)


def test_tiny_limits_reach_every_module_and_new_engine_and_then_end(db):
    sizes = {target: value for target, value in tiny_values(2).items() if "Limits." not in target}
    real = list(map(resolve, sizes)), LoadLimits(), MemoryLimits()
    with tiny_limits(2):
        engine = SqlEngine(db.router)
        assert max(*engine.load_limits, *engine.database.limits[:3]) < 4_000
        for target, value in sizes.items():
            assert all(getattr(each, target.partition(":")[2]) <= value for each in holders_of(target))
    assert (list(map(resolve, sizes)), LoadLimits(), MemoryLimits()) == real
