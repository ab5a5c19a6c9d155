"""The state store of a node with a memory budget."""

import os
import signal
import tracemalloc
from contextlib import closing

import pytest

from argosy.node.protocol.events import SnapshotRestored, StateFlushed
from argosy.node.storage.state import chunk_file
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import ROWS_PER_COMMIT_MIN, encode_chunk
from tests.node.support.state_helpers import FULL_SPAN, scan_all, wait_for

MIB = 1 << 20
CHUNKS = 24


@pytest.fixture
def state(tmp_path):
    with closing(StateStore(tmp_path / "state", print, memory_scale=1 / 32)) as store:
        yield store


@pytest.mark.parametrize(("rows", "size"), [(ROWS_PER_COMMIT_MIN, 1), (2_000, 1_500)])
def test_small_memtable_is_flushed_without_waiting_for_a_timer(state, rows, size):
    os.kill(state._writer.pid, signal.SIGSTOP)
    state.put_many([b"%06d" % number for number in range(rows)], b"\1", [bytes(size)] * rows)
    state.commit_batch(1, 1, b"m")
    state.pump()
    load, memtables = state.load(), state.memtable_count()
    os.kill(state._writer.pid, signal.SIGCONT)
    assert load > 0.25 and memtables == 2
    assert wait_for(state, StateFlushed) == [StateFlushed(((1, 1),))]


@pytest.mark.long
@pytest.mark.parametrize("has_room", [True, False])
def test_snapshot_stays_out_of_memory_if_the_disk_has_room_and_survives_the_writer(state, monkeypatch, has_room):
    monkeypatch.setattr(chunk_file, "FREE_BYTES_MIN", 0 if has_room else 1 << 62)
    tracemalloc.start()
    try:
        chunks = state.new_chunk_list()
        for number in range(CHUNKS):
            chunks.append(encode_chunk(b"\1", [b"%02d\1" % number], [bytes([number]) * MIB]))
        state.restore(1, 1, b"m", *FULL_SPAN, chunks)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert (peak < CHUNKS * MIB // 2) == has_room
    os.kill(state._writer.pid, signal.SIGKILL)
    assert wait_for(state, SnapshotRestored) == [SnapshotRestored(1)]
    assert scan_all(state) == [(b"%02d" % number, b"\1", bytes([number]) * MIB) for number in range(CHUNKS)]
    assert state.load() == 0
