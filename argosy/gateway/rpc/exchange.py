"""One HTTP request and its response, and the connection that carries them, independent of the HTTP version."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

Headers = tuple[tuple[bytes, bytes], ...]
# A connection moves no more response bodies into its output while that is this long.
OUTPUT_BYTES_TARGET: Final = 64 << 10
# A connection reads no more requests while its output is this long. That bounds the replies to pings, for example.
OUTPUT_BYTES_MAX: Final = 192 << 10


@dataclass(frozen=True, slots=True)
class Peer:
    """The client of a connection. `certificate` is the user in its verified certificate, or NODE_CERTIFICATE.

    Without TLS, `account_refusal` says why the client's account on this machine needs a password, if it does.
    """

    host: str
    certificate: str | None = None
    key_id: str = ""
    account_refusal: str = ""


class Receiver:
    """The reader of a request's body. This base class discards it."""

    __slots__ = ()

    def on_data(self, data: bytes) -> None:
        """Take the next part of the body."""

    def on_end(self) -> None:
        """Note that the body is complete."""

    def on_drained(self) -> None:
        """Note that the parts of the response that had to wait have been sent."""

    def on_closed(self) -> None:
        """Note that the response is complete, or that the client is gone. No other call follows."""


DISCARD: Final = Receiver()


class Exchange(ABC):
    """A request whose headers have arrived. After its end, all methods do nothing.

    Names in `headers` are in lower case, and include `:method` and `:path`. `unsent` is the part of the response's
    body that waits for the client.
    """

    __slots__ = ("headers", "receiver", "unsent")

    def __init__(self, headers: Mapping[bytes, bytes]) -> None:
        self.headers = headers
        self.receiver = DISCARD
        self.unsent = bytearray()

    @abstractmethod
    def respond(self, status: int, headers: Headers, last: bool = False) -> None:
        """Start the response. With `last`, it has no body and is complete."""

    @abstractmethod
    def write(self, data: bytes) -> None:
        """Add to the response's body."""

    @abstractmethod
    def end(self, trailers: Headers = ()) -> None:
        """Complete the response after its body has been sent."""

    @abstractmethod
    def abort(self) -> None:
        """Drop the rest of the response, in a way that the client sees as a failure."""

    def reply(self, status: int, content_type: bytes, body: bytes) -> None:
        """Send a whole response."""
        self.respond(status, ((b"content-type", content_type), (b"content-length", b"%d" % len(body))))
        self.write(body)
        self.end()


class Connection(ABC):
    """The protocol state of a connection.

    `on_request` gets each new exchange, and may set its receiver. `on_output` is called when `output` has grown, or
    when `is_closing` or `wants_input` may have changed. The driver closes the socket once `is_closing` is set and the
    output has been sent.
    """

    def __init__(self, on_request: Callable[[Exchange], None], on_output: Callable[[], object]) -> None:
        self.on_request, self.on_output = on_request, on_output
        self.output = bytearray()
        self.is_closing = False

    @property
    def wants_input(self) -> bool:
        """Whether the driver may call `receive`."""
        return len(self.output) < OUTPUT_BYTES_MAX

    @property
    @abstractmethod
    def is_idle(self) -> bool:
        """Whether no exchange is in progress."""

    @abstractmethod
    def receive(self, data: bytes) -> None:
        """Process bytes from the client. A violation of the protocol sets `is_closing`."""

    @abstractmethod
    def refill(self) -> None:
        """Continue with what had to wait until the driver took the output."""

    @abstractmethod
    def close(self) -> None:
        """End all exchanges, and set `is_closing`."""
