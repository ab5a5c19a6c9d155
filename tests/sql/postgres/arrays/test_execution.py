"""Tests of array parameters, keys, plans, limits and memory."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.sql.base.arrays import ELEMENTS_MAX, Array, format_array, parse_array
from argosy.sql.base.datatypes.pg_types import named_type, pg_type_of
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.executor.spill.codec import BlockCodec
from argosy.sql.storage.key_encoding import encode_value

SHAPES = st.lists(st.tuples(st.integers(-1, 1), st.integers(1, 2)), min_size=1, max_size=2).map(tuple)


def arrays_of(elements):
    def fill(shape):
        count = shape[0][1] * (shape[1][1] if shape[1:] else 1)
        return st.lists(st.none() | elements, min_size=count, max_size=count).map(lambda items: Array(items, shape))

    return st.just(Array()) | SHAPES.flatmap(fill)


def plan(pg, text, *parameters):
    return "\n".join(line for (line,) in pg(f"EXPLAIN {text}", *parameters))


@pytest.fixture
def items(pg):
    pg("CREATE TABLE items (id int PRIMARY KEY, name varchar(9) UNIQUE, tags text[])")
    pg("INSERT INTO items SELECT n, 'n' || n, ARRAY['t' || n % 3] FROM generate_series(1, 300) n")


def test_keys_sort_as_arrays_do(example_settings):
    @example_settings(150)
    @given(arrays_of(st.integers(-1, 1)), arrays_of(st.integers(-1, 1)))
    def check(left, right):
        assert (encode_value(left) < encode_value(right)) is (left < right)
        assert (encode_value(left) == encode_value(right)) is (left == right)

    check()


def test_text_and_temporary_files_keep_arrays(example_settings):
    @example_settings(150)
    @given(arrays_of(st.text(' a{},"\\\n') | st.just("null")))
    def check(array):
        assert parse_array(format_array(array, str), str) == array
        rows = [(array, array.map(str.encode)), (None, Array())]
        assert BlockCodec().decode(BlockCodec().encode(rows)) == rows

    check()


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("SELECT 1 FROM items WHERE id = ANY ($1)", ["integer[]"]),
        ("SELECT 1 FROM items WHERE name <> ALL ($1) AND $2 = ANY (tags)", ["text[]", "text"]),
        ("SELECT tags[$1], tags || $2, array_append(tags, $3) FROM items", ["integer", "text[]", "text"]),
        ("SELECT 1 FROM items WHERE $1 LIKE ANY (tags) AND tags && $2", ["text", "text[]"]),
        ("SELECT * FROM unnest($1::int8[]), generate_series(1, $2)", ["bigint[]", "integer"]),
    ],
)
def test_parameter_types_are_inferred(pg, items, text, expected):
    assert [pg_type_of(each).sql_name for each in pg.prepare("", text).parameter_types] == expected


@pytest.mark.parametrize(
    ("condition", "value", "access"),
    [
        ("id = ANY ($1)", "{7,NULL,2,7,999}", "get items [id in"),
        ("id = ANY ($1::numeric[])", "{7,2,3.4}", "get items [id in"),
        ("name = ANY ($1)", "{n2,n7}", "[name in"),
        ("id = ANY (string_to_array($1, ',')::int[])", "2,7", "get items [id in"),
    ],
)
def test_any_reads_by_key(pg, items, condition, value, access):
    text = f"SELECT id FROM items WHERE {condition} ORDER BY id"
    assert access in plan(pg, text, value)
    assert pg(text, value) == [(2,), (7,)]
    assert pg(text, None) == []


def test_any_takes_a_long_array_of_a_narrower_type(pg, items):
    pg.prepare("some", "DELETE FROM items WHERE id = ANY ($1::int8[])", (named_type("int2[]").oid,))
    assert pg.execute("some", Array(range(0, 30_000, 2))).tag == "DELETE 150"
    assert pg.execute("some", Array((1, 2))).tag == "DELETE 1"


def test_lateral_subquery_reads_by_key(pg, items):
    text = "SELECT count(*) FROM items a, LATERAL (SELECT name FROM items WHERE id = a.id + 1 LIMIT 1) b"
    assert "get items [id = " in plan(pg, text)
    assert pg.value(text) == 299
    flattened = text.replace(" LIMIT 1", "")
    assert pg.value(flattened) == 299
    assert "lookup join" in plan(pg, f"{flattened} WHERE a.id < 3")


def test_array_columns_can_be_keys_and_change_their_type(pg):
    pg("CREATE TABLE t (k int[] PRIMARY KEY, v varchar(2)[] NOT NULL DEFAULT ARRAY[]::varchar[] UNIQUE)")
    pg("INSERT INTO t VALUES ('{1,NULL}', DEFAULT), ('{1}', '{a}'), ('{1,2}', ARRAY['b'])")
    assert pg.error("INSERT INTO t VALUES ('{1}', '{c}')").state == "23505"
    assert pg.error("UPDATE t SET v[2] = 'long'").state == "22001"
    assert pg.text("SELECT k FROM t WHERE k > '{1}' ORDER BY k") == [("{1,2}",), ("{1,NULL}",)]
    pg("ALTER TABLE t ALTER k TYPE numeric(2, 1)[], ADD w date[] DEFAULT '{2024-02-29}' CHECK (cardinality(w) < 2)")
    pg("INSERT INTO t VALUES ('{1}', '{c}') ON CONFLICT (k) DO UPDATE SET v[2] = excluded.v[1]")
    assert pg.text("SELECT * FROM t WHERE v = '{a,c}'") == [("{1.0}", "{a,c}", "{2024-02-29}")]
    assert pg.error("UPDATE t SET w = w || w").state == "23514"


def test_copy_reads_and_writes_arrays(pg):
    pg("CREATE TABLE t (k int PRIMARY KEY, v text[])")
    data = b'1\t{a,"b c",NULL}\n2\t\\N\n'
    pg.answers("COPY t FROM STDIN", [data])
    assert pg.answer("COPY t TO STDOUT").data == data


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "text",
    [
        f"SELECT array_fill(0, ARRAY[{ELEMENTS_MAX + 1}])",
        "SELECT array_fill(0, ARRAY[2000000000, 2000000000])",
        "SELECT array_fill(0, ARRAY[1, 1, 1, 1, 1, 1, 1])",
        f"SELECT a || a FROM array_fill(0, ARRAY[{ELEMENTS_MAX}]) a",
        "SELECT array_fill(repeat('x', 100000), ARRAY[100000])",
        "UPDATE items SET tags[2000000000] = 'x'",
        "SELECT ARRAY(SELECT generate_series(1, 9000000000))",
    ],
)
def test_size_of_an_array_is_limited(pg, items, text):
    assert pg.error(text).state == "54000"


def test_endless_functions_produce_batches(pg):
    text = "SELECT count(*) FROM (SELECT 1 FROM unnest(ARRAY[1, 2]) a, generate_series(a, 9000000000) LIMIT $1) rows"
    assert pg.value(text, 3 * BATCH_ROWS) == 3 * BATCH_ROWS


def test_arrays_are_sorted_and_grouped_in_temporary_files(pg, monkeypatch):
    text = "SELECT ARRAY[n % 500, NULLIF(n % 2, 0)], count(*) FROM generate_series(1, 2000) n GROUP BY 1 ORDER BY 1"
    expected, blocks, encode = pg(text), [], BlockCodec.encode
    monkeypatch.setattr(pg.engine.workspace, "memory_limit", 20_000)
    monkeypatch.setattr(BlockCodec, "encode", lambda codec, rows: blocks.append(rows) or encode(codec, rows))
    assert pg(text) == expected
    assert blocks and len(expected) == 500
