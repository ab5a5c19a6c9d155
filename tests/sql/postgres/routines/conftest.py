"""Connections that leave no functions behind."""

import pytest

from argosy.sql.storage.login_settings import LoginSettings
from tests.sql.support.postgres_client import PostgresClient


@pytest.fixture(autouse=True)
def empty_schema(pg):
    yield
    pg("ROLLBACK")
    pg("DROP SCHEMA public CASCADE")


@pytest.fixture(params=["serializable", "read committed"])
def either(request, run, postgres_engine):
    """Yield a connection with Argosy's defaults, or with PostgreSQL's."""
    client = PostgresClient(postgres_engine, run.wait, login=LoginSettings(request.param == "read committed"))
    yield client
    client.wait(client.session.close())
