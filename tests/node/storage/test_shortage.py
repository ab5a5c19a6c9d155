"""A lack of memory, descriptors or the zstd module is never taken for damage."""

import errno
import os
import subprocess
import sys
from contextlib import closing, contextmanager

import lmdb
import pytest
from click.testing import CliRunner

import argosy
from argosy.cli import main
from argosy.node.base.compression import zstd
from argosy.node.base.coroutine import Sleep
from argosy.node.protocol.events import SnapshotExported
from argosy.node.raftstore import scrub
from argosy.node.storage.disk.lmdb_btree import TreeReader
from argosy.node.storage.disk.suspect_marker import is_suspect
from argosy.node.storage.integrity import inspection
from argosy.node.storage.state.compressed_chunks import compress_chunk
from argosy.node.storage.state.local_writers import InlineWriter
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import decode_chunk, encode_chunk
from argosy.testing import cluster
from tests.node.support.state_helpers import FULL_SPAN

VALUE = b"one line of a long log file\n" * 100


def failing(error):
    def fail(*_, **__):
        raise error

    return fail


@contextmanager
def zstd_without_memory():
    with pytest.MonkeyPatch.context() as patch:
        error = zstd.ZstdError("Unable to decompress Zstandard data: Allocation error : not enough memory")
        patch.setattr(zstd, "ZstdDecompressor", failing(error))
        yield


@pytest.fixture
def events():
    return []


@pytest.fixture
def state(tmp_path, events):
    with closing(StateStore(tmp_path / "state", events.append, InlineWriter)) as store:
        store.may_compress = True
        store.put(b"key", b"\1", VALUE)
        store.commit_batch(1, 1, b"state")
        store.wait_flushed()
        yield store


@pytest.mark.linux
def test_the_library_reports_a_failed_allocation_in_the_expected_words():
    code = """
import resource
from argosy.node.base.compression import Compressor, decompress
frame = Compressor().compress(bytes(4 << 20))
used = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
resource.setrlimit(resource.RLIMIT_AS, (used + (300 << 10), resource.getrlimit(resource.RLIMIT_AS)[1]))
try:
    decompress(frame, 4 << 20)
except MemoryError as error:
    print(error)
"""
    environment = os.environ | {"MALLOC_MMAP_THRESHOLD_": "65536"}  # Freed blocks must not serve the allocation.
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, env=environment, check=True)
    assert "zstd has run out of memory" in result.stdout


def test_reads_scrubs_and_exports_work_again_after_a_lack_of_memory(state, tmp_path, events):
    with zstd_without_memory():
        for read in lambda: state.get(b"key", b"\1"), lambda: state.verify(*FULL_SPAN, 1):
            with pytest.raises(MemoryError):
                read()
        state.export_snapshot(7, 1, *FULL_SPAN)
    assert events == [SnapshotExported(7, 0, b"", ())] and not is_suspect(tmp_path / "state")
    assert state.get(b"key", b"\1") == VALUE


@pytest.mark.parametrize(
    ("error", "raised"),
    [
        (lmdb.MemoryError("mdb_txn_begin"), MemoryError),
        (lmdb.ReadersFullError("mdb_txn_begin"), argosy.DiskError),
        (lmdb.CorruptedError("mdb_cursor_get"), argosy.CorruptionError),
    ],
)
def test_only_some_errors_of_lmdb_are_damage(state, tmp_path, monkeypatch, error, raised):
    monkeypatch.setattr(state, "_seek", failing(error))
    with pytest.raises(raised):
        state.get(b"key", b"\1")
    assert is_suspect(tmp_path / "state") == state.is_corrupt == (raised is argosy.CorruptionError)


def test_an_inspection_that_runs_short_has_no_verdict(state, tmp_path, monkeypatch):
    with zstd_without_memory(), pytest.raises(argosy.DiskError, match="no sign of damage"):
        inspection.inspect_state(tmp_path / "state")
    monkeypatch.setattr(inspection, "check_pages", failing(OSError(errno.EMFILE, "Too many open files")))
    with pytest.raises(argosy.DiskError, match="no sign of damage"):
        inspection.inspect_state(tmp_path / "state")


def test_an_offline_check_that_runs_short_reports_no_damage(tmp_path):
    with argosy.open(tmp_path) as db:
        db["key"] = VALUE
    with zstd_without_memory():
        result = CliRunner().invoke(main, ["check", "--data", str(tmp_path), "--json"])
    assert result.exit_code and "no sign of damage" in result.output and '"damaged"' not in result.output


def test_a_repair_that_runs_short_drops_no_row(state, tmp_path, monkeypatch):
    with inspection.open_data_file(tmp_path / "state") as fd:
        survivors = inspection.SurvivingRows(TreeReader(fd), b"rows", has_long_keys=False)
        with zstd_without_memory(), pytest.raises(MemoryError):
            list(survivors.rows())
        monkeypatch.setattr(survivors._reader, "_read_page", failing(OSError(errno.ENOMEM, "Cannot allocate memory")))
        with pytest.raises(MemoryError):
            list(survivors.rows())


def test_the_scrub_repeats_a_step_that_ran_out_of_memory(monkeypatch):
    with cluster(nodes=1, seed=1, network="random") as simulated:
        store = simulated._get_node(1).store
        with monkeypatch.context() as patch:
            patch.setattr(store.state, "verify", failing(MemoryError()))
            steps = store.scrubber._verify_slowly(b"")
            assert next(steps) == Sleep(scrub.SHORTAGE_PAUSE_SECONDS)
        assert Sleep(scrub.SHORTAGE_PAUSE_SECONDS) not in list(steps)


def test_a_snapshot_and_a_backup_are_not_called_damaged(tmp_path):
    chunk = compress_chunk(encode_chunk(b"\1", [b"key\1"], [VALUE]))
    with argosy.open(tmp_path / "data") as db:
        db["key"] = VALUE
        db.backup(tmp_path / "backups")
    with zstd_without_memory():
        for read in lambda: decode_chunk(chunk, *FULL_SPAN), lambda: argosy.verify_backup(tmp_path / "backups"):
            with pytest.raises(MemoryError):
                read()


@pytest.mark.parametrize(
    "call",
    [
        "argosy.open(path).__enter__()",
        "argosy.verify_backup(path)",
        "sys.argv[1:] = 'put', 'k', 'v', '--data', path; import argosy.__main__",
    ],
)
def test_a_python_without_zstd_gets_the_remedy(tmp_path, call):
    code = f"""
import sys
sys.modules["_zstd"] = None
import argosy
path = {str(tmp_path / "data")!r}
try:
    {call}
except argosy.NodeError as error:
    sys.exit(str(error))
"""
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert "Argosy needs zstd" in result.stderr and "Traceback" not in result.stderr
    assert not (tmp_path / "data").exists()
