"""Tests of the sync API on a real embedded node: documented behavior, threads and errors."""

import signal
import threading
from contextlib import suppress

import pytest

import argosy
import argosy.testing
from argosy.api.scans import Scan
from argosy.node.base.coroutine import Sleep
from argosy.ranges.base.config import KEY_BYTES_MAX


@pytest.fixture(scope="module")
def shared_db(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("node") / "data") as db:
        yield db


@pytest.fixture
def db(shared_db):
    with shared_db.transaction() as tx:
        for key, _ in tx.scan():
            tx.delete(key)
    return shared_db


def test_set_get_and_delete_items(db):
    assert "fruit" not in db
    with pytest.raises(KeyError):
        db["fruit"]
    db["fruit"] = b"apple"
    assert db["fruit"] == db[b"fruit"] == b"apple"
    assert "fruit" in db
    del db["fruit"]
    assert db.get("fruit") is None
    del db["fruit"]


def test_embedded_get_usually_starts_no_coroutine(db, monkeypatch):
    db["fruit"], started, run = b"apple", [], db.runner.run
    monkeypatch.setattr(db.runner, "run", lambda coroutine: started.append(coroutine) or run(coroutine))
    gets = 0
    while gets == len(started) and gets < 10_000:  # A get takes the long way if the sockets are due to be polled.
        assert db.get("fruit") == b"apple"
        gets += 1
    assert gets > len(started)
    with pytest.raises(argosy.BadInput, match="key too long"):
        db.get(bytes(KEY_BYTES_MAX + 1))


def test_str_is_encoded_as_utf8(db):
    db["größe"] = "ä"
    assert db["größe".encode()] == "ä".encode()
    db[bytearray(b"k")] = memoryview(b"v")
    assert db["k"] == b"v"


def test_empty_key_and_empty_value_are_allowed(db):
    db[b""] = b""
    assert db[b""] == b""
    assert list(db.scan()) == [(b"", b"")]


@pytest.mark.parametrize("key", [7, None, ["k"]])
def test_key_of_another_type_is_rejected(db, key):
    with pytest.raises(argosy.BadInput, match=r"not (int|NoneType|list)"):
        db.get(key)


@pytest.mark.parametrize(
    ("key", "value"),
    [(b"k" * 4097, b""), (b"\0" * 4097, b""), (b"k", b"v" * ((16 << 20) + 1))],
    ids=["long key", "long key of zero bytes", "large value"],
)
def test_oversized_key_or_value_reports_the_limit(db, key, value):
    with pytest.raises(argosy.BadInput, match="the limit is"):
        db.put(key, value)


def test_scan_respects_bounds_direction_and_limit(db):
    rows = [(b"%02d" % number, b"v%d" % number) for number in range(20)]
    assert db.batch(rows) == 20
    assert list(db.scan()) == rows
    assert list(db.scan(reverse=True)) == rows[::-1]
    assert list(db.scan("05", "08")) == rows[5:8]
    assert list(db.scan("05", "08", reverse=True)) == rows[5:8][::-1]
    assert list(db.scan(limit=3)) == rows[:3]
    assert list(db.scan(limit=3, reverse=True)) == rows[:-4:-1]
    assert list(db.scan("08", "05")) == []


def test_prefix_narrows_a_scan(db):
    for key in (b"a", b"a/1", b"a/2", b"a0", b"b", b"\xff\x01", b"\xff\xff", b"\xff\xff\x01"):
        db[key] = b""

    def keys(*bounds, **options):
        return [key for key, _ in db.scan(*bounds, **options)]

    assert keys(prefix="a/") == [b"a/1", b"a/2"]
    assert keys(prefix="a/", reverse=True, limit=1) == [b"a/2"]
    assert keys("a/2", prefix="a/") == [b"a/2"]
    assert keys("a", "a/2", prefix="a/") == [b"a/1"]
    assert keys("b", prefix="a") == []
    assert keys(prefix=b"\xff\xff") == [b"\xff\xff", b"\xff\xff\x01"]
    assert keys(prefix=b"a\xff") == []
    assert keys(prefix="") == keys()


