"""The states, statistics and log lines that a backend's hooks produce. The clock advances by 1 at each reading."""

import pytest

from argosy.gateway.postgres.activity import statistics
from argosy.gateway.postgres.activity.statistics import Scope, StatementTable
from argosy.gateway.postgres.activity.texts import Fingerprint
from argosy.sql.base.system.backend import Backend
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.login_settings import LoginSettings
from argosy.txn.activity.messages import ResetStatements
from tests.argosy.gateway.postgres.activity_support import counted
from tests.argosy.gateway.postgres.activity_support import peer as peer
from tests.argosy.gateway.postgres.backend_support import ADD, COPY, Peer, data, database  # noqa: F401
from tests.argosy.gateway.postgres.wire import COPY_DONE, FLUSH, SYNC, bind, execute, parse, query, run

NORMAL_ADD = "UPDATE t SET n = n + $1 WHERE id = $2"


def state(peer):
    return peer.tracker.describe("", normalized=False)


def test_all_forms_of_a_statement_share_one_entry(peer):
    for key in (1, 2, -3, 1, 2):  # The later ones use a template.
        peer(query(f"SELECT n FROM t WHERE id = {key};"))
    peer(parse("select n from t where id = $1"), bind(values=[b"1"]), execute(), SYNC)
    assert peer(query("SELECT n / 0 FROM t")) == "E(22012)Z"
    ((text, entry),) = counted(peer).items()
    assert (text, entry.calls, entry.rows, entry.retries) == ("SELECT n FROM t WHERE id = $1", 6, 5, 0)
    assert entry.requests >= 6 and entry.shortest <= entry.seconds / 6 <= entry.longest
    assert peer.monitor.errors["22"] == 1


def test_requests_of_concurrent_parts_are_counted(peer):
    peer(query("SELECT count(*) FROM pg_locks; SELECT count(*) FROM pg_locks WHERE true"))
    assert counted(peer)["SELECT count(*) FROM pg_locks WHERE $1"].requests >= 2  # a Gather for the nodes, and a scan
    peer(query("SET work_mem = 1"))
    assert counted(peer)["SET work_mem = $1"].requests == 0


def test_copy_and_a_suspended_portal_are_one_call_each(peer):
    peer(query(COPY), data("3\t0\n"), data("4\t0\n"), COPY_DONE)
    peer(parse("SELECT id FROM t"), bind(), execute(limit=3), execute(limit=3), SYNC)
    assert {text: (each.calls, each.rows) for text, each in counted(peer).items()} == {
        COPY: (1, 2),
        "SELECT id FROM t": (1, 4),
    }
    assert counted(peer)["SELECT id FROM t"].longest == counted(peer)["SELECT id FROM t"].seconds


@pytest.mark.parametrize(("first", "last"), [(b"", SYNC), (query("BEGIN"), query("COMMIT"))])
def test_repeated_statement_is_a_retry_and_no_call(peer, database, first, last):  # noqa: F811
    peer(first, run(ADD))
    Peer(*database)(query(ADD))
    assert "E" not in peer(last)
    assert (counted(peer)[NORMAL_ADD].calls, counted(peer)[NORMAL_ADD].retries, peer.monitor.retries) == (1, 1, 1)
    peer(query(ADD))
    assert (counted(peer)[NORMAL_ADD].calls, counted(peer)[NORMAL_ADD].retries) == (2, 1)


def test_states_and_times_follow_the_transaction(peer):
    new = state(peer)
    assert (new.state, new.query, new.query_started_at, new.transaction_started_at) == ("idle", "", None, None)
    peer(query("BEGIN"))
    begun = state(peer)
    assert begun.started_at < begun.transaction_started_at == begun.query_started_at < begun.state_changed_at
    peer(run(ADD), FLUSH)
    active = state(peer)
    assert (active.state, active.query, active.state_changed_at) == ("active", ADD, active.query_started_at)
    assert active.transaction_started_at == begun.transaction_started_at < active.query_started_at
    assert active.query_id == counted(peer)[NORMAL_ADD].query_id and peer.tracker.describe("", True).query == NORMAL_ADD
    peer(SYNC, query("COMMIT AND CHAIN"))
    assert state(peer).state == "idle in transaction" and state(peer).transaction_started_at > active.query_started_at
    peer(query("ALTER ROLE a PASSWORD 'hunter2'"))
    assert (state(peer).state, state(peer).query) == (
        "idle in transaction (aborted)",
        "ALTER ROLE a PASSWORD <redacted>",
    )
    peer(query("ROLLBACK"))
    assert (state(peer).state, state(peer).query, state(peer).transaction_started_at) == ("idle", "ROLLBACK", None)


