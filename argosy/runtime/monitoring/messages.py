"""The queries for a node's metrics and health. Figures are named by strings, so that a release can add some."""

from typing import ClassVar, Final

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, NodeStatus
from argosy.ranges.state.statistics import RangeSummary

# The upper bounds of a histogram's buckets, in seconds. One more bucket holds everything above them.
BUCKET_SECONDS: Final = (0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10)

Buckets = tuple[tuple[int, ...], float]  # the count in each bucket, and the sum of all durations


class GetNodeMetrics(ServiceRequest, Message, frozen=True, tag=Tag.GET_NODE_METRICS):
    """A query for the counters of the node that receives it. The reply is a NodeMetricsResponse.

    With `with_gauges`, the reply also has `values` and `cluster`, which take a pass over all replicas. With
    `events_after`, it has the remembered events from after that wall time.
    """

    with_gauges: bool
    events_after: float | None = None
    permission: ClassVar[Permission] = "inspect"


class NodeEvent(Message, frozen=True, tag=Tag.NODE_EVENT):
    """An event of the node's log, at a wall time in seconds."""

    time: float
    name: str
    fields: dict[str, str]


class NodeMetricsResponse(Message, frozen=True, tag=Tag.NODE_METRICS_RESPONSE):
    """A node's counters, which start at 0 in each incarnation. `now` is the time on the node's monotonic clock.

    `requests` has (kind, outcome, count) rows, and `latencies` is by kind. Only the placement driver's leader sets
    `cluster` and `nodes`.
    """

    incarnation: int
    now: float
    requests: tuple[tuple[str, str, int], ...]
    latencies: dict[str, Buckets]
    aborts: dict[str, int]
    fsyncs: Buckets
    values: dict[str, float]
    events: tuple[NodeEvent, ...]
    cluster: ClusterStatusResponse | None
    nodes: tuple[NodeStatus, ...] = ()


class CheckNodeHealth(ServiceRequest, Message, frozen=True, tag=Tag.CHECK_NODE_HEALTH):
    """A query whether the node is live or, with `readiness`, ready. The reply is Done or Refused."""

    readiness: bool
    permission: ClassVar[Permission] = "inspect"


class GetRangeSummaries(ServiceRequest, Message, frozen=True, tag=Tag.GET_RANGE_SUMMARIES):
    """A query for the summaries of the ranges that the receiving node leads. The reply is RangeSummaries."""

    permission: ClassVar[Permission] = "inspect"


class RangeSummaries(Message, frozen=True, tag=Tag.RANGE_SUMMARIES):
    """Pairs of a group id and its summary."""

    summaries: tuple[tuple[int, RangeSummary], ...]
