"""The pytest plugin that provides the `argosy_cluster` fixture, a factory for simulated clusters.

A test's seed comes from `--argosy-seed`, else from the `argosy_seed` marker, else from a hash of the test's id. A
failure report shows the seed. pytest loads this module in every run, through an entry point in `pyproject.toml`, so the
simulator is imported only when a test uses it.
"""

import sys
from collections.abc import Awaitable, Callable, Generator
from typing import TYPE_CHECKING, Any, Literal
from zlib import crc32

import pytest

from argosy.loading import PlainImporter

# pytest reads every attribute of a plugin, which would resolve lazy imports.
if TYPE_CHECKING:
    from argosy.runtime.entry import DatabaseContext
    from argosy.testing import AsyncSimulatedCluster, SimulatedCluster
    from argosy.testing.controls import Network, NodeLabels

SEED_KEY: "pytest.StashKey[int]" = pytest.StashKey()


class ClusterFactory:
    """A factory for simulated clusters that all use one test's `seed`."""

    def __init__(self, seed: int) -> None:
        self.seed = seed

    def __call__(
        self, nodes: int = 3, *, labels: "NodeLabels | None" = None, network: "Network" = "calm"
    ) -> "DatabaseContext[SimulatedCluster, AsyncSimulatedCluster]":
        """Return a simulated cluster for `with`, or for `async with` under trio. See `argosy.testing.cluster`."""
        from argosy import testing

        return testing.cluster(nodes, self.seed, labels=labels, network=network)

    def run[T](
        self,
        main: "Callable[[AsyncSimulatedCluster], Awaitable[T]]",
        *,
        nodes: int = 3,
        library: Literal["trio", "asyncio"] = "trio",
        labels: "NodeLabels | None" = None,
        network: "Network" = "calm",
    ) -> T:
        """Run the async function `main` against a simulated cluster. See `argosy.testing.run`."""
        from argosy import testing

        return testing.run(main, nodes=nodes, seed=self.seed, library=library, labels=labels, network=network)


@pytest.fixture
def argosy_cluster(request: pytest.FixtureRequest) -> ClusterFactory:
    """Provide simulated Argosy clusters that use this test's seed.

    Use `with argosy_cluster(nodes=3) as cluster:`, the same with `async with` under trio, or
    `argosy_cluster.run(main, library="asyncio")`. See `argosy.testing` for the cluster's methods.
    """
    seed = request.node.stash[SEED_KEY] = _choose_seed(request)
    return ClusterFactory(seed)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Keep pytest from compiling all of Argosy again to rewrite its assertions."""
    importer = PlainImporter()
    sys.meta_path.insert(0, importer)
    early_config.add_cleanup(lambda: sys.meta_path.remove(importer) if importer in sys.meta_path else None)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Register the `--argosy-seed` option."""
    group = parser.getgroup("argosy")
    group.addoption("--argosy-seed", type=int, help="use this seed for every simulated cluster, to replay a failure")


def pytest_configure(config: pytest.Config) -> None:
    """Register the `argosy_seed` marker."""
    config.addinivalue_line("markers", "argosy_seed(number): set the seed of this test's simulated clusters")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, pytest.TestReport]:
    """Add the seed and a replay command to the report of a failed test."""
    report: pytest.TestReport = yield
    if report.failed and SEED_KEY in item.stash:
        seed = item.stash[SEED_KEY]
        report.sections.append(("argosy", f"seed {seed}; to replay: pytest '{item.nodeid}' --argosy-seed={seed}"))
    return report


def _choose_seed(request: pytest.FixtureRequest) -> int:
    option: int | None = request.config.getoption("--argosy-seed")
    if option is not None:
        return option
    mark = request.node.get_closest_marker("argosy_seed")
    if mark is not None:
        (number,) = mark.args
        return int(number)
    return crc32(request.node.nodeid.encode())
