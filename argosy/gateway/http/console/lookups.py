"""The answers that the console computes for one viewer: the range of a key, and the times of a range's timestamps."""

from bisect import bisect_right
from contextlib import suppress
from typing import Final

import trio

from argosy.gateway.base.context import Gateway
from argosy.gateway.base.shared import SharedQuery
from argosy.gateway.http.console.feed import QUERY_SECONDS, ConsoleFeed
from argosy.node.base.errors import ArgosyError
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.reads.past import time_of
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.key_notation import KeyNotation, space_of
lazy from argosy.sql.storage.key_notation import SqlNotation
lazy from argosy.sql.storage.key_owners import KeyOwner, all_owners

KEY_TEXT_CHARACTERS_MAX: Final = 1000  # The page's search field has the same limit.
CATALOG_FRESH_SECONDS: Final = 5.0
TIMESTAMP_FIGURES: Final = ("oldest_garbage", "oldest_intent", "newest_write")


class RangeLookups:
    """Lookups in the feed's last list of ranges. However many viewers ask, one request of each kind runs at a time."""

    def __init__(self, gateway: Gateway, feed: ConsoleFeed) -> None:
        self._gateway, self._feed = gateway, feed
        self._database = KvDatabase(gateway.database.router, timeout=QUERY_SECONDS)
        self._owners: list[KeyOwner] = []
        self._sql_notation = SharedQuery(self._read_sql_notation, CATALOG_FRESH_SECONDS)
        self._times_lock = trio.Lock()

    async def find(self, text: str) -> int | None:
        """Return the id of the range that holds a key in the notation of keys, or None if the text names no key."""
        if len(text) > KEY_TEXT_CHARACTERS_MAX:
            return None
        notation = await self._sql_notation.get() if space_of(text) == "sql" else KeyNotation()
        try:
            key = notation.parse(text)
        except BadInput:
            return None
        position = bisect_right(self._feed.starts, key)
        return list(self._feed.figures)[position - 1] if position else None

    async def _read_sql_notation(self) -> KeyNotation:
        """Return a notation for all tables. In an outage, it has those of the last successful read."""
        with suppress(ArgosyError):
            self._owners = await self._gateway.run(all_owners(self._database))
        return SqlNotation(self._owners)

    async def times(self, group_id: int) -> dict[str, float | None]:
        """Return the wall times of a range's timestamps, by figure. None stands for a time before the history.

        The result lacks the figures that the range does not have, and those that an outage leaves undated.
        """
        figures, times = self._feed.figures.get(group_id), {}
        async with self._times_lock:
            with suppress(ArgosyError):
                for name in TIMESTAMP_FIGURES:
                    if figures and (timestamp := getattr(figures, name)):
                        time = await self._gateway.run(time_of(self._database, timestamp))
                        times[name] = None if time is None else time.timestamp()
        return times
