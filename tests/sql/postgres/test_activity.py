"""The views and functions for other sessions, where no gateway runs or the cluster version is too low."""

from argosy.node.protocol.versions import OPERATIONS_VERSION, VersionRange
from argosy.runtime import wiring
from argosy.sql.postgres import connection_functions
from argosy.sql.postgres.engine import PostgresEngine
from argosy.testing.runner import simulation
from tests.sql.support.postgres_client import PostgresClient


def test_statement_signals_a_limited_number_of_sessions(pg, monkeypatch):
    monkeypatch.setattr(connection_functions, "SIGNALS_MAX", 3)
    assert pg("SELECT pg_cancel_backend(pid) FROM generate_series(1, 3) pid") == [(False,)] * 3
    assert pg.notices() == [f"PID {pid} is not a PostgreSQL backend process" for pid in (1, 2, 3)]
    assert pg.error("SELECT pg_cancel_backend(pid) FROM generate_series(1, 4) pid").state == "54000"


def test_only_the_own_session_is_shown_until_the_upgrade_is_finalized(monkeypatch):
    earlier = VersionRange(1, OPERATIONS_VERSION - 1)
    for module in (simulation, wiring):
        monkeypatch.setattr(module, "CLUSTER_VERSIONS", earlier)
    run = simulation.Simulation(1, nodes=1, faults=())
    run.cluster.nodes[0].supported_versions = earlier
    run.bootstrap()

    def wait(coroutine):
        return run._run_until_done("a statement", 30.0, coroutine)

    pg = PostgresClient(PostgresEngine(run.admin_client.database.router), wait)
    assert pg("SELECT pid, state FROM pg_stat_activity") == [(1, "active")]
    assert "argosy upgrade finalize" in pg.notices()[0]
    pg("CREATE EXTENSION pgcrypto")
    for statement in (
        "SELECT pg_terminate_backend(1)",
        "SELECT * FROM pg_stat_statements",
        "SELECT pg_stat_statements_reset()",
        "CREATE EXTENSION pg_stat_statements",
    ):
        error = pg.error(statement)
        assert error.state == "0A000" and "cluster version 7" in error.message
