"""Tests of the rate limit of cluster events."""

import tracemalloc
from collections import Counter
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest

from argosy.cli.node_log.event_log import Event, EventLog


@pytest.fixture
def lines():
    return []


@pytest.fixture
def events(lines):
    return EventLog(SimpleNamespace(info=lambda event, **fields: lines.append((event, fields))))


def test_few_events_are_logged_once_and_in_order(events, lines):
    for number in range(4):
        events.add(Event.LEADERSHIP_GAINED, range=number)
    events.add(Event.NODE_JOINED, node=2)
    assert lines == []
    events.flush()
    events.flush()
    assert lines == [*[("became range leader", {"range": each}) for each in range(4)], ("node joined", {"node": 2})]


def test_burst_is_counted_and_does_not_hide_rare_events(events, lines):
    for number in range(1000):
        events.add(Event.LEADERSHIP_GAINED, range=number)
    events.add(Event.RANGE_SPLIT, key="m")
    events.flush()
    assert lines == [("range split", {"key": "m"}), ("more events", {"counts": {"became range leader": 1000}})]


def test_spare_lines_show_the_first_splits_of_a_burst(events, lines):
    for number in range(7):
        events.add(Event.RANGE_SPLIT, range=number)
    events.add(Event.REPLICA_MOVED)
    events.flush()
    splits = [("range split", {"range": each}) for each in range(3)]
    assert lines == [*splits, ("replica moved", {}), ("more events", {"counts": {"range split": 4}})]


def test_every_event_is_logged_or_counted_within_five_lines(events, lines):
    rng = Random(1)
    for _ in range(500):
        added = rng.choices(rng.sample(list(Event), rng.randint(1, 8)), k=rng.randint(0, 12))
        for event in added:
            events.add(event)
        replayed = rng.randint(0, 2)
        for _ in range(replayed):
            events.add_replayed()
        lines.clear()
        events.flush()
        seen = Counter()
        for name, fields in lines:
            seen.update(fields.get("counts") or {name: fields.get("count", 1)})
        assert seen.pop("replayed changes from before the restart", 0) == replayed
        assert seen == Counter(each.value for each in added) and len(lines) <= 5


def test_memory_does_not_grow_with_a_burst(events):
    tracemalloc.start()
    try:
        for number in range(20_000):
            events.add(Event.LEADERSHIP_LOST, range=number)
        assert tracemalloc.get_traced_memory()[0] < 200_000
    finally:
        tracemalloc.stop()


def test_event_names_are_the_documented_ones():
    text = (Path(__file__).parents[4] / "docs" / "reference" / "monitoring.md").read_text()
    section = text.partition("\n## Log events\n")[2]
    assert [each.value for each in Event if f"`{each.value}`" not in section] == []
