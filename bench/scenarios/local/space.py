"""`argosy bench space`: the files of a closed embedded database, beside those of SQLite and LMDB.

`bytes_per_byte` and `bytes_per_row` leave out Argosy's logs and ballast. `total_bytes_per_byte` counts all files.
"""

import json
import os
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from random import Random
from uuid import UUID

import lmdb

import argosy
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.local.sql import CONNECTORS, connect_sqlite
from argosy.bench.scenarios.local.sql_size import CREATE_INDEX, TABLE, load
from argosy.node.storage.disk.lmdb_environment import MAP_BYTES, measure_usage
from argosy.node.storage.state.format import CHECKSUM_BYTES, StateTrees, plain_row
from argosy.ranges.state.version_rows import VERSION_VALUE

BATCH_ROWS = 1000
RETENTION_SECONDS = 1.0
ROWS_PER_SHORT_RUN = 10_000
WORDS = ("blue", "cable", "cotton", "desk", "garden", "kettle", "lamp", "large", "oak", "shirt", "steel", "wireless")
Pairs = Sequence[tuple[bytes, bytes]]


def document(rng: Random, size: int) -> bytes:
    """Return an order as JSON of about `size` bytes, with random ids, numbers and words."""
    items = [
        {"sku": rng.randbytes(4).hex(), "name": " ".join(rng.sample(WORDS, 3)), "price": rng.randrange(99_999) / 100}
        for _ in range((size - 100) // 64)
    ]
    order = {"customer": rng.randbytes(12).hex(), "created": 1_700_000_000 + rng.randrange(10**8), "items": items}
    return json.dumps(order | {"status": rng.choice(("ordered", "shipped", "delivered"))}).encode()


def run(rows: int, seed: int, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield a row for each kind of data and each store."""
    rng = Random(seed)
    with tempfile.TemporaryDirectory(prefix="argosy-", dir=os.environ.get("ARGOSY_BENCH_DIR")) as base:
        for size in 1000, 100:
            pairs = [(str(UUID(bytes=rng.randbytes(16))).encode(), document(rng, size)) for _ in range(rows)]
            user_bytes = sum([len(key) + len(value) for key, value in pairs])
            for peer, write in ("argosy", _write_argosy), ("sqlite3", _write_sqlite), ("lmdb", _write_lmdb):
                progress(f"space: values of {size} bytes in {peer}")
                directory = Path(tempfile.mkdtemp(dir=base))
                write(directory, [pairs[first : first + BATCH_ROWS] for first in range(0, rows, BATCH_ROWS)])
                yield _result(peer, f"json-{size}", rows, _measure(directory), user_bytes)
                if size == 100:
                    write(directory, [])
                    yield _result(peer, "deleted", rows, _measure(directory))
        for peer in CONNECTORS:
            progress(f"space: a table in {peer}")
            yield from _run_sql(peer, Path(tempfile.mkdtemp(dir=base)), rows)


def _write_argosy(directory: Path, batches: list[Pairs]) -> None:
    """Commit each batch. Without any, delete all keys. The other two writers do the same."""
    with argosy.open(directory / "argosy", timeout=600) as db:
        for batch in batches:
            db.batch(batch)
        deleted = 0 if batches else db.delete_range(b"\0")
    if deleted:
        time.sleep(RETENTION_SECONDS)
        for _ in range(0, deleted, ROWS_PER_SHORT_RUN):
            with argosy.open(directory / "argosy", retention_seconds=RETENTION_SECONDS) as db:
                db.get("key")


def _write_sqlite(directory: Path, batches: list[Pairs]) -> None:
    with closing(connect_sqlite(directory)) as connection:
        connection.execute("CREATE TABLE kv (key BLOB PRIMARY KEY, value BLOB)" if batches else "DELETE FROM kv")
        for batch in batches:
            connection.execute("BEGIN")
            connection.executemany("INSERT INTO kv VALUES (?, ?)", batch)
            connection.execute("COMMIT")


def _write_lmdb(directory: Path, batches: list[Pairs]) -> None:
    with lmdb.open(str(directory), map_size=MAP_BYTES) as environment:
        tree = environment.open_db()
        for batch in batches:
            with environment.begin(write=True) as transaction:
                transaction.cursor().putmulti(batch)
        if not batches:
            with environment.begin(write=True) as transaction:
                transaction.drop(tree, delete=False)


def _run_sql(peer: str, directory: Path, rows: int) -> Iterator[ResultRow]:
    with closing(CONNECTORS[peer](directory)) as connection:
        connection.execute(TABLE)
        connection.execute("CREATE TABLE later (id INTEGER PRIMARY KEY)")  # Few tables have the highest keys.
        connection.execute("INSERT INTO later VALUES (1)")
        load(connection, 0, rows, lambda _: None)
    table = _measure(directory)
    yield _result(peer, "sql-row", rows, table)
    with closing(CONNECTORS[peer](directory)) as connection:
        connection.execute(CREATE_INDEX)
    index = _measure(directory)
    index.subtract(table)
    yield _result(peer, "sql-index", rows, index)


def _measure(directory: Path) -> Counter[str]:
    """Return the total bytes of a store, and for Argosy their parts. `unused` includes LMDB's headers and branches."""
    parts = Counter(total=sum([each.stat().st_size for each in directory.rglob("*") if each.is_file()]))
    state = directory / "argosy" / "state"
    if not state.exists():
        return parts
    trees = StateTrees(state, readonly=True)
    with trees.environment as environment:
        free = measure_usage(environment, (trees.rows, trees.metadata, trees.digests)).reusable
        with environment.begin() as transaction:
            previous = b""
            for key, stored in transaction.cursor(db=trees.rows):
                prefix = key[: len(key) - plain_row(key, stored, state)[0]]
                size = len(key) + len(stored) - CHECKSUM_BYTES
                header = len(key) - len(prefix) + 1 + VERSION_VALUE.start
                versions = size if prefix == previous else min(size, header)
                parts.update(user_data=size - versions, versions=versions, checksums=CHECKSUM_BYTES)
                previous = prefix
            parts["checksums"] += sum([len(key) + len(value) for key, value in transaction.cursor(db=trees.digests)])
    file_bytes = (state / "data.mdb").stat().st_size
    unused = file_bytes - free - parts["user_data"] - parts["versions"] - parts["checksums"]
    parts.update(unused=unused, free_pages=free, logs=parts["total"] - file_bytes)
    return parts


def _result(peer: str, name: str, rows: int, parts: Counter[str], user_bytes: int = 0) -> ResultRow:
    row: ResultRow = {"peer": peer, "operation": f"space-{name}", "shape": {"rows": rows}}
    stored = parts["total"] - parts["logs"]
    row["bytes_per_row"] = round(stored / rows)
    if user_bytes:
        row["bytes_per_byte"] = round(stored / user_bytes, 2)
        row["total_bytes_per_byte"] = round(parts["total"] / user_bytes, 2)
    return row | {f"{part}_mib": round(size / (1 << 20), 2) for part, size in parts.items()}
