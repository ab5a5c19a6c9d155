"""Advisory locks and pg_sleep."""

import pytest

from argosy.node.base.coroutine import Gather, Wait
from argosy.sql.session import planned
from argosy.txn.client.commit.run import CommitLoop
from tests.sql.support.postgres_client import simple_query


def is_free(pg, key):
    return pg.connect().value(f"SELECT pg_try_advisory_xact_lock({key})")


def test_session_lock_is_counted_and_survives_a_rollback(pg):
    pg("BEGIN; SELECT pg_advisory_lock(1), pg_try_advisory_lock(1), pg_advisory_lock(0, 2); ROLLBACK")
    assert (is_free(pg, 1), is_free(pg, "0, 2"), is_free(pg, 2)) == (False, False, True)
    assert [(pg.value("SELECT pg_advisory_unlock(1)"), is_free(pg, 1)) for _ in range(3)] == [
        (True, False),
        (True, True),
        (False, True),
    ]
    assert pg.notices() == ["you don't own a lock of type ExclusiveLock"]
    pg("DISCARD ALL")
    assert is_free(pg, "0, 2")


def test_closing_a_session_releases_its_locks(pg):
    other = pg.connect()
    other("SELECT pg_advisory_lock(1)")
    assert pg.error("SET lock_timeout = 1; SELECT pg_advisory_lock(1)").state == "55P03"
    pg.wait(other.session.close())
    assert is_free(pg, 1)


def test_transaction_sees_the_writes_of_the_lock_s_previous_holder(pg):
    pg("CREATE TABLE t (n integer); INSERT INTO t VALUES (0)")

    def increment(session):
        for text in ("BEGIN", "SELECT pg_advisory_xact_lock(1)", "UPDATE t SET n = n + 1", "COMMIT"):
            yield from simple_query(session, text)

    def all_clients():
        yield from Gather(tuple(increment(pg.connect().session) for _ in range(3)))

    pg.wait(all_clients())
    assert (pg.value("SELECT n FROM t"), is_free(pg, 1)) == (3, True)


def test_nothing_is_written_after_a_lock_was_lost(pg):
    pg("CREATE TABLE t (n integer); SELECT pg_advisory_lock(1)")
    lose_lock(pg)
    assert {pg.error(each).state for each in ("INSERT INTO t VALUES (1)", "SELECT 1; INSERT INTO t VALUES (1)")} == {
        "55P03"
    }
    assert pg("SELECT pg_advisory_unlock_all(); INSERT INTO t VALUES (1); TABLE t") == [(1,)]


def test_each_call_sleeps_and_leaves_the_event_loop_free(pg):
    def skip_waits(coroutine, waits):
        value = None
        try:
            while True:
                instruction = coroutine.send(value)
                value = waits.append(instruction.timeout) if isinstance(instruction, Wait) else (yield instruction)
        except StopIteration as end:
            return end.value

    waits = []
    query = simple_query(pg.session, "SELECT pg_sleep(g) FROM generate_series(-1, 3) g")
    (answer,) = pg.wait(skip_waits(query, waits))
    assert (waits, answer.types, len(answer.rows)) == ([1.0, 2.0, 3.0], ["void"], 5)


def test_retried_statement_locks_the_keys_of_the_rows_that_it_then_reads(pg, monkeypatch):
    pg("CREATE TABLE jobs (k integer PRIMARY KEY, taken boolean); INSERT INTO jobs VALUES (1, false), (2, false)")
    other, commit = pg.connect(), CommitLoop._send

    def after_the_other(loop, *arguments):
        if pg.session.committing:
            monkeypatch.undo()
            yield from simple_query(other.session, "UPDATE jobs SET taken = true WHERE k = 1")
        return (yield from commit(loop, *arguments))

    monkeypatch.setattr(CommitLoop, "_send", after_the_other)
    first = "SELECT min(k) FROM jobs WHERE NOT taken"
    assert pg(f"UPDATE jobs SET taken = true WHERE k = ({first}) RETURNING k, pg_try_advisory_lock(k)") == [(2, True)]
    assert (is_free(pg, 1), is_free(pg, 2)) == (True, False)


