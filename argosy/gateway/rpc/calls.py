"""A call as a service sees it, and the limit on the bytes that all calls buffer."""

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import Any, Final

from argosy.gateway.rpc.exchange import Exchange, Peer, Receiver
from argosy.gateway.rpc.status import Code, RpcError

MESSAGE_BYTES_MAX: Final = 2 << 20
BACKLOG_BYTES_MAX: Final = 4 << 20  # the requests of one call that its service has not taken yet
BUFFERED_BYTES_MAX: Final = 256 << 20  # the requests and responses of all calls
UNCOUNTED_BYTES_MAX: Final = 4 << 10  # Smaller buffers are bounded by the number of calls.

_log = logging.getLogger("argosy.gateway")


class BufferBudget:
    """The bytes that calls hold for their clients. Beyond the limit, the calls that have held some for longest end.

    Those are the calls of clients that have stopped sending or reading, so they cannot crowd out the others.
    """

    def __init__(self, limit: int = BUFFERED_BYTES_MAX) -> None:
        self.total = 0
        self._limit = limit
        self._sizes: dict[Call, int] = {}  # oldest first

    def update(self, call: "Call", size: int) -> None:
        """Record how many bytes a call holds now."""
        if size <= UNCOUNTED_BYTES_MAX:
            self.total -= self._sizes.pop(call, 0)
            return
        self.total += size - self._sizes.get(call, 0)
        self._sizes[call] = size
        while self.total > self._limit and len(self._sizes) > 1:
            oldest = next(iter(self._sizes))
            self.total -= self._sizes.pop(oldest)
            oldest.evict()


def _ignore(_: "Call") -> None:
    pass


class Call(Receiver, ABC):
    """The messages of one call. After `is_finished` is set, nothing more is sent or received.

    `on_change` is called when a request may be ready, when the responses have drained, and when the call finishes.
    With `many_requests` or `many_responses`, that direction is a stream. `deadline` is on the caller's clock.
    `code` is the status with which the call has finished.
    """

    def __init__(self, exchange: Exchange, peer: Peer, budget: BufferBudget) -> None:
        self.exchange, self.peer = exchange, peer
        self.on_change: Callable[[Any], None] = _ignore
        self.many_requests = self.many_responses = False
        self.requests_ended = self.is_finished = self.has_responded = False
        self.deadline = inf
        self.code: int = Code.CANCELLED
        self.request_bytes = 0  # the size of the last request
        self._input = bytearray()
        self._budget = budget
        exchange.receiver = self

    @abstractmethod
    def take_request(self, message_class: Any) -> Any:
        """Return the next request, or None if it is not complete. Raises RpcError."""

    @abstractmethod
    def _write(self, message: Any) -> None:
        """Encode and send a response."""

    @abstractmethod
    def _end(self, error: RpcError | None) -> None:
        """Send the status."""

    def open(self) -> None:
        """Send the headers of a stream before its first response, if the encoding allows a failure after them."""

    def send(self, message: Any) -> None:
        """Send a response. A stream must wait for `is_drained` before it produces more."""
        if not self.is_finished:
            self._write(message)
            self._account()

    def finish(self, error: RpcError | None = None) -> None:
        """End the call after the responses that it has sent. If the status cannot be sent, the call is aborted."""
        if not self.is_finished:
            self.is_finished, self.code = True, Code.OK if error is None else error.code
            self._input.clear()
            try:
                self._end(error)
                self._account()
            except Exception:  # The caller may be serving other calls too.
                _log.warning("the gateway could not send a response", exc_info=True)
                with suppress(Exception):
                    self.exchange.abort()
            self.on_change(self)

    def evict(self) -> None:
        """End the call and free its buffers, with a status after which clients try again."""
        if not self.exchange.unsent:
            self.finish(RpcError(Code.UNAVAILABLE, "the gateway's buffers are full, and this call was the slowest"))
        self.exchange.abort()

    @property
    def is_drained(self) -> bool:
        """Whether the connection has taken all responses."""
        return not self.exchange.unsent

    def on_data(self, data: bytes) -> None:
        """Buffer a part of the requests."""
        if self.is_finished:
            return
        self._input += data
        if len(self._input) > BACKLOG_BYTES_MAX:
            self.finish(RpcError(Code.RESOURCE_EXHAUSTED, f"requests exceed the limit of {BACKLOG_BYTES_MAX} bytes"))
            return
        if len(self._input) > UNCOUNTED_BYTES_MAX:
            self._account()
        self.on_change(self)

    def on_end(self) -> None:
        """Note that no more requests follow."""
        self.requests_ended = True
        self.on_change(self)

    def on_drained(self) -> None:
        """Let a stream continue."""
        self._account()
        if self.many_responses:
            self.on_change(self)

    def on_closed(self) -> None:
        """Finish a call whose client is gone."""
        self._budget.update(self, 0)
        if not self.is_finished:
            self.is_finished = True
            self._input.clear()
            self.on_change(self)

    def _consume(self, size: int) -> None:
        """Remove a request from the input."""
        self.request_bytes = size
        del self._input[:size]
        if self._budget.total:
            self._account()

    def _account(self) -> None:
        self._budget.update(self, len(self._input) + len(self.exchange.unsent))
