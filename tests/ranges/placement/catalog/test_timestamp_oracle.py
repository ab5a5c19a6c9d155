"""Tests of the window of timestamps that the oracle reserves through the log."""

from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.catalog.timestamp_oracle import TimestampWindow
from argosy.ranges.placement.protocol.config import WINDOW_TIMESTAMPS


def test_timestamps_are_allocated_without_gaps() -> None:
    window = TimestampWindow(5)
    window.raise_upper_bound(100)
    assert window.allocate(3) == 5 * TIMESTAMP_STEP
    assert window.allocate(1) == 8 * TIMESTAMP_STEP


def test_no_timestamp_is_allocated_at_or_above_the_upper_bound() -> None:
    window = TimestampWindow(5)
    assert window.allocate(1) is None
    window.raise_upper_bound(7)
    assert window.allocate(3) is None
    assert window.allocate(2) == 5 * TIMESTAMP_STEP
    assert window.allocate(1) is None


def test_upper_bound_never_decreases() -> None:
    window = TimestampWindow(5)
    window.raise_upper_bound(10)
    window.raise_upper_bound(6)
    assert window.allocate(5) == 5 * TIMESTAMP_STEP


def test_the_window_is_low_well_before_it_is_used_up() -> None:
    window = TimestampWindow(1)
    assert window.is_low
    window.raise_upper_bound(window.next_upper_bound)
    assert not window.is_low
    window.allocate(WINDOW_TIMESTAMPS // 2 + 1)
    assert window.is_low
    assert window.next_upper_bound == window.next + WINDOW_TIMESTAMPS
