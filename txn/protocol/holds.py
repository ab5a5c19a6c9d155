"""The requests with which active work holds back garbage collection (rule F7), and their replies.

Any node serves them. A user is named by its number in the access rules, and 0 stands for all admins.
"""

from math import inf
from typing import ClassVar, Final

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag
lazy from argosy.txn.protocol.validation import are_non_negative, require

HOLDS_MAX: Final = 1_024
HOLDS_PER_USER_MAX: Final = 128  # for a user who is not an admin
HOLDER_BYTES_MAX: Final = 200


class GetHoldTerms(ServiceRequest, Message, frozen=True, tag=Tag.GET_HOLD_TERMS):
    """A query for the settings by which a client times its holds. The reply is HoldTerms."""

    permission: ClassVar[Permission] = "user"


class HoldTerms(Message, frozen=True, tag=Tag.HOLD_TERMS):
    """The time between two renewals, and the age at which work loses its hold. Access control sets `user`."""

    renew_seconds: float
    max_seconds: float
    user: int = 0


class RenewHold(ServiceRequest, Message, frozen=True, tag=Tag.RENEW_HOLD):
    """A request to keep `timestamp` readable for another retention period. Replies: Done, or Refused at a limit."""

    user: int
    hold_id: int
    timestamp: int
    age_seconds: float
    holder: str
    permission: ClassVar[Permission] = "own"

    def check(self) -> None:
        """Raise ValueError if a field is out of range."""
        require(are_non_negative(self.user, self.hold_id, self.timestamp), "a hold has no negative fields")
        require(0 <= self.age_seconds < inf, "the age of a hold must be finite and not negative")
        require(len(self.holder.encode()) <= HOLDER_BYTES_MAX, f"a holder's name has at most {HOLDER_BYTES_MAX} bytes")


class ReleaseHold(ServiceRequest, Message, frozen=True, tag=Tag.RELEASE_HOLD):
    """A request to remove a hold, which need not exist. The reply is Done."""

    user: int
    hold_id: int
    permission: ClassVar[Permission] = "own"


class ListHolds(ServiceRequest, Message, frozen=True, tag=Tag.LIST_HOLDS):
    """A query for the holds of active work and of backups. Replies: HoldList, or Refused if they cannot be read."""

    permission: ClassVar[Permission] = "inspect"


class ListedHold(Message, frozen=True, tag=Tag.LISTED_HOLD):
    """A hold that is in force. That of a backup has no `age_seconds`."""

    holder: str
    timestamp: int
    age_seconds: float | None


class HoldList(Message, frozen=True, tag=Tag.HOLD_LIST):
    """The holds, with the lowest timestamp first."""

    holds: tuple[ListedHold, ...]
