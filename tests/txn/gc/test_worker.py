"""F5: closes everywhere, then settles everywhere, then raises safe everywhere, and only then removes."""

import pytest

from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import MIN_KEY, VERSION_KIND
from argosy.ranges.base.messages import EpochNotMatch, Intent, RangeNotReady
from argosy.txn.client.database import KvDatabase
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.errors import Aborted
from argosy.txn.protocol.replies import GcResponse, ScanIntentsResponse, TxnStatusResponse
from argosy.txn.requests.gc import CollectGarbage, RaiseMinStartTs, RaiseSafePoint
from argosy.txn.requests.read import CheckTxnStatus, ScanIntents
from argosy.txn.requests.resolve import ResolveIntents
from tests.ranges.support.router_harness import RouterHarness, make_range
from tests.txn.support.in_memory_cluster import InMemoryCluster

UNTIL = 20 << 16
M = b"\x10m"
SIDES = (make_range(1, end=M), make_range(2, M))


USUAL = {
    RaiseMinStartTs: Done(),
    RaiseSafePoint: Done(),
    ScanIntents: ScanIntentsResponse((), None),
    CollectGarbage: GcResponse(None, 0),
    ResolveIntents: Done(),
}


class Ranges:
    """Answers F5's messages; `replies` come before the usual ones, by class and group."""

    def __init__(self, replies=None) -> None:
        self.replies = replies or {}
        self.stage = RouterHarness(self.answer, *SIDES)
        self.collection = GcWorker(self.stage.router, IntentResolver(self.stage.router))

    def answer(self, send):
        left = self.replies.get((type(send.message), send.group_id), [])
        if left:
            return left.pop(0)
        return TxnStatusResponse(7, None) if type(send.message) is CheckTxnStatus else USUAL.get(type(send.message))

    def collect(self) -> bool:
        return self.stage.run(self.collection.collect(UNTIL))

    def order(self):
        return [(type(each.message).__name__, each.group_id) for each in self.stage.sent]


def test_the_steps_come_one_after_another_over_all_keys():
    ranges = Ranges()
    assert ranges.collect()
    names = ["RaiseMinStartTs", "ScanIntents", "RaiseSafePoint", "CollectGarbage"]
    assert ranges.order() == [(name, group) for name in names for group in (1, 2)]
    assert ranges.stage.messages(RaiseMinStartTs) == [RaiseMinStartTs(UNTIL)] * 2


@pytest.mark.parametrize("kind", [RaiseMinStartTs, ScanIntents, RaiseSafePoint, CollectGarbage])
def test_a_step_that_is_not_done_everywhere_ends_it(kind):
    ranges = Ranges({(kind, 2): [None] * 200})
    assert not ranges.collect()
    names = ["RaiseMinStartTs", "ScanIntents", "RaiseSafePoint", "CollectGarbage"]
    assert {name for name, _ in ranges.order()} <= {*names[: names.index(kind.__name__) + 1], "GetRoutes"}


def met(key: bytes, name: bytes = bytes(16)) -> Intent:
    return Intent(key, name, 5, 5, 6, key, (key,), True)


def test_intents_are_settled_and_seen_to_be_gone():
    """One of each attempt at a time: of a large one all others go with it."""
    some = met(b"\x10a"), met(b"\x10b", b"n" * 16), met(b"\x10bb")
    found = [ScanIntentsResponse(some, b"\x10c"), ScanIntentsResponse((), b"\x10d"), ScanIntentsResponse((), None)]
    ranges = Ranges({(ScanIntents, 1): found})
    assert ranges.collect()
    assert [each.write_keys for each in ranges.stage.messages(ResolveIntents)] == [(b"\x10a",), (b"\x10b",)]
    assert [each.start for each in ranges.stage.messages(ScanIntents)][:3] == [b"\x01", b"\x10a", b"\x10d"]


def test_an_intent_that_does_not_go_ends_it():
    ranges = Ranges({(ScanIntents, 1): [ScanIntentsResponse((met(b"\x10a"),), None)] * 400})
    assert not ranges.collect()
    assert not ranges.stage.messages(RaiseSafePoint)


