"""The quick verification, the first pass, and the fetching of pages that are not in memory."""

import errno
import os
import select
import shutil
import signal
import time
from functools import partial
from itertools import count
from pathlib import Path
from queue import SimpleQueue
from random import Random
from types import SimpleNamespace

import pytest

from argosy.bench.harness.cluster import wait_for
from argosy.node.base import optional_calls
from argosy.node.base.errors import CorruptionError
from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.protocol.events import PagesFetched
from argosy.node.storage.disk import page_cache
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.disk.page_cache import CachedFile, NotCached
from argosy.node.storage.integrity.inspection import open_data_file
from argosy.node.storage.state import store
from argosy.node.storage.state.cold import clean_stop, first_pass
from argosy.node.storage.state.cold.fetcher import COLD_MISSES, COLD_SECONDS, PROBES_PER_MISS, MissRate
from argosy.node.storage.state.cold.quick_verify import IntactSpan, QuickVerifier
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.verify import StateVerifier
from tests.node.support import corruption

PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
LONG_KEY = b"x" * 2_000


def prefix(number):
    return b"k%04d" % number


def value(number):
    """Return values of one size, then of varying sizes, and then large ones."""
    return b"<%04d>" % number * (20 if number < 3_000 else 2 + number % 41 if number < 6_000 else 900)


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    directory = tmp_path_factory.mktemp("node")
    state = StateStore(directory / "state", print)
    rows = [(prefix(number), b"\3", value(number)) for number in range(6_400)]
    state.bootstrap([(b"huge", b"\3", bytes(200_000)), *rows, (LONG_KEY, b"\3", b"long")], {1: (1, b"state")})
    state.close()
    return directory


@pytest.fixture
def path(original, tmp_path):
    return shutil.copytree(original, tmp_path / "node") / "state"


@pytest.fixture
def events():
    return SimpleQueue()


@pytest.fixture
def state(path, events, monkeypatch):
    monkeypatch.setattr(store, "FIRST_PASS_BYTES_MIN", 0)
    state = StateStore(path, events.put)
    yield state
    state.close()


def finish_first_pass(state):
    key = b""
    while state.is_warming():
        key = state.advance_first_pass()
        if state._first_pass is not None:
            select.select([state._first_pass._pipe], [], [])
    return key


def test_intact_segments_without_long_keys_are_confirmed(path):
    with open_data_file(path) as fd:
        verifier = QuickVerifier(CachedFile(fd))
        *segments, last = StateVerifier(path, fd).segments(b"")
        shared_leaf, _ = corruption.locate(path, LONG_KEY[:100])
        for segment in [each for each in segments if each.end < shared_leaf.keys[0]]:
            assert QuickVerifier(CachedFile(fd)).confirm(segment.start)[:2] == segment[:2]
        assert verifier.confirm(last.start) is None


@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize("is_damaged", [False, True])
def test_adjacent_segments_are_confirmed_in_growing_runs_that_stop_at_damage(path, step, is_damaged):
    with open_data_file(path) as fd:
        segments = [each for each in StateVerifier(path, fd).segments(b"") if each.end < prefix(3_000)]
        damaged = [prefix(1_500)] * is_damaged
        for key in damaged:
            corruption.flip_key(path, key)
        verifier, spans = QuickVerifier(CachedFile(fd)), []
        for segment in segments[::step]:
            if not any(each.start <= segment.start < each.end for each in spans):
                spans += filter(None, [verifier.confirm(segment.start)])
    assert len(spans) < len(segments) - 4
    assert not any(each.start <= key < each.end for each in spans for key in damaged)
    unconfirmed = [each for each in segments if not any(span.start <= each.start < span.end for span in spans)]
    assert bool(unconfirmed) == is_damaged


@pytest.mark.sampled(every=6)
@pytest.mark.parametrize("number", [1_000, 4_000, 6_200, 7_200])
def test_nothing_is_confirmed_that_the_full_check_rejects(path, number):
    if number > 7_000:
        state = StateStore(path, print)
        state.may_compress = True
        state.bootstrap([(prefix(each), b"\3", value(each)) for each in range(7_000, 7_400)], {1: (2, b"state")})
        state.close()
    page, _ = corruption.locate(path, prefix(number))
    rng = Random(number)
    rejected = 0
    with open_data_file(path) as fd:
        assert QuickVerifier(CachedFile(fd)).confirm(prefix(number))
        for offset in [*range(48), *rng.sample(range(len(page.data)), 150)]:
            corruption.flip_bits(path, page, offset, 1 << rng.randrange(8))
            try:
                with StateVerifier(path, fd) as verifier:
                    verifier.verify_segment(next(verifier.segments(prefix(number))))
            except CorruptionError:
                rejected += 1
                assert QuickVerifier(CachedFile(fd)).confirm(prefix(number)) is None, offset
            corruption.flip_bits(path, page, offset, 0)
    assert rejected > 40


