"""The fixture for tests of PostgreSQL's dialect. It shares its tables with `run`, a session of the other dialect."""

import pytest

from argosy.sql.postgres.engine import PostgresEngine
from tests.sql.support.postgres_client import PostgresClient


@pytest.fixture(scope="module")
def postgres_engine(module_session):
    return PostgresEngine(module_session.engine.database.router)


@pytest.fixture
def pg(run, postgres_engine):
    """Yield a PostgreSQL connection to a database without tables."""
    client = PostgresClient(postgres_engine, run.wait)
    yield client
    client.wait(client.session.close())
