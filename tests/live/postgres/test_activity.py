"""Seeing and stopping the sessions of another node, through SQL and the command line."""

import json
import os
import re
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import psycopg
import pytest
from click.testing import CliRunner
from psycopg.rows import namedtuple_row

from argosy import dbapi
from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for
from argosy.cli import main
from tests.argosy.gateway.postgres import wire

HOSTILE = "\x1b[2J\x9b[red]\u202e"
LOCK_ROW = "UPDATE watched SET n = n + 1"
CANCEL_REQUEST = 80877102


class Scene:
    """An `observer` on the first node, and a `victim` on the second."""

    def __init__(self, cluster, stack):
        self.cluster, self._pool, self._stack = cluster, stack.enter_context(ThreadPoolExecutor(1)), stack
        self.observer, self.warnings = self.connect(1, row_factory=namedtuple_row), []
        self.observer.add_notice_handler(lambda notice: self.warnings.append(notice.message_primary))
        self.victim = self.connect(2, application_name="victim")
        self.pid = self.victim.info.backend_pid
        stack.callback(self.value, f"pg_terminate_backend({self.pid})")  # It may still run after a failure.

    def connect(self, slot, **options):
        return self._stack.enter_context(closing(self.cluster.connect(slot, **options)))

    def create_table(self):
        self.observer.execute("CREATE TABLE IF NOT EXISTS watched AS SELECT 0 AS n")

    def value(self, expression):
        return self.observer.execute(f"SELECT {expression}").fetchone()[0]

    def row(self, pid=None):
        return self.observer.execute("SELECT * FROM pg_stat_activity WHERE pid = %s", [pid or self.pid]).fetchone()

    def start(self, statement, wait_event):
        """Return the future of the victim's statement, once that has this wait event."""
        future = self._pool.submit(self.victim.execute, statement)
        wait_for(statement, lambda: (row := self.row()) and (row.query, row.wait_event) == (statement, wait_event))
        return future

    def cli(self, *arguments, status=0):
        result = CliRunner().invoke(main, ["activity", *map(str, arguments), "--connect", self.cluster.address()])
        assert result.exit_code == status, result.output
        return result


@pytest.fixture
def scene(defaults_cluster):
    with ExitStack() as stack:
        yield Scene(defaults_cluster, stack)


def assert_fails(future, error_class):
    assert isinstance(future.exception(START_SECONDS_MAX), error_class)


@pytest.mark.long
def test_forgotten_transaction_is_found_and_ended(scene):
    def listed_blockers():
        return [each["blocked_by"] for each in json.loads(scene.cli("--json").stdout)["sessions"]]

    scene.create_table()
    before, holder = scene.value("n FROM watched"), scene.connect(1)
    holder.execute(f"BEGIN; {LOCK_ROW}")
    pid = holder.info.backend_pid
    waiting = scene.start(LOCK_ROW, "tuple")
    row, held = scene.row(), scene.row(pid)
    assert (row.state, row.wait_event_type, row.application_name, row.datname) == ("active", "Lock", "victim", "argosy")
    assert (str(row.client_addr), row.usename) == ("127.0.0.1", "argosy")
    assert row.backend_start < row.xact_start == row.query_start == row.state_change == scene.row().query_start
    assert (held.state, held.wait_event, held.query) == ("idle in transaction", "ClientRead", f"BEGIN; {LOCK_ROW}")
    assert scene.value(f"pg_blocking_pids({scene.pid})") == [pid] and scene.value(f"pg_blocking_pids({pid})") == []
    # Each gateway measures the ages when it answers, so a late answer can swap two sessions of nearly the same age.
    wait_for("the holder to be listed before its waiter", lambda: listed_blockers()[:2] == [[], [pid]])
    assert scene.value(f"pg_terminate_backend({pid}, 60000)") is True and scene.row(pid) is None
    waiting.result(START_SECONDS_MAX)
    assert scene.value("n FROM watched") == before + 1
    with pytest.raises(psycopg.errors.AdminShutdown, match="administrator command"):
        holder.execute("COMMIT")
    assert scene.value(f"pg_cancel_backend({pid})") is False and "is not a PostgreSQL backend" in scene.warnings[-1]


