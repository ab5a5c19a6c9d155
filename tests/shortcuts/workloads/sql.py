"""Workloads of SQL statements."""

import json
import sys
from io import StringIO
from itertools import cycle
from types import SimpleNamespace

import pytest

from argosy.bench.scenarios.tpch.queries import QUERIES
from argosy.node.protocol.versions import VERSION_MAX
from argosy.sql.base.memory import MemoryPool
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.shell.catalog_cache import CatalogCache
from argosy.sql.shell.console.pager import Screen
from argosy.sql.shell.console.splitter import Statement
from argosy.sql.shell.script import run_script
from argosy.sql.shell.shell import Shell
from argosy.sql.statements.schema import requirements
from argosy.sql.storage.catalog import all_tables
from tests.sql.support.postgres_client import PostgresClient

COLUMNS = "id int PRIMARY KEY, kind int, price float, name varchar(20)"


def _create(session, table: str, rows: int = 0) -> None:
    session(f"CREATE TABLE {table} ({COLUMNS})")
    if rows:
        session(f"INSERT INTO {table} SELECT n, n % 10, nullif(n % 3, 0), 'name' FROM generate_series(1, {rows}) n")
        session(f"ANALYZE {table}")


def _new_rows(lab, number: int) -> list[tuple]:
    return [(next(lab.numbers), each % 10, each / 4, f"name {each}") for each in range(number)]


def _values(lab, number: int) -> str:
    return ", ".join(map(repr, _new_rows(lab, number)))


def tpch(lab):
    lab.query_tpch("SELECT 1")
    return lambda: [len(lab.run(each)) for each in QUERIES]


def repeated_scans(lab):
    text = "SELECT l_shipmode, sum(l_quantity) FROM lineitem WHERE l_linenumber > 1 GROUP BY 1 ORDER BY 1"
    return lambda: (lab.tpch(text), lab.tpch(text), lab.db.count(lab.stored[0], lab.stored[8_000]))


def embedded_selects(lab):
    _create(lab.pg, "points", 50)
    return lambda: [lab.run("SELECT name FROM points WHERE id = ?", (each,)) for each in range(50)]


def pages(lab):
    _create(lab.pg, "paged", 2_000)
    return lambda: [lab.run("SELECT * FROM paged ORDER BY id LIMIT 5 OFFSET ?", (each,)) for each in (5, 900, 1_900)]


def generated_keys(lab):
    """Insert rows without a key into a large table, and count them in the same transaction."""
    lab.run("CREATE TABLE generated (id INTEGER PRIMARY KEY, kind int)")
    lab.run.execute_many("INSERT INTO generated (id) VALUES (?)", [(2 * each,) for each in range(2_000)])

    def step():
        lab.run("BEGIN")
        lab.run("DELETE FROM generated WHERE id = 2")
        for _ in range(10):
            lab.run("INSERT INTO generated (kind) VALUES (1)")
        count = lab.run("SELECT count(*) FROM generated")
        lab.run("ROLLBACK")
        return count

    return step


def pings(lab):
    return lambda: [lab.tpch("SELECT 1") for _ in range(10)]


def literal_selects(lab):
    return lambda: [lab.tpch(f"SELECT n_name FROM nation WHERE n_nationkey = -{next(lab.numbers)}") for _ in range(10)]


def new_lists(lab):
    """Run queries whose IN lists differ in length."""
    lengths = cycle(range(100, 500))

    def query():
        keys = range(1, next(lengths))
        listed = ", ".join(f"${each}" for each in keys)
        return lab.tpch(f"SELECT count(*) FROM nation WHERE n_nationkey IN ({listed})", *keys)

    return query


def new_statements(lab):
    """Run queries that each need a plan."""
    _create(lab.remote, "planned", 5)
    lab.remote("CREATE VIEW cheap AS SELECT * FROM planned WHERE price < 2")
    text = "SELECT upper(name), round(price), kind::text AS c{} FROM cheap WHERE id = 1"
    return lambda: [lab.remote(text.format(next(lab.numbers))) for _ in range(3)]


def dump_inserts(lab):
    _create(lab.run, "dumped")
    return lambda: lab.run(f"INSERT INTO dumped VALUES {_values(lab, 100)}")


