"""Statements that depend on one detail of their plan, with their right answers."""

from pathlib import Path

import pytest

from argosy.sql.postgres.engine import PostgresEngine
from tests.sql.support.postgres_client import PostgresClient

pytestmark = pytest.mark.quick

SECTIONS = Path(__file__).with_name("answers.txt").read_text().split("\n== ")[1:]


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_statements_have_the_recorded_answers(run, section):
    client = PostgresClient(PostgresEngine(run.engine.database.router), run.wait)
    client.check_script(section)
    client.wait(client.session.close())