@pytest.mark.parametrize(
    ("held", "wanted", "event"),
    [("SELECT pg_advisory_lock(56)",) * 2 + ("advisory",), (f"BEGIN; {LOCK_ROW}", "BEGIN; LOCK watched", "relation")],
)
def test_wait_names_its_blocker_and_is_cancelled(scene, held, wanted, event):
    scene.create_table()
    holder = scene.connect(1)
    holder.execute(held)
    waiting = scene.start(wanted, event)
    assert scene.value(f"pg_blocking_pids({scene.pid})") == [holder.info.backend_pid]
    assert scene.value(f"pg_cancel_backend({scene.pid})") is True
    assert_fails(waiting, psycopg.errors.QueryCanceled)
    assert scene.value(f"pg_blocking_pids({scene.pid})") == [] and scene.row().wait_event == "ClientRead"


def test_blocker_that_runs_its_own_sql_has_the_id_0(scene):
    scene.create_table()
    with closing(dbapi.connect(f"argosy://{scene.cluster.address()}", autocommit=True)) as client:
        client.execute("BEGIN")
        client.execute("SELECT n FROM watched FOR UPDATE").fetchall()
        waiting = scene.start(LOCK_ROW, "tuple")
        assert scene.value(f"pg_blocking_pids({scene.pid})") == [0]
    waiting.result(START_SECONDS_MAX)


@pytest.mark.parametrize(
    "statement",
    ["SELECT count(*) FROM generate_series(1, 1e10::int8)", "SELECT repeat('a', 99) ~ '^(a|aa)+\\1b$|(a*)*c'"],
)
def test_busy_gateway_answers(scene, statement):
    running = scene.start(statement, None)
    assert f"session {scene.pid}" in scene.cli("--cancel", scene.pid).stdout
    assert_fails(running, psycopg.errors.QueryCanceled)
    assert scene.victim.execute("SELECT 1").fetchone() == (1,)


def test_session_signals_itself_and_many_others(scene):
    with pytest.raises(psycopg.errors.QueryCanceled):
        scene.victim.execute("SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(600)")
    for slot in (1, 2) * 3:
        scene.connect(slot, application_name="crowd")
    crowd = "FROM pg_stat_activity WHERE application_name = 'crowd'"
    assert scene.value(f"count(*) FILTER (WHERE pg_terminate_backend(pid, 60000)) {crowd}") == 6
    assert scene.value(f"count(*) {crowd}") == 0
    assert [scene.value(f"pg_cancel_backend({each})") for each in (-1, 0, (1 << 31) - 1, "NULL")] == [False] * 3 + [
        None
    ]
    with pytest.raises(psycopg.errors.NumericValueOutOfRange):
        scene.value(f"pg_terminate_backend({scene.pid}, -1)")
    with pytest.raises(psycopg.errors.AdminShutdown):
        scene.victim.execute("SELECT pg_terminate_backend(pg_backend_pid(), 60000)")


def test_cancel_request_crosses_nodes_only_with_its_secret(scene):
    def cancel(key):
        with socket.create_connection(("127.0.0.1", scene.cluster.ports[1]), START_SECONDS_MAX) as connection:
            connection.sendall((16).to_bytes(4) + CANCEL_REQUEST.to_bytes(4) + key)
            assert connection.recv(1) == b""

    with socket.create_connection(("127.0.0.1", scene.cluster.ports[2]), START_SECONDS_MAX) as connection:
        connection.sendall(wire.packet(3 << 16, b"user\0argosy\0\0") + wire.query("SELECT pg_sleep(600)"))
        received = b""
        while not received.endswith(b"Z\0\0\0\5I"):
            received += connection.recv(1 << 16)
        key = dict(wire.split(received))["K"]
        wait_for("the sleep", lambda: scene.row(int.from_bytes(key[:4])).wait_event == "PgSleep")
        cancel(key[:7] + bytes([key[7] ^ 1]))
        assert scene.row(int.from_bytes(key[:4])).wait_event == "PgSleep"
        cancel(key)
        assert b"57014" in connection.recv(1 << 16)


