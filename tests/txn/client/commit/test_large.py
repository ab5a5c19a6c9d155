"""Large transactions whose commit is stopped at a chosen request, while others read and write (rules B1 to B7)."""

from contextlib import nullcontext
from io import BytesIO

import pytest

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.node.base.coroutine import Send, Spawn
from argosy.ranges.base.config import TS_CACHE_SPANS_MAX
from argosy.ranges.base.keys import MIN_KEY
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.txn.client.commit import large
from argosy.txn.client.context import MemoryLimits
from argosy.txn.coordinator import large_resolver
from argosy.txn.protocol.ticket import Ticket
from argosy.txn.requests.large import CommitLargeTxn, HeartbeatTxn
from argosy.txn.requests.read import ScanIntents
from argosy.txn.watch import buffer

KEYS = [b"k%02d" % number for number in range(20)]


@pytest.fixture
def db(monkeypatch):
    monkeypatch.setattr(large_resolver, "LIVENESS_FACTOR", 1_000)
    monkeypatch.setattr(large_resolver, "HEARTBEAT_SECONDS", 0.0)
    with argosy.open(":memory:") as database:
        database.batch((key, b"old") for key in KEYS)
        database._core.limits = MemoryLimits(keys=4, batch_keys=8, open_file=BytesIO)
        yield database


class PausedCommit:
    """A commit of new values for all KEYS, which has stopped after its prewrites. It sends no heartbeats."""

    def __init__(self, db, read=b"", heartbeats=False):
        self._db, transaction = db, db._core.begin()
        if read:
            db.runner.run(transaction.scan(read))
        transaction.write_many(dict.fromkeys(KEYS, b"new"))
        self.coroutine, self._heartbeats, self._next = transaction.commit(), heartbeats, None
        self.message = self.run_until(lambda message: type(message) is HeartbeatTxn and message.seal_seconds)

    def run_until(self, stops):
        """Return the first request for which `stops` holds, before it is sent, or else the commit timestamp."""

        def drive():
            instruction = self._next or next(self.coroutine)
            while not (type(instruction) is Send and stops(instruction.message)):
                reply = None if type(instruction) is Spawn and not self._heartbeats else (yield instruction)
                try:
                    instruction = self.coroutine.send(reply)
                except StopIteration as end:
                    return end.value
            self._next = instruction
            return instruction.message

        return self._db.runner.run(drive())

    def finish(self):
        return self.run_until(lambda message: False)


def intent_count(db):
    return len(db.runner.run(db.router.call(MIN_KEY, ScanIntents(b"", 100, TIMESTAMP_MAX), 5.0)).reply.intents)


def values(reader):
    return {value for _, value in reader.scan(prefix="k")}


def test_readers_and_watches_pass_the_intents_and_the_commit_lands_above_them(db):
    commit = PausedCommit(db)
    with db.watch(prefix="k") as watch, db.snapshot() as before:
        assert intent_count(db) == len(KEYS) and values(db) == values(before) == {b"old"}
        db.run(lambda tx: tx.put("k99", tx.get(KEYS[3])))
        batches = iter(watch)
        assert [each.key for each in next(batches).changes] == [b"k99"]
        commit_ts = commit.finish()
        assert commit_ts > before.timestamp and values(before) == {b"old"}
        assert db.get_versioned(KEYS[0]) == (b"new", commit_ts)
        assert [each.key for each in next(batches).changes] == KEYS
    wait_for("the intents to be resolved", lambda: not intent_count(db))


def test_committed_intents_are_read_and_backed_up_before_they_are_resolved(db, monkeypatch, tmp_path):
    monkeypatch.setattr(large_resolver, "FINISHING_TXNS_MAX", 0)
    db.backup(tmp_path / "backup")
    commit_ts = PausedCommit(db).finish()
    assert values(db) == {b"new"} and db.get_versioned(KEYS[5]) == (b"new", commit_ts)
    assert db.runner.run(db._core.begin().scan_versioned(b"k")) == [(key, b"new", commit_ts) for key in KEYS]
    db.backup(tmp_path / "backup")
    db.backup(tmp_path / "full")
    assert intent_count(db) == len(KEYS)
    for name in ("backup", "full"):
        with argosy.open(":memory:") as copy:
            copy.restore(tmp_path / name)
            assert dict(copy.scan()) == dict.fromkeys(KEYS, b"new")


