"""Lookups in the catalog: they give the rows of a full scan, and their work does not grow with the catalog."""

from collections import Counter
from pathlib import Path

import pytest

from argosy.sql.base.system.keys import TABLE_KEYS
from argosy.sql.base.system.relations import system_relations
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.storage import catalog_dependency
from argosy.sql.storage.mirror import change_log, refresh, sections
from argosy.sql.system import terms
from argosy.sql.system.groups import ObjectGroup
from argosy.sql.system.rows.registry import KeyedSource
from argosy.sql.system.rows.tables import ROW_SOURCES
from argosy.txn.client.transaction import KvTransaction
from tests.sql.support.postgres_client import PostgresClient

TENANT = """
CREATE SCHEMA {0}; SET search_path = {0};
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE DOMAIN amount AS int CHECK (VALUE > 0);
CREATE TYPE pair AS (m mood, a amount);
CREATE TABLE shelf (id serial PRIMARY KEY, label text UNIQUE, moods mood[]);
CREATE TABLE book (
    id int DEFAULT nextval('shelf_id_seq') PRIMARY KEY, shelf_id int REFERENCES shelf, a amount CHECK (a < 9), s shelf
);
CREATE INDEX book_a ON book (a);
CREATE VIEW labels AS SELECT id, label FROM shelf GROUP BY id;
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE FUNCTION one(m mood) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE TRIGGER kept BEFORE INSERT OR UPDATE OF id ON book FOR EACH ROW EXECUTE FUNCTION keep();
COMMENT ON COLUMN book.a IS 'copies'; COMMENT ON SCHEMA {0} IS 'a tenant';
SET search_path = first
"""
REFLECTION = Path(__file__).with_name("reflection.sql").read_text().split(";\n")[:-1]
CHANGES = (
    "CREATE TABLE x (id serial PRIMARY KEY, m mood, shelf_id int REFERENCES shelf)",
    "CREATE INDEX x_m ON x (m)",
    "ALTER TABLE x RENAME TO y",
    "ALTER INDEX x_pkey RENAME TO y_pkey",
    "ALTER TABLE y DROP COLUMN m",
    "REINDEX TABLE y",
    "DROP TABLE y",
    "CREATE TYPE z AS ENUM ('a'); DROP TYPE z",
    "CREATE FUNCTION two() RETURNS int LANGUAGE sql AS 'SELECT 2'; DROP FUNCTION two",
)
TABLES = "SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_tables WHERE schemaname = 'public'"


@pytest.fixture
def add_tenant(pg):
    """Create the schema `first`, and yield the function that creates more like it."""
    names = []

    def add(name):
        pg(TENANT.format(name))
        names.append(name)

    add("first")
    yield add
    pg(f"DROP SCHEMA {', '.join(names)} CASCADE")


@pytest.fixture
def other(pg):
    """Yield a connection to another gateway."""
    client = PostgresClient(PostgresEngine(pg.engine.database.router), pg.wait)
    yield client
    client.wait(client.session.close())


@pytest.fixture
def work(monkeypatch):
    """Return the counts of loaded descriptors, built groups, scanned sections and scanned keys."""
    counts = Counter()

    def count(owner, name, label, amount=lambda *_: 1):
        original = getattr(owner, name)

        def counting(*arguments):
            counts[label] += amount(*arguments)
            return original(*arguments)

        monkeypatch.setattr(owner, name, counting)

    count(sections.Entry, "__init__", "descriptors")
    count(ObjectGroup, "__init__", "groups")
    count(refresh, "_scanned_again", "sections")
    count(KvTransaction, "_visible_rows", "keys", lambda _, rows, *__: len(rows))
    return counts


@pytest.mark.long
def test_every_key_finds_the_rows_of_a_full_scan(pg, add_tenant):
    add_tenant("second")
    pg("CREATE TABLE public._shelf (id int REFERENCES second.shelf)")
    pg("INSERT INTO public._shelf VALUES (NULL)")
    pg("ANALYZE public._shelf")
    assert set(TABLE_KEYS) == {name for name, each in ROW_SOURCES.items() if isinstance(each, KeyedSource)}
    for relation in system_relations().values():
        for key in TABLE_KEYS.get(relation.name, ()):
            scanned = f"SELECT {key} AS k, count(*) AS n FROM {relation} WHERE {key} IS NOT NULL GROUP BY 1"
            counts = pg(f"SELECT k, n, (SELECT count(*) FROM {relation} WHERE {key} = k) FROM ({scanned}) s")
            assert counts, relation.name
            assert [each for each in counts if each[1] != each[2]] == [], (relation.name, key)


def test_key_sources_change_no_result(pg, other, add_tenant, monkeypatch):
    add_tenant("second")
    other("SET search_path = first")
    book = "(SELECT * FROM pg_class WHERE relname = 'book') c"
    queries = [
        *REFLECTION,
        *(
            f"SELECT c.oid, indexrelid FROM pg_index {kind} JOIN {book} ON indrelid = c.oid"
            for kind in ("LEFT", "RIGHT", "FULL")
        ),
        f"SELECT indexrelid FROM pg_index WHERE NOT EXISTS (SELECT FROM {book} WHERE indrelid = c.oid)",
        f"SELECT indexrelid FROM pg_index WHERE indrelid NOT IN (SELECT oid FROM {book})",
        f"SELECT indexrelid FROM (TABLE pg_index ORDER BY indrelid, 1 LIMIT 3) i JOIN {book} ON indrelid = c.oid",
        "SELECT oid FROM pg_class WHERE relname = 'book' OR oid = 'shelf'::regclass",
        "SELECT oid FROM pg_class WHERE relname LIKE 'b__k' OR relname ~ '^(sh.lf)$'",
    ]
    found = [Counter(pg.text(each)) for each in queries]
    monkeypatch.setattr("argosy.sql.optimizer.system_keys.TABLE_KEYS", {})
    for text, rows in zip(queries, found, strict=True):
        assert rows and rows == Counter(other.text(text)), text