def script_inserts(lab):
    _create(lab.run, "scripted")
    shell = Shell(lab.run.engine, lab.db.runner, Screen(StringIO(), StringIO(), interactive=False))

    def step():
        inserts = "".join(f"INSERT INTO scripted VALUES {each};\n" for each in _new_rows(lab, 200))
        return run_script(shell, f"BEGIN;\n{inserts}COMMIT;\n")

    return step


def executemany_updates(lab):
    _create(lab.run, "updated", 200)
    rows = [(each,) for each in range(200)]
    return lambda: lab.run.execute_many("UPDATE updated SET kind = kind + 1 WHERE id = ?", rows)


def bulk_create(lab):
    _create(lab.pg, "created")
    return lambda: lab.pg(f"INSERT INTO created VALUES {_values(lab, 200)} RETURNING kind")


def executemany(lab):
    _create(lab.run, "many")
    return lambda: lab.run.execute_many("INSERT INTO many VALUES (?, ?, ?, ?)", _new_rows(lab, 1_000))


def copy(lab):
    _create(lab.pg, "copied", 1)

    def step():
        data = "".join("{}\t{}\t{}\t{}\n".format(*row) for row in _new_rows(lab, 3_000))
        return lab.pg.answers("COPY copied FROM STDIN", [data.encode()])[0].tag

    return step


def _import(lab, name: str, lines: list[str]):
    path = lab.folder / name
    path.write_text("\n".join(lines))
    shell = Shell(lab.run.engine, lab.db.runner, Screen(StringIO(), StringIO(), interactive=False))

    def step():
        assert shell.try_execute(Statement(f".import '{path}' imported", 1)), shell.screen.err.getvalue()
        rows = lab.run("SELECT * FROM imported LIMIT 5")
        lab.run("DROP TABLE imported")
        return rows

    return step


def csv_import(lab):
    lines = ["{},{},{},{},2{}/01/2020".format(*row, row[1]) for row in _new_rows(lab, 1_000)]
    return _import(lab, "rows.csv", ["id,kind,price,name,day", *lines])


def json_import(lab):
    records = (dict(zip(("id", "kind", "price", "name"), row, strict=True)) for row in _new_rows(lab, 1_000))
    return _import(lab, "rows.jsonl", list(map(json.dumps, records)))


def triggers(lab):
    _create(lab.remote, "watched")
    lab.remote("""CREATE TABLE trail (id bigint PRIMARY KEY);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE noted bigint := NEW.id; BEGIN
            INSERT INTO trail VALUES (noted); RETURN NEW; END $$;
        CREATE TRIGGER note AFTER INSERT ON watched FOR EACH ROW WHEN (NEW.id > 0) EXECUTE FUNCTION note()""")
    return lambda: lab.remote(f"INSERT INTO watched VALUES {_values(lab, 5)}")


def loops(lab):
    return lambda: lab.pg("DO $$ DECLARE n int := 0; BEGIN WHILE n < 100 LOOP n := n + 1; END LOOP; END $$")


def cascades(lab):
    """Delete a chain of rows whose foreign key has no index."""
    lab.pg("CREATE TABLE chain (id int PRIMARY KEY, parent int REFERENCES chain ON DELETE CASCADE)")
    lab.pg("INSERT INTO chain SELECT n, CASE WHEN n BETWEEN 2 AND 20 THEN n - 1 END FROM generate_series(1, 500) n")
    return lambda: lab.pg.answers("BEGIN; DELETE FROM chain WHERE id = 1; SELECT count(*) FROM chain; ROLLBACK")


def migrations(lab):
    """Change a table among others, and read its columns back."""
    for number in range(30):
        _create(lab.pg, f"model{number}")

    def step():
        lab.pg("ALTER TABLE model0 ALTER kind SET DEFAULT 1")
        return lab.pg("SELECT attname FROM pg_attribute WHERE attrelid = 'model0'::regclass")

    return step


