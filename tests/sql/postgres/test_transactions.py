"""Transaction blocks, implicit transactions, retries and cancellation of PostgreSQL sessions."""

import pytest

from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.key_encoding import CATALOG_TABLE_ID, table_prefix
from argosy.txn.client.commit.run import CommitLoop
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable
from tests.sql.support.postgres_client import exchange, run_portal, simple_query

pytestmark = pytest.mark.quick

CANCELLED = SqlError("57014", "canceling statement due to user request")


@pytest.fixture
def pg(pg):
    pg("CREATE TABLE t (k integer PRIMARY KEY, n integer); INSERT INTO t VALUES (1, 0)")
    return pg


def tags(pg, text):
    return [each.tag for each in pg.answers(text)]


def test_command_tags(pg):
    script = "INSERT INTO t VALUES (2, 0), (3, 0); UPDATE t SET n = 1 RETURNING k; DELETE FROM t WHERE k = 3; TABLE t"
    assert tags(pg, script) == ["INSERT 0 2", "UPDATE 3", "DELETE 1", "SELECT 2"]
    assert tags(pg, "CREATE TABLE u AS SELECT k FROM t; TRUNCATE u; ANALYZE u") == [
        "SELECT 2",
        "TRUNCATE TABLE",
        "ANALYZE",
    ]
    assert pg.answer("EXPLAIN SELECT * FROM t WHERE k = $1", 1).columns == ("QUERY PLAN",)


def test_statements_of_one_query_are_atomic_up_to_a_commit(pg):
    assert pg.error("INSERT INTO t VALUES (2, 0); COMMIT; INSERT INTO t VALUES (3, 0); SELECT 1 / 0").state == "22012"
    assert (pg("SELECT k FROM t"), pg.session.status) == ([(1,), (2,)], "I")


def test_begin_adopts_the_implicit_transaction(pg):
    pg("INSERT INTO t VALUES (2, 0); BEGIN")
    assert pg.session.status == "T"
    pg("ROLLBACK")
    assert pg("SELECT k FROM t") == [(1,)]


def test_any_error_fails_the_block_until_it_is_rolled_back(pg):
    pg("BEGIN; UPDATE t SET n = 1; SAVEPOINT a; UPDATE t SET n = 2")
    assert (pg.error("SELEC").state, pg.session.status) == ("42601", "E")
    assert {pg.error(each).state for each in ("SELECT 1", "BEGIN", "RELEASE a", "SHOW timezone")} == {"25P02"}
    assert pg.error("ROLLBACK TO b").message == 'savepoint "b" does not exist'
    assert (pg("ROLLBACK TO a"), pg.session.status, pg.value("SELECT n FROM t")) == ("ROLLBACK", "T", 1)
    pg.error("SELECT 1 / 0")
    assert (pg("COMMIT"), pg.session.status, pg.value("SELECT n FROM t")) == ("ROLLBACK", "I", 0)


def test_stray_commands_warn_or_fail(pg):
    assert tags(pg, "COMMIT") + tags(pg, "BEGIN; BEGIN; END") == ["COMMIT", "BEGIN", "BEGIN", "COMMIT"]
    assert pg.notices() == ["there is no transaction in progress", "there is already a transaction in progress"]
    for text in ("SAVEPOINT a", "SELECT 1; SAVEPOINT a", "COMMIT AND CHAIN", "LOCK t", "DECLARE c CURSOR FOR TABLE t"):
        assert pg.error(text).state == "25P01", text
    assert {pg.error(each).state for each in ("SELECT 1; VACUUM", "SELECT 1; DISCARD ALL")} == {"25001"}
    assert (pg("VACUUM t"), pg.error("VACUUM absent").state) == ("VACUUM", "42P01")


def test_read_only_transaction_and_its_chain(pg):
    pg("BEGIN READ ONLY; SELECT 1; COMMIT AND CHAIN")
    assert pg.error("UPDATE t SET n = 1").state == "25006"


def test_conflict_is_reported_once_the_client_has_seen_a_result(pg):
    for _ in range(2):  # The second round is recognized as a retry.
        pg("BEGIN")
        pg("UPDATE t SET n = n + 1")
        pg.connect()("UPDATE t SET n = n + 10")
        assert (pg.error("COMMIT").state, pg.session.status) == ("40001", "I")
    pg("BEGIN")
    pg("UPDATE t SET n = n + 1")
    assert (pg("COMMIT"), pg.value("SELECT n FROM t")) == ("COMMIT", 21)


