"""The generator and the comparison of `tests.postgres_differential`, without a PostgreSQL server."""

from dataclasses import replace

import pytest

from argosy.sql.base.errors import SqlError
from tests.postgres_differential.comparison import NUMERIC, Answer, documented_difference, normalize
from tests.postgres_differential.scenario import Scenario
from tests.postgres_differential.values import Statement


def test_a_seed_always_gives_the_same_statements():
    first, second = [], []
    for sent in (first, second):
        Scenario(7, lambda statement, sent=sent: sent.append(statement) or True).run()
    assert first == second and not any("${" in each.text for each in first)


@pytest.mark.long
@pytest.mark.parametrize("batch_size", [None, 2], indirect=True)
def test_the_statements_are_valid(pg, batch_size):
    states = []

    def execute(statement):
        try:
            pg.prepare("", statement.text, tuple(each.oid for each in statement.parameters))
            pg.execute("", *(each.text for each in statement.parameters))
        except SqlError as error:
            assert statement.ill_typed or error.state[:2] in ("22", "23", "25", "3B"), statement
            assert error.state != "XX000", statement
            states.append(error.state)
            return False
        states.append("")
        return True

    Scenario(1, execute, repeats=1).run(40)
    assert states.count("") > len(states) / 2


def test_only_what_sql_leaves_open_is_ignored():
    answer = Answer("IDLE", tag="SELECT 2", names=("n",), types=(NUMERIC,), rows=((b"1.50",), (b"2",)))
    swapped, rescaled = replace(answer, rows=answer.rows[::-1]), replace(answer, rows=((b"1.5",), (b"2",)))
    for other, options, is_same in (
        (swapped, {}, True),
        (swapped, {"ordered": True}, False),
        (rescaled, {"merges": True}, True),
        (rescaled, {"ill_typed": True}, False),
        (Answer("IDLE", "XX000"), {"several_faults": True, "ill_typed": True}, False),
    ):
        statement = Statement("SELECT n", **options)
        assert (normalize(other, statement) == normalize(answer, statement)) is is_same
        assert documented_difference(statement, other, answer, 170000) is None
