"""The Unix socket through which processes on the same machine reach the node of a data directory.

A node of a shared directory listens on the file SOCKET_FILE inside it, which also works between containers that mount
the directory. On Linux, any other node listens on an abstract socket, which is named after the directory's device and
inode, because tools such as `shutil.copytree` fail on a socket file. A client tries both. Other systems have only the
file.

An abstract socket has no permissions, and any user can bind its name. Both sides therefore check the peer's user id.
"""

import errno
import os
import socket
import stat
import struct
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from argosy.node.base.files import give_to_owner
from argosy.node.base.pinned_path import as_path
from argosy.node.transport.sockets import BACKLOG, Listener, Poller, Socket
lazy from argosy.node.transport.address import format_address

SOCKET_FILE: Final = "node.sock"
SOCKET_MODE: Final = 0o600
SOCKET_PATH_BYTES_MAX: Final = 103  # The smallest limit of `sun_path` among the supported systems.
_IS_LINUX: Final[bool] = sys.platform.startswith("linux")
_UCRED: Final = struct.Struct("iII")  # Linux's `struct ucred`: the process, user and group ids.


class LocalListener(Listener):
    """A listener on the socket of a data directory, whose lock the caller holds until after `close`."""

    def __init__(
        self, directory: os.PathLike[str], as_file: bool, poller: Poller, on_ready: Callable[[], None]
    ) -> None:
        """Listen on the socket file if `as_file` is set and the file system allows it. Raises `OSError`."""
        self._directory = directory
        self._owner = os.stat(directory).st_uid
        self._pid = os.getpid()
        _remove_socket_file(directory)  # A killed node has left it.
        super().__init__(_listen(directory, as_file), poller, on_ready)

    def prepare(self, sock: Socket) -> bool:
        """Configure an accepted socket, and return whether its user may use this node."""
        sock.setblocking(False)
        return _is_trusted(sock, self._owner)

    def close(self) -> None:
        """Stop listening, and remove the socket file unless this is a forked child."""
        super().close()
        if os.getpid() == self._pid:
            _remove_socket_file(self._directory)


def connect_local(directory: os.PathLike[str]) -> Socket:
    """Return a non-blocking socket that is connected to the directory's node. Raises `OSError`, and never waits."""
    status = os.stat(directory)
    try:
        return _connect(status.st_uid, lambda sock: _with_file_address(directory, sock.connect))
    except OSError as error:
        if not _IS_LINUX or error.errno in (errno.EACCES, errno.EAGAIN):
            raise
    return _connect(status.st_uid, lambda sock: sock.connect(_abstract_address(status)))


def _connect(owner: int, connect: Callable[[Socket], None]) -> Socket:
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        sock.setblocking(False)
        connect(sock)
        if not _is_trusted(sock, owner):
            raise PermissionError(errno.EACCES, "the socket belongs to another user")
    except BaseException:
        sock.close()
        raise
    return sock


def _listen(directory: os.PathLike[str], as_file: bool) -> Socket:
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        sock.setblocking(False)
        if not ((as_file or not _IS_LINUX) and _bind_file(sock, directory)):
            sock.bind(_abstract_address(os.stat(directory)))
        sock.listen(BACKLOG)
    except BaseException:
        sock.close()
        raise
    return sock


def _bind_file(sock: Socket, directory: os.PathLike[str]) -> bool:
    """Bind the socket file. Returns False if that fails and an abstract socket can take its place."""
    try:
        if _IS_LINUX:
            os.fchmod(sock.fileno(), SOCKET_MODE)  # Linux creates the file with the mode of the socket.
        _with_file_address(directory, sock.bind)
    except OSError:
        if not _IS_LINUX:
            raise
        return False  # The disk is full, or the file system has no sockets.
    os.chmod(Path(directory, SOCKET_FILE), SOCKET_MODE)  # No peer can connect before `listen`.
    give_to_owner(as_path(directory) / SOCKET_FILE)
    return True


def _with_file_address(directory: os.PathLike[str], use: Callable[[bytes], None]) -> None:
    """Call `use` with an address of the socket file. A link to the directory shortens a long path."""
    address = os.fsencode(Path(directory, SOCKET_FILE))
    if len(address) <= SOCKET_PATH_BYTES_MAX:
        use(address)
        return
    if not _IS_LINUX:
        import tempfile

        with tempfile.TemporaryDirectory(prefix="argosy-", dir="/tmp") as private:  # TMPDIR may be too long itself.
            link = Path(private, "data")
            link.symlink_to(Path(directory).absolute())
            use(os.fsencode(link / SOCKET_FILE))
        return
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        use(os.fsencode(f"/proc/self/fd/{descriptor}/{SOCKET_FILE}"))
    finally:
        os.close(descriptor)


def _abstract_address(directory: os.stat_result) -> bytes:
    return b"\x00argosy/%d/%d" % (directory.st_dev, directory.st_ino)


def _remove_socket_file(directory: os.PathLike[str]) -> None:
    with suppress(OSError):
        if stat.S_ISSOCK(Path(directory, SOCKET_FILE).lstat().st_mode):
            Path(directory, SOCKET_FILE).unlink()


def _is_trusted(sock: Socket, owner: int) -> bool:
    """Return whether the peer runs as this process's user, as the directory's `owner`, or as root.

    Other systems than Linux use only the socket file, whose mode admits the same users.
    """
    if sys.platform != "linux":
        return True
    user = _UCRED.unpack(sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size))[1]
    return user in (os.geteuid(), owner, 0)


def describe_peer(sock: socket.socket) -> str:
    """Return a phrase with the address of a client, or with its process id on a local socket."""
    with suppress(OSError):
        if sock.family != socket.AF_UNIX:
            return f"the client at {format_address(*sock.getpeername()[:2])}"
        if sys.platform == "linux":
            return f"process {_UCRED.unpack(sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size))[0]}"
    return "a client"
