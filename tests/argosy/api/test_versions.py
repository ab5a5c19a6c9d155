"""Versions, counters, range deletes, fresh commits and tickets, on a simulated cluster with several ranges."""

import asyncio
import pickle

import pytest
import trio

import argosy
import argosy.testing
from argosy.ranges.base.keys import SQL_SPACE
from argosy.txn.client import range_delete
from tests.txn.support.write_limit import limit_writes

NODES = {1, 2, 3}


@pytest.fixture
def cluster():
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as cluster:
        cluster.split("n")
        yield cluster


@pytest.fixture
def db(cluster):
    return cluster.database


def test_compare_and_set(db):
    assert db.get_versioned("k") == (None, 0)
    first = db.put("k", "a", if_version=0)
    second = db.put("k", "a")
    assert 0 < first < second and db.get_versioned("k") == (b"a", second)
    for stale in (0, first):
        with pytest.raises(argosy.VersionMismatch) as raised:
            db.delete("k", if_version=stale)
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (copy.value, copy.version, str(copy)) == (b"a", second, str(raised.value))
    assert db.delete("k", if_version=second) > second
    assert db.get_versioned("k") == (None, 0)
    with db.snapshot(first) as past:
        assert past.get_versioned("k") == (b"a", first)


def test_versions_in_a_transaction(db):
    stored = [db.put(key, "old") for key in "abz"]
    with db.transaction() as tx:
        tx["c"] = "new"
        del tx["b"]
        assert [tx.get_versioned(key) for key in "abc"] == [(b"old", stored[0]), (None, 0), (b"new", -1)]
        rows = db.runner.run(tx._txn.scan_versioned())
        assert rows == [(b"a", b"old", stored[0]), (b"c", b"new", -1), (b"z", b"old", stored[2])]
    assert db.get_versioned("c") == (b"new", tx.timestamp)


def test_invalid_arguments_write_nothing(db):
    for number in (1.0, "1", True, 2**63, -(2**63) - 1):
        with pytest.raises(argosy.BadInput):
            db.put("k", "v", if_version=number)
        with pytest.raises(argosy.BadInput):
            db.add("k", number)
    with pytest.raises(argosy.BadInput, match="not a version"):
        db.put("k", "v", if_version=-1)
    with pytest.raises(argosy.BadInput, match="needs start, end or prefix"):
        db.delete_range()
    assert db.count() == 0


def test_add_returns_the_new_value_and_refuses_overflow_and_text(db):
    assert [db.add("k"), db.add("k", -5), db["k"]] == [1, -4, b"-4"]
    with pytest.raises(argosy.NotACounter, match="does not fit"):
        db.add("k", -(2**63))
    db["k"] = "four"
    with pytest.raises(argosy.NotACounter, match="four"):
        db.add("k")


def test_delete_range(db, monkeypatch):
    monkeypatch.setattr(range_delete, "BATCH_KEYS", 4)
    db.batch((key, "") for key in "abcdefmnopz")
    progress = []
    assert db.delete_range("b", "z", progress=progress.append) == 9
    assert progress == [4, 8, 9]
    with db.transaction() as tx:
        tx["own"] = ""
        with monkeypatch.context() as patch, pytest.raises(argosy.BadInput, match="too large"):
            limit_writes(patch, db._core, 2, tx._txn)
            tx.delete_range(prefix="")
        assert (tx.count(), tx.delete_range("b"), db.count()) == (3, 2, 2)
    assert list(db.scan()) == [(b"a", b"")]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("written", ["", "b", "y", "by"])
@pytest.mark.parametrize("changed", [False, True])
def test_fresh_commit_fails_exactly_if_a_read_has_changed(db, written, changed):
    transaction, run = db._core.begin(), db.runner.run
    run(transaction.get_versioned(b"a"))
    transaction.require_fresh_commit()
    transaction.write_many({key.encode(): b"" for key in written})
    later = db.put("a" if changed else "unrelated", "")
    if changed:
        with pytest.raises(argosy.Aborted):
            run(transaction.commit())
    else:
        assert run(transaction.commit()) > later
    assert db.count() == 1 + len(written) * (not changed)


