"""Mappings and queues in a cluster that has not reached the version for adds to CBOR and for fuller descriptions."""

from contextlib import suppress
from typing import NamedTuple

import pytest

import argosy
import argosy.testing
from argosy.node.protocol.versions import OBJECTS_VERSION, VersionRange
from argosy.runtime import wiring
from argosy.testing.sim import builder
from argosy.testing.sim import cluster as sim_cluster
from argosy.txn.recipes.queue import KvQueue


class Point(NamedTuple):
    x: int
    y: int


@pytest.fixture
def db(monkeypatch):
    for module in builder, sim_cluster, wiring:
        monkeypatch.setattr(module, "CLUSTER_VERSIONS", VersionRange(1, OBJECTS_VERSION - 1))
    with argosy.testing.cluster(nodes=1) as cluster:
        yield cluster.database


def coordination_rows(db, prefix):
    return dict(db.runner.run(KvQueue(db._core, "any").database.scan(prefix, prefix + b"\xff")))


def test_an_add_to_cbor_locks_its_item_and_has_the_same_results(db):
    items = db.mapping("m", int)
    assert [items.add("a", 20, ttl=600), items.add("a", 20)] == [20, 40]
    with db.transaction() as tx:
        tx.mapping("m").add("a", -300, maximum=0)
        tx.mapping("m").add("b", ttl=60)
    assert items.copy() == {"a": -260, "b": 1} and items.ttl("b") < 100 < items.ttl("a") < 700
    with pytest.raises(argosy.OutOfBounds, match=r"mapping:m\['a'\]: its value is -260"):
        items.add("a", minimum=0)
    db.mapping("m")["a"] = "5"
    with pytest.raises(argosy.NotACounter):
        items.add("a")


def test_only_what_the_last_release_knows_is_recorded(db):
    db.mapping("points", Point)[1] = Point(1, 2)
    db.queue("raw").put("a")
    assert coordination_rows(db, b"codec/") == {b"codec/points\x00mapping": b"cbor"}
    assert db.mapping("points", Point)[1] == (1, 2) and db.queue("raw").take().value == b"a"


def test_failed_and_undecodable_items_become_dead_letters_without_a_history(db):
    jobs = db.queue("jobs", int, max_deliveries=1, dead_letter="dead")
    db.queue("jobs", str).put("text")
    jobs.put(2)
    with suppress(KeyError), jobs.take() as item:
        raise KeyError(item.value)
    with pytest.raises(TimeoutError):
        jobs.take(timeout=1)
    entries = db.queue("dead", codec="cbor").peek()
    assert [(each.value, each.deliveries, each.error) for each in entries] == [("text", 0, None), (2, 0, None)]
    assert not any(b"note/" in key for key in coordination_rows(db, b"queue/"))
