"""The steps of a GC pass, each of which completes on all ranges before the next begins (rule F5).

The steps raise min_start_ts, resolve intents, raise the safe point and remove garbage.
"""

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

SAFE_POINT = 20 << 16
M = b"\x10m"
RANGES = (make_range(1, end=M), make_range(2, M))


DEFAULT_REPLIES = {
    RaiseMinStartTs: Done(),
    RaiseSafePoint: Done(),
    ScanIntents: ScanIntentsResponse((), None),
    CollectGarbage: GcResponse(None, 0),
    ResolveIntents: Done(),
}


class GcHarness:
    """A GC worker with two fake ranges. `replies`, keyed by (class, group id), are used before the default replies."""

    def __init__(self, replies=None) -> None:
        self.replies = replies or {}
        self.network = RouterHarness(self.respond, *RANGES)
        self.worker = GcWorker(self.network.router, IntentResolver(self.network.router))

    def respond(self, send):
        remaining = self.replies.get((type(send.message), send.group_id), [])
        if remaining:
            return remaining.pop(0)
        return (
            TxnStatusResponse(7, None)
            if type(send.message) is CheckTxnStatus
            else DEFAULT_REPLIES.get(type(send.message))
        )

    def collect(self) -> bool:
        return self.network.run(self.worker.collect(SAFE_POINT))

    def requests_sent(self):
        return [(type(each.message).__name__, each.group_id) for each in self.network.sent]


def test_each_step_covers_all_ranges_before_the_next():
    harness = GcHarness()
    assert harness.collect()
    names = ["RaiseMinStartTs", "ScanIntents", "RaiseSafePoint", "CollectGarbage"]
    assert harness.requests_sent() == [(name, group) for name in names for group in (1, 2)]
    assert harness.network.messages(RaiseMinStartTs) == [RaiseMinStartTs(SAFE_POINT)] * 2


@pytest.mark.parametrize("kind", [RaiseMinStartTs, ScanIntents, RaiseSafePoint, CollectGarbage])
def test_incomplete_step_ends_the_pass(kind):
    harness = GcHarness({(kind, 2): [None] * 200})
    assert not harness.collect()
    names = ["RaiseMinStartTs", "ScanIntents", "RaiseSafePoint", "CollectGarbage"]
    assert {name for name, _ in harness.requests_sent()} <= {*names[: names.index(kind.__name__) + 1], "GetRoutes"}


def make_intent(key: bytes, txn_id: bytes = bytes(16)) -> Intent:
    return Intent(key, txn_id, 5, 5, 6, key, (key,), True)


def test_intents_are_resolved_and_then_scanned_again():
    """One intent per transaction is resolved at a time, because that resolves all intents of a large transaction."""
    intents = make_intent(b"\x10a"), make_intent(b"\x10b", b"n" * 16), make_intent(b"\x10bb")
    pages = [ScanIntentsResponse(intents, b"\x10c"), ScanIntentsResponse((), b"\x10d"), ScanIntentsResponse((), None)]
    harness = GcHarness({(ScanIntents, 1): pages})
    assert harness.collect()
    assert [each.keys for each in harness.network.messages(ResolveIntents)] == [(b"\x10a",), (b"\x10b",)]
    assert [each.start for each in harness.network.messages(ScanIntents)][:3] == [b"\x01", b"\x10a", b"\x10d"]


def test_unresolvable_intent_ends_the_pass():
    harness = GcHarness({(ScanIntents, 1): [ScanIntentsResponse((make_intent(b"\x10a"),), None)] * 400})
    assert not harness.collect()
    assert not harness.network.messages(RaiseSafePoint)


def test_both_sides_of_a_concurrent_split_are_visited():
    sides = (make_range(2, M, b"\x10p", range_version=2), make_range(3, b"\x10p", range_version=2))
    harness = GcHarness({(RaiseMinStartTs, 2): [RangeNotReady(), EpochNotMatch(sides)]})
    assert harness.collect()
    assert [
        (each.group_id, each.range_version) for each in harness.network.sent if type(each.message) is RaiseMinStartTs
    ][-2:] == [
        (2, 2),
        (3, 2),
    ]


