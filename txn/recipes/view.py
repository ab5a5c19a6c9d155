"""A client's copy of the rows under a prefix, which is loaded by a scan and kept current by a watch."""

from collections.abc import Callable
from typing import Any, Final

from sortedcontainers import SortedDict

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.spans import after_prefix
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, HistoryCollected, Unavailable
from argosy.txn.recipes.client import RETRY_SECONDS, in_coordination_space
from argosy.txn.recipes.deadline import Deadline
from argosy.txn.watch.client import KvWatch

READ_SECONDS_MIN: Final = 1.0  # A read near the end of a wait still gets this long.


class SpanView:
    """The rows of [start, end) as of `timestamp`. `rows` maps each key to its value and version.

    1. With `max_rows`, the view holds only the keys below `horizon`, so that its size stays bounded.
    2. After `follow` with a `key`, only that key is current.
    3. A view that has followed changes must be closed. It can be used again afterwards.
    """

    def __init__(self, database: KvDatabase, start: bytes, end: bytes | None = None, max_rows: int = 0) -> None:
        """Create an empty view. Without `end`, `start` is a prefix."""
        self.rows: Any = SortedDict() if max_rows else {}
        self.timestamp = 0
        self._start, self._end = start, end or after_prefix(start)
        self.horizon = self._end
        self._database = in_coordination_space(database)
        self._max_rows = max_rows
        self._watch: KvWatch | None = None

    @property
    def is_truncated(self) -> bool:
        """Whether the span may have rows that the view leaves out."""
        return self.horizon < self._end

    def load(self, deadline: Deadline | None = None) -> Coro[None]:
        """Read the rows at a fresh timestamp. Raises Unavailable, but keeps trying until the `deadline`, if any."""
        limit = self._max_rows or None
        rows = yield from self._read(lambda snapshot: snapshot.scan_versioned(self._start, self._end, limit), deadline)
        self.horizon = rows.pop()[0] if self._max_rows and len(rows) == self._max_rows else self._end
        self.rows.clear()
        self.rows.update({key: (value, version) for key, value, version in rows})

    def narrow(self, keys: list[bytes], deadline: Deadline) -> Coro[None]:
        """Keep only those of `keys` that still have their value at a fresh timestamp. This costs less than `load`."""
        values = yield from self._read(lambda snapshot: snapshot.get_many(keys), deadline)
        rows = self.rows
        self.rows = {key: rows[key] for key, value in zip(keys, values, strict=True) if value == rows[key][0]}

    def _read[T](self, read: Callable[[KvTransaction], Coro[T]], deadline: Deadline | None) -> Coro[T]:
        self.close()
        while True:
            database = self._database
            if deadline is not None and deadline.remaining < database.timeout:
                database = in_coordination_space(database)
                database.timeout = max(deadline.remaining, READ_SECONDS_MIN)
            snapshot = database.begin()
            try:
                result = yield from read(snapshot)
                self.timestamp = snapshot.start_ts
                return result
            except Aborted, Unavailable:
                if deadline is None or deadline.passed:
                    raise
            yield Sleep(RETRY_SECONDS)

    def follow(self, deadline: Deadline, key: bytes | None = None) -> Coro[bool]:
        """Apply the next commit that changes the span, or only `key`. Returns False if none came within one wait.

        `key` must stay the same until the next `load` or `narrow`.
        """
        try:
            watch = self._watch
            if watch is None:
                start, end = (self._start, self._end) if key is None else (key, key + b"\x00")
                watch = self._watch = KvWatch(self._database, start, end, self.timestamp)
                yield from watch.open()
            batch = yield from watch.next_batch(deadline.next_wait)
        except HistoryCollected:
            yield from self.load(deadline)
            return True
        except Unavailable:
            self.close()
            yield Sleep(min(RETRY_SECONDS, deadline.remaining))
            return False
        if batch is None:
            return False
        self.timestamp = batch.timestamp
        for change in batch.changes:
            if change.value is None:
                self.rows.pop(change.key, None)
            elif change.key < self.horizon:
                self.rows[change.key] = change.value, batch.timestamp
        while self._max_rows and len(self.rows) > 2 * self._max_rows:
            self.horizon = self.rows.popitem()[0]
        return True

    def close(self) -> None:
        """Stop following changes."""
        if self._watch is not None:
            self._watch.close()
            self._watch = None


class Observer[T]:
    """A series of the distinct values that `summarize` computes from the rows under a prefix.

    It keeps no watch open between two calls, so a caller can drop it at any time.
    """

    def __init__(self, database: KvDatabase, prefix: bytes, summarize: Callable[[SpanView], T]) -> None:
        self._router = database.router
        self._view = SpanView(database, prefix)
        self._summarize = summarize
        self._delivered: list[T] = []  # the last value that the caller got, once there is one

    def wait_for_change(self) -> Coro[None]:
        """Wait until `deliver` has a new value. Only the first call can raise Unavailable; later ones wait it out."""
        if not self._delivered:
            yield from self._view.load()
            return
        forever = Deadline(self._router, None)
        try:
            while self._summarize(self._view) == self._delivered[0]:
                while not (yield from self._view.follow(forever)):
                    pass
        finally:
            self._view.close()

    def deliver(self) -> T:
        """Return the latest value. This is separate from the wait, so that a cancellation never loses a value."""
        self._delivered = [self._summarize(self._view)]
        return self._summarize(self._view)  # The caller may modify its own copy.
