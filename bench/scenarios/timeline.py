"""Latency over time: samples put into buckets by when they were due, and what became of each event's span.

Owns the arithmetic. Read next: bench/scenarios/events.py.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from argosy.bench.harness.runner import Sample
from argosy.bench.results.statistics import percentile

BUCKET_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class ClusterEvent:
    """Something that was done to the cluster, and the seconds from when it was ordered until it was complete."""

    name: str
    begin: float
    end: float


def latency_timeline(samples: Sequence[Sample], origin: float) -> list[dict[str, Any]]:
    """For each tenth of a second with a request due in it: count, p50, p99 and max, in microseconds."""
    found: dict[int, list[float]] = {}
    for due, latency in samples:
        found.setdefault(int((due - origin) / BUCKET_SECONDS), []).append(latency * 1e6)
    return [{"at": round(index * BUCKET_SECONDS, 1), **latency_stats(found[index])} for index in sorted(found)]


def latency_stats(latencies: Sequence[float]) -> dict[str, int]:
    """Count, p50, p99 and max."""
    ascending = sorted(latencies)
    if not ascending:
        return {"count": 0, "p50_us": 0, "p99_us": 0, "max_us": 0}
    p50, p99 = percentile(ascending, 0.50), percentile(ascending, 0.99)
    return {"count": len(ascending), "p50_us": round(p50), "p99_us": round(p99), "max_us": round(ascending[-1])}


def latencies_by_event(
    samples: Sequence[Sample], events: Sequence[ClusterEvent]
) -> list[tuple[ClusterEvent, dict[str, int]]]:
    """Each event and the latencies of what was due from its beginning to that of the next one."""
    ends = [each.begin for each in events[1:]] + [float("inf")]
    return [
        (each, latency_stats([latency * 1e6 for due, latency in samples if each.begin <= due < end]))
        for each, end in zip(events, ends, strict=True)
    ]
