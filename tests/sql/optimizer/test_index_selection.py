"""Tests of access path selection: the choice of index, index-only scans, and orders that need no sort."""

import re
from decimal import Decimal
from operator import eq, ge, gt, le, lt

import pytest

from argosy.sql.executor import scan


@pytest.fixture
def table(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b TEXT, c REAL, u INTEGER UNIQUE)")
    run("CREATE INDEX by_a ON t (a)")
    run("CREATE INDEX by_ab ON t (a, b)")
    run("CREATE INDEX by_c ON t (c)")
    run("CREATE TABLE w (x INTEGER, y INTEGER, z TEXT, PRIMARY KEY (x, y))")
    run("CREATE INDEX by_z ON w (z)")
    rows = [
        (k, k % 5 if k % 7 else None, f"b{k % 3}", None if k % 4 == 0 else k / 2, k * 2 if k % 9 else None)
        for k in range(40)
    ]
    run.execute_many("INSERT INTO t VALUES (?, ?, ?, ?, ?)", rows)
    run.execute_many("INSERT INTO w VALUES (?, ?, ?)", [(k % 6, k, f"b{k % 4}") for k in range(30)])
    return run


def scan_line(run, text):
    """Return the last line of the plan, which is the scan, without its column list."""
    return run.plan(text)[-1].strip().split(" columns ")[0]


