"""Adds in transactions, and adds with bounds, on a simulated cluster with two ranges (rules K4 and K6 to K8)."""

import asyncio
import pickle
from contextlib import closing, contextmanager

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import argosy
import argosy.testing
from argosy import dbapi
from argosy.api.coordination.leases import keep_put
from argosy.runtime.postgres_defaults import set_postgres_defaults
from argosy.txn.client.attempt import writes
from argosy.txn.leases.attachments import _Attachments
from argosy.txn.leases.client import lease_client
from argosy.txn.protocol.counters import COUNTER_MAX, COUNTER_MIN, SENT_ADDS_MAX

KEYS = ("a", "b", "x")  # The last is in the second range.
REFUSALS = (argosy.NotACounter, argosy.OutOfBounds)


@contextmanager
def two_ranges(buffers_sums=False):
    with pytest.MonkeyPatch.context() as patch:
        if buffers_sums:  # The commit then reads the keys and buffers their sums (rule K8).
            patch.setattr("argosy.txn.client.commit.prepare.can_send_adds", lambda writes: False)
        with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
            cluster.split("n")
            yield cluster


@pytest.fixture
def cluster():
    with two_ranges() as cluster:
        yield cluster


@pytest.fixture
def db(cluster):
    return cluster.database


def transfer(tx, source, target, amount):
    tx.add(source, -amount, minimum=0)
    tx.add(target, amount)


@pytest.mark.parametrize("target", ["b", "x"])
def test_add_applies_to_the_newest_value_and_causes_no_conflict(db, target):
    with db.transaction() as tx:
        assert tx.get("other") is None
        assert tx.add("a", -7, minimum=0) is None
        tx.add(target, 7)
        db.add("a", 10)
        db.add(target, 1)
    assert [db.get_versioned(key) for key in ("a", target)] == [(b"3", tx.timestamp), (b"8", tx.timestamp)]


@pytest.mark.parametrize("target", ["b", "x"])
def test_refusal_names_the_key_and_its_value_and_is_not_retried(db, target):
    db["a"] = "3"
    runs = []
    with pytest.raises(argosy.OutOfBounds, match="key b'a': its value is 3, but the minimum needs at least 5") as error:
        db.run(lambda tx: runs.append(transfer(tx, "a", target, 5)))
    copy = pickle.loads(pickle.dumps(error.value))
    assert (copy.key, copy.value, len(runs)) == (b"a", 3, 1)
    db[target] = "x" * 100_000
    with pytest.raises(argosy.NotACounter, match=f"key b'{target}': its value, which starts with b'{'x' * 32}', is"):
        db.run(transfer, "a", target, 1)
    assert db["a"] == b"3"


@pytest.mark.parametrize("price", ["b", "x"])
def test_refusal_after_a_stale_read_is_retried(db, price):
    db.batch([("a", "3"), (price, "5")])

    def buy(tx):
        tx.add("a", -int(tx[price]), minimum=0)
        db[price] = "2"

    with pytest.raises(argosy.Aborted), db.transaction() as tx:
        buy(tx)
    db[price] = "5"
    db.run(lambda tx: buy(tx) if tx[price] == b"5" else tx.add("a", -2, minimum=0))
    assert db["a"] == b"1"


@pytest.mark.parametrize("changed", ["a", "price"])
def test_buffered_sum_does_not_report_a_refusal_from_a_stale_snapshot(changed):
    with two_ranges(buffers_sums=True) as cluster:
        db = cluster.database
        db.batch([("a", "3"), ("price", "5")])
        with pytest.raises(argosy.Aborted) as error, db.transaction() as tx:
            price = int(tx["price"])
            db[changed] = {"a": "9", "price": "2"}[changed]
            tx.add("a", -price, minimum=0)
        assert error.value.key == changed.encode()
        with pytest.raises(argosy.OutOfBounds), db.transaction() as tx:
            tx.add("a", -2 * int(tx["price"]), minimum=0)


def test_caught_refusal_still_fails_the_commit(db):
    with pytest.raises(argosy.OutOfBounds, match="the maximum needs at most -1"), db.transaction() as tx:
        tx.add("a", 2, maximum=1)
        with pytest.raises(argosy.OutOfBounds):
            tx.get("a")
        tx["a"] = "0"
    assert "a" not in db


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"amount": 1.0}, argosy.BadType),
        ({"minimum": True}, argosy.BadType),
        ({"maximum": "3"}, argosy.BadType),
        ({"minimum": COUNTER_MIN - 1}, argosy.BadInput),
        ({"minimum": 2, "maximum": 1}, argosy.BadInput),
    ],
)
def test_invalid_argument_is_refused_at_once(db, arguments, error):
    with db.transaction() as tx:
        for each in (tx, db):
            with pytest.raises(error):
                each.add("a", **arguments)
    with db.snapshot() as snapshot, pytest.raises(argosy.BadInput, match="read-only"):
        snapshot.add("a")
    assert db.count() == 0