def test_get_returns_the_default_for_a_missing_key(db):
    db["a"] = b""
    assert int(db.get("n", 0)) == 0
    assert db.get("a", b"none") == b""
    with db.transaction() as tx:
        tx["n"] = b"7"
        assert (tx.get("n", 0), tx.get("m", "none")) == (b"7", "none")


def test_iteration_and_use_before_entering_raise_clear_errors(db):
    with pytest.raises(TypeError, match="not iterable"):
        list(db)
    context = argosy.testing.cluster()
    with pytest.raises(AttributeError, match=r"cannot access 'put' because the database is not open yet"):
        context.put("a", b"1")
    with pytest.raises(TypeError, match=r"cannot access keys because the database is not open yet"):
        context["a"] = b"1"


def test_scan_of_several_pages_returns_every_row(db):
    rows = [(b"%05d" % number, b"x" * 300) for number in range(6000)]
    progress = []
    assert db.batch(rows, progress.append) == 6000
    assert progress == [6000]
    assert list(db.scan()) == rows
    assert list(db.scan(reverse=True)) == rows[::-1]


def test_batch_can_consume_a_scan_of_the_same_database(db):
    db.batch((b"old/%d" % number, b"v%d" % number) for number in range(10))
    assert db.batch((key.replace(b"old", b"new"), value) for key, value in db.scan("old/", "old0")) == 10
    assert [value for _, value in db.scan("new/", "new0")] == [value for _, value in db.scan("old/", "old0")]


def test_last_duplicate_key_in_a_batch_wins(db):
    rows = [(b"%04d" % (number % 3_000), b"%d" % number) for number in range(30_000)]
    assert db.batch(rows) == 3_000
    assert dict(db.scan()) == dict(rows)


def test_batch_commits_chunk_by_chunk(db, monkeypatch):
    monkeypatch.setattr("argosy.api.arguments.CHUNK_ROWS", 4)
    progress = []

    def rows():
        for number in range(10):
            yield b"%d" % number, b"v"
        assert progress == [4, 8], "the row generator must run between chunks"
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        db.batch(rows(), progress.append)
    assert [key for key, _ in db.scan()] == [b"%d" % number for number in range(8)]


def test_batch_progress_callback_can_write_to_the_database(db, monkeypatch):
    monkeypatch.setattr("argosy.api.arguments.CHUNK_ROWS", 4)
    assert db.batch(((b"%d" % number, b"v") for number in range(10)), lambda count: db.put("count", str(count))) == 10
    assert db["count"] == b"10"


def test_scan_reads_from_one_snapshot(db):
    db.batch((b"%05d" % number, b"old" * 100) for number in range(6000))
    rows = db.scan()
    next(rows)
    db["05999"] = b"new"
    assert dict(rows)[b"05999"] == b"old" * 100


def test_get_many_returns_values_in_request_order(db):
    db["a"], db["c"] = b"1", b"3"
    assert db.get_many(["c", "b", "a"]) == [b"3", None, b"1"]


def test_transaction_commits_at_the_end_of_its_block(db):
    with db.transaction() as tx:
        tx["a"] = b"1"
        assert tx["a"] == b"1"
        assert "a" not in db
        assert list(tx.scan()) == [(b"a", b"1")]
    assert db["a"] == b"1"


def test_exception_rolls_back_the_transaction(db):
    with pytest.raises(ZeroDivisionError), db.transaction() as tx:
        tx["a"] = b"1"
        raise ZeroDivisionError
    assert "a" not in db


def test_ended_transaction_rejects_writes(db):
    with db.transaction() as tx:
        pass
    with pytest.raises(argosy.BadInput, match="already ended"):
        tx.put("a", b"1")


