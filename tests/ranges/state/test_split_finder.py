"""Tests of the search for a split key that halves a range's load."""

import random
from bisect import bisect_left
from itertools import pairwise

import pytest

from argosy.ranges.base.config import LOAD_SAMPLES_MAX, LOAD_SAMPLES_MIN, LOAD_SAMPLING_SECONDS
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import HOT_KEY, SEQUENTIAL_KEYS
from argosy.ranges.state.split_finder import LoadDivision, LoadSplitKeyFinder
from tests.ranges.support.fakes import standalone_range

START, END = b"\x10", b"\x11"


def key(number: int) -> bytes:
    return b"\x10%06d" % number


def divide(requests: list[tuple[bytes, bytes]], parts: int = 2) -> LoadDivision:
    finder = LoadSplitKeyFinder(0.0)
    for bounds in requests:
        finder.record(bounds)
    return finder.divide(START, END, parts)


def find_split_key(requests: list[tuple[bytes, bytes]]) -> bytes | None:
    return next(iter(divide(requests).keys), None)


def point_requests(numbers: list[int]) -> list[tuple[bytes, bytes]]:
    return [(key(number), key(number)) for number in numbers]


def left_fraction(requests: list[tuple[bytes, bytes]], split_key: bytes | None) -> float:
    """Return the fraction of the requests that lie entirely below the split key."""
    assert split_key is not None
    return bisect_left(sorted(last for _, last in requests), split_key) / len(requests)


@pytest.mark.sampled(every=4)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("shape", ["even", "skewed", "drifting"])
def test_both_halves_get_about_half_of_the_requests(seed: int, shape: str) -> None:
    rng = random.Random(seed)
    shapes = {
        "even": lambda _: rng.randrange(10_000),
        "skewed": lambda _: int(10_000 * rng.random() ** 6),
        "drifting": lambda index: index // 8 + rng.randrange(10_000),
    }
    requests = point_requests([shapes[shape](index) for index in range(20_000)])
    assert 0.42 < left_fraction(requests, find_split_key(requests)) < 0.58


@pytest.mark.parametrize("period", [2, 3, 5, 8, 64, 1000, 1024, 4096])
def test_round_robin_requests_do_not_bias_the_sample(period: int) -> None:
    requests = point_requests([index % period for index in range(20_000)])
    assert 0.3 < left_fraction(requests, find_split_key(requests)) < 0.7


def test_one_key_that_takes_most_of_the_load_is_not_split_off() -> None:
    rng = random.Random(1)
    others = [rng.randrange(10_000) for _ in range(5_000)]
    assert find_split_key(point_requests([777] * 5_000)) is None
    assert find_split_key(point_requests([*others, *[4_000] * 20_000])) is None
    assert find_split_key(point_requests([*others, *[4_000] * 3_000])) is not None


def test_start_key_of_the_range_is_never_the_split_key() -> None:
    finder = LoadSplitKeyFinder(0.0)
    for _ in range(1000):
        finder.record((key(5), key(5)))
        finder.record((key(5), key(5)))
    assert finder.divide(key(5), END) == ((), HOT_KEY, key(5))


def test_key_that_would_divide_most_requests_is_not_chosen() -> None:
    full_scans = [(key(0), key(999))] * 1000
    assert find_split_key(full_scans) is None
    half_scans = [(key(0), key(499)), (key(500), key(999))] * 500
    assert find_split_key([*half_scans, *full_scans[:500]]) == key(500).rstrip(b"0")


@pytest.mark.parametrize("parts", [3, 6, 16])
def test_requests_are_divided_into_several_even_parts(parts: int) -> None:
    rng = random.Random(parts)
    requests = point_requests([int(100_000 * rng.random() ** 2) for _ in range(20_000)])
    fractions = [0.0, *[left_fraction(requests, each) for each in divide(requests, parts).keys], 1.0]
    assert [high - low for low, high in pairwise(fractions)] == pytest.approx([1 / parts] * parts, rel=0.25)


@pytest.mark.parametrize("direction", [1, -1])
@pytest.mark.parametrize("jitter", [1, 50])
def test_sequential_keys_are_reported_and_not_divided(direction: int, jitter: int) -> None:
    rng = random.Random(1)
    division = divide(point_requests([50_000 + direction * index + rng.randrange(jitter) for index in range(20_000)]))
    assert (division.keys, division.pattern) == ((), SEQUENTIAL_KEYS)
    assert abs(int(division.hot_key[1:]) - (50_000 + direction * 20_000)) < 500


def test_sequential_streams_are_separated_but_not_cut() -> None:
    requests = point_requests([index % 2 * 500_000 + index for index in range(20_000)])
    (split_key,) = divide(requests, 8).keys
    assert left_fraction(requests, split_key) == pytest.approx(0.5, abs=0.05)


def test_requests_that_span_the_range_are_not_a_hot_key() -> None:
    assert divide([(key(0), key(999))] * 1000) == LoadDivision()


def test_too_few_samples_give_no_split_key() -> None:
    requests = point_requests(random.Random(1).sample(range(1000), LOAD_SAMPLES_MIN))
    assert find_split_key(requests) is not None
    assert find_split_key(requests[1:]) is None


def test_sampling_is_limited_in_size_and_duration() -> None:
    finder = LoadSplitKeyFinder(10.0)
    for bounds in point_requests(list(range(10 * LOAD_SAMPLES_MAX))):
        finder.record(bounds)
    assert len(finder._samples) == LOAD_SAMPLES_MAX
    assert not finder.is_done(9.9 + LOAD_SAMPLING_SECONDS)
    assert finder.is_done(10.0 + LOAD_SAMPLING_SECONDS)


def test_split_keys_reveal_no_whole_key():
    keys = [b"\x10session/" + random.Random(number).randbytes(16) for number in range(200)]
    machine = standalone_range()
    for each in keys:
        machine.mvcc.put_version(encode_key(each), 1, bytes(16), b"value")
    is_done, by_size = machine.find_size_split_key()
    (by_load,) = divide([(each, each) for each in keys] * 5).keys
    for split_key in (by_size, by_load):
        assert is_done and len(split_key) <= len(b"\x10session/") + 2
        assert 80 < sum(each < split_key for each in keys) < 120
