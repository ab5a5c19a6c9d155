"""REINDEX on damaged indexes."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.key_encoding import prefix_end


@pytest.fixture(autouse=True)
def table(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER)")
    run("INSERT INTO t SELECT n, n, n FROM generate_series(1, 20) AS n")
    run('CREATE UNIQUE INDEX "By_a" ON t (a) INCLUDE (b)')
    run("CREATE INDEX by_b ON t (b)")


def write_without_index(run, *statements):
    """Run statements, and undo what each does to the first index. Returns the span of that index."""
    database = run.engine.database
    table = run.wait(Schema().table(database.begin(), "t"))
    start = table.index_prefix(table.indexes[0])
    entries = dict(run.wait(database.scan(start, prefix_end(start))))

    def restore(transaction):
        present = yield from transaction.scan(start, prefix_end(start))
        transaction.write_many({key: None for key, _ in present} | entries)

    for each in statements:
        run(each)
        run.wait(database.run(restore))
    return start, prefix_end(start)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("spills", [False, True])
@pytest.mark.parametrize("target", ["", "t", "main.by_a", "TABLE t", 'INDEX "By_a"', "t_pkey", "BINARY"])
def test_missing_stale_and_dangling_entries_are_repaired(run, monkeypatch, target, spills):
    if spills:
        limits = run.engine.load_limits._replace(spill_bytes=1, inline_bytes=0, inline_index_rows=3)
        monkeypatch.setattr(run.engine, "load_limits", limits)
    definition = run("SHOW CREATE TABLE t")
    writes = "INSERT INTO t VALUES (0, 0, 0)", "UPDATE t SET b = 7 WHERE k = 1", "DELETE FROM t WHERE k = 2"
    old_span = write_without_index(run, *writes)
    query = "SELECT a, b FROM t WHERE a IN (0, 1, 2) ORDER BY a"
    assert run(query) == [(1, 1), (2, 2)]
    run(f"REINDEX {target}")
    assert run(query) == [(0, 0), (1, 7)]
    assert run.verify_indexes("t") == {"By_a": 20, "by_b": 20}
    assert run("SHOW CREATE TABLE t") == definition
    run.collect()
    assert not run.wait(run.engine.database.scan(*old_span))


def test_a_duplicate_is_named_and_can_be_removed(run):
    write_without_index(run, "INSERT INTO t VALUES (21, 99, 0)", "INSERT INTO t VALUES (22, 99, 0)")
    with pytest.raises(SqlError, match=r"By_a.*\(a\) = \(99\)") as caught:
        run("REINDEX t")
    assert caught.value.state == "23505" and "REINDEX again" in caught.value.hint
    run("DELETE FROM t WHERE k = 22")
    run("REINDEX t")
    assert run.verify_indexes("t") == {"By_a": 21, "by_b": 21}


@pytest.mark.parametrize(("end", "count"), [("COMMIT", 9), ("ROLLBACK", 20)])
def test_reindex_is_part_of_its_transaction(run, end, count):
    for each in ("BEGIN", "DELETE FROM t WHERE k > 10", "REINDEX", "DELETE FROM t WHERE a = 1", end):
        run(each)
    assert run.verify_indexes("t") == {"By_a": count, "by_b": count}
