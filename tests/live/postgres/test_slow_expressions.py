"""A statement that is busy in one expression, or with its plan, lets other connections run, and can be cancelled."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg
import pytest

from argosy.bench.harness.cluster import wait_for

ENDLESS = "(repeat('a', 60) || 'b' || g) ~ '^(a|aa)+$'"


def select_one(connection):
    with suppress(psycopg.errors.QueryCanceled):  # On a busy machine, any statement can reach a short timeout.
        return connection.execute("SELECT 1").fetchone()


@pytest.mark.parametrize(
    "query",
    [
        f"SELECT {ENDLESS} FROM generate_series(1, 1) g",
        f"SELECT count(*) FROM generate_series(1, 2) g LEFT JOIN generate_series(1, 2) h ON h > 5 OR {ENDLESS}",
        f"SELECT count(*) FILTER (WHERE {ENDLESS}) FROM generate_series(1, 2) g",
        "SELECT regexp_replace(repeat('a', 60) || 'b', '^(a|aa)+$', '')",
        "SELECT * FROM regexp_matches(repeat('a', 60) || 'b', '^(a|aa)+$', 'g')",
    ],
    ids=["projection", "join", "aggregate", "constant", "set"],
)
def test_timeout_and_other_connections_work_during_an_endless_match(server, connection, query):
    with server.connect(options="-c statement_timeout=300") as slow, ThreadPoolExecutor(1) as pool:
        outcome = pool.submit(slow.execute, query)
        while not outcome.done():
            assert connection.execute("SELECT 'abc' ~ '^(a|aa)+'").fetchone() == (True,)
        assert isinstance(outcome.exception(), psycopg.errors.QueryCanceled)
        assert wait_for("a statement within the timeout", lambda: select_one(slow)) == (1,)


def test_suspended_statements_give_their_own_results(server):
    text = "repeat('a', 22) || CASE WHEN g %% %s = 0 THEN '' ELSE 'b' END"
    query = f"SELECT sum(g) FROM generate_series(1, 12) g WHERE ({text}) ~ '^(a|aa)+$'"

    def run(step):
        with server.connect() as connection:
            return connection.execute(query, [step]).fetchone()[0]

    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(run, (2, 3, 4))) == [42, 30, 24]


@pytest.mark.parametrize("ending", ["syntax error )", "FROM missing"])
def test_timeout_fires_before_a_long_statement_has_been_parsed(server, ending):
    with server.connect(options="-c statement_timeout=1") as slow, pytest.raises(psycopg.errors.QueryCanceled):
        slow.execute(f"SELECT ARRAY[{'1::int, ' * 100_000} 1] {ending}")


def test_timeout_fires_while_a_short_statement_is_planned(server):
    doubled = ", ".join(f"s{n + 1} AS NOT MATERIALIZED (TABLE s{n} UNION ALL TABLE s{n})" for n in range(6))
    first = f"s0 AS NOT MATERIALIZED (SELECT ARRAY[{'g + 1, ' * 100} g] FROM generate_series(1, 2) g)"
    with server.connect(options="-c statement_timeout=1") as slow, pytest.raises(psycopg.errors.QueryCanceled):
        slow.execute(f"WITH {first}, {doubled} SELECT missing FROM s6")
