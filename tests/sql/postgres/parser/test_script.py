"""The parser of PostgreSQL's dialect: scripts, positions, refusals, session statements and limits."""

import subprocess
import sys

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query import scanner
from argosy.sql.parser.pg_query.script import parse_script
from argosy.sql.parser.utility import postgres_ast as pg


def error_of(text: str) -> SqlError:
    """Return the error of a text, whether parsing raises it or defers it."""
    try:
        (only,) = parse_script(text)
    except SqlError as error:
        return error
    assert isinstance(only.statement, pg.Refused), only
    return only.statement.error


def test_statements_have_their_own_text_and_positions_in_characters():
    text = "SELECT 'é€😀' ;;\n SELECT 'ü', $3, x; /* ß */ CLUSTER a"
    first, second, third = parse_script(text)
    assert [each.text for each in (first, second, third)] == ["SELECT 'é€😀'", "SELECT 'ü', $3, x", "/* ß */ CLUSTER a"]
    assert all(text.startswith(each.text, each.offset) for each in (first, second, third))
    assert (first.parameter_count, second.parameter_count) == (0, 3)
    assert second.statement.outputs[2].expression.location == second.text.index("x")
    assert third.statement.error.offset == third.text.index("CLUSTER")
    assert parse_script(" ; -- nothing") == []


def test_a_syntax_error_has_its_position_in_the_whole_text():
    text = "SELECT 'é'; SELECT 'é' FROM WHERE"
    error = error_of(text)
    assert (error.state, error.message, error.offset) == (
        "42601",
        'syntax error at or near "WHERE"',
        text.index("WHERE"),
    )


@pytest.mark.parametrize(
    ("text", "feature"),
    [
        ("SELECT * FROM t TABLESAMPLE system (1)", "TABLESAMPLE"),
        ("SELECT * FROM f() AS t (a int COLLATE x)", "a column definition list"),
        ("SELECT * FROM a JOIN b USING (x) AS j", "an alias for USING"),
        ("SELECT 1 ORDER BY 1 FETCH FIRST ROW WITH TIES", "WITH TIES"),
        ("WITH RECURSIVE r (n) AS (SELECT 1) CYCLE n SET c USING p SELECT 1", "CYCLE in WITH"),
        ("SELECT 'a' COLLATE \"de_DE\"", "COLLATE de_DE"),
        ("UPDATE t SET a[1:2] = b", "assignment to a part of a column"),
        ("DELETE FROM t WHERE CURRENT OF c", "WHERE CURRENT OF"),
        ("COPY t FROM '/etc/passwd'", "a file on the server"),
        ("COPY t FROM PROGRAM 'ls'", "PROGRAM in COPY"),
        ("COPY t FROM STDIN WHERE a", "WHERE in COPY"),
        ("EXPLAIN (FORMAT XML) SELECT 1", "FORMAT XML"),
        ("PREPARE TRANSACTION 'a'", "PREPARE TRANSACTION"),
        ("MERGE INTO a USING b ON true WHEN MATCHED THEN DELETE RETURNING *", "RETURNING in MERGE"),
        ("create or replace aggregate f(int) (sfunc = g, stype = int)", "CREATE OR REPLACE AGGREGATE"),
    ],
)
def test_unsupported_syntax_is_refused_by_name(text, feature):
    error = error_of(text)
    assert error.state == "0A000"
    assert feature in error.message


@pytest.mark.parametrize(
    ("text", "statement", "tag"),
    [
        (
            "BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY",
            ast.TransactionStmt("begin", True, False, "read committed"),
            "BEGIN",
        ),
        ("START TRANSACTION READ WRITE", ast.TransactionStmt("begin", False), "START TRANSACTION"),
        ("END AND CHAIN", ast.TransactionStmt("commit", chain=True), "COMMIT"),
        ('ROLLBACK TO "A"', ast.RollbackTo("A"), "ROLLBACK"),
        ("SET LOCAL a.b = 0, -1.5, 'x', ''", ast.Set("a.b", "0, -1.5, x, ", True), "SET"),
        ("SET search_path = '$user', public", ast.Set("search_path", '"$user", public'), "SET"),
        ("SET TIME ZONE LOCAL", ast.Set("timezone", None), "SET"),
        ("RESET ALL", ast.Reset(""), "RESET"),
        ("SET CONSTRAINTS a DEFERRED", ast.SetConstraints(("a",), True), "SET CONSTRAINTS"),
        ("FETCH ALL c", pg.Fetch("c", "forward", pg.FETCH_ALL), "FETCH"),
        ("MOVE LAST c", pg.Fetch("c", "absolute", -1, True), "MOVE"),
        ("DEALLOCATE ALL", pg.Deallocate(""), "DEALLOCATE ALL"),
        ("DISCARD PLANS", pg.Discard("plans"), "DISCARD PLANS"),
        ("VACUUM ANALYZE", pg.Maintenance(refuses_blocks=True, analyzes=True), "VACUUM"),
    ],
)
def test_session_statements(text, statement, tag):
    (only,) = parse_script(text)
    assert (only.statement, only.tag) == (statement, tag)


