"""The kinds of trouble with its disk that a node reports."""

from enum import Enum

from argosy.node.base.config import DISK_STALL_TEXT, NO_SNAPSHOT_ROOM_TEXT


class Stall(Enum):
    """A kind of trouble. Messages carry only a sentence, so each value is the phrase that all releases put in it."""

    HUNG_DISK = DISK_STALL_TEXT
    NO_SNAPSHOT_ROOM = NO_SNAPSHOT_ROOM_TEXT
    FULL_DISK = ""


def decode_stall(reason: str) -> Stall | None:
    """Return the kind of a message's `write_stall_reason`, or None if that is empty."""
    return next(each for each in Stall if each.value in reason) if reason else None
