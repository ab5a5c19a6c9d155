"""Fixtures for the SQL tests. The tests of a module share one node, and each test starts with fresh tables."""

from contextlib import closing

import pytest
from hypothesis import HealthCheck, settings

import argosy
from argosy import dbapi
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.executor.scan import SpanScan
from argosy.sql.executor.spill.workspace import Workspace
from tests.sql.support.sync_session import open_session

BATCH_LIMITS = (
    ("argosy.sql.executor.scan", "BATCH_ROWS", "LOOKUP_KEYS", "LOOKUP_SPANS", "KEYS_MAX", "SPANS_MAX"),
    (
        "argosy.sql.executor.join",
        "BATCH_ROWS",
        "KEYS_MAX",
        "LOOKUP_KEYS",
        "LOOKUP_ROWS",
        "LOOKUP_SPANS",
        "LOOKUP_CACHE_SIZE",
    ),
    ("argosy.sql.executor.aggregation", "BATCH_ROWS"),
    ("argosy.sql.executor.operators", "BATCH_ROWS"),
    ("argosy.sql.executor.query.sort", "BATCH_ROWS", "SORT_RUN_ROWS"),
    ("argosy.sql.executor.query.block_join", "BATCH_ROWS"),
    ("argosy.sql.executor.query.recursion", "BATCH_ROWS"),
    ("argosy.sql.executor.query.sets", "BATCH_ROWS"),
    ("argosy.sql.optimizer.materialization", "FEW_LOOKUPS"),
    ("argosy.sql.executor.spill.spool", "BATCH_ROWS"),
    ("argosy.sql.executor.window.operator", "BATCH_ROWS"),
    ("argosy.sql.statements.index", "BACKFILL_BATCH_ROWS"),
    ("argosy.sql.statements.table", "PURGE_BATCH_ROWS"),
)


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
    """Shrink pages, slices and every other batch to the size given by indirect parametrization; None changes nothing.

    Test tables fit one page of the default size. Without this fixture, an operator that loses its state between two
    batches gives correct results on them.
    """
    size, next_page = request.param, SpanScan.next
    if size is None:
        return None

    def next_small_page(scan):
        scan._page_size = min(scan._page_size or size, size)
        return next_page(scan)

    monkeypatch.setattr(SpanScan, "next", next_small_page)
    monkeypatch.setattr(Workspace, "slice_rows", size)
    for module, *names in BATCH_LIMITS:
        for name in names:
            monkeypatch.setattr(f"{module}.{name}", size)
    return size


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