def test_a_range_that_is_split_meanwhile_is_visited_again():
    sides = (make_range(2, M, b"\x10p", range_version=2), make_range(3, b"\x10p", range_version=2))
    ranges = Ranges({(RaiseMinStartTs, 2): [RangeNotReady(), EpochNotMatch(sides)]})
    assert ranges.collect()
    assert [(each.group_id, each.range_version) for each in ranges.stage.sent if type(each.message) is RaiseMinStartTs][
        -2:
    ] == [
        (2, 2),
        (3, 2),
    ]


def test_a_split_between_two_messages_of_a_step_leaves_nothing_out():
    ranges = Ranges()
    sides = (make_range(1, end=b"\x10c", range_version=2), make_range(3, b"\x10c", M, range_version=2))

    def answer(send, usual=ranges.stage.responder):
        if type(send.message) is ScanIntents and send.range_version == 1 and send.group_id == 1:
            ranges.stage.range_cache.update(sides)  # somebody else's flow was told of it
            return ScanIntentsResponse((), b"\x10b")
        return usual(send)

    ranges.stage.responder = answer
    assert ranges.collect()
    assert 3 in [each.group_id for each in ranges.stage.sent if type(each.message) is ScanIntents]


def test_a_walk_over_a_large_range_is_not_one_step_of_the_loop():
    ranges = Ranges(
        {
            (ScanIntents, 1): [
                ScanIntentsResponse((), b"\x10c"),
                ScanIntentsResponse((), b"\x10d"),
                ScanIntentsResponse((), None),
            ]
        }
    )
    flows, steps = ranges.stage.coroutines, []
    step = flows.step
    flows.step = lambda now: (steps.append(len(ranges.stage.messages(ScanIntents))), step(now))
    assert ranges.collect()
    assert {1, 2} <= set(steps), "others had their turn after each page"


def test_rows_go_in_steps():
    ranges = Ranges({(CollectGarbage, 1): [GcResponse(b"\x10c", 9), GcResponse(None, 1)]})
    assert ranges.collect()
    assert [each.start for each in ranges.stage.messages(CollectGarbage)] == [MIN_KEY, b"\x10c", M]


def test_it_goes_on_where_another_one_was():
    """Who opens a large database for a second at a time would else begin anew each time, and never come to the end."""
    pages = [ScanIntentsResponse((), b"\x10c"), ScanIntentsResponse((), b"\x10d"), ScanIntentsResponse((), None)]
    ranges, places = Ranges({(ScanIntents, 1): pages[:]}), []

    def told(place):
        places.append(place)
        yield from ()

    ranges.stage.run(ranges.collection.collect(UNTIL, on_progress=told))
    assert places == [(1, b"\x10c"), (1, b"\x10d"), (3, MIN_KEY), (3, M)]
    first, *_, last = places
    ranges = Ranges({(ScanIntents, 1): pages[1:]})
    assert ranges.stage.run(ranges.collection.collect(UNTIL, first))
    assert [each.start for each in ranges.stage.messages(ScanIntents)] == [b"\x10c", b"\x10d", M]
    assert not ranges.stage.messages(RaiseMinStartTs)
    ranges = Ranges()
    assert ranges.stage.run(ranges.collection.collect(UNTIL, last))
    assert ranges.order() == [("CollectGarbage", 2)]


def test_a_real_collection_keeps_the_newest_and_aborts_what_is_too_old():
    world = InMemoryCluster(3, (b"\x10m",))
    person = world.add_client()
    database = KvDatabase(person.client.router)

    def wait(flow):
        return world.run_until_done(flow, person)

    for value in (b"1", b"2", b"3"):
        wait(database.put(b"a", value))
    wait(database.put(b"z", b"z"))
    wait(database.delete(b"z"))
    old = database.begin()
    assert wait(old.get(b"a")) == b"3"
    until = wait(database.router.get_timestamps())
    router = person.client.router
    assert wait(GcWorker(router, IntentResolver(router)).collect(until))
    versions = [head for (head, tail) in world.view.values if tail[0] == VERSION_KIND]
    assert len(versions) == 1, "the newest version of a stays, and nothing of z"
    assert wait(database.scan()) == [(b"a", b"3")]
    with pytest.raises(Aborted):
        wait(old.get(b"b"))
    wait(database.put(b"a", b"4"))
    assert wait(database.get(b"a")) == b"4"
