"""The results of loops over SKIP LOCKED, which run their query once for each portion of rows."""

import pytest

from argosy.sql.executor import lock_portions

QUEUE = "SELECT id FROM jobs WHERE state = 'new' ORDER BY id FOR UPDATE SKIP LOCKED"
ALL = list(range(1, 76))


@pytest.fixture
def visit(either):
    either("CREATE TABLE jobs (id int PRIMARY KEY, state text); CREATE SEQUENCE s")
    either("INSERT INTO jobs SELECT n, 'new' FROM generate_series(1, 75) n")

    def visit(query, body="NULL"):
        """Return the ids that a loop sees."""
        either(f"""
            CREATE FUNCTION visit(wanted text) RETURNS SETOF int LANGUAGE plpgsql AS $f$
            DECLARE job record;
            BEGIN FOR job IN {query} LOOP RETURN NEXT job.id; {body}; END LOOP; END $f$
        """)
        return [each for (each,) in either("SELECT * FROM visit('new')")]

    return visit


@pytest.mark.sampled(every=7)
@pytest.mark.parametrize(
    "body",
    [
        "NULL",
        "UPDATE jobs SET state = 'done' WHERE id = job.id",
        "UPDATE jobs SET id = id + 1000 WHERE id = job.id",
        "INSERT INTO jobs VALUES (job.id + 1000, 'new'), (-job.id, 'new')",
        "wanted := 'other'",
        "TRUNCATE jobs",
        "DROP TABLE IF EXISTS jobs",
        "CREATE INDEX IF NOT EXISTS by_state ON jobs (state)",
        "CREATE TEMP TABLE IF NOT EXISTS jobs (id int, state text)",
        "SET LOCAL search_path = pg_catalog",
        "BEGIN DELETE FROM jobs; RAISE 'undone'; EXCEPTION WHEN others THEN NULL; END",
    ],
)
def test_loop_sees_each_row_once_whatever_its_body_does(visit, body):
    assert visit(QUEUE.replace("'new'", "wanted"), body) == ALL


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize(
    ("query", "expected"),
    [
        (f"EXECUTE $q${QUEUE}$q$", ALL),
        (QUEUE.replace("BY id", "BY id DESC"), ALL[::-1]),
        (QUEUE.replace("SELECT id", "SELECT nextval('s')::int AS id").replace("BY id", "BY jobs.id"), ALL),
        (QUEUE.replace("state = 'new'", "nextval('s') = id"), ALL),
        (QUEUE.replace("FOR", "LIMIT 25 OFFSET 5 FOR"), ALL[5:30]),
        (QUEUE.replace("FOR", "OFFSET 5 FOR"), ALL[5:]),
        (QUEUE.replace("state = 'new'", "id <= 30"), ALL[:30]),
        ("SELECT id FROM jobs, generate_series(1, 2) n ORDER BY n, id FOR UPDATE OF jobs SKIP LOCKED", ALL * 2),
        (
            "SELECT a.id FROM jobs a JOIN jobs b USING (state) WHERE b.id < 3 "
            "ORDER BY b.id, a.id FOR UPDATE OF a SKIP LOCKED",
            ALL * 2,
        ),
    ],
)
def test_loop_sees_the_rows_of_its_query(visit, query, expected):
    assert visit(query) == expected


def test_run_after_the_largest_portion_takes_the_rest(visit, monkeypatch):
    monkeypatch.setattr(lock_portions, "PORTION_ROWS_MAX", 10)
    assert visit(QUEUE) == ALL


def test_query_keeps_its_settings_and_the_body_its_own(visit, either):
    either("SET app.state = 'new'")
    body = "PERFORM set_config('app.state', current_setting('app.state') || '.', false)"
    assert visit(QUEUE.replace("'new'", "current_setting('app.state')"), body) == ALL
    assert either("SELECT current_setting('app.state')") == [("new" + "." * len(ALL),)]


def test_query_reads_a_sequence_before_the_body_moves_it(visit, either):
    either("SELECT nextval('s')")
    assert visit(QUEUE.replace("state = 'new'", "id >= currval('s')"), "PERFORM setval('s', 1000)") == ALL


def test_random_sample_is_drawn_once(visit):
    sample = "id IN (SELECT id FROM jobs ORDER BY random() LIMIT 15)"
    assert len(visit(QUEUE.replace("state = 'new'", sample))) == 15