def test_a_repeated_key_of_an_unread_large_row_is_not_confirmed(path):
    with open_data_file(path) as fd:
        segment = QuickVerifier(CachedFile(fd)).confirm(prefix(6_200))
        page, _ = corruption.locate(path, prefix(6_200))
        corruption.flip_key(path, next(key for key in page.keys[2:-2] if not segment.start <= key <= segment.end)[:5])
        assert QuickVerifier(CachedFile(fd)).confirm(prefix(6_200)) is None


def test_first_pass_verifies_everything_although_a_process_is_killed(state):
    state.advance_first_pass()
    state._first_pass._child.kill()
    assert finish_first_pass(state) == KEYS_END
    assert list(state._read_ahead.huge_rows) == [b"huge\3"]


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("damage", [corruption.flip_value, corruption.zero_page])
def test_first_pass_stops_the_node_at_damage(state, path, damage):
    damage(path, prefix(4_000))
    with pytest.raises(CorruptionError):
        finish_first_pass(state)
    assert state._verified.containing(prefix(4_000)) is None


@pytest.mark.sampled(every=10)
@pytest.mark.extended
@pytest.mark.parametrize("event", ["nothing", "unfinished pass", "crash", "later crash", "damage", "copy", "boot"])
def test_store_stays_verified_only_across_a_clean_stop(path, tmp_path, monkeypatch, event):
    monkeypatch.setattr(store, "FIRST_PASS_BYTES_MIN", 0)
    monkeypatch.setattr(clean_stop, "BOOT_ID_FILE", tmp_path / "boot")
    clean_stop.BOOT_ID_FILE.write_text("first")
    state = StateStore(path, print)
    state.verify(b"", KEYS_END, 1 if event == "unfinished pass" else 1_000)
    state.close(flush=event != "crash")
    if event == "later crash":
        StateStore(path, print).close(flush=False)
    elif event == "damage":
        corruption.zero_page(path, prefix(4_000))
    elif event == "copy":
        path = shutil.copytree(path, tmp_path / "copy")
    elif event == "boot":
        clean_stop.BOOT_ID_FILE.write_text("second")
    state = StateStore(path, print)
    is_warming = state.is_warming()
    state.close()
    assert is_warming == (event != "nothing")


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("is_scrubbed", [False, True])
def test_restarts_do_not_put_off_the_verification_for_ever(path, monkeypatch, is_scrubbed):
    monkeypatch.setattr(store, "FIRST_PASS_BYTES_MIN", 0)
    monkeypatch.setattr(clean_stop, "BOOT_ID_FILE", Path(__file__))
    warming = []
    for now in (0.0, 3_000.0, 6_000.0):
        monkeypatch.setattr(clean_stop, "time", SimpleNamespace(monotonic=partial(float, now), sleep=time.sleep))
        state = StateStore(path, print)
        warming.append(state.is_warming())
        state.verify(b"", KEYS_END, 1_000 if is_scrubbed or not now else 1)
        state.close()
    assert warming == [True, False, not is_scrubbed]


def test_warming_ends_if_no_process_can_run(state, monkeypatch):
    monkeypatch.setattr("sys.executable", "")
    assert finish_first_pass(state) == b""


def test_close_ends_a_hung_first_pass(state):
    state.advance_first_pass()
    child = state._first_pass._child
    child.send_signal(signal.SIGSTOP)
    state.close()
    assert child.returncode == -signal.SIGKILL


def test_step_is_repeated_if_a_commit_has_disturbed_it(state, path, monkeypatch):
    def disturbed(*_):
        monkeypatch.setattr(first_pass, "QuickVerifier", QuickVerifier)
        state.commit_batch(1, 2, None)
        state.wait_flushed()
        raise CorruptionError("a reused page")

    monkeypatch.setattr(first_pass, "QuickVerifier", disturbed)
    assert first_pass.verify_step(str(path), state._file, b"").end > prefix(0)


