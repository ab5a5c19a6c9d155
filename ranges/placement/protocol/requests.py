"""How messages of the control plane travel, and the limits of their fields.

Owns the three sorts and the checks that run when a message is made, so that none that breaks a limit reaches
`apply`; types are checked where bytes become messages (node/base/codec.py). Read next: ranges/placement/protocol/messages.py.
"""

from argosy.node.protocol.requests import CommandRequest, QueryRequest, ServiceRequest
from argosy.ranges.placement.protocol.config import ADDRESS_CHARACTERS_MAX, LABELS_MAX, RANGES_PER_HEARTBEAT_MAX


class PdRequest:
    """What is meant for group 0, whichever group it is sent to."""

    __slots__ = ()

    def within(self, start: bytes, end: bytes) -> bool:
        """Does a range hold it? Never."""
        return False


class PdCommand(PdRequest, CommandRequest):
    """Goes through group 0's log."""

    __slots__ = ()


class PdQuery(PdRequest, QueryRequest):
    """Answered by the leader of group 0, under its lease."""

    __slots__ = ()


class PdService(ServiceRequest):
    """Run as a flow on the node that leads group 0; others answer `NotLeader`."""

    __slots__ = ()


def require(condition: bool, message: str) -> None:
    """A form that does not hold is refused where the message is made."""
    if not condition:
        raise ValueError(message)


def require_count(count: int, maximum: int) -> None:
    """How many of something are asked for."""
    if not 1 <= count <= maximum:  # no text is made before: each tick passes here
        raise ValueError(f"a count from 1 to {maximum} is needed, not {count}")


def require_address(address: str) -> None:
    """Where a node listens."""
    maximum = ADDRESS_CHARACTERS_MAX
    require(0 < len(address) <= maximum, f"an address has 1 to {maximum} characters, not {len(address)}")


def require_labels(labels: tuple[tuple[str, str], ...]) -> None:
    """What a node is started with: (name, value), such as the host that it runs on."""
    require(len(labels) <= LABELS_MAX, f"a node has up to {LABELS_MAX} labels")
    longest = max((len(text) for pair in labels for text in pair), default=0)
    require(longest <= ADDRESS_CHARACTERS_MAX, f"a label has up to {ADDRESS_CHARACTERS_MAX} characters")


def require_non_negative(*numbers: int) -> None:
    """None is negative."""
    require(min(numbers) >= 0, f"none of these may be negative: {numbers}")


def require_batch_size(*lists: tuple[object, ...]) -> None:
    """Each has no more elements than one message may carry."""
    longest = max(len(each) for each in lists)
    require(longest <= RANGES_PER_HEARTBEAT_MAX, f"{longest} are more than {RANGES_PER_HEARTBEAT_MAX} at once")
