"""The reads and the calls of statements with fixed values. fixed_values.txt has their results."""

import re

import pytest

SCHEMA = """
SET app.account = '7';
CREATE TABLE item (id int PRIMARY KEY, account int);
INSERT INTO item SELECT i, i % 10 FROM generate_series(1, 2000) i;
CREATE FUNCTION me() RETURNS int STABLE LANGUAGE sql AS $$SELECT current_setting('app.account')::int$$;
CREATE FUNCTION account_of(n int) RETURNS int STABLE LANGUAGE sql AS 'SELECT account FROM item WHERE id = n';
CREATE FUNCTION mine() RETURNS int[] STABLE LANGUAGE sql AS 'SELECT ARRAY[account_of(7)]';
CREATE FUNCTION loud() RETURNS int STABLE LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE 'called'; RETURN 7; END$$;
CREATE FUNCTION chosen() RETURNS SETOF int LANGUAGE sql AS 'VALUES (1998), (1999)'
"""
CALLS = ("current_setting('app.account')::int", "me()", "account_of(7)")
VALUES = (*CALLS, *(f"(SELECT {each})" for each in CALLS))


@pytest.fixture(autouse=True)
def items(pg):
    pg(SCHEMA)
    pg("ANALYZE item")


def reads(pg, statement):
    """Return the keys and the round trips in the summary of a second run, for which the catalog is cached."""
    pg(statement)
    (summary,) = pg("EXPLAIN ANALYZE " + statement)[-1]
    return tuple(map(int, re.search(r"(\d+) keys? read in (\d+) round", summary.replace(",", "")).groups()))


def test_fixed_value_bounds_an_index(pg):
    for condition in ("IN (SELECT * FROM chosen())", *(f"= {each}" for each in VALUES)):
        for statement in ("SELECT EXISTS (SELECT FROM item WHERE id {})", "UPDATE item SET account = 7 WHERE id {}"):
            keys, _ = reads(pg, statement.format(condition))
            assert keys < 10, (statement, condition)
    pg("SET app.account = ''")
    assert pg(f"SELECT id FROM item WHERE current_setting('app.account') <> '' AND id = {CALLS[0]}") == []


@pytest.mark.long
def test_lookups_with_a_fixed_value_share_round_trips(pg):
    for value in (
        *VALUES,
        "ANY (mine())",
        "ANY (ARRAY[account_of(7)] || 11)",
        "ALL (mine() || mine())",
        "coalesce(account_of(7), account_of(8))",
        "CASE WHEN b.id < 0 THEN account_of(8) ELSE 7 END",
    ):
        lookup = f"(SELECT b.id FROM item b WHERE b.id = a.id + 1 AND b.account = {value})"
        for output in (lookup, f"CASE WHEN account > 0 THEN {lookup} END"):
            query = f"SELECT count({output}) FROM item a WHERE id <= 100"
            assert pg(query) == [(10,)]
            _, round_trips = reads(pg, query)
            assert round_trips < 15, query


def test_stable_call_runs_at_its_first_use(pg):
    for value in ("loud()", "(SELECT loud())", "(SELECT id + (SELECT loud()) FROM item WHERE id = a.id)"):
        for last, notices in ((7, []), (20, ["called"])):
            pg.notices()
            pg(f"SELECT CASE WHEN id > me() THEN {value} END FROM item a WHERE id <= {last}")
            assert pg.notices() == notices, value


def test_lookup_ahead_of_its_branch_computes_no_value(pg):
    pg("CREATE FUNCTION noisy() RETURNS int STABLE LANGUAGE sql AS 'SELECT account_of(loud())'")
    for test in ("7 = noisy()", "7 = ANY (ARRAY[noisy()] || 11)"):
        for key in ("b.id", "b.id + 0"):
            lookup = f"(SELECT CASE WHEN b.id = 40 THEN {test} ELSE true END FROM item b WHERE {key} = a.id)"
            for skipped, notices in ((40, []), (41, ["called"])):
                pg.notices()
                output = f"CASE WHEN id <> me() + {skipped - 7} THEN {lookup} END"
                assert pg(f"SELECT count({output}) FROM item a WHERE id <= 60") == [(59,)]
                assert pg.notices() == notices, output


