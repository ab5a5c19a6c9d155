"""A bounded cache for objects that are derived from the text of a statement."""

from collections import OrderedDict, deque
from typing import Any

from argosy.sql.base.limits import LONG_STATEMENT_CHARS, LONG_STATEMENTS_CACHED


class StatementCache(OrderedDict[Any, Any]):
    """A cache that evicts its oldest entries, and keeps only a few entries of long statements.

    The syntax tree and the plan of a statement take far more memory than its text. Without the second bound, a script
    of long INSERTs, such as a dump, would fill the cache with gigabytes that are never used again.
    """

    def __init__(self) -> None:
        super().__init__()
        self._long_keys: deque[Any] = deque()

    def add(self, key: Any, value: Any, text: str, capacity: int) -> None:
        """Cache `value`, which was derived from `text`, and keep at most `capacity` entries."""
        self[key] = value
        if len(text) > LONG_STATEMENT_CHARS:
            self._long_keys.append(key)
            if len(self._long_keys) > LONG_STATEMENTS_CACHED:
                self.pop(self._long_keys.popleft(), None)
        if len(self) > capacity:
            self.popitem(last=False)
