"""F5: what is old enough, by the time of day, however short a node runs and whoever leads group 0."""

import pytest

from argosy.node.base.coroutine import Sleep
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.safe_point import CHECKPOINT_SECONDS, SafePointTracker
from argosy.txn.gc.worker import GC_START
from argosy.txn.protocol.config import Retention
from argosy.txn.protocol.errors import Unavailable
from tests.txn.support.in_memory_cluster import InMemoryCluster


class Collected:
    """In place of a collection: up to which ticks, where it began, how far it came, and whether that was its end."""

    def __init__(self) -> None:
        self.until, self.ends = [], True
        self.begun, self.place = GC_START, GC_START

    def collect(self, safe_point, resume_from, on_progress):
        self.until.append(safe_point)
        self.begun = resume_from
        if self.place != GC_START:
            yield Sleep(2 * CHECKPOINT_SECONDS)
            yield from on_progress(self.place)
        return self.ends


@pytest.fixture
def look():
    """Opens a database for one look at a time of day: up to which ticks it collected, and the newest tick."""
    world = InMemoryCluster(3)
    person = world.add_client()
    router, collected = person.client.router, Collected()

    def session(day: float, ends: bool = True, cluster: bytes = b"c") -> tuple[list[int], int]:
        collected.until, collected.ends = [], ends
        looks = iter((True, False))
        aging = SafePointTracker(router, collected, Retention(100.0, 10.0), lambda: day, cluster)
        world.run_until_done(aging.run(lambda: next(looks)), person)
        return collected.until, world.run_until_done(router.get_timestamps(), person)

    session.collected = collected
    return session


def test_what_a_former_run_sampled_is_collected_when_it_is_old_enough(look):
    until, after = look(1_000.0)
    assert until == []
    assert look(1_099.0)[0] == []
    (first,), _ = look(1_100.0)
    assert first < after, "up to what the first run saw"
    (second,), _ = look(1_199.0)
    assert second > after, "up to what the second one saw"
    assert look(1_199.5)[0] == [], "and each only once"


def test_looks_in_short_succession_take_one_sample(look):
    for day in (1_000.0, 1_001.0, 1_002.0, 1_003.0):
        look(day)
    assert look(1_102.5)[0]
    assert look(1_103.5)[0] == []


def test_however_long_versions_are_kept_the_samples_are_few(look):
    """Else they were megabytes after a month, written again every ten minutes, and each time kept for a month."""
    ups = [bool(look(1_000.0 + 0.9 * number)[0]) for number in range(400)]
    assert 25 < sum(ups) < 35


def test_a_collection_that_did_not_end_is_tried_again(look):
    look(1_000.0)
    (first,), _ = look(1_100.0, ends=False)
    assert look(1_101.0, ends=False)[0] == [first]
    assert look(1_102.0)[0] == [first]
    assert look(1_103.0)[0] == []


def test_the_next_one_goes_on_where_a_collection_was_if_it_is_the_same_cluster(look):
    look(1_000.0)
    look(1_050.0)
    collected = look.collected
    collected.place = 1, b"\x10k"
    (first,), _ = look(1_100.0, ends=False)
    assert collected.begun == GC_START
    assert look(1_151.0, ends=False)[0] == [first], "though a newer sample is old enough"
    assert collected.begun == (1, b"\x10k")
    look(1_151.0, cluster=b"recovered")
    assert collected.begun == GC_START


def test_a_collection_goes_on_though_its_place_cannot_be_written_down(look, monkeypatch):
    """Else one election in the middle of it would cost all that is left of it, for ten minutes."""
    look(1_000.0)
    look.collected.place = 1, b"\x10k"
    put, errors = KvDatabase.put, [Unavailable("an election")]

    def failing(*given):
        if errors:
            raise errors.pop()
        yield from put(*given)

    monkeypatch.setattr(KvDatabase, "put", failing)
    assert look(1_100.0)[0] and not errors
    assert look(1_101.0)[0] == [], "it came to its end"


def test_samples_of_a_day_to_come_count_for_nothing(look):
    """The time of day was wrong, and is set right: nothing is collected too early, or held for years."""
    look(9_000_000.0)
    _, after = look(1_000.0)
    (first,), _ = look(1_101.0)
    assert first < after
