"""Variables, loops and dynamic SQL in DO blocks. The expected values are PostgreSQL's."""

import pytest

SCHEMA = "CREATE TABLE t (id serial PRIMARY KEY, s text); INSERT INTO t (s) VALUES ('a'), ('b'), (NULL)"
NOTICES = [
    (
        "DECLARE n int := 1; m numeric(4, 1) DEFAULT n + 0.25; BEGIN n = n + 1; RAISE NOTICE '% %% %', n, m; END",
        "2 % 1.3",
    ),
    ("DECLARE n int := 1; BEGIN DECLARE n text; BEGIN RAISE NOTICE '%', n; END; RAISE NOTICE '%', n; END", "<NULL>|1"),
    ("DECLARE a int; b text; BEGIN SELECT id, s INTO a, b FROM t ORDER BY 1; RAISE NOTICE '%%%', b || a; END", "%a1"),
    ("DECLARE a int := 1; BEGIN SELECT id FROM t WHERE false INTO a; RAISE NOTICE '% %', a, found; END", "<NULL> f"),
    (
        "DECLARE r record; BEGIN INSERT INTO t (s) VALUES ('é') RETURNING * INTO r; RAISE NOTICE '%', 'é' || r.id; END",
        "é4",
    ),
    ("DECLARE s text := 'z'; BEGIN INSERT INTO t (s) VALUES (s); RAISE NOTICE '%', (SELECT max(t.s) FROM t); END", "z"),
    ("BEGIN PERFORM 1 FROM t; RAISE NOTICE '%', FOUND; DELETE FROM t WHERE false; RAISE NOTICE '%', FOUND; END", "t|f"),
    ("BEGIN IF count(*) > 2 FROM t THEN RAISE NOTICE 'many'; RETURN; END IF; RAISE NOTICE 'few'; END", "many"),
    (
        "BEGIN FOR i IN 1..2 LOOP FOR j IN i .. 1 + 1 LOOP RAISE NOTICE '%', i * 10 + j; END LOOP; END LOOP; END",
        "11|12|22",
    ),
    (
        "DECLARE r record; BEGIN FOR r IN SELECT * FROM t ORDER BY id LOOP INSERT INTO t (s) VALUES (r.s); END LOOP;"
        " RAISE NOTICE '%', (SELECT count(*) FROM t); END",
        "6",
    ),
    ("DECLARE n int; BEGIN EXECUTE 'SELECT $1 + ' || 2 INTO n USING 3; RAISE NOTICE '%', n; END", "5"),
    ("DECLARE n int; BEGIN FOR n IN EXECUTE 'VALUES ($1), (2)' USING 1 LOOP RAISE NOTICE '%', n; END LOOP; END", "1|2"),
    (
        "DECLARE n int := 0; BEGIN n := 1; n := n / 0; EXCEPTION WHEN others THEN RAISE NOTICE '% %', n, SQLSTATE; END",
        "1 22012",
    ),
    (
        "DECLARE c regclass := 't'; BEGIN EXECUTE format('TRUNCATE %s; DROP TABLE %s', c, c); RAISE NOTICE '%', 1; END",
        "1",
    ),
]
ERRORS = [
    ("DECLARE id int := 1; BEGIN DELETE FROM t WHERE id = id; END", "42702"),
    ("DECLARE t record; BEGIN SELECT 1 AS id INTO t; DELETE FROM t WHERE t.id = 1; END", "42702"),
    ("DECLARE n int; BEGIN SELECT id INTO STRICT n FROM t; END", "P0003"),
    ("DECLARE n int; BEGIN SELECT id INTO STRICT n FROM t WHERE false; END", "P0002"),
    ("DECLARE n int; BEGIN DELETE FROM t RETURNING id INTO n; END", "P0003"),
    ("DECLARE n int := 'x'; BEGIN END", "22P02"),
    ("DECLARE n int; BEGIN DELETE FROM t WHERE id IN (n, $1); END", "42P02"),
    ("BEGIN DELETE FROM t; EXECUTE NULL; END", "22004"),
    ("BEGIN PERFORM 1 / (3 - id) FROM t; END", "22012"),
    ("BEGIN EXECUTE 'COMMIT'; END", "0A000"),
    ("BEGIN n := 1; END", "42601"),
    ("BEGIN SELECT 1; END", "42601"),
    ("BEGIN RAISE NOTICE '%'; END", "42601"),
    ("BEGIN FOR IN LOOP END LOOP; END", "42601"),
    ("DECLARE n; BEGIN ; END", "42601"),
]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(("body", "expected"), NOTICES, ids=range(len(NOTICES)))
def test_a_block_raises_the_notices_that_postgres_raises(pg, body, expected):
    pg(SCHEMA)
    pg(f"DO $$ {body} $$")
    assert "|".join(pg.notices()) == expected


@pytest.mark.sampled(every=7)
@pytest.mark.parametrize(("body", "state"), ERRORS, ids=range(len(ERRORS)))
def test_an_error_changes_nothing(pg, body, state):
    pg(SCHEMA)
    assert pg.error(f"DO $$ {body} $$").state == state
    assert pg.value("SELECT count(*) FROM t") == 3


def test_dropping_all_tables(pg):
    pg(f'{SCHEMA}; CREATE TABLE "U" (id int REFERENCES t)')
    pg("""DO $$ DECLARE r RECORD; BEGIN
        FOR r IN (SELECT tablename FROM pg_tables WHERE schemaname = current_schema()) LOOP
            EXECUTE 'DROP TABLE IF EXISTS ' || quote_ident(r.tablename) || ' CASCADE';
        END LOOP;
    END $$""")
    assert pg("SELECT tablename FROM pg_tables WHERE schemaname = 'public'") == []
