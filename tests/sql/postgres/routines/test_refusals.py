"""Calls of stored functions that PostgreSQL runs, and that would give another result here."""


def test_stable_function_cannot_change_a_setting_through_the_default_of_a_parameter(pg):
    pg("CREATE FUNCTION put(v text = set_config('app.tenant', '2', false)) RETURNS text STABLE RETURN v")
    pg("CREATE FUNCTION become() RETURNS text STABLE LANGUAGE sql AS 'SELECT put()'")
    pg("SET app.tenant = '1'")
    assert pg.error("SELECT become()").state == pg.error("SELECT * FROM become()").state == "0A000"
    assert pg.value("SHOW app.tenant") == "1"
    pg("ALTER FUNCTION become VOLATILE")
    assert pg.value("SELECT become()") == "2"


def test_input_of_a_join_cannot_change_a_setting_that_the_other_reads(pg):
    pg("CREATE TABLE docs AS SELECT generate_series(1, 2) AS tenant")
    pg("CREATE VIEW mine AS SELECT * FROM docs WHERE tenant = current_setting('app.tenant')::int")
    pg("CREATE VIEW as_two AS SELECT set_config('app.tenant', '2', false) AS name")
    pg("CREATE FUNCTION become() RETURNS text STABLE LANGUAGE sql AS 'SELECT name FROM as_two'")
    pg("SET app.tenant = '1'")
    for each in ("become(), mine", "mine, as_two", "as_two, mine"):
        assert pg.error(f"SELECT * FROM {each}").state == "0A000", each
    assert pg.value("SELECT tenant FROM set_config('app.other', '2', false), mine") == 1


def test_stored_function_is_not_replaced_by_a_built_in_one_in_a_definition(pg):
    pg("CREATE FUNCTION similarity(text, text) RETURNS real IMMUTABLE LANGUAGE sql AS 'SELECT 1::real'")
    pg("CREATE TABLE words (word text)")
    for each in (
        "ALTER TABLE words ADD CHECK (similarity(word, 'a') > 0)",
        "ALTER TABLE words ADD near real GENERATED ALWAYS AS (public.similarity(word, 'a')) STORED",
        "CREATE INDEX ON words (similarity(word, 'a'))",
        "ALTER FUNCTION similarity RENAME TO sum",
    ):
        assert pg.error(each).state == "0A000", each
