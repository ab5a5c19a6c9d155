"""Base classes and validation helpers for requests to the placement driver.

A request's `check` method enforces its limits, so that no invalid request reaches `apply`. Field types are checked
during decoding, in `node/base/codec.py`.
"""

from typing import ClassVar

from argosy.node.protocol.requests import CommandRequest, ErrorPolicy, QueryRequest, ServiceRequest
from argosy.ranges.placement.protocol.config import ADDRESS_CHARACTERS_MAX, LABELS_MAX, RANGES_PER_HEARTBEAT_MAX


class PdRequest:
    """A request for the placement driver, which every range rejects."""

    __slots__ = ()

    def within(self, start: bytes, end: bytes) -> bool:
        """Return False, because the request belongs to no range."""
        return False


class PdCommand(PdRequest, CommandRequest):
    """A request that is replicated through the placement driver's log."""

    __slots__ = ()


class RuleCommand(PdCommand):
    """A command that changes a placement rule."""

    __slots__ = ()


class PdQuery(PdRequest, QueryRequest):
    """A request that the placement driver's leader answers under its lease."""

    __slots__ = ()


class PdService(ServiceRequest):
    """A request that runs as a coroutine on the placement driver's leader. Other nodes answer `NotLeader`."""

    __slots__ = ()
    on_error: ClassVar[ErrorPolicy] = "ambiguous"


def require(condition: bool, message: str) -> None:
    """Raise ValueError with `message` unless the condition holds."""
    if not condition:
        raise ValueError(message)


def require_count(count: int, maximum: int) -> None:
    """Raise ValueError unless `count` is between 1 and `maximum`."""
    # This is on the path of every timestamp request, so the message is formatted only on failure.
    if not 1 <= count <= maximum:
        raise ValueError(f"the count must be between 1 and {maximum}, not {count}")


def require_address(address: str) -> None:
    """Raise ValueError if a node address is empty or too long."""
    maximum = ADDRESS_CHARACTERS_MAX
    require(0 < len(address) <= maximum, f"an address must have 1 to {maximum} characters, not {len(address)}")


def require_labels(labels: tuple[tuple[str, str], ...]) -> None:
    """Raise ValueError if a node has too many (name, value) labels, or one is too long."""
    require(len(labels) <= LABELS_MAX, f"a node can have at most {LABELS_MAX} labels")
    longest = max((len(text) for pair in labels for text in pair), default=0)
    require(
        longest <= ADDRESS_CHARACTERS_MAX,
        f"a label's name and value can each have at most {ADDRESS_CHARACTERS_MAX} characters",
    )


def require_non_negative(*numbers: int) -> None:
    """Raise ValueError if any of the numbers is negative."""
    require(min(numbers) >= 0, f"values must not be negative: {numbers}")


def require_batch_size(*lists: tuple[object, ...]) -> None:
    """Raise ValueError if a list has more items than one message may carry."""
    longest = max(len(each) for each in lists)
    require(
        longest <= RANGES_PER_HEARTBEAT_MAX,
        f"a message can carry at most {RANGES_PER_HEARTBEAT_MAX} items per list, not {longest}",
    )
