"""Leader memory against a list of all reads and writes."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state import timestamp_cache
from argosy.ranges.state.timestamp_cache import RangeLeaderState, SpanTimestampCache

KEYS = [bytes([letter]) for letter in b"abcdefgh"]
keys, times = st.sampled_from(KEYS), st.integers(1, 60)


class MemoryMachine(RuleBasedStateMachine):
    """Tables of four keys and four steps: most of what is read is forgotten."""

    KEYS_MAX, SPANS_MAX = 4, 4

    def __init__(self) -> None:
        super().__init__()
        self.patch = pytest.MonkeyPatch()
        self.patch.setattr(timestamp_cache, "TS_CACHE_KEYS_MAX", self.KEYS_MAX)
        self.patch.setattr(timestamp_cache, "TS_CACHE_SPANS_MAX", self.SPANS_MAX)
        self.memory = RangeLeaderState()
        self.reads: list[tuple[bytes, bytes, int]] = []
        self.writes: list[tuple[bytes, int]] = []

    def teardown(self) -> None:
        self.patch.undo()

    def naive(self, key: bytes) -> int:
        return max((at for start, end, at in self.reads if start <= key < end), default=0)

    @rule(key=keys, at=times)
    def read(self, key: bytes, at: int) -> None:
        self.memory.record_read(key, at)
        self.reads.append((key, key + b"\0", at))

    @rule(start=keys, end=keys, at=times)
    def scan(self, start: bytes, end: bytes, at: int) -> None:
        self.memory.record_span_read(start, end, at)
        self.reads.append((start, end, at))

    @rule(at=times)
    def raise_low(self, at: int) -> None:
        self.memory.raise_low_water_mark(at)
        self.reads.append((b"", b"\xff", at))

    @rule(key=keys, least=times, start=times, newest=times)
    def write(self, key: bytes, least: int, start: int, newest: int) -> None:
        commit = self.memory.choose_commit_ts(key, max(least, start), start, newest)
        floor = self.memory.max_read_ts(key)
        pending = max((at for each, at in self.writes if each == key), default=0)
        bounds = [newest, pending] + ([] if floor == start else [floor])
        assert commit == max(max(least, start), *(bound + 1 for bound in bounds))
        assert commit > self.naive(key) or self.naive(key) == start == commit
        self.memory.register_write(key, commit)
        self.writes.append((key, commit))

    @rule(place=st.integers(0, 100))
    def apply(self, place: int) -> None:
        if self.writes:
            key, commit = self.writes.pop(place % len(self.writes))
            assert not self.memory.release_write(key, commit)

    @rule(key=keys, start=keys, end=keys, at=times)
    def blocked(self, key: bytes, start: bytes, end: bytes, at: int) -> None:
        assert self.memory.is_blocked(key, at) == any(each == key and commit <= at for each, commit in self.writes)
        inside = [each for each, commit in self.writes if start <= each < end and commit <= at]
        assert self.memory.first_blocked_key(start, end, at) == min(inside, default=None)

    @invariant()
    def no_floor_is_forgotten(self) -> None:
        highest = max((at for _, _, at in self.reads), default=0)
        for key in KEYS:
            assert self.naive(key) <= self.memory.max_read_ts(key) <= highest
        spans = self.memory._spans
        if spans is not None:
            spans.check()
            assert len(spans.starts) <= self.SPANS_MAX + 2
        assert len(self.memory._recent) <= self.KEYS_MAX


class RoomyMemoryMachine(MemoryMachine):
    """With room for everything, floors are exact."""

    KEYS_MAX, SPANS_MAX = 1000, 1000

    @invariant()
    def floors_are_exact(self) -> None:
        assert all(self.memory.max_read_ts(key) == self.naive(key) for key in KEYS)


MemoryMachine.TestCase.settings = settings(max_examples=30, stateful_step_count=30, deadline=None)
RoomyMemoryMachine.TestCase.settings = settings(max_examples=30, stateful_step_count=30, deadline=None)
TestMemory = MemoryMachine.TestCase
TestRoomyMemory = RoomyMemoryMachine.TestCase


@given(st.lists(st.tuples(keys, keys, times), max_size=30))
def test_a_floor_over_spans_is_the_highest_of_those_that_cover(spans: list[tuple[bytes, bytes, int]]) -> None:
    steps = SpanTimestampCache()
    for span in spans:
        steps.add(*span)
    steps.check()
    for key in KEYS:
        assert steps.get(key) == max((at for start, end, at in spans if start <= key < end), default=0)


def test_the_same_scan_again_and_again_takes_one_step() -> None:
    steps = SpanTimestampCache()
    for at in range(1, 100):
        steps.add(b"a", b"z", at)
    assert (steps.starts, steps.timestamps) == ([b"a", b"z"], [99, 0])


def test_a_floor_of_exactly_s_is_the_attempts_own_read() -> None:
    memory = RangeLeaderState()
    memory.record_read(b"k", 5 * TIMESTAMP_STEP)
    assert memory.choose_commit_ts(b"k", 5 * TIMESTAMP_STEP, 5 * TIMESTAMP_STEP, 0) == 5 * TIMESTAMP_STEP
    assert memory.choose_commit_ts(b"k", 4 * TIMESTAMP_STEP, 4 * TIMESTAMP_STEP, 0) == 5 * TIMESTAMP_STEP + 1
    memory.record_read(b"k", 5 * TIMESTAMP_STEP + 1)
    assert memory.choose_commit_ts(b"k", 5 * TIMESTAMP_STEP, 5 * TIMESTAMP_STEP, 0) == 5 * TIMESTAMP_STEP + 2


@pytest.mark.parametrize("what", ["floor", "span", "low", "newest", "pending"])
def test_where_the_substeps_are_used_up_no_timestamp_is_chosen(what: str) -> None:
    memory, last, newest = RangeLeaderState(), 6 * TIMESTAMP_STEP - 1, 0
    match what:
        case "floor":
            memory.record_read(b"k", last)
        case "span":
            memory.record_span_read(b"a", b"z", last)
        case "low":
            memory.raise_low_water_mark(last)
        case "newest":
            newest = last
        case "pending":
            memory.register_write(b"k", last)
    assert memory.choose_commit_ts(b"k", 5 * TIMESTAMP_STEP, 5 * TIMESTAMP_STEP, newest) == 0
    assert memory.choose_commit_ts(b"k", 6 * TIMESTAMP_STEP, 5 * TIMESTAMP_STEP, newest) == 6 * TIMESTAMP_STEP


def test_what_is_forgotten_of_spans_counts_for_all_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(timestamp_cache, "TS_CACHE_SPANS_MAX", 6)
    memory = RangeLeaderState()
    for place, key in enumerate(KEYS, start=1):
        memory.record_span_read(key, key + b"x", place)
        assert memory.max_read_ts(key) == place
    assert 0 < memory.low_water_mark < len(KEYS)
    assert all(memory.max_read_ts(key) >= place for place, key in enumerate(KEYS, start=1))
    assert memory.max_read_ts(b"zz") == memory.low_water_mark, "a key that was in no span"


def test_half_of_the_spans_are_forgotten_at_once() -> None:
    """Between two spans lies a step that is zero: it is no span, and nothing to forget."""
    steps = SpanTimestampCache()
    for place in range(100):
        steps.add(b"%02d" % place, b"%02d!" % place, place + 1)
    assert len(steps) == 200
    assert steps.evict_oldest_half() == 51
    assert len(steps) == 98


def test_a_read_is_blocked_by_the_smallest_pending_write() -> None:
    memory = RangeLeaderState()
    memory.register_write(b"k", 9)
    memory.register_write(b"k", 5)
    for at, expected in ((4, False), (5, True), (7, True), (9, True)):
        assert memory.is_blocked(b"k", at) == expected
        assert (memory.first_blocked_key(b"a", b"z", at) == b"k") == expected
    assert memory.first_blocked_key(b"a", b"k", 9) is None and memory.first_blocked_key(b"l", b"z", 9) is None


def test_who_is_parked_on_a_key_is_woken_once_by_its_release() -> None:
    memory = RangeLeaderState()
    memory.register_write(b"k", 1)
    memory.register_write(b"k", 2)
    memory.parked[("key", b"k")] = None
    assert memory.release_write(b"k", 1) and not memory.release_write(b"k", 2)
    assert not memory.in_flight and not memory.parked


def test_a_release_without_a_write_is_impossible() -> None:
    with pytest.raises(AssertionError, match="never registered"):
        RangeLeaderState().release_write(b"k", 1)
