"""Tests of how the commands and the event log report load and hot spots, and of the switch for balancing by load."""

import json
import re
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

import argosy
from argosy.cli import main
from argosy.cli.node_log.event_log import EventLog
from argosy.cli.node_log.event_observer import EventObserver
from argosy.cli.support.admin_client import AdminSession
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.messages import HOT_KEY, SEQUENTIAL_KEYS, HotSpot
from argosy.ranges.placement.protocol.messages import RangeReport
from argosy.runtime.monitoring.summaries import RangeFigures
from argosy.sql.storage.catalog import all_tables
from tests.ranges.support.catalog_harness import FULL_RANGE, CatalogHarness
from tests.sql.support.sync_session import open_session


@pytest.fixture
def harness(monkeypatch) -> CatalogHarness:
    harness = CatalogHarness()
    harness.become_leader()
    harness.heartbeat(1, RangeReport(FULL_RANGE, 2, 1, 0, 900, 1500, 600), busy_percent=83, minor_work=7)
    harness.catalog.cluster_view.observe_load()
    monkeypatch.setattr("argosy.cli.status.fetch_holds", lambda session, status: None)
    monkeypatch.setattr(AdminSession, "request", lambda session, message: harness.call(message))
    monkeypatch.setattr("argosy.cli.ranges._figures", lambda session, ranges: [RangeFigures(3, 5, 700, None, 900)])
    return harness


def run(*arguments: str) -> str:
    result = CliRunner().invoke(main, arguments)
    assert result.exit_code == 0, result.output
    return result.output


@pytest.mark.parametrize(("pattern", "text"), [(HOT_KEY, "hot key"), (SEQUENTIAL_KEYS, "sequential keys")])
def test_status_and_ranges_report_a_hot_spot_with_its_key_escaped(harness, pattern, text):
    assert json.loads(run("ranges", "--json"))[0]["hot_spot"] is None
    harness.catalog.cluster_view.load.record_no_split_key(1, HotSpot(1, pattern, b"\x10a\x1b[2J"))
    for command in ("status", "ranges"):
        output = run(command)
        assert f"\n{text} in range 1: " in output and "\x1b" not in output
    (reported,) = json.loads(run("status", "--json"))["hot_spots"]
    assert (reported["range"], reported["pattern"], reported["key_hex"]) == (1, pattern, "10611b5b324a")
    assert json.loads(run("ranges", "--json"))[0]["hot_spot"] == reported


def test_the_report_names_the_table_or_index_and_prints_a_statement_that_shards_it(harness, tmp_path, monkeypatch):
    with open_session(tmp_path / "node") as sql:
        database = sql.engine.database
        connection = SimpleNamespace(client=database), SimpleNamespace(run=sql.wait)
        monkeypatch.setattr(AdminSession, "connect", lambda session: nullcontext(connection))
        sql("CREATE SCHEMA s")
        sql('CREATE TABLE s."Log" (at INTEGER CONSTRAINT by_time UNIQUE)')
        for position, (command, name) in enumerate((("status", "table"), ("ranges", "index by_time of table"))):
            (table,) = sql.wait(database.run(all_tables))
            key = SQL_SPACE + table.unique_prefixes[position] + b"\x21\x07"
            harness.catalog.cluster_view.load.record_no_split_key(1, HotSpot(1, SEQUENTIAL_KEYS, key))
            report, _, statement = run(command).partition("spread them with: ")
            assert f' in {name} s."Log" of database argosy' in report
            (reported,) = json.loads(run("status", "--json"))["hot_spots"]
            assert json.loads(run("ranges", "--json"))[0]["hot_spot"] == reported
            expected = ["argosy", 's."Log"', "by_time" if position else None, statement.strip()]
            assert [reported[each] for each in ("database", "table", "index", "statement")] == expected
            sql(statement)
        (table,) = sql.wait(database.run(all_tables))
        assert [each.bucket_count for each in table.unique_indexes] == [16, 16]


def test_nodes_and_ranges_show_their_load(harness):
    (node,), (first_range,) = (json.loads(run(command, "--json")) for command in ("nodes", "ranges"))
    assert (node["busy_percent"], node["work"], first_range["load"], first_range["work"]) == (83, 1507, 900, 1500)
    assert " 83% " in run("nodes")


def test_ranges_show_their_garbage(harness):
    (first_range,) = json.loads(run("ranges", "--json"))
    assert [first_range[name] for name in RangeFigures._fields] == [3, 5, 700, None, 900]


def test_the_table_of_garbage_shows_ages(tmp_path, monkeypatch):
    with argosy.open(tmp_path, shared=True) as db:
        figures = [RangeFigures(3, 5, 1, None, db.put("a", "1"))]
        monkeypatch.setattr("argosy.cli.ranges._figures", lambda session, ranges: figures)
        monkeypatch.setenv("COLUMNS", "200")
        table = " ".join(run("ranges", "--garbage", "--data", str(tmp_path)).replace("│", " ").split())
    assert re.search(r"3 B 5 B before the kept history - [\d.]+ s ago", table), table


def test_rules_switches_balancing_and_other_options_keep_it(harness, monkeypatch):
    monkeypatch.setattr("argosy.cli.ranges._postgres_defaults", lambda session, change: False)  # It needs a range.
    steps = [(), ("--no-balance-load",), ("--replicas", "5"), ("--balance-load",), ("--replicas", "3")]
    states = [json.loads(run("rules", "--json", *options))["balance_load"] for options in steps]
    assert states == [True, False, False, True, True]


def test_hot_spot_is_logged_once(harness):
    lines = []
    events = EventLog(SimpleNamespace(info=lambda event, **fields: lines.append((event, fields))))
    raft = SimpleNamespace(applied=0, log=SimpleNamespace(last_index=0))
    EventObserver({0: SimpleNamespace(machine=harness.catalog, raft=raft)}, events)
    for _ in range(3):
        events.flush()
        harness.catalog.cluster_view.load.record_no_split_key(1, HotSpot(1, HOT_KEY, b"\x10visits"))
    assert lines == [("hot spot", {"range": 1, "pattern": "hot_key"})]
