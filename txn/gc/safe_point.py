"""What is old enough to be collected: which tick was the newest at which time of day.

Owns the samples of that, a row of the system's own space, and when they are looked at: as soon as a node leads group 0,
and then now and then. So also a database that is only ever open for moments gives back what it has kept for long
enough. Does not own the collecting (txn/gc/worker.py). Read next: txn/gc/worker.py.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.ranges.base.keys import SQL_SPACE, SYSTEM_SPACE
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.gc.worker import GC_START, GcProgress, GcWorker
from argosy.txn.protocol.config import Retention
from argosy.txn.protocol.errors import ArgosyError

SAMPLES_KEY = b"samples"  # their key
SAMPLES_PER_RETENTION = 12  # about; the row is written with each, and what it was before is kept as long as all else
CHECKPOINT_SECONDS = 0.25  # how often the place of a collection is written down


class GcSample(NamedTuple):
    """The time of day, in seconds, at which a tick had been handed out.

    Where a collection up to it has begun, also in which cluster, and its place: these are written down only then.
    """

    time: float
    timestamp: int
    cluster: bytes | None = None
    step: int = GC_START[0]
    key: bytes = GC_START[1]


@dataclass(slots=True)
class _GcPass:
    """The samples as they are written down, those that are old enough and those that are not, and when the place of the
    collection is to be written down next."""

    stored: list[GcSample]
    expired: list[GcSample]
    retained: list[GcSample]
    checkpoint_at: float


class SafePointTracker:
    """Collects for a `Retention`, by a calendar: seconds since some moment that all nodes share, roughly.

    1. A sample's time was read after its tick had come: whoever got a smaller one had it by then (F5).
    2. A sample goes only when all at or below its tick is collected, or a newer one is old enough.
    3. One whose collection has begun comes first, and has its place with it: so a large database comes to the end, too,
       though it is open for a second at a time. After a recovery ranges may know less: in that cluster it begins anew.

    Nothing rests on the calendar but how long old versions are kept: where it is wrong, F5 aborts who reads them.
    """

    def __init__(
        self,
        router: Router,
        worker: GcWorker,
        retention: Retention,
        wall_clock: Callable[[], float],
        cluster: bytes = b"",
    ) -> None:
        self._router = router
        self._worker = worker
        self._retention = retention
        self._wall_clock = wall_clock
        self._cluster = cluster
        self._database = KvDatabase(router, SYSTEM_SPACE)
        self._dropped_tables = DroppedTableCleaner(self._database.with_keyspace(SQL_SPACE))

    def run(self, is_leader: Callable[[], bool]) -> Coro[None]:
        """Collect from now on, while `here()` says that this node is the one to do it."""
        while is_leader():
            with suppress(ArgosyError):  # nobody answers for the samples now
                yield from self._run_pass()
            yield Sleep(self._retention.gc_interval_seconds)

    def _run_pass(self) -> Coro[None]:
        """Collect up to the newest sample that is old enough; take a further one if the last is not of just now."""
        stored = yield from self._database.get(SAMPLES_KEY)
        samples = [] if stored is None else [GcSample(*row) for row in decode_plain(stored)]
        now, seconds = self._wall_clock(), self._retention.seconds
        expired = [each for each in samples if each.time + seconds <= now]
        expired = [each for each in expired if each.cluster == self._cluster] or [
            GcSample(*each[:2]) for each in expired[-1:]
        ]
        # no others: it was set back
        retained = [each for each in samples if now < each.time + seconds <= now + seconds]
        gc_pass = _GcPass(samples, expired, retained, self._router.now() + CHECKPOINT_SECONDS)
        if expired and (
            yield from self._worker.collect(expired[0].timestamp, expired[0][3:], partial(self._checkpoint, gc_pass))
        ):
            gc_pass.expired = []
            yield Spawn(self._dropped_tables.resume())
        if not retained or retained[-1].time + seconds / SAMPLES_PER_RETENTION <= now:
            ts = yield from self._router.get_timestamps()
            retained += [] if ts is None else [GcSample(self._wall_clock(), ts)]
        if gc_pass.expired + retained != gc_pass.stored:
            yield from self._save_samples(gc_pass.expired + retained)

    def _checkpoint(self, gc_pass: _GcPass, progress: GcProgress) -> Coro[None]:
        """The collection has come to this place: write it down, if that was not done just now."""
        if self._router.now() >= gc_pass.checkpoint_at:
            gc_pass.expired = [GcSample(*gc_pass.expired[0][:2], self._cluster, *progress)]
            with suppress(ArgosyError):  # the collection goes on: what was written before holds as well
                yield from self._save_samples(gc_pass.expired + gc_pass.retained)
                gc_pass.stored = gc_pass.expired + gc_pass.retained
            gc_pass.checkpoint_at = self._router.now() + CHECKPOINT_SECONDS

    def _save_samples(self, samples: list[GcSample]) -> Coro[int]:
        rows = [each[: 2 if each.cluster is None else 5] for each in samples]
        return self._database.put(SAMPLES_KEY, encode_plain(tuple(rows)))
