"""A `timedelta` in place of each kind of duration."""

from datetime import timedelta

import argosy
from argosy import dbapi

HOUR = timedelta(hours=1)


def test_timedelta_is_accepted(tmp_path):
    with argosy.open(":memory:", timeout=HOUR, join_seconds=HOUR, retention_seconds=HOUR, max_hold_seconds=HOUR) as db:
        db.put("key", "value", ttl=HOUR)
        db.run(lambda tx: tx.put("key", "value", ttl=HOUR))
        assert db.lease(HOUR).ttl == argosy.Tcp("127.0.0.1:1", interval=HOUR, timeout=HOUR).interval == 3_600
        with db.lock("lock", timeout=HOUR), db.snapshot(staleness=HOUR), db.watch(prefix="none") as watch:
            assert watch.next_batch(timedelta()) is None
        db.register("service", "address", ttl=HOUR)
        queue = db.queue("queue", backoff=HOUR, max_backoff=HOUR)
        queue.put("job", delay=timedelta())
        queue.take(visibility=HOUR, timeout=HOUR).release(delay=2 * HOUR)
        assert 3_600 < queue.peek()[0].due_in <= 7_200
        db.backup(tmp_path, keep_history=HOUR, retain=HOUR)
        dbapi.connect(db, timeout=HOUR).close()
