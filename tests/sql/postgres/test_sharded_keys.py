"""Hash-sharded primary keys and indexes in both dialects."""

from collections import Counter

import pytest

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE, bucket_start
from argosy.sql.base.errors import SqlError
from argosy.sql.integrity.check import SqlCheck
from argosy.sql.storage.buckets import Buckets
from argosy.sql.storage.key_encoding import encode_value, index_prefix
from tests.sql.support.distortion import distort_plans

PREFIX = index_prefix(300, 1)


@pytest.fixture(params=["run", "pg"])
def sql(request):
    return request.getfixturevalue(request.param)


def counts(pg):
    rows = pg("SELECT relname, reloptions[1] FROM pg_class WHERE reloptions IS NOT NULL")
    return {name: int(option.removeprefix("bucket_count=")) for name, option in rows}


def assert_sound(pg):
    check = SqlCheck(pg.engine.workspace)
    pg.wait(pg.engine.database.run(check.check_database))
    assert check.report.is_sound


def test_the_stored_form_never_changes():
    keys = [Buckets(PREFIX, 16).stored_key(PREFIX + encode_value(each)) for each in (1, 2, "a")]
    assert [each.hex() for each in keys] == ["22012c2101600b2101", "22012c210160032102", "22012c2101600648610101"]
    assert bucket_start(SQL_SPACE + keys[0]) == SQL_SPACE + keys[0][:7]
    assert not any(map(bucket_start, (USER_SPACE + keys[0], SQL_SPACE, SQL_SPACE + PREFIX + encode_value(96))))


@pytest.mark.parametrize("step", [1, 16, 1_000_000])
def test_rising_keys_spread_evenly(step):
    buckets = Buckets(PREFIX, 16)
    sizes = Counter(buckets.stored_key(PREFIX + encode_value(step * each))[:7] for each in range(3_200))
    assert len(sizes) == 16 and max(sizes.values()) < 260


def test_definitions_survive_reflection(sql, run, pg):
    sql("CREATE TABLE t (k int PRIMARY KEY WITH (bucket_count = 2), u int UNIQUE WITH (bucket_count = '3') DEFERRABLE)")
    sql("CREATE INDEX i ON t (u) WITH (fillfactor = 70, bucket_count = 4) WHERE u > 0")
    sql("CREATE TABLE hidden (a int) WITH (bucket_count = 256)")
    sql("CREATE TABLE late (a int, b int)")
    sql("ALTER TABLE late ADD PRIMARY KEY (a) WITH (bucket_count = 5), ADD UNIQUE (b) WITH (bucket_count = 6)")
    expected = {"t": 2, "t_pkey": 2, "t_u_key": 3, "i": 4, "hidden": 256, "late": 5, "late_pkey": 5, "late_b_key": 6}
    assert counts(pg) == expected
    assert pg.value("SELECT pg_get_indexdef('i'::regclass)").endswith("(u) WITH (bucket_count='4') WHERE (u > 0)")
    for table in ("t", "hidden", "late"):
        statements = run(f"SHOW CREATE TABLE {table}")
        run(f"DROP TABLE {table}")
        for _, each in statements:
            run(each)
    pg("CREATE TABLE c (LIKE late INCLUDING ALL)")
    sql("CREATE TABLE d WITH (bucket_count = 7) AS SELECT 1 AS a")
    assert counts(pg) == expected | {"c": 5, "c_pkey": 5, "c_b_key": 6, "d": 7}


@pytest.mark.parametrize("value", ["", "= 0", "= 1", "= -4", "= 257", "= 2.5", "= many", "= 2, bucket_count = 2"])
def test_an_invalid_count_is_refused(sql, value):
    for head in ("CREATE TABLE t (a int) WITH", "CREATE INDEX ON t (a) WITH", "ALTER INDEX i SET"):
        with pytest.raises(SqlError) as caught:
            sql(f"{head} (bucket_count {value})")
        assert caught.value.state == "22023"


def test_gin_indexes_are_refused(pg):
    pg("CREATE TABLE t (a int UNIQUE, j jsonb); CREATE INDEX g ON t USING gin (j)")
    for head in ("CREATE INDEX ON t USING gin (j) WITH", "ALTER INDEX g SET"):
        assert pg.error(f"{head} (bucket_count = 2)").state == "0A000"


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("key", ["INTEGER PRIMARY KEY", "SERIAL PRIMARY KEY", "SERIAL"])
def test_a_conversion_keeps_rows_and_generated_keys(sql, run, pg, key):
    run(f"CREATE TABLE t (k {key}, v INTEGER CONSTRAINT u UNIQUE)")
    run("INSERT INTO t (v) SELECT * FROM generate_series(1, 30)")
    for value, count in enumerate((4, 9, None), 31):
        action = f"SET (bucket_count = {count})" if count else "RESET (bucket_count)"
        sql(f"ALTER TABLE t {action}")
        sql(f"ALTER INDEX u {action}")
        assert counts(pg).get("t") == counts(pg).get("u") == count
        run(f"INSERT INTO t (v) VALUES ({value})")
        assert sql("SELECT k, v FROM t") == [(each, each) for each in range(1, value + 1)]
        assert pg.error("INSERT INTO t VALUES (99, 7)").state == "23505"
        assert_sound(pg)