def test_conflict_aborts_the_transaction_and_names_the_key(db):
    db["a"] = b"1"
    with (
        pytest.raises(argosy.Aborted, match=r"^transaction aborted: key b'a' was changed") as caught,
        db.transaction() as tx,
    ):
        tx["a"] = tx["a"] + b"0"
        db["a"] = b"2"
    assert caught.value.key == b"a"
    assert db["a"] == b"2"


def test_later_write_to_a_read_only_key_does_not_abort(db):
    db["a"] = b"1"
    with db.transaction() as tx:
        tx["b"] = tx["a"]
        db["a"] = b"2"  # The transaction is serialized before this write.
    assert (db["a"], db["b"]) == (b"2", b"1")


def test_run_retries_after_a_conflict(db):
    db["a"] = b"1"
    seen = []

    def grow(tx, suffix):
        seen.append(tx["a"])
        if len(seen) == 1:
            db["a"] = b"2"
        tx["a"] = tx["a"] + suffix
        return len(seen)

    assert db.run(grow, b"0") == 2
    assert (seen, db["a"]) == ([b"1", b"2"], b"20")


def test_get_many_rejects_a_str_and_batch_a_mapping(db):
    """Otherwise each letter would be taken as a key, and each two-letter key as a row."""
    with pytest.raises(argosy.BadInput, match="expected an iterable of keys"):
        db.get_many("ab")
    with pytest.raises(argosy.BadInput, match=r"items\(\)"):
        db.batch({"ab": b"1"})
    assert db.batch({"ab": b"1"}.items()) == 1


def test_run_rejects_async_and_generator_functions(db):
    async def grow(tx):
        tx["a"] = b"1"

    with pytest.raises(TypeError, match=r"grow.*is an async function.*`async with`"):
        db.run(grow)

    def shrink(tx):
        yield tx.delete("a")

    with pytest.raises(TypeError, match=r"shrink.*is a generator function.*use return"):
        db.run(shrink)


def test_run_does_not_retry_other_errors(db):
    seen = []

    def fail(tx):
        seen.append(tx)
        raise ValueError("mine")

    with pytest.raises(ValueError, match="mine"):
        db.run(fail)
    assert len(seen) == 1


@argosy.transactional
def add(tx, key, amount):
    tx[key] = b"%d" % (int(tx.get(key) or 0) + amount)


def test_transactional_accepts_a_database_or_a_transaction(db):
    add(db, "n", 1)
    with db.transaction() as tx:
        add(tx, "n", 2)
        add(tx, "n", 3)
        assert db["n"] == b"1"
    assert db["n"] == b"6"


def test_transactional_rejects_a_method(db):
    class Stock:
        @argosy.transactional
        def take(self, tx):
            del tx["n"]

    with pytest.raises(TypeError, match=r"transactional function \S*Stock.take .*not Stock; .*db.run\(self.take"):
        Stock().take(db)


def test_concurrent_threads_share_a_database(db):
    failures = []

    def work():
        try:
            for _ in range(20):
                add(db, "n", 1)
        except BaseException as error:
            failures.append(error)

    threads = [threading.Thread(target=work) for _ in range(4)]
    for each in threads:
        each.start()
    for each in threads:
        each.join()
    assert not failures
    assert db["n"] == b"80"


def test_database_is_usable_after_ctrl_c(db):
    def interrupted():
        signal.raise_signal(signal.SIGINT)
        yield Sleep(60.0)

    with pytest.raises(KeyboardInterrupt):
        db.runner.run(interrupted())
    db["a"] = b"1"


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(
    "call", [lambda deeper: deeper(), lambda deeper: max([0, 1], key=lambda _: deeper())], ids=["direct", "through C"]
)
def test_database_is_usable_after_a_recursion_error(db, call):
    """This includes recursion through C functions, which count toward the limit but have no frames."""

    def deeper():
        db["a"] = b"0"
        call(deeper)

    with pytest.raises(RecursionError):
        deeper()
    db["a"] = b"1"


