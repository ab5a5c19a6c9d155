"""Tests of the timestamp cache and in-flight writes against a list of all reads and writes."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state import timestamp_cache
from argosy.ranges.state.timestamp_cache import RangeLeaderState, SpanTimestampCache

KEYS = [bytes([letter]) for letter in b"abcdefgh"]
keys, timestamp_values = st.sampled_from(KEYS), st.integers(1, 60)


class LeaderStateModel(RuleBasedStateMachine):
    """A model test with room for four keys and four span steps, so that most reads are evicted."""

    KEYS_MAX, SPANS_MAX = 4, 4

    def __init__(self) -> None:
        super().__init__()
        self.patch = pytest.MonkeyPatch()
        self.patch.setattr(timestamp_cache, "TS_CACHE_KEYS_MAX", self.KEYS_MAX)
        self.patch.setattr(timestamp_cache, "TS_CACHE_SPANS_MAX", self.SPANS_MAX)
        self.leader_state = RangeLeaderState()
        self.reads: list[tuple[bytes, bytes, int]] = []
        self.writes: list[tuple[bytes, int]] = []

    def teardown(self) -> None:
        self.patch.undo()

    def exact_read_ts(self, key: bytes) -> int:
        return max((ts for start, end, ts in self.reads if start <= key < end), default=0)

    @rule(key=keys, ts=timestamp_values)
    def read(self, key: bytes, ts: int) -> None:
        self.leader_state.record_read(key, ts)
        self.reads.append((key, key + b"\0", ts))

    @rule(start=keys, end=keys, ts=timestamp_values)
    def scan(self, start: bytes, end: bytes, ts: int) -> None:
        self.leader_state.record_span_read(start, end, ts)
        self.reads.append((start, end, ts))

    @rule()
    def evict_older_reads(self) -> None:
        if len(KEYS) > self.KEYS_MAX:  # The unbounded model must stay exact.
            self.leader_state.evict_older_reads()

    @rule(ts=timestamp_values)
    def raise_low_water_mark(self, ts: int) -> None:
        self.leader_state.raise_low_water_mark(ts)
        self.reads.append((b"", b"\xff", ts))

    @rule(key=keys, min_commit_ts=timestamp_values, start=timestamp_values, latest_ts=timestamp_values)
    def write(self, key: bytes, min_commit_ts: int, start: int, latest_ts: int) -> None:
        commit_ts = self.leader_state.choose_commit_ts(key, max(min_commit_ts, start), start, latest_ts)
        read_ts = self.leader_state.max_read_ts(key)
        in_flight_ts = max((ts for each, ts in self.writes if each == key), default=0)
        bounds = [latest_ts, in_flight_ts] + ([] if read_ts == start else [read_ts])
        assert commit_ts == max(max(min_commit_ts, start), *(bound + 1 for bound in bounds))
        assert commit_ts > self.exact_read_ts(key) or self.exact_read_ts(key) == start == commit_ts
        self.leader_state.register_write(key, commit_ts)
        self.writes.append((key, commit_ts))

    @rule(index=st.integers(0, 100))
    def apply(self, index: int) -> None:
        if self.writes:
            key, commit_ts = self.writes.pop(index % len(self.writes))
            assert not self.leader_state.release_write(key, commit_ts)

    @rule(key=keys, start=keys, end=keys, ts=timestamp_values)
    def blocked(self, key: bytes, start: bytes, end: bytes, ts: int) -> None:
        assert self.leader_state.is_blocked(key, ts) == any(
            each == key and commit_ts <= ts for each, commit_ts in self.writes
        )
        inside = [each for each, commit_ts in self.writes if start <= each < end and commit_ts <= ts]
        assert self.leader_state.first_blocked_key(start, end, ts) == min(inside, default=None)

    @invariant()
    def every_read_is_covered(self) -> None:
        highest = max((ts for _, _, ts in self.reads), default=0)
        for key in KEYS:
            assert self.exact_read_ts(key) <= self.leader_state.max_read_ts(key) <= highest
        spans = self.leader_state._spans
        if spans is not None:
            spans.check()
            assert len(spans.starts) <= self.SPANS_MAX + 2
        assert len(self.leader_state._recent) <= self.KEYS_MAX


class UnboundedLeaderStateModel(LeaderStateModel):
    """A model test without eviction, in which the read timestamps are exact."""

    KEYS_MAX, SPANS_MAX = 1000, 1000

    @invariant()
    def read_timestamps_are_exact(self) -> None:
        assert all(self.leader_state.max_read_ts(key) == self.exact_read_ts(key) for key in KEYS)


LeaderStateModel.TestCase.settings = settings(max_examples=30, stateful_step_count=30, deadline=None)
UnboundedLeaderStateModel.TestCase.settings = settings(max_examples=30, stateful_step_count=30, deadline=None)
TestLeaderStateModel = LeaderStateModel.TestCase
TestUnboundedLeaderStateModel = UnboundedLeaderStateModel.TestCase


@given(st.lists(st.tuples(keys, keys, timestamp_values), max_size=30))
def test_span_cache_returns_the_highest_covering_read(spans: list[tuple[bytes, bytes, int]]) -> None:
    cache = SpanTimestampCache()
    for span in spans:
        cache.add(*span)
    cache.check()
    for key in KEYS:
        assert cache.get(key) == max((ts for start, end, ts in spans if start <= key < end), default=0)


def test_repeated_scan_is_stored_as_one_span() -> None:
    cache = SpanTimestampCache()
    for ts in range(1, 100):
        cache.add(b"a", b"z", ts)
    assert (cache.starts, cache.timestamps) == ([b"a", b"z"], [99, 0])


def test_transaction_may_commit_at_its_own_read_timestamp() -> None:
    leader_state = RangeLeaderState()
    leader_state.record_read(b"k", 5 * TIMESTAMP_STEP)
    assert leader_state.choose_commit_ts(b"k", 5 * TIMESTAMP_STEP, 5 * TIMESTAMP_STEP, 0) == 5 * TIMESTAMP_STEP
    assert leader_state.choose_commit_ts(b"k", 4 * TIMESTAMP_STEP, 4 * TIMESTAMP_STEP, 0) == 5 * TIMESTAMP_STEP + 1
    leader_state.record_read(b"k", 5 * TIMESTAMP_STEP + 1)
    assert leader_state.choose_commit_ts(b"k", 5 * TIMESTAMP_STEP, 5 * TIMESTAMP_STEP, 0) == 5 * TIMESTAMP_STEP + 2


@pytest.mark.parametrize("source", ["point_read", "span_read", "low_water_mark", "latest_version", "in_flight"])
def test_no_commit_ts_is_chosen_when_logical_part_is_exhausted(source: str) -> None:
    leader_state, last, latest_ts = RangeLeaderState(), 6 * TIMESTAMP_STEP - 1, 0
    match source:
        case "point_read":
            leader_state.record_read(b"k", last)
        case "span_read":
            leader_state.record_span_read(b"a", b"z", last)
        case "low_water_mark":
            leader_state.raise_low_water_mark(last)
        case "latest_version":
            latest_ts = last
        case "in_flight":
            leader_state.register_write(b"k", last)
    assert leader_state.choose_commit_ts(b"k", 5 * TIMESTAMP_STEP, 5 * TIMESTAMP_STEP, latest_ts) == 0
    assert leader_state.choose_commit_ts(b"k", 6 * TIMESTAMP_STEP, 5 * TIMESTAMP_STEP, latest_ts) == 6 * TIMESTAMP_STEP


def test_evicted_spans_raise_the_low_water_mark(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(timestamp_cache, "TS_CACHE_SPANS_MAX", 6)
    leader_state = RangeLeaderState()
    for read_ts, key in enumerate(KEYS, start=1):
        leader_state.record_span_read(key, key + b"x", read_ts)
        assert leader_state.max_read_ts(key) == read_ts
    assert 0 < leader_state.low_water_mark < len(KEYS)
    assert all(leader_state.max_read_ts(key) >= read_ts for read_ts, key in enumerate(KEYS, start=1))
    assert leader_state.max_read_ts(b"zz") == leader_state.low_water_mark, (
        "the mark also covers a key that was in no span"
    )


def test_half_of_the_spans_are_evicted_at_once() -> None:
    """The zero steps between spans are not spans, so they do not count toward the evicted half."""
    cache = SpanTimestampCache()
    for index in range(100):
        cache.add(b"%02d" % index, b"%02d!" % index, index + 1)
    assert len(cache) == 200
    assert cache.evict_oldest_half() == 51
    assert len(cache) == 98


def test_read_is_blocked_by_the_lowest_in_flight_write() -> None:
    leader_state = RangeLeaderState()
    leader_state.register_write(b"k", 9)
    leader_state.register_write(b"k", 5)
    for ts, expected in ((4, False), (5, True), (7, True), (9, True)):
        assert leader_state.is_blocked(b"k", ts) == expected
        assert (leader_state.first_blocked_key(b"a", b"z", ts) == b"k") == expected
    assert (
        leader_state.first_blocked_key(b"a", b"k", 9) is None and leader_state.first_blocked_key(b"l", b"z", 9) is None
    )


def test_release_wakes_the_requests_parked_on_a_key_once() -> None:
    leader_state = RangeLeaderState()
    leader_state.register_write(b"k", 1)
    leader_state.register_write(b"k", 2)
    leader_state.parked[("key", b"k")] = None
    assert leader_state.release_write(b"k", 1) and not leader_state.release_write(b"k", 2)
    assert not leader_state.in_flight and not leader_state.parked


def test_release_of_an_unregistered_write_fails_an_assertion() -> None:
    with pytest.raises(AssertionError, match="never registered"):
        RangeLeaderState().release_write(b"k", 1)


def test_reads_expire_behind_the_write_floor_without_pushing_a_write():
    state = RangeLeaderState()
    for ts in range(100, 1_000):
        state.record_read(b"%d" % ts, ts)
        state.expire_reads(write_floor=ts - 50)
        assert state.cached_keys() <= 100 and state.low_water_mark <= ts - 50
    assert all(state.max_read_ts(b"%d" % ts) >= ts for ts in range(100, 1_000))


def test_a_page_of_reads_is_recorded_like_single_reads():
    paged, single = RangeLeaderState(), RangeLeaderState()
    keys = [b"a", b"b" * 3_000, b"c", b"d" * 3_000]
    for page, ts in ((keys[:2], 7), (keys, 5), (keys[1:3], 9)):
        paged.record_reads(page, ts)
        for key in page:
            single.record_read(key, ts)
    assert list(map(paged.max_read_ts, keys)) == [7, 9, 9, 5]
    assert paged.cached_keys() == single.cached_keys() > len(keys)