def upgrade_migrations(lab):
    """Create tables in one transaction, while the cluster has not reached the newest version."""
    tables = "".join(f"CREATE TABLE draft{number} ({COLUMNS});" for number in range(10))

    def step():
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(requirements, "CLUSTER_VERSIONS", SimpleNamespace(highest=VERSION_MAX))
            return lab.pg(f"BEGIN; {tables} ROLLBACK")

    return step


def catalog_loads(lab):
    """Read all descriptors, as a new connection of a tool does."""
    for number in range(20):
        _create(lab.pg, f"loaded{number}")
    return lambda: len(lab.pg.wait(all_tables(lab.pg.engine.database.begin())))


def prompts(lab):
    """Refresh the shell's completions."""
    return CatalogCache(lab.tpch.engine, lab.db.runner.run).refresh


def reflection(lab):
    return lambda: lab.tpch("SELECT column_name FROM information_schema.columns WHERE table_name = 'lineitem'")


def user_types(lab):
    lab.pg("CREATE TYPE mood AS ENUM ('low', 'calm', 'high'); CREATE TYPE diary AS (day int, mood mood)")
    return lambda: lab.pg("SELECT format('(%s,calm)', n)::diary FROM generate_series(1, 200) n ORDER BY 1")


def remote_filters(lab):
    _create(lab.remote, "filtered", 2_000)
    return lambda: lab.remote("SELECT id FROM filtered WHERE kind = 3 AND price > 1")


def short_filters(lab):
    return lambda: [lab.tpch("SELECT n_name FROM nation WHERE n_regionkey = 1") for _ in range(10)]


def null_scans(lab):
    _create(lab.pg, "sparse", 3_000)
    lab.flush()
    return lambda: len(lab.run("SELECT * FROM sparse"))


def lookup_joins(lab):
    text = "SELECT max(o_clerk) FROM lineitem JOIN orders ON o_orderkey = l_linenumber WHERE l_orderkey < 200"
    return lambda: lab.tpch(text)


def spilled_windows(lab):
    def step():
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(lab.tpch.engine.workspace, "pool", MemoryPool(sys.maxsize, spilling_limit=10_000))
            patch.setattr("argosy.sql.base.memory.RESERVATION_BYTES_MIN", 1_000)
            return lab.pg("SELECT lag(o_clerk) OVER (ORDER BY o_orderkey) FROM orders")

    return step


def long_lists(lab):
    lab.query_tpch("SELECT 1")
    text = f"SELECT o_orderkey + 1 IN ({', '.join('?' * 200)}) FROM orders"  # The ranges would evaluate a WHERE.
    return lambda: lab.run(text, tuple(range(200)))


def longest_lists(lab):
    """Test a long list in a recursive query, each of whose batches has one row."""
    step = f"SELECT n + 1 FROM steps WHERE n < 100 AND n IN ({', '.join('?' * 2_000)})"
    text = f"WITH RECURSIVE steps (n) AS (SELECT 0 UNION ALL {step}) SELECT count(*) FROM steps"
    return lambda: lab.run(text, tuple(range(2_000)))


def new_arithmetic(lab):
    """Plan a query whose operators have many overloads."""
    _create(lab.pg, "priced", 5)
    text = "SELECT price * (1 - kind / 100.0) + id AS c{} FROM priced WHERE id = 1"
    return lambda: lab.pg(text.format(next(lab.numbers)))


def new_lookups(lab):
    """Plan a lookup by key in a table with further indexes."""
    return lambda: lab.tpch(f"SELECT o_clerk AS c{next(lab.numbers)} FROM orders WHERE o_orderkey = 7")


def new_engines(lab):
    """Plan the first query of an engine, which decodes the table's statistics."""
    _create(lab.pg, "sampled", 300)
    lab.pg("CREATE INDEX ON sampled (kind); ANALYZE sampled")
    router = lab.pg.engine.database.router
    return lambda: PostgresClient(PostgresEngine(router), lab.pg.wait)("SELECT * FROM sampled WHERE kind = 3 LIMIT 1")


def integer_parameters(lab):
    """Run a prepared query with a long list of keys."""
    text = f"SELECT count(*) FROM pgbench_accounts WHERE aid IN ({', '.join(f'${each}' for each in range(1, 501))})"
    client = lab._operations._sql
    return lambda: lab.run_remotely(client.prepared(text, *range(500)))
