"""The `watches` workload: every client watches two spans while all clients write in every way.

Some watches run from start to end. The others pause, close, and resume from an earlier batch. After the faults, each
must reach the newest version without any request for progress and without any reader's help.
"""

from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import HistoryCollected, Unavailable
from argosy.txn.watch.client import KvWatch
from argosy.txn.watch.limits import BUFFER_BYTES_MAX
from tests.simulator.checkers.watches import ChangeLog, WatchHistory

KEYS = 16
BUFFER_BYTES = (BUFFER_BYTES_MAX, 2_000, 8_000)
REWIND_BATCHES_MAX = 30
STALL_SECONDS = 25.0  # after the last write, the longest time in which no watch that is behind may advance
CATCH_UP_SECONDS = 80.0  # With low limits and a slow network, a watch may still be advancing after this long.
CATCH_UP_POLL_SECONDS = 0.5


@dataclass(slots=True)
class _Consumer:
    """A reader of one span, over a series of watches. Only the second of each client is paused and reopened."""

    start: bytes
    end: bytes
    watch: KvWatch | None = None
    history: WatchHistory | None = None
    pause_seconds: float = 0.0


class WatchWorkload(Workload):
    """Puts, deletes, transactions and bulk loads under watches. The MVCC model supplies the committed versions."""

    name = "watches"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"w%02d" % number for number in range(KEYS)]
        self._consumers: dict[int, list[_Consumer]] = {}
        self._histories: list[WatchHistory] = []
        self._model = MvccModel()
        self._stalled = ""
        self._finished = False

    def attach_model(self, model: MvccModel) -> None:
        """Keep the model, because only it knows the writes whose outcome no client has learned."""
        self._model = model

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Write, or disturb one of the client's watches."""
        if client not in self._consumers:
            self._consumers[client] = [_Consumer(*self._random_span()) for _ in range(2)]
            for consumer in self._consumers[client]:
                yield Spawn(self._consume(consumer, database))
        roll, restless = self.rng.random(), self._consumers[client][1]
        if roll < 0.3:
            yield from self.run_operation(client, database.put(self._random_key(), self._random_value()))
        elif roll < 0.38:
            yield from self.run_operation(client, database.delete(self._random_key()))
        elif roll < 0.8:
            yield from self.run_operation(client, self.run_txn_once(database, lambda txn: self._write(txn, restless)))
        elif roll < 0.85:
            rows = [(key, self._random_value()) for key in sorted(self.rng.sample(self.keys, 6))]
            yield from self.run_operation(client, database.bulk_load(rows))
        elif roll < 0.89:
            restless.pause_seconds = self.rng.choice((0.3, 2.0))
        elif restless.watch is not None and roll < 0.94:
            yield from self.run_operation(client, restless.watch.sync())
        elif restless.watch is not None:
            restless.watch.close()

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Wait until every watch has delivered the newest version of its span, and then end the consumers."""
        deadline, advanced_at, lag = self.clock() + CATCH_UP_SECONDS, self.clock(), self._find_lag()
        while lag and self.clock() < deadline and not self._stalled:
            yield Sleep(CATCH_UP_POLL_SECONDS)
            former, lag = lag, self._find_lag()
            if lag != former:
                advanced_at = self.clock()
            elif self.clock() - advanced_at > STALL_SECONDS:
                self._stalled = lag
        self._finished = True

    def check(self) -> None:
        """Check that every watch has delivered exactly the committed versions, and that none has stalled."""
        log = ChangeLog(self._model.versions())
        for history in self._histories:
            history.check(log)
        if self._stalled:
            raise Violation(f"all faults are healed, but for {STALL_SECONDS:g} s {self._stalled}")

    def _find_lag(self) -> str:
        """Describe the first watch that is not up to date, or return an empty string."""
        log = ChangeLog(self._model.versions())
        for consumer in [each for consumers in self._consumers.values() for each in consumers]:
            start, end, history = self.keyspace + consumer.start, self.keyspace + consumer.end, consumer.history
            position = 0 if history is None else history.position
            if position < log.newest(start, end):
                return f"a watch of {(start, end)} has been at {position}, behind the newest version"
            if self._model.has_intent(start, end):
                return f"an intent has remained in the watched span {(start, end)}"
        return ""

    # -- Writers -----------------------------------------------------------------------------------------------------

    def _random_key(self) -> bytes:
        """Return a key. Some are never used again, so that no later writer resolves an intent that is left there."""
        key = self.rng.choice(self.keys)
        return key + b"/%d" % self.next_unique_id() if self.rng.random() < 0.1 else key

    def _random_value(self) -> bytes:
        return b"%d" % self.next_unique_id() + b"." * self.rng.choice((0, 0, 400))

    def _write(self, transaction: KvTransaction, consumer: _Consumer) -> Coro[None]:
        yield from transaction.get(self.rng.choice(self.keys))
        if consumer.watch is not None and self.rng.random() < 0.3:
            # The watch advances to exactly the timestamp at which this transaction would like to commit.
            yield from consumer.watch.sync(transaction.timestamp)
            yield Sleep(self.rng.uniform(0.0, 0.03))
        for _ in range(self.rng.randint(1, 4)):
            if self.rng.random() < 0.15:
                transaction.delete(self._random_key())
            else:
                transaction.put(self._random_key(), self._random_value())

    # -- Consumers ---------------------------------------------------------------------------------------------------

    def _random_span(self) -> tuple[bytes, bytes]:
        first, last = sorted(self.rng.sample(self.keys, 2))
        return self.rng.choice(((b"w", b"x"), (b"w", b"x"), (first, last), (first, first + b"\x00")))

    def _consume(self, consumer: _Consumer, database: KvDatabase) -> Coro[None]:
        after = None
        while not self._finished:
            previous, progress, buffer_bytes = (
                self.rng.random() < 0.5,
                self.rng.random() < 0.3,
                self.rng.choice(BUFFER_BYTES),
            )
            watch = consumer.watch = KvWatch(
                database, consumer.start, consumer.end, after, previous, progress, buffer_bytes
            )
            try:
                yield from watch.open()
                span = self.keyspace + consumer.start, self.keyspace + consumer.end
                history = consumer.history = WatchHistory(*span, watch.after or 0, previous)
                self._histories.append(history)
                yield from self._read_batches(consumer, watch, history, buffer_bytes)
                recent = history.batches[-self.rng.choice((1, REWIND_BATCHES_MAX)) :]
                after = recent[0].timestamp if recent else history.after
            except HistoryCollected:
                self.count("collected")
                after = None
            except Unavailable:
                pass
            watch.close()

    def _read_batches(
        self, consumer: _Consumer, watch: KvWatch, history: WatchHistory, buffer_bytes: int
    ) -> Coro[None]:
        while not watch.closed and not self._finished:
            batch = yield from watch.next_batch(1.0)
            if batch is not None:
                history.batches.append(batch)
                self.count("batches")
            if watch.buffer.pending_bytes > buffer_bytes and len(watch.buffer._pending) > 1:
                raise Violation(f"a watch buffers {watch.buffer.pending_bytes} bytes, above {buffer_bytes} (rule W5)")
            if consumer.pause_seconds:
                seconds, consumer.pause_seconds = consumer.pause_seconds, 0.0
                yield Sleep(seconds)
