"""The checker of reported outcomes must reject each kind of false report."""

from contextlib import nullcontext

import pytest

from argosy.testing.checkers.history import Violation
from tests.simulator.checkers.versions import ReportedWrite, VersionChecker

EXACT_UNTIL = 100


@pytest.mark.parametrize(
    ("reports", "versions", "error"),
    [
        ([5, 5], [5, 5], None),
        ([5], [5, EXACT_UNTIL + 1], None),
        ([], [5, 5], None),
        ([None], [], None),
        ([5, None], [5, 5], "several final outcomes"),
        ([None], [5, 5], "reported as not applied"),
        ([5], [], "missing"),
        ([], [5], "missing"),
        ([5], [5, 6], "read with the version 6"),
        ([5], [4, 4], "read with the version 4"),
    ],
)
def test_reports_are_compared_with_reads(reports, versions, error):
    checker, write = VersionChecker(), ReportedWrite((b"a", b"b"), b"v", reports)
    checker.record(write, write_once=True)
    for key, version in zip(write.keys, versions, strict=False):
        checker.observe(key, b"v", version)
    with pytest.raises(Violation, match=error) if error else nullcontext():
        checker.check(EXACT_UNTIL)
