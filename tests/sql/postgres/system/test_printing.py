"""Stored definitions in PostgreSQL's spelling. The expected texts are PostgreSQL's."""

COLUMNS = 'n int, b bigint, p numeric, f float8, v varchar(9), w text, o bool, d date, j jsonb, a int[], "order" int'
# A condition as it is written, in the plain form, and in the pretty form.
CHECKS = [
    ("n > 0", "(n > 0)", "n > 0"),
    ('"order" between 1 and 2', '(("order" >= 1) AND ("order" <= 2))', '"order" >= 1 AND "order" <= 2'),
    ("n not between 1 and 2", "((n < 1) OR (n > 2))", "n < 1 OR n > 2"),
    ("o and (p >= 0 or not o)", "(o AND ((p >= (0)::numeric) OR (NOT o)))", "o AND (p >= 0::numeric OR NOT o)"),
    ("n + b * (n - 1) > -1", "((n + (b * (n - 1))) > '-1'::integer)", "(n + b * (n - 1)) > '-1'::integer"),
    ("n - (b - 1) - 2 = 0", "(((n - (b - 1)) - 2) = 0)", "(n - (b - 1) - 2) = 0"),
    ("p * n > f", "(((p * (n)::numeric))::double precision > f)", "(p * n::numeric)::double precision > f"),
    ("length(v) > 2", "(length((v)::text) > 2)", "length(v::text) > 2"),
    ("w not like 'it''s%'", "(w !~~ 'it''s%'::text)", "w !~~ 'it''s%'::text"),
    ("n not in (1, 2)", "(n <> ALL (ARRAY[1, 2]))", "n <> ALL (ARRAY[1, 2])"),
    (
        "v in ('x', 'y')",
        "((v)::text = ANY ((ARRAY['x'::character varying, 'y'::character varying])::text[]))",
        "v::text = ANY (ARRAY['x'::character varying, 'y'::character varying]::text[])",
    ),
    ("(n is null) = (o is not true)", "((n IS NULL) = (o IS NOT TRUE))", "(n IS NULL) = (o IS NOT TRUE)"),
    ("d > '2020-1-2'", "(d > '2020-01-02'::date)", "d > '2020-01-02'::date"),
    ("extract(year from d) > 9", "(EXTRACT(year FROM d) > (9)::numeric)", "EXTRACT(year FROM d) > 9::numeric"),
    ("j->>'a' = trim(w)", "((j ->> 'a'::text) = TRIM(BOTH FROM w))", "(j ->> 'a'::text) = TRIM(BOTH FROM w)"),
    ("greatest(n, b) > a[1]", "(GREATEST((n)::bigint, b) > a[1])", "GREATEST(n::bigint, b) > a[1]"),
    (
        "case when o then n end > 0",
        "(\nCASE\n    WHEN o THEN n\n    ELSE NULL::integer\nEND > 0)",
        "\nCASE\n    WHEN o THEN n\n    ELSE NULL::integer\nEND > 0",
    ),
]
DEFAULTS = [
    ("serial", "nextval('t_c0_seq'::regclass)"),
    ("int DEFAULT -5", "'-5'::integer"),
    ("bigint DEFAULT 7", "7"),
    ("bigint DEFAULT 5000000000", "'5000000000'::bigint"),
    ("numeric DEFAULT 1.50", "1.50"),
    ("numeric(8, 2) DEFAULT 0", "0"),
    ("text[] DEFAULT ARRAY['a']", "ARRAY['a'::text]"),
    ("int DEFAULT 1 + 1", "(1 + 1)"),
    ("float8 DEFAULT 100", "100"),
    ("real DEFAULT 0.1", "0.1"),
    ("varchar(5) DEFAULT 'x'", "'x'::character varying"),
    ("char(3) DEFAULT 'ab'", "'ab'::bpchar"),
    ("bool DEFAULT false", "false"),
    ("jsonb DEFAULT '{}'", "'{}'::jsonb"),
    ("int[] DEFAULT '{}'", "'{}'::integer[]"),
    ("timestamptz DEFAULT now()", "now()"),
    ("timestamp DEFAULT current_timestamp", "CURRENT_TIMESTAMP"),
    ("date DEFAULT current_date + 1", "(CURRENT_DATE + 1)"),
    ("timestamp DEFAULT (now() at time zone 'utc')", "(now() AT TIME ZONE 'utc'::text)"),
    ("uuid DEFAULT gen_random_uuid()", "gen_random_uuid()"),
]


