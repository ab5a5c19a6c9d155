"""The system tables: their rows, their visibility, and their place in plans."""

import pytest

from argosy.ranges.placement.protocol.access import ADMIN, AccessRules, Grant, User
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.backend import Backend
from argosy.sql.base.system.relations import system_relations
from argosy.sql.base.types import Type
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.system.rows.tables import ROW_SOURCES

SCHEMA = """
CREATE TABLE shelf (id serial PRIMARY KEY, label varchar(20) NOT NULL UNIQUE);
CREATE TABLE book (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, shelf_id int REFERENCES shelf ON DELETE CASCADE,
    price numeric(8, 2) CHECK (price > 0), tags text[], twice numeric GENERATED ALWAYS AS (price * 2) STORED
);
CREATE INDEX book_price ON book (price DESC, (shelf_id + 1)) INCLUDE (tags) WHERE price > 1;
CREATE VIEW cheap AS SELECT id FROM book WHERE price < 5;
COMMENT ON COLUMN book.price IS 'in euros';
"""
USER_RELATIONS = "SELECT relname, oid FROM pg_class WHERE relnamespace = 'public'::regnamespace ORDER BY 1"
PYTHON_TYPES = {Type.TEXT: str, Type.INTEGER: int, Type.BOOLEAN: bool, Type.REAL: float}


def connect_as(pg, user, **rights):
    client = pg.connect()
    client.session = PostgresSession(pg.engine, user, "shop", 7, {}, Backend(**rights))
    return client


def test_every_table_has_values_of_its_declared_types(pg):
    pg(SCHEMA)
    assert set(ROW_SOURCES) <= {name for _, name in system_relations()}
    for relation in system_relations().values():
        if relation.name not in ROW_SOURCES:
            continue
        types = pg.prepare("", f"SELECT * FROM {relation}").column_types
        for row in pg.answer(f"SELECT * FROM {relation}").rows:
            for column, info, value in zip(relation.columns, types, row, strict=True):
                is_valid = (
                    not column.not_null if value is None else isinstance(value, PYTHON_TYPES.get(info.type, object))
                )
                assert is_valid, (relation.name, column, value)


def test_tables_of_missing_features_are_empty(pg):
    assert pg("SELECT * FROM pg_trigger, pg_subscription") == []
    assert pg("SELECT count(*) FROM pg_policy WHERE polrelid = 1 / 0") == [(0,)]


def test_system_tables_describe_the_columns_of_a_table(pg):
    pg(SCHEMA)
    assert pg(
        "SELECT attname, format_type(atttypid, atttypmod), attnotnull, attidentity, attgenerated,"
        " col_description(attrelid, attnum) FROM pg_attribute WHERE attrelid = 'book'::regclass ORDER BY attnum"
    ) == [
        ("id", "bigint", True, "a", "", None),
        ("shelf_id", "integer", False, "", "", None),
        ("price", "numeric(8,2)", False, "", "", "in euros"),
        ("tags", "text[]", False, "", "", None),
        ("twice", "numeric", False, "", "s", None),
    ]


def test_indexes_and_constraints(pg):
    pg(SCHEMA)
    assert pg.text(
        "SELECT indexrelid::regclass, indkey, indoption, indnkeyatts, indkey[0], pg_get_expr(indexprs, indrelid),"
        " pg_get_expr(indpred, indrelid) FROM pg_index WHERE indrelid = 'book'::regclass AND NOT indisprimary"
    ) == [("book_price", "3 0 4", "3 0", "2", "3", "(shelf_id + 1)", "(price > (1)::numeric)")]
    assert pg.text(
        "SELECT conname, contype, conkey, confrelid::regclass, confkey, confdeltype, conindid::regclass"
        " FROM pg_constraint WHERE conrelid = 'book'::regclass ORDER BY 1"
    ) == [
        ("book_pkey", "p", "{1}", "-", None, " ", "book_pkey"),
        ("book_price_check", "c", "{3}", "-", None, " ", "-"),
        ("book_shelf_id_fkey", "f", "{2}", "shelf", "{1}", "c", "shelf_pkey"),
    ]
    assert pg("SELECT relname FROM pg_class WHERE relhastriggers ORDER BY 1") == [("book",), ("shelf",)]
    assert pg.text(
        "SELECT objid::regclass, refobjid::regclass, refobjsubid, deptype FROM pg_depend"
        " JOIN pg_sequence ON seqrelid = objid WHERE refclassid = 'pg_class'::regclass ORDER BY deptype"
    ) == [("shelf_id_seq", "shelf", "1", "a"), ("book_id_seq", "book", "1", "i")]


