"""Tests of the margin that observed pauses give."""

from argosy.node.base.pauses import MARGIN_SECONDS_MAX, MEMORY_SECONDS, PauseMeter


def test_margin_follows_the_second_longest_recent_pause() -> None:
    meter = PauseMeter()
    meter.record(10.0, 5.0)
    meter.record(10.0, 4.0)
    meter.record(11.0, 0.2)
    assert meter.margin(11.0) == 0.0, "an overlapping pause is the same one, and a short one does not count"
    meter.record(12.0, 1.0)
    assert meter.margin(12.0) == 3.0
    meter.record(20.0, 6.0)
    assert meter.margin(20.0) == MARGIN_SECONDS_MAX
    assert meter.margin(11.0 + MEMORY_SECONDS) == 3.0
    assert meter.margin(13.0 + MEMORY_SECONDS) == 0.0
