"""Tests that judge plans by the keys that they read and by their round trips."""

import re

import pytest

from argosy.sql.executor.scan import ScanDecoder
from argosy.sql.optimizer.search import paths
from argosy.sql.optimizer.search.join_methods import JoinStep
from argosy.sql.session import planning

ROWS = 4_000
SCHEMA = (
    "CREATE TABLE post (id INTEGER PRIMARY KEY, state TEXT, author INTEGER, day INTEGER, title TEXT)",
    "CREATE TABLE reply (id INTEGER PRIMARY KEY, post INTEGER NOT NULL, author INTEGER, body TEXT)",
    f"""INSERT INTO post SELECT n, CASE WHEN n % 500 = 0 THEN 'open' ELSE 'done' END,
        CASE WHEN n % 2 = 0 THEN 0 ELSE n % 499 + 1 END, nullif(n / 3, 5), 'T' || n
        FROM generate_series(1, {ROWS}) n""",
    f"INSERT INTO reply SELECT n, n / 2, n % 997, 't' || n FROM generate_series(1, {ROWS}) n",
    "CREATE INDEX by_state ON post (state)",
    "CREATE INDEX by_author ON post (author)",
    "CREATE INDEX by_day ON post (day)",
    "CREATE INDEX by_title ON post (lower(title))",
    "CREATE INDEX by_post ON reply (post)",
    "CREATE INDEX by_replier ON reply (author)",
)
JOIN = "post p LEFT JOIN reply r ON r.post = p.id"
RANKED = "SELECT *, rank() OVER (PARTITION BY post ORDER BY body) AS n FROM reply"
STATEMENTS = {
    "rare author": "SELECT * FROM post WHERE state = 'done' AND author = 7",
    "rare state": "SELECT * FROM post WHERE state = 'open' AND author = 0",
    "narrow range": "SELECT * FROM post WHERE state = 'done' AND day BETWEEN 50 AND 52",
    "page of a common value": "SELECT * FROM post WHERE author = 0 ORDER BY day DESC LIMIT 5",
    "page of a rare value": "SELECT * FROM post WHERE author = 7 ORDER BY day DESC LIMIT 5",
    "NULL last": "SELECT * FROM post ORDER BY day NULLS LAST LIMIT 5",
    "incremental sort": "SELECT * FROM post ORDER BY day, title DESC LIMIT 5",
    "page of a join": f"SELECT * FROM {JOIN} ORDER BY p.day LIMIT 5",
    "page of groups": f"SELECT p.id, count(r.id) FROM {JOIN} GROUP BY p.id ORDER BY p.id LIMIT 5",
    "page of DISTINCT": "SELECT DISTINCT post, author FROM reply ORDER BY post DESC LIMIT 5",
    "page of partitions": f"{RANKED} ORDER BY post DESC LIMIT 5",
    "page of row numbers": "SELECT row_number() OVER (ORDER BY id) FROM post ORDER BY id LIMIT 5",
    "page of a union": "SELECT id FROM post UNION ALL SELECT post FROM reply ORDER BY 1 DESC LIMIT 5",
    "EXISTS": "SELECT * FROM post p WHERE EXISTS (SELECT 1 FROM reply WHERE post = p.id AND author = 7)",
    "IN": "SELECT * FROM post WHERE author = 7 AND id IN (SELECT post FROM reply)",
    "NOT IN": "SELECT * FROM post WHERE author = 7 AND id NOT IN (SELECT post FROM reply)",
    "scalar subquery": "SELECT (SELECT max(body) FROM reply WHERE post = p.id) FROM post p WHERE id < 30",
    "list of spans": f"SELECT * FROM reply WHERE post IN {tuple(range(30))}",
    "NULL rejected": f"SELECT * FROM {JOIN} WHERE r.author = 7",
    "left join moved": f"SELECT * FROM {JOIN} JOIN reply s ON s.post = p.id WHERE s.author = 7",
    "left join unused": "SELECT p.id FROM post p LEFT JOIN (SELECT DISTINCT body FROM reply) r ON body = title LIMIT 5",
    "one partition": f"SELECT * FROM ({RANKED}) r WHERE post = 7 AND n = 1",
    "grouped input": """SELECT * FROM post p LEFT JOIN (SELECT post, count(*) FROM reply GROUP BY post) r
        ON r.post = p.id WHERE p.id < 20""",
    "indexed expression": "SELECT * FROM reply r JOIN post p ON lower(p.title) = r.body WHERE r.author = 7",
    "OR": "SELECT * FROM post WHERE author = 7 OR day = 70",
    "OR with a constant": "SELECT * FROM post WHERE author = 7 OR 1 = 0",
    "column of a view": "SELECT * FROM (SELECT id, lower(title) AS t FROM (SELECT * FROM post) a) b WHERE t = 't7'",
    "prefix with an escape": "SELECT * FROM post WHERE lower(title) LIKE 't!123%' ESCAPE '!'",
    "constant through EXISTS": """SELECT * FROM post p WHERE EXISTS (SELECT 1 FROM reply r WHERE r.id = p.author
        AND r.id = 900) ORDER BY day DESC LIMIT 1""",
    "constant in IN": "SELECT * FROM post WHERE author IN (SELECT id FROM reply WHERE id = 900) ORDER BY day LIMIT 1",
    "EXISTS of one row": "SELECT * FROM post WHERE EXISTS (SELECT 1 FROM reply r WHERE r.id = 9 AND day < r.author)",
    "UPDATE": "UPDATE reply SET body = '' WHERE post IN (SELECT id FROM post WHERE state = 'done' AND author = 7)",
    "DELETE": "DELETE FROM reply WHERE author = 7 OR post = 70",
}


