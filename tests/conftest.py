"""Command-line options and process settings that all test suites share."""

import gc
import os
import signal
import sys
from collections import Counter
from collections.abc import Generator, Iterator
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest
from hypothesis import HealthCheck, settings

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

# With the default of 700, the collector takes a quarter of the time of collecting the tests.
gc.set_threshold(20_000)

# By default, Hypothesis fails an example that takes 200 ms, or whose data is slow to draw.
settings.register_profile("untimed", settings.default, deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("untimed")


def pytest_configure(config: pytest.Config) -> None:
    # The xdist controller does not load the conftest files of subdirectories.
    config.pluginmanager.import_plugin("tests.simulator.totals")
    config.pluginmanager.import_plugin("tests.tiers")
    if config.option.sharded or config.option.sharded_record or config.option.sharded_share is not None:
        config.pluginmanager.import_plugin("tests.sharding.plugin")
    if redraw := config.getoption("--redraw"):
        from argosy.testing.sim import world

        network = world.SimNetwork
        world.SimNetwork = lambda rng, owner: network(Random(rng.random() + redraw), owner)


def pytest_collection_finish() -> None:
    from tests.simulator.runner.coverage import resolve_lazy_imports

    resolve_lazy_imports()  # Tests patch many names. The programs that they start keep their imports lazy.


@pytest.fixture(scope="module", autouse=True)
def _frozen_heap() -> None:
    """Keep the modules, the test items and what earlier tests have cached out of every further collection."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Record the CPU time of a test and of the processes that it has waited for, if `--cpu-times` asks for it."""
    started_at = sum(os.times()[:4])
    result = yield
    if path := item.config.getoption("--cpu-times"):
        with open(path, "a") as file:
            file.write(f"{sum(os.times()[:4]) - started_at:.2f}\t{item.nodeid}\n")
    return result


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=("quick", "extended", "long"), action="append", help="run only these tiers")
    parser.addoption("--cpu-times", metavar="FILE", help="append each test's CPU seconds and id to this file")
    parser.addoption("--rewrite", action="store_true", help="write the current output into the golden scripts")
    parser.addoption("--examples", type=int, help="run this many random examples, different ones each time")
    parser.addoption("--redraw", type=int, help="draw other latencies in every simulation, the same for each number")
    parser.addoption("--outage-seconds", type=float, default=3.0, help="keep a real placement driver down this long")
    parser.addoption("--undo-rows", type=int, default=50_000, help="recover a table of this many rows on three nodes")
    parser.addoption("--sharded", action="store_true", help="split at and inside every table, index and key space")
    parser.addoption("--sharded-share", type=int, help="run this share of tests/sharding/pool.txt sharded")
    parser.addoption("--sharded-record", action="store_true", help="run sharded, and put what passes into that pool")
    parser.addoption("--vary", help="run each test with options such as '--off none --audit --tiny 0'")


@pytest.fixture
def default_variation() -> str | None:
    """Return the value of `--vary` if that is not given. A suite overrides this fixture."""
    return None


@pytest.fixture(autouse=True)
def _varied_product(request: pytest.FixtureRequest, default_variation: str | None) -> Iterator[None]:
    """Apply the options of `--vary`. The test's name chooses the others, or with `--examples`, chance does."""
    options = request.config.getoption("--vary") or default_variation
    if options is None:
        yield
        return
    from tests.shortcuts.variation import parse_variation

    variation = parse_variation(os.urandom(8) if request.config.getoption("--examples") else request.node.name, options)
    print(f"To repeat this test, pass --vary='{variation.options()}'")
    with variation.applied():
        yield


@pytest.fixture
def internal_errors() -> Counter[str]:
    """Return the errors that this process has contained. A test that does not use this fixture must cause none."""
    from argosy.node.base.containment import contained_errors

    contained_errors.clear()
    return contained_errors


@pytest.fixture(scope="session", autouse=True)
def _error_file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    from argosy.node.base.containment import ERROR_FILE_VARIABLE

    path = tmp_path_factory.getbasetemp() / "internal-errors"
    os.environ[ERROR_FILE_VARIABLE] = str(path)
    return path


@pytest.fixture(autouse=True)
def _no_internal_errors(request: pytest.FixtureRequest, _error_file: Path) -> Iterator[None]:
    """Fail a test in which any process has contained an error."""
    yield
    if not _error_file.exists():
        return
    origins = set(_error_file.read_text().splitlines())
    _error_file.unlink()
    assert "internal_errors" in request.fixturenames, f"internal errors were contained at {origins}"


@pytest.fixture
def launcher():
    """Return a `Launcher` whose processes end with the test. A failed test shows their logs."""
    from argosy.bench.harness.launcher import Launcher

    with Launcher() as launcher:
        yield launcher
        for process in launcher.launched:
            print(process.describe())


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Return whether golden scripts are rewritten instead of compared."""
    return bool(request.config.getoption("--rewrite"))


@pytest.fixture
def calm_network(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the test's simulated clusters a LAN without latency spikes, whatever their seeds."""
    from argosy.testing.sim import builder
    from argosy.testing.sim.network import LAN

    monkeypatch.setattr(builder, "random_link_model", lambda seed: replace(LAN, spike_probability=0.0))
