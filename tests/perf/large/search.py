"""Full-text search for a rare word, in two tables of which one has ten times as many documents."""

import time
from random import Random
from statistics import median
from typing import TYPE_CHECKING

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.postgres import USER, connect
from argosy.bench.harness.processes import free_ports
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.pgbench.cluster import is_serving
from tests.perf.large.store import LargeStore

if TYPE_CHECKING:
    from argosy.bench.harness.postgres import Connection

DOCUMENTS_MAX = 200_000
MATCHES = 5  # the documents that have each rare word, in both tables
INSERT_ROWS = 1_000
QUERIES = {"rare": "rare{}", "rare_and_common": "rare{} report"}
BODY = "format('The report on topic%s by author%s mentions rare%s', n % 97, n % 1009, n % {rare_words})"


def rare_word(store: LargeStore) -> ResultRow:
    """Compare the median times of searches through the PostgreSQL port, which alternate between the tables."""
    documents = max(10 * MATCHES, min(store.shape.rows, DOCUMENTS_MAX))
    rare_words = {"few_documents": documents // 10 // MATCHES, "many_documents": documents // MATCHES}
    endpoint = f"127.0.0.1:{free_ports(1)[0]}"
    url = f"postgresql://{USER}@{endpoint}/argosy"
    store.reopen("--pg-listen", endpoint)
    wait_for("the gateway", lambda: is_serving(url))
    row: ResultRow = {"documents": documents}
    with connect(url) as connection:
        for table, count in rare_words.items():
            _load(store, connection, table, count)
        store.wait_until_quiet()
        store.progress("searching")
        for name, query in QUERIES.items():
            few, many = _median_seconds(connection, rare_words, query, store.seconds)
            row |= {f"{name}_ms": round(many * 1000, 2), f"{name}_ratio": round(many / few, 2)}
        connection.execute(f"DROP TABLE {', '.join(rare_words)}")
    return row


def _load(store: LargeStore, connection: "Connection", table: str, rare_words: int) -> None:
    documents = rare_words * MATCHES
    words = f"to_tsvector('english', {BODY.format(rare_words=rare_words)})"
    connection.execute(f"DROP TABLE IF EXISTS {table}")
    connection.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, words tsvector)")
    connection.execute(f"CREATE INDEX ON {table} USING gin (words)")
    for first in range(0, documents, INSERT_ROWS):
        store.progress(f"loaded {first:,} of {documents:,} documents")
        last = min(first + INSERT_ROWS, documents) - 1
        connection.execute(f"INSERT INTO {table} SELECT n, {words} FROM generate_series({first}, {last}) n")
    connection.execute(f"ANALYZE {table}")


def _median_seconds(connection: "Connection", rare_words: dict[str, int], query: str, seconds: float) -> list[float]:
    rng = Random(1)
    samples: dict[str, list[float]] = {table: [] for table in rare_words}
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        for table, count in rare_words.items():
            text = f"SELECT id FROM {table} WHERE words @@ websearch_to_tsquery('english', %s)"
            started = time.perf_counter()
            found = connection.execute(text, [query.format(rng.randrange(count))]).fetchall()
            samples[table].append(time.perf_counter() - started)
            if len(found) != MATCHES:
                raise BenchFailed(f"a search of {table} found {len(found)} documents, not {MATCHES}")
    return [median(each) for each in samples.values()]
