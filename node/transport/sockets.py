"""The operating system's network interface: name lookup, sockets and their options, and the selector."""

import os
import socket
import sys
from builtins import object  # noqa: UP029 - mypyc looks up the type of a field among the globals
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final, NamedTuple

from mypy_extensions import mypyc_attr

from argosy.node.base.errors import AddressError
from argosy.node.base.fork import fork_registry
from argosy.node.transport.readiness import FAILED, READ, new_readiness
lazy from argosy.node.transport.address import format_address, is_loopback, parse_address

BACKLOG: Final = 1024
REMOTE_ADVICE = "configure TLS, or allow insecure connections explicitly"
ACCEPTS_PER_POLL_MAX: Final = 64
ACCEPT_PAUSE_SECONDS: Final = 0.5  # The pause in accepting when the process is out of file descriptors.
TCP_TIMEOUT_SECONDS: Final = 10  # TCP gives up on an unresponsive peer after this.
UNACKNOWLEDGED_TRIES: Final = 2  # A single retransmission may be ordinary packet loss.
FOREVER_SECONDS: Final = 86_400.0  # A timeout of at least this length is treated as infinite.
Endpoint = tuple[int, Any]  # A socket family and an address of that family.
Socket = socket.socket


def resolve_address(address: str) -> list[Endpoint] | str:
    """Return the endpoints of an address, or an error message. Blocks if the host is a name."""
    try:
        host, port = parse_address(address)
        results = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except AddressError as error:
        return str(error)
    except (OSError, UnicodeError) as error:
        return f"cannot resolve {address!r}: {error}"
    return [(family, sockaddr) for family, _, _, _, sockaddr in results]


def resolve_blocking(address: str, done: Callable[[list[Endpoint] | str], None]) -> None:
    """Resolve an address in the calling thread, and pass the result to `done`."""
    done(resolve_address(address))


def start_connect(endpoint: Endpoint) -> Socket:
    """Return a non-blocking socket that has started to connect. Raises `OSError`."""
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
    """Return the error of a finished connection attempt, or an empty string if it succeeded."""
    failure = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    return os.strerror(failure) if failure else ""


def configure_socket(sock: Socket) -> None:
    """Set the socket options that every connection uses."""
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
    """Use Reno congestion control on a loopback socket, where no packets are lost and pacing only adds delay."""
    if is_loopback(sock.getsockname()[0]) and hasattr(socket, "TCP_CONGESTION"):
        with suppress(OSError):  # Linux always has Reno, but an administrator may forbid it.
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"reno")


class _Registration(NamedTuple):
    """A descriptor in a poller. `sock` is None if it belongs to another component."""

    events: int
    target: object
    sock: Socket | None


