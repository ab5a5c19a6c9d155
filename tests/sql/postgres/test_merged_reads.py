"""The reads of many keys and spans share one request, and give the same rows as separate requests."""

from argosy.txn.client.interception import intercept
from argosy.txn.client.reads import spans
from tests.sql.support.distortion import distort_plans
from tests.sql.support.postgres_client import simple_query

SETUP = """
CREATE TABLE t (id int PRIMARY KEY, a int, b int, tags int[]);
CREATE INDEX ON t (a); CREATE INDEX ON t (b); CREATE INDEX ON t USING gin (tags);
INSERT INTO t SELECT n, n / 2, n / 3, ARRAY[n] FROM generate_series(1, 300) n; ANALYZE t
"""
REQUESTS = {
    "SELECT id FROM t WHERE a IN (1, 5, 9) ORDER BY a DESC, id DESC": ["ScanSpans"],
    "SELECT * FROM t WHERE a = 1 OR b = 9": ["ScanSpans", "ReadRequest"],
    "SELECT * FROM t WHERE tags && '{1, 2, 3}'": ["ScanSpans", "ReadRequest"],
    "SELECT t.id FROM generate_series(1, 5) n LEFT JOIN t ON a = n": ["ScanSpans"],
    "SELECT (SELECT a FROM t WHERE id = n) FROM generate_series(1, 5) n": ["ReadRequest"],
    "SELECT (SELECT sum(id) FROM t WHERE a = n OR b = n) FROM generate_series(1, 5) n": ["ScanSpans", "ReadRequest"],
}


def test_reads_are_merged(pg, monkeypatch):
    def requests(text):
        sends = []
        pg.wait(intercept(simple_query(pg.session, text), lambda send: sends.append(send) or send))
        return [name for each in sends if (name := type(each.message).__name__).startswith(("Scan", "ReadRequest"))]

    distort_plans(monkeypatch, "lookup joins")
    pg(f"BEGIN; {SETUP}")
    unpublished = list(map(pg, REQUESTS))
    pg("COMMIT; ANALYZE t")
    assert list(map(pg, REQUESTS)) == unpublished
    assert {text: requests(text) for text in REQUESTS} == REQUESTS


def test_constraints_read_all_buckets_with_one_request(pg):
    pg("CREATE TABLE p (k int PRIMARY KEY); INSERT INTO p VALUES (1), (2), (3), (4)")
    pg("CREATE TABLE c (id int PRIMARY KEY, k int UNIQUE WITH (bucket_count = 32) DEFERRABLE REFERENCES p)")
    for text in ("INSERT INTO c VALUES (1, 1), (2, 2)", "DELETE FROM p WHERE k IN (3, 4)"):
        sends = []
        pg.wait(intercept(simple_query(pg.session, text), lambda send, sends=sends: sends.append(send) or send))
        assert [len(each.message.spans) for each in sends if type(each.message) is spans.ScanSpans] == [64]
