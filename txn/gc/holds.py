"""Holds, with which a backup keeps garbage collection from passing a timestamp (rule F6).

A hold is a row of the system key space. Its owner writes it without a deadline, and renews it by writing it again. The
collector adds the deadline when it first sees the row, so expiry depends on no client's clock.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final, NamedTuple

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import Malformed
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import OPERATION_ERRORS

HOLDS_START: Final = b"backup/hold/"
HOLDS_END: Final = b"backup/hold0"
HOLD_SECONDS_MAX: Final = 31 * 86_400


class Hold(NamedTuple):
    """The highest permitted safe point, the lifetime, and the wall-clock deadline or 0. Times are in whole seconds."""

    timestamp: int
    seconds: int
    deadline: int = 0

    def encode(self) -> bytes:
        """Return the stored form."""
        return encode_plain(tuple(self))


def _decode(value: bytes) -> Hold:
    """Decode a row. A malformed one counts as a hold that has expired."""
    with suppress(Malformed, TypeError):
        hold = Hold(*decode_plain(value))
        if all([type(each) is int for each in tuple(hold)]) and 0 <= hold.seconds <= HOLD_SECONDS_MAX:  # noqa: C419
            return hold
    return Hold(0, 0, 1)


class HoldMonitor:
    """The collector's view of the holds. `database` must be on the system key space."""

    def __init__(self, database: KvDatabase, wall_clock: Callable[[], float]) -> None:
        self._database = database
        self._wall_clock = wall_clock
        # The deadlines by key and version. A hold thus also expires while a full disk refuses to store its deadline.
        self._deadlines: dict[tuple[bytes, int], int] = {}

    def limit(self) -> Coro[int]:
        """Return the highest timestamp up to which a pass may collect, and delete the holds that have expired."""
        rows = yield from self._database.begin().scan_versioned(HOLDS_START, HOLDS_END)
        now, limit = self._wall_clock(), TIMESTAMP_MAX
        known, self._deadlines = self._deadlines, {}
        for key, value, version in rows:
            hold = _decode(value)
            latest = int(now) + 1 + hold.seconds  # A later deadline means that the clock has been set back.
            deadline = min(hold.deadline or known.get((key, version), latest), latest)
            self._deadlines[key, version] = deadline
            if deadline > now:
                limit = min(limit, hold.timestamp)
            if deadline <= now or deadline != hold.deadline:
                update = Hold(hold.timestamp, hold.seconds, deadline).encode() if deadline > now else None
                with suppress(*OPERATION_ERRORS):  # The owner may just have renewed the hold.
                    yield from self._database.put_if(key, update, version)
        return limit
