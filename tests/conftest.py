"""Command-line options and process settings that all test suites share."""

import os
import signal
import sys
from pathlib import Path

import pytest

ROOT = str(Path(__file__).parent.parent)
if ROOT not in sys.path:
    sys.path.insert(0, ROOT)  # Suites can then import `tests.golden` however pytest was started.

# A shell makes background jobs ignore SIGINT. Child processes would inherit that, and tests send them SIGINT.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# Container images often disable bytecode files. Each of the hundreds of child processes would then compile every
# module.
if sys.dont_write_bytecode:
    sys.dont_write_bytecode = False
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)


def pytest_configure(config: pytest.Config) -> None:
    # The xdist controller does not load the conftest files of subdirectories.
    config.pluginmanager.import_plugin("tests.simulator.totals")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write the current output into the golden scripts")
    parser.addoption("--examples", type=int, help="run this many random examples, different ones each time")


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Return whether golden scripts are rewritten instead of compared."""
    return bool(request.config.getoption("--rewrite"))