@pytest.mark.parametrize(
    ("where", "line"),
    [
        ("k = 1 AND u = 2 AND a = 3", "get t [k = 1]"),
        ("k IN (1, 3) AND u = 2", "get t [k in (1, 3)]"),
        ("k > 1 AND u = 2", "get t by index t_u_key [u = 2]"),
        ("u IN (2, 4) AND a = 1", "get t by index t_u_key [u in (2, 4)]"),
        ("k > 1 AND a = 3", "scan t by index by_a [a = 3 and k > 1]"),
        ("a = 3 AND b = 'b1'", "scan t by index by_ab [a = 3 and b = 'b1']"),
        ("a = 3 AND b > 'b'", "scan t by index by_ab [a = 3 and b > 'b']"),
        ("a IN (1, 2) AND b = 'b1'", "scan t by index by_ab [a in (1, 2) and b = 'b1']"),
        ("a = 1 OR a = 4", "scan t by index by_a [a in (1, 4)]"),
        ("c < 5.0", "scan t by index by_c [c < 5.0]"),
        ("c >= 2.0 AND c < 5.0 AND k > 3", "scan t by index by_c [c >= 2.0 and c < 5.0]"),
        ("k > 3 AND c > 1.0", "scan t [k > 3]"),
        ("a = 1 OR b = 'b1'", "scan t [all]"),
        ("u > 4 AND u <= 20", "scan t by index t_u_key [u > 4 and u <= 20]"),
        ("u = NULL", "scan t [all]"),
        ("a IS NULL", "scan t by index by_a [a is null]"),
        ("a IS NULL AND b = 'b1'", "scan t by index by_ab [a is null and b = 'b1']"),
        ("a = 3 OR a IS NULL", "scan t by index by_a [a in (3, NULL)]"),
        ("u IS NULL AND k > 9", "scan t by index t_u_key [u is null]"),
        ("u IN (4, 6) OR u IS NULL", "scan t by index t_u_key [u in (4, 6, NULL)]"),
        ("k IS NULL", "scan t [all]"),
        ("c = 5", "scan t by index by_c [c = 5.0]"),
        ("c > 2 AND 5 >= c", "scan t by index by_c [c >= 2.0 and c <= 5.0]"),
        ("c IN (3, 4.5)", "scan t by index by_c [c in (3.0, 4.5)]"),
        ("k = 1.0", "get t [k = 1]"),
        ("k = 1.5", "get t [k = 2]"),
        ("k IN (1.0, 2.5, 7)", "get t [k in (1, 2, 7)]"),
        ("k BETWEEN 1.5 AND 1e30", "scan t [k >= 2 and k <= 9223372036854775807]"),
        ("-1e30 < u AND u < 5.0", "scan t by index t_u_key [u >= -9223372036854775808 and u <= 5]"),
        ("c = CAST(1.5 AS NUMERIC)", "scan t by index by_c [c = 1.5]"),
        ("c = CAST(NULL AS INTEGER)", "scan t by index by_c [c = NULL]"),
    ],
)
def test_index_is_chosen_in_order_of_preference(table, where, line):
    text = f"SELECT * FROM t WHERE {where}"
    assert scan_line(table, text) == line
    table("CREATE TABLE plain (k INTEGER PRIMARY KEY, a INTEGER, b TEXT, c REAL, u INTEGER)")
    table("INSERT INTO plain SELECT * FROM t")
    assert sorted(table(text)) == sorted(table(f"SELECT * FROM plain WHERE {where}"))


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("SELECT k, a FROM t WHERE a = 3", "scan t by index by_a alone [a = 3]"),
        ("SELECT b FROM t WHERE a = 3", "scan t by index by_ab alone [a = 3]"),
        ("SELECT u, k FROM t WHERE u = 4", "get t by index t_u_key alone [u = 4]"),
        ("SELECT k FROM t WHERE a = 3 AND c > 1.0", "scan t by index by_a [a = 3]"),
        ("SELECT a FROM t ORDER BY a", "scan t by index by_a alone [all]"),
        ("SELECT * FROM t ORDER BY c DESC LIMIT 4", "scan t by index by_c [all] backwards few: 4"),
        ("SELECT * FROM t WHERE a = 2 ORDER BY b LIMIT 3", "scan t by index by_ab [a = 2] few: 3"),
        (
            "SELECT * FROM t WHERE a IN (1, 2) ORDER BY a DESC, b DESC, k DESC",
            "scan t by index by_ab [a in (1, 2)] backwards",
        ),
        ("SELECT * FROM t WHERE k IN (30, 2, 7) ORDER BY k DESC", "get t [k in (30, 2, 7)] backwards"),
        ("SELECT * FROM t WHERE u IN (30, 2, 7) ORDER BY u", "get t by index t_u_key [u in (30, 2, 7)]"),
    ],
)
def test_index_only_and_ordered_scans_need_no_sort(table, text, line):
    assert scan_line(table, text) == line
    assert not any(each.strip().startswith("sort") for each in table.plan(text))
    table("CREATE TABLE plain (k INTEGER PRIMARY KEY, a INTEGER, b TEXT, c REAL, u INTEGER)")
    table("INSERT INTO plain SELECT * FROM t")
    rows, expected = table(text), table(text.replace("FROM t", "FROM plain"))
    assert rows == expected if "ORDER" in text else sorted(rows) == sorted(expected)


