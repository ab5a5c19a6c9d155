"""Stores on a real btrfs, in an image that each test mounts in a private namespace."""

import subprocess
import sys

import pytest

from argosy.node.base.child_process import PACKAGE_ROOT
from tests.chaos import system

pytestmark = pytest.mark.extended

READ_ON_A_FULL_DISK = """
import contextlib, os, lmdb
from argosy.node.storage.disk.lmdb_environment import open_environment

lmdb.open("old", lib_version=0).close()
environments = [open_environment(each, 1 << 20) for each in ("new", "old", "compressed")]
filler = os.open("filler", os.O_WRONLY | os.O_CREAT)
for size in (1 << 20, 4096, 4096):
    os.system("sync -f .")
    with contextlib.suppress(OSError):
        while True:
            os.write(filler, bytes(size))
for each in environments:
    each.begin().abort()
"""


@pytest.fixture
def run_on_btrfs(tmp_path):
    """Return a function that runs a shell command and then a Python program in an empty file system."""
    image = tmp_path / "image"
    try:
        system.require_root({"mkfs.btrfs": "btrfs-progs", "chattr": "e2fsprogs"})
        system.run("truncate", "--size=120M", image)
        system.run("mkfs.btrfs", "-q", image)
        system.run("unshare", "--mount", "mount", "-o", "loop", image, tmp_path)
    except (system.Unsupported, OSError) as error:
        pytest.skip(str(error))

    def run(preparation, program):
        script = f'mount -o loop "$0/image" "$0" && cd "$0" && {preparation} && PYTHONPATH="$1" "$2" -c "$3"'
        arguments = tmp_path, PACKAGE_ROOT, sys.executable, program
        subprocess.run(["unshare", "--mount", "sh", "-c", script, *arguments], check=True)

    yield run
    image.unlink()


def test_read_transactions_need_no_free_space(run_on_btrfs):
    run_on_btrfs("mkdir new compressed && chattr +c compressed", READ_ON_A_FULL_DISK)


COMPARE_SUBVOLUMES = """
from pathlib import Path
from argosy.node.storage.disk.space import DiskSpaceMonitor

one, two, outside = (DiskSpaceMonitor(Path(each)).file_system() for each in ("one", "two", ".."))
assert one == two != outside
"""


def test_subvolumes_are_one_file_system(run_on_btrfs):
    run_on_btrfs("btrfs subvolume create one && btrfs subvolume create two", COMPARE_SUBVOLUMES)