def test_statistics_can_be_turned_off(peer):
    peer(query("SET pg_stat_statements.track = none"), query(ADD))
    assert not counted(peer) and peer.monitor.rows == 1
    peer(query("RESET pg_stat_statements.track"), query(ADD))
    assert counted(peer)[NORMAL_ADD].calls == 1


def test_slow_statements_are_logged_without_values_by_default(peer):
    select = parse("SELECT 'literal' AS \"a\x1b[2J\nb\", $1::text"), bind(values=[b"it's\na value"]), execute(), SYNC
    peer(*select, query("SET log_min_duration_statement = '1001ms'"), *select)
    assert not peer.lines
    peer(query("SET log_min_duration_statement = '1s'"), *select, query("SELECT 1 / 0"))
    _, line, failed = peer.lines
    assert line["statement"] == r'SELECT $2 AS "a\x1b[2J\nb", $1::text' and "parameters" not in line
    assert (line["duration_ms"], line["rows"], line["user"], failed["sqlstate"]) == (1000, 1, "user", "22012")
    peer(query("SET log_parameter_max_length = 6"), *select)
    assert "'literal'" in peer.lines[-1]["statement"] and peer.lines[-1]["parameters"] == r"$1 = 'it''s\na...'"
    peer(query("CREATE ROLE a PASSWORD 'hunter2'"))
    peer(parse("SELECT 'ALTER ROLE a PASSWORD ' || $1"), bind(values=[b"hunter2"]), execute(), SYNC)
    assert all("PASSWORD <redacted>" in each["statement"] for each in peer.lines[-2:])
    assert "hunter" not in f"{peer.lines} {counted(peer)}"
    for setting in (
        "log_min_duration_statement = soon",
        "log_parameter_max_length = -2",
        "pg_stat_statements.track = on",
    ):
        assert peer(query(f"SET {setting}")) == "E(22023)Z"


def test_only_the_database_sets_the_tracking_of_other_users(database):  # noqa: F811
    stored = LoginSettings(False, (("log_min_duration_statement", "5s"), ("log_parameter_max_length", "invalid")))
    options = {"options": "-c log_min_duration_statement=-1 -c pg_stat_statements.track=none"}
    session = PostgresSession(database[1], "user", "argosy", 1, options, Backend(is_admin=False), stored)
    assert session.state.settings.tracking == (True, 5.0, 0)
    assert [each.severity for each in session.notices] == ["WARNING"] * 2


def test_table_is_bounded_and_keeps_what_is_used(monkeypatch):
    monkeypatch.setattr(statistics, "STATEMENTS_MAX", 20)
    table, scope = StatementTable(0.0), Scope(0, "", 0, "")

    def call(query_id, times=1):
        entry = table.entries.get((0, 0, query_id)) or table.insert(scope, Fingerprint(query_id, ""), 0.0)
        for _ in range(times):
            entry.add(1.0, 0.0, 0, 0, 0)

    call(-1, 100)
    for number in range(1, 400):
        call(number)
        call(-2)
        assert len(table.entries) <= 20 and (number > 50 or (0, 0, -1) in table.entries)
    assert table.entries[0, 0, -2].calls == 399 and (0, 0, -1) not in table.entries and table.listing(0).evictions
    table.reset(ResetStatements(None, None, None, False), 9.0)
    assert (table.listing(0).statements, table.listing(0).evictions, table.listing(0).reset_at) == ((), 0, 9.0)


def test_slow_statements_have_their_time_by_kind_of_request(peer):
    peer.wait_seconds = 1.0
    peer(query("SET log_min_duration_statement = 0"), query("BEGIN"), query(ADD), query("COMMIT"), query("SELECT 1"))
    update, commit, select = (each["waits"] for each in peer.lines[-3:])
    assert "read" in update and "commit" not in update
    assert (commit, select) == ("commit 1000.000 ms", "get timestamps 1000.000 ms")
    peer(query(ADD))
    assert "commit" in peer.lines[-1]["waits"]
    peer(parse(ADD), bind(), execute(), FLUSH)
    peer(SYNC)
    assert (peer.lines[-1]["statement"], peer.lines[-1]["waits"]) == ("COMMIT", "commit 1000.000 ms")
