"""The order, the bounds and the regrouping of work on many ranges."""

from random import Random
from types import SimpleNamespace

import pytest

from argosy.node.base.coroutine import CoroutineRunner, Sleep
from argosy.ranges.routing import fanout
from argosy.ranges.routing.fanout import Resume, for_keys, for_spans
from argosy.ranges.routing.router import MOVED, Router, unit_size

KEYS = [bytes([number]) for number in range(200)]


class Ranges:
    """A range cache with `width` keys in each range, and a count of the concurrent requests."""

    def __init__(self, width):
        self.width, self.in_flight, self.peaks = width, 0, {}
        self.runner = CoroutineRunner(None)
        self.router = Router(self, Random(1).random, lambda: self.runner.now)

    def find(self, key):
        return SimpleNamespace(end=bytes([(key[0] // self.width + 1) * self.width]))

    def request(self, kind=""):
        self.in_flight += 1
        self.peaks[kind] = max(self.peaks.get(kind, 0), self.in_flight)
        yield Sleep(0.01)
        self.in_flight -= 1

    def run(self, coroutine):
        outcomes = []
        self.runner.start(coroutine, lambda result, error: outcomes.append(error or result))
        while not outcomes:
            self.runner.step(self.runner.wake_at)
        return outcomes[0]


@pytest.mark.parametrize("cached_width", [1, 20, 200])
def test_keys_are_grouped_again_after_a_split(cached_width):
    ranges = Ranges(cached_width)

    def process(batch):
        yield from ranges.request()
        ranges.width = 1
        return MOVED if len(batch) > 1 else batch[0]

    assert ranges.run(for_keys(ranges.router, KEYS, bytes, unit_size, process, 1_000)) == KEYS
    assert ranges.runner.now < 0.06


@pytest.mark.parametrize("cached_width", [1, 2, 200])
def test_spans_are_cut_again_after_a_split(cached_width):
    ranges = Ranges(cached_width)

    def process(start, end):
        assert ranges.find(start).end >= end
        yield from ranges.request()
        ranges.width = 1
        return MOVED if end[0] - start[0] > 1 else start

    assert ranges.run(for_spans(ranges.router, [(KEYS[0], KEYS[-1])], process, 1.0)) == KEYS[:-1]


def test_few_long_spans_continue_at_once():
    ranges = Ranges(1)

    def process(start, _):
        yield from ranges.request("first" if len(start) == 1 else "later")
        return Resume(start + b"x") if len(start) < 3 else start[:1]

    assert ranges.run(for_spans(ranges.router, [(KEYS[0], KEYS[128])], process, 1.0)) == KEYS[:128]
    assert ranges.peaks == {"first": fanout.BATCHES_IN_FLIGHT, "later": fanout.LONG_SPANS_IN_FLIGHT}


def test_full_batches_are_bounded_and_none_begins_after_a_failure():
    ranges = Ranges(1)
    begun = []

    def process(batch):
        begun.append(batch)
        yield from ranges.request()
        raise KeyError(batch)

    assert isinstance(ranges.run(for_keys(ranges.router, KEYS, bytes, unit_size, process, 1)), KeyError)
    assert len(begun) == fanout.FULL_BATCHES_IN_FLIGHT
