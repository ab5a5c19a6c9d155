"""The LMDB file format, and memory maps under an address space limit."""

import os
import subprocess
import sys
from pathlib import Path
from random import Random

import lmdb
import pytest

import argosy
from argosy.node.base.errors import DiskError
from argosy.node.storage.disk.lmdb_pages import check_pages

ROWS = {b"%03d" % number: bytes([number]) * (number * 40) for number in range(200)}
WRITE = "import argosy, sys\nwith argosy.open(sys.argv[1]) as db: db['key'] = 'value'"


def run(script: str, data: Path, limit_mib: int = 0, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", script, str(data)]
    if limit_mib:
        command = ["sh", "-c", f'ulimit -v {limit_mib << 10} && exec "$@"', "sh", *command]
    return subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, timeout=120, check=False)


def test_lmdb_version_variable_does_not_change_the_file_format(tmp_path: Path):
    result = run(WRITE, tmp_path, LMDB_DEFAULT_LIB_VERSION="1")
    assert (result.returncode, result.stderr) == (0, "")
    for part in ("journal", "state"):
        check_pages(tmp_path / part / "data.mdb", check_leaves=True)
    with argosy.open(tmp_path) as db:
        assert db["key"] == b"value"


def rewrite_in_format_3(directory: Path, names: tuple[bytes | None, ...]) -> None:
    other = directory.with_name("other")
    with (
        lmdb.open(str(directory), max_dbs=3) as source,
        lmdb.open(str(other), max_dbs=3, map_size=1 << 30, lib_version=1) as target,
    ):
        for name in names:
            with source.begin(db=source.open_db(name)) as reading:
                rows = list(reading.cursor())
            with target.begin(write=True, db=target.open_db(name)) as writing:
                writing.cursor().putmulti(rows)
    for file in other.iterdir():
        file.replace(directory / file.name)
    other.rmdir()


@pytest.fixture
def format_3(tmp_path: Path) -> Path:
    with argosy.open(tmp_path) as db:
        db.batch(ROWS.items())
    rewrite_in_format_3(tmp_path / "journal", (None,))
    rewrite_in_format_3(tmp_path / "state", (b"rows", b"marks", b"digests"))
    return tmp_path


def test_directory_in_format_3_is_converted_once(format_3: Path, caplog):
    (format_3 / "state" / "converted").mkdir()
    (format_3 / "state" / "converted" / "data.mdb").write_bytes(b"left by an interrupted conversion")
    for conversions in (1, 0):
        caplog.clear()
        with argosy.open(format_3) as db:
            assert dict(db.scan()) == ROWS
        assert caplog.text.count("journal/data.mdb from LMDB data format 3") == conversions


def test_truncated_format_3_file_is_reported_and_unchanged(format_3: Path):
    file = format_3 / "state" / "data.mdb"
    os.truncate(file, file.stat().st_size // 2)
    before = file.read_bytes()
    with pytest.raises(DiskError, match="format 3 and is corrupt"), argosy.open(format_3):
        pass
    assert file.read_bytes() == before


@pytest.mark.long
def test_directory_opens_under_an_address_space_limit(tmp_path: Path):
    with argosy.open(tmp_path / "old") as db:  # Its meta pages record the full map size.
        db["other"] = "value"
    for name in ("old", "new"):
        result = run(WRITE, tmp_path / name, limit_mib=1024)
        assert (result.returncode, result.stderr) == (0, "")


FILL = """
import argosy, random, sys
from argosy.node.storage.state import writer_client
assert callable(writer_client.map_size)
writer_client.map_size = lambda *_: 4 << 20
with argosy.open(sys.argv[1]) as db:
    for number in range(8):
        db[str(number)] = random.Random(number).randbytes(1 << 20)
"""


@pytest.mark.long
def test_full_map_reports_the_limit_and_loses_nothing(tmp_path: Path):
    result = run(FILL, tmp_path, limit_mib=1024)
    assert "outgrown its memory map under `ulimit -v 1048576`" in result.stderr
    with argosy.open(tmp_path) as db:
        assert db["0"] == Random(0).randbytes(1 << 20)
