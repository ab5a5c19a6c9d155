"""Large rows on disk: reads that cut them, the damage that those must notice, and split keys from the digests."""

import os
from random import Random

import pytest

from argosy.node.base.errors import CorruptionError
from argosy.node.protocol.state_machine import CUT_BYTES, row_head, whole_size
from argosy.node.storage.state import compressed_rows, reader
from argosy.node.storage.state import format as row_format
from argosy.node.storage.state.cut_rows import CUT_ROW_BYTES_MIN
from argosy.node.storage.state.store import StateStore
from argosy.ranges.base.keys import INTENT_SUFFIX, encode_key, version_suffix
from argosy.ranges.state import split_finder
from argosy.ranges.state.mvcc import MvccStorage, is_possible_header

LARGE = 200_000
SIZES = [0, 10, CUT_BYTES - 1, CUT_BYTES, CUT_BYTES + 1, CUT_ROW_BYTES_MIN - 6, CUT_ROW_BYTES_MIN - 5, LARGE, LARGE]
SPAN = b"\x10", b"\x11"


@pytest.fixture(params=["plain", "compressed"])
def state(tmp_path, monkeypatch, request):
    monkeypatch.setattr(reader, "OVERFLOW_BYTES_MIN", 1)
    store = StateStore(tmp_path / "state", print)
    store.may_compress = request.param == "compressed"
    store.header_check = is_possible_header
    yield store
    store.close(flush=False)


@pytest.fixture
def checked_sizes(monkeypatch, state):
    """Return a list that gets the size of each row that is read, since every read computes its checksum."""
    sizes = []
    crc32 = reader.crc32

    def counting(data, start=0):
        sizes.append(len(data))
        return crc32(data, start)

    monkeypatch.setattr(reader, "crc32", counting)
    monkeypatch.setattr(compressed_rows if state.may_compress else row_format, "crc32", counting)
    return sizes


def store_histories(state, histories):
    """Store the keys with versions of these sizes, and return the size of the rows."""
    rows = [
        (encode_key(key), version_suffix(commit_ts), bytes(size))
        for key, sizes in histories.items()
        for commit_ts, size in enumerate(sizes, 1)
    ]
    state.bootstrap(rows, {1: (1, b"state")})
    return sum(len(part) for row in rows for part in row)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("padding", [0, 600])
def test_cut_and_whole_reads_agree_with_a_model(state, padding):
    state.header_check = lambda prefix, suffix, value: True  # These rows are not those of a range.
    rng = Random(padding)
    prefixes = [encode_key(b"\x10" + b"k" * padding + b"%02d" % number) for number in range(12)]
    model = {}
    cut_count = 0
    for index in range(1, 9):
        for _ in range(30):
            key = rng.choice(prefixes), b"%d" % rng.randrange(7)
            if rng.random() < 0.3:
                model.pop(key, None)
                state.delete(*key)
            else:
                size = rng.choice(SIZES)
                model[key] = rng.randbytes(size).hex().encode()[:size]
                state.put(*key, model[key])
        state.commit_batch(1, index, b"state")
        if index % 2:
            state.wait_flushed()
        rows = [(*key, value) for key, value in sorted(model.items())]
        firsts = sorted({row[0]: row for row in reversed(rows)}.values())
        for cut in True, False:
            for found, expected in (
                (state.scan(*SPAN, cut), rows),
                (state.first_rows(*SPAN, False, cut), firsts),
                (state.first_rows(*SPAN, True, cut), firsts[::-1]),
                ([(each, *row) for each in prefixes for row in state.rows(each, b"", cut)], rows),
                ([(each, *state.first_row(each, cut)) for each, _, _ in firsts], firsts),
                ([(*key, state.get(*key, cut)) for key in sorted(model)], rows),
            ):
                for row, (prefix, suffix, value) in zip(found, expected, strict=True):
                    assert row in [(prefix, suffix, value), (prefix, suffix, value[:CUT_BYTES] if cut else value)]
                    assert whole_size(state, *row) == len(value)
                    cut_count += row[2] != value
        assert state.first_heads([row[0] for row in firsts]) == [row_head(row[1:]) for row in firsts]
    assert cut_count > 100


@pytest.mark.sampled(every=2)
def test_work_on_keys_reads_few_values(state, checked_sizes):
    keys = [b"\x10%02d" % number for number in range(40)]
    store_histories(state, dict.fromkeys(keys, (LARGE,)) | {b"\x10history": [LARGE] * 60})
    mvcc, history = MvccStorage(state), encode_key(b"\x10history")
    for work, expected in (
        (lambda: mvcc.find_commit_ts(b"\x10history", b"t" * 16, 1), 0),
        (lambda: mvcc.touched_after(keys, 0), keys),
        (lambda: len(list(mvcc.scan_keys(*SPAN, reverse=True))), 41),
        (lambda: {mvcc.get(encode_key(key + b"absent"), 5) for key in keys}, {(None, None)}),
        (lambda: mvcc.gc_candidates(*SPAN, 500), ([history], None)),
        (lambda: mvcc.collect_garbage(history, 100, 500), (59, True)),  # as in an entry of release 0.6.0
        (lambda: len(list(state.rows(history))), 1),
    ):
        checked_sizes.clear()
        assert work() == expected
        assert sum(checked_sizes) < 12 * LARGE


