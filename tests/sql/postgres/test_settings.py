"""SET, SHOW and the functions of settings on PostgreSQL connections."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.state import CUSTOM_SETTINGS_MAX


@pytest.mark.parametrize(
    ("statement", "name", "shown"),
    [
        ("SET statement_timeout = 90000", "statement_timeout", "90s"),
        ("SET lock_timeout TO '0.5min'", "lock_timeout", "30s"),
        ("SET TIME ZONE 'europe/paris'", "TimeZone", "Europe/Paris"),
        ("SET TIME ZONE 'etc/utc'", "TimeZone", "Etc/UTC"),
        ("SET TIME ZONE 'cet'", "TimeZone", "CET"),
        ("SET TIME ZONE -7", "TimeZone", "<-07>+07"),
        ("SET TIME ZONE INTERVAL '+05:30' HOUR TO MINUTE", "TimeZone", "<+05:30>-05:30"),
        ("SET datestyle TO 'iso'", "DateStyle", "ISO, MDY"),
        ("SET NAMES 'latin1'", "client_encoding", "LATIN1"),
        ("SET search_path TO app, public", "search_path", "app, public"),
        ("SET default_transaction_isolation = 'read committed'", "transaction_isolation", "serializable"),
        ("SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY", "transaction_read_only", "on"),
        ("SELECT set_config('app.Tenant', '7', false)", "app.tenant", "7"),
    ],
)
def test_values_are_shown_in_their_standard_spelling(pg, statement, name, shown):
    pg(statement)
    answer = pg.answer(f"SHOW {name}")
    assert (answer.columns, answer.rows, pg.value("SELECT current_setting($1)", name)) == ((name,), [(shown,)], shown)


@pytest.mark.parametrize(
    ("statement", "state"),
    [
        ("SET absent = 1", "42704"),
        ("SELECT current_setting('a.absent')", "42704"),
        ("SET server_version = '9'", "55P02"),
        ("SET statement_timeout = 'soon'", "22023"),
        ("SET TIME ZONE 'Nowhere/Land'", "22023"),
        ("SET TIME ZONE 99", "22023"),
        ("SET datestyle = 'German'", "0A000"),
        ("SET datestyle = 'SQL, DMY'", "0A000"),
        ("SELECT set_config('search_path', 'a b', false)", "22023"),
        ("SET ROLE other", "0A000"),
        ("SELECT set_config('a..b', '', false)", "42602"),
    ],
)
def test_refused_settings(pg, statement, state):
    assert pg.error(statement).state == state


def test_settings_roll_back_and_local_ones_end_with_the_transaction(pg):
    show = "SELECT current_setting('a.x', true), current_setting('a.y', true)"
    assert pg(show) == [(None, None)]
    pg("BEGIN; SET a.x = 'kept'; SET LOCAL a.x = 'local'; SAVEPOINT s; SET a.y = 'undone'; ROLLBACK TO s")
    assert pg(show) == [("local", "")]
    pg("COMMIT")
    pg.error("SET a.x = 'failed'; SELECT 1 / 0")
    pg("SELECT set_config('a.y', 'local', true)")
    assert pg(show) == [("kept", "")]


def test_startup_options_are_reported_and_restored_by_reset(pg):
    pg = pg.connect(options=r"-c statement_timeout=2s --application-name=a\ b", TimeZone="Asia/Tokyo")
    first = pg.session.changed_parameters()
    assert (first["TimeZone"], first["application_name"], pg.session.state.settings.statement_timeout) == (
        "Asia/Tokyo",
        "a b",
        2.0,
    )
    pg("BEGIN; SET TIME ZONE 'UTC'; SET idle_in_transaction_session_timeout = 1500")
    assert (pg.session.changed_parameters(), pg.session.idle_timeout()[0]) == ({"TimeZone": "UTC"}, 1.5)
    pg("COMMIT")
    assert (pg.session.changed_parameters(), pg.session.idle_timeout()) == ({}, None)
    pg("RESET ALL")
    assert pg.session.changed_parameters() == {"TimeZone": "Asia/Tokyo"}
    assert pg.text("SELECT timestamptz '2024-01-01 00:00Z'") == [("2024-01-01 09:00:00+09",)]
    with pytest.raises(SqlError, match="42601"):
        pg.connect(options="-x")


def test_text_formats_follow_their_settings(pg):
    pg("SET intervalstyle = iso_8601; SET extra_float_digits = 0; SET bytea_output = escape")
    query = r"SELECT interval '14 mons -3 days 4:05:06.5', interval '0', 0.1::float8 + 0.2::float8, '\x615c00'::bytea"
    assert pg.text(query) == [("P1Y2M-3DT4H5M6.5S", "PT0S", "0.3", r"a\\\000")]


def test_client_min_messages_hides_notices(pg):
    pg("SET client_min_messages = error")
    pg("COMMIT")
    assert pg.notices() == []


def test_custom_settings_are_bounded(pg):
    query = f"SELECT set_config('a.n' || g::text, '', false) FROM generate_series(0, {CUSTOM_SETTINGS_MAX}) g"
    assert pg.error(query).state == "54000"


def test_null_resets_a_setting(pg):
    pg("SET a.tenant = '7'")
    assert (pg.value("SELECT set_config('a.tenant', NULL, false)"), pg.value("SHOW a.tenant")) == ("", "")


def test_the_order_of_dates_is_reported_and_applies_to_parameters_and_copy(pg):
    pg = pg.connect(DateStyle="iso, dmy")
    assert pg.session.changed_parameters()["DateStyle"] == "ISO, DMY"
    pg("CREATE TABLE t (d date, m timestamp); INSERT INTO t VALUES ('1/2/2024', '1/2/2024')")
    pg("INSERT INTO t VALUES ($1, $2)", "1/2/2024", "1/2/2024")
    pg.answers("COPY t FROM STDIN", [b"1/2/2024\t1/2/2024\n"])
    pg("SET DateStyle = US; INSERT INTO t VALUES ('2/1/2024', '2/1/2024')")
    assert pg.session.changed_parameters() == {"DateStyle": "ISO, MDY"}
    assert pg.text("SELECT d, m, count(*) FROM t GROUP BY d, m") == [("2024-02-01", "2024-02-01 00:00:00", "4")]
