"""The run of a directed test, which a mutant names by its pytest id."""

from contextlib import redirect_stdout
from io import StringIO

import pytest

OPTIONS = ("--exitfirst", "--assert=plain", "--tb=line", "--disable-plugin-autoload", "-p", "no:cacheprovider")


class Outcomes:
    """A pytest plugin that keeps the exception of each test's body, or None if the body has passed."""

    def __init__(self) -> None:
        self.errors: list[BaseException | None] = []

    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        if call.when == "call":
            self.errors.append(call.excinfo.value if call.excinfo else None)


def run_test(test_id: str) -> None:
    """Run a test, and raise the exception of its body. Exits if the test cannot run, since that is no detection."""
    outcomes = Outcomes()
    with redirect_stdout(StringIO()) as output:
        status = pytest.main([*OPTIONS, "-p", "pytest_trio.plugin", test_id], plugins=[outcomes])
    for error in outcomes.errors:
        if isinstance(error, AssertionError | pytest.fail.Exception):
            raise AssertionError(f"{test_id.partition('::')[2]} {error}") from error
        if error is not None:
            raise error
    if status != pytest.ExitCode.OK or not outcomes.errors:
        raise SystemExit(f"{output.getvalue()}{test_id} did not run")
