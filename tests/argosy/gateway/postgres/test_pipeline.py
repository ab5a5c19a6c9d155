"""The executions of an INSERT that arrive together run as one statement, with the answers of separate ones."""

import pytest

from argosy.gateway.postgres import backend
from argosy.sql.session import templates
from tests.argosy.gateway.postgres.backend_support import Peer, database  # noqa: F401
from tests.argosy.gateway.postgres.wire import SYNC, bind, describe, execute, parse, query

# ruff: noqa: F811

pytestmark = pytest.mark.quick


def run(key, value=b"1"):
    return bind("s", [str(key).encode(), value]) + describe("P") + execute()


INTRUDERS = {
    "nothing": b"",
    "duplicate": run(2),
    "check": run(9, b"13"),
    "invalid value": run(9, b"x"),
    "null": run(9, None),
    "unused bind": bind("s", [b"9", b"1"]),
    "second execute": execute(),
    "query": parse("SELECT count(*) FROM p") + bind("", []) + execute(),
    "sync": SYNC,
    "named portal": parse("SELECT k FROM p") + bind("", [], portal="c") + execute("c", 1),
}


def answers(database, begin, intruder):
    peer = Peer(*database)
    peer(query("DROP TABLE IF EXISTS p; CREATE TABLE p (k int PRIMARY KEY, n int NOT NULL CHECK (n <> 13))"))
    peer(parse("INSERT INTO p VALUES ($1, $2)", "s"), SYNC)
    peer(query(begin))
    peer(*map(run, range(1, 5)), intruder, *map(run, range(5, 9)), SYNC, query("COMMIT"), run(10), run(11), SYNC)
    calls = sorted((each.statement.text, each.calls, each.rows) for each in peer.monitor.statements.entries.values())
    return peer.messages, calls, peer.values("SELECT k FROM p ORDER BY k"), peer.internal_errors


@pytest.mark.parametrize("begin", ["", "BEGIN"])
@pytest.mark.parametrize("intruder", INTRUDERS)
def test_a_pipeline_has_the_answers_of_separate_statements(database, monkeypatch, begin, intruder):
    counts, insert = [], templates._insert_rows
    monkeypatch.setattr(templates, "_insert_rows", lambda *given: counts.append(len(given[1])) or insert(*given))
    together = answers(database, begin, INTRUDERS[intruder])
    assert counts[0] >= 3
    monkeypatch.setattr(backend, "rows_ahead", lambda *_: [])
    assert together == answers(database, begin, INTRUDERS[intruder])


def test_a_pipeline_is_repeated_in_full_after_a_conflict(database, monkeypatch):
    peer, other = Peer(*database), Peer(*database)
    peer(query("DROP TABLE IF EXISTS p; CREATE TABLE p (k int PRIMARY KEY, n int); INSERT INTO p VALUES (0, 0)"))
    peer(parse("INSERT INTO p VALUES ($1, $2)", "s"), SYNC)
    insert = templates._insert_rows

    def conflicting(*given):
        monkeypatch.undo()
        other.backend.input.feed(query("UPDATE p SET n = 1 WHERE k = 0; SELECT count(*) FROM p"))
        yield from other.backend.process()
        return (yield from insert(*given))

    monkeypatch.setattr(templates, "_insert_rows", conflicting)
    read = parse("SELECT n FROM p WHERE k = 0") + bind("", []) + execute()
    assert peer(read, *map(run, range(1, 5)), SYNC) == "12DC" + "2nC" * 4 + "Z"
    assert peer.values() == ["1"]
    assert peer.values("SELECT count(*) FROM p") == ["5"]
