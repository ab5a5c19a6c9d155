"""Keys of the largest size through the whole API of a real node, before and after they have reached its files."""

import pytest

import argosy
from argosy import dbapi
from argosy.cli.check import check_directory
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit

PREFIX = b"k" + bytes(3_000)
# Together these exceed a frame, and the keys of one small transaction.
KEYS = [(PREFIX + b"%04d" % number).ljust(KEY_BYTES_MAX, b"\xff") for number in range(2_200)]
ODD_KEYS = [bytes(KEY_BYTES_MAX), bytes(401), b"a", b"b" * 499, b"b" * 508, b"b" * 509, b"\xff" * KEY_BYTES_MAX]
ROWS = sorted((key, b"%d" % number) for number, key in enumerate(KEYS + ODD_KEYS))


def assert_reads(db):
    assert list(db.scan()) == ROWS
    assert list(db.scan(end=KEYS[1_050], reverse=True, limit=99)) == [r for r in ROWS[::-1] if r[0] < KEYS[1_050]][:99]
    assert db.get_many([key for key, _ in ROWS]) == [value for _, value in ROWS]
    assert db.count(prefix=PREFIX) == len(KEYS)
    assert db.get(KEYS[7][:-1]) is None


@pytest.mark.long
def test_long_keys_survive_splits_restarts_compaction_and_a_restore(tmp_path):
    with argosy.open(tmp_path / "data") as db:
        db.batch(ROWS)
        db.runner.run(db._core.router.call_pd(AdminSplit(USER_SPACE + KEYS[1_000]), 30.0))
        assert len(db.runner.run(db._core.group_ids_for_span(KEYS[0], KEYS[-1]))) == 2
        db.run(lambda tx: [tx.put(key, tx[key]) for key in (KEYS[0], KEYS[-1])])
        db.backup(tmp_path / "backup")
    argosy.compact(tmp_path / "data", retention_seconds=0)
    assert check_directory(tmp_path / "data").ok
    with argosy.open(tmp_path / "data") as db:
        assert_reads(db)
        assert db.delete_range(prefix=PREFIX) == len(KEYS)
        assert [key for key, _ in db.scan()] == sorted(ODD_KEYS)
    argosy.restore(tmp_path / "backup", tmp_path / "restored")
    with argosy.open(tmp_path / "restored") as db:
        assert list(db.scan()) == ROWS


@pytest.mark.long
def test_long_keys_in_leases_locks_watches_and_mappings():
    with argosy.open(":memory:") as db, db.watch(KEYS[0]) as changes:
        with db.lease(ttl=600) as lease:
            db.run(lambda tx: [tx.put(key, b"leased", lease=lease) for key in KEYS[:1_000]])
            db.run(lambda tx: [tx.put(key, b"leased", lease=lease) for key in KEYS[1_000:1_400]])
            assert db.run(lambda tx: tx.get(KEYS[0], for_update=True)) == b"leased"
        assert db.count() == 0
        assert [each.key for each in next(iter(changes)).changes] == [KEYS[0]]
        mapping = db.mapping("m")
        for start in (0, 700):
            mapping.update({"k" * 4_000 + str(number): number for number in range(start, start + 700)})
        assert mapping["k" * 4_000 + "7"] == 7
        with pytest.raises(argosy.BadInput, match="too long"):
            mapping["k" * KEY_BYTES_MAX] = 1
        mapping.clear(atomic=False)
        assert not mapping


def test_long_primary_keys(tmp_path):
    def name(number):
        return "p" * 3_000 + f"{number:03}" + "x" * 1_000

    connection = dbapi.connect(tmp_path / "data")

    def query(text, *parameters):
        return connection.execute(text, parameters).fetchall()

    try:
        connection.execute("CREATE TABLE t (k TEXT PRIMARY KEY, n INTEGER UNIQUE, parity INTEGER)")
        connection.execute("CREATE INDEX by_parity ON t (parity)")
        connection.execute("CREATE TABLE c (k TEXT REFERENCES t ON DELETE CASCADE, i INTEGER, PRIMARY KEY (k, i))")
        connection.executemany("INSERT INTO t VALUES (?, ?, ?)", [(name(n), n, n % 2) for n in range(40)])
        connection.executemany("INSERT INTO c VALUES (?, ?)", [(name(n), i) for n in range(5) for i in (1, 2)])
        connection.commit()
        assert query("SELECT n FROM t WHERE k = ?", name(7)) == [(7,)]
        assert query("SELECT n FROM t WHERE k IN (?, ?, ?)", name(9), name(3), name(3) * 2) == [(3,), (9,)]
        assert query("SELECT n FROM t WHERE k > ? AND k <= ? ORDER BY k DESC", name(3) * 2, name(5) * 2) == [(5,), (4,)]
        assert query("SELECT k FROM t WHERE n = 8") == [(name(8),)]
        assert query("SELECT n FROM t WHERE parity = 1 ORDER BY k LIMIT 2") == [(1,), (3,)]
        assert query("SELECT n, i FROM t JOIN c USING (k) WHERE n = 2 ORDER BY i") == [(2, 1), (2, 2)]
        assert query("SELECT n FROM c JOIN t USING (k) WHERE c.k = ? AND i = 1", name(4)) == [(4,)]
        upsert = "INSERT INTO t VALUES (?, 0, 0) ON CONFLICT (k) DO UPDATE SET n = 99 RETURNING n"
        assert query(upsert, name(6)) == [(99,)]
        connection.execute("DELETE FROM t WHERE k = ?", (name(1),))
        assert query("SELECT count(*) FROM c") == [(8,)]
        for statement, key, problem in (
            ("INSERT INTO t (k) VALUES (?)", name(2), "duplicate key"),
            ("INSERT INTO c VALUES (?, 1)", name(50), "foreign key"),
            ("INSERT INTO t (k) VALUES (?)", name(2) * 2, "exceeds the limit of 4096 bytes"),
        ):
            with pytest.raises(dbapi.DatabaseError, match=problem):
                connection.execute(statement, (key,))
    finally:
        connection.close()
