"""Tests of the mapping from "n seconds ago" to a timestamp, which must never be staler than requested."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.catalog.timestamp_oracle import SAMPLES_MAX, TimestampSamples
from argosy.ranges.placement.protocol.messages import GetStaleTimestamp, GetTimestamps, StaleTimestampResponse
from tests.ranges.support.catalog_harness import CatalogHarness


@given(
    st.lists(st.tuples(st.floats(0.0, 3.0), st.integers(1, 5)), max_size=40),
    st.floats(0.0, 30.0),
    st.floats(0.0, 5.0),
)
def test_stale_timestamp_covers_all_earlier_commits(
    steps: list[tuple[float, int]], seconds: float, later: float
) -> None:
    """A commit acknowledged right after an allocation is at or below that timestamp, with any logical part."""
    samples, now, next_physical, acknowledged = TimestampSamples(), 0.0, 1, []
    for pause, count in steps:
        now += pause
        if now >= samples.next_sample_at:
            samples.record(now, next_physical)
        next_physical += count
        acknowledged.append((now, (next_physical - 1) * TIMESTAMP_STEP + TIMESTAMP_STEP - 2))
    request_time = now + later
    read_ts = samples.timestamp_ago(request_time, seconds, next_physical)
    assert read_ts < next_physical * TIMESTAMP_STEP
    assert all(commit_ts <= read_ts for ack_time, commit_ts in acknowledged if ack_time < request_time - seconds)


def test_stale_timestamp_is_about_as_old_as_requested() -> None:
    samples = TimestampSamples()
    for second in range(100):
        samples.record(float(second), 10 * second)
    assert samples.timestamp_ago(99.0, 10.0, 1000) == 890 * TIMESTAMP_STEP - 1
    assert samples.timestamp_ago(99.5, 10.0, 1000) == 900 * TIMESTAMP_STEP - 1
    assert samples.timestamp_ago(99.0, 0.0, 1000) == 990 * TIMESTAMP_STEP - 1
    assert samples.timestamp_ago(99.5, 0.0, 1000) == 1000 * TIMESTAMP_STEP - 1


def test_stale_timestamp_stays_well_within_the_retention_period() -> None:
    samples = TimestampSamples()
    for second in range(100):
        samples.record(float(second), 10 * second)
    assert samples.respond(99.0, 5.0, 1000, 20.0) == StaleTimestampResponse(940 * TIMESTAMP_STEP - 1, 20.0)
    assert samples.respond(99.0, 80.0, 1000, 20.0) == StaleTimestampResponse(890 * TIMESTAMP_STEP - 1, 20.0), (
        "the timestamp remains readable for ten more seconds"
    )


def test_oldest_samples_are_evicted_first() -> None:
    samples = TimestampSamples()
    for second in range(SAMPLES_MAX + 5):
        samples.record(float(second), second)
    assert samples.timestamp_ago(SAMPLES_MAX + 4.0, 1e6, SAMPLES_MAX + 5) == 5 * TIMESTAMP_STEP - 1


def test_leader_samples_every_second_and_new_leader_starts_afresh() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    allocated = []
    for _ in range(40):
        harness.now += 0.25
        allocated.append(harness.call(GetTimestamps(1)).first)
    assert harness.call(GetStaleTimestamp(5.0)).read_ts == allocated[20] - 1
    assert harness.call(GetStaleTimestamp(0.0)).read_ts == allocated[-1] + TIMESTAMP_STEP - 1
    harness.catalog.on_step_down()
    harness.become_leader(2)
    assert harness.call(GetStaleTimestamp(5.0)).read_ts >= allocated[-1] + TIMESTAMP_STEP - 1


@pytest.mark.parametrize("seconds", [-1.0, 1e10, float("nan")])
def test_invalid_staleness_is_refused(seconds: float) -> None:
    with pytest.raises(ValueError):
        GetStaleTimestamp(seconds).check()
    encoded = encode(GetStaleTimestamp(1.5))
    assert decode(encoded) == GetStaleTimestamp(1.5)
    with pytest.raises(Malformed):
        decode(encoded + b"\x00")
