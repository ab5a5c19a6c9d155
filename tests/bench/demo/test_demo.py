"""Tests of the demo's data, its verification, and the size of its output."""

import subprocess
import sys
import time

import pytest

import argosy
from argosy.bench.demo import airports
from argosy.bench.demo.__main__ import trace_transfer, verify
from argosy.bench.demo.accounts import TransferStats, account_key, open_accounts, transfer
from argosy.bench.demo.output import Printer
from argosy.bench.demo.range_watcher import RangeHistory
from argosy.bench.demo.summary import DemoResult
from argosy.bench.harness.cluster import wait_for
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.placement.protocol.admin import RangeStatus

SCREEN_COLUMNS, SCREEN_LINES = 100, 24


class FakeDatabase(dict):
    """A dict with the database and transaction methods that the demo uses."""

    put = dict.__setitem__
    scan = dict.items

    def get_many(self, keys):
        return [self.get(key) for key in keys]

    def run(self, body):
        return body(self)


def range_status(nodes, leader=1, end=b"\xff"):
    replicas = tuple(ReplicaDescriptor(node, node, True) for node in nodes)
    return RangeStatus(RangeDescriptor(7, b"\x01", end, 1, 1, replicas), leader, 0, 0)


def summary_lines(capsys, problems):
    """Print a summary with figures far larger than a real run's, and return its lines."""
    result = DemoResult(
        airports=1_000_000,
        accounts=1_000,
        ranges=1_000,
        killed_node=3,
        load_seconds=0.1,
        transfers_per_second=1e6,
        pause_seconds=100.0,
        recovery_seconds=100.0,
        transfers=TransferStats(committed=10_000_000, aborted=100_000, unknown=100_000, unavailable=100_000),
        problems=problems,
    )
    Printer().print_summary(result)
    return capsys.readouterr().out.splitlines()


def assert_fits_one_screen(lines):
    assert len(lines) < SCREEN_LINES, "one line must remain for the shell prompt"
    assert max(map(len, lines)) <= SCREEN_COLUMNS
    assert sum(line[:1].strip() != "" for line in lines) == 4, "only the four headings start in the first column"


def test_summary_fits_one_screen(capsys):
    lines = summary_lines(capsys, [])
    assert_fits_one_screen(lines)
    assert "Nothing was lost" in lines


def test_summary_fits_every_kind_of_data_loss_on_one_screen(capsys):
    rows = {b"A/missing": b"1", b"A/changed": b"2"}
    database = FakeDatabase({b"A/changed": b"3", b"A/unexpected": b"4", account_key("A"): b"999"})
    problems = verify(database, rows, ["A"])
    assert len(problems) == 4
    lines = summary_lines(capsys, problems)
    assert_fits_one_screen(lines)
    assert "Nothing was lost" not in lines
    assert all(f"  {problem}" in lines for problem in problems)


def test_intact_data_has_no_problems():
    rows = {b"A/airport": b"1"}
    assert verify(FakeDatabase(rows | {account_key("A"): b"1000"}), rows, ["A"]) == []


def test_long_steps_and_tables_stay_within_the_screen_width(capsys):
    printer = Printer()
    printer.print_line("data in /" + "x" * 300)
    printer.print_ranges("ranges", [range_status((1, 2, 3), end=b"\x10" + b"k" * 200)])
    printer.print_histories("changes", {7: RangeHistory(time.monotonic(), [(1, 2, 3)], [1, 2] * 50)})
    output = capsys.readouterr().out
    assert max(map(len, output.splitlines())) <= SCREEN_COLUMNS
    assert output.count("x") == 300


def test_range_history_records_only_changes():
    history = RangeHistory(0.0)
    for nodes, leader in (((1, 2, 3), 1), ((1, 2, 3), 0), ((3, 2, 1), 1), ((2, 3, 4), 4)):
        history.observe(range_status(nodes, leader))
    assert history.voters == [(1, 2, 3), (2, 3, 4)]
    assert history.leaders == [1, 4]


def test_transfer_keeps_the_total_and_never_overdraws():
    balances = FakeDatabase({account_key("A"): b"10", account_key("B"): b"0"})
    assert transfer(balances, "A", "B", 7)
    assert balances == {account_key("A"): b"3", account_key("B"): b"7"}
    assert not transfer(balances, "A", "B", 4)
    assert balances == {account_key("A"): b"3", account_key("B"): b"7"}


def test_account_sorts_after_the_airports_of_its_country():
    rows = airports.rows()
    assert len(rows) > 28_000
    assert all(key < account_key(key.split(b"/")[0].decode()) for key in rows)
    assert not rows.keys() & {account_key(each) for each in airports.countries()}


def test_airports_are_generated_without_the_data_package(monkeypatch):
    real_bytes = sum(map(len, airports.rows().values()))
    monkeypatch.setitem(sys.modules, "airportsdata", None)
    rows = airports.rows()
    assert not airports.is_real()
    assert len(rows) == airports.GENERATED_AIRPORTS
    assert {key[:2].decode() for key in rows} == set(airports.countries())
    assert 0.8 < sum(map(len, rows.values())) / real_bytes < 1.2  # The demo waits for splits by size.


@pytest.mark.long
def test_demo_command_cleans_up_after_sigterm(tmp_path):
    with subprocess.Popen([sys.executable, "-m", "argosy", "demo", "--folder", tmp_path]) as demo:
        try:
            wait_for("the first node", lambda: list(tmp_path.glob("*/n1")))
        finally:
            demo.terminate()
    assert demo.returncode == 130
    assert not list(tmp_path.iterdir())


def test_the_traced_transfer_writes_to_two_ranges(capsys):
    with argosy.open(":memory:") as db:
        db.split("M")
        open_accounts(db, ["A", "Z"])
        trace_transfer(db, ["A", "Z"], Printer())
    lines = capsys.readouterr().out.splitlines()
    assert len({each.split()[2] for each in lines if each.startswith("  prewrite")}) == 2
    assert max(map(len, lines)) <= SCREEN_COLUMNS
