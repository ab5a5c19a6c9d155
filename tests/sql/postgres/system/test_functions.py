"""The system functions and the reg* types. The expected values are PostgreSQL's."""

import pytest

from argosy.sql.base.system.signatures import SYSTEM_SIGNATURES
from argosy.sql.system.functions.library import FUNCTIONS

VALUES = [
    ("format_type(1043, 24), format_type(1042, -1), format_type(1042, NULL)", "character varying(20)|bpchar|character"),
    ("format_type(1184, 3), format_type(1015, 14)", "timestamp(3) with time zone|character varying(10)[]"),
    ("format_type(1186, 458751), format_type(0, 1), format_type(99999, 1)", "interval year to month|-|???"),
    ("""'int'::regtype, 'char'::regtype, '"char"'::regtype, 'float(10)'::regtype""", 'integer|character|"char"|real'),
    ("'timestamp(3) with time zone[]'::regtype::oid, 'pg_catalog.int8'::regtype, 99999::regtype", "1185|bigint|99999"),
    ("to_regtype('hstore'), to_regclass('x.y'), to_regclass('a b'), to_regtypemod('varchar(32)')", "None|None|None|36"),
    ("1259::regclass, '1259'::regclass, 'PG_CLASS'::regclass::int, 0::regclass", "pg_class|pg_class|1259|-"),
    ("'information_schema.tables'::regclass::text, 11::regnamespace", "information_schema.tables|pg_catalog"),
    ("'{pg_am,pg_type}'::regclass[], ARRAY[23, 25]::regtype[]", "{pg_am,pg_type}|{integer,text}"),
    ("'array_in(cstring,oid,integer)'::regprocedure::oid = 'pg_catalog.array_in'::regproc", "t"),
    (
        "pg_size_pretty(10239::int8), pg_size_pretty(10485247::int8), pg_size_pretty(-2e7)",
        "10239 bytes|10239 kB|-19 MB",
    ),
    ("pg_size_bytes('1.5 MB'), pg_encoding_to_char(6), pg_get_userbyid(77)", "1572864|UTF8|unknown (OID=77)"),
    ("current_schema, current_schemas(true), current_user, pg_backend_pid()", "public|{pg_catalog,public}|argosy|1"),
    ("pg_table_is_visible('information_schema.tables'::regclass), pg_table_is_visible(1)", "f|None"),
    ("has_schema_privilege('public', 'create'), has_table_privilege(1, 'select')", "t|None"),
    ("('_a'::name)[0], acldefault('n', 10)", "_|{argosy=UC/argosy}"),
    ("ARRAY(SELECT (aclexplode(nspacl)).grantee FROM pg_namespace)", "{6171,6171,0}"),
    ("pg_typeof('a'::information_schema.sql_identifier), inet_server_port()", "name|None"),
    ("version() ~ '^PostgreSQL 17[.]', pg_get_viewdef(1), pg_get_indexdef(1)", "t|None|None"),
]
ERRORS = [
    ("'missing'::regclass", "42P01"),
    ("'a b'::regclass", "42602"),
    ("'missing'::regtype", "42704"),
    ("'int('::regtype", "42601"),
    ("'missing'::regnamespace", "3F000"),
    ("'missing'::regproc", "42883"),
    ("has_table_privilege('pg_am', 'fly')", "22023"),
    ("pg_get_serial_sequence('pg_am', 'missing')", "42703"),
    ("pg_size_bytes('1 parsec')", "22023"),
    ("format_type('a'::text, 1)", "42883"),
]


def test_each_signature_has_a_function():
    of_records = "aclexplode", "pg_get_sequence_data", "pg_identify_object"
    assert set(FUNCTIONS) == {*(name for name, *_ in SYSTEM_SIGNATURES), *of_records}


@pytest.mark.parametrize(("expressions", "expected"), VALUES)
def test_system_functions_return_what_postgres_returns(pg, expressions, expected):
    assert "|".join(map(str, pg.text(f"SELECT {expressions}")[0])) == expected


@pytest.mark.parametrize(("expression", "state"), ERRORS)
def test_system_functions_fail_with_the_sqlstate_of_postgres(pg, expression, state):
    assert pg.error(f"SELECT {expression}").state == state


def test_names_as_parameters(pg):
    pg('CREATE TABLE "Order" (id serial)')
    assert pg.text("SELECT $1::regclass, pg_relation_size($2)", '"Order"', 'public."Order"') == [('"Order"', "0")]
    assert pg.value("SELECT pg_get_serial_sequence($1, $2)", '"Order"', "id") == 'public."Order_id_seq"'


def test_a_table_cannot_store_a_name_with_its_oid(pg):
    assert pg.error("CREATE TABLE t (c regtype)").state == "0A000"
    assert pg.error("CREATE TABLE t AS SELECT ARRAY[23::regtype] AS c").state == "0A000"
    pg("CREATE TABLE t (c oid); INSERT INTO t VALUES ('t'::regtype)")
    assert pg.text("SELECT c::regtype FROM t WHERE c = 't'::regtype") == [("t",)]
    assert pg.error("ALTER TABLE t ALTER c TYPE regtype").state == "0A000"


def test_sequence_functions_take_an_oid(pg):
    pg("CREATE SEQUENCE s")
    assert pg("SELECT setval(oid, 7), nextval(oid::regclass) FROM pg_class WHERE relname = 's'") == [(7, 8)]
    assert pg("SELECT currval('s'::regclass), nextval('public.s'::text::regclass)") == [(8, 9)]


def test_sizes_follow_the_rows(pg):
    pg("".join(f"CREATE TABLE t{each} (n int PRIMARY KEY, note text UNIQUE);" for each in range(4)))
    pg("INSERT INTO t3 SELECT n, repeat('x', 100) || n FROM generate_series(1, 100) n")
    sizes = pg(
        "SELECT n_live_tup, pg_table_size(relid), pg_indexes_size(relid), pg_total_relation_size(quote_ident(relname))"
        " FROM pg_stat_user_tables ORDER BY relname"
    )
    rows, table, indexes, total = sizes.pop()
    assert sizes == [(0, 0, 0, 0)] * 3
    assert rows == 100 and 10_000 < table < 15_000 and indexes > 10_000 and total == table + indexes
    assert pg.value("SELECT pg_database_size(current_database())") == total


def test_a_default_can_name_the_user(pg):
    pg("CREATE TABLE t (n int, author text DEFAULT current_user); INSERT INTO t (n) VALUES (1)")
    pg("ALTER TABLE t ADD editor text DEFAULT session_user, ADD source text DEFAULT 't'::regclass")
    assert pg("SELECT author, editor, source FROM t") == [("argosy", "argosy", "t")]
    assert pg.error("CREATE INDEX ON t (pg_get_userbyid(n))").state == "42P17"
