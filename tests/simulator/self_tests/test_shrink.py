"""Tests of delta debugging over the fault indexes of a schedule."""

from hypothesis import given
from hypothesis import strategies as st

from tests.simulator.runner.shrink import shrink

INDEXES = tuple(range(24))


def never() -> bool:
    return False


@given(st.sets(st.sampled_from(INDEXES)))
def test_shrinks_to_exactly_the_required_faults(needed: set[int]) -> None:
    assert shrink(INDEXES, lambda subset: needed <= set(subset), never) == tuple(sorted(needed))


@given(st.lists(st.sets(st.sampled_from(INDEXES), min_size=1), min_size=1), st.integers(0, 40))
def test_result_still_fails_when_time_runs_out(causes: list[set[int]], tries: int) -> None:
    tried = 0

    def fails(subset: tuple[int, ...]) -> bool:
        nonlocal tried
        tried += 1
        return any(cause <= set(subset) for cause in causes)

    remaining = shrink(INDEXES, fails, lambda: tried >= tries)
    assert tried <= tries
    assert fails(remaining)
    if tried < tries:
        assert not any(fails(remaining[:position] + remaining[position + 1 :]) for position in range(len(remaining)))


def test_failure_without_faults_takes_one_try() -> None:
    tried = []
    assert shrink(INDEXES, lambda subset: not tried.append(subset), never) == ()
    assert tried == [()]
