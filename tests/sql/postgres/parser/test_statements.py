"""PostgreSQL's queries and writes, compared with the recorded answers of a real server."""

from pathlib import Path

import pytest

from argosy.sql.planner import insert_rows
from tests.sql.postgres.parser.statements_support import answer_lines


def test_answers_are_those_of_postgresql(pg):
    expected: list[tuple[str, list[str]]] = []
    for line in Path(__file__).with_name("statements.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith(" "):
            expected[-1][1].append(line.strip())
        elif line and not line.startswith("#"):
            expected.append((line, []))
    assert [(text, got) for text, lines in expected if (got := answer_lines(pg, text)) != lines] == []


def test_a_write_inside_with_is_hidden_from_its_statement_but_earlier_writes_are_not(pg):
    pg("CREATE TABLE t (id int PRIMARY KEY, x int UNIQUE)")
    pg("BEGIN; INSERT INTO t VALUES (1, 1)")
    assert pg("WITH u AS (UPDATE t SET x = x + $1 RETURNING x) SELECT u.x, t.x FROM u, t", "5") == [(6, 1)]
    assert pg("COMMIT; SELECT id FROM t WHERE x = 6") == [(1,)]
    assert pg.error("WITH u AS (UPDATE t SET x = 7) DELETE FROM t").state == "0A000"
    assert pg.error("BEGIN READ ONLY; WITH d AS (DELETE FROM t) SELECT 1").state == "25006"


CELLS = ("'12'", "12", "-1.5", "true", "'abcdef'", "'2020-01-02 03:04'", "'today'", "'7'::int", "1.26::numeric(3, 1)")
TYPES = ("smallint", "numeric(4, 1)", "real", "boolean", "varchar(4)", "char(6)", "timestamptz", "date", "jsonb")


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("kind", TYPES)
def test_a_long_values_list_is_converted_like_a_short_one(pg, monkeypatch, kind):
    pg(f"SET TIME ZONE 'Asia/Tokyo'; CREATE TABLE t (v {kind}, other int DEFAULT 3)")
    lists = [*((f"({each}), (NULL), ({each})", ()) for each in CELLS), ("(DEFAULT), ('1')", ())]
    lists += [("($1), ($2), (NULL)", ("1", None)), ("($1::int), ($2::int)", ("1", "2")), ("($1), ($1)", ("x",))]
    for rows, parameters in lists:
        answers = []
        for minimum in (1, 100):
            monkeypatch.setattr(insert_rows, "UNIFORM_ROWS_MIN", minimum)
            answers.append(answer_lines(pg, f"INSERT INTO t VALUES {rows} RETURNING * /* {minimum} */", *parameters))
        assert answers[0] == answers[1], rows
