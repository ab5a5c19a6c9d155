"""The additional data in archives of format 18 and later: versions that name their leases, an ending, and a rule.

From this format, the trigram index of `dataset16` also records its Unicode version.
"""

import time
from math import inf
from pathlib import Path

import argosy
from argosy.txn.leases.naming.ending import DELETED_AT_OPEN_MAX

FIRST_FORMAT = 18
TTL_SECONDS = 9 * 365 * 86_400
EXPIRED_SECONDS = 5


def write_expired(folder: Path) -> None:
    """Leave so many expired keys in a directory that its next open gives them an ending."""
    with argosy.open(folder) as db, db.transaction() as tx:
        for number in range(DELETED_AT_OPEN_MAX):
            tx.put(f"eighteen/expired/{number}", "", ttl=EXPIRED_SECONDS)
    time.sleep(EXPIRED_SECONDS + 1)


def write(db: argosy.Database) -> None:
    db.put("eighteen/attached", "1", ttl=TTL_SECONDS)
    for key in "eighteen/kept", "eighteen/detached":
        db.add(key, ttl=TTL_SECONDS)
        db.add(key, keep_ttl=True)
    db.persist("eighteen/detached")
    db.set_placement(etcd_prefix="eighteen/", replicas=len(db.nodes()))


def verify_and_remove_keys(db: argosy.Database) -> None:
    assert [(each.name, each.replicas) for each in db.placement_rules()] == [("etcd prefix eighteen/", len(db.nodes()))]
    expected = {b"eighteen/attached": b"1", b"eighteen/detached": b"2", b"eighteen/kept": b"2"}
    assert dict(db.scan(prefix="eighteen/")) == expected
    assert [db.ttl(key) == inf for key in expected] == [False, True, False]
    assert db.add("eighteen/kept", keep_ttl=True) == 3
    for lease in db.leases():
        if lease.ttl >= TTL_SECONDS:
            db.revoke_lease(lease.id)
    assert db.delete_range(prefix="eighteen/") == 1
