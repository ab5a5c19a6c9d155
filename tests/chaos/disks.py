"""Loop-mounted ext4 images that can lose power.

A power cut shuts the file system down without flushing data or journal (EXT4_IOC_SHUTDOWN with the flag NOLOGFLUSH),
so the next mount finds only what had reached the image. It does not tear or reorder writes that reached the image.
The mounts are in a private mount namespace, and the kernel frees a loop device when its mount goes.
"""

import fcntl
import os
import struct
import time
from contextlib import ExitStack
from pathlib import Path

from tests.chaos import system

IMAGE_BYTES = 2 << 30  # The image is a sparse file.
EXT4_IOC_SHUTDOWN = 0x8004_587D
NOLOGFLUSH = 2
LOOP_MAJOR = 7
UNMOUNT_SECONDS = 30.0


class Disk:
    def __init__(self, mount_point: Path) -> None:
        self.path = mount_point
        self._image = mount_point.with_suffix(".img")
        mount_point.mkdir()
        with self._image.open("wb") as image:
            image.truncate(IMAGE_BYTES)
        system.run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1", self._image)

    def mount(self) -> None:
        system.run("mount", "-o", "loop,noinit_itable", self._image, self.path)

    def unmount(self) -> None:
        """Unmount the image. The children of a killed node may keep it busy for a moment."""
        deadline = time.monotonic() + UNMOUNT_SECONDS
        while self.path.is_mount():
            try:
                system.run("umount", self.path)
            except OSError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def cut_power(self) -> None:
        """Discard everything that is not synced. The file system fails all calls until `restore_power`."""
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            device = os.fstat(descriptor).st_dev
            # On a bare mount point the call would shut down the machine's own file system.
            if os.major(device) != LOOP_MAJOR or device == self.path.parent.stat().st_dev:
                raise OSError(f"refusing to cut the power of {self.path}: its image is not mounted")
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", NOLOGFLUSH))
        finally:
            os.close(descriptor)

    def restore_power(self) -> None:
        self.unmount()
        self.mount()


def create_disks(folder: Path, nodes: int, cleanup: ExitStack) -> dict[int, Disk]:
    """Mount one image for each node. Raises `Unsupported` unless a trial power cut loses exactly the unsynced data."""
    system.require_root({"mkfs.ext4": "e2fsprogs", "mount": "mount", "umount": "mount"})
    disks = {}
    try:
        os.unshare(os.CLONE_NEWNS)
        system.run("mount", "--make-rprivate", "/")
        for node in range(1, nodes + 1):
            disks[node] = disk = Disk(folder / f"disk{node}")
            cleanup.callback(disk.unmount)
            disk.mount()
        _try_power_cut(disks[1])
    except OSError as error:
        raise system.Unsupported(f"cannot use loop images: {error}") from error
    return disks


def _try_power_cut(disk: Disk) -> None:
    path = disk.path / "trial"
    with path.open("wb", buffering=0) as file:
        file.write(b"synced")
        os.fsync(file.fileno())
        file.write(b", and not synced")
    disk.cut_power()
    disk.restore_power()
    if (found := path.read_bytes()) != b"synced":
        raise system.Unsupported(f"a trial power cut left {found!r} in a file instead of only the synced bytes")
