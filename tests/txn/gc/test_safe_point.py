"""Choice of the GC safe point by the wall clock, across short runs and placement driver leaders (rule F5)."""

import pytest

from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.holds import HoldMonitor
from argosy.txn.gc.safe_point import GcSample, SafePointTracker
from argosy.txn.gc.worker import GC_START, GcProgress
from argosy.txn.protocol.config import Retention
from argosy.txn.protocol.errors import Unavailable
from tests.txn.gc.safe_point_support import FakeGcWorker
from tests.txn.support.in_memory_cluster import InMemoryCluster


@pytest.fixture
def run_tracker():
    """Return a function that runs a new tracker for one check at a given wall-clock time.

    The function returns the safe points of the passes that ran, and a fresh timestamp.
    """
    memory_cluster = InMemoryCluster(3)
    client = memory_cluster.add_client()
    router, worker = client.client.router, FakeGcWorker()

    def run_once(wall_time: float, finishes: bool = True, cluster: bytes = b"c") -> tuple[list[int], int]:
        worker.safe_points, worker.finishes = [], finishes
        keep_running = iter((True, False))
        tracker = SafePointTracker(router, worker, Retention(100.0, 10.0), lambda: wall_time, cluster)
        memory_cluster.run_until_done(tracker.run(lambda: next(keep_running)), client)
        return worker.safe_points, memory_cluster.run_until_done(router.get_timestamps(), client)

    run_once.worker = worker
    return run_once


def test_sample_from_an_earlier_run_is_collected_after_retention(run_tracker):
    safe_points, after = run_tracker(1_000.0)
    assert safe_points == []
    assert run_tracker(1_099.0)[0] == []
    (first,), _ = run_tracker(1_100.0)
    assert first < after, "the safe point is the first run's sample"
    (second,), _ = run_tracker(1_199.0)
    assert second > after, "the safe point is the second run's sample"
    assert run_tracker(1_199.5)[0] == [], "each sample is collected only once"


@pytest.mark.parametrize(
    ("target", "problem"), [(GcSample(1_001.0, 5), "retention period"), (GcSample(1_000.0, 6), "pass a hold")]
)
def test_wrong_target_fails_before_the_safe_point_moves(run_tracker, monkeypatch, target, problem):
    def limit(monitor):
        yield from ()
        return 5

    run_tracker(1_000.0)
    monkeypatch.setattr(HoldMonitor, "limit", limit)
    monkeypatch.setattr(SafePointTracker, "_choose_target", lambda tracker, candidates: target)
    with pytest.raises(AssertionError, match=problem):
        run_tracker(1_100.0)
    assert run_tracker.worker.safe_points == []


def test_checks_in_quick_succession_take_one_sample(run_tracker):
    for wall_time in (1_000.0, 1_001.0, 1_002.0, 1_003.0):
        run_tracker(wall_time)
    assert run_tracker(1_102.5)[0]
    assert run_tracker(1_103.5)[0] == []


def test_sample_count_is_bounded_for_any_retention(run_tracker):
    """Otherwise a month of samples would take megabytes, be rewritten every ten minutes, and be retained each time."""
    collected = [bool(run_tracker(1_000.0 + 0.9 * number)[0]) for number in range(400)]
    assert 25 < sum(collected) < 35


def test_unfinished_pass_is_retried(run_tracker):
    run_tracker(1_000.0)
    (first,), _ = run_tracker(1_100.0, finishes=False)
    assert run_tracker(1_101.0, finishes=False)[0] == [first]
    assert run_tracker(1_102.0)[0] == [first]
    assert run_tracker(1_103.0)[0] == []


def test_pass_resumes_from_its_checkpoint_only_in_the_same_cluster(run_tracker):
    run_tracker(1_000.0)
    run_tracker(1_050.0)
    worker = run_tracker.worker
    worker.position = GcProgress(1, b"\x10k")
    (first,), _ = run_tracker(1_100.0, finishes=False)
    assert worker.resumed_from == GC_START
    assert run_tracker(1_151.0, finishes=False)[0] == [first], (
        "the pass keeps its safe point although a newer sample is old enough"
    )
    assert worker.resumed_from == (1, b"\x10k")
    run_tracker(1_151.0, cluster=b"recovered")
    assert worker.resumed_from == GC_START


def test_pass_continues_when_its_checkpoint_cannot_be_saved(run_tracker, monkeypatch):
    """Otherwise one election during a pass would delay the rest of it by ten minutes."""
    run_tracker(1_000.0)
    run_tracker.worker.position = GcProgress(1, b"\x10k")
    put, errors = KvDatabase.put, [Unavailable("an election")]

    def failing(*args):
        if errors:
            raise errors.pop()
        yield from put(*args)

    monkeypatch.setattr(KvDatabase, "put", failing)
    assert run_tracker(1_100.0)[0] and not errors
    assert run_tracker(1_101.0)[0] == [], "the pass finished"


def test_samples_from_the_future_are_ignored(run_tracker):
    """After a wrong wall clock is corrected, nothing is collected too early or retained for years."""
    run_tracker(9_000_000.0)
    _, after = run_tracker(1_000.0)
    (first,), _ = run_tracker(1_101.0)
    assert first < after
