"""Pauses between tries: together within a router, apart between routers, and never much longer than is wanted."""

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


def pace(tries: int) -> RetryState:
    made = RetryState(Random(0).random, 1.0, set())
    for _ in range(tries):
        made.next_delay()
    return made


def test_pauses_of_one_router_end_together_and_those_of_two_apart():
    one, other = (Backoff(Random(seed).random, lambda: 0.0) for seed in (1, 2))
    assert one.sleep(pace(9), inf) == one.sleep(pace(9), inf) != other.sleep(pace(9), inf)


def test_no_pause_is_much_longer_or_shorter_for_the_sake_of_company():
    now = 0.0
    pauses = Backoff(Random(1).random, lambda: now)
    long = pauses.sleep(pace(9), inf).seconds
    assert pauses.sleep(pace(0), inf).seconds <= 3 * RETRY_DELAY_SECONDS_MIN
    now = 0.9 * long
    assert pauses.sleep(pace(9), inf).seconds >= RETRY_DELAY_SECONDS_MAX / 2


def test_who_comes_late_to_a_missing_leader_pauses_like_the_first():
    now = 0.0
    pauses = Backoff(lambda: 0.5, lambda: now)
    short = pauses.sleep(pace(0), inf, 7).seconds
    now = RETRY_DELAY_SECONDS_MAX
    assert pauses.sleep(pace(0), inf, 7).seconds == RETRY_DELAY_SECONDS_MAX
    assert (
        pauses.sleep(pace(0), inf, 8).seconds == pauses.sleep(pace(0), inf).seconds == short < RETRY_DELAY_SECONDS_MAX
    )
    now += 2 * OUTAGE_EXPIRY_SECONDS
    assert pauses.sleep(pace(0), inf, 7).seconds == short, "nobody has waited for a while: that was another election"


def test_pauses_grow_with_an_outage_up_to_a_limit():
    now, taken = 0.0, []
    pauses = Backoff(lambda: 0.5, lambda: now)
    while now < 60.0:
        taken.append(pauses.sleep(pace(0), inf, 7).seconds)
        assert taken[-1] <= max(RETRY_DELAY_SECONDS_MAX, now / 10 + 1e-9), (
            "who waits loses little beside the outage itself"
        )
        now += taken[-1]
    assert max(taken) == taken[-1] == OUTAGE_DELAY_SECONDS_MAX


def test_a_pause_ends_just_after_the_time_of_its_message():
    pauses = Backoff(lambda: 0.5, lambda: 1.0)
    assert pauses.sleep(pace(9), 1.03125).seconds == 0.03125 + RETRY_DELAY_SECONDS_MIN
    assert pauses.sleep(pace(9), 0.5).seconds == RETRY_DELAY_SECONDS_MIN


def test_a_group_that_never_answers_again_is_forgotten():
    now = 0.0
    pauses = Backoff(lambda: 0.5, lambda: now)
    for group in range(1, 100):
        now += OUTAGE_EXPIRY_SECONDS / 4
        pauses.sleep(pace(0), inf, 0)
        pauses.sleep(pace(0), inf, group)
    assert sorted(pauses._outages) == [0, 95, 96, 97, 98, 99]
