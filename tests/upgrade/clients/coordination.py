"""Probes that keep locks, expiring keys, taken queue items and a watch in flight while the nodes restart.

Each class sets up its state, checks it in `step`, and may make a last check in `finish`. `name` is that of the process.
"""

import time
from inspect import signature

import argosy
from argosy.bench.harness.cluster import wait_for
from tests.upgrade.clients.probes import Attempt

SHORT_SECONDS = 2
LONG_SECONDS = 30  # From this TTL on, a lease keeps its deadline through a failover.
WHOLE_RUN_SECONDS = 3600


class Probe:
    def finish(self) -> None:
        """Make the checks that follow the last step."""


class HeldLock(Probe):
    """A lock whose lease is renewed throughout the run."""

    def __init__(self, db: argosy.Database, name: str) -> None:
        self._db = db
        self._name = f"held/{name}"
        self._lock = db.lock(self._name, lease=db.lease(LONG_SECONDS)).acquire()

    def step(self, attempt: Attempt) -> None:
        with self._db.transaction() as tx:
            tx.guard(self._lock)
            tx.put(self._name, str(attempt.number))

    def finish(self) -> None:
        assert not self._db.lock(self._name).try_acquire(), "a lock has two holders"
        self._lock.release()
        self._db.lock(self._name, timeout=LONG_SECONDS).acquire()


class ContendedLock(Probe):
    """A lock that the clients of both releases take in turns."""

    def __init__(self, db: argosy.Database, _name: str) -> None:
        self._db = db
        self._lease = db.lease(LONG_SECONDS)

    def step(self, _attempt: Attempt) -> None:
        with self._db.lock("contended", lease=self._lease) as lock, self._db.transaction() as tx:
            tx.guard(lock)
            previous = int(tx.get("token", b"0"))
            tx.put("token", str(lock.token))
        assert previous < lock.token, "the fencing token has not risen"


class ExpiringKeys(Probe):
    """Keys that must expire, but not early. Each step waits for one with a short TTL."""

    def __init__(self, db: argosy.Database, name: str) -> None:
        self._db = db
        self._name = name
        self._deadlines: dict[int, float] = {}
        self._put(LONG_SECONDS)
        self._put(WHOLE_RUN_SECONDS)

    def _put(self, ttl: int) -> None:
        self._deadlines[ttl] = time.monotonic() + ttl
        self._db.put(f"expiring/{self._name}/{ttl}", "", ttl=ttl)

    def _fill_cache(self, tx: argosy.Transaction) -> None:
        """Write enough keys for a sweep in stripes. The next step rewrites them while they expire."""
        for number in range(150):
            tx.put(f"expiring/{self._name}/cache/{number}", "", ttl=SHORT_SECONDS)

    def _has_expired(self, ttl: int) -> bool:
        is_gone = self._db.get(f"expiring/{self._name}/{ttl}") is None
        assert not is_gone or time.monotonic() >= self._deadlines[ttl], f"a key with a TTL of {ttl} s expired early"
        return is_gone

    def step(self, _attempt: Attempt) -> None:
        self._has_expired(LONG_SECONDS)
        self._db.run(self._fill_cache)
        self._put(SHORT_SECONDS)
        wait_for("a key to expire", lambda: self._has_expired(SHORT_SECONDS), pause=0.5)

    def finish(self) -> None:
        wait_for("the key from the start to expire", lambda: self._has_expired(LONG_SECONDS), pause=0.5)
        prefix = f"expiring/{self._name}/cache"
        wait_for("the cache to expire", lambda: not list(self._db.scan(prefix + "/", prefix + "0")), pause=0.5)
        assert not self._has_expired(WHOLE_RUN_SECONDS)


class RateLimits(Probe):
    """Counters whose adds must keep their TTLs: one that lasts for the whole run, and one that starts again often."""

    def __init__(self, db: argosy.Database, name: str) -> None:
        self._db = db
        self._long_key = f"limit/{name}/long"
        self._short_key = f"limit/{name}/short"
        self._total = db.add(self._long_key, ttl=WHOLE_RUN_SECONDS)

    def step(self, _attempt: Attempt) -> None:
        self._db.add(self._short_key, ttl=SHORT_SECONDS)
        total = self._db.add(self._long_key, ttl=SHORT_SECONDS)
        assert total > self._total, "an add has shortened a TTL"
        self._total = total

    def finish(self) -> None:
        wait_for("a counter to expire", lambda: self._db.get(self._short_key) is None, pause=0.5)
        if hasattr(self._db, "ttl"):
            assert self._db.ttl(self._long_key) < 2 * WHOLE_RUN_SECONDS, "an add has removed a TTL"


class TakenItems(Probe):
    """A queue with one item that stays taken throughout the run, and one that each step takes and abandons."""

    def __init__(self, db: argosy.Database, name: str) -> None:
        self._queue = db.queue(name)
        self._queue.put("kept")
        self._kept = self._queue.take(visibility=WHOLE_RUN_SECONDS)
        self._queue.put("abandoned")
        self._deliveries = 0
        self._hidden_until = 0.0

    def _take(self, visibility: int):
        began_at = time.monotonic()
        item = self._queue.take(visibility=visibility)
        assert item.value == b"abandoned", "a taken item was delivered again"
        assert time.monotonic() >= self._hidden_until, "an item came back early"
        assert item.deliveries > self._deliveries
        self._deliveries = item.deliveries
        self._hidden_until = began_at + visibility
        return item

    def step(self, _attempt: Attempt) -> None:
        self._take(SHORT_SECONDS)

    def finish(self) -> None:
        self._take(WHOLE_RUN_SECONDS).ack()
        self._kept.ack()
        assert self._queue.count() == 0


class WatchedCounter(Probe):
    """One watch that must report each value of a counter once and in order."""

    def __init__(self, db: argosy.Database, name: str) -> None:
        self._db = db
        self._key = f"counter/{name}"
        self._batches = iter(db.watch(self._key))
        self._seen = 0

    def step(self, _attempt: Attempt) -> None:
        with self._db.transaction() as tx:
            value = int(tx.get(self._key, b"0")) + 1
            tx.put(self._key, str(value))
        assert value > self._seen
        while self._seen < value:
            (change,) = next(self._batches).changes
            self._seen += 1
            assert int(change.value) == self._seen, f"the watch reported {change} instead of {self._seen}"


PROBES = {
    "held lock": HeldLock,
    "contended lock": ContendedLock,
    "expiring keys": ExpiringKeys,
    "taken items": TakenItems,
    "watch": WatchedCounter,
}
if "ttl" in signature(argosy.Database.add).parameters:
    PROBES["rate limits"] = RateLimits