def test_information_schema(pg):
    pg(SCHEMA)
    assert pg(
        "SELECT column_name, data_type, character_maximum_length, numeric_precision, is_nullable, column_default"
        " FROM information_schema.columns WHERE table_name = 'shelf' ORDER BY ordinal_position"
    ) == [
        ("id", "integer", None, 32, "NO", "nextval('shelf_id_seq'::regclass)"),
        ("label", "character varying", 20, None, "NO", None),
    ]
    assert pg(
        "SELECT k.column_name, u.table_name, u.column_name, delete_rule FROM information_schema.referential_constraints"
        " JOIN information_schema.key_column_usage k USING (constraint_name)"
        " JOIN information_schema.constraint_column_usage u USING (constraint_name)"
    ) == [("shelf_id", "shelf", "id", "CASCADE")]
    assert pg("SELECT sequence_name FROM information_schema.sequences") == [("shelf_id_seq",)]


def test_the_catalog_describes_itself(pg):
    assert pg.text("SELECT oid, tableoid::regclass, relkind FROM pg_class WHERE relname = 'pg_class'") == [
        ("1259", "pg_class", "r")
    ]
    names = pg("SELECT attname FROM pg_attribute WHERE attrelid = 'pg_am'::regclass ORDER BY attnum")
    assert tuple(name for (name,) in names) == pg.answer("SELECT a.* FROM pg_am a").columns
    assert pg.answer("SELECT * FROM pg_am").types == ["oid", "name", "regproc", '"char"']


def test_a_transaction_sees_only_its_own_uncommitted_changes(pg):
    other = pg.connect()
    pg("BEGIN; CREATE TABLE kept (n int); SAVEPOINT s; CREATE TABLE undone (n int)")
    assert [name for name, _ in pg(USER_RELATIONS)] == ["kept", "undone"]
    assert other(USER_RELATIONS) == []
    pg("ROLLBACK TO s")
    assert [name for name, _ in pg(USER_RELATIONS)] == ["kept"]
    pg("COMMIT")
    assert other(USER_RELATIONS) == pg(USER_RELATIONS)


def test_oids_survive_changes(pg):
    pg(SCHEMA)
    before = dict(pg(USER_RELATIONS))
    pg("CREATE TABLE another (n int UNIQUE); TRUNCATE book; ALTER TABLE shelf ADD x int")
    pg("ALTER INDEX book_price RENAME TO by_price; ALTER TABLE shelf RENAME TO rack")
    after = dict(pg(USER_RELATIONS))
    assert (after["by_price"], after["rack"]) == (before["book_price"], before["shelf"])
    assert set(before.values()) < set(after.values()) and max(after.values()) < 2**31


def test_tables_of_the_other_dialect(pg, run):
    run("CREATE TABLE log (note TEXT DEFAULT 'x' CHECK (length(note) < 9), at DATETIME DEFAULT CURRENT_TIMESTAMP, v)")
    run(
        "CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, p INTEGER REFERENCES later (id), r REAL DEFAULT 1.5)"
    )
    assert pg(
        "SELECT column_name, data_type, column_default, is_identity FROM information_schema.columns"
        " WHERE table_schema = 'public' ORDER BY table_name, ordinal_position"
    ) == [
        ("id", "bigint", None, "YES"),
        ("p", "bigint", None, "NO"),
        ("r", "double precision", "1.5", "NO"),
        ("note", "text", "'x'::text", "NO"),
        ("at", "timestamp without time zone", "CURRENT_TIMESTAMP", "NO"),
        ("v", "text", None, "NO"),
    ]
    assert pg("SELECT pg_get_constraintdef(oid) FROM pg_constraint ORDER BY 1") == [
        ("CHECK ((length(note) < 9))",),
        ("FOREIGN KEY (p) REFERENCES later(id)",),
        ("PRIMARY KEY (id)",),
    ]


def test_names_resolve_as_in_postgres(pg, run):
    run("CREATE TABLE pg_class (n INTEGER PRIMARY KEY)")
    run("INSERT INTO pg_class VALUES (1)")
    pg("CREATE TABLE tables (n int)")
    assert run("SELECT * FROM pg_class") == pg("SELECT * FROM public.pg_class") == [(1,)]
    assert pg("WITH pg_class AS (SELECT 2) SELECT * FROM pg_class") == [(2,)]
    assert pg("SELECT * FROM tables") == [] != pg("SELECT * FROM information_schema.tables")
    assert pg.text("SELECT 'public.pg_class'::regclass, 'pg_class'::regclass::oid") == [("public.pg_class", "1259")]
    assert pg.error("SELECT * FROM pg_catalog.tables").state == "42P01"
    with pytest.raises(SqlError, match="42P01"):
        run("SELECT * FROM pg_type")


