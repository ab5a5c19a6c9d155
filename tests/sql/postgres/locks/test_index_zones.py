"""The first writers of a unique index that has no record of its time zone data, at READ COMMITTED."""

import pytest

from argosy.sql.planner.stored import host_data
from argosy.sql.statements.schema import key_forms


@pytest.mark.parametrize(("second_version", "expected"), [("first", "INSERT 0 1"), ("another", "55000")])
def test_second_writer_compares_its_zones_with_those_of_the_first(connect, monkeypatch, second_version, expected):
    both = connect()
    monkeypatch.setattr(key_forms, "host_data", lambda table, index: ())
    monkeypatch.setattr(host_data, "zone_version", lambda name: "first")
    both.send("a", "ALTER TABLE t ADD at timestamptz; CREATE UNIQUE INDEX ON t ((at AT TIME ZONE 'Europe/Paris'))")
    assert both.send("a", "BEGIN; INSERT INTO t (id) VALUES (3)") == "INSERT 0 1"
    monkeypatch.setattr(host_data, "zone_version", lambda name: second_version)
    assert both.send("b", "INSERT INTO t (id) VALUES (4)") == "waits"
    assert both.send("a", "COMMIT") == "COMMIT"
    assert both.outcome("b") == expected