def test_the_parameters_of_prepare_belong_to_the_prepared_statement():
    (only,) = parse_script("PREPARE p (int) AS SELECT $2")
    assert (only.parameter_count, only.statement.parameter_count) == (0, 2)


@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("SELECT 1\0; DROP TABLE t", "22021"),
        ("SELECT '\ud800'", "22021"),
        ("SELECT E'\\xff'", "22021"),
        ("SELECT $0", "42P02"),
        ("SELECT $65536", "42P02"),
        ("SELECT 1e999999999999999999999", "22003"),
        ("SELECT " + "9" * 5000, "22003"),
        ("SELECT 1" + "^1" * 200, "54001"),
        ("SELECT 1" + "+1" * 1_001, "54001"),
        ("SELECT 1" + "+1" * 200_000, "54001"),
        ("SELECT " + "(" * 100_000, "54001"),
        ("SELECT 1, 2" + " UNION SELECT 1, 2" * 30_000, "54001"),
        ("SELECT 1" + (" ISNULL" * 4000 + " BETWEEN 1 AND 2") * 30, "54001"),
        ("SELECT " + "(" * 40 + "a" + " BETWEEN 1 AND 2)" * 40, "54001"),
        ("SELECT 1 GROUP BY CUBE (" + ", ".join("abcdefghijklmnopqrstuvwxyz") + ")", "54001"),
    ],
    ids=lambda value: ascii(value[:30]),
)
def test_text_beyond_a_limit_fails_with_its_sqlstate(text, state):
    assert error_of(text).state == state


@pytest.mark.parametrize(
    "text",
    ["E'\\''", "E'a'\n'\\''", "'\\'", "$a$ ' $a$", "a$$", '"\'"', "/* /* */ ' */ 1", "1 -- '\n", "1 +/* ' */ 1"],
)
def test_no_kind_of_quoting_hides_tokens_from_the_limits(text, monkeypatch):
    monkeypatch.setattr(scanner, "SCRIPT_TOKENS_MAX", 500)
    statement = f"SELECT {text} IN ({'1, ' * 1000}1) --'$$\n"
    assert error_of(statement).state == "54000"
    monkeypatch.undo()
    assert parse_script(statement)[0].tag == "SELECT"


@pytest.mark.long
def test_an_insert_can_have_all_parameters():
    rows = ", ".join(f"(${n}::int, ${n + 1}, ${n + 2})" for n in range(1, 65_535, 3))
    (only,) = parse_script(f"INSERT INTO t VALUES {rows}")
    assert (only.parameter_count, len(only.statement.rows)) == (65_535, 21_845)


@pytest.mark.long
def test_the_other_dialect_does_not_import_pgparse():
    program = "import sys, argosy.dbapi, argosy.sql.session.session; sys.exit('pgparse' in sys.modules)"
    subprocess.run([sys.executable, "-c", program], check=True)


MANY_THREADS = """
import os, signal, sys, threading
from argosy.sql.parser.pg_query.script import parse_script

text, parsed = "SELECT 1" + " " * int(sys.argv[1]), []
for _ in range(1100):
    thread = threading.Thread(target=lambda: parsed.extend(parse_script(text)))
    thread.start()
    thread.join()
assert len(parsed) == 1100
import ssl
ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
if not os.fork():
    signal.alarm(100)
    os._exit(len(parse_script(text)) - 1)
assert os.wait()[1] == 0
"""


@pytest.mark.long
@pytest.mark.parametrize("length", [0, 3_000, 20_000])
def test_tls_and_forks_work_after_many_threads_have_parsed(length):
    result = subprocess.run([sys.executable, "-c", MANY_THREADS, str(length)], capture_output=True, text=True)
    assert result.returncode == 0, result.stderr


BUSY_FORK = """
import os, signal, threading
from argosy.sql.base import pausing

threads = pausing.Threads("test", 1, "test")
for generation in range(2):
    started = threading.Event()
    threading.Thread(target=threads.call, args=(lambda: started.set() or threading.Event().wait(),)).start()
    started.wait()
    pausing._start_lock.acquire()
    if os.fork():
        os._exit(bool(os.wait()[1]))
    signal.alarm(20)
    assert threads.call(lambda: 7) == 7
os._exit(0)
"""


def test_a_forked_child_does_not_wait_for_the_calls_of_its_parent():
    subprocess.run([sys.executable, "-c", BUSY_FORK], check=True)


INTERRUPTED_CALLS = """
import contextlib, itertools, signal, sys
from argosy.sql.base.pausing import Threads

def interrupt(frame, event, argument):
    if event == "c_return" and argument.__name__ == "__enter__":
        return  # Python handles no signal between this call and the block that it protects.
    if event in ("call", "c_return") and next(events) == position:
        raise KeyboardInterrupt

threads = Threads("test", 1, "test", kept_stack_bytes=1)
for position in range(60):
    signal.alarm(20)
    assert threads.call(lambda: position) == position
    events = itertools.count()
    with contextlib.suppress(KeyboardInterrupt):
        sys.setprofile(interrupt)
        threads.call(str)
        sys.setprofile(None)
"""


def test_ctrl_c_at_any_point_of_a_call_leaves_the_threads_usable():
    subprocess.run([sys.executable, "-c", INTERRUPTED_CALLS], check=True)
