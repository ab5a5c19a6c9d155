"""Scenarios that fill real, small disks. `python -m tests.live.full_disk_scenarios SCENARIO FOLDER` runs one of them.

Each scenario mounts tmpfs file systems below FOLDER, so it must run in a mount namespace of its own.
"""

import os
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from itertools import count
from pathlib import Path
from random import Random

import pytest

import argosy
from argosy import dbapi
from argosy.bench.harness.cluster import ProcessCluster, wait_for

RETENTION_SECONDS = 2
RESUME_SECONDS = 120.0
LARGE_VALUE = Random(0).randbytes(50_000)


def mount(directory: Path, mib: int) -> Path:
    directory.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}m", "none", str(directory)], check=True)
    return directory


def take_free_blocks(disk: Path) -> None:
    """Take every free block of the disk, as another program would."""
    with (disk / "other").open("ab", buffering=0) as file, suppress(OSError):
        while True:
            file.write(bytes(4096))
    assert os.statvfs(disk).f_bavail <= 1


def key(number: int) -> bytes:
    return b"%08d" % number


def write_until_full(write: Callable[[int], object], disk: Path, error: type[Exception] = argosy.Unavailable) -> int:
    """Call `write` with rising numbers until the disk is full. Returns the number of calls that succeeded."""
    for number in count():
        try:
            write(number)
        except error as raised:
            message = str(raised)
            break
    assert str(disk) in message, message
    assert "retention" in message, message
    return number


def put_large(db: argosy.Database, number: int) -> None:
    db.put(key(number), LARGE_VALUE)


def put_large_with_known_outcome(db: argosy.Database, number: int) -> None:
    """An attempt that gets no answer within the short retention period has an unknown outcome, which a read settles."""
    while True:
        with suppress(argosy.OutcomeUnknown):
            return put_large(db, number)
        if db.get(key(number)) is not None:
            return None


def put_many(db: argosy.Database, numbers: range, size: int) -> None:
    db.run(lambda transaction: [transaction.put(key(number), Random(0).randbytes(size)) for number in numbers])


def delete_many(db: argosy.Database, numbers: range) -> None:
    db.run(lambda transaction: [transaction.delete(key(number)) for number in numbers])


def wait_for_writes(db: argosy.Database, megabytes: int) -> None:
    def write(number: int) -> int | None:
        with suppress(argosy.OutcomeUnknown):  # An attempt may still be in flight when the put's timeout ends.
            return db.put(f"new{number}", LARGE_VALUE)

    for number in range(20 * megabytes):
        wait_for("a write after deletes", partial(write, number), RESUME_SECONDS)


