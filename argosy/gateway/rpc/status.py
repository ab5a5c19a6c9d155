"""gRPC's status codes, and the error that ends a call with one."""

from enum import IntEnum
from typing import Final


class Code(IntEnum):
    """The status codes that this server sends, and that of a call which its client has abandoned."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    UNAUTHENTICATED = 16


# The HTTP status of a JSON call that fails with each code. All other codes give 500.
HTTP_STATUS: Final[dict[int, int]] = {
    Code.INVALID_ARGUMENT: 400,
    Code.DEADLINE_EXCEEDED: 504,
    Code.NOT_FOUND: 404,
    Code.PERMISSION_DENIED: 403,
    Code.RESOURCE_EXHAUSTED: 429,
    Code.FAILED_PRECONDITION: 412,
    Code.OUT_OF_RANGE: 400,
    Code.UNIMPLEMENTED: 501,
    Code.UNAVAILABLE: 503,
    Code.UNAUTHENTICATED: 401,
}
TEXT_CHARS_MAX: Final = 1_000  # Even with every character escaped, the text fits into one HTTP/2 frame.


class RpcError(Exception):
    """The failure of a call, as its client receives it."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code, self.text = code, text[:TEXT_CHARS_MAX]
