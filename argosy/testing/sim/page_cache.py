"""The page cache of a simulated node, in which each key has a page of its own."""

from collections.abc import Callable, Iterable
from itertools import count

from argosy.node.protocol.events import PagesFetched
from argosy.testing.sim.disk import ScheduleEvent


class SimPageCache:
    """The keys that are not in memory. Reading one takes `read_seconds`.

    A fetch takes that time in the background. A read without one blocks the node, as a page fault does.
    """

    def __init__(self, schedule: ScheduleEvent) -> None:
        self._schedule = schedule
        self._fetch_ids = count(1)
        self.evicted: set[bytes] = set()
        self.read_seconds = 0.0
        self.block: Callable[[float], bool] = lambda seconds: False
        self.faults = 0

    def touch(self, prefix: bytes) -> None:
        """Read a key in the event loop. A checker's read between two steps does not count."""
        if prefix in self.evicted and self.block(self.read_seconds):
            self.evicted.remove(prefix)
            self.faults += 1

    def fetch(self, prefixes: Iterable[bytes]) -> int:
        """Start reading the evicted ones among some keys. Returns the id of the fetch, or 0 if there are none."""
        missing = self.evicted.intersection(prefixes)
        if not missing:
            return 0
        fetch_id = next(self._fetch_ids)

        def finish() -> PagesFetched:
            self.evicted -= missing
            return PagesFetched(fetch_id)

        # Every third fetch is faster, so that they complete out of order.
        self._schedule(self.read_seconds if fetch_id % 3 else self.read_seconds / 4, finish)
        return fetch_id
