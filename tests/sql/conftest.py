"""Fixtures for the SQL tests. The tests of a module share one node, and each test starts with fresh tables."""

from contextlib import closing

import pytest
from hypothesis import HealthCheck, settings

import argosy
from argosy import dbapi
from argosy.bench.results.environment import IS_COMPILED
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.lexical import quote_identifier
from tests.sql.optimizer.checked_rules import verify_after_every_rule
from tests.sql.support.distortion import distort_plans
from tests.sql.support.shrinking import shrink_batches, shrink_engine
from tests.sql.support.sync_session import open_session


@pytest.fixture(autouse=True)
def checked_rules(monkeypatch):
    if not IS_COMPILED:
        verify_after_every_rule(monkeypatch)


@pytest.fixture(scope="module")
def module_session(tmp_path_factory):
    with open_session(tmp_path_factory.mktemp("sql") / "node") as run:
        yield run


@pytest.fixture
def run(module_session):
    """Yield a session on a database without tables."""
    session = module_session.new_session()
    for kind in ("TABLE", "VIEW", "SEQUENCE"):
        for (name,) in session(f"SHOW {kind}S"):
            session(f"DROP {kind} IF EXISTS {quote_identifier(name)} CASCADE")
    yield session
    if session.session.transaction is not None:
        session("ROLLBACK")


@pytest.fixture
def batch_size(request, monkeypatch):
    """Shrink every batch, slice and page to the size given by indirect parametrization; None changes nothing.

    Memory limits and time budgets shrink too, in the engines of the fixtures `run` and `pg`.
    """
    if request.param is not None:
        if IS_COMPILED:
            pytest.skip("compiled code has the limits built in")
        shrink_batches(monkeypatch, request.param)
        for name in {"run", "pg"}.intersection(request.fixturenames):
            shrink_engine(monkeypatch, request.getfixturevalue(name).engine, request.param)
    return request.param


@pytest.fixture
def distortion(request, monkeypatch, run):
    """Mislead the optimizer in the way that indirect parametrization names; None changes nothing."""
    if request.param is not None:
        distort_plans(monkeypatch, request.param, request.node.name)
        # Sharding changes syntax trees, so the test must share none with others.
        monkeypatch.setattr(run.engine, "_statement_cache", StatementCache())
    return request.param


@pytest.fixture
def example_settings(request):
    """Return a factory of Hypothesis settings for a given number of examples.

    The examples are the same in every run, unless `--examples N` asks for N new random ones.
    """
    override = request.config.getoption("--examples")

    def settings_for(examples):
        return settings(
            max_examples=override or examples,
            derandomize=not override,
            deadline=None,
            suppress_health_check=list(HealthCheck),
        )

    return settings_for


@pytest.fixture(scope="module")
def database(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("dbapi") / "node", listen="127.0.0.1:0") as opened:
        yield opened


@pytest.fixture
def connect(database):
    """Yield a factory of connections to a database with one empty table, and close the connections afterwards."""
    connections = []

    def new_connection(**options) -> dbapi.Connection:
        connections.append(dbapi.connect(database, **options))
        return connections[-1]

    with closing(dbapi.connect(database, autocommit=True)) as first:
        for (name,) in first.execute("SHOW TABLES").fetchall():
            first.execute(f'DROP TABLE "{name}"')
        first.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
    yield new_connection
    for each in connections:
        each.close()
