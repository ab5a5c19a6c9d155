"""A search of a GIN index gives the rows of a scan, and reads few others."""

import json
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.sql.executor.key_sources import operator, streams
from argosy.sql.storage.transaction import SqlTransaction

LONG = "x" * 500
WORDS = st.sampled_from(["a", "b", "1", "", "é\x01", LONG + "a", LONG + "b"])
DOCUMENTS = st.recursive(
    WORDS | st.sampled_from([None, True, False, 0, -0.0, 1, 1.0, 1.5, 10]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORDS, inner, max_size=3),
    max_leaves=4,
).map(lambda value: f"'{json.dumps(value)}'::jsonb")
TEXTS = WORDS.map("'{}'".format) | st.just("NULL")
ARRAYS = st.lists(TEXTS, max_size=4).map(lambda items: f"ARRAY[{', '.join(items)}]::text[]")
ROWS = st.lists(st.tuples(ARRAYS | st.just("NULL"), DOCUMENTS | st.just("NULL")), min_size=8, max_size=20)
TESTS = st.one_of(
    st.builds(str.format, st.sampled_from(["tags @> {}", "tags <@ {}", "tags && {}", "{} @> tags"]), ARRAYS),
    st.builds(str.format, st.sampled_from(["{} <@ tags", "{} && tags", "doc ?| {}", "doc ?& {}"]), ARRAYS),
    st.builds(str.format, st.sampled_from(["doc @> {}", "{} <@ doc", "doc <@ {}", "doc -> 'a' @> {}"]), DOCUMENTS),
    TEXTS.map("doc ? {}".format),
)
CONDITIONS = st.lists(st.lists(TESTS, min_size=1, max_size=2).map(" AND ".join), min_size=5, max_size=8)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(
    ("keys", "id_prefix"), [("tags, doc, (doc -> 'a')", ""), ("doc jsonb_path_ops, tags", LONG)], ids=["short", "long"]
)
def test_random_searches_agree_with_a_scan(pg, run, lookups, example_settings, monkeypatch, keys, id_prefix):
    monkeypatch.setattr(operator, "BATCH_ROWS", 2)
    pg(f"CREATE TABLE t (id text PRIMARY KEY, tags text[], doc jsonb); CREATE INDEX ON t USING gin ({keys})")

    @example_settings(12)
    @given(ROWS, CONDITIONS, st.sampled_from(["", "DESC", "DESC LIMIT 3"]))
    def check(rows, conditions, order):
        values = ", ".join(f"('{n % 3}{id_prefix}{n}', {tags}, {doc})" for n, (tags, doc) in enumerate(rows))
        pg(f"INSERT INTO t VALUES {values} ON CONFLICT (id) DO UPDATE SET tags = excluded.tags, doc = excluded.doc")
        run.verify_indexes("t")
        for each in (*conditions, f"doc @> {rows[0][1]}", f"tags @> {rows[0][0]}"):
            expected = pg(f"SELECT id FROM t WHERE coalesce({each}, false) ORDER BY id {order}")
            assert pg(f"SELECT id FROM t WHERE {each} ORDER BY id {order}") == expected, each

    check()
    assert lookups


@pytest.mark.parametrize(
    ("kind", "stored", "wanted"),
    [
        ("int", "{{1,2},{3,4}}", "{4,1}"),
        ("numeric", "{1.0,100}", "{1,1e2}"),
        ("numeric(5, 2)", "{1}", "{1}"),
        ("float8", "{-0,NaN}", "{0,NaN}"),
        ("real", "{0.1}", "{0.1}"),
        ("interval", "{1 day}", "{24 hours}"),
        ("timestamptz", "{2020-01-01 01:00+01,infinity}", "{2020-01-01 00:00Z,infinity}"),
        ("char(3)", '{"a  "}', "{a}"),
        ("varchar(3)", "{a}", "{a}"),
        ("inet", "{10.0.0.1/32}", "{10.0.0.1}"),
        ("jsonb", "{[1.0]}", "{[1.00]}"),
    ],
)
def test_equal_elements_have_one_term(pg, lookups, kind, stored, wanted):
    pg(f"CREATE TABLE t (a {kind}[]); CREATE INDEX ON t USING gin (a); INSERT INTO t VALUES ('{stored}'), ('{{}}')")
    assert pg.value(f"SELECT count(*) FROM t WHERE a @> '{wanted}'::{kind}[]") == 1
    assert pg.value("SELECT count(*) FROM t WHERE a @> $1", wanted) == 1
    assert len(lookups) == 2


