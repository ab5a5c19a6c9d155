"""The plain form on a real embedded node: what the README promises, threads, and errors."""

import signal
import threading
from contextlib import suppress

import pytest

import argosy
from argosy.node.base.coroutine import Sleep


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("node") / "data") as db:
        yield db


@pytest.fixture
def db(opened):
    with opened.transaction() as tx:
        for key, _ in tx.scan():
            tx.delete(key)
    return opened


def test_items_come_and_go(db):
    assert "fruit" not in db
    with pytest.raises(KeyError):
        db["fruit"]
    db["fruit"] = b"apple"
    assert db["fruit"] == db[b"fruit"] == b"apple"
    assert "fruit" in db
    del db["fruit"]
    assert db.get("fruit") is None
    del db["fruit"]


def test_text_is_utf8(db):
    db["größe"] = "ä"
    assert db["größe".encode()] == "ä".encode()
    db[bytearray(b"k")] = memoryview(b"v")
    assert db["k"] == b"v"


def test_an_empty_key_and_an_empty_value_are_allowed(db):
    db[b""] = b""
    assert db[b""] == b""
    assert list(db.scan()) == [(b"", b"")]


@pytest.mark.parametrize("key", [7, None, ["k"]])
def test_other_types_are_refused(db, key):
    with pytest.raises(argosy.BadInput, match=r"not (int|NoneType|list)"):
        db.get(key)


@pytest.mark.parametrize(("key", "value"), [(b"k" * 401, b""), (b"\0" * 201, b""), (b"k", b"v" * ((1 << 20) + 1))])
def test_limits_are_named(db, key, value):
    with pytest.raises(argosy.BadInput, match="at most"):
        db.put(key, value)


def test_scans_go_both_ways_and_stop(db):
    rows = [(b"%02d" % number, b"v%d" % number) for number in range(20)]
    assert db.batch(rows) == 20
    assert list(db.scan()) == rows
    assert list(db.scan(reverse=True)) == rows[::-1]
    assert list(db.scan("05", "08")) == rows[5:8]
    assert list(db.scan("05", "08", reverse=True)) == rows[5:8][::-1]
    assert list(db.scan(limit=3)) == rows[:3]
    assert list(db.scan(limit=3, reverse=True)) == rows[:-4:-1]
    assert list(db.scan("08", "05")) == []


def test_a_prefix_narrows_a_scan(db):
    for key in (b"a", b"a/1", b"a/2", b"a0", b"b", b"\xff\x01", b"\xff\xff", b"\xff\xff\x01"):
        db[key] = b""

    def keys(*bounds, **named):
        return [key for key, _ in db.scan(*bounds, **named)]

    assert keys(prefix="a/") == [b"a/1", b"a/2"]
    assert keys(prefix="a/", reverse=True, limit=1) == [b"a/2"]
    assert keys("a/2", prefix="a/") == [b"a/2"]
    assert keys("a", "a/2", prefix="a/") == [b"a/1"]
    assert keys("b", prefix="a") == []
    assert keys(prefix=b"\xff\xff") == [b"\xff\xff", b"\xff\xff\x01"]
    assert keys(prefix=b"a\xff") == []
    assert keys(prefix="") == keys()


def test_a_key_that_is_not_there_has_a_default(db):
    db["a"] = b""
    assert int(db.get("n", 0)) == 0
    assert db.get("a", b"none") == b""
    with db.transaction() as tx:
        tx["n"] = b"7"
        assert (tx.get("n", 0), tx.get("m", "none")) == (b"7", "none")


def test_what_is_not_there_says_so(db, tmp_path):
    with pytest.raises(TypeError, match="not iterable"):
        list(db)
    opening = argosy.open(tmp_path / "data")
    with pytest.raises(AttributeError, match=r"no 'put' before it is entered"):
        opening.put("a", b"1")
    with pytest.raises(TypeError, match=r"no keys before it is entered"):
        opening["a"] = b"1"


def test_a_long_scan_goes_page_by_page(db):
    rows = [(b"%05d" % number, b"x" * 300) for number in range(6000)]
    told = []
    assert db.batch(rows, told.append) == 6000
    assert told == [6000]
    assert list(db.scan()) == rows
    assert list(db.scan(reverse=True)) == rows[::-1]


