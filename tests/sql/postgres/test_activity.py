"""The views and functions for other sessions, where no gateway runs."""

from argosy.sql.postgres import connection_functions


def test_statement_signals_a_limited_number_of_sessions(pg, monkeypatch):
    monkeypatch.setattr(connection_functions, "SIGNALS_MAX", 3)
    assert pg("SELECT pg_cancel_backend(pid) FROM generate_series(1, 3) pid") == [(False,)] * 3
    assert pg.notices() == [f"PID {pid} is not a PostgreSQL backend process" for pid in (1, 2, 3)]
    assert pg.error("SELECT pg_cancel_backend(pid) FROM generate_series(1, 4) pid").state == "54000"
