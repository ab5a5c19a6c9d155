"""The queries by which applications follow pg_depend."""


def test_join_in_a_subquery_takes_its_keys_from_each_outer_row(pg):
    pg("CREATE TABLE a (id serial); CREATE TABLE b (id serial)")
    owners = pg("""SELECT (SELECT t.relname FROM pg_namespace n JOIN pg_class t ON n.oid = t.relnamespace
        JOIN pg_attribute a ON t.oid = a.attrelid JOIN pg_depend d ON t.oid = d.refobjid AND d.refobjsubid = a.attnum
        JOIN pg_class s ON d.objid = s.oid WHERE n.nspname = 'public' AND s.relname = q.sequencename)
        FROM pg_sequences q ORDER BY sequencename""")
    assert owners == [("a",), ("b",)]


def test_objects_are_identified_with_their_schemas(pg):
    pg("CREATE TABLE t (n int); CREATE TYPE mood AS ENUM ('ok')")
    pg("CREATE FUNCTION f(t) RETURNS mood LANGUAGE sql AS $$ SELECT 'ok'::mood $$")
    assert pg("""SELECT (pg_identify_object(refclassid, refobjid, 0))::text FROM pg_depend
        WHERE objid = 'f'::regproc ORDER BY 1""") == [
        ("(schema,,public,public)",),
        ("(type,public,mood,public.mood)",),
        ("(type,public,t,public.t)",),
    ]
    assert pg.value("SELECT (pg_identify_object('pg_proc'::regclass, 'f'::regproc, 0)).schema") == "public"
    assert pg.value("SELECT (pg_identify_object('pg_class'::regclass, 't'::regclass, 0)).identity") == "public.t"
    assert pg.error("SELECT pg_identify_object(0, 0, 0)").state == "0A000"
