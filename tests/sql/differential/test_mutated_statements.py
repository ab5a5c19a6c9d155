"""Statements with some words lost, exchanged or added: each is carried out or refused by an SqlError, and soon."""

import re

from hypothesis import given
from hypothesis import strategies as st

from argosy.sql.base.errors import SqlError
from tests.sql.differential.expression_generator import KINDS
from tests.sql.differential.write_generator import WriteGenerator

EXAMPLES = 200
WORD = re.compile(r"x?'(?:[^']|'')*'|\"[^\"]*\"|:p\d+|\d+\.\d+|\w+|[<>=!|]+|\S")
MORE = WORD.findall(
    "SELECT * ( ) , NULL 1 1.5 '' x'' a t - / || AS DISTINCT NOT AND IN count min CASE WHEN END IS LIKE BETWEEN EXISTS "
    "UNION VALUES WITH JOIN LEFT ON USING FILTER WHERE GROUP ORDER BY HAVING LIMIT excluded.a CAST INTEGER TEXT DATE "
    "99999999999999999999 1e999 SET DEFAULT PRIMARY KEY CHECK UNIQUE CREATE TABLE INDEX"
)


def test_wrong_words_are_refused(run, many):
    @many(EXAMPLES)
    @given(st.randoms(use_true_random=False))
    def check(chance):
        made = WriteGenerator(chance)
        table = made.table("t", chance.sample(KINDS, 3))
        some = WriteGenerator(chance, {}, (table,))
        words = WORD.findall(
            chance.choice([lambda: table.ddl, lambda: some.dml_statement(table), lambda: some.statement()[0]])()
        )
        for _ in some.repeat(1, 3):
            place = chance.randrange(len(words))
            words[place : place + chance.randrange(2)] = chance.sample((*words, *MORE), chance.randrange(2))
        text = " ".join(words)
        run("DROP TABLE IF EXISTS t")
        run(table.ddl)
        try:
            run(text, {name: some.params.get(name) for name in re.findall(r":(p\d+)", text)})
        except SqlError as error:
            assert error.state[:2] != "40", "nobody else is at work"

    check()
