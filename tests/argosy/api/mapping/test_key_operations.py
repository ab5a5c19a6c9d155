"""A mapping can do what plain keys can."""

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime
from itertools import product
from math import inf

import pytest

import argosy


@pytest.fixture
def db():
    with argosy.open(":memory:") as opened:
        yield opened


@pytest.fixture(params=["cbor", "json"])
def codec(request):
    return request.param


def test_get_many_is_one_request(db):
    items = db.mapping("m")
    items.update({1: "a", (2, None): "b"})
    with db.trace() as trace:
        assert items.get_many(iter([(2, None), 3, 1, 1])) == ["b", None, "a", "a"]
    assert len(trace.requests) == 1
    with pytest.raises(argosy.BadType, match="single key"):
        items.get_many("ab")


def test_versions(db):
    items = db.mapping("m")
    version = items.put(1, "a", if_version=0)
    assert (items.get_versioned(1), items.get_versioned(2)) == (("a", version), (None, 0))
    for call in lambda: items.put(1, "b", if_version=0), lambda: items.delete(1, if_version=version + 1):
        with pytest.raises(argosy.VersionMismatch):
            call()
    items.delete(1, if_version=version)
    assert not items


def test_add_has_bounds_and_keeps_the_ttl(db, codec):
    stock = db.mapping("stock", codec=codec)
    stock.update(text="5", flag=True, old=5)
    assert (stock.add("old", -2, minimum=0), stock.add("new", ttl=600), stock.add("new")) == (3, 1, 2)
    for key, error in ("old", argosy.OutOfBounds), ("text", argosy.NotACounter), ("flag", argosy.NotACounter):
        with pytest.raises(error):
            stock.add(key, -4, minimum=0)
        with pytest.raises(error):
            db.run(lambda tx, key=key: tx.mapping("stock", codec=codec).add(key, -4, minimum=0))
    with db.transaction() as tx:
        joined = tx.mapping("stock", codec=codec)
        assert [joined.add("new"), joined.add("old", ttl=600), joined["new"]] == [None, None, 3]
    assert stock.copy() == {"text": "5", "flag": True, "old": 4, "new": 3}
    assert stock.ttl("new") < inf == stock.ttl("old")


def test_concurrent_adds_all_count(db, codec):
    hits = db.mapping("hits", int, codec=codec)
    with ThreadPoolExecutor(4) as pool:
        assert sorted(pool.map(hits.add, ["page"] * 20)) == list(range(1, 21))


def test_adds_with_json_do_not_conflict(db):
    with db.transaction() as first, db.transaction() as second:
        for tx in first, second:
            tx.mapping("hits", int, codec="json").add("page")
    assert db.mapping("hits", codec="json")["page"] == 2


def test_for_update_locks_the_item_and_reads_its_newest_value(db):
    items = db.mapping("m")
    with db.transaction() as tx:
        tx.get("other")
        items[1] = "new"
        assert (tx.mapping("m").get(1, for_update=True), tx.mapping("m").get(2, 7, for_update=True)) == ("new", 7)


def test_delete_range_and_batch(db):
    items, other = db.mapping("m"), db.mapping("n")
    done = []
    assert items.batch((((key % 2, key), key) for key in range(6)), done.append) == other.batch({1: 1}, ttl=600) + 5
    assert done == [6] and other.ttl(1) < inf
    assert items.delete_range(prefix=(0,)) == 3
    assert db.run(lambda tx: tx.mapping("m").delete_range((1, 3))) == 2
    assert (items.copy(), len(other)) == ({(1, 1): 1}, 1)


def test_calls_in_the_wrong_place_name_the_right_one(db):
    with db.transaction() as tx:
        for call, message in (
            (lambda: db.mapping("m").get(1, for_update=True), "tx.mapping"),
            (lambda: db.mapping("m").delete_range(), "clear"),
            (lambda: tx.mapping("m").batch([]), "update"),
            (lambda: tx.mapping("m").put(1, 1, if_version=0), "get_versioned"),
            (lambda: tx.mapping("m").delete(1, if_version=0), "get_versioned"),
        ):
            with pytest.raises(argosy.BadInput, match=message):
                call()


def test_a_scan_continues_after_a_key_in_both_directions(db):
    keys = [("a",), ("a", None), ("a", "x" * 4080), ("a", date.min), ("a", datetime(2027, 1, 9, tzinfo=UTC)), ("b",)]
    items = db.mapping("m")
    items.update(dict.fromkeys(keys))
    for (index, key), reverse in product(enumerate(keys), (False, True)):
        rest = keys[:index][::-1] if reverse else keys[index + 1 :]
        assert list(dict(items.scan(after=key, reverse=reverse))) == rest
        within = dict(items.scan(keys[1], prefix=("a",), after=key, reverse=reverse, limit=2))
        assert list(within) == [each for each in rest if each in keys[1:5]][:2]
    db.batch([("k", ""), ("k\0", ""), ("l", "")])
    assert list(dict(db.scan(after="k", end="m"))) == [b"k\0", b"l"]
    assert list(dict(db.scan(after="k\0", reverse=True))) == [b"k"]
