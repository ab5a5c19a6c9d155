"""Watches on mappings and items with a TTL, on a simulated cluster."""

from math import inf

import pytest

import argosy
import argosy.testing


def summary(batch):
    return [(each.key, each.value, each.previous, each.deleted, each.existed) for each in batch.changes]


def test_watch_decodes_whole_transactions_and_resumes_after_a_crash():
    with argosy.testing.cluster(seed=3) as cluster:
        db = cluster.database
        users = db.mapping("users")
        with users.watch(previous=True) as watch:
            db.mapping("users2")[1] = db["plain"] = "other"
            users.update({("eu", 1): {"plan": "free"}, 7: None})
            assert summary(next(watch)) == [
                (7, None, None, False, False),
                (("eu", 1), {"plan": "free"}, None, False, False),
            ]
            cluster.crash(cluster.leader(users.prefix))
            cluster.run_for(5)
            del users[7]
            assert summary(next(watch)) == [(7, None, None, True, True)]
        users["eu", 1] = [2]
        with users.watch(after=watch.timestamp) as resumed:
            assert summary(next(resumed)) == [(("eu", 1), [2], None, False, None)]
            assert resumed.next_batch(1) is None


def test_watch_waits_through_an_outage_before_its_codec_is_checked():
    with argosy.testing.cluster(nodes=1) as cluster:
        db = cluster.database
        with db.mapping("m").watch() as watch:
            assert watch.next_batch(1) is None
            db[db.mapping("m").prefix + argosy.pack(1)] = db[db.mapping("m").prefix + argosy.pack(2)] = b"\x05"
            cluster.run_for(1)
            cluster.crash(1)
            assert watch.next_batch(1) is None
            cluster.restart(1)
            assert summary(next(watch)) == [(1, 5, None, False, None)]


def test_watch_selects_keys_and_continues_after_an_undecodable_value():
    with argosy.testing.cluster(nodes=1) as cluster:
        db = cluster.database
        items = db.mapping("m", codec="json")
        watches = items.watch(("a",)), items.watch(prefix=("a",)), items.watch(start=2, end=4)
        db[items.prefix + argosy.pack(3)] = "not JSON"
        items.update(dict.fromkeys([("a",), ("a", 1), ("ab",), 1, 2, 4]))
        with pytest.raises(argosy.DecodeError, match="key 3 of mapping 'm'"):
            next(watches[2])
        assert [[each.key for each in next(watch).changes] for watch in watches] == [[("a",)], [("a",), ("a", 1)], [2]]
        with pytest.raises(argosy.BadInput, match="not both"):
            items.watch(1, prefix="a")
        with db.transaction() as tx, pytest.raises(argosy.BadInput, match="outlives a transaction"):
            tx.mapping("m").watch()


def test_sync_item_expires_unless_it_is_written_again():
    with argosy.testing.cluster(nodes=1) as cluster:
        cache = cluster.database.mapping("cache")
        cache.put("expires", 1, ttl=2)
        cluster.database.run(lambda tx: tx.mapping("cache").put("in a transaction", 2, ttl=2))
        cache.put("kept", 3, ttl=2)
        cache["kept"] = 4
        with pytest.raises(argosy.BadInput, match="ttl"):
            cache.put("refused", 5, ttl=0)
        assert len(cache) == 3
        cluster.run_for(4)
        assert dict(cache.items()) == {"kept": 4}


def test_async_watch_sees_items_expire_through_a_crash():
    async def main(cluster):
        db = cluster.database
        cache = db.mapping("cache")
        async with cache.watch() as watch:
            begin = cluster.now
            await cache.put(1, "a", ttl=3)
            await db.run(lambda tx: tx.mapping("cache").put(2, "b", ttl=6))
            cluster.crash(cluster.leader(cache.prefix))
            seen = [(summary(await anext(watch)), cluster.now - begin) for _ in range(4)]
        changes = [(key, value, deleted) for ((key, value, _, deleted, _),), _ in seen]
        assert changes == [(1, "a", False), (2, "b", False), (1, None, True), (2, None, True)]
        assert seen[2][1] > 2.9 and seen[3][1] > 5.8

    argosy.testing.run(main, seed=4, library="asyncio")


def about(seconds):
    return pytest.approx(seconds, rel=0.1)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("in_transaction", [False, True])
def test_the_ttl_of_an_item_is_read_kept_set_and_removed(in_transaction):
    def change(owner):
        items = owner.mapping("m")
        assert (items.ttl("new"), items.expire("new", 5), items.persist("new")) == (None, False, False)
        for key in "kept", "new", "permanent":
            items.put(key, 2, keep_ttl=True, ttl=300)
            items.put(key, 3, keep_ttl=True)
        assert items.expire("set", 200) and items.persist("removed")
        assert {key: (items[key], items.ttl(key)) for key in items} == expected

    expected = {
        "kept": (3, about(100)),
        "new": (3, about(300)),
        "permanent": (3, inf),
        "set": (1, about(200)),
        "removed": (1, inf),
    }
    with argosy.testing.cluster(nodes=1) as cluster:
        db = cluster.database
        stored = db.mapping("m")
        for key, ttl in ("kept", 100), ("permanent", None), ("set", None), ("removed", 100):
            stored.put(key, 1, ttl=ttl)
        db.run(change) if in_transaction else change(db)
        assert {key: (stored[key], stored.ttl(key)) for key in stored} == expected
        with pytest.raises(argosy.BadInput, match="ttl must be a number"):
            stored.expire("set", None)
        cluster.run_for(220)
        assert list(stored) == ["new", "permanent", "removed"]


async def test_async_calls_on_the_ttl_of_an_item():
    async with argosy.open(":memory:") as db:
        items = db.mapping("m")
        await items.put("a", 1, ttl=10_000, keep_ttl=True)
        async with db.transaction() as tx:
            await tx.mapping("m").put("a", 2, keep_ttl=True)
        assert await items.ttl("a") == about(10_000)
        assert await items.expire("a", 20_000) and await items.ttl("a") == about(20_000)
        assert await items.persist("a") and await items.ttl("a") == inf
        assert await items.get("a") == 2
