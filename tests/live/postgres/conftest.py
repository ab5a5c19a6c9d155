"""One server for all tests of this folder. They share its database, so each uses table names of its own."""

import pytest

from tests.live.postgres.server import running_server


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    with running_server(tmp_path_factory.mktemp("postgres")) as running:
        yield running
        assert "internal error" not in running.log.read_text()


@pytest.fixture
def connection(server):
    """A psycopg connection in autocommit mode."""
    with server.connect() as opened:
        yield opened
