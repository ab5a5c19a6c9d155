"""The helpers that test_undo.py shares with other tests."""

from datetime import UTC, datetime, timedelta

from argosy.bench.harness.cluster import wait_for


def time_with_all_writes(db):
    written = datetime.now(UTC)

    def usable_time():
        with db.snapshot(timedelta(0)) as snapshot:
            return snapshot.time > written and datetime.now(UTC)

    return wait_for("a time after the writes", usable_time)
