"""The garbage collection schedule, and the samples that map wall-clock time to timestamps.

The samples and the position of the current pass are persisted in one row of the system keyspace. A pass starts as soon
as a node becomes the placement driver's leader, and then periodically. Otherwise a database that is only ever open
briefly, or whose placement driver changes leader often, would never collect.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import SQL_SPACE, SYSTEM_SPACE
from argosy.ranges.placement.protocol.messages import SetRetention
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.gc.holds import HoldMonitor
from argosy.txn.gc.worker import GC_START, GcProgress, GcWorker
from argosy.txn.protocol.config import RETENTION_SECONDS, STORED_RETENTION, Retention
from argosy.txn.protocol.errors import OPERATION_ERRORS

SAMPLES_KEY = b"samples"  # the key of the samples in the system keyspace
# The approximate number of samples per retention period. Each one rewrites the row, whose old versions are retained
# like any others.
SAMPLES_PER_RETENTION = 12
SAMPLES_MAX = 4 * SAMPLES_PER_RETENTION  # While none expires, every second one is dropped at this number.
STORE_SECONDS = 5.0  # the timeout of `store_retention`
CHECKPOINT_SECONDS = 0.25  # how often the position of a pass is persisted


def store_retention(router: Router, retention: Retention) -> Coro[None]:
    """Try once to store the period that the user has given. From then on, the node follows the stored one."""
    if retention.source == "option":
        reply = yield from router.call_pd(SetRetention(retention.seconds), STORE_SECONDS)
        if type(reply) is Done:
            retention.source = "default"


class GcSample(NamedTuple):
    """A timestamp, and a wall-clock time in seconds by which the oracle had issued it.

    Once a pass up to this timestamp has begun, the sample also stores the cluster id and the position of that pass.
    """

    time: float
    timestamp: int
    cluster: bytes | None = None
    progress: GcProgress = GC_START

    def stored_fields(self) -> tuple[float | bytes, ...]:
        """Return the arguments of `_stored_sample`."""
        if self.cluster is None:
            return self.time, self.timestamp
        return self.time, self.timestamp, self.cluster, self.progress.step, self.progress.key


def _stored_sample(
    time: float, timestamp: int, cluster: bytes | None = None, step: int = GC_START.step, key: bytes = GC_START.key
) -> GcSample:
    return GcSample(time, timestamp, cluster, GcProgress(step, key))


def read_samples(database: KvDatabase) -> Coro[list[GcSample]]:
    """Return the stored samples, oldest first. `database` must be on the system key space."""
    stored = yield from database.get(SAMPLES_KEY)
    return [] if stored is None else [_stored_sample(*fields) for fields in decode_plain(stored)]


@dataclass(slots=True)
class _GcPass:
    """The state of one pass. `target` is the sample that is to become the safe point, and `retained` the later ones."""

    stored: list[GcSample]
    target: GcSample | None
    retained: list[GcSample]
    checkpoint_at: float

    @property
    def samples(self) -> list[GcSample]:
        """The samples that are still needed."""
        return [*self.retained] if self.target is None else [self.target, *self.retained]


class SafePointTracker:
    """The task that samples timestamps and advances the safe point to the newest one that has expired.

    1. A sample's time is read after its timestamp has arrived, so every lower timestamp was issued before that time
       (rule F5).
    2. A sample is dropped only when the pass up to it has finished, when a newer sample has expired, when
       `take_last_sample` replaces it, or at SAMPLES_MAX.
    3. A pass that has begun is resumed before any other. A large database therefore completes a pass even if it is open
       for a second at a time. Loss-of-quorum recovery can undo progress, so a position is valid only for the cluster id
       that stored it.
    4. A sample above a backup's hold does not count as expired (rule F6). The newest such sample is kept, so that
       collection catches up as soon as the hold ends.

    The nodes' wall clocks need to agree only roughly. They determine how long old versions are kept, and nothing else.
    A wrong clock can abort a reader, but cannot give it a wrong result.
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
        self.has_passed = Signal()  # set after the first pass
        self.has_checkpoint = Signal()  # set once a pass has stored its position
        self._holds = HoldMonitor(self._database, wall_clock)
        self.dropped_tables = DroppedTableCleaner(self._database.with_keyspace(SQL_SPACE))

    def run(self, is_leader: Callable[[], bool], follow_stored: Callable[[], float] = float) -> Coro[None]:
        """Run a pass at every GC interval for as long as `is_leader()` is true.

        `follow_stored` takes the period from the catalog, since a heartbeat's reply may lack its latest change.
        """
        while is_leader():
            follow_stored()
            with suppress(*OPERATION_ERRORS):  # The next pass tries again.
                yield from self._run_pass()
            self.has_passed.set()
            yield Sleep(self._retention.gc_interval_seconds)

    def _run_pass(self) -> Coro[None]:
        """Advance to the newest expired sample, and take a new sample if one is due."""
        gc_pass = yield from self._plan_pass(self._retention.seconds)
        if (target := gc_pass.target) is not None:
            on_progress = partial(self._checkpoint, gc_pass)
            if (yield from self._worker.advance(target.timestamp, target.progress, on_progress)):
                gc_pass.target = None
                yield Spawn(self.dropped_tables.resume(target.timestamp))
        if not gc_pass.retained or gc_pass.retained[-1].time + self._sample_seconds <= self._wall_clock():
            if len(gc_pass.retained) >= SAMPLES_MAX:
                del gc_pass.retained[1:-1:2]
            timestamp = yield from self._router.get_timestamps()
            if timestamp is not None:
                gc_pass.retained.append(GcSample(self._wall_clock(), timestamp))
        if gc_pass.samples != gc_pass.stored:
            yield from self._save_samples(gc_pass)

    @property
    def _sample_seconds(self) -> float:
        """The time between samples. A command that knows no period takes them for the run that will."""
        is_unknown = self._retention == STORED_RETENTION
        return (RETENTION_SECONDS if is_unknown else self._retention.seconds) / SAMPLES_PER_RETENTION

    def take_last_sample(self) -> Coro[None]:
        """Store a sample before an exit, so that the retention period of the latest writes does not start only later.

        It replaces a sample that was not due, so frequent exits add none.
        """
        with suppress(*OPERATION_ERRORS):
            samples = yield from read_samples(self._database)
            timestamp = yield from self._router.get_timestamps()
            if timestamp is None:
                return
            now = self._wall_clock()
            if len(samples) > 1 and now < samples[-2].time + self._sample_seconds:
                samples.pop()
            yield from self._store_samples([*samples, GcSample(now, timestamp)])

    def _plan_pass(self, seconds: float) -> Coro[_GcPass]:
        """Choose the next safe point, and the samples to keep."""
        samples = yield from read_samples(self._database)
        now = self._wall_clock()
        expired = [each for each in samples if each.time + seconds <= now]
        # Samples from the future are dropped, because the clock has been set back.
        recent = [each for each in samples if each.time <= now < each.time + seconds]
        limit = (yield from self._holds.limit()) if expired else 0
        held = [each for each in expired if each.timestamp > limit]
        if len(held) > 1:
            oldest, *_, newest = held
            held = [oldest, newest]  # Keeping the oldest sample lets the safe point advance while holds overlap.
        target = self._choose_target([each for each in expired if each.timestamp <= limit])
        if target is not None:
            assert target.time + seconds <= now, "the safe point must be older than the retention period"
            assert target.timestamp <= limit, "the safe point must not pass a hold"
        return _GcPass(samples, target, held + recent, checkpoint_at=self._router.now() + CHECKPOINT_SECONDS)

    def _choose_target(self, candidates: list[GcSample]) -> GcSample | None:
        """Return the sample whose pass this cluster has begun, or else the newest one without any position."""
        for sample in candidates:
            if sample.cluster == self._cluster:
                return sample
        return candidates[-1]._replace(cluster=None, progress=GC_START) if candidates else None

    def _checkpoint(self, gc_pass: _GcPass, progress: GcProgress) -> Coro[None]:
        """Persist the position of the pass, at most once per CHECKPOINT_SECONDS."""
        assert gc_pass.target is not None, "only a pass with a target makes progress"
        if self._router.now() >= gc_pass.checkpoint_at:
            gc_pass.target = gc_pass.target._replace(cluster=self._cluster, progress=progress)
            with suppress(*OPERATION_ERRORS):  # The pass can continue, because the previous checkpoint is still valid.
                yield from self._save_samples(gc_pass)
                self.has_checkpoint.set()
            gc_pass.checkpoint_at = self._router.now() + CHECKPOINT_SECONDS

    def _save_samples(self, gc_pass: _GcPass) -> Coro[None]:
        samples = gc_pass.samples
        yield from self._store_samples(samples)
        gc_pass.stored = samples

    def _store_samples(self, samples: list[GcSample]) -> Coro[None]:
        yield from self._database.put(SAMPLES_KEY, encode_plain(tuple(each.stored_fields() for each in samples)))
