"""The reply that no client retries: for a lack of permission, or after an internal error."""

from argosy.node.base.codec import Message, UInt
from argosy.node.base.errors import InternalError, PermissionDenied
from argosy.node.protocol.tags import Tag
lazy from argosy.node.base.containment import (
    contain,
    is_storage_failure,
)


class LeaseIdDenied(PermissionDenied):
    """The user may have a TTL lease, but only with an id from `first_lease_id` on."""

    def __init__(self, message: str, user: str, first_lease_id: int) -> None:
        super().__init__(message, user)
        self.first_lease_id = first_lease_id


class Denied(Message, frozen=True, tag=Tag.DENIED):
    """The definite reply to a request that its user may not send. `reason` names the user and what was refused.

    If `first_lease_id` is not 0, the user may have TTL leases, but only with ids from that one on.

    With `is_internal`, the request has met a bug instead. That is no reply of its own, because the clients of earlier
    releases know this one, and do not retry it.
    """

    user: str
    reason: str
    first_lease_id: UInt = 0
    is_internal: bool = False

    def error(self) -> PermissionDenied | InternalError:
        """Return the exception for the caller."""
        if self.is_internal:
            return InternalError(self.reason)
        if self.first_lease_id:
            return LeaseIdDenied(self.reason, self.user, self.first_lease_id)
        return PermissionDenied(self.reason, self.user)


def internal_error_reply(place: str, error: BaseException) -> Denied:
    """Contain the error of a request that has had no effect, and return its reply. A failure of storage is raised."""
    if is_storage_failure(error):
        raise error
    if isinstance(error, InternalError):  # The node that met the bug has counted it.
        return Denied("", str(error), is_internal=True)
    contain(place, error)
    if isinstance(error, ImportError):  # Its message names the remedy, and no value.
        return Denied("", str(error), is_internal=True)
    is_shortage = isinstance(error, MemoryError)
    advice = "the node is out of memory; try again later" if is_shortage else "report this bug with the node's log"
    reason = f"internal error in {place} ({type(error).__name__}); {advice}"
    return Denied("", reason, is_internal=True)
