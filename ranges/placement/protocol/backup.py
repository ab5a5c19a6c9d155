"""The requests that backups and restores send to the placement driver."""

from typing import ClassVar, Final

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import Permission
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.protocol.requests import PdCommand, PdQuery, require

RESTORE_MARKER_BYTES_MAX: Final = 64
# Messages carry timestamps of up to 63 bits, so a restore leaves the oracle at least half of them.
RESTORE_FLOOR_MAX: Final = 1 << (62 - LOGICAL_BITS)


class SetRestoreMarker(PdCommand, Message, frozen=True, tag=Tag.SET_RESTORE_MARKER):
    """A command that replaces the marker of an unfinished restore, if that is `expected` or already `marker`.

    An empty marker means that no restore is unfinished. The command also moves the oracle forward to `floor`, which
    counts in the upper 48 bits of a timestamp. The reply is `Done` or `Refused`.
    """

    expected: bytes
    marker: bytes
    floor: UInt
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Raise ValueError if a field exceeds its limit."""
        require(max(len(self.expected), len(self.marker)) <= RESTORE_MARKER_BYTES_MAX, "a restore marker is too long")
        require(self.floor <= RESTORE_FLOOR_MAX, f"a restore can advance the oracle to at most {RESTORE_FLOOR_MAX}")


class GetTimeline(PdQuery, Message, frozen=True, tag=Tag.GET_TIMELINE):
    """A query for the oracle's timestamp samples, which let a restore map a wall-clock time to a timestamp.

    Each backup sends it once, so it stands for the backup in the audit log.
    """

    permission: ClassVar[Permission] = "admin"

    def __str__(self) -> str:
        return "back up all data"


class TimelineResponse(Message, frozen=True, tag=Tag.TIMELINE_RESPONSE):
    """Periods in which the oracle allocated nothing, oldest first.

    Each has the ages of its start and end in seconds, and the timestamp just below the next allocation. The ages
    count from `wall_time` on the leader's clock. Times of day do not identify
    the timestamps above `ambiguous_after` (rule O8).
    """

    periods: tuple[tuple[float, float, int], ...]
    wall_time: float | None = None
    ambiguous_after: int | None = None

    def __str__(self) -> str:
        return "started"