def test_limit_stops_a_query_before_it_locks_further_rows(pg):
    pg("CREATE TABLE jobs (k integer PRIMARY KEY); INSERT INTO jobs SELECT generate_series(1, 300)")
    claim, other = "SELECT k FROM jobs WHERE pg_try_advisory_lock(k) LIMIT 2", pg.connect()
    assert (pg(claim), other(claim)) == ([(1,), (2,)], [(3,), (4,)])
    assert pg("SELECT k, pg_try_advisory_lock(k) FROM jobs WHERE k > 3 LIMIT 2") == [(4, False), (5, True)]
    assert pg("SELECT k FROM jobs WHERE k = 4 AND pg_try_advisory_lock(k)") == [] and is_free(pg, 6)
    newest = "SELECT k FROM (SELECT k FROM jobs ORDER BY -k) j WHERE pg_try_advisory_lock(k) LIMIT 1"
    assert (pg(newest), other(newest)) == ([(300,)], [(299,)])
    pg.wait(other.session.close())


def entry_of(pg):
    (hold,) = pg.session.state.locks.holds.values()
    return hold.contender.entry


def lose_lock(pg):
    """Delete the entry as the cleanup of its lease would, without the session noticing."""
    pg.wait(entry_of(pg).database.delete(entry_of(pg).key))


@pytest.mark.parametrize("function", ["try_advisory_lock", "try_advisory_xact_lock", "advisory_lock"])
def test_lost_lock_is_not_granted_again_before_it_is_unlocked(pg, function):
    other = pg.connect()
    pg("SELECT pg_advisory_lock(1)")
    lose_lock(pg)
    other("SELECT pg_advisory_lock(1)")
    assert pg.error(f"SELECT pg_{function}(1)").state == "55P03"
    pg.wait(other.session.close())
    assert pg.error(f"SELECT pg_{function}(1)").state == "55P03"
    assert pg("SELECT pg_advisory_unlock(1); SELECT pg_try_advisory_xact_lock(1)") == [(True,)]


def test_lock_whose_lease_has_survived_an_outage_is_still_held(pg):
    pg("SELECT pg_advisory_lock(1)")
    entry_of(pg).lease.valid_until = 0.0
    assert pg.value("SELECT pg_try_advisory_lock(1)") and not is_free(pg, 1)
    entry_of(pg).lease.abandon()
    assert pg.error("SELECT pg_try_advisory_lock(1)").state == "55P03"
    pg("SELECT pg_advisory_unlock_all()")


@pytest.mark.parametrize(("meanwhile", "state"), [("nothing", None), ("loss", "55P03"), ("write", "40001")])
def test_transaction_whose_snapshot_is_older_than_its_lock_is_fenced(pg, meanwhile, state):
    pg("CREATE TABLE t (n integer); CREATE TABLE u (n integer)")
    for text in ("BEGIN; TABLE u", "SELECT pg_advisory_xact_lock(1)", "INSERT INTO t VALUES (1)"):
        pg(text)
    if meanwhile == "loss":
        lose_lock(pg)
    elif meanwhile == "write":
        pg.connect()("INSERT INTO u VALUES (1)")
    assert pg("COMMIT") == "COMMIT" if state is None else pg.error("COMMIT").state == state
    assert pg("TABLE t") == ([] if state else [(1,)]) and is_free(pg, 1)


def test_statement_that_takes_a_lock_commits_its_writes(pg):
    pg("CREATE TABLE t (n integer)")
    assert pg("INSERT INTO t SELECT count(*) FROM t HAVING pg_try_advisory_xact_lock(1) RETURNING n") == [(0,)]


def test_statement_outside_any_transaction_reports_a_lost_lock(pg):
    pg("SELECT pg_advisory_lock(1)")
    lose_lock(pg)
    assert pg.error("CREATE DATABASE shop").state == "55P03"
    pg("SELECT pg_advisory_unlock_all()")


def test_functions_wait_in_place_so_that_their_statement_runs_once(pg, monkeypatch):
    pg("CREATE SEQUENCE s")
    runs, run = [], planned._run
    monkeypatch.setattr(planned, "_run", lambda *arguments: runs.append(1) or run(*arguments))
    calls = "nextval('s'), setval('s', 10 * g), pg_try_advisory_lock(g), 's'::regclass::text"
    assert pg(f"SELECT {calls} FROM generate_series(1, 2) g") == [(1, 10, True, "s"), (11, 20, True, "s")]
    assert len(runs) == 1


def test_two_sessions_can_wait_for_the_catalog_at_once(pg):
    pg("CREATE TABLE t (n integer)")
    query = "SELECT has_table_privilege('t', 'select'), has_database_privilege('argosy', 'connect')"

    def both():
        return (yield from Gather(tuple(simple_query(pg.connect().session, query) for _ in range(2))))

    assert [answer.rows for (answer,) in pg.wait(both())] == [[(True, True)]] * 2