@pytest.mark.parametrize("lookup_limit", [1, 1_000])
@pytest.mark.parametrize(
    ("where", "line"),
    [
        ("k IN (SELECT y FROM w WHERE y < 5)", "get t [k in subquery 1]"),
        ("k IN (SELECT y / 2.0 FROM w)", "get t [k in subquery 1]"),
        ("k IN (SELECT y FROM w) AND u = 4", "get t by index t_u_key [u = 4]"),
        ("k IN (SELECT y FROM w) AND k = 4", "get t [k = 4]"),
        ("k IN (SELECT y FROM w) OR k = 33", "get t [k in (all of(subquery 1), 33)]"),
        ("b IN (SELECT z FROM w WHERE x = 1) AND a IN (1, 3)", "scan t by index by_a [a in (1, 3)]"),
        ("a = 2 AND b IN (SELECT z FROM w)", "scan t by index by_ab [a = 2 and b in subquery 1]"),
        (
            "a IN (SELECT y FROM w UNION SELECT NULL) AND b > 'b0'",
            "scan t by index by_ab [a in subquery 1 and b > 'b0']",
        ),
        ("c IN (SELECT y FROM w WHERE y > 40)", "scan t by index by_c [c in subquery 1]"),
        ("k NOT IN (SELECT y FROM w)", "scan t [all]"),
        ("k IN (SELECT y FROM w WHERE w.x = t.a)", "scan t [all]"),
    ],
)
def test_in_subquery_values_are_used_as_lookup_keys(table, monkeypatch, lookup_limit, where, line):
    """With more values than the limit, the table is scanned from the first value to the last."""
    monkeypatch.setattr(scan, "KEYS_MAX", lookup_limit)
    monkeypatch.setattr(scan, "SPANS_MAX", lookup_limit)
    text = f"SELECT * FROM t WHERE {where}"
    assert line in [each.strip().split(" columns ")[0] for each in table.plan(text)]
    table("CREATE TABLE plain (k INTEGER PRIMARY KEY, a INTEGER, b TEXT, c REAL, u INTEGER)")
    table("INSERT INTO plain SELECT * FROM t")
    opaque = re.sub(r"^(\w+) (NOT )?IN \(S", r"COALESCE(\1) \2IN (S", where).replace("t.a", "plain.a")
    assert sorted(table(text), key=str) == sorted(table(f"SELECT * FROM plain WHERE {opaque}"), key=str)


def test_min_and_max_read_the_first_or_last_row(table):
    for text, line in {
        "SELECT max(k) FROM t": "scan t [all] backwards few: 1",
        "SELECT min(k) FROM t WHERE k > 3 AND b = 'b1'": "scan t [k > 3] few: 1",
        "SELECT max(a) FROM t": "scan t by index by_a alone [all] backwards few: 1",
        "SELECT min(a) FROM t": "scan t by index by_a alone [all] few: 1",
        "SELECT min(b) FROM t": "scan t [all]",
        "SELECT max(a) FROM t WHERE c > 3.0": "scan t by index by_c [c > 3.0]",
        "SELECT min(k), max(k) FROM t": "scan t [all] backwards few: 1",
        "SELECT min(k), max(a), min(a), max(u), max(c) FROM t": "scan t by index by_c alone [all] backwards few: 1",
        "SELECT max(k), min(k) FROM t WHERE k > 3 AND b = 'b1'": "scan t [k > 3] few: 1",
        "SELECT max(k), count(*) FROM t": "scan t [all]",
        "SELECT min(y) FROM w WHERE x = 2": "scan w [x = 2]",
    }.items():
        assert scan_line(table, text) == line
        columns, rest = text.removeprefix("SELECT ").split(" FROM ")
        assert table(text) == table(f"SELECT {columns} FROM (SELECT * FROM {rest} LIMIT 99) s")
    table("DELETE FROM t WHERE a IS NOT NULL")
    assert table("SELECT max(a) FROM t") == table("SELECT min(a) FROM t") == [(None,)]
    assert table("SELECT min(a), max(a), max(k) = 35 FROM t") == [(None, None, True)]
    table("DELETE FROM t")
    assert table("SELECT max(k) FROM t") == [(None,)]
    assert table("SELECT min(k), max(k) FROM t") == [(None, None)]


@pytest.mark.parametrize(
    ("pattern", "condition"),
    [
        ("ab%", ">= 'ab' and k < 'ac'"),
        ("ab_%d", ">= 'ab' and k < 'ac'"),
        ("ab", ">= 'ab' and k < 'ac'"),
        ("é%", ">= 'é' and k < 'ê'"),
        ("%b", None),
        ("", None),
        ("a\ud7ff%", None),
        ("\U0010ffff%", None),
    ],
)
def test_like_prefix_becomes_a_span(run, pattern, condition):
    texts = ["", "a", "ab", "abc", "abcd", "ab\U0010ffff", "ac", "aB", "b", "é", "éa", "ê", "a\ud7ffx", "\U0010ffffx"]
    run("CREATE TABLE s (k TEXT PRIMARY KEY)")
    run.execute_many("INSERT INTO s VALUES (?)", [(each,) for each in texts])
    text = f"SELECT k FROM s WHERE k LIKE '{pattern}'"
    assert scan_line(run, text) == ("scan s [all]" if condition is None else f"scan s [k {condition}]")
    assert run(text) == run("SELECT k FROM s WHERE k LIKE ?", (pattern,))


