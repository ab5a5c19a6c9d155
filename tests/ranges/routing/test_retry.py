"""Tests of retry delays, which are aligned within a router, jittered between routers, and bounded."""

from math import inf
from random import Random

from argosy.ranges.routing.retry import (
    OUTAGE_DELAY_SECONDS_MAX,
    OUTAGE_EXPIRY_SECONDS,
    RETRY_DELAY_SECONDS_MAX,
    RETRY_DELAY_SECONDS_MIN,
    Backoff,
    RetryState,
)


def retry_state(attempts: int) -> RetryState:
    state = RetryState(Random(0).random, 1.0, set())
    for _ in range(attempts):
        state.next_delay()
    return state


def test_delays_are_aligned_within_a_router_and_differ_between_routers():
    one, other = (Backoff(Random(seed).random, lambda: 0.0) for seed in (1, 2))
    assert one.sleep(retry_state(9), inf) == one.sleep(retry_state(9), inf) != other.sleep(retry_state(9), inf)


def test_alignment_keeps_a_delay_close_to_its_target():
    now = 0.0
    backoff = Backoff(Random(1).random, lambda: now)
    long_delay = backoff.sleep(retry_state(9), inf).seconds
    assert backoff.sleep(retry_state(0), inf).seconds <= 3 * RETRY_DELAY_SECONDS_MIN
    now = 0.9 * long_delay
    assert backoff.sleep(retry_state(9), inf).seconds >= RETRY_DELAY_SECONDS_MAX / 2


def test_late_request_shares_the_backoff_of_a_leaderless_group():
    now = 0.0
    backoff = Backoff(lambda: 0.5, lambda: now)
    short_delay = backoff.sleep(retry_state(0), inf, 7).seconds
    now = RETRY_DELAY_SECONDS_MAX
    assert backoff.sleep(retry_state(0), inf, 7).seconds == RETRY_DELAY_SECONDS_MAX
    assert (
        backoff.sleep(retry_state(0), inf, 8).seconds
        == backoff.sleep(retry_state(0), inf).seconds
        == short_delay
        < RETRY_DELAY_SECONDS_MAX
    )
    now += 2 * OUTAGE_EXPIRY_SECONDS
    assert backoff.sleep(retry_state(0), inf, 7).seconds == short_delay, (
        "the outage has expired, so this is a new election"
    )


def test_delays_grow_with_an_outage_up_to_a_limit():
    now, delays = 0.0, []
    backoff = Backoff(lambda: 0.5, lambda: now)
    while now < 60.0:
        delays.append(backoff.sleep(retry_state(0), inf, 7).seconds)
        assert delays[-1] <= max(RETRY_DELAY_SECONDS_MAX, now / 10 + 1e-9), (
            "the delay must be small compared with the outage"
        )
        now += delays[-1]
    assert max(delays) == delays[-1] == OUTAGE_DELAY_SECONDS_MAX


def test_delay_ends_just_after_the_request_deadline():
    backoff = Backoff(lambda: 0.5, lambda: 1.0)
    assert backoff.sleep(retry_state(9), 1.03125).seconds == 0.03125 + RETRY_DELAY_SECONDS_MIN
    assert backoff.sleep(retry_state(9), 0.5).seconds == RETRY_DELAY_SECONDS_MIN


def test_outage_of_a_group_that_never_answers_expires():
    now = 0.0
    backoff = Backoff(lambda: 0.5, lambda: now)
    for group in range(1, 100):
        now += OUTAGE_EXPIRY_SECONDS / 4
        backoff.sleep(retry_state(0), inf, 0)
        backoff.sleep(retry_state(0), inf, group)
    assert sorted(backoff.outages) == [0, 95, 96, 97, 98, 99]
