"""What all suites share: the flag that rewrites golden scripts, an interrupt that interrupts, and compiled modules."""

import os
import signal
import sys
from pathlib import Path

import pytest

ROOT = str(Path(__file__).parent.parent)
if ROOT not in sys.path:
    sys.path.insert(0, ROOT)  # so that suites import `tests.golden` however pytest was started

if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:  # as a shell has it for what runs behind, and its children too
    signal.signal(signal.SIGINT, signal.default_int_handler)

if sys.dont_write_bytecode:  # as images of containers have it: each of the hundreds of processes would compile it all
    sys.dont_write_bytecode = False
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.import_plugin("tests.simulator.totals")  # who leads the workers reads no conftest below


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write into golden scripts what they print now")
    parser.addoption("--examples", type=int, help="so many random examples, other ones each time")


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Whether golden scripts are to be rewritten instead of compared."""
    return bool(request.config.getoption("--rewrite"))
