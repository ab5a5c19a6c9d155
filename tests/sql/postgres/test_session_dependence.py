"""Definitions that would compute in another zone than their session's, and the diagnostics of the call stack."""

import pytest

ZONED = [
    "ALTER TABLE t ADD CHECK (extract(hour FROM at) < 17)",
    "ALTER TABLE t ADD CHECK (at > day)",
    "CREATE TABLE u (at timestamptz, day date GENERATED ALWAYS AS (at::date) STORED)",
    "CREATE INDEX ON t (date_trunc('day', at))",
    "CREATE DOMAIN d AS timestamptz CHECK (VALUE + interval '1 day' > '2020-01-01')",
]


@pytest.mark.parametrize("statement", ZONED)
def test_definition_that_depends_on_the_zone_needs_utc(pg, statement):
    pg("CREATE TABLE t (at timestamptz, day date); SET TimeZone = 'Europe/London'")
    assert pg.error(statement).state == "42P17"
    pg("SET TimeZone = 'Etc/UTC'")
    pg(statement)


def test_check_that_is_the_same_in_all_zones_is_allowed(pg):
    pg("SET TimeZone = 'Asia/Tokyo'")
    pg("""CREATE TABLE t (at timestamptz, until timestamptz, s text, CHECK (at > '2020-01-01' AND s::date > '2020-01-01'
        AND until < at + interval '2 hours' AND extract(epoch FROM at) > 0
        AND extract(hour FROM at AT TIME ZONE 'Asia/Tokyo') < 17))""")
    pg("INSERT INTO t (at) VALUES ('2026-01-05 08:00')")
    assert pg.error("INSERT INTO t (at) VALUES ('2026-01-05 20:00')").state == "23514"


def test_diagnostics_name_the_running_functions(pg):
    pg("""CREATE FUNCTION callee(OUT s text, OUT o oid) LANGUAGE plpgsql AS $$ BEGIN
        GET DIAGNOSTICS o = PG_ROUTINE_OID; RAISE 'x';
        EXCEPTION WHEN others THEN GET STACKED DIAGNOSTICS s = PG_CONTEXT; END $$""")
    pg("""CREATE FUNCTION caller(OUT s text) LANGUAGE plpgsql AS $$ BEGIN
        GET DIAGNOSTICS s = PG_CONTEXT; s := s || ';' || (callee()).s; END $$""")
    assert pg.value("SELECT caller()") == "function caller();function callee()\nfunction caller()"
    assert pg.value("SELECT (callee()).o = oid FROM pg_proc WHERE proname = 'callee'") is True
