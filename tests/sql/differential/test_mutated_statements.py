"""A fuzz test that deletes, replaces and inserts tokens. Each statement must promptly succeed or raise SqlError."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.sql.base.errors import SqlError
from tests.sql.differential.expression_generator import KINDS
from tests.sql.differential.write_generator import WriteGenerator

TOKEN = re.compile(r"x?'(?:[^']|'')*'|\"[^\"]*\"|:p\d+|\d+\.\d+|\w+|[<>=!|]+|\S")
EXTRA_TOKENS = TOKEN.findall(
    "SELECT * ( ) , NULL 1 1.5 '' x'' a t - / || AS DISTINCT NOT AND IN count min CASE WHEN END IS LIKE BETWEEN EXISTS "
    "UNION VALUES WITH JOIN LEFT ON USING FILTER WHERE GROUP ORDER BY HAVING LIMIT excluded.a CAST INTEGER TEXT DATE "
    "99999999999999999999 1e999 SET DEFAULT PRIMARY KEY CHECK UNIQUE CREATE TABLE INDEX"
)


@pytest.mark.parametrize("examples", [50, pytest.param(200, marks=pytest.mark.long)])
def test_mutated_statements_succeed_or_raise_sql_error(run, example_settings, examples):
    @example_settings(examples)
    @given(st.randoms(use_true_random=False))
    def check(rng):
        table_generator = WriteGenerator(rng)
        table = table_generator.table("t", rng.sample(KINDS, 3))
        generator = WriteGenerator(rng, {}, (table,))
        tokens = TOKEN.findall(
            rng.choice([lambda: table.ddl, lambda: generator.dml_statement(table), lambda: generator.statement()[0]])()
        )
        for _ in generator.repeat(1, 3):
            position = rng.randrange(len(tokens))
            tokens[position : position + rng.randrange(2)] = rng.sample((*tokens, *EXTRA_TOKENS), rng.randrange(2))
        text = " ".join(tokens)
        run("DROP TABLE IF EXISTS t")
        run(table.ddl)
        try:
            run(text, {name: generator.params.get(name) for name in re.findall(r":(p\d+)", text)})
        except SqlError as error:
            assert error.state[:2] != "40", "a transaction must not abort when there is no other session"

    check()