@pytest.mark.parametrize("page_rows", [1, 100])
@pytest.mark.parametrize(("constraint", "length"), [("PRIMARY KEY", KEY_BYTES_MAX - 13), ("UNIQUE", 500)])
def test_long_keys_are_found_and_ordered(pg, monkeypatch, page_rows, constraint, length):
    monkeypatch.setattr("argosy.sql.storage.buckets.SCAN_ROWS_MAX", page_rows)
    distort_plans(monkeypatch, "indexes")
    values = ["x" * length + f"{each:03}" for each in range(12)]
    pg(f"CREATE TABLE t (v text {constraint} WITH (bucket_count = 3)); CREATE TABLE c (v text REFERENCES t (v))")
    for each in values:
        pg("INSERT INTO t VALUES ($1)", each)
    assert pg("SELECT v FROM t WHERE v > $1 ORDER BY v LIMIT 4", values[2] + "x" * 9) == list(zip(values[3:7]))
    assert pg("SELECT v FROM t WHERE v <= $1 ORDER BY v DESC LIMIT 9", values[5]) == list(zip(values[5::-1]))
    assert pg("INSERT INTO c SELECT v FROM t WHERE v = $1", values[4]) == "INSERT 0 1"
    for extra in range(1, 6):
        assert pg("SELECT v FROM t WHERE v = $1", values[4] + "x" * extra) == []
        assert pg.error("INSERT INTO c VALUES ($1)", values[4] + "x" * extra).state == "23503"


def test_equal_values_share_a_bucket(pg):
    pg("CREATE TABLE t (n numeric, r float8, j jsonb, PRIMARY KEY (n, r, j) WITH (bucket_count = 256))")
    pg("INSERT INTO t VALUES (1, 0, '[1]')")
    assert pg.error("INSERT INTO t VALUES (1.00, '-0', '[1.0]')").state == "23505"


def test_a_gin_index_finds_sharded_rows_in_order(pg, monkeypatch):
    distort_plans(monkeypatch, "indexes")
    pg("CREATE TABLE t (k int PRIMARY KEY, a int[]) WITH (bucket_count = 4); CREATE INDEX g ON t USING gin (a)")
    pg("INSERT INTO t SELECT n, ARRAY[n % 10] FROM generate_series(1, 40) n")
    assert pg("SELECT k FROM t WHERE a @> '{3}' OR k = 20 ORDER BY k DESC") == list(zip((33, 23, 20, 13, 3)))
    assert_sound(pg)


def test_the_optimizer_counts_the_buckets_and_needs_no_sort(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER) WITH (bucket_count = 8)")
    run("CREATE INDEX sharded ON t (v) WITH (bucket_count = 8)")
    run("CREATE INDEX plain ON t (v)")
    assert "by index plain" in str(run("EXPLAIN SELECT k FROM t WHERE v = 1"))
    plan = str(run("EXPLAIN SELECT * FROM t ORDER BY k DESC LIMIT 3"))
    assert "in 8 buckets backwards" in plan and "sort" not in plan


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("batch_size", [2], indirect=True)
@pytest.mark.parametrize(
    "key",
    [
        "-n * 0.5",
        "CASE n WHEN 3 THEN 'NaN' ELSE n::float8 END",
        "CASE n WHEN 3 THEN 'infinity' ELSE to_timestamp(n) END",
        "md5(n::text)::uuid",
        "n::char(4)",
        "n * interval '11 days'",
        "to_jsonb(n * 1.0)",
        "ARRAY[n]",
    ],
)
def test_a_pushed_filter_keeps_the_order_of_any_key(pg, batch_size, key):
    pg(f"CREATE TABLE t AS SELECT {key} AS k, n FROM generate_series(1, 20) n; ALTER TABLE t ADD PRIMARY KEY (k)")
    expected = pg("SELECT n FROM t WHERE n <> 7")
    pg("ALTER INDEX t_pkey SET (bucket_count = 3)")
    assert pg("SELECT n FROM t WHERE n <> 7") == expected
