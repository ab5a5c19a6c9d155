"""The copies of a large value that the stores hold at one time. A memory budget has room for only a few of them."""

import os
import tracemalloc
from contextlib import closing, contextmanager

import pytest

from argosy.node.base.codec import encode_plain, encode_plain_parts
from argosy.node.base.config import MEMTABLE_BYTES_MAX
from argosy.node.protocol.events import GroupRecord, LogSynced
from argosy.node.raft.messages import Entry
from argosy.node.storage.state import writer_process
from argosy.node.storage.state.format import StateTrees
from argosy.node.storage.state.reader import FULL_SPAN
from argosy.node.storage.state.snapshot_export import write_fast_export
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import StateCommitter, WriterCommand, encode_pipe_frame
from tests.node.storage.log.log_store_support import LogHarness

SIZE = 4 << 20


@contextmanager
def at_most(copies, kept=0):
    """Check the peak of the memory that is allocated within the context, and how much of it remains.

    An encoded message counts as one and a half copies, because msgspec allocates spare room that it never touches.
    """
    tracemalloc.start()
    try:
        yield
        remaining, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak / SIZE < copies + 0.4 and remaining / SIZE < kept + 0.4


@pytest.mark.parametrize("sizes", [(), (0, 300), (SIZE,), (0, 23, 24, 256, 1 << 16, SIZE, *range(30))])
def test_parts_add_up_to_the_plain_encoding(sizes):
    fields, blobs = (1, 1 << 40, b"", [(2, 3)]), [os.urandom(each) for each in sizes]
    assert b"".join(encode_plain_parts(fields, blobs)) == encode_plain((*fields, blobs))


def test_log_store(tmp_path):
    log, entries = LogHarness(tmp_path), [Entry(1, 0, os.urandom(SIZE))]
    with closing(log.log_store), at_most(3.5, kept=1.5):
        assert log.write(GroupRecord(1, (1, 0, 0), 1, entries, None, False)) == LogSynced(1)
    with closing((log := LogHarness(tmp_path)).log_store):
        assert log.logs[1].entries == entries


def test_writer_and_export(tmp_path, monkeypatch):
    monkeypatch.setattr(writer_process.signal, "signal", lambda *_: None)
    monkeypatch.setattr(writer_process.signal, "setitimer", lambda *_: None)
    monkeypatch.setattr(writer_process, "READ_BYTES", SIZE // 32)
    with open(tmp_path / "commands", "w+b") as commands, open(tmp_path / "responses", "wb") as responses:
        for index, key in enumerate((b"d\1", b"a\1", b"b\1", b"c\1"), 1):
            rows = WriterCommand.ROWS, 2 * index - 1, [1], [index], [b"m"], b"\1", [key], [bytes(SIZE)]
            commands.write(encode_pipe_frame(rows) + encode_pipe_frame((WriterCommand.COMMIT, 2 * index)))
        commands.seek(0)
        with closing(StateCommitter(tmp_path)) as committer, at_most(3):
            writer_process._serve(committer, commands.fileno(), responses.fileno())
    trees = StateTrees(tmp_path, readonly=True)
    with closing(trees.environment), open(tmp_path / "export", "wb") as file, at_most(4.5):
        write_fast_export(trees, 1, *FULL_SPAN, file)
    assert (tmp_path / "export").stat().st_size > 4 * SIZE


def test_writer_reuses_its_read_buffer(tmp_path, monkeypatch):
    """A large block for each read fragments the heap, and the process then grows for hours under a steady load."""

    def start_tracing(*_):
        tracemalloc.start()
        return []

    monkeypatch.setattr(writer_process.signal, "signal", lambda *_: None)
    monkeypatch.setattr(StateCommitter, "handle", start_tracing)
    (tmp_path / "commands").write_bytes(encode_pipe_frame((WriterCommand.RETRY,)))
    with open(tmp_path / "commands", "rb") as commands, closing(StateCommitter(tmp_path)) as committer:
        try:
            writer_process._serve(committer, commands.fileno(), responses=-1)
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert 0 < peak < writer_process.READ_BYTES // 2


def test_bulk_read_ends_at_the_first_large_row(tmp_path):
    keys = [b"%02d" % number for number in range(20)]
    with closing(StateStore(tmp_path / "state", print)) as state:
        state.put_many(keys, b"\1", [b"small"] * 14 + [bytes(SIZE)] * 6)
        state.commit_batch(1, 1, b"m")
        state.wait_flushed()
        state.verify(*FULL_SPAN, 100)
        with at_most(1):
            found, _, resume, is_full = state.stored_rows(*FULL_SPAN, 1_000, 1 << 20)
        assert (found, resume, is_full) == ([key + b"\1" for key in keys[:14]], keys[14], True)


@pytest.mark.parametrize("is_bulk", [False, True])
def test_large_value_counts_towards_the_load_at_once(tmp_path, is_bulk, monkeypatch):
    with closing(StateStore(tmp_path, lambda _: None)) as state, monkeypatch.context() as patch:
        patch.setattr(state._writer, "poll", lambda _: [])  # A commit would bring the load back to 0.
        state.put(b"small", b"", b"value")
        state.commit_batch(1, 1, b"m")
        state.pump()
        if is_bulk:
            state.put_many([b"large"], b"", [bytes(SIZE)])
        else:
            state.put(b"large", b"", bytes(SIZE))
        state.commit_batch(1, 2, None)
        state.pump()
        assert state.load() * MEMTABLE_BYTES_MAX >= SIZE
