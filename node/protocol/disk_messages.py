"""Messages about full disks."""

from argosy.node.base.codec import Message
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag

REASON_CHARACTERS_MAX = 8192


class DiskFull(Message, frozen=True, tag=Tag.DISK_FULL):
    """The reply to a command for which no quorum has disk space. This attempt was not proposed.

    Sending the same command again soon is pointless. With `splittable`, the same rows are accepted in smaller commands.
    """

    reason: str
    splittable: bool = False


class DiskReport(ServiceRequest, Message, frozen=True, tag=Tag.DISK_REPORT):
    """A node's disk budget, which it sends to its peers while it is low on space. The reply is `Done`.

    All sizes are in bytes, and the first two may be negative.
    """

    node: int
    write_headroom: int  # The space for new data, above the reserve.
    delete_headroom: int  # The space for deletes, which may use most of the reserve.
    free: int  # The free space of the file system, without reusable pages.
    in_flight: int  # An upper estimate of the space that accepted, uncommitted commands will need.
    reason: str  # The reason why the node takes no writes, or empty.
    stalled: bool  # A commit has failed for lack of space and waits for a retry.

    def check(self) -> None:
        """Validate the sizes."""
        if self.in_flight < 0 or len(self.reason) > REASON_CHARACTERS_MAX:
            raise ValueError("a disk report has a negative size or an overlong reason")