@pytest.mark.parametrize(
    "statement",
    [
        "DELETE FROM pg_class",
        "UPDATE pg_catalog.pg_type SET typlen = 1",
        "INSERT INTO information_schema.tables DEFAULT VALUES",
        "DROP TABLE pg_am",
        "TRUNCATE pg_am",
        "ALTER TABLE pg_am ADD n int",
    ],
)
def test_writes_are_refused(pg, statement):
    assert pg.error(statement).state == "42501"


def test_the_catalog_feeds_other_statements(pg):
    pg("CREATE VIEW mine AS SELECT relname FROM pg_class WHERE relnamespace = 2200")
    pg("CREATE TABLE copied AS SELECT amname FROM pg_am")
    pg("INSERT INTO copied SELECT relname FROM mine")
    names = ["brin", "btree", "copied", "gin", "gist", "heap", "mine", "spgist"]
    assert pg("SELECT * FROM copied ORDER BY 1") == [(each,) for each in names]


def test_a_correlated_subquery_finds_its_rows_by_key(pg):
    plan = pg("EXPLAIN SELECT (SELECT typname FROM pg_type t WHERE t.oid = a.atttypid) FROM pg_attribute a")
    assert any("pg_catalog.pg_type where t.oid = " in line for (line,) in plan)
    assert pg("SELECT count(*) FROM pg_class WHERE relacl = $1", None) == [(0,)]


def test_a_sequence_is_a_table_of_one_row(pg):
    pg("CREATE SEQUENCE s START 5")
    assert pg("SELECT s.last_value, is_called, v.last_value FROM s, pg_sequences v") == [(5, False, None)]
    pg("SELECT nextval('s'), nextval('s')")
    assert pg("SELECT s.last_value, is_called, v.last_value FROM s, pg_sequences v") == [(6, True, 6)]
    assert pg.error("DELETE FROM s").state == "42809"


def test_a_table_has_a_row_type(pg):
    pg('CREATE TABLE "T" (n int)')
    assert pg.text(
        "SELECT typtype, typrelid::regclass, format_type(t.oid, NULL), t.oid = '\"T\"'::regtype"
        " FROM pg_class JOIN pg_type t ON t.oid = reltype WHERE relnamespace = 'public'::regnamespace"
    ) == [("c", '"T"', '"T"', "t")]


@pytest.mark.parametrize(
    ("statement", "numbers"),
    [
        ("SELECT b, a, a + 1, 1 FROM t", [2, 1, 0, 0]),
        ("SELECT * FROM (SELECT b, count(*) FROM t GROUP BY b ORDER BY 2) s", [2, 0]),
        ("SELECT t.a, u.a, u.b FROM t LEFT JOIN t u ON false", [1, 0, 2]),
        ("SELECT a FROM t UNION SELECT a FROM t", [0]),
        ("UPDATE t SET a = 1 RETURNING b, -a", [2, 0]),
    ],
)
def test_a_result_names_the_columns_that_it_passes_on(pg, statement, numbers):
    pg("CREATE TABLE t (a int NOT NULL, b char(2))")
    oid = pg.value("SELECT 't'::regclass::oid")
    assert pg.prepare("", statement).column_types.origins == tuple((each and oid, each) for each in numbers)


def test_only_an_admin_sees_other_users(pg):
    pg("CREATE TABLE t (n int)")
    rules = AccessRules(1, True, (User("ann", 2, (Grant("read"),), "a verifier"), User("root", 1, (ADMIN,))))
    root = connect_as(pg, "root", rules=lambda: rules)
    ann = connect_as(pg, "ann", rules=lambda: rules, is_admin=False, can_write=False)
    query = "SELECT rolname, rolsuper, rolpassword FROM pg_authid WHERE rolcanlogin ORDER BY 1"
    assert root(query) == [("ann", False, None), ("root", True, None)]
    assert ann(query) == [("ann", False, None)]
    assert root("SELECT has_table_privilege('ann', 't', 'select'), has_table_privilege('ann', 't', 'insert')") == [
        (True, False)
    ]
    assert ann("SELECT privilege_type FROM information_schema.table_privileges") == [("SELECT",)]
    assert ann.error("SELECT has_table_privilege('root', 't', 'select')").state == "42704"
    for client, name in ((root, "root"), (ann, "ann"), (root, "root")):  # They share the cache of rows.
        assert client("SELECT tableowner, current_database() FROM pg_tables WHERE tablename = 't'") == [(name, "shop")]
