"""Scans over cached columns, and those that drop rows for a sort or a join, give the results of plain scans."""

from random import Random

import msgspec
import pytest

from argosy.sql.executor import builder
from argosy.sql.postgres.engine import PostgresEngine
from argosy.txn.client.reads.compute import SpanComputation
from tests.shortcuts.entries import SHORTCUTS
from tests.shortcuts.hooks import Findings, Hook
from tests.shortcuts.patching import set_global
from tests.sql.support.postgres_client import PostgresClient

ROWS = 200
TOP = "SELECT * FROM t WHERE n > 0 ORDER BY p DESC NULLS LAST LIMIT 3"
BY_DAY = "SELECT date_trunc('day', z), count(*) FROM t GROUP BY 1 ORDER BY 1"
JOIN = "SELECT * FROM t JOIN few ON t.n = few.n"
QUERIES = (
    TOP,
    BY_DAY,
    JOIN,
    "SELECT k FROM t WHERE r >= 0 AND EXISTS (SELECT FROM few WHERE few.s = t.s AND few.n = t.n)",
    "SELECT k, few.n FROM t LEFT JOIN few ON t.n = few.n",
    "SELECT count(*) FROM t",
    "SELECT * FROM t WHERE s LIKE '%1%' AND k > 33",
    "SELECT n, s, sum(p), avg(r), count(p), max(z), count(*) FROM t GROUP BY 1, 2 ORDER BY 1, 2",
    "SELECT date_trunc('month', z), min(date_trunc('hour', at)) FROM t GROUP BY 1 ORDER BY 1",
    *(
        f"SELECT k, p FROM t ORDER BY {key} {direction} NULLS {nulls}, s DESC LIMIT 2"
        for key in ("n", "at", "r")
        for direction, nulls in (("ASC", "FIRST"), ("ASC", "LAST"), ("DESC", "FIRST"), ("DESC", "LAST"))
    ),
)


@pytest.fixture
def pg(run, monkeypatch):
    """Yield a connection to a node with blocks of 40 rows."""
    set_global(monkeypatch, "txn.evaluation.blocks:BLOCK_KEYS_MIN", 8)
    monkeypatch.setattr("argosy.txn.evaluation.read.UNCHANGED_KEYS_MIN", 8)
    monkeypatch.setattr("argosy.sql.executor.pushed.operators.UNFILTERED_ROWS_MIN", 8)
    set_global(monkeypatch, "ranges.base.config:SCAN_ROWS_MAX", 40)
    client = PostgresClient(PostgresEngine(run.engine.database.router), run.wait)
    client(
        f"""CREATE TABLE t (k int PRIMARY KEY, n int, p numeric, r float8, s text, at timestamp, z timestamptz);
        INSERT INTO t SELECT g, nullif(g % 20, 3), round(nullif(g % 7, 2), g % 3), g * 37 % 101, 's' || g % 4, at, at
            FROM generate_series(1, {ROWS}) g, LATERAL (SELECT timestamp '2024-03-20' + g * interval '2 h' AS at) x;
        CREATE TABLE few AS SELECT n, s FROM t WHERE k < 5; ANALYZE t; ANALYZE few"""
    )
    yield client
    client.wait(client.session.close())


@pytest.fixture
def replies(monkeypatch):
    """Return a list that records the program and the number of rows of each result from a range."""
    recorded, next_part = [], SpanComputation.next

    def recording(computation, limit, few):
        part = yield from next_part(computation, limit, few)
        if not isinstance(part, list):
            recorded.append((computation.program, len(msgspec.msgpack.decode(part.result))))
        return part

    monkeypatch.setattr(SpanComputation, "next", recording)
    return recorded


def plain(pg, text):
    with pytest.MonkeyPatch.context() as patch:
        for name in ("push_scan", "push_aggregation", "push_top", "push_join"):
            patch.setattr(builder, name, lambda node: None)
        other = PostgresClient(PostgresEngine(pg.engine.database.router), pg.wait)  # It has its own plans.
        other(f"SET TIME ZONE '{pg.value('SHOW TimeZone')}'")
        return other.text(text)


@pytest.mark.long
@pytest.mark.parametrize("is_local", [True, False])
def test_repeated_scans_follow_writes_and_schema_changes(pg, monkeypatch, is_local):
    monkeypatch.setattr(SpanComputation, "_is_local", lambda *_: is_local)
    findings = Findings()
    SHORTCUTS["blocks"].audit(Hook("blocks", monkeypatch, findings))
    for change in (
        "UPDATE t SET p = 6.000, at = 'infinity', z = '-infinity', r = '-0' WHERE k = 2",
        "DELETE FROM t WHERE k % 19 = 0; INSERT INTO t (k) VALUES (0), (38), (999)",
        "ALTER TABLE t DROP s, ADD s text DEFAULT 's1'; UPDATE t SET s = 's2', r = 'NaN' WHERE k % 50 = 2",
        "ALTER INDEX t_pkey SET (bucket_count = 2)",
    ):
        pg(change)
        for text in QUERIES:
            assert pg.text(text) == pg.text(text) == plain(pg, text), text
    assert findings.audited["blocks"] > 500 and not findings.failures


@pytest.mark.parametrize("text", [TOP, BY_DAY, JOIN])
def test_ranges_return_few_rows(pg, replies, text):
    pg(text)
    assert len(replies) > 2 and sum(rows for _, rows in replies) < ROWS / 4


def test_truncation_follows_the_zone_and_stays_in_the_client_unless_that_is_fixed(pg, replies):
    for zone, is_pushed in (("UTC", True), ("UTC+5", True), ("Europe/Berlin", False)):
        pg(f"SET TIME ZONE '{zone}'")
        replies.clear()
        assert pg.text(BY_DAY) == pg.text(BY_DAY) == plain(pg, BY_DAY)
        assert bool(replies) is is_pushed


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("outputs", ["k", "k, r"])
def test_index_is_filtered_at_the_ranges_and_long_entries_keep_their_order(pg, replies, outputs):
    pg("CREATE INDEX ON t (s, n)")
    text = f"SELECT {outputs} FROM t WHERE s > 's0' AND n % 2 = 1 ORDER BY s, n LIMIT 80"
    assert "pushed down: filter, projection" in str(pg(f"EXPLAIN {text}"))
    assert pg.text(text) == plain(pg, text) and replies
    pg("BEGIN")
    for key in Random(1).sample(range(1, ROWS), 30):
        pg(f"UPDATE t SET s = 's2' || repeat('x', 2000) || {key} WHERE k = {key}")
    before_commit = pg.text(text)
    pg("COMMIT")
    assert before_commit == pg.text(text) == plain(pg, text)
