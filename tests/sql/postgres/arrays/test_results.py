"""Tests of arrays, set-returning functions and LATERAL against results recorded from PostgreSQL 17.

Each paragraph of the text files has a statement, then its columns and rows or its SQLSTATE. The type `record` is
written as `text`.
"""

from pathlib import Path

import pytest

from argosy.sql.base.errors import SqlError

SETUP = """
CREATE TABLE posts (id int PRIMARY KEY, tags text[], scores int[], doc jsonb);
CREATE TABLE notes (id int PRIMARY KEY, post int, body varchar(10));
CREATE INDEX notes_post ON notes (post);
INSERT INTO posts VALUES
    (1, '{a,b}', '{3,1,2}', '{"x": 1, "y": [1, "s"]}'),
    (2, ARRAY['b', NULL], '{}', '{}'),
    (3, NULL, '[0:1]={5,NULL}', NULL);
INSERT INTO notes VALUES (1, 1, 'one'), (2, 1, 'two'), (3, 1, 'three'), (4, 3, 'four');
"""


def outcome(pg, statement):
    pg("BEGIN")
    try:
        answer = pg.answer(statement)
    except SqlError as error:
        return [f"ERROR {error.state}"]
    finally:
        pg("ROLLBACK")
    header = " | ".join(f"{name} {kind}" for name, kind in zip(answer.columns, answer.types, strict=True))
    return [header, *(" | ".join("NULL" if each is None else each or "''" for each in row) for row in answer.texts)]


@pytest.mark.parametrize("batch_size", [None, 1, 2], indirect=True)
@pytest.mark.parametrize("name", ["arrays", "sets"])
def test_results_are_those_of_postgres(pg, name, batch_size):
    pg(SETUP)
    cases = [each.splitlines() for each in Path(__file__).with_name(f"{name}.txt").read_text().split("\n\n")]
    results = [(statement, outcome(pg, statement), expected) for statement, *expected in cases]
    wrong = [f"{statement}\n  got {got}\n  not {expected}" for statement, got, expected in results if got != expected]
    assert not wrong, "\n".join(wrong)
