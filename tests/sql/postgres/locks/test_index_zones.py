"""The writers and the check of a unique index that has no record of its time zone data, at READ COMMITTED."""

from random import Random

import pytest

from argosy.sql.executor.validity import comparison, schedule
from argosy.sql.planner.stored import host_data
from argosy.sql.statements.schema import key_forms


@pytest.mark.parametrize(("second_version", "expected"), [("first", "INSERT 0 1"), ("another", "55000")])
def test_second_writer_compares_its_zones_with_those_of_the_first(connect, monkeypatch, second_version, expected):
    both = connect()
    monkeypatch.setattr(schedule, "needs_check", lambda *_: False)
    monkeypatch.setattr(key_forms, "host_data", lambda table, index: ())
    monkeypatch.setattr(host_data, "zone_version", lambda name: "first")
    both.send("a", "ALTER TABLE t ADD at timestamptz; CREATE UNIQUE INDEX ON t ((at AT TIME ZONE 'Europe/Paris'))")
    assert both.send("a", "BEGIN; INSERT INTO t (id) VALUES (3)") == "INSERT 0 1"
    monkeypatch.setattr(host_data, "zone_version", lambda name: second_version)
    assert both.send("b", "INSERT INTO t (id) VALUES (4)") == "waits"
    assert both.send("a", "COMMIT") == "COMMIT"
    assert both.outcome("b") == expected


LOCAL = "(to_timestamp(k) AT TIME ZONE 'Europe/Paris')"


@pytest.fixture
def unchecked(connect, monkeypatch):
    both = connect()
    monkeypatch.setattr(key_forms, "host_data", lambda table, index: ())
    both.send("a", "ALTER TABLE t ADD k int; INSERT INTO t (id, k) SELECT g, g FROM generate_series(10, 29) g")
    assert both.send("a", f"CREATE UNIQUE INDEX ON t ({LOCAL})") == "CREATE INDEX"
    return both


@pytest.mark.parametrize(("checker", "expected"), [("first", "COMMIT"), ("another", "40001")])
def test_check_aborts_only_an_open_writer_with_other_data(unchecked, monkeypatch, checker, expected):
    monkeypatch.setattr(host_data, "zone_version", lambda name: "first")
    unchecked.send("a", "BEGIN; SELECT FROM pg_am")
    assert unchecked.send("a", "UPDATE t SET k = 1 WHERE id = 1") == "UPDATE 1"
    with monkeypatch.context() as patch:
        patch.setattr(host_data, "zone_version", lambda name: checker)
        assert unchecked.send("b", "ANALYZE t", 10.0) == "ANALYZE"
    assert unchecked.send("a", "COMMIT") == expected


def test_client_takes_an_index_from_another_only_in_analyze(unchecked, monkeypatch):
    assert unchecked.send("a", "ANALYZE t", 10.0) == "ANALYZE"
    monkeypatch.setattr(host_data, "zone_version", lambda name: "another")
    assert unchecked.send("b", "DELETE FROM t WHERE id = 10") == "55000"
    assert unchecked.send("b", "ANALYZE t", 10.0) == "ANALYZE"
    assert unchecked.send("b", "DELETE FROM t WHERE id = 10") == "DELETE 1"


def test_check_succeeds_between_the_writes_of_two_connections(unchecked, monkeypatch):
    monkeypatch.setattr(comparison, "LOOKUP_KEYS", 3)
    monkeypatch.setattr(schedule, "FIRST_STEPS", 1)
    monkeypatch.setattr(schedule, "LATER_STEPS", 1)
    monkeypatch.setattr(schedule, "PAUSE_FACTOR", 0)
    unchecked.session("a")._engine.checks._steps = 1
    rng = Random(1)
    for key in rng.sample(range(30, 99), 30):
        update = f"UPDATE t SET k = {rng.choice([key, -key])} WHERE id = {rng.randrange(10, 30)}"
        assert unchecked.send(rng.choice("ab"), update, 10.0) == "UPDATE 1"
    assert unchecked.send("a", "DELETE FROM t WHERE EXISTS (SELECT FROM pg_index WHERE indcheckxmin)") == "DELETE 0"
