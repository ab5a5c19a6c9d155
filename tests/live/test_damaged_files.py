"""A data directory with damaged files is not opened. A one-line error names the file, and nothing is changed."""

import os
import shutil
from pathlib import Path

import pytest

import argosy
from argosy.node.base.errors import NodeError
from tests.live.cluster_support import refused_start

PAGE = 4096


@pytest.fixture(scope="module")
def intact_data(tmp_path_factory):
    directory = tmp_path_factory.mktemp("intact") / "data"
    with argosy.open(directory) as db:
        for number in range(200):
            db[b"%04d" % number] = b"value %d" % number
    return directory


@pytest.fixture
def data(intact_data, tmp_path):
    return Path(shutil.copytree(intact_data, tmp_path / "data"))


def open_error(data: Path) -> str:
    """Return the error from opening the data directory."""
    with pytest.raises(NodeError) as caught, argosy.open(data):
        pass
    return str(caught.value)


def content(directory: Path) -> dict[str, bytes]:
    return {each.name: each.read_bytes() for each in sorted(directory.iterdir()) if each.name == "data.mdb"}


def truncate_half(file: Path) -> None:
    os.truncate(file, file.stat().st_size // PAGE // 2 * PAGE)


def empty(file: Path) -> None:
    os.truncate(file, 0)


def replace(file: Path) -> None:
    file.write_bytes(b"Dear Anna, " * 10_000)


def overwrite_pages(file: Path) -> None:
    """Overwrite part of every page except the first two."""
    stored = bytearray(file.read_bytes())
    for page in range(2 * PAGE, len(stored), PAGE):
        stored[page + 8 : page + 24] = b"\xff" * 16
    file.write_bytes(stored)


@pytest.mark.parametrize("part", ["journal", "state"])
@pytest.mark.parametrize("damage", [truncate_half, empty, replace, overwrite_pages])
def test_error_names_the_damaged_file(data, part, damage):
    damage(data / part / "data.mdb")
    before = content(data / part)
    line = open_error(data)
    assert str(data / part / "data.mdb") in line
    assert "join again" in line
    assert "\n" not in line
    assert content(data / part) == before


def test_cli_prints_the_same_error_in_one_line(data):
    truncate_half(data / "journal" / "data.mdb")
    assert open_error(data) in refused_start(data)


def test_missing_log_store_is_not_recreated(data):
    shutil.rmtree(data / "journal")
    line = open_error(data)
    assert "is missing" in line
    assert str(data / "journal") in line


def test_missing_identity_does_not_create_a_new_node(data):
    (data / "identity").unlink()
    assert "identity is missing" in open_error(data)


def test_undamaged_copy_opens(data):
    with argosy.open(data) as db:
        assert db[b"0007"] == b"value 7"
