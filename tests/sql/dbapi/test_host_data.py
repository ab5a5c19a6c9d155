"""Tests of indexes that were built with other Unicode or time zone data, or by a release that did not record them."""

from contextlib import closing
from decimal import FloatOperation, getcontext, localcontext

import pytest

from argosy import dbapi
from argosy.sql.base import unicode
from argosy.sql.base.text_formats.zone_versions import zone_version
from argosy.sql.executor.validity import comparison, schedule
from argosy.sql.planner.stored.host_data import host_data
from argosy.sql.statements.schema import key_forms

RARE = "abc\ua7dcdef"


@pytest.fixture
def build(monkeypatch):
    monkeypatch.setattr(schedule, "needs_check", lambda *_: False)  # These rules hold until an index is checked.
    with closing(dbapi.connect(":memory:", dialect="postgres", autocommit=True)) as connection:

        def create_index(definition, record, kind="INDEX"):
            connection.execute("CREATE TABLE t (id serial PRIMARY KEY, name text, at timestamptz, zone text)")
            connection.execute("INSERT INTO t (name) SELECT 'n' || g FROM generate_series(1, 200) g")
            connection.execute("INSERT INTO t VALUES (0, $1, '2024-01-01 00:00+00', 'Europe/Paris')", (RARE,))
            with monkeypatch.context() as patch:
                patch.setattr(key_forms, "host_data", lambda table, index: record(host_data(table, index)))
                connection.execute(f"CREATE {kind} i ON t {definition}")
            return connection

        yield create_index


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "definition",
    [
        "(upper(name))",
        "(lower(name))",
        "(normalize(name))",
        "(id) WHERE name ILIKE 'a%'",
        "USING gin (name gin_trgm_ops)",
    ],
)
def test_index_without_a_record_refuses_only_disputed_texts(build, definition):
    connection = build(definition, lambda _: ())
    connection.execute("INSERT INTO t (name) VALUES ('Straße \U0001fa77')")
    assert connection.execute("SELECT id FROM t WHERE name LIKE $1", (f"%{RARE}%",)).fetchall() == [(0,)]
    statements = [f"INSERT INTO t (name) VALUES ('{RARE}')", "DELETE FROM t WHERE id = 0"]
    if definition in ("(upper(name))", "(lower(name))"):
        statements.append(f"SELECT id FROM t WHERE {definition} = '{RARE}'")
    for each in statements:
        with pytest.raises(dbapi.OperationalError, match="index i needs REINDEX"):
            connection.execute(each)
    connection.execute("REINDEX INDEX i")
    for each in statements:
        connection.execute(each)


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("at AT TIME ZONE 'Europe/Paris'", "2024-01-01 01:00"),
        ("at AT TIME ZONE zone", "2024-01-01 01:00"),
        (r"substring(name FROM '\w\w')", "ab"),
        (r"(name ~ ANY (ARRAY['^a\w']))", "true"),
        ("(at < '2030-01-01 00:00 Europe/Paris')", "true"),
        ("""(('"' || name || '"')::jsonb @? '$ ? (@ like_regex "^a")')""", "true"),
    ],
)
def test_index_with_other_data_is_not_read_until_it_is_rebuilt(build, key, value):
    connection = build(f"(({key}))", lambda versions: tuple(f"{each} before" for each in versions))
    query = f"SELECT id FROM t WHERE {key} = '{value}'"
    assert connection.execute(query).fetchall() == [(0,)]
    assert "index i is outdated" in str(connection.execute(f"EXPLAIN {query}").fetchall())
    with pytest.raises(dbapi.OperationalError, match="index i needs REINDEX"):
        connection.execute("DELETE FROM t WHERE id = 0")
    connection.execute("REINDEX TABLE t")
    assert "outdated" not in str(connection.execute(f"EXPLAIN {query}").fetchall())
    assert connection.execute("DELETE FROM t WHERE id = 0").rowcount == 1


@pytest.mark.parametrize(
    ("definition", "clauses", "is_used"),
    [
        ("(lower(name))", "WHERE lower(name) LIKE 'abc%' ORDER BY lower(name) DESC LIMIT 1", True),
        ("(lower(name))", "WHERE lower(name) > 'abcя' AND lower(name) < 'abd'", True),
        ("(md5(lower(name)))", f"WHERE md5(lower(name)) = md5('{RARE}')", False),
        ("(id) WHERE lower(name) = name", "WHERE lower(name) = name AND at IS NOT NULL", False),
        ("((at AT TIME ZONE zone))", "WHERE at AT TIME ZONE zone = '2024-01-01 01:00'", False),
    ],
)
def test_entry_that_another_python_has_misplaced_is_found(build, monkeypatch, definition, clauses, is_used):
    with monkeypatch.context() as patch:
        patch.setattr(unicode, "map_known", lambda function, text: function(text).replace("\ua7dc", "\u019b"))
        connection = build(definition, lambda _: ())
    connection.execute("INSERT INTO t (name) VALUES ('abcя')")
    assert connection.execute(f"SELECT id FROM t {clauses}").fetchall() == [(0,)]
    plan = str(connection.execute(f"EXPLAIN SELECT id FROM t {clauses}").fetchall())
    assert "index i is outdated" in plan
    assert ("by index i" in plan) == is_used


def build_with_later_case(build, monkeypatch, definition):
    with monkeypatch.context() as patch:
        patch.setattr(unicode, "map_known", lambda function, text: function(text).replace("\ua7dc", "\u019b"))
        return build(definition, lambda _: (), "UNIQUE INDEX")


