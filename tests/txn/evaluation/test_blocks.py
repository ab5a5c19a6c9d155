"""Blocks give exactly the values of a plain scan, and stay within their memory."""

from random import Random
from typing import NamedTuple

import pytest

from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.blocks import CACHE_BYTES, BlockCache, Column
from argosy.ranges.state.mvcc import MvccStorage
from argosy.txn.evaluation import blocks, read
from argosy.txn.evaluation.blocks import SliceReader
from argosy.txn.protocol.programs import Declined
from tests.ranges.support.fakes import standalone_range
from tests.txn.evaluation.skipped_spans_support import FIRST, LAST, TXN, count_whole_spans, key, scan

KEYS = 40
PAGE_ROWS = 12


class Tagged(NamedTuple):
    """A decoder that puts its tag before each value, and fails for a value that equals the tag."""

    tag: bytes

    def decode(self, values):
        if self.tag in values:
            raise Declined("the value has another layout")
        return Column(tuple(self.tag + each for each in values), 50 * len(values), sum(map(len, values)))


COLUMNS = (Tagged(b"a"), Tagged(b"b"), Tagged(b"c"))


def shrink(patch):
    patch.setattr(blocks, "BLOCK_KEYS_MIN", 3)
    patch.setattr(blocks, "SCAN_ROWS_MAX", PAGE_ROWS)
    patch.setattr(blocks, "PATCHES_MAX", 40)
    patch.setattr(read, "UNCHANGED_KEYS_MIN", 2)


def leader(rows, cache_bytes=CACHE_BYTES):
    machine = standalone_range(FIRST, LAST)
    machine._cluster = machine._cluster._replace(block_cache=BlockCache(cache_bytes / CACHE_BYTES))
    machine.on_become_leader(1)
    machine.mvcc.put_versions([(key(each), b"%d" % each) for each in range(rows)], 1, TXN)
    return machine


def read_all(machine, read_ts, first=FIRST, last=LAST, columns=COLUMNS[:1], limit=4_096, bytes_max=1 << 20):
    """Return the values or the intent in the way, the number of those from blocks, and the keys visited."""
    values, hits, visited = [], 0, 0
    while first is not None:
        page = SliceReader(machine, first, last, read_ts, limit, bytes_max, columns).read()
        assert page.count <= limit and (page.resume_key is None or first < page.resume_key)
        if page.intent is not None:
            return page.intent, hits, visited
        if page.decoded is not None:
            page.values = list(map(page.decoded.fetch, range(page.count)))
            assert page.decoded.columns == [each.decode(page.values).values for each in columns]
            hits += page.count
        assert sum(map(len, page.values[:-1])) <= bytes_max
        values += page.values
        visited += page.keys_scanned
        first = page.resume_key
    return values, hits, visited


