"""Tests that the fast paths for INSERTs of literals give the results and errors of the general parser and planner."""

from dataclasses import replace
from random import Random

import pytest

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.literals import literal_type
from argosy.sql.parser.parser import parse
from argosy.sql.parser.utility.trees import without_locations

# Each column, and literals that suit it.
COLUMNS = {
    "k INTEGER PRIMARY KEY": ["NULL", "1", "2", "-3", "'4'", "4.5", "007"],
    "s SMALLINT NOT NULL DEFAULT 5": ["0", "-0", "32767", "' 12 '", "null"],
    "n NUMERIC(5, 2) CHECK (n <> 1)": ["1.005", "-0.0", "'2.5'", "1e2", "7", "0.10000000000000000555"],
    "m NUMERIC": ["1.50", "-1E-3", "123456789012345678", "'1e3'"],
    "r REAL": ["0.1", "-0.0", "3", "'-0.0'", "1.5e+308"],
    "v VARCHAR(4) UNIQUE": ["''", "'it''s'", "N'é'", "'a\r\n'", "'),('", "'\\'", "'--'"],
    "c CHAR(2)": ["'a '", "n'b'"],
    "b BLOB": ["x''", "X'00fF'", "'\\x41'", "'a'"],
    "f BOOLEAN": ["TRUE", "false", "0", "1", "'t'"],
    "d DATE": ["'2024-02-29'", "'2009/1/1'", "'2024-01-01 00:00:00'"],
    "z TIMESTAMPTZ": ["'2024-02-29 12:00:00+02'", "'2024-01-01'"],
    "i INTERVAL": ["'1 mon'", "'01:00'"],
    "j JSONB": ['\'{"b":1, "a":2}\'', "12", "1.50"],
    "a ANY": ["1", "1.0", "'1'", "TRUE"],
}
ODD_VALUES = [
    "1e999",
    "x'0'",
    "1 2",
    "+1",
    "1.",
    ".5",
    "- 1",
    "'a' 'b'",
    "9" * 19,
    "DEFAULT",
    "1_0",
    "'",
    "",
    "1e5x",
    "(1)",
]
ALL_VALUES = [each for values in COLUMNS.values() for each in values]
VERBS = ["INSERT", "insert or ignore", "REPLACE", "-- note\nINSERT"]
ENDINGS = [*[""] * 12, ";", " ;\n", ",", ")", " -- note", " RETURNING k", " ON CONFLICT DO NOTHING", "; SELECT 1"]


def statements(seed, count):
    rng = Random(seed)

    def value(column):
        return rng.choice(rng.choices([COLUMNS[column], ALL_VALUES, ODD_VALUES], [40, 4, 1])[0])

    for _ in range(count):
        columns = rng.sample(list(COLUMNS), rng.randint(1, 4))
        names = ", ".join(rng.choice(["{}", '"{}"', "[{}]"]).format(each.split()[0]) for each in columns)
        comma = rng.choice([",", ", ", " ,\r\n\t"])
        rows = comma.join(f"({comma.join(map(value, columns))})" for _ in range(rng.randint(1, 3)))
        yield f"{rng.choice(VERBS)} INTO t ({names}) VALUES{rng.choice(['', ' '])}{rows}{rng.choice(ENDINGS)}"


def test_reader_gives_the_ast_of_the_general_parser(shell):
    accepted = 0
    for text in statements(1, 800):
        if (lifted := shell.engine.templates.lift_rows(text)) is not None:
            written = parse(text).statement
            rows = [
                [ast.Constant(each, literal_type(each, Dialect.ARGOSY).type) for each in row] for row in lifted.rows
            ]
            assert repr(rows) == repr(list(map(list, without_locations(written.rows)))), text
            assert replace(lifted.template.statement, rows=()) == replace(written, rows=()), text
            accepted += 1
    assert accepted > 400


def outcomes(shell):
    shell.rows("BEGIN")
    shell.rows(f"CREATE TABLE t ({', '.join(COLUMNS)})")
    for text in statements(2, 400):
        try:
            yield text, shell.run(shell.session.execute(text)).count, shell.session.session_state.last_row_id
        except SqlError as error:
            yield text, str(error)
    yield from map(repr, shell.rows("SELECT * FROM t"))
    shell.rows("ROLLBACK")
    shell.session.session_state.last_row_id = 0


@pytest.mark.long
def test_shared_plan_gives_the_rows_and_errors_of_a_plan_of_its_own(shell, monkeypatch):
    fast = list(outcomes(shell))
    monkeypatch.setattr("argosy.sql.parser.templates.Templates.lift", lambda *_: None)
    assert fast == list(outcomes(shell))


def test_statements_with_different_values_are_planned_once(shell, monkeypatch):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
    shell.rows("INSERT INTO t VALUES (1, 'a')")
    for name in ("resources.parse", "planning.prepare"):
        monkeypatch.setattr(f"argosy.sql.session.{name}", lambda *_: pytest.fail("the statement took the slow path"))
    shell.rows("INSERT INTO t VALUES (2, NULL), (3, 'c')")