def test_transaction_older_than_the_retention_period_aborts(tmp_path):
    """Local reads need no event loop iteration, but must not keep the node from collecting garbage."""
    with argosy.open(tmp_path / "short", retention_seconds=0.1, max_hold_seconds=0) as db:
        db["a"] = "1"
        raises_too_old = pytest.raises(argosy.Aborted, match=r"predates the retention period.*retention_seconds")
        with raises_too_old, db.transaction() as transaction:
            while True:
                transaction.get("a")
        assert db["a"] == b"1", "the latest version must be kept"
    with (
        pytest.raises(ValueError, match=r"retention period .* must be positive"),
        argosy.open(tmp_path / "never", retention_seconds=0),
    ):
        pass


def test_stale_snapshot_stays_within_the_retention_period(tmp_path):
    with argosy.open(tmp_path / "short", retention_seconds=0.1, max_hold_seconds=0) as db:
        db["a"] = "1"
        with db.snapshot(staleness=60) as snapshot:
            assert snapshot.timestamp
        with pytest.raises(argosy.Aborted), db.transaction() as transaction:
            while True:  # Read until the transaction's snapshot has been garbage collected.
                transaction.get("a")
        for _ in range(100):  # Retry, because a slow machine can exceed the retention period.
            with suppress(argosy.Aborted), db.snapshot(staleness=60) as snapshot:
                assert snapshot["a"] == b"1"
                break
        else:
            pytest.fail("every snapshot chose a timestamp that was already garbage collected")


def test_snapshot_reads_the_values_at_its_timestamp(db):
    db["a"] = b"1"
    with db.transaction() as tx:
        tx["a"] = b"2"
        tx["b"] = b"2"
    first = tx.timestamp
    with db.transaction() as tx:
        tx["a"] = b"3"
        del tx["b"]
    assert first < tx.timestamp
    with db.snapshot(first) as snapshot:
        assert dict(snapshot.scan()) == {b"a": b"2", b"b": b"2"}
        assert [key for key, _ in snapshot.scan(reverse=True, limit=1)] == [b"b"]
        assert snapshot["a"] == b"2" and snapshot.get_many(["b", "c"]) == [b"2", None]
    with db.snapshot(snapshot.timestamp) as again:
        assert again["b"] == b"2"
    with db.snapshot() as now, db.snapshot(staleness=10.0) as stale:
        db["a"] = b"4"
        assert now["a"] == b"3"
        assert now.timestamp >= stale.timestamp


def test_snapshot_rejects_writes_late_reads_and_future_timestamps(db):
    with db.snapshot() as snapshot:
        with pytest.raises(argosy.BadInput, match="snapshot is read-only"):
            snapshot["a"] = b"1"
        with pytest.raises(argosy.BadInput, match="snapshot is read-only"):
            snapshot.delete("a")
    with pytest.raises(argosy.BadInput, match="already ended"):
        snapshot.get("a")
    with pytest.raises(argosy.BadInput, match="is in the future"), db.snapshot(1 << 60):
        pass


@pytest.mark.parametrize("reverse", [False, True])
def test_the_pages_of_an_embedded_scan_grow_unless_it_belongs_to_a_transaction(monkeypatch, reverse):
    rows = sorted(((b"%04d" % number, b"") for number in range(600)), reverse=reverse)
    pages, accept = [], Scan.accept
    monkeypatch.setattr(Scan, "accept", lambda scan, page: pages.append(len(page.rows)) or accept(scan, page))
    with argosy.open(":memory:") as db:
        db.batch(rows)
        scan = db.scan(reverse=reverse)
        assert next(scan) == rows[0] and pages == [32]
        db.delete(rows[-1][0])
        assert list(scan) == rows[1:] and pages == [32, 512, 56]
        with db.transaction() as tx:
            assert len(list(tx.scan(reverse=reverse))) == 599 == pages[3]
