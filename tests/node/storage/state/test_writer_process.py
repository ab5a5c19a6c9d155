"""The writer's commits, tested in this process: they are atomic, ordered and synced, and the first error is fatal."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import lmdb
import pytest

from argosy.node.base.errors import DiskError, Malformed
from argosy.node.storage.state import writer_process
from argosy.node.storage.state.writer_process import (
    PipeFrameDecoder,
    StateCommitter,
    WriterCommand,
    WriterResponse,
    decode_chunk,
    encode_chunk,
    encode_pipe_frame,
)
from tests.node.storage.state.writer_process_support import rows_command, stored_rows
from tests.node.support.failing_fsync import run_with_failing_fsync, supported


@pytest.fixture
def path(tmp_path: Path) -> Iterator[Path]:
    (tmp_path / "state").mkdir()
    yield tmp_path / "state"


@pytest.fixture
def committer(path: Path) -> Iterator[StateCommitter]:
    committer = StateCommitter(path)
    yield committer
    committer.close()


def test_rows_are_invisible_until_the_commit(committer: StateCommitter) -> None:
    assert committer.handle(rows_command(1, {b"at": b"x", b"bt": b"y"}, {1: (5, b"m")})) == []
    assert committer.has_uncommitted
    assert stored_rows(committer) == {}
    assert committer.handle(rows_command(2, {b"at": None, b"ct": b""}, {1: (6, None), 2: (1, b"n")})) == []
    assert committer.handle((WriterCommand.COMMIT, 3)) == [(WriterResponse.COMMITTED, 3)]
    assert not committer.has_uncommitted
    assert stored_rows(committer) == {b"bt": b"\1y", b"ct": b"\1"}
    assert committer.trees.read_replica_states() == {1: (6, b"m"), 2: (1, b"n")}


def test_rows_are_not_committed_without_their_replica_state(committer: StateCommitter) -> None:
    committer.handle((WriterCommand.ROWS, 1, (1,), (1,), ("no bytes",), b"\1", (b"at",), (b"x",)))
    with pytest.raises(TypeError):
        committer.handle((WriterCommand.COMMIT, 2))
    assert stored_rows(committer) == {}
    assert committer.trees.read_replica_states() == {}


def test_deleted_rows_are_removed(committer: StateCommitter) -> None:
    committer.handle(rows_command(1, {b"%ct" % each: b"v" for each in b"abcdef"}, {1: (1, b"m")}))
    committer.handle((WriterCommand.COMMIT, 2))
    committer.handle(rows_command(3, {b"at": None, b"zt": None, b"ct": None, b"dt": b"w"}, {1: (2, None)}))
    committer.handle((WriterCommand.COMMIT, 4))
    assert stored_rows(committer) == {b"bt": b"\1v", b"dt": b"\1w", b"et": b"\1v", b"ft": b"\1v"}


def test_row_limit_triggers_a_commit_at_a_frame_boundary(
    committer: StateCommitter, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(writer_process, "ROWS_PER_COMMIT", 2)
    assert committer.handle(rows_command(1, {b"at": b"1"}, {1: (1, b"")})) == []
    assert committer.handle(rows_command(2, {b"bt": b"2", b"ct": b"3"}, {1: (2, None)})) == [
        (WriterResponse.COMMITTED, 2)
    ]
    assert committer.trees.read_replica_states() == {1: (2, b"")}


def test_last_committed_sequence_survives_a_restart(path: Path) -> None:
    first = StateCommitter(path)
    first.handle(rows_command(1, {b"at": b"1"}, {1: (1, b"")}))
    first.handle((WriterCommand.COMMIT, 2))
    first.handle(rows_command(3, {b"bt": b"1"}, {1: (2, b"")}))
    first.close()
    second = StateCommitter(path)
    assert second.sequence == 2
    assert stored_rows(second) == {b"at": b"\x011"}
    second.close()


def test_frame_is_not_committed_twice(committer: StateCommitter) -> None:
    committer.handle((WriterCommand.DESTROY, 4, 1, b"tombstone", None))
    with pytest.raises(AssertionError, match="sequences must increase"):
        committer.handle((WriterCommand.DESTROY, 4, 1, b"tombstone", None))


def test_restore_is_a_single_commit(committer: StateCommitter) -> None:
    committer.handle(
        rows_command(1, {b"%ct" % each: b"old" for each in b"abcdef"}, {1: (1, b"m"), 2: (1, b"n"), 3: (1, b"o")})
    )
    committer.handle((WriterCommand.COMMIT, 2))
    assert committer.handle((WriterCommand.RESTORE, 3, 1, 9, b"new", b"b", b"e", ((2, b"tombstone"),), 2)) == []
    assert committer.handle((WriterCommand.CHUNK, encode_chunk(b"\1", (b"bt",), (b"new",)))) == []
    assert len(stored_rows(committer)) == 6
    assert committer.handle((WriterCommand.CHUNK, encode_chunk(b"\2", (b"dxx",), (b"",)))) == [
        (WriterResponse.COMMITTED, 3)
    ]
    assert list(stored_rows(committer).items()) == [
        (b"at", b"\1old"), (b"bt", b"\1new"), (b"dxx", b"\2"), (b"et", b"\1old"), (b"ft", b"\1old"),
    ]  # fmt: skip
    assert committer.trees.read_replica_states() == {1: (9, b"new"), 2: (0, b"tombstone"), 3: (1, b"o")}


def test_large_restore_within_a_budget_fills_its_pages_and_frees_them(path: Path) -> None:
    committer, count = StateCommitter(path, memory_scale=0.1), writer_process.LARGE_SNAPSHOT_CHUNKS
    committer.handle(rows_command(1, {b"xt": b"later"}, {2: (1, b"m")}))
    committer.handle((WriterCommand.COMMIT, 2))
    environment, keys = committer._environment, [b"c%019d" % number for number in range(count * 2_000)]
    committer.handle((WriterCommand.RESTORE, 3, 1, 9, b"new", b"b", b"e", (), count))
    for start in range(0, len(keys), 2_000):
        part = keys[start : start + 2_000]
        responses = committer.handle((WriterCommand.CHUNK, encode_chunk(bytes(len(part)), part, part)))
    assert responses == [(WriterResponse.COMMITTED, 3)]
    with pytest.raises(lmdb.Error, match="closed"):
        environment.stat()
    committer.handle(rows_command(4, {b"yt": b"next"}, {2: (2, None)}))
    committer.handle((WriterCommand.COMMIT, 5))
    assert stored_rows(committer) == {key: b"\0" + key for key in keys} | {b"xt": b"\1later", b"yt": b"\1next"}
    with committer._environment.begin() as transaction:
        tree = transaction.stat(committer.trees.rows)
    row_bytes = 56  # The key, the stored value, and LMDB's header.
    assert len(keys) * row_bytes / (tree["leaf_pages"] * tree["psize"]) > 0.75
    committer.close()


def test_restore_with_an_invalid_chunk_changes_nothing(committer: StateCommitter) -> None:
    committer.handle(rows_command(1, {b"bt": b"old"}, {1: (1, b"m")}))
    committer.handle((WriterCommand.COMMIT, 2))
    committer.handle((WriterCommand.RESTORE, 3, 1, 9, b"new", b"b", b"e", (), 2))
    committer.handle((WriterCommand.CHUNK, encode_chunk(b"\1", (b"ct",), (b"new",))))
    with pytest.raises(Malformed, match="outside"):
        committer.handle((WriterCommand.CHUNK, encode_chunk(b"\1", (b"et",), (b"beyond",))))
    assert stored_rows(committer) == {b"bt": b"\1old"}
    assert committer.trees.read_replica_states() == {1: (1, b"m")}


def test_restore_clears_a_span_past_the_last_row(committer: StateCommitter) -> None:
    committer.handle(rows_command(1, {b"%ct" % each: b"old" for each in b"abc"}, {1: (1, b"m")}))
    committer.handle((WriterCommand.COMMIT, 2))
    assert committer.handle((WriterCommand.RESTORE, 3, 1, 2, b"m", b"b", b"\xff", (), 0)) == [
        (WriterResponse.COMMITTED, 3)
    ]
    assert stored_rows(committer) == {b"at": b"\1old"}


@pytest.mark.parametrize("damage", [lambda chunk: chunk[:-1], lambda chunk: b"1234" + chunk[4:], lambda _: b""])
def test_corrupt_chunk_is_rejected(damage: object) -> None:
    chunk = encode_chunk(b"\1\1", (b"at", b"bt"), (b"x", b"y"))
    assert decode_chunk(chunk, b"a", b"c") == (b"\1\1", (b"at", b"bt"), (b"x", b"y"))
    assert callable(damage)
    with pytest.raises(Malformed):
        decode_chunk(damage(chunk), b"a", b"c")


def test_chunk_with_columns_of_different_lengths_is_rejected() -> None:
    with pytest.raises(Malformed, match="columns"):
        decode_chunk(encode_chunk(b"\1", (b"at", b"bt"), (b"x", b"y")), b"a", b"c")


def test_pipe_frames_decode_from_any_split_of_the_stream() -> None:
    stream = b"".join(encode_pipe_frame((WriterCommand.COMMIT, number)) for number in range(50))
    for size in (1, 3, 7, len(stream)):
        decoder = PipeFrameDecoder()
        frames = [
            each for offset in range(0, len(stream), size) for each in decoder.feed(stream[offset : offset + size])
        ]
        assert frames == [(2, number) for number in range(50)]


def test_full_map_fails_cleanly_and_keeps_earlier_commits(path: Path) -> None:
    committer = StateCommitter(path, map_bytes=400_000)
    committed = 0
    with pytest.raises(DiskError, match="MDB_MAP_FULL"):
        for step in range(1, 20):
            committer.handle(
                rows_command(2 * step, {b"%c%ct" % (step, each): bytes(1500) for each in range(20)}, {1: (step, b"m")})
            )
            committer.handle((WriterCommand.COMMIT, 2 * step + 1))
            committed = step
    committer.close()
    reopened = StateCommitter(path)
    assert reopened.trees.read_replica_states() == {1: (committed, b"m")}
    assert len(stored_rows(reopened)) == 20 * committed
    assert committed > 1
    reopened.close()


@pytest.mark.skipif(not supported, reason="needs seccomp")
def test_every_commit_syncs_and_reports_a_failed_sync(tmp_path: Path) -> None:
    (tmp_path / "state").mkdir()
    first, buffered, error = run_with_failing_fsync("writer", tmp_path / "state")
    assert first == f"[({WriterResponse.COMMITTED!r}, 1)]"
    assert buffered == "[]"
    assert f"a commit to the state store {tmp_path / 'state'} failed" in error
    assert "Input/output error" in error


def test_reader_of_a_killed_process_does_not_make_the_file_grow(committer: StateCommitter, path: Path) -> None:
    code = "import lmdb, os, sys; held = lmdb.open(sys.argv[1], readonly=True).begin(); os.kill(os.getpid(), 9)"
    assert subprocess.run([sys.executable, "-c", code, path], check=False).returncode == -9
    for sequence in range(1, 60, 2):
        committer.handle(rows_command(sequence, {b"at": bytes([sequence]) * 100_000}, {1: (sequence, b"m")}))
        committer.handle((WriterCommand.COMMIT, sequence + 1))
    assert committer._environment.info()["last_pgno"] * committer._environment.stat()["psize"] < 1_500_000


def test_a_large_commit_reuses_the_pages_that_the_previous_one_has_freed(committer: StateCommitter, path: Path) -> None:
    keys = [b"%05d" % number for number in range(writer_process.LARGE_COMMIT_ROWS)]
    sizes = []
    for sequence in range(1, 9, 2):
        committer.handle(
            (WriterCommand.ROWS, sequence, [1], [1], [None], bytes(len(keys)), keys, [bytes(400)] * len(keys))
        )
        committer.handle((WriterCommand.COMMIT, sequence + 1))
        sizes.append((path / "data.mdb").stat().st_size)
    assert sizes[-1] < 2.2 * sizes[0]
