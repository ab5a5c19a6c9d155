"""A client's copy of the front of a queue, from which its consumers choose items (rule D5).

The copy makes one scan serve many items. It is only a hint, because a consumer checks its choice in a transaction.
"""

from collections.abc import Callable
from math import inf
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Signal, Spawn, Wait
from argosy.node.base.spans import after_prefix
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import RequestRejected
from argosy.txn.recipes.client import recipe_client
from argosy.txn.recipes.deadline import Deadline
from argosy.txn.recipes.view import SpanView

ITEMS: Final = b"item/"
DELAYED: Final = b"delayed/"
DUE_DIGITS: Final = 12  # hexadecimal digits of the milliseconds since the Unix epoch
DUE_MARGIN_SECONDS: Final = 0.001  # added to a wait, so that it does not end a rounding error too early
CLAIM_SUFFIX: Final = b"-claim"  # A claim's key is that of its item and this suffix.
WINDOW_ROWS: Final = 1_024  # the rows that one scan loads
SPREAD_ITEMS: Final = 16  # After a conflict, a consumer chooses among this many items.
IDLE_SECONDS: Final = 10.0  # The copy is dropped when it has not been used for this long.

# Given an item's key and the view that shows it as unclaimed, returns whether the consumer wants to try it.
ItemFilter = Callable[[bytes, SpanView], bool]


class Search(NamedTuple):
    """A consumer's choice of an item. With `spread`, it takes any of the first few.

    It passes over the keys of a lane below its entry in `floors`, which moves to the first item that is `wanted`.
    """

    wanted: ItemFilter
    spread: bool
    floors: dict[bytes, bytes]


class LastPop(NamedTuple):
    """The item that a transaction has just popped, and the `floors` at which its next pop begins."""

    start_ts: int
    key: bytes
    floors: dict[bytes, bytes]


class Backlog:
    """The first items of one queue and their claims, kept current by background coroutines.

    The items are in two *lanes*, each with a copy of its own: the delayed ones by due time, and then the others by id.
    `busy` holds the items that consumers of this client are claiming, so that they do not conflict with each other.
    """

    def __init__(self, database: KvDatabase, prefix: bytes, wall_clock: Callable[[], float]) -> None:
        self.busy: set[bytes] = set()
        self.last_pop = LastPop(0, prefix, {})
        self._database = database
        self._prefix = prefix
        self._wall_clock = wall_clock
        self._delayed = prefix + DELAYED
        self._lanes = self._delayed, prefix + ITEMS
        self._views: dict[bytes, SpanView] = {}  # by the prefix of the lane
        self._changed = Signal()
        self._used_at = 0.0

    def choose(self, search: Search, deadline: Deadline) -> Coro[bytes | None]:
        """Return the key of an item that seems due and unclaimed: the first, or one of the first.

        Returns None if there is none by the deadline. Raises Unavailable.
        """
        router, waited = self._database.router, False
        while True:
            self._used_at = router.now()
            changed, scan_deadline = self._changed, deadline if waited else None
            keys: list[bytes] = []
            unscanned = []
            for lane in self._lanes:
                view = self._views.get(lane)
                keys = [] if view is None else self._unclaimed(lane, view, search)
                if not keys and (view is None or self._may_omit_due(lane, view)):
                    keys = yield from self._scan(lane, search, scan_deadline)
                else:
                    unscanned.append(lane)
                if keys:
                    break
            # A consumer that does not wait cannot rely on a copy, which may lag behind a put that it knows of.
            while not keys and unscanned and deadline.passed and not waited:
                keys = yield from self._scan(unscanned.pop(), search, None)
            if keys:
                return keys[int(router.rng() * len(keys))]
            if deadline.passed:
                return None
            waited = True
            if not changed.is_set:  # Otherwise one lane has changed while the other was scanned.
                yield from Wait(changed, min(deadline.next_wait, self._seconds_until_due()))

    def _notify(self) -> None:
        changed, self._changed = self._changed, Signal()
        changed.set()

    def _due_end(self, lane: bytes) -> bytes:
        """Return the key below which the items of a lane are due."""
        return lane + due_digits(self._wall_clock()) if lane == self._delayed else after_prefix(lane)

    def _may_omit_due(self, lane: bytes, view: SpanView) -> bool:
        return view.is_truncated and view.horizon < self._due_end(lane)

    def _seconds_until_due(self) -> float:
        """Return the time until the next delayed item is due, which is infinite if none is known."""
        view, now = self._views.get(self._delayed), self._wall_clock()
        for key in () if view is None else view.rows.irange(self._delayed + due_digits(now)):
            return (int(key[len(self._delayed) :][:DUE_DIGITS], 16) + 1) / 1000 - now + DUE_MARGIN_SECONDS
        return inf

    def _unclaimed(self, lane: bytes, view: SpanView, search: Search) -> list[bytes]:
        keys: list[bytes] = []
        for key in view.rows.irange(search.floors.get(lane), self._due_end(lane)):
            claim = key + CLAIM_SUFFIX
            if key.endswith(CLAIM_SUFFIX) or claim in view.rows or claim >= view.horizon:
                continue
            if key not in self.busy and search.wanted(key, view):
                keys.append(key)
                if not search.spread or len(keys) == SPREAD_ITEMS:
                    break
        if keys:
            search.floors[lane] = keys[0]
        return keys

    def _scan(self, lane: bytes, search: Search, deadline: Deadline | None) -> Coro[list[bytes]]:
        """Scan until an unclaimed item or the last due one is found. The result may replace the copy."""
        max_rows = WINDOW_ROWS
        while True:
            view = SpanView(self._database, lane, max_rows=max_rows)
            yield from view.load(deadline)
            keys = self._unclaimed(lane, view, search)
            if keys or not self._may_omit_due(lane, view):
                break
            max_rows *= 2
        current = self._views.get(lane)
        if current is None or (current.is_truncated and current.timestamp < view.timestamp):
            self._views[lane] = view
            self._notify()
            yield Spawn(self._follow(lane, view))
        # The copy may have advanced during the scan.
        return keys or self._unclaimed(lane, self._views.get(lane, view), search)

    def _follow(self, lane: bytes, view: SpanView) -> Coro[None]:
        router = self._database.router
        forever = Deadline(router, None)
        self._used_at = router.now()
        try:
            while self._views.get(lane) is view and router.now() < self._used_at + IDLE_SECONDS:
                if (yield from view.follow(forever)):
                    self._notify()
        except RequestRejected:
            self._notify()  # Without a copy, the waiting consumers scan, and get the error too.
        finally:
            view.close()
        if self._views.get(lane) is view:
            del self._views[lane]
            backlogs = recipe_client(self._database).backlogs
            if not self._views and backlogs.get(self._prefix) is self:
                del backlogs[self._prefix]


def due_digits(wall_time: float) -> bytes:
    """Return a time as it begins the key of a delayed item. The item is due once that millisecond has passed."""
    return b"%0*x" % (DUE_DIGITS, int(wall_time * 1000))


def backlog_of(database: KvDatabase, prefix: bytes, wall_clock: Callable[[], float]) -> Backlog:
    """Return the client's copy of the queue whose rows are under `prefix`."""
    backlog: Backlog = recipe_client(database).backlogs.setdefault(prefix, Backlog(database, prefix, wall_clock))
    return backlog
