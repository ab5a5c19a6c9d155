"""What group 0's leader says was true so many seconds ago: never an older time than it must be."""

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
def test_all_that_was_told_before_is_included(steps: list[tuple[float, int]], seconds: float, later: float) -> None:
    """Whatever was acknowledged when a tick had just been handed out stands at or below that tick."""
    moments, now, following, acknowledged = TimestampSamples(), 0.0, 1, []
    for pause, count in steps:
        now += pause
        if now >= moments.next_sample_at:
            moments.record(now, following)
        following += count
        acknowledged.append((now, (following - 1) * TIMESTAMP_STEP + TIMESTAMP_STEP - 2))
    asked = now + later
    at = moments.timestamp_ago(asked, seconds, following)
    assert at < following * TIMESTAMP_STEP
    assert all(commit <= at for moment, commit in acknowledged if moment < asked - seconds)


def test_it_is_about_as_old_as_asked_for() -> None:
    moments = TimestampSamples()
    for second in range(100):
        moments.record(float(second), 10 * second)
    assert moments.timestamp_ago(99.0, 10.0, 1000) == 890 * TIMESTAMP_STEP - 1
    assert moments.timestamp_ago(99.5, 10.0, 1000) == 900 * TIMESTAMP_STEP - 1
    assert moments.timestamp_ago(99.0, 0.0, 1000) == 990 * TIMESTAMP_STEP - 1
    assert moments.timestamp_ago(99.5, 0.0, 1000) == 1000 * TIMESTAMP_STEP - 1


def test_none_is_named_that_may_be_gone_before_it_is_read() -> None:
    moments = TimestampSamples()
    for second in range(100):
        moments.record(float(second), 10 * second)
    assert moments.respond(99.0, 5.0, 1000, 20.0) == StaleTimestampResponse(940 * TIMESTAMP_STEP - 1, 20.0)
    assert moments.respond(99.0, 80.0, 1000, 20.0) == StaleTimestampResponse(890 * TIMESTAMP_STEP - 1, 20.0), (
        "it serves for ten seconds more"
    )


def test_what_is_forgotten_is_the_oldest() -> None:
    moments = TimestampSamples()
    for second in range(SAMPLES_MAX + 5):
        moments.record(float(second), second)
    assert moments.timestamp_ago(SAMPLES_MAX + 4.0, 1e6, SAMPLES_MAX + 5) == 5 * TIMESTAMP_STEP - 1


def test_a_leader_notes_ticks_once_a_second_and_a_new_one_begins_anew() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    told = []
    for _ in range(40):
        world.now += 0.25
        told.append(world.call(GetTimestamps(1)).first)
    assert world.call(GetStaleTimestamp(5.0)).read_ts == told[20] - 1
    assert world.call(GetStaleTimestamp(0.0)).read_ts == told[-1] + TIMESTAMP_STEP - 1
    world.catalog.on_step_down()
    world.become_leader(2)
    assert world.call(GetStaleTimestamp(5.0)).read_ts >= told[-1] + TIMESTAMP_STEP - 1


@pytest.mark.parametrize("seconds", [-1.0, 1e10, float("nan")])
def test_seconds_that_are_none_are_refused(seconds: float) -> None:
    with pytest.raises(ValueError):
        GetStaleTimestamp(seconds).check()
    good = encode(GetStaleTimestamp(1.5))
    assert decode(good) == GetStaleTimestamp(1.5)
    with pytest.raises(Malformed):
        decode(good + b"\x00")