@pytest.mark.sampled(every=2)
def test_collecting_row_by_row_reads_no_deleted_row_again(state, checked_sizes):
    store_histories(state, {b"\x10history": [LARGE] * 60})
    costs = []
    for _ in range(58):
        checked_sizes.clear()
        assert MvccStorage(state).collect_garbage(encode_key(b"\x10history"), 100, 1) == (1, False)
        costs.append(len(checked_sizes))
    assert costs[-1] <= costs[1]


def test_a_damaged_key_of_a_large_neighbour_hides_no_row(state, tmp_path):
    store_histories(state, {b"\x10key %d" % number: [LARGE] for number in range(0, 10, 2)})
    assert len(list(state.scan(*SPAN))) == 5
    prefix = encode_key(b"\x10key 4")
    with (tmp_path / "state" / "data.mdb").open("r+b") as file:
        file.seek(file.read().index(b"\x00" + prefix) + len(b"\x00\x10key "))
        file.write(b"5")
    with pytest.raises(CorruptionError):
        state.first_row(prefix, cut=True)


VERSION = version_suffix(1), bytes(17)
INTENT = INTENT_SUFFIX, bytes(47)


@pytest.mark.sampled(every=7)
@pytest.mark.parametrize(
    ("row", "offset", "bits"),
    [
        (VERSION, 0, [0, 2, 3, 4, 5, 6, 7]),  # the kind; bit 1 gives another possible one
        (VERSION, -1, range(8)),  # the length of the suffix
        (INTENT, 40, [0, 4, 5, 6, 7]),  # the flags
        (INTENT, 41, [5, 6, 7]),  # the length of the primary key
        (INTENT, -1, range(8)),
    ],
)
def test_a_cut_row_with_an_impossible_header_is_damage(state, tmp_path, row, offset, bits):
    (suffix, header), prefix, file = row, encode_key(b"\x10b"), tmp_path / "state" / "data.mdb"
    value = (header + b"victim").ljust(LARGE, b"\0")
    state.bootstrap([(encode_key(b"\x10a"), version_suffix(1), bytes(LARGE)), (prefix, suffix, value)], {1: (1, b"s")})
    assert len(list(state.scan(*SPAN))) == 2
    assert state.get(prefix, suffix, cut=True) == value[:CUT_BYTES]
    content = file.read_bytes()
    position = content.index(b"victim") - len(header) + offset
    with file.open("r+b", buffering=0) as data:
        for bit in bits:
            os.pwrite(data.fileno(), bytes([content[position] ^ 1 << bit]), position)
            assert state._read_cut(prefix + suffix) is None
    with pytest.raises(CorruptionError):
        state.get(prefix, suffix, cut=True)


SMALL_KEYS = {b"\x10m%04d" % number: [500, 500] for number in range(5_000)}


@pytest.mark.sampled(every=7)
@pytest.mark.parametrize("uses_digests", [True, False])
@pytest.mark.parametrize(
    ("histories", "lowest", "highest"),
    [
        (SMALL_KEYS, b"\x10m2350", b"\x10m2650"),
        ({b"\x10a": [LARGE] * 40, b"\x10b": [1], b"\x10c": [1]}, b"\x10b", b"\x10b"),
        ({b"\x10a": [LARGE] * 15, b"\x10b": [LARGE] * 25, b"\x10c": [1]}, b"\x10b", b"\x10b"),
        ({b"\x10a": [LARGE] * 4, b"\x10b": [LARGE] * 20, b"\x10c": [LARGE] * 16}, b"\x10c", b"\x10c"),
        ({b"\x10a": [1], b"\x10b": [LARGE] * 40}, None, None),
    ],
)
def test_split_key_is_near_the_middle(state, monkeypatch, checked_sizes, uses_digests, histories, lowest, highest):
    monkeypatch.setattr(split_finder, "SPLIT_SEGMENTS_MAX", 7)
    monkeypatch.setattr(split_finder, "SPLIT_SCAN_ROWS_MAX", 1_000)
    if not uses_digests:
        monkeypatch.setattr(split_finder, "DIGEST_ERROR_MAX", -1)
    size = store_histories(state, histories)
    finder = split_finder.SplitKeyFinder(state, *SPAN)
    is_done = False
    while not is_done:
        checked_before = sum(checked_sizes)
        is_done, key = finder.step(size)
        assert sum(checked_sizes) - checked_before < size / 4
    assert key == lowest or lowest < key < highest
    assert not uses_digests or sum(checked_sizes) < size / 10


def test_every_row_of_a_key_gives_the_same_split_candidates(state):
    keys = [b"\x10a", b"\x10b", b"\x10c\x00\x01", b"\x10d"]
    store_histories(state, dict.fromkeys(keys, (10, 10)))
    finder = split_finder.SplitKeyFinder(state, *SPAN)
    finder._candidates = [(0, b"")]
    for commit_ts in 1, 2:
        found = finder._keys_around(encode_key(keys[2]) + version_suffix(commit_ts))
        assert found == [(0, encode_key(keys[3])), (0, encode_key(keys[2]))]