def embedded(directory: Path) -> None:
    """A node that fills its own disk keeps its reserve, and deletes free space."""
    disk = mount(directory / "disk", 48)
    with argosy.open(disk / "data", retention_seconds=RETENTION_SECONDS) as db:
        written = write_until_full(partial(put_large, db), disk)
        assert written * len(LARGE_VALUE) > 20 << 20
        assert os.statvfs(disk).f_bavail * 4096 > 4 << 20, "most of the reserve is left"
        assert sum(1 for _ in db.scan()) == written
        db.delete(key(0))
        delete_many(db, range(1, written // 2))
        wait_for_writes(db, megabytes=5)
        assert [stored_key for stored_key, _ in db.scan("0", "9")] == [
            key(number) for number in range(written // 2, written)
        ]


def overrun(directory: Path) -> None:
    """A node whose disk has no free block can restart repeatedly, delete data, and accept writes afterwards."""
    disk = mount(directory / "disk", 48)
    with argosy.open(disk / "data") as db:
        written = write_until_full(partial(put_large, db), disk)
    for _ in range(3):
        take_free_blocks(disk)
        with argosy.open(disk / "data") as db:
            assert sum(1 for _ in db.scan()) == written
            with pytest.raises(argosy.Unavailable, match="almost full"):
                db.put("new", "value")
    with argosy.open(disk / "data", retention_seconds=RETENTION_SECONDS) as db:
        delete_many(db, range(written - 1))
        wait_for_writes(db, megabytes=5)
        assert [stored_key for stored_key, _ in db.scan("0", "9")] == [key(written - 1)]


def small_rows(directory: Path) -> None:
    """One transaction deletes rows whose pages are several times as large as the reserve."""
    disk, step, size = mount(directory / "disk", 48), 500, 1000
    with argosy.open(disk / "data", retention_seconds=RETENTION_SECONDS) as db:
        written = step * write_until_full(
            lambda number: put_many(db, range(number * step, (number + 1) * step), size), disk
        )
        deleted = min(written - 1, 15_000)
        delete_many(db, range(deleted))
        wait_for_writes(db, megabytes=2)
        assert sum(1 for _ in db.scan("0", "9")) == written - deleted


def fragmented(directory: Path) -> None:
    """Free pages that are too scattered for large values do not make a node use up its reserve."""
    disk = mount(directory / "disk", 48)
    with argosy.open(disk / "data", retention_seconds=RETENTION_SECONDS) as db:
        written = write_until_full(partial(put_large, db), disk)
        delete_many(db, range(0, written, 2))
        wait_for_writes(db, megabytes=1)
        write_until_full(lambda number: db.put(f"wide{number}", Random(0).randbytes(500_000)), disk)
        delete_many(db, range(1, written, 2))
        wait_for_writes(db, megabytes=10)


def sql(directory: Path) -> None:
    """DELETE and DROP TABLE work on a full disk, and INSERT works again afterwards."""
    disk = mount(directory / "disk", 48)
    with argosy.open(disk / "data", retention_seconds=RETENTION_SECONDS) as db, closing(dbapi.connect(db)) as session:
        session.autocommit = True
        for name in ("kept", "dropped"):
            session.execute(f"CREATE TABLE {name} (id INTEGER PRIMARY KEY, other INTEGER UNIQUE, body BLOB)")

        def insert(table: str, number: int) -> bool:
            return bool(session.execute(f"INSERT INTO {table} VALUES (?, ?, ?)", (number, number, LARGE_VALUE)))

        for number in range(3):
            insert("kept", number)
        write_until_full(partial(insert, "dropped"), disk, dbapi.OperationalError)
        assert session.execute("DELETE FROM kept WHERE id < 2").rowcount == 2
        session.execute("DROP TABLE dropped")
        wait_for_writes(db, megabytes=10)
        insert("kept", 3)
        assert session.execute("SELECT id FROM kept").fetchall() == [(2,), (3,)]


class SmallCluster(ProcessCluster):
    def _spawn(self, slot: int, extra_args: list[str]) -> subprocess.Popen[bytes]:
        return super()._spawn(slot, [*extra_args, "--retention-seconds", str(RETENTION_SECONDS)])


def cluster(directory: Path) -> None:
    """Two small disks of three leave no quorum, although the third node has space."""
    with SmallCluster(str(directory)) as nodes:
        disks = [mount(nodes.directory / f"n{slot}", mib) for slot, mib in ((1, 200), (2, 64), (3, 64))]
        nodes.start(3)
        nodes.split_at([key(200), key(400)])
        with argosy.connect(nodes.address()) as db:
            written = write_until_full(partial(put_large_with_known_outcome, db), nodes.directory)
            nodes.kill(2)
            take_free_blocks(disks[1])
            nodes.restart(2)
            assert sum(1 for _ in db.scan()) == written
            delete_many(db, range(100, written))
            wait_for_writes(db, megabytes=5)
            assert [stored_key for stored_key, _ in db.scan("0", "9")] == [key(number) for number in range(100)]
        nodes.wait_healthy(3, RESUME_SECONDS)
        subprocess.run(["umount", "--lazy", *map(str, disks)], check=True)


SCENARIOS = {each.__name__: each for each in (embedded, overrun, small_rows, fragmented, sql, cluster)}

if __name__ == "__main__":
    SCENARIOS[sys.argv[1]](Path(sys.argv[2]))
