"""Tests of access paths that need parameters, writes or unusual keys. test_rules.py shows the ordinary choices."""

from decimal import Decimal
from operator import eq, ge, gt, le, lt

import pytest

from argosy.sql.executor import scan


def scan_line(run, text):
    """Return the last line of the plan, which is the scan, without its column list."""
    return run.plan(text)[-1].strip().split(" columns ")[0]


@pytest.mark.parametrize(
    ("pattern", "condition"),
    [
        ("ab%", ">= 'ab' and k < 'ac'"),
        ("ab_%d", ">= 'ab' and k < 'ac'"),
        ("ab", ">= 'ab' and k < 'ac'"),
        ("é%", ">= 'é' and k < 'ê'"),
        ("%b", None),
        ("", None),
        ("a\ud7ff%", r">= 'a\ud7ff' and k < 'b'"),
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
    assert run(text) == run("SELECT k FROM s WHERE k || '' LIKE ?", (pattern,))


def test_update_and_delete_use_an_index(table):
    assert scan_line(table, "UPDATE t SET c = 0 WHERE a = 3") == "scan t by index by_a [a = 3]"
    assert scan_line(table, "DELETE FROM w WHERE z = 'b1'") == "scan w by index by_z alone [z = 'b1']"
    count = table("SELECT count(*) FROM t WHERE a = 3")[0][0]
    assert table("UPDATE t SET a = a + 1 WHERE a = 3") == count
    assert table("DELETE FROM w WHERE z = 'b1'") == 8
    table.verify_indexes("t")
    table.verify_indexes("w")


def test_index_lookup_rechecks_rows_that_changed_after_the_scan(table, monkeypatch):
    monkeypatch.setattr(scan, "FIRST_LOOKUP_KEYS", 2)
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

    table.session.session_state.progress = stop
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


@pytest.mark.sampled(every=3)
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
    assert lines[-1] == ("  scan t by index by_a alone [a = ?1] columns k  (about 1 row)  (no range)",)
    assert table("SELECT count(*) FROM t WHERE c < ?", (None,)) == [(0,)]
    assert table("SELECT count(*) FROM t WHERE c < ?", (5.0,)) == [(7,)]