def test_fetches_bring_in_a_footprint_and_little_else(state, events, monkeypatch):
    cached = {}
    pread = os.pread

    def slow_read(fd, size, offset):
        cached.update({each: pread(fd, PAGE_BYTES, each) for each in range(offset, offset + size, PAGE_BYTES)})
        return pread(fd, size, offset)

    def cached_read(file, offset, size):
        is_cached = all(each in cached for each in range(offset, offset + size, PAGE_BYTES))
        return pread(file.fd, size, offset) if is_cached else b""

    monkeypatch.setattr(os, "pread", slow_read)
    monkeypatch.setattr(CachedFile, "_read_cached", cached_read)
    state.enable_fetching()
    cases = [
        (Footprint([prefix(500), prefix(6_200)]), [499, 500, 6_199, 6_200]),
        (Footprint([prefix(each) for each in range(5_800, 6_050)]), range(5_799, 6_050)),
        (Footprint(windows=[ScanWindow(prefix(1_000), b"l", 700, 1 << 20)]), range(1_000, 1_701)),
        (Footprint(windows=[ScanWindow(b"k", prefix(5_000), 700, 1 << 20, reverse=True)]), range(4_299, 5_000)),
        (Footprint(windows=[ScanWindow(prefix(6_010), b"l", 4_096, 1 << 20)]), range(6_010, 6_060)),
    ]
    for _ in ("unverified", "verified"):
        for footprint, numbers in cases:
            cached.clear()
            state._forget_present()
            assert not state.is_cached(footprint)
            while fetch_id := state.fetch(footprint):
                assert events.get(timeout=60) == PagesFetched(fetch_id)
            content = b"".join(cached[each] for each in sorted(cached))
            assert all(value(number) in content for number in numbers)
            assert not any(value(number) in content for number in (2_500, 3_500, 6_350))
    assert state._file.waits == 0
    for number in range(0, 6_000, 100):
        state.first_row(prefix(number))
    assert state.is_cold, "reads that wait make the store cold before the step ends"


@pytest.mark.parametrize("is_cached", [True, False])
def test_dense_keys_are_probed_by_the_leaf(state, monkeypatch, is_cached):
    reads, leaves = [], []

    def cached_read(file, offset, size):
        reads.append(offset)
        data = os.pread(file.fd, size, offset)
        if b"><" in data:
            leaves.append(offset)
        return data if is_cached or b"><" not in data else b""

    state.verify(b"", KEYS_END, 1_000)
    monkeypatch.setattr(CachedFile, "_read_cached", cached_read)
    assert state.is_cached(Footprint([prefix(each) for each in range(2_000)])) == is_cached
    assert 0 < len(leaves) <= 3 * len(set(leaves)) and len(reads) < 1_000


@pytest.fixture
def probed_offsets(state, monkeypatch):
    """Verify the store, let only a test cause page faults, and return the list of the offsets that probes read."""
    offsets = []
    monkeypatch.setattr(store, "major_faults", lambda: 0)
    state.verify(b"", KEYS_END, 1_000)
    state.enable_fetching()
    monkeypatch.setattr(
        CachedFile, "_read_cached", lambda file, offset, size: offsets.append(offset) or os.pread(file.fd, size, offset)
    )
    return offsets


def test_keys_whose_pages_were_present_are_probed_again_only_after_a_fault(state, probed_offsets, monkeypatch):
    def pages_of(number):
        probed_offsets.clear()
        assert state.is_cached(Footprint([prefix(number)]))
        return set(probed_offsets)

    numbers = Random(1).sample([*range(2_900, 3_100), *range(5_900, 6_100)], 400)
    pages_of(0)
    needed = {number: state._forget_present() or pages_of(number) for number in numbers * 2}
    state._forget_present()
    seen, skipped = set(), 0
    for number in numbers:
        probed = pages_of(number)
        seen |= probed
        skipped += not probed
        assert needed[number] <= seen, "a key was skipped although one of its pages was never probed"
    assert skipped > 200
    state.pump()
    assert not any(map(pages_of, numbers))
    monkeypatch.setattr(store, "major_faults", lambda: 1)
    state.pump()
    assert pages_of(numbers[0])


def test_present_spans_are_bounded(state, probed_offsets, monkeypatch):
    monkeypatch.setattr(store, "PRESENT_SPANS_MAX", 4)
    state._forget_present()
    for number in range(0, 6_000, 200):
        state.is_cached(Footprint([prefix(number)]))
    assert 0 < len(state._present.intersection(b"", KEYS_END)) <= 4


@pytest.mark.parametrize("is_background", [False, True])
def test_background_fetches_do_not_keep_a_store_cold(state, probed_offsets, events, monkeypatch, is_background):
    monkeypatch.setattr(CachedFile, "_read_cached", lambda *_: b"")
    state.is_cold = True
    before = state.miss_count()
    assert state.fetch(Footprint([prefix(1)]), is_background)
    assert (state.miss_count() == before) is is_background


