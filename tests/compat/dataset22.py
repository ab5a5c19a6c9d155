"""The additional data in archives of format 22 and later: a retention period, and a counter that has kept its TTL."""

import argosy
from argosy.backup.export import call_pd
from argosy.ranges.placement.protocol import messages
from argosy.ranges.placement.protocol.admin import GetClusterStatus

FIRST_FORMAT = 22
RETENTION_SECONDS = 7_200.0
TEN_YEARS = 3_650 * 86_400


def write(db: argosy.Database) -> None:
    db.runner.run(call_pd(db._core, messages.SetRetention(RETENTION_SECONDS)))
    db.put("added", "1", ttl=TEN_YEARS)
    with db.transaction() as tx:
        tx.add("added")
        tx.add("zone")  # In a cluster, this key is in another range.


def verify_and_remove_keys(db: argosy.Database) -> None:
    assert db.runner.run(call_pd(db._core, GetClusterStatus())).retention_seconds == RETENTION_SECONDS
    assert db.get_many(["added", "zone"]) == [b"2", b"1"] and db.ttl("added") <= TEN_YEARS
    del db["added"], db["zone"]
