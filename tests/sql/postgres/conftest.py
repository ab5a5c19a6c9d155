"""The fixture for tests of PostgreSQL's dialect. It shares its tables with `run`, a session of the other dialect."""

from contextlib import ExitStack, contextmanager

import pytest

from argosy.sql.postgres.engine import PostgresEngine
from argosy.txn.client import cluster_version
from tests.sql.support.postgres_client import PostgresClient
from tests.sql.support.recorded import install_recorded
from tests.sql.support.sync_session import open_session


@pytest.fixture(scope="module")
def postgres_engine(module_session):
    return PostgresEngine(module_session.engine.database.router)


@pytest.fixture
def pg(run, postgres_engine):
    """Yield a PostgreSQL connection to a database without tables."""
    client = PostgresClient(postgres_engine, run.wait)
    yield client
    client.wait(client.session.close())


@pytest.fixture
def recorded(tmp_path):
    """Yield a function that opens a recording of stored data, and returns a `pg` and a `run` for it."""
    with ExitStack() as stack:

        def open_recorded(name):
            install_recorded(name, tmp_path / name)
            run = stack.enter_context(open_session(tmp_path / name))
            client = PostgresClient(PostgresEngine(run.engine.database.router), run.wait)
            stack.callback(lambda: client.wait(client.session.close()))
            return client, run

        yield open_recorded


@pytest.fixture
def at_version(pg, run):
    """Return a context manager in which the sessions of both dialects see an earlier cluster version."""

    @contextmanager
    def pretend(version):
        def fetch(*_):
            yield from ()
            return version

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(cluster_version, "fetch_cluster_version", fetch)
            for engine in (pg.engine, run.engine):
                patch.setattr(engine.database.context, "cluster_version", version)
                patch.setattr(engine.database.context, "version_known_at", engine.database.context.version_known_at)
            yield

    return pretend