@pytest.mark.parametrize(("waited", "pause"), [(0.0, 0.0), (0.25, 0.0), (1.0, 2.0), (8 * 3600.0, 5.0)])
def test_first_pass_leaves_two_thirds_of_the_disk(path, monkeypatch, waited, pause):
    """A wait of hours is one during which the machine was suspended."""
    clock, pauses = [0.0], []

    def step_of_a_second(_, file, key):
        clock[0] += 1
        file.waited_seconds += waited
        return IntactSpan(key, KEYS_END if key else b"k", [])

    monkeypatch.setattr(first_pass, "verify_step", step_of_a_second)
    monkeypatch.setattr(first_pass, "time", SimpleNamespace(monotonic=lambda: clock[0], sleep=pauses.append))
    with open_data_file(path) as fd:
        assert len(list(first_pass.verify_paced(path, CachedFile(fd), b""))) == 2
    assert pauses == pytest.approx([pause, pause])


def test_every_read_counts_as_a_wait_where_the_page_cache_cannot_be_probed(path, monkeypatch):
    def unsupported(*_):
        raise OSError(errno.EOPNOTSUPP, "not supported")

    monkeypatch.setattr(page_cache, "read_without_waiting", unsupported)
    monkeypatch.setattr(page_cache, "Clock", SimpleNamespace(now=count().__next__))
    with open_data_file(path) as fd:
        file = CachedFile(fd)
        assert file.read([(0, 8), (PAGE_BYTES, 8)]) == [os.pread(fd, 8, 0), os.pread(fd, 8, PAGE_BYTES)]
    assert (file.waited_seconds, file.waits) == (2, 0)


def test_only_frequent_misses_make_a_store_cold():
    rate = MissRate(0)
    assert not any(rate.is_high(second, second) for second in range(100))
    assert rate.is_high(100 + COLD_MISSES, 100)
    assert rate.is_high(100 + COLD_MISSES, 100 + COLD_SECONDS)
    assert not rate.is_high(100 + COLD_MISSES, 100 + 2 * COLD_SECONDS)


@pytest.mark.parametrize(("reads_per_miss", "cold_share"), [(PROBES_PER_MISS // 2, 1.0), (10 * PROBES_PER_MISS, 0.1)])
def test_probes_are_in_proportion_to_misses(reads_per_miss, cold_share):
    rate = MissRate(0)
    probes = 0
    for reads in range(0, 1_000_000, 32):
        probes += 32 * rate.is_high(reads // reads_per_miss, reads / 20_000, probes)
    assert probes / reads == pytest.approx(cold_share, abs=0.01)


def test_only_work_for_the_writer_needs_a_pump(state):
    state.pump()
    state.first_row(prefix(1))
    assert not state.needs_pump
    state.put(prefix(1), b"\2", b"new")
    state.commit_batch(1, 2, None)
    assert state.needs_pump
    state.pump()
    assert not state.needs_pump
    state.flush()
    assert state.needs_pump


@pytest.mark.parametrize("is_portable_python", [False, True])
@pytest.mark.linux
def test_a_page_that_the_kernel_has_evicted_is_not_read_in_place(tmp_path, monkeypatch, is_portable_python):
    content = os.urandom(64 * PAGE_BYTES)
    path = tmp_path / "file"
    path.write_bytes(content)
    if any(os.strerror(errno.EOPNOTSUPP) in each for each in optional_calls.missing_features(path)):
        pytest.skip("this file system does not support RWF_NOWAIT")
    if is_portable_python:
        monkeypatch.delattr(os, "RWF_NOWAIT", raising=False)
    offset = 40 * PAGE_BYTES

    def read_cached():
        try:
            return file.read_one(offset, len(content) - offset)
        except NotCached:
            return None

    def misses_after_eviction():
        os.posix_fadvise(file.fd, 0, 0, os.POSIX_FADV_DONTNEED)
        return read_cached() is None

    with path.open("rb") as opened:
        os.fsync(opened)
        file = CachedFile(opened.fileno())
        file.may_wait = False
        wait_for("a miss", misses_after_eviction)
        wait_for("a hit", lambda: path.read_bytes()[offset:] == read_cached())


@pytest.mark.linux
def test_missing_features_are_named(path, monkeypatch):
    monkeypatch.delattr(os, "RWF_NOWAIT", raising=False)
    monkeypatch.delattr(os, "posix_fadvise")
    monkeypatch.setattr(optional_calls, "_find_preadv2", lambda: None)
    warnings = " ".join(optional_calls.missing_features(path / "data.mdb"))
    assert "os.posix_fadvise" in warnings and "RWF_NOWAIT" in warnings
