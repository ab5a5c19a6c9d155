"""The message in which a node reports the time of a traced request, and the causes into which it divides that.

A traced request differs from a plain one only by TRACED in its request id. Every check and limit therefore treats both
alike. A node sends `Timing` under that id, ahead of the unchanged reply.
"""

import re
from collections.abc import Hashable
from typing import Final

from argosy.node.base.codec import Message, UInt
from argosy.node.protocol.tags import Tag

TRACED: Final = 1 << 60
REPORTED_REQUESTS_MAX: Final = 32
UNFINISHED: Final = "unfinished"
KEY_LOCKED: Final = "key locked"

# The cause of a parked request's wait, by the first part of its token. txn/tracing/waterfall.py describes the causes.
WAIT_CAUSES: Final = {
    **dict.fromkeys(("intent", "push", "txn_record", "key", "lock", "pause"), "lock"),
    **dict.fromkeys(("serves", "led", "open", "locks"), "leader"),
    **dict.fromkeys(("pins", "owed"), "timestamp"),
    **dict.fromkeys(("ride", "window"), "consensus"),
}
# The replies after which a request or its transaction is repeated, by class name, with the reason and the cause.
FAILURES: Final = {
    "NoneType": ("no reply", "silence"),
    "AmbiguousCommit": ("outcome unknown", "silence"),
    "NotLeader": ("not the leader", "leader"),
    "GroupNotFound": ("replica moved", "routing"),
    "EpochNotMatch": ("range changed", "routing"),
    "RangeNotReady": ("range not ready", "routing"),
    "Busy": ("node busy", "busy"),
    "DiskFull": ("disk full", "busy"),
    "Locked": (KEY_LOCKED, "lock"),
    "LockBlocked": (KEY_LOCKED, "lock"),
    "ReadConflict": ("conflict", "conflict"),
    "TxnAborted": ("aborted", "conflict"),
    "TimestampPushed": ("timestamp pushed", ""),
    "OnePhaseRejected": ("needs two phases", ""),
    "StartTsTooOld": ("snapshot too old", ""),
    "BelowSafePoint": ("snapshot too old", ""),
    **dict.fromkeys(("Denied", "Refused", "Unsupported"), ("refused", "")),
}


class TimedRequest(Message, frozen=True, tag=Tag.TIMED_REQUEST):
    """One attempt of a request, as `argosy.TracedRequest` describes it. It has no field that could hold a key."""

    name: str  # A field called `kind` would let a peer choose how this message is dispatched.
    plane: str
    group_id: UInt
    node: int
    start: float
    seconds: float = 0.0
    failure: str = UNFINISHED
    causes: tuple[tuple[str, float], ...] = ()
    depth: UInt = 0


class Timing(Message, frozen=True, tag=Tag.TIMING):
    """The (cause, node, seconds) from a request's arrival to its reply, and the requests that were sent for it."""

    node: int
    shares: tuple[tuple[str, int, float], ...]
    requests: tuple[TimedRequest, ...]
    omitted: UInt


def wait_cause(token: Hashable) -> str:
    """Return the cause of the time for which a request is parked on a token."""
    return WAIT_CAUSES.get(token[0], "node") if isinstance(token, tuple) else "node"


def kind_name(message_class: type) -> str:
    """Return the name that users see for a class of requests, such as "lock and read"."""
    return re.sub(r"\B(?=[A-Z])", " ", message_class.__name__.removesuffix("Request")).lower()
