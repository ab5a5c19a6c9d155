"""Composite types, row types and domains."""

from pathlib import Path

import pytest

SECTIONS = Path(__file__).with_name("user_types.txt").read_text().split("\n== ")[1:]


@pytest.fixture(autouse=True)
def empty_schema(pg):
    pg("DROP SCHEMA public CASCADE")
    yield
    pg("DROP SCHEMA public CASCADE")


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_statements_give_the_results_of_postgres(pg, section):
    pg.check_script(section)
