"""Statements that outgrow the memory give the results of ordinary ones, at both isolation levels."""

from io import BytesIO

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.login_settings import LoginSettings
from argosy.txn.client.commit.large import LargeCommit
from argosy.txn.client.context import DEFAULT_LIMITS, MemoryLimits
from argosy.txn.protocol.errors import Aborted
from tests.simulator.workloads.sql.connections import query

TINY = MemoryLimits(keys=6, batch_keys=5, open_file=BytesIO)
SCHEMA = """
DROP TABLE IF EXISTS c, d, p;
CREATE TABLE p (id int PRIMARY KEY, u int UNIQUE, v int, w int UNIQUE DEFERRABLE);
CREATE INDEX ON p (v);
CREATE TABLE c (id int PRIMARY KEY, p int REFERENCES p ON UPDATE CASCADE ON DELETE CASCADE);
CREATE INDEX ON c (p);
CREATE TABLE d (id int PRIMARY KEY, p int REFERENCES p DEFERRABLE INITIALLY DEFERRED)
"""
STEPS = [
    "INSERT INTO p SELECT n, n, n % 3, n FROM generate_series(1, 30) n",
    "INSERT INTO c SELECT n, 1 + n % 30 FROM generate_series(1, 40) n",
    "UPDATE p SET id = id + 1, u = 31 - u, w = w + 1",
    "UPDATE p SET u = u % 29",
    "UPDATE p SET w = w % 29",
    "INSERT INTO c SELECT 100 + n % 29, 2 FROM generate_series(1, 30) n",
    "INSERT INTO c SELECT 100 + n, n + 2 FROM generate_series(1, 30) n",
    "INSERT INTO c SELECT 30 + n % 20, 2 FROM generate_series(1, 50) n ON CONFLICT DO NOTHING",
    "INSERT INTO c SELECT 40 + n % 20, 3 FROM generate_series(1, 21) n ON CONFLICT (id) DO UPDATE SET p = 4",
    "INSERT INTO c SELECT 40 + n, 3 FROM generate_series(1, 21) n ON CONFLICT (id) DO UPDATE SET p = 4",
    "UPDATE p SET v = v + 1 FROM generate_series(1, 90) n WHERE p.id = n % 30",
    "INSERT INTO c SELECT id + 1000, p FROM c",
    "INSERT INTO d SELECT n, n FROM generate_series(2, 32) n",
    "BEGIN; INSERT INTO d SELECT n, n FROM generate_series(12, 32) n; INSERT INTO p VALUES (32); COMMIT",
    "DELETE FROM p WHERE id > 5",
    "BEGIN; UPDATE p SET v = 7; SAVEPOINT s; DELETE FROM c WHERE id > 2; ROLLBACK TO s; "
    "UPDATE p SET v = v + id; COMMIT",
    "BEGIN; UPDATE c SET p = 2 + id % 20; WITH x AS (DELETE FROM c WHERE id > 9) SELECT count(*) FROM c; ROLLBACK",
    "DELETE FROM p WHERE id < 12",
]


def connect(engine, has_defaults):
    return PostgresSession(engine, "argosy", "argosy", 1, {}, None, LoginSettings(has_defaults))


def outcomes(run, session):
    """Return the SQLSTATE of each step, or None, with the rows of all tables after it."""
    run.wait(query(session, SCHEMA))
    found = []
    for text in STEPS:
        state = None
        try:
            run.wait(query(session, text, ("21000", "23503", "23505")))
        except Aborted as error:
            state = error.__cause__.state
        found.append((text, state, [run(f"SELECT * FROM {name} ORDER BY id") for name in "pcd"]))
        run.verify_indexes("p")
        run.verify_indexes("c")
    return found


@pytest.fixture
def large_commits(monkeypatch):
    commits, commit = [], LargeCommit.send
    monkeypatch.setattr(LargeCommit, "send", lambda self: commits.append(self) or commit(self))
    return commits


@pytest.mark.long
@pytest.mark.parametrize("batch_size", [3], indirect=True)
@pytest.mark.parametrize("has_defaults", [False, True], ids=["serializable", "read committed"])
def test_results_equal_those_of_ordinary_transactions(
    run, postgres_engine, monkeypatch, large_commits, batch_size, has_defaults
):
    monkeypatch.setattr(postgres_engine.database, "limits", DEFAULT_LIMITS)
    expected = outcomes(run, connect(postgres_engine, has_defaults))
    assert not large_commits and {state for _, state, _ in expected} == {None, "21000", "23503", "23505"}
    monkeypatch.setattr(postgres_engine.database, "limits", TINY)
    assert outcomes(run, connect(postgres_engine, has_defaults)) == expected
    assert len(large_commits) >= 10


def test_cancellation_is_accepted_until_the_commit_point(run, postgres_engine, monkeypatch):
    run("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    monkeypatch.setattr(postgres_engine.database, "limits", TINY)
    session, answers, refresh = connect(postgres_engine, False), [], LargeCommit._refresh_and_commit

    def interrupted(self, lowest_ts):
        answers.append(session.interrupt(SqlError("57014", "cancelled")))
        return refresh(self, lowest_ts)

    monkeypatch.setattr(LargeCommit, "_refresh_and_commit", interrupted)
    with pytest.raises(Aborted, match="cancelled"):
        run.wait(query(session, "INSERT INTO t SELECT generate_series(1, 20)", ("57014",)))
    assert answers == [True] and run("SELECT count(*) FROM t") == [(0,)]