def test_split_between_two_pages_skips_no_keys():
    harness = GcHarness()
    sides = (make_range(1, end=b"\x10c", range_version=2), make_range(3, b"\x10c", M, range_version=2))

    def respond(send, default=harness.network.responder):
        if type(send.message) is ScanIntents and send.range_version == 1 and send.group_id == 1:
            harness.network.range_cache.update(sides)  # Another task has learned of the split.
            return ScanIntentsResponse((), b"\x10b")
        return default(send)

    harness.network.responder = respond
    assert harness.collect()
    assert 3 in [each.group_id for each in harness.network.sent if type(each.message) is ScanIntents]


def test_scan_of_a_large_range_yields_between_pages():
    harness = GcHarness(
        {
            (ScanIntents, 1): [
                ScanIntentsResponse((), b"\x10c"),
                ScanIntentsResponse((), b"\x10d"),
                ScanIntentsResponse((), None),
            ]
        }
    )
    runner, steps = harness.network.coroutines, []
    step = runner.step
    runner.step = lambda now: (steps.append(len(harness.network.messages(ScanIntents))), step(now))
    assert harness.collect()
    assert {1, 2} <= set(steps), "other tasks must run after each page"


def test_garbage_is_removed_in_pages():
    harness = GcHarness({(CollectGarbage, 1): [GcResponse(b"\x10c", 9), GcResponse(None, 1)]})
    assert harness.collect()
    assert [each.start for each in harness.network.messages(CollectGarbage)] == [MIN_KEY, b"\x10c", M]


def test_pass_resumes_from_a_saved_position():
    """Otherwise a large database that is opened for a second at a time would never finish a pass."""
    pages = [ScanIntentsResponse((), b"\x10c"), ScanIntentsResponse((), b"\x10d"), ScanIntentsResponse((), None)]
    harness, positions = GcHarness({(ScanIntents, 1): pages[:]}), []

    def on_progress(position):
        positions.append(position)
        yield from ()

    harness.network.run(harness.worker.collect(SAFE_POINT, on_progress=on_progress))
    assert positions == [(1, b"\x10c"), (1, b"\x10d"), (3, MIN_KEY), (3, M)]
    first, *_, last = positions
    harness = GcHarness({(ScanIntents, 1): pages[1:]})
    assert harness.network.run(harness.worker.collect(SAFE_POINT, first))
    assert [each.start for each in harness.network.messages(ScanIntents)] == [b"\x10c", b"\x10d", M]
    assert not harness.network.messages(RaiseMinStartTs)
    harness = GcHarness()
    assert harness.network.run(harness.worker.collect(SAFE_POINT, last))
    assert harness.requests_sent() == [("CollectGarbage", 2)]


def test_real_pass_keeps_newest_version_and_aborts_old_transactions():
    cluster = InMemoryCluster(3, (b"\x10m",))
    client = cluster.add_client()
    database = KvDatabase(client.client.router)

    def wait(coroutine):
        return cluster.run_until_done(coroutine, client)

    for value in (b"1", b"2", b"3"):
        wait(database.put(b"a", value))
    wait(database.put(b"z", b"z"))
    wait(database.delete(b"z"))
    old = database.begin()
    assert wait(old.get(b"a")) == b"3"
    safe_point = wait(database.router.get_timestamps())
    router = client.client.router
    assert wait(GcWorker(router, IntentResolver(router)).collect(safe_point))
    versions = [prefix for (prefix, suffix) in cluster.view.values if suffix[0] == VERSION_KIND]
    assert len(versions) == 1, "only the newest version of a remains, and nothing of z"
    assert wait(database.scan()) == [(b"a", b"3")]
    with pytest.raises(Aborted):
        wait(old.get(b"b"))
    wait(database.put(b"a", b"4"))
    assert wait(database.get(b"a")) == b"4"