def printed_checks(pg, table):
    return pg(
        "SELECT pg_get_expr(conbin, conrelid), pg_get_expr(conbin, conrelid, true) FROM pg_constraint"
        f" WHERE conrelid = '{table}'::regclass ORDER BY conname"
    )


def test_checks_in_each_form_print_alike(pg):
    for form in range(3):
        checks = ", ".join(f"CONSTRAINT c{number:02} CHECK ({each[form]})" for number, each in enumerate(CHECKS))
        pg(f"CREATE TABLE t{form} ({COLUMNS}, {checks})")
        assert printed_checks(pg, f"t{form}") == [each[1:] for each in CHECKS]


def test_column_defaults_are_printed_as_postgres_prints_them(pg):
    pg(f"CREATE TABLE t ({', '.join(f'c{number} {each}' for number, (each, _) in enumerate(DEFAULTS))})")
    assert pg("SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef ORDER BY adnum") == [(each,) for _, each in DEFAULTS]


def test_a_default_follows_changes_of_its_column(pg, run):
    query = "SELECT column_default FROM information_schema.columns WHERE table_name = 't'"
    pg("CREATE TABLE t (n int DEFAULT 1 + 1); ALTER TABLE t ALTER n TYPE numeric(5, 1)")
    assert pg.value(query) == "(1 + 1)"
    pg("ALTER TABLE t ALTER n SET DEFAULT 3")
    assert pg.value(query) == "3"
    run("ALTER TABLE t ALTER n SET DEFAULT 4")
    assert pg.value(query) == "4.0"
    pg("ALTER TABLE t ALTER n SET DEFAULT 3; ALTER TABLE t ALTER n SET DEFAULT NULL")
    assert pg.value(query) is None


def test_constants_follow_the_style_of_the_session(pg):
    pg("CREATE TABLE t (i interval DEFAULT '1 day'); SET intervalstyle = iso_8601")
    assert pg.value("SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef") == "'P1D'::interval"


def test_constraints_and_indexes(pg):
    pg("CREATE TABLE p (a int, b int, UNIQUE (a, b)); CREATE TABLE t (a int, b int, v varchar(9))")
    key = "FOREIGN KEY (b, a) REFERENCES p(a, b) MATCH FULL ON UPDATE SET NULL ON DELETE CASCADE DEFERRABLE NOT VALID"
    pg(f"ALTER TABLE t ADD CONSTRAINT k {key}; CREATE UNIQUE INDEX i ON t (lower(v), (a + 1), b DESC) WHERE a > 0")
    assert pg.value("SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'k'") == key
    assert pg("SELECT pg_get_indexdef(i), pg_get_indexdef(i, 2, true) FROM to_regclass('i') i") == [
        (
            "CREATE UNIQUE INDEX i ON public.t USING btree (lower((v)::text), ((a + 1)), b DESC) WHERE (a > 0)",
            "(a + 1)",
        )
    ]


def test_names_have_their_schema_outside_the_search_path(pg):
    pg("CREATE TABLE t (id serial PRIMARY KEY REFERENCES t); CREATE VIEW v AS SELECT 'é', t.id FROM t, public.t u")
    pg("SET search_path = ''")
    assert pg(
        "SELECT pg_get_expr(adbin, adrelid), pg_get_constraintdef(c.oid), pg_get_viewdef('public.v')"
        " FROM pg_attrdef, pg_constraint c WHERE contype = 'f'"
    ) == [
        (
            "nextval('public.t_id_seq'::regclass)",
            "FOREIGN KEY (id) REFERENCES public.t(id)",
            " SELECT 'é', t.id FROM public.t, public.t u;",
        )
    ]
