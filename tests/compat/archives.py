"""Compressed data directories in `format<N>/`, where N is the version of the data directory format."""

import multiprocessing
import os
import signal
import tarfile
import tempfile
import time
from pathlib import Path

import argosy
from tests.compat import (
    dataset,
    dataset7,
    dataset8,
    dataset9,
    dataset10,
    dataset11,
    dataset12,
    dataset13,
    dataset14,
    dataset16,
    dataset18,
    dataset20,
    dataset21,
    dataset22,
    dataset23,
)
from tests.compat.cluster import NODES, Cluster

HERE = Path(__file__).resolve().parent
SCENARIOS = ("embedded-stopped", "embedded-killed", "cluster-stopped", "cluster-killed")
# A restored node first dials the addresses stored in its directory. No test listens on this loopback address, so those
# dials cannot reach a node of a parallel test. The ports lie below the ephemeral range for the same reason.
RECORDING_HOST = "127.65.82.71"
RECORDING_PORT = 14480


def recorded_formats() -> list[int]:
    return sorted(int(folder.name.removeprefix("format")) for folder in HERE.glob("format*"))


def archive_path(version: int, scenario: str) -> Path:
    return HERE / f"format{version}" / f"{scenario}.tar.xz"


def extract(version: int, scenario: str, folder: Path) -> Path:
    """Unpack an archive into `folder` and return `folder`."""
    with tarfile.open(archive_path(version, scenario)) as archive:
        for member in archive:
            path = folder / member.name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(archive.extractfile(member).read())
    return folder


def record(version: int, scenario: str) -> Path:
    """Write one scenario with the imported release of Argosy. Returns the path of the archive."""
    kind, ending = scenario.split("-")
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch, "data")
        (_write_embedded if kind == "embedded" else _write_cluster)(folder, ending == "killed")
        return pack(folder, archive_path(version, scenario))


def pack(folder: Path, path: Path) -> Path:
    """Write the files of `folder` to the archive at `path`, and return that."""
    path.parent.mkdir(exist_ok=True)
    with tarfile.open(path, "w:xz") as archive:
        for file in sorted(each for each in folder.rglob("*") if each.is_file() and each.suffix != ".log"):
            assert bytes(folder.parent) not in file.read_bytes(), f"{file} contains a local path"
            member = tarfile.TarInfo(file.relative_to(folder).as_posix())  # has no owner and no time
            member.size = file.stat().st_size
            with file.open("rb") as content:
                archive.addfile(member, content)
    return path


def _write_embedded(folder: Path, killed: bool) -> None:
    process = multiprocessing.get_context("spawn").Process(target=_embedded_session, args=(folder, killed))
    process.start()
    process.join()
    assert process.exitcode == (-signal.SIGKILL if killed else 0)


def _embedded_session(folder: Path, killed: bool) -> None:
    dataset18.write_expired(folder)
    correct_time = time.time
    ahead_seconds = 3
    time.time = lambda: correct_time() + ahead_seconds
    with argosy.open(folder) as db:
        dataset20.write(db)
        dataset21.write(db)
        dataset22.write(db)
        dataset23.write(db)
        dataset8.write(db)
        ahead_seconds = 0  # From format 17, the later idle periods store this step of the clock.
        dataset7.write(db)
        dataset9.write(db)
        dataset10.write(db)
        dataset11.write(db)
        dataset12.write(db)
        dataset13.write(db)
        dataset14.write(db)
        dataset16.write(db)
        dataset18.write(db)
        dataset.write(db)
        if killed:
            os.kill(os.getpid(), signal.SIGKILL)


def _write_cluster(folder: Path, killed: bool) -> None:
    with Cluster(folder) as cluster:
        for node in NODES:
            cluster.start(node, listen=f"{RECORDING_HOST}:{RECORDING_PORT + node}")
        cluster.retry("rules", "--merge-bytes", 0)
        cluster.retry("auth", "user", "add", *dataset7.USER_ARGUMENTS)
        for key in dataset.SPLIT_KEYS:
            cluster.retry("split", key)
        cluster.wait_until_replicated()
        with argosy.connect(cluster.address) as db:
            dataset20.write(db)
            dataset21.write(db)
            dataset22.write(db)
            dataset23.write(db)
            dataset8.write(db)
            dataset7.write(db)
            dataset9.write(db)
            dataset10.write(db)
            dataset11.write(db)
            dataset12.write(db)
            dataset13.write(db)
            dataset14.write(db)
            dataset16.write(db)
            dataset18.write(db)
            dataset.write(db)
            statuses = cluster.stop(*NODES, how=signal.SIGKILL if killed else signal.SIGTERM)
        assert statuses == [-signal.SIGKILL if killed else 0] * len(NODES)
