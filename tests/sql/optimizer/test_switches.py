"""Each rule and alternative has a switch that takes it out of the plan of its workload, and keeps the result."""

import pytest

from argosy.bench.scenarios.tpch.data import SCHEMA, Generator
from argosy.sql.postgres.engine import PostgresEngine
from tests.shortcuts.entries.optimizer import INDEXES, SHORTCUTS
from tests.shortcuts.selection import Selection
from tests.sql.optimizer.coverage import CHOICES, record_choices
from tests.sql.support.postgres_client import PostgresClient

GENERAL_METHODS = {"full-scan", "full-sort", "hashed-groups", "hash-join"}


@pytest.fixture(scope="module")
def client(module_session):
    for name, rows in Generator(scale=0.0005, seed=1).tables().items():
        module_session(f"CREATE TABLE {name} ({SCHEMA[name]})")
        module_session.execute_many(f"INSERT INTO {name} VALUES ({', '.join('?' * len(rows[0]))})", rows)
    client = PostgresClient(PostgresEngine(module_session.engine.database.router), module_session.wait)
    for text in (*INDEXES, "ANALYZE"):
        client(text)
    yield client
    client.wait(client.session.close())


def test_every_rule_and_alternative_is_listed():
    assert {each.name for each in SHORTCUTS} == set(CHOICES) - GENERAL_METHODS


@pytest.mark.parametrize("shortcut", SHORTCUTS, ids=lambda each: each.name)
def test_a_switch_changes_only_the_plan(client, shortcut, monkeypatch):
    query = (
        "SELECT o_clerk FROM orders WHERE o_orderkey = 7" if shortcut.workload == "new-lookups" else shortcut.workload
    )
    plans = []
    record_choices(monkeypatch, plans.append)
    expected = client(f"{query} -- with {shortcut.name}")
    assert shortcut.name in plans[-1]
    with Selection(off=(shortcut.name,)).applied() as findings:
        assert sorted(client(f"{query} -- without {shortcut.name}")) == sorted(expected)
    assert findings.switched[shortcut.name]
    if shortcut.name != "unique-key-first":  # It only ends the search early, which otherwise finds the same key.
        assert shortcut.name not in plans[-1]
