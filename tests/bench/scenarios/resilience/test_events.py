"""Tests of the events benchmark: its latency timeline, its statistics per event, and the range that it moves."""

from itertools import pairwise
from types import SimpleNamespace

import pytest

from argosy.bench.scenarios.resilience.events import (
    NODES,
    ClusterEvent,
    EventScenario,
    EventsParams,
    latencies_by_event,
    latency_stats,
    latency_timeline,
)
from argosy.bench.workloads.keys import split_keys
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveReplica, RangeStatus

SAMPLES = [(10.0, 0.001), (10.05, 0.003), (10.099, 0.002), (10.31, 0.5), (11.0, 0.004)]


def test_timeline_buckets_samples_by_due_time():
    assert latency_timeline(SAMPLES, 10.0) == [
        {"at": 0.0, "count": 3, "p50_us": 2000, "p99_us": 3000, "max_us": 3000},
        {"at": 0.3, "count": 1, "p50_us": 500000, "p99_us": 500000, "max_us": 500000},
        {"at": 1.0, "count": 1, "p50_us": 4000, "p99_us": 4000, "max_us": 4000},
    ]


def test_event_includes_samples_until_the_next_event():
    events = [ClusterEvent("calm", 10.0, 10.0), ClusterEvent("kill", 10.3, 10.9), ClusterEvent("join", 12.0, 13.0)]
    summaries = [(event.name, stats["count"], stats["max_us"]) for event, stats in latencies_by_event(SAMPLES, events)]
    assert summaries == [("calm", 3, 3000), ("kill", 2, 500000), ("join", 0, 0)]


def test_latency_stats_of_no_samples_are_zero():
    assert latency_stats([]) == {"count": 0, "p50_us": 0, "p99_us": 0, "max_us": 0}


class FakeCluster:
    """Ranges 1, 2, ... in key order, on nodes 1 to 3 and led by node 1. A replica moves as soon as it is requested."""

    def __init__(self, boundaries):
        self.spans = dict(enumerate(pairwise([MIN_KEY, *boundaries, MAX_KEY]), 1))
        self.holders = {group_id: {1, 2, 3} for group_id in self.spans}
        self.requests = []

    def nodes(self):
        return [SimpleNamespace(node=node) for node in range(1, NODES + 1)]

    def ranges(self):
        for group_id, (start, end) in self.spans.items():
            replicas = tuple(ReplicaDescriptor(node, node, True) for node in self.holders[group_id])
            yield RangeStatus(RangeDescriptor(group_id, start, end, 1, 1, replicas), 1, 0, 0)

    def request(self, message):
        self.requests.append(message)
        self.holders[message.group_id] ^= {message.source, message.target}


@pytest.mark.parametrize(("system_boundaries", "group_id"), [([], 1), ([USER_SPACE], 2)], ids=["shared", "separate"])
def test_move_event_moves_the_first_user_range(system_boundaries, group_id):
    """The system keys either share the first user range, or have a separate range before it."""
    cluster = FakeCluster([*system_boundaries, *(USER_SPACE + key for key in split_keys(4))])
    EventScenario(cluster, EventsParams(), lambda text: None)._move()
    assert cluster.requests == [MoveReplica(group_id, 3, 4)]
