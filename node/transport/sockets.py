"""Sockets and the selector behind which they stand: all that touches the operating system's network.

Owns look-up, listening and dialling sockets and their options, and `Poller`: one selector, a way to wake it from any
thread, and descriptors of others that it watches. Does not own links (node/transport/transport.py).
"""

import os
import selectors
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from mypy_extensions import mypyc_attr

from argosy.node.base.errors import AddressError
from argosy.node.base.fork import fork_registry
from argosy.node.transport.address import format_address, is_loopback, parse_address

READ, WRITE = selectors.EVENT_READ, selectors.EVENT_WRITE
BACKLOG: Final = 1024
ACCEPTS_PER_POLL_MAX: Final = 64
ACCEPT_PAUSE_SECONDS: Final = 0.5  # without accepting, when the process is out of descriptors
TCP_TIMEOUT_SECONDS: Final = 10  # after which TCP gives an unanswering machine up
UNACKNOWLEDGED_TRIES: Final = 2  # a single one may be ordinary packet loss
FOREVER_SECONDS: Final = 86_400.0  # a longer wait has no end
Endpoint = tuple[int, Any]  # a socket family and an address of that family
Socket = socket.socket


def resolve_address(address: str) -> list[Endpoint] | str:
    """Where an address may be reached, or why not. Blocks if its host is a name."""
    try:
        host, port = parse_address(address)
        results = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except AddressError as error:
        return str(error)
    except (OSError, UnicodeError) as error:
        return f"cannot resolve {address!r}: {error}"
    return [(family, sockaddr) for family, _, _, _, sockaddr in results]


def resolve_blocking(address: str, done: Callable[[list[Endpoint] | str], None]) -> None:
    """Look a name up while the caller waits."""
    done(resolve_address(address))


def start_connect(endpoint: Endpoint) -> Socket:
    """A socket on its way to a place. Raises OSError."""
    family, sockaddr = endpoint
    sock = socket.socket(family, socket.SOCK_STREAM)
    configure_socket(sock)
    try:
        sock.connect(sockaddr)
    except BlockingIOError:
        pass
    except OSError:
        sock.close()
        raise
    tune_loopback(sock)
    return sock


def connect_error(sock: Socket) -> str:
    """Why a connection that was under way did not come about; empty if it did."""
    failure = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    return os.strerror(failure) if failure else ""


def configure_socket(sock: Socket) -> None:
    """The options of every link's socket."""
    sock.setblocking(False)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, number in (("TCP_KEEPIDLE", TCP_TIMEOUT_SECONDS), ("TCP_USER_TIMEOUT", TCP_TIMEOUT_SECONDS * 1000)):
        option = getattr(socket, name, None)
        if option is not None:
            sock.setsockopt(socket.IPPROTO_TCP, option, number)


def is_unacknowledged(sock: Socket) -> bool:
    """Return whether TCP has retransmitted or probed repeatedly without an acknowledgement. Only Linux reports that.

    Bytes 2 and 3 of `struct tcp_info` (linux/tcp.h) count consecutive retransmission timeouts and unanswered probes.
    The second one rises when a local firewall drops the packets. A peer that is paused, or whose receive buffer is
    full, resets both with its acknowledgements.
    """
    if sys.platform != "linux":
        return False
    try:
        info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 4)
    except OSError:
        return False
    return max(info[2], info[3]) >= UNACKNOWLEDGED_TRIES


def tune_loopback(sock: Socket) -> None:
    """Between programs of one machine no packet is lost: what paces them for the sake of a network only takes time."""
    if is_loopback(sock.getsockname()[0]) and hasattr(socket, "TCP_CONGESTION"):
        with suppress(OSError):  # it is there wherever Linux is, unless somebody has forbidden it
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"reno")


