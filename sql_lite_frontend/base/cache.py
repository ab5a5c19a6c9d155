"""A bounded cache for objects that are derived from the text of a statement."""

from collections import OrderedDict
from collections.abc import Callable
from typing import Any

from argosy.sql.base.limits import CACHES_BYTES_MAX, TREE_BYTES_PER_CHAR
from argosy.sql.base.memory import MemoryPool, Reservation

ENTRY_BYTES = 1 << 10
IDLE_ENTRY_BYTES_MAX = 8 << 20
MEMOIZED_CHARS_MAX = 1 << 20
SCALE_MIN = 0.125
_ALL_CACHES = MemoryPool(CACHES_BYTES_MAX, CACHES_BYTES_MAX)


def scale_caches(scale: float) -> None:
    """Give the caches of this process a fraction of their default budget."""
    _ALL_CACHES.limit = _ALL_CACHES.spilling_limit = int(CACHES_BYTES_MAX * max(scale, SCALE_MIN))


class TextBudget:
    """A bound on the texts whose trees an `lru_cache` holds, which itself counts only its entries."""

    def __init__(self, clear: Callable[[], None]) -> None:
        self._clear = clear
        self._chars = 0

    def add(self, text: str) -> None:
        """Count the text of a miss, and empty the cache if it may hold too much."""
        self._chars += len(text)
        if self._chars > MEMOIZED_CHARS_MAX:
            self._chars = len(text)
            self._clear()


class StatementCache(OrderedDict[Any, Any]):
    """A cache that evicts its oldest entries. All caches of the process share one budget.

    The syntax tree and the plan of a statement take far more memory than its text. With a bound on the entries alone, a
    script of long INSERTs, such as a dump, would fill the cache with gigabytes that are never used again.
    """

    def __init__(self) -> None:
        super().__init__()
        self._sizes: dict[object, int] = {}
        self._memory = Reservation(_ALL_CACHES, CACHES_BYTES_MAX)

    def add(self, key: Any, value: Any, text: str, capacity: int) -> None:
        """Cache `value`, which was derived from `text`, and keep at most `capacity` entries.

        A value that can be larger than its text suggests, as a plan can, states its size in `held_bytes`.
        The new entry stays until the next `add` or `trim` even if it is too large, because it is about to be used.
        """
        self.discard(key)
        size = ENTRY_BYTES + max(len(text) * TREE_BYTES_PER_CHAR, getattr(value, "held_bytes", 0))
        if len(self) >= capacity:
            self.discard(next(iter(self)))
        self._make_room(size)
        self[key], self._sizes[key] = value, size
        self._memory.add_bytes(size)

    def discard(self, key: Any) -> None:
        """Remove an entry, if it exists."""
        self.pop(key, None)
        self._memory.add_bytes(-self._sizes.pop(key, 0))

    def trim(self) -> None:
        """Evict the very large entries. Their many objects keep far more pages from returning to the system."""
        for key in [key for key, size in self._sizes.items() if size > IDLE_ENTRY_BYTES_MAX]:
            self.discard(key)

    def _make_room(self, needed: int) -> None:
        """Evict entries until `needed` more bytes fit. One long statement does not displace the many short ones."""
        while self and self._memory.size + needed > _ALL_CACHES.allowance(CACHES_BYTES_MAX):
            largest = max(self._sizes, key=self._sizes.__getitem__)
            if self._sizes[largest] * 8 >= self._memory.size:
                self.discard(largest)
            elif needed * 8 >= self._memory.size:
                return
            else:
                self.discard(next(iter(self)))