@pytest.mark.parametrize("options", [{}, {"ttl": 60}])
def test_autocommit_add_keeps_its_bounds(options):
    with two_ranges() as cluster:
        db = cluster.database
        with pytest.raises(argosy.OutOfBounds):
            db.add("a", -1, minimum=0, **options)
        assert [db.add("a", maximum=2, **options) for _ in range(2)] == [1, 2]
        with pytest.raises(argosy.OutOfBounds) as error:
            db.add("a", maximum=2, **options)
        assert (error.value.value, db["a"], db.ttl("a") < 100) == (2, b"2", bool(options))


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("buffers_sums", [False, True])
@pytest.mark.parametrize("has_lease", [False, True])
@pytest.mark.parametrize("keys", ["ab", "abx"])
def test_adds_keep_the_lifetimes_of_their_keys(buffers_sums, has_lease, keys):
    with two_ranges(buffers_sums) as cluster:
        db = cluster.database
        lifetime = {"lease": db.lease(60, keep_alive=False)} if has_lease else {"ttl": 60}
        for key in "axyz":
            db.put(key, "1", **lifetime)
        with db.transaction() as tx:
            tx.put("c", "1", **lifetime)
            for key in f"{keys}c":
                tx.add(key)
        with db.transaction() as tx:
            tx.add("z")
            assert tx.ttl("z") < 100
            tx._runner.run(keep_put(tx._txn, b"z", b"5", None, None))
        assert (db.add("a"), db.add("y", keep_ttl=False), db["c"]) == (3, 2, b"2")
        cluster.run_for(100)
        assert list(db.scan()) == [(b"b", b"1"), (b"y", b"2")]


@pytest.mark.parametrize("is_revoked", [False, True])
def test_repeated_commit_does_not_attach_a_sum_to_the_former_lease(db, monkeypatch, is_revoked):
    db.runner.run(set_postgres_defaults(db._core, True))
    lease = db.lease(60)
    db.put("a", "1", lease=lease)
    changes = [lease_client(db._core).revoke(lease.id) if is_revoked else db._core.put(b"a", b"10")]
    on_sums_buffered = _Attachments.on_sums_buffered

    def overtaken(hook, transaction):
        yield from on_sums_buffered(hook, transaction)
        if changes:
            yield from changes.pop()

    monkeypatch.setattr(_Attachments, "on_sums_buffered", overtaken)
    with closing(dbapi.connect(db, dialect="postgres")) as connection:
        connection.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        connection.execute("SELECT 1")
        db.join(connection).add("a")
        connection.commit()
    assert (db["a"], db.ttl("a")) == (b"1" if is_revoked else b"11", float("inf"))


@pytest.mark.parametrize("keys", ["a", "ax"])
def test_add_to_a_key_with_a_ttl_causes_no_conflict_and_is_backed_up(tmp_path, keys):
    with argosy.open(":memory:") as db, argosy.open(":memory:") as restored:
        db.split("n")
        db.put("a", "1", ttl=3_600)
        with db.transaction() as tx:
            assert tx.get("other") is None
            for key in keys:
                tx.add(key)
            db.add("a")
        db.backup(tmp_path)
        restored.restore(tmp_path)
        assert restored["a"] == b"3" and restored.ttl("a") < 4_000


@pytest.mark.parametrize("count", [40, SENT_ADDS_MAX + 1])
@pytest.mark.parametrize("prefixes", ["a", "ax"])
def test_many_adds(db, count, prefixes):
    keys = [f"{prefixes[number % len(prefixes)]}{number:05}" for number in range(count)]
    db[keys[-1]] = "4"
    with db.transaction() as tx:
        for key in keys:
            tx.add(key, 2)
    assert db.get_many(keys) == [b"2"] * (count - 1) + [b"6"]


def test_number_of_keys_is_limited(db, monkeypatch):
    monkeypatch.setattr(writes, "TRANSACTION_KEYS_MAX", 2)
    with db.transaction() as tx:
        for key in "aba":
            tx.add(key)
        with pytest.raises(argosy.BadInput, match="add to at most 2 keys"):
            tx.add("c")
    assert list(db.scan()) == [(b"a", b"2"), (b"b", b"1")]


def test_lost_lock_prevents_the_add(db):
    with pytest.raises(argosy.LockLost), db.transaction() as tx, db.lock("l") as lock:
        tx.guard(lock)
        tx.add("a")
    assert "a" not in db


def test_adds_follow_a_sql_transaction(db):
    with closing(dbapi.connect(db)) as connection:
        with connection:
            connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        connection.execute("INSERT INTO t VALUES (1)")
        db.join(connection).add("a", -1, minimum=0)
        connection.execute("SAVEPOINT s")
        db.join(connection).add("a", -100, minimum=0)
        connection.execute("ROLLBACK TO s")
        db["a"] = "1"
        connection.commit()
        connection.execute("INSERT INTO t VALUES (2)")
        db.join(connection).add("a", -1, minimum=0)
        with pytest.raises(argosy.OutOfBounds):
            connection.commit()
        assert (connection.execute("SELECT id FROM t").fetchall(), db["a"]) == ([(1,)], b"0")