def test_a_partial_index_serves_only_its_rows(pg, lookups):
    pg("CREATE TABLE t (n int, a int[]); INSERT INTO t VALUES (0, '{1}'), (1, '{1}')")
    pg("CREATE INDEX i ON t USING gin (n, a) WHERE n > 0 AND a IS NOT NULL")
    assert (pg("SELECT n FROM t WHERE a @> '{1}'"), lookups) == ([(0,), (1,)], [])
    assert (pg("SELECT n FROM t WHERE a @> '{1}' AND n = 1"), lookups) == ([(1,)], ["i"])


def test_an_operand_can_be_any_expression_without_a_column(pg, lookups):
    pg("CREATE TABLE t (n int, a int[]); CREATE INDEX ON t USING gin (a)")
    pg("INSERT INTO t VALUES (1, '{1,2}'), (2, '{2}')")
    assert pg("SELECT (SELECT count(*) FROM t WHERE a @> ARRAY[o.n]) FROM t o") == [(1,), (2,)]
    assert pg("SELECT n FROM t WHERE a <@ (SELECT a FROM t WHERE n = 2)") == [(2,)]
    assert pg("SELECT n FROM t WHERE n > 5 AND a @> ARRAY[1 / $1]", 0) == []
    assert pg.error("SELECT n FROM t WHERE a @> ARRAY[1 / $1]", 0).state == "22012"


def test_the_other_dialect_creates_and_searches_an_index(run, lookups):
    run("CREATE TABLE t (id INTEGER PRIMARY KEY, doc JSONB)")
    run("""INSERT INTO t VALUES (1, '{"a": 1.0}'), (2, '["b"]')""")
    run("CREATE INDEX i ON t USING GIN (doc)")
    assert run("SELECT id FROM t WHERE doc @> ?", ['{"a": 1}']) == [(1,)]
    assert run("SELECT id FROM t WHERE jsonb_exists_any(doc, '{b,c}')") == [(2,)]
    assert lookups == ["i", "i"]


@pytest.fixture
def reads(monkeypatch):
    """Return a list that receives the number of keys in each scan page and in each batch of point reads."""
    counts = []
    scan_page = SqlTransaction.scan_page
    get_many = SqlTransaction.get_many

    def counted_page(*arguments):
        page = yield from scan_page(*arguments)
        counts.append(len(page.rows))
        return page

    def counted_values(*arguments):
        values = yield from get_many(*arguments)
        counts.append(len(values))
        return values

    monkeypatch.setattr(SqlTransaction, "scan_page", counted_page)
    monkeypatch.setattr(SqlTransaction, "get_many", counted_values)
    return counts


def test_a_common_term_does_not_make_a_search_expensive(pg, lookups, reads):
    pg("CREATE TABLE t (id int PRIMARY KEY, a int[]); CREATE INDEX i ON t USING gin (a)")
    pg("INSERT INTO t SELECT n, ARRAY[-1, n % 40] FROM generate_series(1, 4000) n")
    for condition, rows, keys_max in [
        ("a @> '{-1,7}'", 100, 400),
        ("a @> '{7}' AND a && '{-1,-2}' ORDER BY id DESC", 100, 400),
        ("a @> '{-1,99}'", 0, 64),
        ("a && '{-1,7}' ORDER BY id DESC LIMIT 5", 5, 15),
    ]:
        reads.clear()
        assert len(pg(f"SELECT id FROM t WHERE {condition}")) == rows
        assert sum(reads) <= keys_max and len(reads) <= 10, (condition, reads)
    assert "scan t by index i [" in str(pg("EXPLAIN SELECT id FROM t WHERE a @> '{99}'"))