@pytest.mark.parametrize(
    ("definition", "duplicate"),
    [
        ("(regexp_replace(lower(name), '[^a-z0-9\u019b]', ''))", "abcdef"),
        ("(left(name, 3)) WHERE lower(name) = name AND name < 'n'", "abc"),
        ("(left(name, 3)) WHERE lower(name) <> name", None),  # It has a surplus entry.
    ],
)
def test_unique_index_with_wrong_entries_is_refused_until_it_is_rebuilt(build, monkeypatch, definition, duplicate):
    monkeypatch.setattr(comparison, "LOOKUP_KEYS", 50)
    monkeypatch.setattr(key_forms, "host_data", lambda table, index: ())  # as before the upgrade is finalized
    connection = build_with_later_case(build, monkeypatch, definition)
    insert = "INSERT INTO t (name) VALUES ('x')"
    for each in ("BEGIN", "REINDEX INDEX i", insert, "ROLLBACK", "DELETE FROM t WHERE id = 2"):
        connection.execute(each)
    connection.execute("BEGIN")
    connection.execute("ALTER TABLE t RENAME TO u")
    with pytest.raises(dbapi.OperationalError, match="index i needs REINDEX"):
        connection.execute("INSERT INTO u (name) VALUES ('x')")
    connection.execute("ROLLBACK")
    for each in (insert, f"{insert} ON CONFLICT DO NOTHING", "UPDATE t SET name = 'x' WHERE id = 1"):
        with pytest.raises(dbapi.OperationalError, match="index i needs REINDEX"):
            connection.execute(each)
    connection.execute("REINDEX INDEX i")
    connection.execute(insert)
    if duplicate:
        with pytest.raises(dbapi.IntegrityError):
            connection.execute("INSERT INTO t (name) VALUES ($1)", (duplicate,))


@pytest.mark.parametrize(
    ("definition", "entry_count"),
    [("(lower(name))", 0), ("((at AT TIME ZONE zone))", 201), ("(md5(lower(name))) WITH (bucket_count = 4)", 201)],
)
def test_correct_unique_index_is_compared_at_most_once(build, monkeypatch, definition, entry_count):
    compared = []
    row_keys_of = comparison.row_keys_of

    def note_entries(table, index, entries):
        compared.extend(entries)
        return row_keys_of(table, index, entries)

    monkeypatch.setattr(comparison, "LOOKUP_KEYS", 50)
    monkeypatch.setattr(comparison, "row_keys_of", note_entries)
    connection = build(definition, lambda _: (), "UNIQUE INDEX")
    for name in "ab":
        for each in ("BEGIN", f"ALTER TABLE t ADD {name} int", f"INSERT INTO t (name) VALUES ('{name}')", "COMMIT"):
            connection.execute(each)
    assert len(compared) == entry_count


def test_misplaced_entry_is_not_reported_as_a_duplicate(build, monkeypatch):
    connection = build_with_later_case(build, monkeypatch, "(lower(name))")
    insert = "INSERT INTO t (name) VALUES ('abc\u019bdef') ON CONFLICT DO NOTHING"
    with pytest.raises(dbapi.OperationalError, match="index i needs REINDEX"):
        connection.execute(insert)
    connection.execute("REINDEX INDEX i")
    assert connection.execute(insert).rowcount == 1


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("first", ["INSERT INTO t (name) VALUES ('a')", "DELETE FROM t WHERE id = 1"])
@pytest.mark.parametrize("second", ["INSERT INTO t (name) VALUES ('b')", "DELETE FROM t WHERE id = 2"])
def test_unique_index_without_a_record_is_written_with_one_version_of_its_zones(build, monkeypatch, first, second):
    connection = build("((at AT TIME ZONE 'Europe/Paris'))", lambda _: (), "UNIQUE INDEX")
    connection.execute(first)
    monkeypatch.setattr(f"{host_data.__module__}.zone_version", lambda name: "another")
    with pytest.raises(dbapi.OperationalError, match="other time zone data has written it"):
        connection.execute(second)
    connection.execute("REINDEX INDEX i")
    assert connection.execute(second).rowcount == 1


def test_sigma_before_a_later_letter_is_disputed(build):
    connection = build("(lower(name))", lambda _: ())
    with pytest.raises(dbapi.OperationalError, match="index i needs REINDEX"):
        connection.execute("SELECT id FROM t WHERE lower(name) = lower('ΔΣ\U0001df25')").fetchall()


def test_later_capital_in_a_name_is_not_folded():
    with closing(dbapi.connect(":memory:")) as connection:
        assert connection.execute(f"SELECT 1 AS Ä{RARE}").description[0][0] == f"ä{RARE}"


def test_version_of_a_zone_follows_its_rules():
    assert zone_version("US/Eastern") == zone_version("America/New_York") != zone_version("America/Detroit")
    assert zone_version("UTC") == ""


def test_decimal_context_of_the_program_neither_matters_nor_changes():
    with closing(dbapi.connect(":memory:")) as connection, localcontext(prec=6, traps=[FloatOperation]) as context:
        query = "SELECT extract(epoch FROM interval '400 days 1 second'), CAST(? AS INTEGER)"
        assert connection.execute(query, (1.5,)).fetchone() == (34_560_001, 2)
        assert getcontext() is context
