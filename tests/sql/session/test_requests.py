"""The requests that short statements send, and the pin on the catalog version that saves most of them (rule R5)."""

import pytest

from argosy.node.base.coroutine import Gather, Send
from argosy.ranges.base.config import PIN_TIMESTAMPS
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.login_settings import LoginSettings
from tests.sql.support.postgres_client import PostgresClient
from tests.sql.support.sync_session import SyncSession, expect_error

SCHEMA = """
CREATE TABLE a (k int PRIMARY KEY, v int); CREATE TABLE b (k int PRIMARY KEY);
CREATE TABLE child (k int PRIMARY KEY, a int REFERENCES a, b int REFERENCES b, u int UNIQUE, UNIQUE (a, k));
INSERT INTO a VALUES (1, 0), (2, 0); INSERT INTO b VALUES (1), (2)
"""


def recording(coroutine, rounds):
    """Run a coroutine, and append each round of its requests to `rounds` as a list of messages."""
    reply, error = None, None
    while True:
        try:
            instruction = coroutine.send(reply) if error is None else coroutine.throw(error)
        except StopIteration as end:
            return end.value
        parts = instruction.parts if type(instruction) is Gather else ()
        inner = [[[part.message]] if type(part) is Send else [] for part in parts]
        if parts:
            pairs = zip(parts, inner, strict=True)
            instruction = Gather(tuple(part if type(part) is Send else recording(part, each) for part, each in pairs))
        elif type(instruction) is Send:
            rounds.append([instruction.message])
        try:
            reply, error = (yield instruction), None
        except Exception as raised:
            error = raised
        for position in range(max(map(len, inner), default=0)):
            rounds.append([message for each in inner if position < len(each) for message in each[position]])


@pytest.fixture
def requests(run):
    """Return a function that gives the rounds of a statement at an isolation level, once its plan is cached."""
    engine, rounds = PostgresEngine(run.engine.database.router), []
    client = PostgresClient(engine, lambda coroutine: run.wait(recording(coroutine, rounds)))
    client.session = PostgresSession(engine, "argosy", "argosy", 1, {}, None, LoginSettings(True))
    client(SCHEMA)

    def requests(level, text, *parameters):
        client.prepare(level, text)
        client(f"BEGIN ISOLATION LEVEL {level}")
        client.execute(level, *parameters)
        client(f"ROLLBACK; BEGIN ISOLATION LEVEL {level}")
        rounds.clear()
        client.execute(level, *parameters)
        found = [[(type(each).__name__, len(getattr(each, "keys", ()))) for each in messages] for messages in rounds]
        client("ROLLBACK")
        return found

    yield requests
    run.wait(client.session.close())


@pytest.mark.parametrize(
    ("level", "text", "request_name"),
    [
        ("SERIALIZABLE", "SELECT v FROM a WHERE k = $1", "ReadRequest"),
        ("SERIALIZABLE", "SELECT v FROM a WHERE k > $1", "ScanRequest"),
        ("SERIALIZABLE", "UPDATE a SET v = v + 1 WHERE k = $1", "ReadRequest"),
        ("SERIALIZABLE", "INSERT INTO b VALUES ($1 + 5)", "ReadRequest"),
        ("READ COMMITTED", "SELECT v FROM a WHERE k = $1", "ReadRequest"),
        ("READ COMMITTED", "SELECT v FROM a WHERE k = $1 FOR UPDATE", "LockAndRead"),
        ("READ COMMITTED", "UPDATE a SET v = v + 1 WHERE k = $1", "LockAndRead"),
        ("READ COMMITTED", "INSERT INTO b VALUES ($1 + 5)", "LockKeys"),
    ],
)
def test_statement_costs_one_request(requests, level, text, request_name):
    assert requests(level, text, 1) == [[(request_name, int(request_name != "ScanRequest"))]]


def test_point_query_outside_a_block_is_one_read(run):
    pg, rounds = PostgresClient(PostgresEngine(run.engine.database.router), run.wait), []
    pg(SCHEMA)
    pg.prepare("s", "SELECT v FROM a WHERE k = $1")
    pg.execute("s", 1)
    pg.wait = lambda coroutine: run.wait(recording(coroutine, rounds))
    assert pg.execute("s", 2).rows == [(0,)]
    assert [[(type(each).__name__, len(each.keys)) for each in messages] for messages in rounds] == [
        [("ReadRequest", 1)]
    ]


def test_parents_are_fetched_in_one_round_and_entries_that_cannot_exist_are_not(requests):
    insert = "INSERT INTO child VALUES ($1, 1, 2, NULL)"
    assert requests("SERIALIZABLE", insert, 1) == [[("ReadRequest", 1)], [("ReadRequest", 2)]]
    assert requests("READ COMMITTED", insert, 1) == [[("LockKeys", 1), ("LockKeys", 2)]]


@pytest.fixture
def other(run):
    """Return a session of a client that learns of no timestamp but its own, and that has a pin and a table."""
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT CONSTRAINT short CHECK (length(v) < 3))")
    run("INSERT INTO t VALUES (1, 'a')")
    return SyncSession(SqlEngine(run.engine.database.router), run.wait)


def unnoticed(session, work):
    """Call `work`, and then let the client forget the timestamps that it has seen, as if another one had done it."""
    router = session.engine.database.router
    latest_ts = router.latest_ts
    work()
    router.latest_ts = latest_ts
    assert session.engine.catalog_version.current is not None


@pytest.mark.parametrize("condition", ["k = 1", "k > 0", "k = 1 AND 1 = 1 ORDER BY v"])
def test_query_sees_a_schema_change_that_has_ended_its_pin(run, other, condition):
    text = f"SELECT * FROM t WHERE {condition}"
    assert other(text) == other(text) == [(1, "a")]
    unnoticed(other, lambda: run("ALTER TABLE t ADD COLUMN w INTEGER DEFAULT 7"))
    assert other(text) == [(1, "a", 7)]


def test_write_uses_an_index_whose_creation_has_ended_its_pin(run, other):
    other("INSERT INTO t VALUES (?, ?)", (2, "b"))
    unnoticed(other, lambda: run("CREATE UNIQUE INDEX by_v ON t (v)"))
    assert expect_error(other, "INSERT INTO t VALUES (?, ?)", (3, "b")).state == "23505"


def test_error_of_an_outdated_plan_is_not_reported(run, other):
    other("INSERT INTO t VALUES (?, ?)", (2, "b"))
    unnoticed(other, lambda: run("ALTER TABLE t DROP CONSTRAINT short"))
    assert other("INSERT INTO t VALUES (?, ?)", (3, "long")) == 1


def test_statement_without_a_read_notices_that_its_table_is_gone(run, other):
    assert other("SELECT v FROM t WHERE k = ?", (None,)) == []
    unnoticed(other, lambda: run("DROP TABLE t"))
    assert expect_error(other, "SELECT v FROM t WHERE k = ?", (None,)).state == "42P01"


def test_transaction_goes_on_when_other_clients_have_used_up_its_pin(run, other):
    text, router = "UPDATE t SET v = ? WHERE k = 1", run.engine.database.router
    other(text, ("b",))
    unnoticed(other, lambda: run.wait(router.get_timestamps(PIN_TIMESTAMPS)))
    assert other(text, ("c",)) == 1
    assert run("SELECT v FROM t") == [("c",)]
