"""The command line: loads both servers, and compares each query's answer and the rows that it reads."""

import json
import re
import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import click
import psycopg

from tests.live.postgres.server import running_server
from tests.postgres_differential.__main__ import start_postgres

HERE = Path(__file__).parent
FACTOR, ALLOWANCE = 10, 500  # A good plan reads at most FACTOR times PostgreSQL's rows, plus ALLOWANCE.
GOOD_SHARE_MIN = 0.9


def answer(connection, text):
    with connection.transaction(force_rollback=True):
        cursor = connection.execute(text)
        return cursor.fetchall() if cursor.description else cursor.rowcount


def rows_read(node) -> float:
    """Return the rows that the scans of a PostgreSQL plan have read. An index entry and its row count as one."""
    counts = ("Actual Rows", "Rows Removed by Filter", "Rows Removed by Index Recheck")
    is_scan = "Relation Name" in node and node["Node Type"].endswith("Scan")
    own = sum(node.get(each, 0) for each in counts) * node["Actual Loops"] if is_scan else 0
    return own + sum(map(rows_read, node.get("Plans", ())))


def judge(ours, theirs, name: str, text: str) -> dict:
    """Print the figures of one query, with its plan unless that is good, and return them with the verdict."""
    plan = [line for (line,) in answer(ours, f"EXPLAIN ANALYZE {text}")]
    keys = int(re.search(r"([\d,]+) keys? read", plan[-1])[1].replace(",", ""))
    rows = rows_read(answer(theirs, f"EXPLAIN (ANALYZE, FORMAT JSON) {text}")[0][0][0]["Plan"])
    is_right = answer(ours, text) == answer(theirs, text)
    verdict = "WRONG" if not is_right else "good" if keys <= FACTOR * rows + ALLOWANCE else "POOR"
    click.echo(f"{verdict:5} {keys:9,} {rows:10,.0f}  {name}")
    if verdict != "good":
        click.echo("\n".join(f"        {line}" for line in plan))
    return {"query": name, "verdict": verdict, "keys": keys, "postgresql_rows": round(rows)}


def load(connection) -> None:
    with click.progressbar((HERE / "schema.sql").read_text().split(";\n")[:-1], label="Loading") as statements:
        for each in statements:
            connection.execute(each)


def compare(ours, theirs, results, analyzed: bool) -> bool:
    """Judge all queries, and return whether all answers are right and enough plans are good."""
    queries = re.findall(r"^-- (.*?)\n(.*?);$", (HERE / "queries.sql").read_text(), re.DOTALL | re.MULTILINE)
    click.echo(f"{'Argosy':>15} PostgreSQL")
    rows = [judge(ours, theirs, *each) | {"analyzed": analyzed} for each in queries]
    if results is not None:
        results.writelines(json.dumps(row) + "\n" for row in rows)
    verdicts = [row["verdict"] for row in rows]
    click.echo(f"{verdicts.count('good')} of {len(verdicts)} queries have a good plan.")
    return "WRONG" not in verdicts and verdicts.count("good") >= GOOD_SHARE_MIN * len(verdicts)


@click.command()
@click.option("--results", type=click.File("w"), help="Write the figures to this file, as JSON lines.")
def main(results):
    """Compare the keys that Argosy reads with the rows that PostgreSQL reads, before and after ANALYZE."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with ExitStack() as cleanup:
        server = start_postgres(cleanup, {"fsync": "off", "jit": "off", "max_parallel_workers_per_gather": "0"})
        with psycopg.connect(server.url, autocommit=True) as connection:
            connection.execute("CREATE DATABASE compared TEMPLATE template0 LC_COLLATE 'C'")
        theirs = cleanup.enter_context(psycopg.connect(server.url, dbname="compared", autocommit=True))
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="argosy-plans-")))
        ours = cleanup.enter_context(cleanup.enter_context(running_server(folder)).connect())
        load(theirs)
        theirs.execute("VACUUM ANALYZE")
        load(ours)
        passed = compare(ours, theirs, results, analyzed=False)
        click.echo("After ANALYZE:")
        ours.execute("ANALYZE")
        passed &= compare(ours, theirs, results, analyzed=True)
    sys.exit(not passed)


if __name__ == "__main__":
    main()
