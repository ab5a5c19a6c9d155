"""Tests of `count` through the public API, on a simulated cluster with several ranges."""

import pytest

import argosy
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.testing.sync_cluster import open_sync_cluster
from argosy.txn.client.reads import count as count_module


@pytest.fixture
def db():
    with open_sync_cluster(3, 1, network="random") as cluster:
        cluster.database.batch((key, "") for key in "acegikmoqs")
        cluster.split("f")
        cluster.split("n")
        yield cluster.database


def test_bounds_and_prefix(db):
    db["ca"] = ""
    del db["s"]
    assert [db.count(), db.count("c", "o"), db.count("o", "c"), db.count(prefix="c"), db.count("z")] == [10, 7, 0, 2, 0]
    with pytest.raises(argosy.BadInput):
        db.count(prefix=7)


def test_range_with_several_pages(db):
    db.batch((f"h{number:05}", "") for number in range(SCAN_ROWS_MAX + 5))
    assert db.count() == SCAN_ROWS_MAX + 15


@pytest.mark.parametrize("excluded_max", [1, 2, 1024])
def test_transaction_counts_its_own_writes(db, monkeypatch, excluded_max):
    monkeypatch.setattr(count_module, "COUNT_EXCLUDED_KEYS_MAX", excluded_max)
    with db.transaction() as tx:
        for key in "abfgz":
            tx[key] = "new"
        for key in "cdo":
            del tx[key]
        assert (tx.count(), tx.count("b", "g"), db.count()) == (11, 3, 10)
    assert db.count() == 11
    with pytest.raises(argosy.BadInput, match="already ended"):
        tx.count()


def test_counted_span_is_in_the_read_set(db):
    with pytest.raises(argosy.Aborted) as caught, db.transaction() as tx:
        tx["total"] = str(tx.count("a", "p"))
        db["h"] = "phantom"
        db.get("total")  # The transaction can no longer be ordered before the insert.
    assert caught.value.key == b"h"