@pytest.fixture(scope="module")
def tables(module_session):
    for each in SCHEMA:
        module_session(each)
    return module_session


@pytest.mark.parametrize("name", STATEMENTS)
def test_small_result_takes_few_keys_and_round_trips(tables, name):
    tables("BEGIN")
    lines = [line for (line,) in tables(f"EXPLAIN ANALYZE {STATEMENTS[name]}")]
    tables("ROLLBACK")
    keys, trips = (int(re.search(rf"(\d+) {unit}", lines[-1].replace(",", ""))[1]) for unit in ("keys? read", "round"))
    assert 0 < keys <= ROWS / 20 and trips <= 8, "\n".join(lines)


def test_cached_plans_follow_the_values_of_parameters(tables, monkeypatch):
    indexes = []
    create = ScanDecoder.__init__
    monkeypatch.setattr(
        ScanDecoder, "__init__", lambda self, scan: indexes.append(scan.index.name) or create(self, scan)
    )
    text = "SELECT count(title) FROM post WHERE state = ? AND author = ?"
    for _ in range(2):
        assert [tables(text, each)[0][0] for each in (("done", 8), ("open", 0), ("done", 10))] == [5, 8, 4]
        assert indexes == ["by_author", "by_state"], "each class of values must be planned once"


def test_plans_of_one_statement_are_limited(tables, monkeypatch):
    monkeypatch.setattr(planning, "VARIANTS_MAX", 2)
    text = "SELECT count(title) FROM post WHERE day < ?"
    assert [tables(text, (each,)) for each in (2, 30, 300, 3_000)] == [[(5,)], [(86,)], [(896,)], [(ROWS - 3,)]]
    (cached,) = [each for (key, _), each in tables.engine.schemas.latest.plans.items() if key == text]
    assert len(cached.variants) == 2


def test_search_is_bounded_in_nested_joins(tables, monkeypatch):
    steps = []
    methods = JoinStep.methods
    monkeypatch.setattr(JoinStep, "methods", lambda *args: steps.append(1) or methods(*args))
    monkeypatch.setattr(paths, "EFFORT_MAX", 200)
    text = "SELECT id FROM post"
    for _ in range(8):
        text = f"SELECT DISTINCT q.id FROM post a JOIN ({text}) q ON q.id = a.day JOIN post b ON b.author = q.id"
    assert tables.plan(f"{text} ORDER BY 1 LIMIT 1")
    assert len(steps) < 400


def test_explain_shows_estimated_rows(tables):
    (scan,) = [line for (line,) in tables("EXPLAIN SELECT * FROM post WHERE author = ?", (0,)) if "scan" in line]
    assert 0.4 < int(re.search(r"about ([\d,]+) rows", scan)[1].replace(",", "")) / ROWS < 0.6


def test_limit_does_not_count_on_the_share_that_passes_having(tables):
    busy = "SELECT post FROM reply GROUP BY post HAVING count(*) > 2"
    lines = tables.plan(f"SELECT * FROM post WHERE id IN ({busy}) ORDER BY id LIMIT 1")
    assert not any("for each" in each for each in lines), lines


def test_large_groups_are_not_aggregated_for_each_row_of_a_guess(tables):
    tables("CREATE TABLE vote (kind INTEGER, id INTEGER, PRIMARY KEY (kind, id))")
    tables(f"INSERT INTO vote SELECT n % 5, n FROM generate_series(1, {ROWS}) n")
    join = "post p LEFT JOIN (SELECT kind, count(*) FROM vote GROUP BY kind) v ON kind = day"
    lines = tables.plan(f"SELECT * FROM {join} WHERE id * 0 = 0 AND day * 0 = 0")
    assert any("hash left join" in each for each in lines), lines