def test_client_that_does_not_read_is_seen_and_ended(scene):
    scene.victim.pgconn.send_query(b"SELECT repeat('x', 100000) FROM generate_series(1, 1000000)")
    wait_for("the full socket", lambda: scene.row().wait_event == "ClientWrite")
    assert scene.row().state == "active" and scene.value(f"pg_terminate_backend({scene.pid}, 60000)") is True


def test_statistics_add_up_over_the_nodes(scene):
    scene.create_table()
    scene.observer.execute("CREATE EXTENSION IF NOT EXISTS pg_stat_statements; SELECT pg_stat_statements_reset()")
    for number, connection in enumerate([scene.observer, scene.victim] * 3):
        connection.execute(f"SELECT n AS counted FROM watched WHERE n > -{number + 1}")
    mine = "FROM pg_stat_statements s JOIN pg_roles r ON r.oid = userid WHERE query LIKE 'SELECT n AS counted%'"
    (row,) = scene.observer.execute(f"SELECT s.* {mine}").fetchall()
    assert (row.query, row.calls, row.rows) == ("SELECT n AS counted FROM watched WHERE n > $1", 6, 6)
    assert 0 < row.min_exec_time <= row.mean_exec_time <= row.max_exec_time < row.total_exec_time
    assert row.range_requests >= 6 and row.stddev_exec_time > 0 and row.queryid == scene.row().query_id
    assert scene.value("stats_reset FROM pg_stat_statements_info") < row.stats_since
    listed = json.loads(scene.cli("--json", "--statements", 100).stdout)["statements"]
    assert [each["calls"] for each in listed if each["query_id"] == str(row.queryid)] == [6]
    scene.value(f"pg_stat_statements_reset(0, 0, {row.queryid}, true)")
    assert scene.value(f"ARRAY[calls, max_exec_time] {mine}") == [6, 0]
    scene.value(f"pg_stat_statements_reset({row.userid}, {row.dbid}, {row.queryid})")
    assert scene.value(f"count(*) {mine}") == 0 < scene.value("count(*) FROM pg_stat_statements")


def test_command_and_log_show_statements_as_text(scene):
    scene.victim.execute("SET log_min_duration_statement = 0")
    scene.victim.execute("CREATE TABLE logged (id integer PRIMARY KEY)")
    scene.victim.execute(f"SELECT 'private' AS \"{HOSTILE}\"")
    log = (scene.cluster.directory / "n2.log").read_text()
    shown, document = scene.cli("--all", "--statements", 1000).stdout, scene.cli("--json").stdout
    assert "slow statement" in log and "private" not in log and "private" in shown
    assert re.search(r"waits=.*commit [\d.]+ ms", log)
    assert all("[red]" in each and not set(each) & set("\x1b\x9b\u202e") for each in (log, shown, document))
    assert [HOSTILE in each["query"] for each in json.loads(document)["sessions"] if each["pid"] == scene.pid] == [True]
    assert str(scene.pid) in shown and str(scene.pid) not in scene.cli().stdout
    scene.cli("--terminate", scene.pid)
    wait_for("the end of the session", lambda: scene.row() is None)
    assert "there is no session" in scene.cli("--cancel", scene.pid, status=1).stderr


def test_hung_gateway_is_reported_and_not_awaited(scene):
    gateway = scene.cluster.gateway_pid(2)
    os.kill(gateway, signal.SIGSTOP)
    try:
        assert scene.row() is None and scene.row(scene.observer.info.backend_pid).state == "active"
        assert "does not answer, so sessions may be missing" in scene.warnings[-1]
        assert scene.value(f"pg_terminate_backend({scene.pid})") is False
        assert len(json.loads(scene.cli("--json").stdout)["silent_nodes"]) == 1
    finally:
        os.kill(gateway, signal.SIGCONT)
    wait_for("the gateway", scene.row)
    assert scene.victim.execute("SELECT 1").fetchone() == (1,)
