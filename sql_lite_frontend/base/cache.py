"""A bounded cache for objects that are derived from the text of a statement."""

from collections import OrderedDict, deque
from typing import Any

from argosy.sql.base.limits import LONG_STATEMENT_CHARS, LONG_STATEMENTS_CACHED

LONG_CHARS_CACHED = 4 << 20  # all long statements but the latest


class StatementCache(OrderedDict[Any, Any]):
    """A cache that evicts its oldest entries, and keeps only a few entries of long statements.

    The syntax tree and the plan of a statement take far more memory than its text. Without the second bound, a script
    of long INSERTs, such as a dump, would fill the cache with gigabytes that are never used again.
    """

    def __init__(self) -> None:
        super().__init__()
        self._long_keys: deque[tuple[Any, int]] = deque()  # with the length of each text

    def add(self, key: Any, value: Any, text: str, capacity: int) -> None:
        """Cache `value`, which was derived from `text`, and keep at most `capacity` entries."""
        self[key] = value
        if len(text) > LONG_STATEMENT_CHARS:
            keys = self._long_keys
            while len(keys) >= LONG_STATEMENTS_CACHED or sum(length for _, length in keys) > LONG_CHARS_CACHED:
                if (oldest := keys.popleft()[0]) != key:
                    self.pop(oldest, None)
            keys.append((key, len(text)))
        if len(self) > capacity:
            self.popitem(last=False)