def test_commit_that_a_reader_has_overtaken_checks_its_reads_again(db):
    commit = PausedCommit(db, read=b"k")
    commit.run_until(lambda message: type(message) is CommitLargeTxn)
    db.put("later", "")
    assert values(db) == {b"old"}  # This waits until the seal ends.
    with pytest.raises(argosy.Aborted, match="later"):
        commit.finish()
    assert values(db) == {b"old"}


def test_cancelled_commit_leaves_nothing(db):
    PausedCommit(db, heartbeats=True).coroutine.close()
    wait_for("the intents to be removed", lambda: not intent_count(db))
    assert values(db) == {b"old"}


def test_commit_of_a_silent_client_is_aborted_and_removed(monkeypatch):
    monkeypatch.setattr(large_resolver, "LIVENESS_FACTOR", 0.1)
    with argosy.open(":memory:") as db:
        db._core.limits = MemoryLimits(keys=4, open_file=BytesIO)
        commit = PausedCommit(db)
        wait_for("the intents to be removed", lambda: not intent_count(db))
        with pytest.raises(argosy.Aborted):
            commit.finish()
        assert not db.count()


def test_recovery_of_an_implicit_commit_never_commits_it(db):
    commit = PausedCommit(db)
    ticket = Ticket(db.router.cluster, commit.message.txn_id, commit.message.primary, commit.message.start_ts)
    assert db.outcome(ticket.pack()) is None
    with pytest.raises(argosy.Aborted):
        commit.finish()
    assert values(db) == {b"old"}


def test_watch_fails_at_a_batch_that_is_too_large(monkeypatch):
    monkeypatch.setattr(buffer, "BATCH_BYTES_MAX", 2 << 20)
    with argosy.open(":memory:") as db, db.watch(prefix="k") as watch:
        db._core.limits = MemoryLimits(keys=4, open_file=BytesIO)
        db.run(lambda tx: [tx.put(key, bytes(300_000)) for key in KEYS])
        with pytest.raises(argosy.HistoryCollected, match="one batch"):
            next(iter(watch))


def test_refresh_that_overflows_the_timestamp_cache_does_not_push_its_own_commit(db):
    with db.transaction() as transaction:
        for number in range(TS_CACHE_SPANS_MAX // 2 + 1):
            assert not list(transaction.scan(prefix=b"span/%d/" % number))
        for key in KEYS:
            transaction.put(key, b"new")
    assert db.get_many(KEYS) == [b"new"] * len(KEYS)


def test_evicted_reads_of_other_keys_do_not_count_as_pushes(db, monkeypatch):
    monkeypatch.setattr(large, "COMMIT_ATTEMPTS", 1)
    commit = PausedCommit(db)
    message = commit.run_until(lambda message: type(message) is CommitLargeTxn)
    with db.transaction() as reader:
        for number in range(TS_CACHE_SPANS_MAX // 2 + 1):
            assert not list(reader.scan(prefix=b"span/%d/" % number))
    assert commit.finish() == message.commit_ts


@pytest.mark.parametrize("written", [3, 20], ids=["ordinary", "large"])
@pytest.mark.parametrize(("key", "conflicts"), [(b"k01", True), (b"k10", True), (b"k01-between", False)])
def test_spilled_reads_do_not_cover_the_gaps_between_written_keys(db, written, key, conflicts):
    with pytest.raises(argosy.Aborted) if conflicts else nullcontext(), db.transaction() as transaction:
        transaction.get_many(KEYS)
        db.put(key, b"other")
        db.get_many(KEYS)  # The commit cannot precede this read.
        for each in KEYS[:written]:
            transaction.put(each, b"new")
    assert db.get(KEYS[0]) == (b"old" if conflicts else b"new")


def test_long_read_keys_do_not_overflow_the_buffer_of_the_coordinator(monkeypatch):
    monkeypatch.setattr("argosy.txn.coordinator.chunk_buffer.BUFFER_BYTES_MAX", 1 << 20)
    monkeypatch.setattr("argosy.txn.client.commit.prepare.READ_SET_KEY_BYTES_MAX", 128 << 10)
    with argosy.open(":memory:") as db:
        with db.transaction() as transaction:
            transaction.get_many([b"%04d" % number * 1_000 for number in range(1_000)])
            transaction.put(b"k", b"new")
        assert db.get(b"k") == b"new"