def test_sort_remains_when_no_index_provides_the_order(table):
    for text in (
        "SELECT * FROM t ORDER BY a",  # The index would require a lookup for every row.
        "SELECT a FROM t ORDER BY a NULLS LAST",
        "SELECT a, b FROM t ORDER BY a, b DESC",
    ):
        assert any(each.strip().startswith("sort") for each in table.plan(text)), text
    assert table("SELECT a FROM t ORDER BY a NULLS LAST LIMIT 1") == [(0,)]


def test_lookup_join_uses_a_secondary_index(table):
    unique = "SELECT t.k, w.y FROM w JOIN t ON t.u = w.y WHERE w.x = 2"
    assert table.plan(unique)[1].strip() == "lookup join on w.y = t.u"
    several = "SELECT w.y, t.k FROM t JOIN w ON w.z = t.b AND w.y > t.k AND w.x = t.a WHERE t.a = 1"
    assert table.plan(several)[1].strip() == "lookup join on t.b = w.z and t.a = w.x where (w.y > t.k)"
    with_residual = "SELECT w.y, t.k FROM t JOIN w ON w.z = t.b AND w.y = t.u WHERE t.a IN (1, 2)"
    assert table.plan(with_residual)[1].strip() == "lookup join on t.b = w.z where (t.u = w.y)"
    by_name = "SELECT w.y, t.k FROM t LEFT JOIN w ON w.z = t.b AND w.y < 9 WHERE t.a = 1"
    assert table.plan(by_name)[1].strip() == "lookup left join on t.b = w.z"
    rows = [sorted(table(text)) for text in (unique, several, with_residual, by_name)]
    for name in ("by_z", "by_a", "by_ab", "t_u_key"):
        table(f"DROP INDEX {name}")
    assert [sorted(table(text)) for text in (unique, several, with_residual, by_name)] == rows
    assert all(rows)


def test_update_and_delete_use_an_index(table):
    assert scan_line(table, "UPDATE t SET c = 0 WHERE a = 3") == "scan t by index by_a [a = 3]"
    assert scan_line(table, "DELETE FROM w WHERE z = 'b1'") == "scan w by index by_z alone [z = 'b1']"
    count = table("SELECT count(*) FROM t WHERE a = 3")[0][0]
    assert table("UPDATE t SET a = a + 1 WHERE a = 3") == count
    assert table("DELETE FROM w WHERE z = 'b1'") == 8
    table.verify_indexes("t")
    table.verify_indexes("w")


def test_index_lookup_rechecks_rows_that_changed_after_the_scan(table, monkeypatch):
    monkeypatch.setattr(scan, "LOOKUP_KEYS", 2)
    table("BEGIN")
    result = table._run(table.session.execute("SELECT * FROM t WHERE a = 3"))
    assert len(table._run(result.next())) == 2
    assert table("UPDATE t SET a = 4 WHERE a = 3") == 7
    while not result.exhausted:
        assert not table._run(result.next())


def test_building_index_is_not_used_for_reads(table, monkeypatch):
    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 7)

    def stop(done, total):
        raise KeyError

    table.session.progress = stop
    with pytest.raises(KeyError):
        table("CREATE INDEX by_b ON t (b)")
    assert scan_line(table, "SELECT * FROM t WHERE b = 'b1'") == "scan t [all]"
    assert len(table("SELECT * FROM t WHERE b = 'b1'")) == 13


