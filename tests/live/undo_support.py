"""The helpers that test_undo.py shares with other tests."""

import time
from datetime import UTC, datetime, timedelta

from argosy.bench.harness.cluster import wait_for

MARGIN_SECONDS = 2.0  # A read may use a time that is earlier by a second, and by the delay of its own request.


def time_with_all_writes(db):
    written = datetime.now(UTC)

    def is_known():
        with db.snapshot(timedelta(0)) as snapshot:
            return snapshot.time > written

    wait_for("a time after the writes", is_known)
    time.sleep(MARGIN_SECONDS)
    return datetime.now(UTC)
