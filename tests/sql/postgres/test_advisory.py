"""Advisory locks and pg_sleep."""

from argosy.node.base.coroutine import Gather, Wait
from argosy.txn.client.commit.committer import TxnCommitter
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
    (hold,) = pg.session._state.locks.holds.values()
    entry = hold.contender.entry
    pg.wait(entry.database.delete(entry.key))
    assert {pg.error(each).state for each in ("INSERT INTO t VALUES (1)", "SELECT 1; INSERT INTO t VALUES (1)")} == {
        "55P03"
    }
    assert pg("SELECT pg_advisory_unlock_all(); INSERT INTO t VALUES (1); TABLE t") == [(1,)]


def test_sleeps_add_up_and_leave_the_event_loop_free(pg):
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
    assert (waits, answer.types, len(answer.rows)) == ([6.0], ["void"], 5)


def test_retried_statement_locks_the_keys_of_the_rows_that_it_then_reads(pg, monkeypatch):
    pg("CREATE TABLE jobs (k integer PRIMARY KEY, taken boolean); INSERT INTO jobs VALUES (1, false), (2, false)")
    other, commit = pg.connect(), TxnCommitter.commit

    def after_the_other(committer, *arguments):
        if pg.session.committing:
            monkeypatch.undo()
            yield from simple_query(other.session, "UPDATE jobs SET taken = true WHERE k = 1")
        return (yield from commit(committer, *arguments))

    monkeypatch.setattr(TxnCommitter, "commit", after_the_other)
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