@pytest.mark.long
def test_work_for_one_table_does_not_grow_with_the_catalog(pg, other, add_tenant, work):
    def measure(statements):
        counts = {}
        for text in statements:
            pg("SELECT FROM pg_class WHERE oid = 0")
            work.clear()
            other("COMMENT ON VIEW first.labels IS 'a new version'")
            pg(text)
            counts[text] = +work
        return counts

    measure(CHANGES)
    few = measure((*CHANGES, *REFLECTION))
    add_tenant("second")
    pg("CREATE TABLE more (id serial PRIMARY KEY, parent int REFERENCES more)")
    measure(CHANGES[-1:])  # Each section reads the new objects once.
    assert measure((*CHANGES, *REFLECTION)) == few


def test_a_long_migration_leaves_no_backlog(pg, work, monkeypatch):
    monkeypatch.setattr(change_log, "HISTORY_BYTES_MAX", 0)
    pg(TABLES)
    for name in "abcd":
        pg(f"CREATE TABLE {name} (k int)")
    work.clear()
    assert pg.value(TABLES) == "a b c d"
    assert (work["descriptors"], work["sections"]) == (1, 0)


def test_another_gateway_reads_only_what_has_changed(pg, other, work):
    pg("CREATE TABLE a (k int); CREATE TABLE b (k int); CREATE TABLE c (k int)")
    assert other.value(TABLES) == "a b c"
    slow = pg.connect()
    slow("BEGIN; CREATE TABLE e (k int)")
    pg("ALTER TABLE a RENAME TO d")
    pg("CREATE INDEX ON d (k)")
    pg("DROP TABLE b")
    slow("COMMIT")  # It repeats its commit on the newer version.
    work.clear()
    assert other.value(TABLES) == "c d e"
    assert (work["descriptors"], work["sections"]) == (2, 0)


@pytest.mark.parametrize(
    ("module", "name", "value"),
    [
        (catalog_dependency, "log_change", lambda *_: None),
        (change_log, "RECORD_BYTES_MAX", 0),
        (change_log, "HISTORY_BYTES_MAX", 0),
    ],
)
def test_changes_that_the_log_lacks_are_found(pg, other, monkeypatch, module, name, value):
    pg("CREATE TABLE a (k int)")
    assert other.value(TABLES) == "a"
    pg("CREATE TABLE b (k int)")
    with monkeypatch.context() as patch:  # Stored data can lack the records too.
        patch.setattr(module, name, value)
        pg("DROP TABLE a; CREATE VIEW v AS TABLE b")
    pg("CREATE TABLE c (k int)")
    assert other.value(TABLES) == "b c"
    assert other.error("DROP TABLE b").state == "2BP01"


@pytest.mark.parametrize("recent_keys", [0, 2, sections.RECENT_KEYS_MAX])
def test_each_transaction_sees_its_own_catalog(pg, monkeypatch, recent_keys):
    monkeypatch.setattr(sections, "RECENT_KEYS_MAX", recent_keys)
    pg("CREATE TABLE a (k int); CREATE TABLE b (k int)")
    old = pg.connect()
    old("BEGIN; TABLE b")
    pg("CREATE TABLE c (k int)")
    assert pg.value(f"BEGIN; DROP TABLE a; SAVEPOINT s; ALTER TABLE c RENAME TO d; {TABLES}") == "b d"
    assert pg.value(f"ROLLBACK TO s; CREATE TABLE e (k int); {TABLES}") == "b c e"
    assert old.value(TABLES) == "a b"
    old("ROLLBACK")
    assert pg.value(f"ROLLBACK; CREATE TABLE f (k int); {TABLES}") == "a b c f"


def test_members_with_one_hash_get_distinct_oids(pg, other, monkeypatch):
    monkeypatch.setattr(terms, "crc32", lambda _: terms.BLOCK_OIDS - 2)
    other("CREATE TABLE a (k int PRIMARY KEY, u int UNIQUE); CREATE TABLE b (k int PRIMARY KEY)")
    indexes = other.text("SELECT indexrelid::regclass FROM pg_index")
    assert indexes == [("a_pkey",), ("a_u_key",), ("b_pkey",)]


def test_first_search_of_a_schema_change_pauses_between_descriptors(pg, other, monkeypatch):
    monkeypatch.setattr(sections, "RECENT_KEYS_MAX", 0)
    pg("CREATE SEQUENCE s; CREATE TABLE a (k int); CREATE TABLE b (k int)")
    events = []
    decode = sections.decode_table
    monkeypatch.setattr(sections, "decode_table", lambda stored: events.append("decode") or decode(stored))
    monkeypatch.setattr(other.engine.workspace, "pace", lambda *_: events.append("pause") or ())
    other("DROP SEQUENCE s")
    assert events == ["decode", "pause"] * 2 + ["pause"] * 2  # The second search is for literals in defaults.


@pytest.mark.parametrize(
    ("value", "state"), [("(1 / (SELECT 0))::oid", "22012"), ("(SELECT 'missing'::text)::regclass", "42P01")]
)
def test_an_invalid_key_fails_only_if_a_row_reaches_it(pg, value, state):
    assert pg(f"SELECT oid FROM pg_class WHERE relkind = '?' AND oid IN (0, {value})") == []
    assert pg.error(f"SELECT oid FROM pg_class WHERE oid IN (0, {value})").state == state
