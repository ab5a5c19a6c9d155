"""Scans skip deleted keys and refreshes skip unchanged ones, and both still see exactly their snapshot."""

from random import Random

import pytest

import argosy
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state import span_cache
from argosy.ranges.state.mvcc import MvccStorage
from argosy.txn.evaluation import blocks, read
from argosy.txn.evaluation.values import scan_values
from argosy.txn.requests.read import ScanRequest
from tests.ranges.support.fakes import standalone_range
from tests.txn.evaluation.skipped_spans_support import FIRST, LAST, TXN, count_whole_spans, key, scan


def write_at_random(rng, mvcc, ts):
    chosen = key(rng.randrange(40))
    if mvcc.resolve_intent(chosen, TXN, rng.choice((0, ts))):
        return
    value = rng.choice((b"v", None, None, None, None))
    match rng.randrange(8):
        case 0:
            mvcc.put_intent(Intent(chosen, TXN, ts, ts, ts, chosen, (), True), value)
        case 1:
            mvcc.put_rollback_record(chosen, TXN, ts)
        case 2 | 3:
            mvcc.put_versions([(chosen, value)], ts, TXN)
        case _:
            mvcc.put_version(encode_key(chosen), ts, TXN, value)


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(12))
def test_scans_and_refreshes_agree_with_those_that_skip_nothing(monkeypatch, seed):
    for module in (read, span_cache):
        monkeypatch.setattr(module, "RUN_KEYS_MIN", 1)
    monkeypatch.setattr(read, "UNCHANGED_KEYS_MIN", 1)
    monkeypatch.setattr(span_cache, "ADJACENT_SPANS_MAX", 2)
    monkeypatch.setattr(span_cache, "SPANS_MAX", 3 + seed)
    rng, machine, plain, skipped = Random(seed), standalone_range(FIRST, LAST), standalone_range(FIRST, LAST), 0
    plain.mvcc.view = machine.mvcc.view
    for ts in range(1, 600):
        write_at_random(rng, machine.mvcc, ts)
        first, last = sorted(map(key, rng.sample(range(41), 2)))
        read_ts, reverse, limit = max(1, ts - rng.choice((0, 0, 3, 50))), rng.random() < 0.5, rng.choice((0, 1, 3))
        plain.mvcc.forget_spans()
        refreshes = [each.mvcc.refresh_span(first, last, read_ts, ts, b"", 99)[:3] for each in (machine, plain)]
        actual, expected = (scan(each, read_ts, reverse, limit, first, last) for each in (machine, plain))
        assert (actual.rows, actual.intent, refreshes[0]) == (expected.rows, expected.intent, refreshes[1])
        skipped += actual.keys_scanned < expected.keys_scanned
    assert skipped > 100


def count(machine, first, last, read_ts, limit):
    """Return the number of values or the intent in the way, and the number of keys that were visited."""
    total = visited = 0
    while first is not None:
        page = blocks.SliceReader(machine, first, last, read_ts, limit, 1 << 20, ()).read()
        assert len(page.values) <= limit
        first, total, visited = page.resume_key, total + len(page.values), visited + page.keys_scanned
        if page.intent is not None:
            return page.intent, visited
    return total, visited


def test_count_of_large_values_reads_only_their_starts():
    machine = standalone_range(FIRST, LAST)
    machine.mvcc.put_versions([(key(number), bytes(1 << 20)) for number in range(24)], 1, TXN)
    assert count_whole_spans(machine, FIRST, LAST, 2) == (24, 1)


def test_count_of_large_values_is_bounded_by_their_bytes_and_remembered(monkeypatch):
    monkeypatch.setattr("tests.ranges.support.fakes.CUT_BYTES", None)  # A store need not cut any row.
    machine = standalone_range(FIRST, LAST)
    machine.mvcc.put_versions([(key(number), bytes(1 << 20)) for number in range(24)], 1, TXN)
    assert [count_whole_spans(machine, FIRST, LAST, ts) for ts in (2, 3)] == [(24, 3), (24, 1)]
    machine.mvcc.put_versions([(key(12), None)], 4, TXN)
    assert [count_whole_spans(machine, FIRST, LAST, ts) for ts in (3, 5, 6)] == [(24, 2), (23, 2), (23, 1)]


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("seed", range(6))
def test_counts_agree_with_scans_that_skip_nothing(monkeypatch, seed):
    monkeypatch.setattr(read, "UNCHANGED_KEYS_MIN", 2)
    monkeypatch.setattr(blocks, "BLOCK_KEYS_MIN", 2)
    rng, machine, plain = Random(seed), standalone_range(FIRST, LAST), standalone_range(FIRST, LAST)
    plain.mvcc.view = machine.mvcc.view
    for ts in range(1, 400):
        write_at_random(rng, machine.mvcc, ts)
        first, last = rng.choice(((FIRST, LAST), sorted(map(key, rng.sample(range(41), 2)))))
        read_ts = max(1, ts - rng.choice((0, 0, 3, 50)))
        plain.mvcc.forget_spans()
        expected = scan(plain, read_ts, first=first, last=last)
        assert count(machine, first, last, read_ts, rng.choice((2, 3)))[0] == (expected.intent or len(expected.rows))
        assert count_whole_spans(machine, first, last, read_ts)[0] == (expected.intent or len(expected.rows))