@pytest.mark.usefixtures("calm_network")  # A latency spike can abort a commit, and this one is not retried.
def test_keyspace_view_shares_savepoints_and_the_commit(db):
    transaction, run = db._core.begin(), db.runner.run
    view = transaction.in_keyspace(SQL_SPACE)

    def failing():
        view.put(b"undone", b"")
        raise KeyError
        yield

    with pytest.raises(KeyError):
        run(transaction.with_savepoint(failing()))
    transaction.put(b"k", b"user")
    view.put(b"k", b"other")
    version = run(view.commit())
    assert transaction.finished and db.get_versioned("k") == (b"user", version)
    assert run(db._core.with_keyspace(SQL_SPACE).begin().scan_versioned()) == [(b"k", b"other", version)]


def commit_to_two_ranges(cluster, cut):
    with cluster.database.transaction() as tx:
        tx.get("a")
        tx["a"] = tx["z"] = "1"
        cut()


WRITES = {
    "put": lambda cluster, cut: (cut(), cluster.database.put("a", "1")),
    "conditional": lambda cluster, cut: (cut(), cluster.database.put("a", "1", if_version=0)),
    "add": lambda cluster, cut: (cut(), cluster.database.add("a")),
    "transaction": commit_to_two_ranges,
}


@pytest.mark.sampled(every=7)
@pytest.mark.extended
@pytest.mark.parametrize("write", WRITES)
@pytest.mark.parametrize("applied", [True, False])
def test_outcome_agrees_with_the_data(cluster, db, write, applied):
    def cut():
        if applied:
            cluster.partition(NODES, {"client"}, one_way=True)
        else:
            for node in NODES:
                cluster.crash(node, silent=True)

    db.add("first")  # The first add of a connection asks for the cluster version.
    db.get_many(["a", "z"])
    with pytest.raises(argosy.OutcomeUnknown) as raised:
        WRITES[write](cluster, cut)
    ticket = pickle.loads(pickle.dumps(raised.value)).ticket
    with pytest.raises(argosy.Unavailable):
        db.outcome(ticket)
    cluster.heal()
    for node in NODES.difference(cluster.running):
        cluster.restart(node)
    cluster.run_for(10)
    outcome = db.outcome(ticket)
    assert (outcome is not None) == applied
    assert db.get_versioned("a") == ((b"1", outcome) if applied else (None, 0))
    assert db.outcome(ticket) == outcome


@pytest.mark.parametrize("applied", [True, False])
def test_run_survives_an_outage_longer_than_its_timeout(applied):
    async def main(cluster):
        async def increment(tx):
            tx.put("k", str(int(await tx.get("k", b"0")) + 1))
            if not runs:
                if applied:
                    cluster.partition(NODES, {"client"}, one_way=True)
                else:
                    for node in NODES:
                        cluster.crash(node, silent=True)
                nursery.start_soon(recover)
            runs.append(tx)

        async def recover():
            await cluster.run_for(11)
            cluster.heal()
            for node in NODES.difference(cluster.running):
                cluster.restart(node)

        runs = []
        async with trio.open_nursery() as nursery:
            await cluster.database.run(increment)
        assert len(runs) == (1 if applied else 2)
        assert await cluster.database.get_versioned("k") == (b"1", runs[-1].timestamp)

    argosy.testing.run(main)


def test_concurrent_tasks_under_asyncio(tmp_path):
    async def main():
        async with argosy.open(tmp_path) as db:
            assert sorted(await asyncio.gather(*(db.add("hits") for _ in range(50)))) == list(range(1, 51))
            creates = (db.put("once", str(number), if_version=0) for number in range(10))
            results = await asyncio.gather(*creates, return_exceptions=True)
            (version,) = [each for each in results if isinstance(each, int)]
            assert [each.version for each in results if each != version] == [version] * 9
            await db.delete("once", if_version=version)
            await db.put("other", "")
            async with db.transaction() as tx:
                assert await tx.delete_range(prefix="o") == 1
            assert await db.delete_range(prefix="") == 1

    asyncio.run(main())
