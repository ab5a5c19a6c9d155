"""Calls in the JSON encoding of grpc-gateway. The body of a stream is a series of JSON objects in each direction."""

import json
from http import HTTPStatus
from typing import Any, Final

from argosy.gateway.rpc.calls import MESSAGE_BYTES_MAX, Call
from argosy.gateway.rpc.json_mapping import merge_json, to_json
from argosy.gateway.rpc.status import HTTP_STATUS, Code, RpcError
from argosy.node.base.nesting import shallow_json

CONTENT_TYPE: Final = b"application/json"
BODY_BYTES_MAX: Final = MESSAGE_BYTES_MAX * 3 // 2  # Base64 makes a request longer.
STREAMED_REQUEST_BYTES_MAX: Final = 16 << 10  # An incomplete request is parsed again whenever more of it arrives.
OBJECTS_MAX: Final = 50_000  # Converting that many objects of one request takes about 0.1 s.
_DECODER: Final = json.JSONDecoder()
_ENCODER: Final = json.JSONEncoder(separators=(",", ":"))


def encode_json(value: object) -> bytes:
    """Return compact JSON."""
    return _ENCODER.encode(value).encode()


class JsonCall(Call):
    """A call over either version of HTTP."""

    def take_request(self, message_class: Any) -> Any:
        """Return the next request, or None. An empty body of a unary call is a request without fields."""
        try:
            document = self._take_streamed() if self.many_requests else self._take_body()
            if document is None:
                return None
            message = message_class()
            merge_json(message, document)
        except (ValueError, RecursionError) as error:
            raise RpcError(Code.INVALID_ARGUMENT, f"invalid JSON request: {error}") from error
        self.request_bytes = message.ByteSize()
        return message

    def _take_body(self) -> Any:
        if len(self._input) > BODY_BYTES_MAX:
            raise RpcError(Code.RESOURCE_EXHAUSTED, f"the request's body is larger than {BODY_BYTES_MAX} bytes")
        if not self.requests_ended:
            return None
        if self._input.count(b"{") > OBJECTS_MAX:
            raise ValueError(f"it has more than {OBJECTS_MAX} objects")
        document = json.loads(shallow_json(self._input.strip().decode("utf-8-sig")) or "{}")
        self._consume(len(self._input))
        return {} if document is None else document

    def _take_streamed(self) -> Any:
        # Latin-1 keeps offsets in bytes. The streamed requests have no text fields that it could garble.
        text = self._input[:STREAMED_REQUEST_BYTES_MAX].decode("latin-1")
        start = len(text) - len(text.lstrip())
        if start == len(self._input):
            self._consume(start)
            return None
        try:
            document, end = _DECODER.raw_decode(text, start)
        except ValueError:
            if self.requests_ended or len(text) == STREAMED_REQUEST_BYTES_MAX:
                raise
            return None
        self._consume(end)
        return {} if document is None else document

    def _write(self, message: Any) -> None:
        is_first, self.has_responded = not self.has_responded, True
        if not self.many_responses:
            body = encode_json(to_json(message))
            self.exchange.respond(200, ((b"content-type", CONTENT_TYPE), (b"content-length", b"%d" % len(body))))
            self.exchange.write(body)
            return
        if is_first:
            self.exchange.respond(200, ((b"content-type", CONTENT_TYPE),))
        self.exchange.write(encode_json({"result": to_json(message)}) + b"\n")

    def _end(self, error: RpcError | None) -> None:
        status, body = 200, b""
        if error is not None:
            status = HTTP_STATUS.get(error.code, 500)
            body = encode_json(self._describe(error, status))
        if not self.has_responded:
            self.exchange.reply(status, CONTENT_TYPE, body)
            return
        if body:
            self.exchange.write(body + b"\n")
        self.exchange.end()

    def _describe(self, error: RpcError, status: int) -> dict[str, Any]:
        if not self.many_responses:
            return {"error": error.text, "code": error.code, "message": error.text}
        phrase = HTTPStatus(status).phrase
        return {"error": {"grpc_code": error.code, "http_code": status, "message": error.text, "http_status": phrase}}
