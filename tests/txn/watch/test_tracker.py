"""Trackers on one leader (rule W4)."""

from types import SimpleNamespace

from argosy.ranges.base.messages import Intent
from argosy.txn.watch.limits import WatchCounters, WatchLimits
from argosy.txn.watch.tracker import RangeTrackers
from tests.txn.support.range_leader import KEY, NOW_TS, OTHER_KEY, TXN_1, make_leader


def test_new_tracker_finds_an_earlier_intent():
    machine = make_leader()
    machine.mvcc.put_intent(Intent(KEY, TXN_1, 1, 1, NOW_TS, KEY, (), False), b"v")
    store = SimpleNamespace(now=0.0, start_task=lambda task: None)
    trackers = RangeTrackers(machine, store, None, WatchLimits(), WatchCounters())
    tracker = trackers.find_or_add(KEY, OTHER_KEY)
    trackers.scan_page(tracker, KEY, after=0)
    assert tracker.intents == {KEY: NOW_TS}