@pytest.mark.parametrize("opening", ["", "BEGIN; SET LOCAL a.local = 'kept'; SAVEPOINT s"])
def test_conflict_is_retried_while_no_result_was_sent(pg, opening):
    session, other, rivals = pg.session, pg.connect().session, ["UPDATE t SET n = n + 10"] * 2
    pg.answers(opening)
    script = "UPDATE t SET n = n + 1 RETURNING n; PREPARE p AS SELECT 1; SET a.b = 'c'"
    script += "; DECLARE c CURSOR WITH HOLD FOR TABLE t"
    statements = session.parse(script + ("; SHOW a.local; RELEASE s; COMMIT" if opening else ""))

    def interfere():
        yield from simple_query(other, rivals.pop()) if rivals else ()

    steps = [lambda each=each: run_portal(session, session.open(each), False) for each in statements]
    answers = pg.wait(exchange(session, [steps[0], interfere, *steps[1:]]))
    assert (answers[0].rows, pg.value("SELECT n FROM t"), session.status) == ([(21,)], 21, "I")
    assert (pg("EXECUTE p"), pg("SHOW a.b"), pg("FETCH ALL c")) == ([(1,)], [("c",)], [(1, 21)])
    assert not opening or answers[5].rows == [("kept",)]


@pytest.mark.parametrize("text", ["UPDATE t SET n = 5", "BEGIN; UPDATE t SET n = 5; COMMIT"])
@pytest.mark.parametrize(("failure", "state"), [(Unavailable("no leader"), "40001"), (OutcomeUnknown("lost"), "40003")])
def test_outage_is_a_serialization_failure_only_if_nothing_was_written(pg, monkeypatch, text, failure, state):
    def fail(*_):
        yield from ()
        raise failure

    monkeypatch.setattr(CommitLoop, "_send", fail)
    monkeypatch.setattr("argosy.txn.client.database.resolve_unknown", fail)
    assert (pg.error(text).state, pg.session.status) == (state, "I")


def run_until(coroutine, should_stop):
    """Run a coroutine, and close it at the first wait for which `should_stop` is true. Returns whether it did."""
    value = None
    try:
        while True:
            value = yield coroutine.send(value)
            if should_stop():  # The request has taken effect, but the coroutine does not get its reply.
                coroutine.close()
                return True
    except StopIteration:
        return False


@pytest.mark.parametrize(
    "text", ["UPDATE t SET n = n + 1", "UPDATE t SET n = n + 1; INSERT INTO t SELECT max(k) + 1, 0 FROM t"]
)
def test_statement_is_applied_exactly_if_its_cancellation_was_refused(pg, text):
    outcomes = []
    for waits in range(8):
        remaining, before = iter(range(waits, -100, -1)), pg.value("SELECT n FROM t WHERE k = 1")
        query = simple_query(pg.session, text)
        cancelled = pg.wait(
            run_until(query, lambda left=remaining: next(left) == 0 and pg.session.interrupt(CANCELLED))
        )
        if cancelled:
            pg.session.fail()
        assert pg.value("SELECT n FROM t WHERE k = 1") == before + (not cancelled)
        outcomes.append(cancelled)
    assert outcomes[0] and not outcomes[-1]


def test_cancelled_statement_fails_its_block_but_not_its_savepoints(pg):
    pg("BEGIN; UPDATE t SET n = 1; SAVEPOINT a")
    query = simple_query(pg.session, "INSERT INTO t SELECT g, 0 FROM generate_series(2, 90000) g")
    assert pg.wait(run_until(query, lambda: pg.session.interrupt(CANCELLED)))
    pg.session.fail()
    assert pg.session.status == "E"
    pg("ROLLBACK TO a; COMMIT")
    assert pg("TABLE t") == [(1, 1)]


@pytest.mark.parametrize(
    ("dialect", "text"),
    [
        ("pg", "INSERT INTO child (parent) VALUES (lastval())"),
        ("pg", "INSERT INTO child (parent) VALUES (currval('ids')); SELECT 1"),
        ("run", "INSERT INTO child (parent) VALUES (last_insert_rowid())"),
    ],
)
def test_retry_does_not_see_the_ids_of_the_aborted_attempt(pg, request, monkeypatch, dialect, text):
    pg("CREATE SEQUENCE ids; CREATE TABLE child (parent integer, k integer PRIMARY KEY DEFAULT nextval('ids'))")
    query, commit = request.getfixturevalue(dialect), CommitLoop._send
    query("INSERT INTO child (parent) VALUES (NULL)")

    def abort_once(loop, sender):
        if any(key.startswith(SQL_SPACE + table_prefix(CATALOG_TABLE_ID)) for key, _ in sender.commit_set.writes):
            return (yield from commit(loop, sender))  # This reserves an id.
        monkeypatch.undo()
        raise Aborted("conflict")

    monkeypatch.setattr(CommitLoop, "_send", abort_once)
    query(text)
    assert pg("SELECT k, parent FROM child") == [(1, None), (3, 1)]