def test_integer_bound_on_real_key_compares_exactly(run):
    run("CREATE TABLE r (k REAL PRIMARY KEY)")
    last = 2**53  # The next integer is not representable as a REAL.
    run.execute_many("INSERT INTO r VALUES (?)", [(float(each),) for each in (1, last, last + 2)])
    for sign, expected in (("=", []), ("<", [1, last]), ("<=", [1, last]), (">", [last + 2]), (">=", [last + 2])):
        assert run(f"SELECT k FROM r WHERE k {sign} ?", (last + 1,)) == [(each,) for each in expected], sign
        assert run(f"SELECT k FROM r WHERE k {sign} {last + 1}") == [(each,) for each in expected], sign
    assert run("SELECT k FROM r WHERE k < 3 OR k = ?", (last,)) == [(1,), (last,)]
    assert run("EXPLAIN SELECT k FROM r WHERE k = ?", (1,))[-1][0].startswith("  get r [k = nearest_REAL(?1)]")


@pytest.mark.parametrize("key", ["PRIMARY KEY (s, i)", "PRIMARY KEY (k)"])
@pytest.mark.parametrize("condition", ["i = ?", "i >= ?", "i IN (?, 1)"])
def test_column_after_a_truncated_bound_is_still_compared(run, key, condition):
    """The larger number makes the bound exceed the key size limit, and the smaller one does not."""
    text = "x" * 385
    run(f"CREATE TABLE l (k INTEGER, s TEXT, i INTEGER, {key})")
    run("CREATE INDEX li ON l (s, i)")
    run("INSERT INTO l VALUES (1, ?, 7)", (text,))
    assert run(f"SELECT i FROM l WHERE {condition} AND s = ?", (2**62, text)) == []
    assert run(f"DELETE FROM l WHERE {condition} AND s = ?", (2**62, text)) == 0
    assert run(f"DELETE FROM l WHERE {condition} AND s = ?", (7, text)) == 1


@pytest.mark.parametrize("kind", ["INTEGER", "REAL", "NUMERIC"])
def test_key_spans_match_comparisons_across_numeric_types(run, kind):
    convert = {"INTEGER": int, "REAL": float, "NUMERIC": Decimal}[kind]
    largest = 2**63 - 1
    keys = {convert(each) for each in (-largest, -3, -2, -1, 0, 1, 2, 3, 2**53, 2**53 + 1, largest // 2)}
    keys |= {convert(each) for each in ("0.1", "0.5", "2.5")} if kind != "INTEGER" else {largest}
    bounds = [
        1,
        1.0,
        0.5,
        1.5,
        2.5,
        -0.5,
        -1.5,
        0.1,
        Decimal("0.1"),
        2**53 + 1,
        2.0**53,
        2.0**63,
        1e300,
        -1e300,
        5e-324,
    ]
    bounds += [Decimal("1E+400"), Decimal("-1E+400"), Decimal(largest), Decimal("2.50")]
    run(f"CREATE TABLE n (k {kind} PRIMARY KEY)")
    run.execute_many("INSERT INTO n VALUES (?)", [(each,) for each in keys])
    for sign, compare in {"=": eq, "<": lt, "<=": le, ">": gt, ">=": ge}.items():
        for each in bounds:
            exact_bound = Decimal(repr(each)) if kind == "NUMERIC" and isinstance(each, float) else each
            expected = sorted((key,) for key in keys if compare(key, exact_bound))
            assert run(f"SELECT k FROM n WHERE k {sign} ?", (each,)) == expected, (sign, each)
            assert "[all]" not in str(run(f"EXPLAIN SELECT k FROM n WHERE k {sign} ?", (each,)))


def test_key_parameters_may_be_null_or_repeated(table):
    assert table("SELECT k FROM t WHERE k IN (?, ?, ?)", (3, None, 3)) == [(3,)]
    assert table("SELECT k FROM t WHERE a = ? AND c < ?", (None, 5.0)) == []
    lines = table("EXPLAIN SELECT k FROM t WHERE a = ?", (None,))
    assert lines[-1] == ("  scan t by index by_a alone [a = ?1] columns k  (no range)",)
    assert table("SELECT count(*) FROM t WHERE c < ?", (None,)) == [(0,)]
    assert table("SELECT count(*) FROM t WHERE c < ?", (5.0,)) == [(7,)]


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("FROM t JOIN w ON t.a = w.y WHERE w.y = 3", "scan t by index by_a [a = 3]"),
        ("FROM t JOIN w ON t.a = w.y AND w.y > 1 AND 4 > w.y", "scan t by index by_a [a > 1 and a < 4]"),
        (
            "FROM t JOIN w v ON v.x = 2 JOIN w ON w.y = v.y AND t.a = w.y WHERE v.y IN (2, 4, 8)",
            "scan t by index by_a [a in (2, 4, 8)]",
        ),
        ("FROM t LEFT JOIN w ON t.a = w.y AND w.y = 3", "scan t [all]"),
        ("FROM t JOIN w ON t.a = w.y OR w.y = 3", "scan t [all]"),
        ("FROM t JOIN w ON t.a = w.y AND w.x = 3", "scan t [all]"),
        ("FROM t JOIN w ON t.c = w.y AND w.y = 3", "scan t [all]"),
    ],
)
def test_predicates_propagate_through_join_equalities(table, text, line):
    text = f"SELECT t.c, w.z {text}"
    assert [each.strip().split(" columns ")[0] for each in table.plan(text) if "scan t " in each] == [line]
    opaque = text.replace("ON t.a =", "ON t.a + 0 =").replace("AND t.a =", "AND t.a + 0 =")
    rows = sorted(table(text), key=repr)
    assert rows
    assert rows == sorted(table(opaque), key=repr)