def test_rows_of_a_batch_may_come_from_the_same_database(db):
    db.batch((b"old/%d" % number, b"v%d" % number) for number in range(10))
    assert db.batch((key.replace(b"old", b"new"), value) for key, value in db.scan("old/", "old0")) == 10
    assert [value for _, value in db.scan("new/", "new0")] == [value for _, value in db.scan("old/", "old0")]


def test_of_rows_with_the_same_key_the_last_one_stands(db):
    rows = [(b"%04d" % (number % 3_000), b"%d" % number) for number in range(30_000)]
    assert db.batch(rows) == 3_000
    assert dict(db.scan()) == dict(rows)


def test_a_batch_goes_portion_by_portion(db, monkeypatch):
    monkeypatch.setattr("argosy.api.arguments.CHUNK_ROWS", 4)
    told = []

    def rows():
        for number in range(10):
            yield b"%d" % number, b"v"
        assert told == [4, 8], "what makes the rows runs between two portions"
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        db.batch(rows(), told.append)
    assert [key for key, _ in db.scan()] == [b"%d" % number for number in range(8)]


def test_progress_of_a_batch_may_be_kept_in_the_same_database(db, monkeypatch):
    monkeypatch.setattr("argosy.api.arguments.CHUNK_ROWS", 4)
    assert db.batch(((b"%d" % number, b"v") for number in range(10)), lambda stand: db.put("stand", str(stand))) == 10
    assert db["stand"] == b"10"


def test_a_scan_sees_one_snapshot(db):
    db.batch((b"%05d" % number, b"old" * 100) for number in range(6000))
    rows = db.scan()
    next(rows)
    db["05999"] = b"new"
    assert dict(rows)[b"05999"] == b"old" * 100


def test_many_keys_at_once(db):
    db["a"], db["c"] = b"1", b"3"
    assert db.get_many(["c", "b", "a"]) == [b"3", None, b"1"]


def test_a_transaction_commits_at_the_end_of_its_block(db):
    with db.transaction() as tx:
        tx["a"] = b"1"
        assert tx["a"] == b"1"
        assert "a" not in db
        assert list(tx.scan()) == [(b"a", b"1")]
    assert db["a"] == b"1"


def test_a_block_that_raises_does_nothing(db):
    with pytest.raises(ZeroDivisionError), db.transaction() as tx:
        tx["a"] = b"1"
        raise ZeroDivisionError
    assert "a" not in db


def test_a_transaction_that_is_over_says_so(db):
    with db.transaction() as tx:
        pass
    with pytest.raises(argosy.BadInput, match="over"):
        tx.put("a", b"1")


def test_a_conflict_aborts(db):
    db["a"] = b"1"
    with pytest.raises(argosy.Aborted, match=r"^b'a' was changed") as caught, db.transaction() as tx:
        tx["a"] = tx["a"] + b"0"
        db["a"] = b"2"
    assert caught.value.key == b"a"
    assert db["a"] == b"2"


def test_what_is_only_read_may_change_afterwards(db):
    db["a"] = b"1"
    with db.transaction() as tx:
        tx["b"] = tx["a"]
        db["a"] = b"2"  # the transaction stands before it
    assert (db["a"], db["b"]) == (b"2", b"1")


def test_run_tries_again(db):
    db["a"] = b"1"
    seen = []

    def grow(tx, more):
        seen.append(tx["a"])
        if len(seen) == 1:
            db["a"] = b"2"
        tx["a"] = tx["a"] + more
        return len(seen)

    assert db.run(grow, b"0") == 2
    assert (seen, db["a"]) == ([b"1", b"2"], b"20")


def test_text_is_not_taken_for_many_keys_or_rows(db):
    """Each letter would be a key, and each key of two letters a row."""
    with pytest.raises(argosy.BadInput, match="several keys are wanted"):
        db.get_many("ab")
    with pytest.raises(argosy.BadInput, match=r"items\(\)"):
        db.batch({"ab": b"1"})
    assert db.batch({"ab": b"1"}.items()) == 1


def test_run_refuses_what_would_never_run(db):
    async def grow(tx):
        tx["a"] = b"1"

    with pytest.raises(TypeError, match=r"grow.*is async.*`async with`"):
        db.run(grow)

    def shrink(tx):
        yield tx.delete("a")

    with pytest.raises(TypeError, match=r"shrink.*has a yield.*let it return"):
        db.run(shrink)


