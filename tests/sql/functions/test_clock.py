"""Tests of the functions that read the clock or are random."""

import random
from datetime import UTC, date, datetime, time
from zoneinfo import ZoneInfo

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.functions.environment import Sources
from tests.sql.support.sync_session import expect_error

START = datetime(2024, 2, 29, 12, 30, 45, 250_000, UTC)


@pytest.fixture
def clock(run, monkeypatch):
    """Return a list whose only item is the time that the engine reads."""
    now = [START.timestamp()]
    monkeypatch.setattr(run.engine, "sources", Sources(lambda: now[0], random.Random(1).randbytes))
    return now


def test_localtime_and_utc_convert_with_the_zone_of_the_host(run, monkeypatch):
    def offset(seconds):
        return int(datetime.fromtimestamp(seconds, ZoneInfo("Europe/Berlin")).utcoffset().total_seconds())

    monkeypatch.setattr(run.engine, "sources", Sources(START.timestamp, bytes, offset))
    for arguments, expected in (
        ("'now', 'localtime'", "13:30"),
        ("'now', 'utc'", "12:30"),
        ("'2024-07-01 12:00', 'LocalTime', 'localtime'", "14:00"),
        ("'2024-07-01 12:00', 'utc'", "10:00"),
        ("'2024-07-01 12:00Z', 'utc'", "12:00"),
        ("'2024-03-31 01:30', 'utc'", "00:30"),
        ("'now', 'localtime', 'start of day', 'utc'", "23:00"),
        ("0, 'unixepoch', 'local' || 'time'", "01:00"),
    ):
        assert run(f"SELECT strftime('%H:%M', {arguments})") == [(expected,)], arguments
    run("CREATE TABLE visits (id INTEGER PRIMARY KEY, seen TEXT DEFAULT (datetime('now', 'localtime')))")
    assert run("INSERT INTO visits (id) VALUES (1) RETURNING seen") == [("2024-02-29 13:30:45",)]
    for each in (
        "CREATE INDEX by_day ON visits (date(seen, 'localtime'))",
        "CREATE TABLE days (seen TEXT, day DATE AS (date(seen, 'localtime')))",
        "CREATE TABLE days (seen TEXT CHECK (date(seen, 'utc') > '2000-01-01'))",
    ):
        with pytest.raises(SqlError, match="depends on the host"):
            run(each)


def test_each_spelling_of_the_present_has_its_type(run, clock):
    naive = START.replace(tzinfo=None)
    assert run("SELECT now(), CURRENT_TIMESTAMP, LOCALTIMESTAMP, CURRENT_DATE, CURRENT_TIME(0), 'now'::date") == [
        (START, START, naive, naive.date(), time(12, 30, 45), naive.date())
    ]
    assert run("SELECT datetime('now'), date('now', '+1 day'), strftime('%f'), unixepoch()") == [
        (naive.replace(microsecond=0), date(2024, 3, 1), "45.250", int(clock[0]))
    ]


def test_now_is_fixed_for_a_transaction_but_not_for_a_cached_plan(run, clock):
    text = "SELECT extract(second FROM now()), extract(second FROM statement_timestamp())"
    assert run(text) == [(45, 45)]
    clock[0] += 1
    run("BEGIN")
    clock[0] += 1
    assert run(text) == [(46, 47)]
    run("COMMIT")
    assert run(text) == [(47, 47)]


def test_clock_narrows_a_scan_and_fills_a_bulk_insert(run, clock):
    run("CREATE TABLE t (at TIMESTAMP, k INTEGER, note TEXT, id UUID UNIQUE, PRIMARY KEY (at, k))")
    run.execute_many("INSERT INTO t VALUES (now(), ?, CURRENT_TIMESTAMP, gen_random_uuid())", [(1,), (2,)])
    text = "SELECT k, note FROM t WHERE at > now() - INTERVAL '1 hour' AND note >= datetime('now', '-1 day')"
    assert run(text) == [(1, "2024-02-29 12:30:45"), (2, "2024-02-29 12:30:45")]
    assert "[at > " in run.plan(text)[-1]
    clock[0] += 3_600
    assert run(text) == []


def test_column_named_like_a_clock_keyword_wins(run):
    assert run("SELECT localtime FROM (SELECT 1 AS localtime) AS t") == [(1,)]


@pytest.mark.parametrize("condition", ["at < now()", "at < CURRENT_DATE", "random() < 2", "date(at) < date('now')"])
def test_constraint_must_be_immutable(run, condition):
    assert expect_error(run, f"CREATE TABLE t (at TIMESTAMP PRIMARY KEY, CHECK ({condition}))").state == "42P17"
    run("CREATE TABLE t (at TIMESTAMP PRIMARY KEY, CHECK (date(at, '+1 day') > '2000-01-01'))")


@pytest.mark.parametrize(
    ("text", "low", "high"),
    [
        ("SELECT count(DISTINCT random()) FROM t", 60, 60),
        ("SELECT count(*) FROM t WHERE random() < 0.5", 15, 45),
        ("SELECT count(DISTINCT a.k) FROM t a, t b WHERE random() + a.k * 0 < 0.5", 60, 60),
        ("SELECT count(*) FROM t WHERE k = k + floor(random() * 2)", 15, 45),
        ("SELECT count(*) FROM t a, t b WHERE b.k < 30 AND a.k = floor(random() * 2) + 59", 5, 28),
        ("SELECT count(*) FROM (SELECT random() AS r FROM t) AS u WHERE r = r", 60, 60),
        ("SELECT count(CASE floor(random() * 2) WHEN 0 THEN 1 WHEN 1 THEN 2 END) FROM t", 60, 60),
        ("SELECT count(*) FROM t WHERE floor(random() * 2) BETWEEN 1 AND 0", 0, 0),
        ("SELECT count(*) FROM t WHERE floor(random() * 2) IN (k * 0, k * 0 + 1)", 60, 60),
        ("SELECT count(*) FROM t WHERE nullif(floor(random() * 2), 0) = 0", 0, 0),
        ("SELECT max(k) FROM (SELECT k FROM t ORDER BY random() LIMIT 10) AS u", 11, 59),
    ],
)
def test_volatile_call_is_evaluated_once_for_each_row(run, clock, text, low, high):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    run.execute_many("INSERT INTO t VALUES (?)", [(each,) for each in range(60)])
    assert low <= run(text)[0][0] <= high
