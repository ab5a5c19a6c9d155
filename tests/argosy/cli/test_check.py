"""Tests of `argosy check --data`, and of an embedded database with a corrupt file."""

import json
import shutil
from pathlib import Path
from random import Random

import lmdb
import pytest
from click.testing import CliRunner

import argosy
from argosy.cli import main
from argosy.cli.check import check_directory
from argosy.node.base.errors import NodeError
from argosy.node.storage.state.format import DIGESTS_TREE, TREES
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from tests.node.support import corruption

ROWS = {b"key%04d" % number: b"%d" % number * (2000 if number % 97 == 0 else 5) for number in range(600)}
SPLIT_KEY = USER_SPACE + b"key0300"  # The first key of range 2.


@pytest.fixture(scope="module")
def template(tmp_path_factory) -> Path:
    directory = tmp_path_factory.mktemp("template") / "data"
    with argosy.open(directory) as db:
        db.batch(ROWS.items())
        db._runner.run(db._core.router.call_pd(AdminSplit(SPLIT_KEY), 10.0))
    for number in range(3):  # Later commits leave free pages and older versions behind.
        with argosy.open(directory) as db:
            db[b"key%04d" % number] = ROWS[b"key%04d" % number]
    return directory


@pytest.fixture
def data(template, tmp_path) -> Path:
    return Path(shutil.copytree(template, tmp_path / "data"))


def check(data: Path, *options: str):
    return CliRunner().invoke(main, ["check", "--data", str(data), *options])


def content(data: Path) -> dict[bytes, bytes]:
    with argosy.open(data) as db:
        return dict(db.scan())


def test_intact_data_directory_passes(data):
    result = check(data)
    assert result.exit_code == 0
    assert result.output.startswith("no damage: checked ")
    assert "2 ranges and the placement driver" in result.output


def test_check_names_the_damaged_range_and_changes_nothing(data):
    corruption.flip_value(data / "state", SPLIT_KEY)
    before = (data / "state" / "data.mdb").read_bytes()
    result = check(data)
    assert result.exit_code == 1
    assert result.output.startswith("DAMAGED: range 2 (key0300 to ")
    report = json.loads(check(data, "--json").output)
    assert (report["sound"], [each["range"] for each in report["damaged"]]) == (False, [2])
    assert report["damaged"][0]["start_name"] == "key0300"
    assert (data / "state" / "data.mdb").read_bytes() == before


def test_corrupt_single_node_fails_clearly_and_can_be_salvaged(data, tmp_path):
    corruption.flip_key(data / "state", USER_SPACE + b"key0450")
    with argosy.open(data) as db, pytest.raises(NodeError, match=r"^\S+ is corrupt: .*`argosy check --data"):
        db.get(b"key0450")
    with pytest.raises(NodeError, match=r"range 2 lost data .* only copy. Nothing was changed. .* --salvage-to"):
        content(data)
    result = check(data, "--salvage-to", str(tmp_path / "salvaged"))
    assert (result.exit_code, "keys may be missing" in result.output) == (1, True)
    assert content(tmp_path / "salvaged") == {key: value for key, value in ROWS.items() if key != b"key0450"}
    assert check(tmp_path / "salvaged").exit_code == 0
    assert "already exists" in check(data, "--salvage-to", str(tmp_path / "salvaged")).output


def test_single_node_repairs_damage_that_loses_no_rows(data):
    corruption.flip_value(data / "state", b"s", DIGESTS_TREE)
    assert "no range has lost data" in check(data).output
    assert content(data) == ROWS
    assert check(data).exit_code == 0
    assert [each.name for each in (data / "state").glob("*.mdb") if each.name.startswith("corrupt")] == []


def test_damaged_log_store_is_reported(data):
    (data / "journal" / "data.mdb").write_bytes(bytes(8192))
    result = check(data)
    assert (result.exit_code, result.output.startswith("DAMAGED: the data directory: ")) == (1, True)


def test_data_directory_in_use_is_not_checked(data):
    with argosy.open(data):
        result = check(data)
    assert (result.exit_code, "check its cluster with --connect" in result.output) == (1, True)


def lmdb_rows(state: Path):
    """Return the rows as LMDB itself reads them, both by cursor and by lookup."""
    with lmdb.open(str(state), max_dbs=len(TREES), readonly=True, lock=False) as environment:
        trees = [environment.open_db(name, create=False) for name in TREES]
        with environment.begin() as transaction:
            rows = [(tree, row) for tree in trees for row in transaction.cursor(db=tree)]
            return [(row, transaction.get(row[0], db=tree)) for tree, row in rows]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_each_flipped_bit_is_harmless_or_reported(template, data, seed):
    """The four seeds make 1,000 flips. Half of them hit the first bytes of a page, where its structure is."""
    rng, file = Random(seed), data / "state" / "data.mdb"
    original, expected, reported = file.read_bytes(), lmdb_rows(data / "state"), 0
    for _ in range(250):
        offset = rng.randrange(len(original))
        offset = offset if rng.random() < 0.5 else offset // 4096 * 4096 + rng.randrange(160)
        flipped = bytearray(original)
        flipped[offset] ^= 1 << rng.randrange(8)
        file.write_bytes(flipped)
        if not check_directory(data).ok:
            reported += 1
        # LMDB chose the previous commit, and replaying the log restores the rest.
        elif lmdb_rows(data / "state") != expected:
            assert content(data) == ROWS, offset
            shutil.copytree(template, data, dirs_exist_ok=True)
    assert 50 < reported < 250
