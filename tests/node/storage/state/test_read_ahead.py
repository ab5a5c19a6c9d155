"""Cold scans and huge rows request their own pages in advance, and other reads request nothing."""

import os
from itertools import count

import pytest

from argosy.node.storage.state.cold import read_ahead
from argosy.node.storage.state.store import StateStore

HUGE = b"huge" * 100_000
SCANS = {
    "forward": lambda state, *span: list(state.first_rows(*span)),
    "reverse": lambda state, *span: list(state.first_rows(*span, reverse=True)),
    "bulk": lambda state, *span: state.stored_rows(*span, 4_096, 1 << 24),
    "all rows": lambda state, *span: list(state.scan(*span)),
}


def prefix(number):
    return b"k%04d" % number


def value(number):
    """Return a value that lies in its leaf, or from 1,000 on in pages of its own."""
    return b"<%04d>" % number * (150 if number < 1_000 else 500)


@pytest.fixture(scope="module")
def state(tmp_path_factory):
    state = StateStore(tmp_path_factory.mktemp("node") / "state", print)
    rows = [(prefix(number), b"\3", value(number)) for number in range(2_000)]
    state.bootstrap([*rows, (b"z", b"\3", HUGE)], {1: (1, b"state")})
    yield state
    state.close()


@pytest.fixture
def requested(monkeypatch):
    """Pretend that page faults keep occurring, and collect the contents of the requested pages."""
    found = bytearray()
    monkeypatch.setattr(read_ahead, "major_faults", count(step=4).__next__)
    monkeypatch.setattr(os, "POSIX_FADV_WILLNEED", 3, raising=False)
    monkeypatch.setattr(
        os, "posix_fadvise", lambda fd, at, size, _: found.extend(os.pread(fd, size, at)), raising=False
    )
    return found


@pytest.mark.parametrize("name", SCANS)
@pytest.mark.parametrize("first", [200, 1_200])
def test_cold_scan_requests_the_rest_of_its_span(state, requested, name, first):
    SCANS[name](state, prefix(first), prefix(first + 400))
    assert all(value(number) in requested for number in range(first + 120, first + 280, 7))
    assert value(first - 20) not in requested and value(first + 420) not in requested


def test_point_reads_and_short_or_cached_scans_request_nothing(state, requested, monkeypatch):
    for number in range(1_500):
        assert state.get(prefix(number), b"\3") == value(number)
    for scan in SCANS.values():
        scan(state, prefix(100), prefix(130))
    monkeypatch.setattr(read_ahead, "major_faults", lambda: 7)
    for scan in SCANS.values():
        scan(state, prefix(0), prefix(1_500))
    assert not requested


def test_huge_row_is_requested_whole_once_it_was_verified_or_written(state, requested):
    state._read_ahead.huge_rows.clear()
    state.verify(b"", b"\xff", 1_000)
    assert state.first_row(b"z") == (b"\3", HUGE)
    assert HUGE in requested
    state.put(b"z", b"\3", HUGE.upper())
    state.commit_batch(1, 2, None)
    state.wait_flushed()
    assert state.get(b"z", b"\3") in requested


def test_huge_row_of_a_verified_store_is_known_from_its_first_read(state, requested):
    state.verify(b"", b"\xff", 1_000)
    state._read_ahead.huge_rows.clear()  # A store stays verified across a clean restart.
    state.get(b"z", b"\3")
    assert not requested
    assert state.get(b"z", b"\3") in requested
