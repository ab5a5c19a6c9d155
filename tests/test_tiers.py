"""CI runs the quick and the extended tier, which must have a case of every test file, or of one on its feature."""

import pytest

from tests.tiers import FILES_IN_CI, OUTSIDE_CI, TESTS


def test_every_test_file_has_a_case_in_ci_or_a_substitute(pytestconfig):
    in_ci = pytestconfig.stash.get(FILES_IN_CI, None)
    if in_ci is None:
        pytest.skip("this run has collected only some of the tests")
    outside = {each.relative_to(TESTS.parent).as_posix() for each in TESTS.rglob("test_*.py") if each not in in_ci}
    assert outside == OUTSIDE_CI.keys(), "move a case out of the long tier, or update OUTSIDE_CI in tests/tiers.py"
    assert {TESTS.parent / each for each in OUTSIDE_CI.values()} <= in_ci