def test_run_hands_other_errors_on_at_once(db):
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


def test_transactional_takes_a_database_or_a_transaction(db):
    add(db, "n", 1)
    with db.transaction() as tx:
        add(tx, "n", 2)
        add(tx, "n", 3)
        assert db["n"] == b"1"
    assert db["n"] == b"6"


def test_transactional_refuses_what_would_not_be_one_transaction(db):
    class Stock:
        @argosy.transactional
        def take(self, tx):
            del tx["n"]

    with pytest.raises(TypeError, match=r"Stock.take is transactional.*not Stock; .*db.run\(self.take"):
        Stock().take(db)


def test_threads_share_a_database(db):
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


def test_ctrl_c_ends_the_call_and_not_the_database(db):
    def interrupted():
        signal.raise_signal(signal.SIGINT)
        yield Sleep(60.0)

    with pytest.raises(KeyboardInterrupt):
        db.runner.run(interrupted())
    db["a"] = b"1"


@pytest.mark.parametrize("call", [lambda deeper: deeper(), lambda deeper: max([0, 1], key=lambda _: deeper())])
def test_a_recursion_without_end_ends_its_call_and_not_the_database(db, call):
    """Also one by way of C functions, which count and have no frames."""

    def deeper():
        db["a"] = b"0"
        call(deeper)

    with pytest.raises(RecursionError):
        deeper()
    db["a"] = b"1"


def test_a_snapshot_that_outlives_the_retention_is_aborted_and_says_what_to_do(tmp_path):
    """Reads that need no turn of the engine do not keep the node from collecting, either."""
    with argosy.open(tmp_path / "short", retention_seconds=0.1) as db:
        db["a"] = "1"
        told = pytest.raises(argosy.Aborted, match=r"older than what is still kept.*retention_seconds")
        with told, db.transaction() as transaction:
            for _ in range(10**6):
                transaction.get("a")
        assert db["a"] == b"1", "the newest version stays"
    with pytest.raises(ValueError, match="cannot be kept"), argosy.open(tmp_path / "never", retention_seconds=0):
        pass


def test_however_stale_a_snapshot_may_be_its_time_is_still_kept(tmp_path):
    with argosy.open(tmp_path / "short", retention_seconds=0.1) as db:
        db["a"] = "1"
        with db.snapshot(staleness=60) as past:
            assert past.timestamp
        with pytest.raises(argosy.Aborted), db.transaction() as transaction:
            while True:  # until what stood then is gone
                transaction.get("a")
        for _ in range(100):  # this machine may be slow
            with suppress(argosy.Aborted), db.snapshot(staleness=60) as past:
                assert past["a"] == b"1"
                break
        else:
            pytest.fail("a moment was named that is gone")


def test_a_snapshot_shows_what_stood_then(db):
    db["a"] = b"1"
    with db.transaction() as tx:
        tx["a"] = b"2"
        tx["b"] = b"2"
    first = tx.timestamp
    with db.transaction() as tx:
        tx["a"] = b"3"
        del tx["b"]
    assert first < tx.timestamp
    with db.snapshot(first) as past:
        assert dict(past.scan()) == {b"a": b"2", b"b": b"2"}
        assert [key for key, _ in past.scan(reverse=True, limit=1)] == [b"b"]
        assert past["a"] == b"2" and past.get_many(["b", "c"]) == [b"2", None]
    with db.snapshot(past.timestamp) as again:
        assert again["b"] == b"2"
    with db.snapshot() as now, db.snapshot(staleness=10.0) as lately:
        db["a"] = b"4"
        assert now["a"] == b"3"
        assert now.timestamp >= lately.timestamp


def test_a_snapshot_is_for_reading_only(db):
    with db.snapshot() as past:
        with pytest.raises(argosy.BadInput, match="for reading only"):
            past["a"] = b"1"
        with pytest.raises(argosy.BadInput, match="for reading only"):
            past.delete("a")
    with pytest.raises(argosy.BadInput, match="over"):
        past.get("a")
    with pytest.raises(argosy.BadInput, match="not come yet"), db.snapshot(1 << 60):
        pass
