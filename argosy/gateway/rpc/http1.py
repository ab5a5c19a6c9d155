"""The server's side of an HTTP/1.1 connection, on the `h11` library. Sans-IO."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from http import HTTPStatus
from typing import Any

import h11

from argosy.gateway.base.asgi import HEADER_BYTES_MAX
from argosy.gateway.rpc.exchange import DISCARD, OUTPUT_BYTES_MAX, OUTPUT_BYTES_TARGET, Connection, Exchange, Headers


class _Request(Exchange):
    """An exchange. Each `write` becomes one chunk, because some clients of a stream parse each chunk by itself."""

    __slots__ = ("connection", "is_ending", "is_open")

    def __init__(self, connection: "Http1Connection", headers: Mapping[bytes, bytes]) -> None:
        super().__init__(headers)
        self.connection, self.is_open, self.is_ending = connection, True, False

    def respond(self, status: int, headers: Headers, last: bool = False) -> None:
        self._send(h11.Response(status_code=status, headers=list(headers), reason=HTTPStatus(status).phrase))
        if last:
            self.end()

    def write(self, data: bytes) -> None:
        if self.headers[b":method"] != b"HEAD":
            self._send(h11.Data(data))

    def end(self, trailers: Headers = ()) -> None:
        self.is_ending = True
        self._send(h11.EndOfMessage())

    def abort(self) -> None:
        if self.is_open:
            self.connection.close()

    def _send(self, event: h11.Event) -> None:
        if self.is_open:
            self.unsent += self.connection.state.send(event) or b""
            self.connection.move_output()
            self.connection.on_output()


class Http1Connection(Connection):
    """A connection with one exchange at a time. After an early response, the rest of the request is discarded."""

    def __init__(self, on_request: Callable[[Exchange], None], on_output: Callable[[], object]) -> None:
        super().__init__(on_request, on_output)
        self.state = h11.Connection(h11.SERVER, HEADER_BYTES_MAX)
        self._request: _Request | None = None

    @property
    def is_idle(self) -> bool:
        """Whether no response is due."""
        return self._request is None

    @property
    def wants_input(self) -> bool:
        """Whether there is room for the requests that a client sends ahead."""
        return super().wants_input and (self._is_receiving or len(self.state.trailing_data[0]) < OUTPUT_BYTES_TARGET)

    @property
    def _is_receiving(self) -> bool:
        return self.state.their_state in (h11.IDLE, h11.SEND_BODY)

    def receive(self, data: bytes) -> None:
        """Process the parts of requests that these bytes complete."""
        if data and not self.is_closing:
            self.state.receive_data(data)
            self._process_input()

    def refill(self) -> None:
        """Continue the response, or start with the next request."""
        self.move_output()
        if self._request is None:
            self._process_input()

    def close(self) -> None:
        """End the exchange."""
        self.is_closing = True
        self._forget()
        self.on_output()

    def move_output(self) -> None:
        """Move as much of the response into the output as fits, and close the exchange at its end."""
        request = self._request
        if request is None:
            return
        room = max(0, OUTPUT_BYTES_TARGET - len(self.output))
        self.output += request.unsent[:room]
        del request.unsent[:room]
        if request.unsent:
            return
        if request.is_ending:
            self._forget()
        else:
            request.receiver.on_drained()

    def _forget(self) -> None:
        request, self._request = self._request, None
        if request is not None:
            request.is_open = False
            request.unsent.clear()
            receiver, request.receiver = request.receiver, DISCARD
            receiver.on_closed()

    def _process_input(self) -> None:
        state = self.state
        while not self.is_closing and len(self.output) < OUTPUT_BYTES_MAX:
            if self._request is None and not self._is_receiving:
                if state.our_state is not h11.DONE or state.their_state is not h11.DONE:
                    self.close()
                    return
                state.start_next_cycle()
            if not self._is_receiving:
                return
            try:
                event: Any = state.next_event()
            except h11.RemoteProtocolError as error:
                self._refuse(error.error_status_hint)
                return
            kind = type(event)  # The event stays untyped, because h11 declares its bytearrays as bytes.
            if kind is h11.Request:
                self._start(event)
            elif event is h11.NEED_DATA or event is h11.PAUSED:
                return
            elif self._request is not None and kind is h11.Data:
                self._request.receiver.on_data(bytes(event.data))
            elif self._request is not None:
                self._request.receiver.on_end()

    def _start(self, event: h11.Request) -> None:
        if sum(len(name) + len(value) for name, value in event.headers) + len(event.target) > HEADER_BYTES_MAX:
            self._refuse(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
            return
        if event.method == b"CONNECT":  # h11 would take a successful response for the start of a tunnel.
            self._refuse(HTTPStatus.METHOD_NOT_ALLOWED)
            return
        if self.state.they_are_waiting_for_100_continue:
            self.output += self.state.send(h11.InformationalResponse(status_code=100, headers=[], reason="Continue"))
            self.on_output()
        self._request = _Request(self, {**dict(event.headers), b":method": event.method, b":path": event.target})
        self.on_request(self._request)

    def _refuse(self, status: int) -> None:
        headers = [(b"content-length", b"0"), (b"connection", b"close")]
        with suppress(h11.LocalProtocolError):  # A response may have begun.
            self.output += self.state.send(h11.Response(status_code=status, headers=headers))
        self.close()
