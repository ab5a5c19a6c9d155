"""Three patterns that applications write by hand. None of them retries a transaction."""

import psycopg
from workers import WORKERS, in_workers, url_of

JOBS, LINES_PER_WORKER = 60, 15
SCHEMA = f"""
CREATE TABLE jobs (id int PRIMARY KEY, worker int);
INSERT INTO jobs SELECT generate_series(1, {JOBS});
CREATE TABLE invoices (id int PRIMARY KEY);
INSERT INTO invoices VALUES (1);
CREATE TABLE lines (id serial PRIMARY KEY, invoice int REFERENCES invoices, position int)
"""
NEXT_JOB = "SELECT id FROM jobs WHERE worker IS NULL ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"


def take_jobs(worker):
    taken = []
    with psycopg.connect(url_of(worker)) as connection:
        while job := connection.execute(NEXT_JOB).fetchone():
            taken += job
            connection.execute("UPDATE jobs SET worker = %s WHERE id = %s", [worker, *job])
            connection.commit()
    return taken


def add_lines(worker):
    """Number lines under the lock of an invoice that nothing writes. This needs ids that rise across the nodes."""
    with psycopg.connect(url_of(worker)) as connection:
        for _ in range(LINES_PER_WORKER):
            connection.execute("SELECT FROM invoices WHERE id = 1 FOR UPDATE")
            line = connection.execute("INSERT INTO lines (invoice) VALUES (1) RETURNING id").fetchone()
            earlier = connection.execute("SELECT count(*) FROM lines WHERE id < %s", line).fetchone()
            connection.execute("UPDATE lines SET position = %s WHERE id = %s", [*earlier, *line])
            connection.commit()


with psycopg.connect(url_of(0)) as setup:
    setup.execute(SCHEMA)
jobs = sorted(job for taken in in_workers(take_jobs) for job in taken)
assert jobs == list(range(1, JOBS + 1)), jobs
in_workers(add_lines)

with psycopg.connect(url_of(0)) as reader, psycopg.connect(url_of(1), autocommit=True) as migrator:
    positions = [position for (position,) in reader.execute("SELECT position FROM lines ORDER BY id")]
    assert positions == list(range(WORKERS * LINES_PER_WORKER)), positions
    migrator.execute("CREATE TABLE added (id int); INSERT INTO added VALUES (7)")
    assert reader.execute("SELECT id FROM added").fetchall() == [(7,)]
print(f"{JOBS} jobs ran once each, {len(positions)} lines have distinct numbers, and a transaction saw a new table")
