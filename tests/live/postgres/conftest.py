"""The servers of all tests of this folder. The tests share their databases, so each uses table names of its own."""

import pytest

from tests.live.postgres.cluster import DefaultsCluster
from tests.live.postgres.server import running_server


@pytest.fixture(scope="package")
def server(tmp_path_factory):
    with running_server(tmp_path_factory.mktemp("postgres")) as running:
        yield running
        assert "internal error" not in running.log.read_text()


@pytest.fixture(scope="package")
def defaults_cluster():
    """Two nodes with `--postgres-defaults`."""
    with DefaultsCluster() as cluster:
        cluster.start(2)
        yield cluster
        assert not any("internal error" in log.read_text() for log in cluster.directory.glob("*.log"))


@pytest.fixture
def connection(server):
    """A psycopg connection in autocommit mode."""
    with server.connect() as opened:
        yield opened