def test_async_add_is_not_awaited():
    async def main(cluster):
        async def take(tx):
            tx.add("a", -1, minimum=0)
            return await tx.get("a")

        db = cluster.database
        assert await db.add("a", minimum=1, maximum=1) == 1
        assert await db.run(take) == b"0"
        with pytest.raises(argosy.OutOfBounds):
            await db.run(take)

    argosy.testing.run(main)


def test_add_of_another_task_while_the_commit_reads_the_sums_is_committed():
    async def main(cluster):
        db = cluster.database
        await db.add("a", minimum=0)
        cluster.slow_link("client", 0.2)
        async with db.transaction() as tx:
            tx.add("a")
            tx.put("a", "7")
            asyncio.get_running_loop().call_later(0.1, tx.add, "b")
        assert await db.get_many(["a", "b"]) == [b"7", b"1"]

    argosy.testing.run(main, nodes=1, seed=1, library="asyncio", network="random")


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("kind", ["add", "put", "run"])
def test_adds_across_ranges_do_not_starve_other_writes_of_their_key(calm_network, kind):
    async def main(cluster):
        db = cluster.database
        await cluster.split("n")
        for node in cluster.nodes:
            cluster.slow_disk(node, 0.01)
        transfers = []

        async def add_to(tx, *keys):
            for key in keys:
                tx.add(key)

        async def keep_transferring(target):
            while True:
                transfers.append(await db.run(add_to, "a", target))

        write = {"add": lambda: db.add("a"), "put": lambda: db.put("a", "0"), "run": lambda: db.run(add_to, "a")}[kind]
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(keep_transferring(f"x{number}")) for number in range(6)]
            await cluster.run_for(0.5)
            overtaken = []
            for _ in range(10):
                transfers.clear()
                await write()
                overtaken.append(len(transfers))
            for task in tasks:
                task.cancel()
        assert 0 < max(overtaken) <= len(tasks)

    argosy.testing.run(main, nodes=3, seed=1, library="asyncio", network="random")


# -- The comparison with a read and a write --------------------------------------------------------------------------

numbers = st.integers(-3, 3) | st.sampled_from([COUNTER_MIN, COUNTER_MIN + 1, COUNTER_MAX - 1, COUNTER_MAX])
values = st.none() | numbers.map(str) | st.sampled_from(["", "text", "007", str(COUNTER_MAX + 1)])
keys = st.sampled_from(KEYS)
bounds = st.tuples(st.none() | numbers, st.none() | numbers).filter(lambda pair: None in pair or pair[0] <= pair[1])
adds = st.tuples(st.just("add"), keys, numbers, bounds)
steps = st.one_of(
    *[adds] * 4,
    st.tuples(st.just("put"), keys, values),
    st.tuples(st.sampled_from(["get", "get_versioned", "lock", "scan", "count", "delete_range", "ttl"]), keys),
    st.tuples(st.just("spill"), keys),
)


def read_and_write(tx, key, amount, *, minimum, maximum):
    value = tx.get(key, b"0")
    if not value.lstrip(b"-").isdigit() or not COUNTER_MIN <= int(value) <= COUNTER_MAX:
        raise argosy.NotACounter
    total = int(value) + amount
    if not COUNTER_MIN <= total <= COUNTER_MAX:
        raise argosy.NotACounter
    if (minimum is not None and total < minimum) or (maximum is not None and total > maximum):
        raise argosy.OutOfBounds("", b"", 0)
    tx[key] = str(total)


def run_step(tx, add, kind, key, *arguments):
    match kind:
        case "add":
            return add(tx, key, arguments[0], minimum=arguments[1][0], maximum=arguments[1][1])
        case "put":
            return tx.delete(key) if arguments[0] is None else tx.put(key, arguments[0])
        case "get_versioned":
            value, version = tx.get_versioned(key)
            return value, min(version, 1)
        case "lock":
            return tx.get(key, for_update=True)
        case "scan":
            return list(tx.scan(key, limit=2)), list(tx.scan(reverse=True, limit=1))
        case "spill":
            return tx._txn.state.writes.spill({tx._txn.range_key(b"large"): None})
    return getattr(tx, kind)(key)


def outcome(db, add, initial, program):
    """Return the results of the steps, or None after a refusal, and the final data."""
    db.run(lambda tx: [run_step(tx, add, "put", key, value) for key, value in zip(KEYS, initial, strict=True)])
    try:
        results = db.run(lambda tx: [run_step(tx, add, *step) for step in program])
    except REFUSALS:
        results = None
    return results, list(db.scan())


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("buffers_sums", [False, True])
def test_adds_equal_a_read_and_a_write(buffers_sums):
    with two_ranges(buffers_sums) as cluster:

        @settings(max_examples=150, deadline=None)
        @given(st.tuples(values, values, values), st.lists(steps, min_size=1, max_size=6))
        def compare(initial, program):
            expected = outcome(cluster.database, read_and_write, initial, program)
            assert outcome(cluster.database, argosy.Transaction.add, initial, program) == expected

        compare()
