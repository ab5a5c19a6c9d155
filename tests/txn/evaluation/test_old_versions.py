"""Reads of a real state store see their snapshot, and their work does not grow with other versions or tombstones."""

from random import Random

import pytest

from argosy.node.storage.state import reader
from argosy.node.storage.state.store import StateStore
from argosy.ranges.base.keys import encode_key
from argosy.ranges.state import span_cache
from argosy.txn.evaluation import read
from argosy.txn.evaluation.export import ExportPage
from argosy.txn.evaluation.values import scan_values
from tests.ranges.support.fakes import standalone_range
from tests.txn.evaluation.skipped_spans_support import FIRST, LAST, TXN, count_whole_spans, key, scan


@pytest.fixture
def machine(tmp_path):
    machine = standalone_range(FIRST, LAST)
    machine.mvcc.view = StateStore(tmp_path / "state", print)
    yield machine
    machine.mvcc.view.close(flush=False)


def flush(machine):
    machine.mvcc.view.commit_batch(1, 1, b"state")
    machine.mvcc.view.wait_flushed()


def scan_all(machine, ts, reverse=False):
    page = scan(machine, ts, reverse)
    rows = page.rows
    while page.resume_key is not None:
        page = scan(machine, ts, reverse, **{"last" if reverse else "first": page.resume_key})
        rows += page.rows
    return rows


def values_at(machine, ts):
    found = []
    position = FIRST
    while position is not None:
        page = scan_values(machine, position, LAST, ts, 4_096, 1 << 20, True)
        found += page.values
        position = page.resume_key
    return found


def export(machine, after, ts):
    page = ExportPage(machine.mvcc, after, ts)
    page.read(FIRST, LAST, 0)
    return page.versions


READS = {
    "get": lambda machine, ts: machine.mvcc.get(encode_key(key(1)), ts),
    "scan": scan_all,
    "reverse scan": lambda machine, ts: scan_all(machine, ts, reverse=True),
    "pushdown": values_at,
    "count": lambda machine, ts: count_whole_spans(machine, FIRST, LAST, ts),
    "refresh": lambda machine, ts: machine.mvcc.refresh_span(FIRST, LAST, ts, ts + 1, b"", 9_999),
    "full export": lambda machine, ts: export(machine, 0, ts),
    "incremental export": lambda machine, ts: export(machine, ts, ts + 1),
    "write check": lambda machine, ts: machine.mvcc.touched_after([key(0), key(1), key(2)], ts),
}


def rows_visited(machine, action, ts):
    """Count the rows that a read takes from the memtable or from LMDB, where each one has its checksum tested."""
    visited = []
    crc32 = reader.crc32
    decode_row = reader.decode_row

    class CountedRows(dict):
        def __getitem__(self, full_key):
            visited.append(full_key)
            return super().__getitem__(full_key)

    def counted_crc32(data, *seed):
        visited.extend(seed)  # Only the second of a row's two calls has one.
        return crc32(data, *seed)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(reader, "crc32", counted_crc32)
        patch.setattr(reader, "decode_row", lambda *row: visited.append(row) or decode_row(*row))
        patch.setattr(reader, "check_rows", lambda keys, *_: visited.extend(keys))
        patch.setattr(machine.mvcc.view._active, "rows", CountedRows(machine.mvcc.view._active.rows))
        action(machine, ts)
    return len(visited)


@pytest.mark.parametrize("flushed_ts", [0, 1_000, 2_000])
def test_reads_seek_past_older_and_newer_versions(machine, flushed_ts):
    for ts in range(1, 2_001):
        machine.mvcc.put_versions([(key(number), b"%d" % ts) for number in range(3)], ts, TXN)
        if ts == flushed_ts:
            flush(machine)
    for ts in (1, 700, 1_500, 2_000):
        assert values_at(machine, ts) == [b"%d" % ts] * 3
        for name, action in READS.items():
            assert rows_visited(machine, action, ts) < 80, name


@pytest.mark.parametrize("reverse", [False, True])
def test_first_scan_verifies_no_segment_that_it_passes_over(machine, reverse):
    for ts in range(1, 2_001):
        for number in range(3):
            machine.mvcc.put_version(encode_key(key(number)), ts, TXN, b"v", replaced_bytes=0)  # It reads nothing.
    flush(machine)
    assert len(scan_all(machine, 2_000, reverse)) == 3
    verified = machine.mvcc.view._verified
    for number in range(3):
        assert verified.containing(encode_key(key(number)) + read.version_suffix(2_000))
        assert not verified.containing(encode_key(key(number)) + read.version_suffix(1_000))


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("name", ["scan", "reverse scan", "pushdown", "count"])
def test_index_entries_that_move_among_tombstones_stay_cheap_to_read(machine, name):
    rng = Random(0)
    live = rng.sample(range(4_000), 20)
    machine.mvcc.put_versions([(key(number), b"v" if number in live else None) for number in range(4_000)], 1, TXN)
    flush(machine)
    READS[name](machine, 1)
    assert rows_visited(machine, READS[name], 1) < 150
    for ts in range(2, 300, 2):
        machine.mvcc.put_versions([(key(live.pop(0)), None)], ts, TXN)
        live.append(rng.randrange(4_000))
        machine.mvcc.put_versions([(key(live[-1]), b"v")], ts + 1, TXN)
        READS[name](machine, ts + 1)
    flush(machine)
    for other, action in READS.items():
        assert rows_visited(machine, action, 300) < 250, other


@pytest.mark.sampled(every=3)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(3))
def test_reads_agree_with_a_model(machine, monkeypatch, seed):
    monkeypatch.setattr(read, "RUN_KEYS_MIN", 3)
    monkeypatch.setattr(read, "HEAD_ROWS", 2)
    monkeypatch.setattr(span_cache, "RUN_KEYS_MIN", 3)
    monkeypatch.setattr(span_cache, "SPANS_MAX", 4 << seed)
    rng = Random(seed)
    snapshots = [{}]
    for ts in range(1, 200):
        numbers = {rng.choice((0, 30, 31, 59)), rng.randrange(60), rng.randrange(60)}
        writes = {key(number): rng.choice((b"%d" % ts, None, None)) for number in sorted(numbers)}
        machine.mvcc.put_versions(list(writes.items()), ts, TXN)
        snapshots.append(snapshots[-1] | writes)
        if rng.random() < 0.08:
            flush(machine)
        for read_ts in (ts, rng.randint(max(1, ts - 5), ts), rng.randint(1, ts)):
            expected = sorted(row for row in snapshots[read_ts].items() if row[1] is not None)
            reverse = rng.random() < 0.5
            assert scan_all(machine, read_ts, reverse) == sorted(expected, reverse=reverse)
            assert values_at(machine, read_ts) == [value for _, value in expected]
            assert count_whole_spans(machine, FIRST, LAST, read_ts)[0] == len(expected)
            assert [(name, value) for name, _, value in export(machine, 0, read_ts)] == expected
        assert export(machine, ts - 1, ts) == [(name, ts, value) for name, value in writes.items() if value or ts > 1]