@mypyc_attr(weakrefs=True)
class Poller:
    """A selector that any thread can wake, and that can also watch descriptors of other components.

    1. Only one thread at a time may use it, except that any thread may call `wake` and one other thread may `wait`.
    2. Whatever a thread did before `wake` is visible to the next thread that polls.
    """

    def __init__(self) -> None:
        self._selector = new_readiness()
        self.descriptor = self._selector.fileno()
        self._waiter = new_readiness()
        self._waiter.register(self.descriptor, READ)
        self._registered: dict[int, _Registration] = {}
        self._woken = False
        self._prefetched: list[tuple[Any, int]] = []  # The result of `prefetch`, for the next `select`.
        self._wake_read_fd, self._wake_write_fd = os.pipe()
        for each in (self._wake_read_fd, self._wake_write_fd):
            os.set_blocking(each, False)
        self.watch(self._wake_read_fd, READ, self._on_wake)
        fork_registry.add(self)

    def register(self, sock: Socket, events: int, target: object) -> None:
        """Have `select` report `target` whenever a socket is ready for one of these events."""
        self._selector.register(sock.fileno(), events)
        self._registered[sock.fileno()] = _Registration(events, target, sock)

    def modify(self, sock: Socket, events: int, target: object) -> None:
        """Change the registration of a socket."""
        self._selector.modify(sock.fileno(), events)
        self._registered[sock.fileno()] = _Registration(events, target, sock)

    def unregister(self, sock: Socket) -> None:
        """Stop watching a socket, before it is closed."""
        self.unwatch(sock.fileno())

    def select(self, timeout: float) -> list[tuple[Any, int]]:
        """Return the target and the events of each ready descriptor, waiting up to `timeout`.

        A failed descriptor is ready for all its events, so that the next read or write finds the error.
        """
        ready = self._prefetched
        self._prefetched = []
        if ready:
            return ready
        seconds = max(timeout, 0.0) if timeout < FOREVER_SECONDS else None
        for descriptor, events in self._selector.poll(seconds, len(self._registered)):
            registration = self._registered.get(descriptor)
            if registration is not None:
                ready.append((registration.target, registration.events if events & FAILED else events))
        return ready

    def prefetch(self, timeout: float) -> None:
        """Wait until a descriptor is ready, and keep the result so that the next `select` needs no system call."""
        self._prefetched = self.select(timeout)

    def wait(self, timeout: float) -> None:
        """Wait until a descriptor is ready without consuming events, for a thread that does not poll."""
        self._waiter.poll(max(timeout, 0.0) if timeout < FOREVER_SECONDS else None, 1)

    def wake(self) -> None:
        """Make the current or next `select` or `wait` return. Any thread may call this."""
        if not self._woken:
            self._woken = True
            os.write(self._wake_write_fd, b"!")

    def watch(self, descriptor: int, events: int, on_ready: Callable[[], None]) -> None:
        """Watch another component's descriptor. A poll that finds it ready calls `on_ready`, which must not raise."""
        self.unwatch(descriptor)
        self._selector.register(descriptor, events)
        self._registered[descriptor] = _Registration(events, on_ready, None)

    def unwatch(self, descriptor: int) -> None:
        """Stop watching a descriptor, if it is watched."""
        if self._registered.pop(descriptor, None) is not None:
            with suppress(OSError):  # Closing the descriptor has already removed it.
                self._selector.unregister(descriptor)

    def release_after_fork(self) -> None:
        """Close the sockets in a forked child without modifying the selector, which the parent shares.

        As long as any process holds a socket, its connection stays open and its port stays taken.
        """
        self._woken = True  # This disables `wake`, since the parent reads the pipe.
        for registration in self._registered.values():
            if registration.sock is not None:
                registration.sock.close()
        self._registered.clear()

    def close(self) -> None:
        """Close the selector. The sockets are closed by their owners."""
        fork_registry.discard(self)
        self._woken = True  # This disables `wake`, since another file may soon get the pipe's descriptor number.
        self._registered.clear()
        self._waiter.close()
        self._selector.close()
        os.close(self._wake_read_fd)
        os.close(self._wake_write_fd)

    def _on_wake(self) -> None:
        os.read(self._wake_read_fd, 64)
        self._woken = False


class Listener:
    """A listening socket whose poller calls `on_ready` when a connection is pending.

    When the process runs out of descriptors, the listener pauses and `paused_until` is the time at which `resume` is
    due. Otherwise it is inf.
    """

    def __init__(self, sock: Socket, poller: Poller, on_ready: Callable[[], None]) -> None:
        self._socket = sock
        self._poller = poller
        self._on_ready = on_ready
        self.paused_until = float("inf")
        poller.register(self._socket, READ, on_ready)

    @property
    def address(self) -> str:
        """The `host:port` of a TCP listener."""
        return format_address(*self._socket.getsockname()[:2])

    def prepare(self, sock: Socket) -> bool:
        """Configure an accepted socket, and return whether to keep it."""
        tune_loopback(sock)
        configure_socket(sock)
        return True

    def accept(self, now: float, log: Callable[..., None], limit: int) -> list[Socket]:
        """Accept up to `limit` pending connections."""
        accepted: list[Socket] = []
        try:
            for _ in range(min(limit, ACCEPTS_PER_POLL_MAX)):
                sock = self._socket.accept()[0]
                if self.prepare(sock):
                    accepted.append(sock)
                else:
                    sock.close()
        except BlockingIOError:
            pass
        except OSError as error:
            log("cannot accept connections", why=str(error))
            self._poller.unregister(self._socket)
            self.paused_until = now + ACCEPT_PAUSE_SECONDS
        return accepted

    def resume(self) -> None:
        """Resume accepting after a pause."""
        self.paused_until = float("inf")
        self._poller.register(self._socket, READ, self._on_ready)

    def close(self) -> None:
        """Stop listening."""
        if self.paused_until == float("inf"):
            self._poller.unregister(self._socket)
            with suppress(OSError):  # A child that was forked from C may still share the socket.
                self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()


def open_listening_socket(address: str, allow_remote: bool) -> Socket:
    """Return a socket that listens at `address`, which must be loopback unless `allow_remote` is set.

    Raises `AddressError`.
    """
    endpoints = resolve_address(address)
    if isinstance(endpoints, str):
        raise AddressError(endpoints)
    if not allow_remote and not all(is_loopback(sockaddr[0]) for _, sockaddr in endpoints):
        raise AddressError(f"other machines can reach {address}; {REMOTE_ADVICE}")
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
