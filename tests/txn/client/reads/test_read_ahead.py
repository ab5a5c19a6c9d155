"""Scans that read ahead, on a simulated cluster with pages of a few rows."""

import pytest

import argosy.testing
from argosy.ranges.base.keys import USER_SPACE
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.reads import read_ahead
from argosy.txn.evaluation import read as read_evaluation
from argosy.txn.requests import read as read_requests
from tests.simulator.runner.simulation import Simulation

PAGE_ROWS = 4
ROWS = [(b"k%03d" % number, b"%d" % number) for number in range(320)]


@pytest.fixture
def pages(monkeypatch):
    """The first key of each page of user keys that a node has evaluated."""
    evaluated, scan_span = [], read_requests.scan_span
    monkeypatch.setattr(read_evaluation, "SCAN_ROWS_MAX", PAGE_ROWS)

    def recording_scan_span(machine, first, *args):
        if first.startswith(USER_SPACE):
            evaluated.append(first)
        return scan_span(machine, first, *args)

    monkeypatch.setattr(read_requests, "scan_span", recording_scan_span)
    return evaluated


@pytest.fixture
def cluster(pages, calm_network):
    with argosy.testing.cluster() as cluster:
        cluster.database.batch(ROWS)
        for key, _ in ROWS[40::40]:
            cluster.split(key)
        assert cluster.database.count() == len(ROWS)
        pages.clear()
        yield cluster


def timed(cluster, function):
    started = cluster.now
    return function(), cluster.now - started


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("reverse", [False, True])
def test_full_scan_is_ordered_faster_and_reads_no_page_twice(cluster, pages, monkeypatch, reverse):
    rows, seconds = timed(cluster, lambda: list(cluster.database.scan(reverse=reverse)))
    page_count = len(pages)
    with cluster.database.snapshot() as snapshot:
        assert rows == list(snapshot.scan(reverse=reverse)) == sorted(ROWS, reverse=reverse)
    pages.clear()
    monkeypatch.setattr(read_ahead, "PAGES_AHEAD_MAX", 0)
    _, sequential_seconds = timed(cluster, lambda: list(cluster.database.scan(reverse=reverse)))
    assert page_count == len(pages) and seconds < 0.7 * sequential_seconds


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(("taken", "allowed"), [(1, 1), (2, 3), (10, 17), (52, 78)])
def test_abandoned_scan_has_read_little_in_vain(cluster, pages, taken, allowed):
    rows = cluster.database.scan()
    for _ in range(taken * PAGE_ROWS):
        next(rows)
    cluster.run_for(1.0)
    assert taken <= len(pages) <= allowed


def test_scan_with_a_small_limit_does_not_read_ahead(cluster, pages):
    assert list(cluster.database.scan(limit=10 * PAGE_ROWS)) == ROWS[: 10 * PAGE_ROWS]
    cluster.run_for(1.0)
    assert len(pages) == 10


def test_read_set_ends_at_the_last_page_that_was_returned(cluster, pages):
    with cluster.database.transaction() as tx:
        rows = tx.scan()
        for _ in range(10 * PAGE_ROWS):
            next(rows)
        cluster.run_for(1.0)
        assert b"\x10k044" in pages
        cluster.database.put("k044", "changed")
        cluster.database.get("z")  # This pushes the commit above the change, so that the read set is validated.
        tx.put("z", "")


def test_own_writes_appear_in_pages_that_were_fetched_before_them(cluster):
    with cluster.database.transaction() as tx:
        rows = tx.scan()
        for _ in range(10 * PAGE_ROWS):
            next(rows)
        cluster.run_for(1.0)
        tx.delete("k040")
        tx.put("k041", "new")
        tx.put("k041a", "added")
        assert list(rows) == [(b"k041", b"new"), (b"k041a", b"added"), *ROWS[42:]]


class LongScanWorkload(Workload):
    """Transactions move a row to another key, so every scan must find each value exactly once."""

    name = "long scans"

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        self.keys = [key for key, _ in ROWS[:80]]
        self._rows = ROWS[:80:2]

    def prepare(self, database):
        yield from self.retry_until_ok(lambda: database.bulk_load(self._rows))

    def step(self, client, database):
        operation = self._move if self.rng.random() < 0.6 else self._scan
        yield from self.run_operation(client, operation(database))

    def finish(self, database):
        yield from self.retry_until_ok(lambda: self._scan(database))

    def check(self):
        pass

    def _move(self, database):
        transaction, keys = database.begin(), self.rng.sample(self.keys, 2)
        values = yield from transaction.get_many(keys)
        transaction.write_many(dict(zip(keys, reversed(values), strict=True)))
        yield from transaction.commit()

    def _scan(self, database):
        transaction = database.begin() if self.rng.random() < 0.5 else (yield from database.snapshot())
        reverse = self.rng.random() < 0.5
        if reverse or self.rng.random() < 0.5:
            rows = yield from transaction.scan(reverse=reverse)
        else:
            rows = yield from transaction.scan_versioned()
        values = sorted(row[1] for row in rows)
        if rows != sorted(rows, reverse=reverse) or values != sorted(value for _, value in self._rows):
            raise Violation(f"a scan returned {rows}")


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2))
def test_scans_are_complete_and_ordered_under_faults(pages, seed):
    totals = Simulation(seed, LongScanWorkload, 10.0).run().totals()
    assert totals["committed"] and totals["faults"]
