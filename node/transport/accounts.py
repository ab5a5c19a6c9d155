"""The check of the account behind a loopback connection that has no password and no certificate.

TCP carries no credentials, but Linux knows the owner of the socket at the other end, and finds it by its addresses in
constant time (sock_diag(7)). Other systems have no such lookup, and admit every account.
"""

import os
import pwd
import socket
import struct
import sys
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Final

from argosy.node.base.errors import NodeError
lazy from argosy.node.transport.address import is_loopback

ANY_ACCOUNT: Final = -1
_OVERFLOW_UID: Final = Path("/proc/sys/kernel/overflowuid")
_UID_MAP: Final = Path("/proc/self/uid_map")
_ALL_IDS: Final = ["0", "0", "4294967295"]  # the map outside any user namespace
_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_NLM_F_REQUEST: Final = 1
_NO_COOKIE: Final = b"\xff" * 8
_HEADER: Final = struct.Struct("=IHH8x")  # `nlmsghdr`: the length, the type and the flags
_REQUEST: Final = struct.Struct("!BB6xHH16s16s4x8s")  # `inet_diag_req_v2`, with the ports before the addresses
_REPLY: Final = struct.Struct("=xB62xII")  # `inet_diag_msg`: the state, the user id and the inode
_CONNECTED_STATES: Final = (1, 4, 5)  # ESTABLISHED, and FIN_WAIT1 and FIN_WAIT2 after a shutdown of the output


def account_ids(names: Iterable[str | int]) -> tuple[int, ...]:
    """Return the user ids for account names, numbers or `*`. Raises `NodeError`."""
    return tuple(_account_id(str(each)) for each in ([names] if isinstance(names, str) else names))


def _account_id(name: str) -> int:
    if name == "*":
        return ANY_ACCOUNT
    if name.isascii() and name.isdigit():
        return int(name)
    try:
        return pwd.getpwnam(name).pw_uid
    except KeyError, ValueError:
        raise NodeError(f"this machine has no account {name!r} to allow; give a name, a user id or '*'") from None


def require_own_account(allowed: Collection[int]) -> None:
    """Raise `NodeError` if `account_refusal` would refuse this process's own account, and so its gateways."""
    if sys.platform == "linux" and ANY_ACCOUNT not in allowed and _is_unmapped(os.geteuid()):
        raise NodeError(
            f"in this user namespace, the node's user id {os.geteuid()} also stands for all accounts that are not "
            "mapped; run it under another id, use TLS, or pass --allow-user '*' to admit every account of the machine"
        )


def account_refusal(sock: socket.socket, allowed: Collection[int]) -> str:
    """Return why the peer of a TCP socket may not go without credentials, or an empty string if it may.

    This process's account and root need not be in `allowed`. A connection from another machine is not checked. A local
    process can choose any of the machine's addresses for its own end, so one loopback end makes a connection local.
    """
    if sys.platform != "linux" or ANY_ACCOUNT in allowed:
        return ""
    try:
        if not (is_loopback(sock.getsockname()[0]) or is_loopback(sock.getpeername()[0])):
            return ""
        user = _peer_account(sock)
    except OSError as error:
        return (
            f"the node cannot tell which account has made this local connection ({error.strerror or error}); use TLS, "
            "or start the node with --allow-user '*' to admit every account of its machine"
        )
    if user in (0, os.geteuid()) or user in allowed:
        return ""
    return (
        f"the account with user id {user} needs a password or a certificate, because the node runs under another "
        f"account; to admit it without, start the node with --allow-user {user}"
    )


def _peer_account(sock: socket.socket) -> int:
    """Return the user id that owns the other end of a local connection. Raises `OSError`."""
    ends = sock.getpeername(), sock.getsockname()
    hosts = [socket.inet_pton(sock.family, end[0].partition("%")[0]) for end in ends]
    request = _REQUEST.pack(sock.family, socket.IPPROTO_TCP, ends[0][1], ends[1][1], *hosts, _NO_COOKIE)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
        kernel.connect((0, 0))  # No other process can send to the socket then.
        kernel.send(_HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST) + request)
        reply = kernel.recv(4096, socket.MSG_DONTWAIT)  # The kernel has answered within `send`.
    if _HEADER.unpack_from(reply)[1] != _SOCK_DIAG_BY_FAMILY:
        raise OSError("the kernel does not report its socket")
    state, user, inode = _REPLY.unpack_from(reply, _HEADER.size)
    # A closed socket has no inode, and may be reported as root's. Without any match, the kernel tries the listeners.
    if not inode or state not in _CONNECTED_STATES:
        raise OSError("its socket is closed")
    if _is_unmapped(user):
        raise OSError("it has no user id in the node's user namespace")
    return int(user)


def _is_unmapped(user: int) -> bool:
    """Return whether this is the id that the kernel reports for all accounts which a user namespace does not map."""
    try:
        return user == int(_OVERFLOW_UID.read_text()) and _UID_MAP.read_text().split() != _ALL_IDS
    except FileNotFoundError:  # Without /proc, only the default is known.
        return user == 65_534
