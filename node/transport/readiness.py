"""The system call that reports ready descriptors, with the interface of Linux's epoll on every system."""

import os
import select
import selectors
import sys
from typing import Final, Protocol

from argosy.node.base import green

READ: Final[int] = select.POLLIN
WRITE: Final[int] = select.POLLOUT
HUNG_UP: Final[int] = getattr(select, "EPOLLRDHUP", 0)  # The peer has closed its side. Only Linux reports that.
FAILED: Final[int] = select.POLLERR | select.POLLHUP  # These are reported without being asked for.

_TO_SELECTOR: Final = {
    READ: selectors.EVENT_READ,
    WRITE: selectors.EVENT_WRITE,
    READ | WRITE: selectors.EVENT_READ | selectors.EVENT_WRITE,
}
_FROM_SELECTOR: Final = {theirs: ours for ours, theirs in _TO_SELECTOR.items()}


class Readiness(Protocol):
    """A set of descriptors, each with the events that it waits for."""

    def register(self, descriptor: int, events: int, /) -> None:
        """Add a descriptor."""

    def modify(self, descriptor: int, events: int, /) -> None:
        """Change the events of a descriptor."""

    def unregister(self, descriptor: int, /) -> None:
        """Remove a descriptor. This may raise `OSError` if it has been closed."""

    def poll(self, timeout: float | None, count_max: int, /) -> list[tuple[int, int]]:
        """Return the ready descriptors with their events. `count_max` is the size of the set."""

    def fileno(self) -> int:
        """Return a descriptor that is readable while a member is ready."""

    def close(self) -> None:
        """Close the set, but not its members."""


class PortableReadiness(Readiness):
    """The implementation for systems without epoll, over the standard library's selector."""

    def __init__(self) -> None:
        # gevent's own selector has no descriptor, and gevent removes the calls that the original one needs.
        self._selector = green.private_copy(selectors, unpatched="select").DefaultSelector()

    def register(self, descriptor: int, events: int, /) -> None:
        """Add a descriptor."""
        self._selector.register(descriptor, _TO_SELECTOR[events])

    def modify(self, descriptor: int, events: int, /) -> None:
        """Change the events of a descriptor."""
        self._selector.modify(descriptor, _TO_SELECTOR[events])

    def unregister(self, descriptor: int, /) -> None:
        """Remove a descriptor."""
        self._selector.unregister(descriptor)

    def poll(self, timeout: float | None, count_max: int, /) -> list[tuple[int, int]]:
        """Return the ready descriptors with their events."""
        return [(key.fd, _FROM_SELECTOR[events]) for key, events in self._selector.select(timeout) if events]

    def fileno(self) -> int:
        """Return the selector's descriptor."""
        descriptor = self._selector.fileno()
        assert isinstance(descriptor, int), "this platform's selector has no descriptor"
        return descriptor

    def close(self) -> None:
        """Close the selector."""
        self._selector.close()


class GreenReadiness(Readiness):
    """A set that lets gevent's other greenlets run at each poll."""

    def __init__(self, inner: Readiness) -> None:
        self._inner = inner
        self._pid = os.getpid()

    def register(self, descriptor: int, events: int, /) -> None:
        """Add a descriptor."""
        self._inner.register(descriptor, events)

    def modify(self, descriptor: int, events: int, /) -> None:
        """Change the events of a descriptor."""
        self._inner.modify(descriptor, events)

    def unregister(self, descriptor: int, /) -> None:
        """Remove a descriptor."""
        self._inner.unregister(descriptor)

    def poll(self, timeout: float | None, count_max: int, /) -> list[tuple[int, int]]:
        """Wait in gevent's loop, and return the ready descriptors with their events."""
        green.wait_readable(self.fileno(), timeout)
        green.stay_in_process(self._pid)
        return self._inner.poll(0.0, count_max)

    def fileno(self) -> int:
        """Return the set's descriptor."""
        return self._inner.fileno()

    def close(self) -> None:
        """Close the set."""
        self._inner.close()


def new_readiness() -> Readiness:
    """Return an empty set of descriptors."""
    inner: Readiness
    if sys.platform == "linux":
        inner = green.original(select, "epoll", lambda: select.epoll)()
    else:
        inner = PortableReadiness()
    return GreenReadiness(inner) if green.is_active() else inner
