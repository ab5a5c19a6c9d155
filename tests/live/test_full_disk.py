"""Real nodes whose disk is temporarily full: they stay up, lose nothing, and resume by themselves."""

import shutil
import subprocess
import sys
import textwrap
from random import Random

import pytest

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import child_pids
from argosy.node.base.child_process import PACKAGE_ROOT
from tests.live.full_disk_scenarios import SCENARIOS
from tests.node.support.full_disk import limit_file_size

VALUE = Random(0).randbytes(20_000)
SECONDS = 120.0


@pytest.fixture
def cluster(tmp_path):
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(1)
        yield cluster


def largest_file_size(cluster: ProcessCluster) -> int:
    """Return the size of the node's largest data file."""
    return max(each.stat().st_size for each in (cluster.directory / "n1").rglob("data.mdb"))


def limit_node_files(cluster: ProcessCluster, size: int) -> None:
    """Limit the file size for the node and its writer process. A size of -1 lifts the limit."""
    process = cluster.processes[0].pid
    for each in (process, *child_pids(process)):
        limit_file_size(each, size)


def write_until_full(db: argosy.Database) -> tuple[dict[bytes, bytes], int]:
    """Write until a write fails. Returns the acknowledged rows and the number of the failed write."""
    acknowledged: dict[bytes, bytes] = {}
    usual_timeout = db._core.timeout
    for number in range(10_000):
        key = b"%05d" % number
        db._core.timeout = 2.0 if acknowledged else usual_timeout  # The first write also waits for the node's start.
        try:
            db.put(key, VALUE)
        except argosy.OutcomeUnknown, argosy.Unavailable:
            db._core.timeout = usual_timeout
            return acknowledged, number
        acknowledged[key] = VALUE
    raise AssertionError("the disk was never full")


def test_node_resumes_after_file_size_limit_is_lifted(cluster):
    with argosy.connect(cluster.addresses[0]) as db:
        db[b"key"] = b"value"
        limit_node_files(cluster, largest_file_size(cluster) + (1 << 20))
        acknowledged, first = write_until_full(db)
        assert cluster.processes[0].poll() is None, "the node is up"
        assert db[b"key"] == b"value", "the node serves reads"
        limit_node_files(cluster, -1)

        def written() -> bool:
            db.put(b"%05d" % first, VALUE)
            return True

        wait_for("a write after the limit is lifted", written)
        assert dict(db.scan("0", "9")) == {**acknowledged, b"%05d" % first: VALUE}
    assert acknowledged


@pytest.mark.long
def test_node_killed_on_full_disk_keeps_acknowledged_writes(cluster):
    with argosy.connect(cluster.addresses[0]) as db:
        limit_node_files(cluster, largest_file_size(cluster) + (1 << 20))
        acknowledged, first = write_until_full(db)
    cluster.kill(1)
    cluster.restart(1)
    cluster.wait_healthy(1)
    with argosy.connect(cluster.addresses[0]) as db:
        rows = dict(db.scan("0", "9"))
        rows.pop(b"%05d" % first, None)  # The outcome of this write is unknown.
        assert rows == acknowledged
        db[b"key"] = b"value"


SMALL_DISK = """
import contextlib, os, sys, time
from random import Random
import argosy

mount_point, data = sys.argv[1], sys.argv[1] + "/data"
ballast = mount_point + "/ballast"


def leave_free(free):
    with open(ballast, "wb") as file:
        while os.statvfs(mount_point).f_bavail * os.statvfs(mount_point).f_frsize > free:
            with contextlib.suppress(OSError):  # The node may take the last block first.
                os.write(file.fileno(), bytes(4096))
    time.sleep(1.5)


def rejection(db):
    try:
        db[b"refused"] = b"never"
    except argosy.Unavailable as error:
        return str(error)
    raise AssertionError("the write was accepted")


acknowledged = {}


def write(db, count):
    for number in range(len(acknowledged), len(acknowledged) + count):
        key = b"%05d" % number
        db[key] = Random(0).randbytes(1000)
        acknowledged[key] = Random(0).randbytes(1000)


with argosy.open(data) as db:
    db._core.timeout = 3.0
    write(db, 200)
    for free in (3 << 20, 0):
        leave_free(free)
        print(rejection(db))
        assert dict(db.scan()) == acknowledged
        os.unlink(ballast)
        time.sleep(1.5)
        write(db, 200)
    leave_free(0)
with argosy.open(data) as db:
    assert dict(db.scan()) == acknowledged
    print(rejection(db))
"""


def require_mount_namespace() -> None:
    if shutil.which("unshare") is None or subprocess.run(["unshare", "-rm", "true"], check=False).returncode:
        pytest.skip("needs a namespace in which a small disk may be mounted")


@pytest.mark.long
def test_small_disk_rejects_writes_early_and_resumes(tmp_path):
    require_mount_namespace()
    script = tmp_path / "small_disk.py"
    script.write_text(textwrap.dedent(SMALL_DISK))
    mount_point = tmp_path / "disk"
    mount_point.mkdir()
    shell = 'mount -t tmpfs -o size=40m none "$1" && exec "$2" "$3" "$1"'
    command = ["unshare", "-rm", "sh", "-c", shell, "sh", str(mount_point), sys.executable, str(script)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, check=False)
    assert result.returncode == 0, result.stderr
    assert [str(mount_point) in line for line in result.stdout.splitlines()] == [True] * 3


@pytest.mark.long
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_deletes_recover_a_full_disk(tmp_path, scenario):
    require_mount_namespace()
    command = ["unshare", "-rm", sys.executable, "-m", "tests.live.full_disk_scenarios", scenario, str(tmp_path)]
    result = subprocess.run(command, cwd=PACKAGE_ROOT, capture_output=True, text=True, timeout=3 * SECONDS, check=False)
    assert result.returncode == 0, result.stderr
