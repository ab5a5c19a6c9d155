"""Tests of the events benchmark: its latency timeline and its statistics per event."""

from argosy.bench.scenarios.events import ClusterEvent, latencies_by_event, latency_stats, latency_timeline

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