def change_at_random(rng, machine, ts, intents):
    mvcc = machine.mvcc
    if intents and rng.random() < 0.4:
        if rng.random() < 0.5:
            mvcc.commit_intents(intents, TXN, ts)
        for each in intents:
            mvcc.resolve_intent(each, TXN, rng.choice((0, ts)))
        intents.clear()
        return
    keys = sorted(rng.sample([key(each) for each in range(KEYS) if key(each) not in intents], rng.choice((1, 1, 5))))
    values = [rng.choice((b"v%d" % ts, b"w%d" % ts, None)) for _ in keys]
    intent = Intent(keys[0], TXN, ts, ts, ts + rng.choice((0, 1)), keys[0], (), True)
    (kind,) = rng.choices(("put", "puts", "intents", "collect", "clear", "restore"), (40, 20, 15, 10, 2, 1))
    if kind == "put":
        mvcc.put_version(encode_key(keys[0]), ts, TXN, values[0])
    elif kind == "puts":
        mvcc.put_versions(list(zip(keys, values, strict=True)), ts, TXN)
    elif kind == "intents" and not intents:
        intents += keys
        mvcc.put_intent(intent, values[0])
        if keys[1:]:
            mvcc.put_intents(intent, keys[1:], values[1:])
    elif kind == "collect":
        for each in range(KEYS):
            mvcc.collect_garbage(encode_key(key(each)), max(0, ts - 10), 99)
    elif kind == "clear":
        mvcc.clear_span(encode_key(keys[0]), encode_key(LAST), ts, 6)
    elif kind == "restore":
        MvccStorage(mvcc.view).put_version(encode_key(keys[0]), ts, TXN, b"from a snapshot")
        machine.restore(machine.encode_state())


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(6))
def test_blocks_agree_with_scans_that_skip_nothing(seed):
    rng, intents, hits = Random(seed), [], 0
    machine, plain = leader(KEYS), standalone_range(FIRST, LAST)
    plain.mvcc.view = machine.mvcc.view
    pool = machine.blocks.cache.decoded
    pool.capacity = 20_000 if seed % 3 == 2 else CACHE_BYTES
    with pytest.MonkeyPatch.context() as patch:
        shrink(patch)
        for ts in range(2, 600):
            change_at_random(rng, machine, ts, intents)
            first, last = rng.choice(((FIRST, LAST), sorted(map(key, rng.sample(range(KEYS + 1), 2)))))
            read_ts = max(1, ts - rng.choice((0, 0, 0, 2, 9)))
            plain.mvcc.forget_spans()
            expected = scan(plain, read_ts, first=first, last=last)
            if rng.random() < 0.3:
                assert count_whole_spans(machine, first, last, read_ts)[0] == (expected.intent or len(expected.rows))
            if rng.random() < 0.3:
                counted = read_all(machine, read_ts, first, last, (), rng.choice((2, 5, PAGE_ROWS)))[0]
                assert counted == expected.intent if expected.intent else len(counted) == len(expected.rows)
            limits = rng.choice((2, 5, PAGE_ROWS, PAGE_ROWS)), rng.choice((9, 999, 999))
            values, served, _ = read_all(machine, read_ts, first, last, tuple(rng.sample(COLUMNS, 2)), *limits)
            assert values == (expected.intent or [value for _, value in expected.rows])
            refreshes = [each.mvcc.refresh_span(first, last, read_ts, ts + 1, b"", 99)[:3] for each in (machine, plain)]
            assert refreshes[0] == refreshes[1]
            assert pool.size == sum(each.size for each in pool.owners) <= pool.capacity
            hits += served
    assert hits > 1_000


def test_second_scan_fills_and_a_write_costs_only_its_own_key():
    machine = leader(5_000)
    count_whole_spans(machine, FIRST, LAST, 2)
    assert [read_all(machine, 2)[1] for _ in range(2)] == [0, 5_000]
    machine.mvcc.put_version(encode_key(key(7)), 3, TXN, b"new")
    values, hits, visited = read_all(machine, 3)
    assert (values[7], hits) == (b"new", 5_000) and visited < 10
    machine.on_step_down()
    assert [read_all(machine, 3)[1] for _ in range(3)] == [0, 0, 0]
    assert machine.blocks.cache.decoded.size == 0


def test_keys_that_are_counted_again_leave_short_blocks():
    machine, visited = leader(4_000), []
    for ts in range(2, 6):
        machine.mvcc.put_version(encode_key(key(700 * ts)), ts, TXN, None)
        values, _, keys_scanned = read_all(machine, ts, columns=())
        assert len(values) == 4_001 - ts
        visited.append(keys_scanned)
    assert min(visited[:2]) > 3_900 and max(visited[2:]) < 600


def test_count_with_a_limit_divides_a_long_block():
    machine = leader(4_000)
    read_all(machine, 2, columns=())
    pages = [SliceReader(machine, FIRST, LAST, 2, 3_000, 1 << 20, ()).read() for _ in range(2)]
    assert [each.resume_key for each in pages] == [key(each.count) for each in pages]
    assert pages[1].count > 2_700 and pages[1].keys_scanned == 1


def test_column_that_cannot_decode_a_new_value_leaves_the_others():
    machine = leader(300)
    assert [read_all(machine, 2, columns=COLUMNS)[1] for _ in range(2)] == [0, 300]
    machine.mvcc.put_version(encode_key(key(7)), 3, TXN, b"b")
    assert read_all(machine, 3)[1] == 300
    with pytest.raises(Declined):
        read_all(machine, 3, columns=COLUMNS)


def test_table_that_does_not_fit_keeps_a_part_and_evicts_only_idle_blocks(monkeypatch):
    shrink(monkeypatch)
    machine = leader(600)
    machine.blocks.cache.decoded.capacity = 60_000
    small, huge = (FIRST, key(24)), (key(24), LAST)

    def read_span(span):
        return read_all(machine, 2, *span, limit=PAGE_ROWS)[1:]

    read_span(small)
    read_span(small)
    for _ in range(4):
        beside_small, _ = read_span(huge)
        assert read_span(small) == (24, 2)
    alone = [read_span(huge)[0] for _ in range(4)]
    assert 0 < beside_small < alone[-2] == alone[-1] < 200
