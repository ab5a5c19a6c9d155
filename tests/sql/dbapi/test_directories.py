"""Tests of DB-API connections that name the same data directory."""

import gc
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

import argosy
from argosy import dbapi
from argosy.dbapi import directories
from argosy.runtime.local_node import LocalNode

WAIT_SECONDS = 60


def create(path, **options):
    connection = dbapi.connect(path, autocommit=True, **options)
    connection.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    connection.execute("INSERT INTO t VALUES (1)")
    return connection


def keys(connection):
    return [k for (k,) in connection.execute("SELECT k FROM t")]


def is_in_use(path):
    try:
        with argosy.open(path):
            return False
    except argosy.DirectoryError:
        return True


def test_every_spelling_shares_one_node_until_the_last_close(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    path = tmp_path / "data"
    first = create("data")
    (tmp_path / "link").symlink_to(path)
    monkeypatch.chdir(path)
    others = [dbapi.connect(each) for each in (path, f"{path}/", ".", "../link", "state/..")]
    first.close()
    first.close()
    for each in others:
        assert is_in_use(path)
        assert keys(each) == [1]
        each.close()
    assert not is_in_use(path)


def test_connections_share_cached_plans_but_not_uncommitted_tables(tmp_path):
    with closing(create(tmp_path)) as first, closing(dbapi.connect(tmp_path)) as second:
        assert first._engine is second._engine
        query = "SELECT * FROM t WHERE k = 1"
        second.execute("DROP TABLE t")
        second.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
        second.execute("INSERT INTO t VALUES (1, 'new')")
        for _ in range(2):
            assert second.execute(query).fetchall() == [(1, "new")]
            assert first.execute(query).fetchall() == [(1,)]
        second.rollback()
        assert second.execute(query).fetchall() == [(1,)]


def test_directory_is_recognized_under_another_real_path(tmp_path):
    with closing(create(tmp_path / "old")):
        (tmp_path / "old").rename(tmp_path / "new")
        with closing(dbapi.connect(tmp_path / "new")) as second:
            assert keys(second) == [1]
        (tmp_path / "new").rename(tmp_path / "old")


def test_new_directory_at_the_path_of_a_deleted_one_is_empty(tmp_path):
    with closing(create(tmp_path / "data")) as old:
        shutil.rmtree(tmp_path / "data")
        with closing(dbapi.connect(tmp_path / "data")) as new:
            assert new.execute("SHOW TABLES").fetchall() == []
            old.close()
            dbapi.connect(tmp_path / "data").close()


def test_threads_open_and_close_one_new_directory_concurrently(tmp_path):
    def work(number):
        for offset in range(2):
            with closing(dbapi.connect(tmp_path / "data", autocommit=True)) as connection:
                connection.execute("CREATE TABLE IF NOT EXISTS t (k INTEGER PRIMARY KEY)")
                connection.execute("INSERT INTO t VALUES (?)", (2 * number + offset,))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4)))
    with closing(dbapi.connect(tmp_path / "data")) as connection:
        assert keys(connection) == list(range(8))


def test_connect_during_the_last_close_waits_and_reopens(tmp_path, monkeypatch):
    first, waiting, close_node = create(tmp_path / "data"), threading.Event(), LocalNode.close
    with ThreadPoolExecutor(1) as pool, monkeypatch.context() as patched:
        opening = []

        def close_slowly(node):
            opening.append(pool.submit(dbapi.connect, tmp_path / "data"))
            opening[0].add_done_callback(lambda _: waiting.set())
            assert waiting.wait(WAIT_SECONDS)
            close_node(node)

        patched.setattr("argosy.dbapi.lock.is_nested", lambda _: waiting.set())  # called just before a wait
        patched.setattr(LocalNode, "close", close_slowly)
        first.close()
    with closing(opening[0].result()) as second:
        assert keys(second) == [1]


def test_last_close_inside_a_call_does_not_block_the_next_connect(tmp_path):
    first = create(tmp_path / "data")

    def finalizer():
        first.close()
        yield from ()

    first._runner.run(finalizer())
    with closing(dbapi.connect(tmp_path / "data")) as second:
        assert keys(second) == [1]
    for thread in threading.enumerate():
        if thread.name == "argosy-dbapi-close":
            thread.join()
    assert not is_in_use(tmp_path / "data")


def test_collected_connection_releases_only_its_own_share(tmp_path):
    first, second = create(tmp_path / "data"), dbapi.connect(tmp_path / "data")
    del first
    gc.collect()
    assert keys(second) == [1]
    del second
    gc.collect()
    assert not is_in_use(tmp_path / "data")


def test_connect_restarts_a_stopped_node_that_other_connections_still_hold(tmp_path):
    with closing(create(tmp_path / "data")) as old:
        old._runner.loop.stop_reason = "the disk is gone"
        with closing(dbapi.connect(tmp_path / "data")) as new:
            with pytest.raises(dbapi.OperationalError, match="the disk is gone"):
                keys(old)
            old.close()
            assert keys(new) == [1]


def test_failed_open_leaves_nothing_behind(tmp_path):
    (tmp_path / "notes.txt").touch()
    with pytest.raises(dbapi.OperationalError):
        dbapi.connect(tmp_path)
    assert str(tmp_path.resolve()) not in directories._directories
    (tmp_path / "notes.txt").unlink()
    create(tmp_path).close()
