"""The ids of window leases, which decide where their rows lie (rule E18).

Below the mark of a window, an id has one of these forms, with the sizes in bits:

    0, the shard (7), a timestamp (32)    spreads the load of the connections
    1, 1, the date (22), a serial (16)    orders the leases of an embedded node by their deadlines
"""

from typing import Final

from argosy.txn.protocol.lease_names import WINDOW_MARK, as_window

SHARDS: Final = 128
SERIALS: Final = 1 << 16
DATED_IDS: Final = range(WINDOW_MARK + (3 << 38), WINDOW_MARK + (1 << 40))
DATE_SECONDS: Final = 1_024.0  # the unit of a date
# An open passes over the leases that have more time left. This is several times the error of a date.
DISTANT_SECONDS: Final = 7_200.0


def sharded_id(unique_id: int, shard: int) -> int:
    """Return the id of a window lease in a shard. It keeps the user's number."""
    return as_window(unique_id ^ (shard << 32)) & ~(1 << 39)


def dated_id(wall_deadline: float, serial: int) -> int:
    """Return an id for a deadline on the wall clock, or 0 if that is not between 1970 and 2106."""
    lease_id = DATED_IDS.start + round(wall_deadline / DATE_SECONDS) * SERIALS + serial % SERIALS
    return lease_id if lease_id in DATED_IDS else 0


def has_date(lease_id: int, wall_deadline: float) -> bool:
    """Return whether an id has a date, and that agrees with a deadline on the wall clock."""
    date = (lease_id - DATED_IDS.start) // SERIALS * DATE_SECONDS
    return lease_id in DATED_IDS and abs(date - wall_deadline) <= DATE_SECONDS
