"""ALTER TABLE, for what the logic test scripts cannot see: stored bytes, views' texts and concurrent sessions."""

import json

import pytest

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.descriptor_encoding import decode_table
from argosy.sql.storage.key_encoding import prefix_end, table_key
from argosy.sql.storage.row_encoding import LAYOUT_VERSIONS_MAX
from tests.sql.support.sync_session import expect_error


def stored_descriptor(run, name):
    return run.wait(run.engine.database.get(table_key(name)))


def stored_rows(run, name):
    prefix = decode_table(stored_descriptor(run, name)).prefix
    return run.wait(run.engine.database.scan(prefix, prefix_end(prefix)))


@pytest.fixture
def table(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a VARCHAR(5), b NUMERIC(4, 1), c TEXT)")
    run("INSERT INTO t VALUES (1, 'one', 1.5, 'x'), (2, NULL, NULL, 'y')")
    return run


def test_metadata_changes_leave_the_rows_alone(table):
    before = stored_rows(table, "t")
    table("ALTER TABLE t ADD d INTEGER NOT NULL DEFAULT 4, ADD e TIMESTAMPTZ DEFAULT now(), DROP c")
    table(
        "ALTER TABLE t ALTER a TYPE VARCHAR(9) USING a::VARCHAR(9), ALTER b TYPE NUMERIC(8, 1), ALTER d SET DEFAULT 5"
    )
    table("ALTER TABLE t RENAME a TO z")
    table("ALTER TABLE t RENAME TO u")
    assert stored_rows(table, "u") == before
    assert table("SELECT k, z, d, e IS NOT NULL FROM u") == [(1, "one", 4, True), (2, None, 4, True)]


def test_rows_of_every_layout_version_are_read(table):
    for number in range(LAYOUT_VERSIONS_MAX // 2 + 2):
        table(f"ALTER TABLE t DROP c, ADD c TEXT DEFAULT 'c{number}'")
        table("INSERT INTO t (k, a, c) VALUES (?, 'new', NULL)", (10 + number,))
        assert table("SELECT k, a FROM t WHERE c IS NULL") == [(10 + number, "new")]
        assert table("SELECT a, c FROM t WHERE k = 1") == [("one", f"c{number}")]
    assert len(decode_table(stored_descriptor(table, "t")).past_layouts) < LAYOUT_VERSIONS_MAX


def test_descriptor_with_a_field_of_a_later_release_is_refused(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a TEXT UNIQUE DEFAULT 'x' CHECK (a <> ''))")
    run("CREATE INDEX i ON t (a, k)")
    run("ALTER TABLE t ADD b INTEGER")
    version, fields = decode_plain(stored_descriptor(run, "t"))
    assert version == 6
    with pytest.raises(SqlError, match="later release"):
        decode_table(encode_plain((version, (*fields, ("unheard_of", 1)))))


@pytest.mark.parametrize(
    "change", ["ADD CHECK (k < 3)", "ALTER c SET NOT NULL", "ADD UNIQUE (c)", "ALTER b TYPE TEXT", "DROP PRIMARY KEY"]
)
def test_change_that_missed_a_concurrent_row_does_not_commit(table, change):
    table("BEGIN")
    table(f"ALTER TABLE t {change}")
    table.new_session()("INSERT INTO t (k) VALUES (3)")
    assert expect_error(table, "COMMIT").state == "40001"
    assert table("SELECT count(*) FROM t") == [(3,)]


def test_writer_that_missed_a_new_constraint_does_not_commit(table):
    table("BEGIN")
    table("INSERT INTO t (k) VALUES (3)")
    table.new_session()("ALTER TABLE t ADD CHECK (k < 3)")
    assert expect_error(table, "COMMIT").state == "40001"


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "query",
    [
        "SELECT * FROM t",
        "SELECT t.a, u.* FROM public.t JOIN t AS u ON u.k = t.k ORDER BY t.a",
        "SELECT k FROM (SELECT a, k FROM t) AS s WHERE a = 'one'",
        "SELECT k, a FROM t JOIN other USING (k, a)",
        "SELECT k FROM t NATURAL JOIN other",
        "SELECT k FROM other WHERE EXISTS (SELECT 1 FROM t WHERE a = 'one')",
        "WITH w AS (SELECT a FROM t) SELECT a FROM w UNION SELECT a FROM other ORDER BY a",
        "SELECT d FROM t, other",
    ],
)
def test_view_keeps_its_meaning(table, query):
    table("CREATE TABLE other (k INTEGER PRIMARY KEY, a TEXT, d INTEGER)")
    table("INSERT INTO other VALUES (1, 'one', 8), (2, 'two', 9)")
    width = len(table(query)[0])
    table(f"CREATE VIEW v ({', '.join(f'c{each}' for each in range(width))}) AS {query}")
    expected = table("SELECT * FROM v")
    for change in ("t ADD d INTEGER", 't RENAME a TO "New Name"', "t RENAME TO s2", "s2 RENAME k TO a"):
        table(f"ALTER TABLE {change}")
        assert table("SELECT * FROM v") == expected, change
    ((_, statement),) = table("SHOW CREATE VIEW v")
    table("DROP VIEW v")
    table(statement)
    assert table("SELECT * FROM v") == expected


def test_catalog_document_describes_a_table(table):
    table(
        "CREATE TABLE u (id SERIAL PRIMARY KEY, t INTEGER REFERENCES t ON DELETE CASCADE CHECK (t > 0), n TEXT UNIQUE)"
    )
    table("CREATE INDEX i ON u (lower(n) DESC, t) WHERE t > 1")
    table("COMMENT ON COLUMN u.n IS 'name'")
    ((kind, name, text),) = table("SHOW CATALOG u")
    document = json.loads(text)
    assert (kind, name, document["primary_key"]["columns"]) == ("table", "u", ["id"])
    assert [(each["autoincrement"], each["comment"]) for each in document["columns"]] == [
        (True, None),
        (False, None),
        (False, "name"),
    ]
    assert [(each["name"], each["constraint"], each["where"]) for each in document["indexes"]] == [
        ("u_n_key", True, None),
        ("i", False, "t > 1"),
    ]
    assert document["indexes"][1]["keys"][0] == {"column": None, "expression": "lower(n)", "descending": True}
    assert (document["foreign_keys"][0]["parent_columns"], document["checks"][0]["condition"]) == (["k"], "t > 0")
    assert [row[:2] for row in table("SHOW CATALOG")] == [("table", "t"), ("table", "u"), ("sequence", "u_id_seq")]
