"""Counts and latencies of the requests that a node answers over the network.

Every reply is counted. The clock is read for every request of a class while those are rare, and otherwise for one in
SAMPLE_STRIDE, which then stands for that many.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable
from typing import Final

from argosy.node.base.codec import Dispatchable, Message
from argosy.node.protocol.state_machine import Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.requests import PdRequest, PdService
from argosy.runtime.monitoring.messages import BUCKET_SECONDS, Buckets

SAMPLE_STRIDE: Final = 17  # A prime, so that the samples do not keep to one position in batches of equal size.
SAMPLED_ABOVE_PER_SECOND: Final = 500


def _by_tag(**tags_by_name: tuple[int, ...]) -> dict[int, str]:
    return {tag: name for name, tags in tags_by_name.items() for tag in tags}


KINDS: Final = _by_tag(
    get=(Tag.READ_REQUEST, Tag.GET_REQUEST),
    scan=(Tag.SCAN_REQUEST, Tag.COUNT_REQUEST),
    versioned_read=(Tag.VERSIONED_READ,),
    follower_read=(Tag.FOLLOWER_QUERY, Tag.FOLLOWER_COUNT, Tag.FOLLOWER_VERSIONED_READ),
    put=(Tag.PUT, Tag.CONDITIONAL_PUT, Tag.ADD, Tag.ETCD_WRITE, Tag.LEASED_ETCD_WRITE),
    commit=(Tag.ONE_PHASE_COMMIT, Tag.LOCKED_COMMIT, Tag.COMMIT_REQUEST, Tag.EXACT_COMMIT, Tag.EXACT_COMMIT_REQUEST),
    lease=(Tag.GRANT_LEASE, Tag.KEEP_LEASES_ALIVE, Tag.EXPIRE_LEASES),
    watch=(Tag.POLL_WATCHES,),
    key_queue=(Tag.AWAIT_TURN, Tag.END_TURN),
    timestamp=(Tag.GET_TIMESTAMPS, Tag.GET_STALE_TIMESTAMP),
)
# The kind of every other request, by its permission.
_KIND_BY_PERMISSION: Final = {"node": "internal", "admin": "admin", "inspect": "admin"}
ABORT_CAUSES: Final = _by_tag(
    read_conflict=(Tag.READ_CONFLICT,),
    write_conflict=(Tag.TXN_ABORTED,),
    too_old=(Tag.START_TS_TOO_OLD,),
    disk_full=(Tag.DISK_FULL,),
)
_OUTCOMES: Final = _by_tag(
    retry=(
        *(Tag.NOT_LEADER, Tag.GROUP_NOT_FOUND, Tag.EPOCH_NOT_MATCH, Tag.RANGE_NOT_READY, Tag.BUSY),
        *(Tag.LOCKED, Tag.TIMESTAMP_PUSHED, Tag.ONE_PHASE_REJECTED),
    ),
    aborted=(Tag.READ_CONFLICT, Tag.TXN_ABORTED, Tag.START_TS_TOO_OLD),
    error=(Tag.REFUSED, Tag.DENIED, Tag.DISK_FULL, Tag.BELOW_SAFE_POINT, Tag.AMBIGUOUS_COMMIT),
)


class Histogram:
    """Durations, counted in the buckets of BUCKET_SECONDS."""

    __slots__ = ("_counts", "_seconds")

    def __init__(self) -> None:
        self._counts = [0] * (len(BUCKET_SECONDS) + 1)
        self._seconds = 0.0

    def observe(self, seconds: float, weight: int = 1) -> None:
        """Count a duration `weight` times."""
        self._counts[bisect_left(BUCKET_SECONDS, seconds)] += weight
        self._seconds += seconds * weight

    def buckets(self) -> Buckets:
        """Return the counts and the sum."""
        return tuple(self._counts), self._seconds


class _ClassMeter:
    """The replies to one class of requests, and the state of its sampling."""

    __slots__ = ("countdown", "kind", "replies", "sampled_at", "stride")

    def __init__(self, request_class: type[Dispatchable]) -> None:
        self.kind = KINDS.get(_tag(request_class)) or _KIND_BY_PERMISSION.get(request_class.permission, "other")
        self.replies: defaultdict[type, int] = defaultdict(int)
        self.countdown = self.stride = 1
        self.sampled_at = float("-inf")


class RequestMeter:
    """The meter of one node. `now` reads the clock of `Request.arrived_at`."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._classes: dict[type, _ClassMeter] = {}
        self._latencies = defaultdict(Histogram, {kind: Histogram() for kind in KINDS.values()})

    def on_reply(self, request: Request, reply: object) -> None:
        """Count a reply."""
        try:
            meter = self._classes[type(request.message)]
        except KeyError:
            meter = self._classes[type(request.message)] = _ClassMeter(type(request.message))
        meter.replies[type(reply)] += 1
        meter.countdown -= 1
        if not meter.countdown:
            now = self._now()
            self._latencies[meter.kind].observe(now - request.arrived_at, meter.stride)
            is_frequent = (now - meter.sampled_at) * SAMPLED_ABOVE_PER_SECOND < meter.stride
            meter.countdown = meter.stride = SAMPLE_STRIDE if is_frequent else 1
            meter.sampled_at = now

    def requests(self) -> tuple[tuple[str, str, int], ...]:
        """Return the number of replies by kind of request and outcome."""
        counts = Counter({(kind, "ok"): 0 for kind in KINDS.values()})
        for meter in self._classes.values():
            for reply_class, count in meter.replies.items():
                counts[meter.kind, _OUTCOMES.get(_tag(reply_class), "ok")] += count
        return tuple((kind, outcome, count) for (kind, outcome), count in counts.items())

    def placement_requests(self) -> int:
        """Return the number of replies to requests for the placement driver."""
        meters = (meter for each, meter in self._classes.items() if issubclass(each, (PdRequest, PdService)))
        return sum(sum(meter.replies.values()) for meter in meters)

    def aborts(self) -> dict[str, int]:
        """Return the number of commits that were aborted, by cause."""
        counts = dict.fromkeys(ABORT_CAUSES.values(), 0)
        for meter in self._classes.values():
            for reply_class, count in meter.replies.items():
                if meter.kind == "commit" and (cause := ABORT_CAUSES.get(_tag(reply_class))):
                    counts[cause] += count
        return counts

    def latencies(self) -> dict[str, Buckets]:
        """Return the latency histogram of each kind of request."""
        return {kind: histogram.buckets() for kind, histogram in self._latencies.items()}


def _tag(message_class: type) -> int:
    """Return the tag of a class, or 0 for the stand-in of a request that is unknown or invalid."""
    tag = message_class.__struct_config__.tag if issubclass(message_class, Message) else None
    return tag if isinstance(tag, int) else 0
