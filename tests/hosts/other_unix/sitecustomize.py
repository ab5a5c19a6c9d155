"""With this folder on PYTHONPATH, Python hides Linux's own interfaces, and tells this project that it runs on macOS.

The kernel stays Linux's, and libraries still use epoll.
"""

import _socket
import builtins
import errno
import fcntl
import io
import os
import resource
import socket
import sys
import time
from functools import partial
from types import ModuleType

ROOT = __file__.removesuffix("tests/hosts/other_unix/sitecustomize.py")
FOLDERS = tuple(f"{ROOT}{each}/" for each in ("argosy", "tests"))
LINUX_NAMES = {
    os: "O_PATH O_TMPFILE RWF_NOWAIT fdatasync pidfd_open posix_fadvise posix_fallocate sched_getaffinity",
    time: "CLOCK_BOOTTIME",
    fcntl: "F_SETPIPE_SZ",
    resource: "prlimit",
    socket: "SO_PEERCRED TCP_CONGESTION TCP_INFO TCP_KEEPIDLE TCP_USER_TIMEOUT",
}
SOCKET_PATH_BYTES_MAX = 103
F_GETPATH = 50


class OtherSystem(ModuleType):
    def __getattribute__(self, name):  # The interpreter bypasses a module's properties in code that runs often.
        if name == "platform" and sys._getframe(1).f_code.co_filename.startswith(FOLDERS):
            return "darwin"
        return super().__getattribute__(name)


def without_kernel_files(function, /, *arguments, **options):
    for path in arguments[:1]:
        if isinstance(path, str | bytes | os.PathLike) and os.fsdecode(path).startswith(("/proc", "/sys/", "/dev/shm")):
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
    return function(*arguments, **options)


def with_portable_address(method):
    def call(sock, address):
        if sock.family == socket.AF_UNIX:
            path = os.fsencode(address)
            if len(path) > SOCKET_PATH_BYTES_MAX or path.startswith((b"\0", b"/proc")):
                raise OSError(errno.EINVAL, "only Linux accepts this address")
        return method(sock, address)

    return call


def with_getpath(function, descriptor, command, *arguments):
    if command == F_GETPATH:
        return os.readlink(b"/proc/self/fd/%d" % descriptor)
    return function(descriptor, command, *arguments)


for module, names in LINUX_NAMES.items():
    for name in names.split():
        vars(module).pop(name, None)
        if name in getattr(module, "__all__", ()):
            module.__all__.remove(name)
for module, name in ((os, "stat"), (os, "open"), (os, "listdir"), (os, "scandir"), (io, "open"), (builtins, "open")):
    hidden = partial(without_kernel_files, getattr(module, name))
    for capable in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks):
        if getattr(module, name) in capable:
            capable.add(hidden)
    setattr(module, name, hidden)
for name in ("bind", "connect"):
    setattr(socket.socket, name, with_portable_address(getattr(_socket.socket, name)))
fcntl.F_GETPATH = F_GETPATH
fcntl.fcntl = partial(with_getpath, fcntl.fcntl)
sys.__class__ = OtherSystem