@pytest.mark.parametrize("condition", ["a @> '{1,2}'", "a && '{2,3}'", "a <@ '{1,2}'"])
@pytest.mark.parametrize(
    ("write", "conflicts"),
    [
        ("INSERT INTO t VALUES (500, '{1,2}')", True),
        ("UPDATE t SET a = '{1,2}' WHERE id = 90", True),
        ("INSERT INTO t VALUES (500, '{8}')", False),
    ],
)
def test_a_phantom_aborts_a_serializable_transaction(pg, lookups, condition, write, conflicts):
    pg("CREATE TABLE t (id int PRIMARY KEY, a int[]); CREATE INDEX ON t USING gin (a); CREATE TABLE log (n int)")
    pg("INSERT INTO t SELECT n, '{1,9}' FROM generate_series(1, 100) n")
    pg("BEGIN ISOLATION LEVEL SERIALIZABLE")
    assert pg(f"SELECT id FROM t WHERE {condition}") == []
    other = pg.connect()
    other(write)
    assert other("TABLE log") == []
    pg("INSERT INTO log VALUES (1)")
    assert pg.error("COMMIT").state == "40001" if conflicts else pg("COMMIT") == "COMMIT"


LEXEMES = st.sampled_from(["a", "ab", "abc", "b", "é\x01", "é\x01b", LONG[:64], LONG, LONG + "a"])
QUERIES = st.recursive(
    st.builds(str.__add__, LEXEMES, st.sampled_from(["", ":*", ":*", ":A"])),
    lambda inner: (
        inner.map("!{}".format) | st.builds("({} {} {})".format, inner, st.sampled_from(["&", "|", "<->"]), inner)
    ),
    max_leaves=5,
)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("id_prefix", ["", LONG], ids=["short", "long"])
@pytest.mark.long
def test_random_text_searches_agree_with_a_scan(pg, run, lookups, example_settings, monkeypatch, id_prefix):
    monkeypatch.setattr(operator, "BATCH_ROWS", 2)
    for name in ("BATCH_ROWS", "FIRST_INTERSECTION_KEYS", "PREFIX_PAGES"):
        monkeypatch.setattr(streams, name, 2)
    pg("CREATE TABLE t (id text PRIMARY KEY, words tsvector); CREATE INDEX ON t USING gin (words)")

    @example_settings(12)
    @given(
        st.lists(st.lists(LEXEMES, max_size=4), min_size=8),
        st.lists(QUERIES, min_size=4),
        st.sampled_from(["", "DESC"]),
    )
    def check(rows, queries, order):
        for n, row in enumerate(rows):
            words = " ".join(f"{each}:{at}{'AD'[n % 2]}" for at, each in enumerate(row, 1))
            pg("INSERT INTO t VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET words = $2", f"{id_prefix}{n}", words)
        run.verify_indexes("t")
        for each in (*queries, "", "a:*", f"{LONG}:*"):
            expected = pg(f"SELECT id FROM t WHERE coalesce(words @@ $1, false) ORDER BY id {order}", each)
            assert pg(f"SELECT id FROM t WHERE $1 @@ words ORDER BY id {order}", each) == expected, each

    check()
    assert lookups


def test_a_rare_word_needs_few_keys_beside_common_words_and_prefixes(pg, reads):
    pg("CREATE TABLE t (id int PRIMARY KEY, body text); CREATE INDEX ON t USING gin (to_tsvector('english', body))")
    pg("INSERT INTO t SELECT n, 'common w' || n FROM generate_series(1, 2000) n; ANALYZE t")
    for form in (
        "t WHERE {} @@ to_tsquery($1)",
        "t, to_tsquery('english', $1) q WHERE q @@ {}",
        "t, to_tsquery($1) q WHERE q @@ {} ORDER BY id LIMIT 5",
        "(SELECT to_tsquery($1) AS q) s JOIN t ON {} @@ q",
    ):
        for query in ("w1777", "w1777:*", "common & w1777", "common <-> w1777", "w:* & w1777", "w1777:* & co:* & !x"):
            reads.clear()
            assert pg("SELECT id FROM " + form.format("to_tsvector('english', body)"), query) == [(1777,)]
            assert 0 < sum(reads) < 80, (form, query)


@pytest.mark.parametrize(
    "query", ["(a & b & c & d)" + "".join(f" | w{n}" for n in range(99)), "a & " * 200 + "a"], ids=["or", "and"]
)
def test_long_query_does_not_read_its_words_repeatedly(pg, monkeypatch, query):
    opened = Mock(wraps=streams.TermStream)
    monkeypatch.setattr(operator, "TermStream", opened)
    pg("CREATE TABLE t (words tsvector); CREATE INDEX ON t USING gin (words); INSERT INTO t VALUES ('a b c d')")
    assert pg.value("SELECT count(*) FROM t WHERE words @@ (SELECT $1::tsquery)", query) == 1
    assert 0 < opened.call_count <= 100
