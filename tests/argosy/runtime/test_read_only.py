"""Tests of `argosy.open(read_only=True)`."""

import subprocess
import sys
from contextlib import closing
from dataclasses import replace

import pytest
from click.testing import CliRunner

import argosy
import argosy.dbapi
from argosy.cli import main
from argosy.node.storage.disk.data_dir import open_stopped_data_dir
from argosy.runtime.housekeeping import local_catalog


def fingerprint(path):
    return {each: (each.stat().st_ctime_ns, each.is_file() and each.read_bytes()) for each in [path, *path.rglob("*")]}


@pytest.fixture(params=["closed", "killed"])
def written(tmp_path, request):
    with argosy.open(tmp_path / "data") as db:
        db.split("m")
        with closing(argosy.dbapi.connect(db, autocommit=True)) as connection:
            connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
            connection.execute("INSERT INTO t VALUES (7)")
        db.run(lambda tx: [tx.put(key, "1") for key in "az"])
        if request.param == "killed":
            db.runner.loop.stop_reason = "killed"
    return tmp_path / "data"


@pytest.fixture
def unchanged(written):
    before = fingerprint(written)
    yield written
    assert fingerprint(written) == before


def test_reads_work_and_every_write_is_refused(unchanged):
    writes = [
        lambda: db.put("a", "2"),
        lambda: db.put("a", "2", ttl=5),
        lambda: db.add("a"),
        lambda: db.delete("a"),
        lambda: db.run(lambda tx: tx.put("a", "2")),
        lambda: db.run(lambda tx: [tx.put(key, "2") for key in "az"]),
        lambda: db.lock("job").acquire(),
        lambda: db.split("c"),
        lambda: db.next_id(),
        lambda: next(iter(db.watch("a"))),
    ]
    with argosy.open(unchanged, read_only=True) as db, closing(argosy.dbapi.connect(db, autocommit=True)) as connection:
        for write in writes:
            with pytest.raises(argosy.PermissionDenied, match="read-only"):
                write()
        for statement in "INSERT INTO t VALUES (8)", "DROP TABLE t":
            with pytest.raises(argosy.dbapi.Error, match="read-only"):
                connection.execute(statement)
        assert list(db.scan()) == [(b"a", b"1"), (b"z", b"1")]
        assert connection.execute("SELECT * FROM t").fetchall() == [(7,)]


async def test_the_async_api_refuses_writes_too(unchanged):
    async with argosy.open(unchanged, read_only=True) as db:
        with pytest.raises(argosy.PermissionDenied):
            await db.put("a", "2")
        assert await db.get("a") == b"1"


def test_commands(unchanged, tmp_path):
    for arguments, shown in [
        (["get", "a"], "1"),
        (["scan"], "z"),
        (["sql", "-c", "SELECT * FROM t"], "7"),
        (["backup", "create", str(tmp_path / "backups")], "full"),
    ]:
        result = CliRunner().invoke(main, [*arguments, "--data", str(unchanged), "--read-only"])
        assert result.exit_code == 0 and shown in result.output.lower(), result.output


@pytest.mark.sampled(every=2)
def test_readers_share_the_directory_and_exclude_writers(written):
    with argosy.open(written, read_only=True):
        command = [sys.executable, "-m", "argosy", "get", "a", "--data", written, "--read-only"]
        assert subprocess.check_output(command) == b"1"
        with pytest.raises(argosy.DirectoryInUse, match="read-only"):
            argosy.open(written)
        with pytest.raises(argosy.DirectoryInUse, match="this process"):
            argosy.open(written, read_only=True)
    with argosy.open(written), pytest.raises(argosy.DirectoryInUse):
        argosy.open(written, read_only=True)
    with pytest.raises(argosy.DirectoryError):
        argosy.open(written / "missing", read_only=True)
    assert not (written / "missing").exists()


def test_a_node_with_a_peer_is_refused(written):
    with closing(open_stopped_data_dir(written)) as directory:
        directory.write_identity(replace(directory.identity, peers=((2, "127.0.0.1:0"),)))
    with pytest.raises(argosy.DirectoryError, match="cannot be opened read-only"):
        argosy.open(written, read_only=True)


@pytest.mark.parametrize("read_only", [False, True])
def test_only_a_writer_merges_idle_ranges(written, read_only):
    def has_candidates_after_a_day():
        view = local_catalog(db.runner.loop._store).refresh_view()
        view.now += 86_400
        return bool(list(view.idle_pairs()))
        yield

    with argosy.open(written, read_only=read_only) as db:
        while db.status().leaderless:
            pass
        assert db.runner.run(has_candidates_after_a_day()) != read_only


@pytest.mark.sampled(every=2)
def test_later_writes_follow_the_timestamps_of_a_reader(written, tmp_path):
    with argosy.open(written, read_only=True) as db:
        for _ in range(100):
            with db.transaction() as tx:
                tx.get("a")
        assert db.backup(tmp_path / "backups") == db.backup(tmp_path / "backups")
    with argosy.open(written) as db:
        assert db.put("a", "2") > tx.timestamp
    with argosy.open(written, read_only=True) as db:
        db.backup(tmp_path / "backups")
    argosy.restore(tmp_path / "backups", tmp_path / "restored")
    with argosy.open(tmp_path / "restored") as db:
        assert list(db.scan()) == [(b"a", b"2"), (b"z", b"1")]


def test_sequence_gives_no_value_that_the_next_writer_would_repeat(tmp_path):
    with argosy.open(tmp_path) as db, closing(argosy.dbapi.connect(db, autocommit=True)) as connection:
        connection.execute("CREATE SEQUENCE s")
    with (
        argosy.open(tmp_path, read_only=True) as db,
        closing(argosy.dbapi.connect(db, autocommit=True)) as connection,
        pytest.raises(argosy.dbapi.Error, match="read-only"),
    ):
        connection.execute("SELECT nextval('s')")
