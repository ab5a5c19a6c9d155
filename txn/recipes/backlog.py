"""A client's copy of the front of a queue, from which its consumers choose items (rule D5).

The copy makes one scan serve many items. It is only a hint, because a consumer checks its choice in a transaction.
"""

from collections.abc import Callable
from typing import Final

from argosy.node.base.coroutine import Coro, Signal, Spawn, Wait
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import PermissionDenied
from argosy.txn.recipes.client import recipe_client
from argosy.txn.recipes.deadline import Deadline
from argosy.txn.recipes.view import SpanView

CLAIM_SUFFIX: Final = b"-claim"  # A claim's key is that of its item and this suffix.
WINDOW_ROWS: Final = 1_024  # the rows that one scan loads
SPREAD_ITEMS: Final = 16  # After a conflict, a consumer chooses among this many items.
IDLE_SECONDS: Final = 10.0  # The copy is dropped when it has not been used for this long.

# Given an item's key and the view that shows it as unclaimed, returns whether the consumer wants to try it.
ItemFilter = Callable[[bytes, SpanView], bool]


class Backlog:
    """The first items of one queue and their claims, kept current by a background coroutine.

    `busy` holds the items that consumers of this client are claiming, so that they do not conflict with each other.
    """

    def __init__(self, database: KvDatabase, prefix: bytes) -> None:
        self.busy: set[bytes] = set()
        self._database = database
        self._prefix = prefix
        self._view: SpanView | None = None
        self._changed = Signal()
        self._used_at = 0.0

    def choose(self, wanted: ItemFilter, spread: bool, deadline: Deadline) -> Coro[bytes | None]:
        """Return the key of an item that seems unclaimed: the oldest, or with `spread` one of the oldest.

        Returns None if there is none by the deadline. Raises Unavailable.
        """
        router, waited = self._database.router, False
        while True:
            self._used_at = router.now()
            view = self._view
            keys = [] if view is None else self._unclaimed(view, wanted, spread)
            # A consumer that does not wait cannot rely on the copy, which may lag behind a put that it knows of.
            if not keys and (view is None or view.is_truncated or (deadline.passed and not waited)):
                keys = yield from self._scan(wanted, spread, deadline if waited else None)
                if not keys and self._view is not None:  # The copy may have advanced during the scan.
                    keys = self._unclaimed(self._view, wanted, spread)
            if keys:
                return keys[int(router.rng() * len(keys))]
            if deadline.passed:
                return None
            waited = True
            yield from Wait(self._changed, deadline.next_wait)

    def _notify(self) -> None:
        changed, self._changed = self._changed, Signal()
        changed.set()

    def _unclaimed(self, view: SpanView, wanted: ItemFilter, spread: bool) -> list[bytes]:
        keys: list[bytes] = []
        for key in view.rows:
            claim = key + CLAIM_SUFFIX
            if key.endswith(CLAIM_SUFFIX) or claim in view.rows or claim >= view.horizon:
                continue
            if key not in self.busy and wanted(key, view):
                keys.append(key)
                if not spread or len(keys) == SPREAD_ITEMS:
                    break
        return keys

    def _scan(self, wanted: ItemFilter, spread: bool, deadline: Deadline | None) -> Coro[list[bytes]]:
        """Scan until an unclaimed item or the end of the queue is found. The result may replace the copy."""
        max_rows = WINDOW_ROWS
        while True:
            view = SpanView(self._database, self._prefix, max_rows=max_rows)
            yield from view.load(deadline)
            keys = self._unclaimed(view, wanted, spread)
            if keys or not view.is_truncated:
                break
            max_rows *= 2
        current = self._view
        if current is None or (current.is_truncated and current.timestamp < view.timestamp):
            self._view = view
            self._notify()
            yield Spawn(self._follow(view))
        return keys

    def _follow(self, view: SpanView) -> Coro[None]:
        router = self._database.router
        forever = Deadline(router, None)
        self._used_at = router.now()
        try:
            while self._view is view and router.now() < self._used_at + IDLE_SECONDS:
                if (yield from view.follow(forever)):
                    self._notify()
        except PermissionDenied:
            self._notify()  # Without a copy, the waiting consumers scan, and get the error too.
        finally:
            view.close()
        if self._view is view:
            self._view = None
            backlogs = recipe_client(self._database).backlogs
            if backlogs.get(self._prefix) is self:
                del backlogs[self._prefix]


def backlog_of(database: KvDatabase, prefix: bytes) -> Backlog:
    """Return the client's copy of the queue whose items are under `prefix`."""
    backlog: Backlog = recipe_client(database).backlogs.setdefault(prefix, Backlog(database, prefix))
    return backlog