def test_count_visits_only_the_pages_that_were_written_since_the_last_one():
    machine, page = standalone_range(FIRST, LAST), read.UNCHANGED_KEYS_MIN
    machine.mvcc.put_versions([(key(number), b"v") for number in range(3 * page)], 1, TXN)
    assert count(machine, FIRST, LAST, 2, page)[1] >= 3 * page
    assert count(machine, FIRST, LAST, 3, page) == (3 * page, 3)
    machine.mvcc.put_versions([(key(page + 7), None)], 4, TXN)
    assert count(machine, FIRST, LAST, 5, page) == (3 * page - 1, page + 2)


@pytest.mark.parametrize("reverse", [False, True])
def test_head_of_a_queue_costs_the_same_however_many_items_were_consumed(reverse):
    machine, keys = standalone_range(FIRST, LAST), sorted(map(key, range(900)), reverse=reverse)
    machine.mvcc.put_versions([(each, b"v") for each in keys], 1, TXN)
    for ts, head in enumerate(keys, 2):
        page = scan(machine, ts - 1, reverse, 1)
        assert page.rows == [(head, b"v")] and page.keys_scanned <= read.RUN_KEYS_MIN + 2
        machine.mvcc.put_version(encode_key(head), ts, TXN, None)
    older_ts = len(keys) - 40  # A transaction that is a little behind steps only over the latest deletes.
    assert scan(machine, older_ts, reverse, 1).keys_scanned <= read.RUN_KEYS_MIN + 2
    assert machine.mvcc.refresh_span(FIRST, LAST, older_ts, len(keys), TXN, 9_999).keys_scanned <= 60


def test_refresh_of_a_long_scan_visits_only_the_pages_that_were_written_since():
    machine, page = standalone_range(FIRST, LAST), read.UNCHANGED_KEYS_MIN
    machine.mvcc.put_versions([(key(number), b"v") for number in range(3 * page)], 1, TXN)
    position = FIRST
    while position is not None:
        position = scan(machine, 2, limit=page, first=position).resume_key
    assert machine.mvcc.refresh_span(FIRST, LAST, 2, 4, b"", 9_999) == (None, None, None, 0)
    machine.mvcc.put_version(encode_key(key(page + 7)), 3, TXN, b"changed")
    assert machine.mvcc.refresh_span(FIRST, LAST, 2, 4, b"", 9_999) == (None, key(page + 7), None, page)


def test_restored_rows_are_not_skipped():
    machine = standalone_range(FIRST, LAST)
    machine.mvcc.put_versions([(key(number), None) for number in range(50)], 1, TXN)
    assert scan(machine, 2).rows == []
    MvccStorage(machine.mvcc.view).put_version(encode_key(key(7)), 3, TXN, b"from a snapshot")
    machine.restore(machine.encode_state())
    assert scan(machine, 3).rows == [(key(7), b"from a snapshot")]


def test_bulk_scan_of_stored_rows_skips_deleted_keys(tmp_path, monkeypatch):
    with argosy.open(tmp_path / "node") as database:
        for change in (lambda tx, name: tx.put(name, b"v"), lambda tx, name: tx.delete(name)):
            database.run(lambda tx, change=change: [change(tx, b"%05d" % number) for number in range(1_000)])
        database[b"head"] = b"last"
    seen, serve = [], ScanRequest.read
    monkeypatch.setattr(ScanRequest, "read", lambda *args: seen.append(args[1:3]) or serve(*args))
    with argosy.open(tmp_path / "node") as database:
        assert list(database.scan()) == [(b"head", b"last")]
        machine, _ = seen[-1]
        page = scan_values(machine, FIRST, LAST, 1 << 62, 100, 1 << 20, True)
        assert (page.values, page.keys_scanned) == ([b"last"], 1)