@mypyc_attr(weakrefs=True)
class Poller:
    """One selector.

    1. All of it belongs to one thread at a time, but `wake` (any thread) and `wait` (one thread beside).
    2. What a thread did before `wake` is seen by whoever polls after it.
    """

    def __init__(self) -> None:
        self._selector = selectors.DefaultSelector()
        descriptor = self._selector.fileno()
        assert isinstance(descriptor, int), "this platform's selector has no descriptor"
        self.descriptor = descriptor
        self._waiter = selectors.DefaultSelector()
        self._waiter.register(descriptor, READ)
        self._watched: dict[int, int] = {}
        self._woken = False
        self._prefetched: list[tuple[selectors.SelectorKey, int]] = []  # by `look`, for the next `select`
        self.watched_ready = False  # a watched descriptor was; who looks after them sets it back
        self._wake_read_fd, self._wake_write_fd = os.pipe()
        for each in (self._wake_read_fd, self._wake_write_fd):
            os.set_blocking(each, False)
        self._selector.register(self._wake_read_fd, READ, self._on_wake)
        self.register, self.modify, self.unregister = (
            self._selector.register,
            self._selector.modify,
            self._selector.unregister,
        )
        fork_registry.add(self)

    def select(self, timeout: float) -> list[tuple[selectors.SelectorKey, int]]:
        """What is ready, waiting so long for something; `key.data` is what was registered."""
        events, self._prefetched = self._prefetched, []
        return events or self._selector.select(timeout if timeout < FOREVER_SECONDS else None)

    def prefetch(self, timeout: float) -> None:
        """Wait until something is ready, for the thread whose `select` comes next: that need not look again."""
        self._prefetched = self.select(timeout)

    def wait(self, timeout: float) -> None:
        """Wait until something is ready, and take nothing: for a thread that does not poll."""
        self._waiter.select(timeout if timeout < FOREVER_SECONDS else None)

    def wake(self) -> None:
        """End a `select` or `wait`, or let the next one return at once. Any thread."""
        if not self._woken:
            self._woken = True
            os.write(self._wake_write_fd, b"!")

    def watch(self, descriptor: int, events: int) -> None:
        """Have somebody else's descriptor end a wait when it is ready (READ, WRITE; 0: no more)."""
        if descriptor in self._watched:
            self._selector.unregister(descriptor)
            del self._watched[descriptor]
        if events:
            self._watched[descriptor] = events
            self._selector.register(descriptor, events, self._on_watched)

    def release_after_fork(self) -> None:
        """In a forked child, which has the same selector as its parent: change nothing in it from now on.

        The sockets are closed: as long as any process holds them, their links stand and their port is taken.
        """
        self.unregister = self._selector.get_key
        for key in list(self._selector.get_map().values()):
            if isinstance(key.fileobj, Socket):
                key.fileobj.close()

    def close(self) -> None:
        """Close the selector; the sockets are their owners'."""
        fork_registry.discard(self)
        self._woken = True  # by now: the pipe's number may soon be that of another file
        self._waiter.close()
        self._selector.close()
        os.close(self._wake_read_fd)
        os.close(self._wake_write_fd)

    def _on_watched(self) -> None:
        self.watched_ready = True

    def _on_wake(self) -> None:
        os.read(self._wake_read_fd, 64)
        self._woken = False


class Listener:
    """A listening socket behind a poller, which calls `ready` when somebody wants a link.

    `deaf_until` is when `hear_again` is due, after the process had no descriptors left; infinity while it hears.
    """

    def __init__(self, address: str, allow_remote: bool, poller: Poller, on_ready: Callable[[], None]) -> None:
        """Raises `AddressError`; also if it is not `safe` and other machines can reach the address."""
        self._socket = _open_listening_socket(address, allow_remote)
        self._poller = poller
        self._on_ready = on_ready
        self.paused_until = float("inf")
        poller.register(self._socket, READ, on_ready)
        self.address = format_address(*self._socket.getsockname()[:2])

    def accept(self, now: float, log: Callable[..., None], limit: int) -> list[Socket]:
        """The sockets of those who want a link, at most `most` at a time."""
        accepted: list[Socket] = []
        try:
            for _ in range(min(limit, ACCEPTS_PER_POLL_MAX)):
                accepted.append(self._socket.accept()[0])
                tune_loopback(accepted[-1])
        except BlockingIOError:
            pass
        except OSError as error:
            log("no link accepted", why=str(error))
            self._poller.unregister(self._socket)
            self.paused_until = now + ACCEPT_PAUSE_SECONDS
        return accepted

    def resume(self) -> None:
        """Try again whether there are descriptors."""
        self.paused_until = float("inf")
        self._poller.register(self._socket, READ, self._on_ready)

    def close(self) -> None:
        """Listen no more."""
        if self.paused_until == float("inf"):
            self._poller.unregister(self._socket)
        self._socket.close()


def _open_listening_socket(address: str, allow_remote: bool) -> Socket:
    """A listening socket. Raises `AddressError`; also if it is not `safe` and other machines can reach the address."""
    endpoints = resolve_address(address)
    if isinstance(endpoints, str):
        raise AddressError(endpoints)
    if not allow_remote and not all(is_loopback(sockaddr[0]) for _, sockaddr in endpoints):
        raise AddressError(f"other machines can reach {address}: give TLS files, or say that it may be insecure")
    family, sockaddr = endpoints[0]
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        listener.setblocking(False)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(sockaddr)
        listener.listen(BACKLOG)
    except OSError as error:
        listener.close()
        raise AddressError(f"cannot listen at {address}: {error.strerror or error}") from error
    return listener