def test_shared_key_prefix_does_not_prevent_a_lookup_join(run):
    run("CREATE TABLE customers (firm INTEGER, id INTEGER, PRIMARY KEY (firm, id))")
    run("CREATE TABLE orders (firm INTEGER, id INTEGER, customer INTEGER, PRIMARY KEY (firm, id))")
    run("CREATE INDEX by_customer ON orders (firm, customer)")
    run.execute_many("INSERT INTO customers VALUES (?, ?)", [(each % 2, each) for each in range(10)])
    run.execute_many("INSERT INTO orders VALUES (?, ?, ?)", [(each % 2, each, each % 10) for each in range(50)])
    join_condition = "o.firm = c.firm AND o.customer = c.id"
    text = f"SELECT o.id FROM customers c JOIN orders o ON {join_condition} WHERE c.firm = 1 AND c.id > 6"
    assert run.plan(text)[1].strip() == "lookup join on c.firm = o.firm and c.id = o.customer"
    assert sorted(run(text)) == [(each,) for each in range(50) if each % 10 in (7, 9)]


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("SELECT a, count(*) FROM t GROUP BY a HAVING a = 3", "scan t by index by_a alone [a = 3]"),
        (
            "SELECT * FROM (SELECT a, sum(c) AS s FROM t GROUP BY a) g WHERE a > 2 AND s > 1",
            "scan t by index by_a [a > 2]",
        ),
        ("SELECT * FROM (SELECT a + 1 AS b, sum(c) AS s FROM t GROUP BY a + 1) g WHERE b = 3", "scan t [all]"),
        ("SELECT count(*) FROM t HAVING 1 > 2", "scan t [all]"),
        ("SELECT a, count(*) FROM t GROUP BY a HAVING count(*) = 3", "scan t [all]"),
    ],
)
def test_predicate_on_group_keys_is_pushed_below_grouping(table, text, line):
    assert scan_line(table, text) == line
    opaque = text.replace("GROUP BY a ", "GROUP BY a, k - k ").replace("HAVING a =", "HAVING max(a) =")
    assert sorted(table(text), key=repr) == sorted(table(opaque), key=repr)