def test_cursor_has_the_settings_of_its_declaration_in_all_rows(pg):
    pg(f"BEGIN; DECLARE c CURSOR FOR SELECT {CALLS[0]}, me() FROM generate_series(1, 5000)")
    pg("SET app.account = '8'")
    assert pg("FETCH ALL FROM c") == [(7, 7)] * 5_000


def test_summary_counts_the_round_trips_of_expressions(pg):
    _, round_trips = reads(pg, "SELECT account_of(g) FROM generate_series(1, 20) g")
    assert round_trips == 20


TRIGGER = """
CREATE FUNCTION fired() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {}; RETURN NEW; END$$;
CREATE TRIGGER fired BEFORE {} ON item FOR EACH ROW EXECUTE FUNCTION fired()
"""
LABEL = "CREATE FUNCTION label(n int) RETURNS text LANGUAGE sql AS $$SELECT 'N-' || n$$"
CHANGE = "set_config('app.account', '8', false)"


@pytest.mark.parametrize(
    ("body", "event"),
    [
        ("NEW.account := length(label(NEW.id) || clock_timestamp())", "UPDATE"),
        ("RAISE NOTICE 'account %', current_setting('app.account')", "INSERT OR UPDATE"),
        (f"PERFORM {CHANGE}", "DELETE"),
    ],
)
def test_setting_bounds_an_index_beside_a_trigger_that_keeps_it(pg, body, event):
    pg(LABEL)
    pg(TRIGGER.format(body, event))
    for value in CALLS:
        keys, _ = reads(pg, f"UPDATE item SET account = 7 WHERE id = {value}")
        assert keys < 10, value


def test_setting_bounds_an_index_beside_a_volatile_function_that_keeps_it(pg):
    pg(LABEL)
    pg("CREATE FUNCTION outer_label(n int) RETURNS text STABLE LANGUAGE sql AS 'SELECT label(n)'")
    for output in ("label(id)", "outer_label(id)"):
        keys, _ = reads(pg, f"SELECT {output} FROM item WHERE id = {CALLS[0]}")
        assert keys < 10, output


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "step",
    [
        f"PERFORM pg_catalog.{CHANGE}",
        f"PERFORM FROM {CHANGE}",
        "SET app.account = '8'",
        "EXECUTE 'SET app.' || 'account = 8'",
        "PERFORM nested()",
        "PERFORM by_default()",
        "PERFORM changed FROM hiding",
        "PERFORM through_view()",
    ],
)
def test_code_that_changes_a_setting_is_seen_by_later_rows(pg, step):
    pg(f"""
        CREATE FUNCTION nested() RETURNS text LANGUAGE sql AS $$SELECT {CHANGE}$$;
        CREATE FUNCTION by_default(t text DEFAULT {CHANGE}) RETURNS text LANGUAGE sql AS 'SELECT t';
        CREATE VIEW hiding AS SELECT {CHANGE} AS changed;
        CREATE FUNCTION through_view() RETURNS text STABLE LANGUAGE sql AS 'SELECT changed FROM hiding';
        CREATE FUNCTION step() RETURNS int LANGUAGE plpgsql AS $$BEGIN {step}; RETURN 0; END$$
    """)
    pg(TRIGGER.format(step, "UPDATE"))
    for statement in ("SELECT step() FROM item WHERE {}", "UPDATE item SET account = 0 WHERE {}"):
        keys, _ = reads(pg, statement.format(f"id = {CALLS[0]}"))
        assert keys >= 2_000, statement
    if step not in ("PERFORM by_default()", "PERFORM through_view()"):  # These hide from the choice to take turns.
        pg("SET app.account = '7'")
        assert pg(f"UPDATE item SET account = {CALLS[0]} WHERE id < 3 RETURNING account") == [(7,), (8,)]
    pg("SET app.account = '7'")
    assert pg(f"SELECT {CALLS[0]}, step() FROM item WHERE id < 3") == [(7, 0), (8, 0)]


def test_subquery_for_a_setting_bounds_an_index_beside_any_trigger(pg):
    pg(TRIGGER.format("PERFORM FROM item WHERE id = 1", "UPDATE"))
    keys, _ = reads(pg, f"UPDATE item SET account = 7 WHERE id = (SELECT {CALLS[0]})")
    assert keys < 10
