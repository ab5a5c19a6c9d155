"""Indexes on values that are too long for a key."""

from random import Random

import pytest

from argosy.sql.storage.long_keys import HEAD_SIZE
from tests.sql.support.sync_session import expect_error


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("batch_size", [None, 3], indirect=True)
@pytest.mark.parametrize("unique", ["", "UNIQUE"])
def test_long_values_are_found_and_ordered(run, batch_size, unique):
    rng = Random(1)
    lengths = (1, HEAD_SIZE - 8, HEAD_SIZE - 5, HEAD_SIZE, HEAD_SIZE + 28, 600)
    values = sorted(
        {b"u" * rng.choice(lengths) + bytes(rng.choices(b"\0\1a\xff", k=rng.randrange(4))) for _ in range(60)}
    )
    rows = list(enumerate(rng.sample(values, len(values)) + ([] if unique else values[::3])))
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v BLOB)")
    run(f"CREATE {unique} INDEX i ON t (v)")
    run.execute_many("INSERT INTO t VALUES (?, ?)", rows)
    ordered = sorted((v, k) for k, v in rows)
    assert "by index i" in run.plan("SELECT v, k FROM t ORDER BY v")[-1]
    assert run("SELECT v, k FROM t ORDER BY v") == ordered
    assert run("SELECT v, k FROM t ORDER BY v DESC LIMIT 20") == ordered[::-1][:20]
    for low, high in (sorted(rng.sample(values, 2)) for _ in range(8)):
        in_range = [each for each in ordered if low < each[0] <= high]
        assert run("SELECT v, k FROM t WHERE v > ? AND v <= ? ORDER BY v", (low, high)) == in_range
        matching = [each for each in ordered if each[0] in (low, high)]
        assert run("SELECT v, k FROM t WHERE v IN (?, ?) ORDER BY v", (high, low)) == matching
        equal = [each for each in ordered if each[0] == high]
        assert run("SELECT v, k FROM t WHERE v = ?", (high,)) == equal
        assert run("SELECT b.v, b.k FROM t a JOIN t b ON b.v = a.v WHERE a.k = ?", (equal[0][1],)) == equal
    if unique:
        assert expect_error(run, "INSERT INTO t VALUES (-1, ?)", (max(values, key=len),)).state == "23505"
    run("UPDATE t SET v = v || x'7a' WHERE k % 2 = 0 AND length(v) > 602")
    run("DELETE FROM t WHERE k % 3 = 0")
    assert run.verify_indexes("t") == {"i": len(run("SELECT k FROM t"))}
