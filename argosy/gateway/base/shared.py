"""A query whose result all concurrent requests share, so that their number does not reach the node."""

from collections.abc import Awaitable, Callable
from math import inf

import trio


class SharedQuery[T]:
    """A query that runs for one caller at a time. Its result serves all callers until `fresh_seconds` after its end."""

    def __init__(self, query: Callable[[], Awaitable[T]], fresh_seconds: float) -> None:
        self._query, self._fresh_seconds = query, fresh_seconds
        self._lock = trio.Lock()
        self._fresh_until = -inf
        self._result: T

    async def get(self) -> T:
        """Return a result that was fresh at the time of this call, or a newer one."""
        asked_at = trio.current_time()
        async with self._lock:
            if asked_at > self._fresh_until:
                self._result = await self._query()
                self._fresh_until = trio.current_time() + self._fresh_seconds
            return self._result
