"""Division of a client's input into messages, each of which has a type byte and a length."""

import struct
from collections import deque
from typing import Any, Final

from argosy.sql.base.errors import SqlError

MESSAGE_BYTES_MAX: Final = 40 << 20  # The largest row fits in hexadecimal.
SMALL_MESSAGE_BYTES: Final = 256 << 10  # Such a message is accepted however much memory other connections hold.
MESSAGE_OVERHEAD_BYTES: Final = 100  # the memory of a queued message, besides its body

QUERY, PARSE, BIND, DESCRIBE, EXECUTE, CLOSE, FLUSH, SYNC, FUNCTION_CALL, TERMINATE = b"QPBDECHSFX"
COPY_DATA, COPY_DONE, COPY_FAIL = b"dcf"
INVALID: Final = 0  # It stands for input after which the next message cannot be found.
KINDS: Final = frozenset(b"QPBDECHSFXdcf")
HEADER: Final = struct.Struct("!Bi")

# The type, and the body. A message that was refused has its SqlError in place of the body.
Message = tuple[int, Any]


class MessageQueue:
    """The messages that have arrived and are not answered yet. Their reader takes them from `messages`."""

    def __init__(self) -> None:
        self.messages: deque[Message] = deque()
        self._queued_bytes = 0  # since `messages` was last empty
        self._partial = bytearray()  # the start of the next message
        self._needed = 0  # `_partial` is not looked at before it has this many bytes.
        self._discarding = 0.0  # the bytes of a refused message that are still to come

    @property
    def size(self) -> int:
        """An upper bound on the bytes that the queue holds, with those of an incomplete message."""
        return (self._queued_bytes if self.messages else 0) + len(self._partial)

    def feed(self, data: bytes, has_memory: bool = True) -> None:
        """Queue the messages that `data` completes. Without `has_memory`, a large message is refused."""
        if not self.messages:
            self._queued_bytes = 0
        if self._discarding:
            count = int(min(self._discarding, len(data)))
            data, self._discarding = data[count:], self._discarding - count
        if self._partial:
            self._partial += data
            if len(self._partial) < self._needed and (has_memory or self._needed <= SMALL_MESSAGE_BYTES):
                return
            data, self._partial = bytes(self._partial), bytearray()
        position, size, self._needed = 0, len(data), 0
        while position + HEADER.size <= size:
            kind, length = HEADER.unpack_from(data, position)
            end = position + 1 + length
            if kind not in KINDS or length < 4:
                problem = f"message length {length}" if kind in KINDS else f"frontend message type {kind}"
                self.messages.append((INVALID, SqlError("08P01", f"invalid {problem}")))
                self._discarding = float("inf")
                return
            if length > SMALL_MESSAGE_BYTES and (length > MESSAGE_BYTES_MAX or not has_memory):
                self.messages.append((kind, _refusal(length)))
                self._discarding = max(float(end - size), 0.0)
            elif end > size:
                self._needed = 1 + length
                break
            else:
                self.messages.append((kind, data[position + HEADER.size : end]))
                self._queued_bytes += length - 4 + MESSAGE_OVERHEAD_BYTES
            position = end
        if position < size:
            self._partial += data[position:]

    def take_copy_data(self) -> list[bytes]:
        """Remove the pieces of a COPY that come next, and return them."""
        messages = self.messages
        pieces = []
        while messages and messages[0][0] == COPY_DATA and type(messages[0][1]) is bytes:
            pieces.append(messages.popleft()[1])
        return pieces


def _refusal(length: int) -> SqlError:
    if length > MESSAGE_BYTES_MAX:
        message = f"a message of {length:,} bytes exceeds the limit of {MESSAGE_BYTES_MAX:,}"
        return SqlError("54000", message, hint="send fewer or smaller values at a time")
    return SqlError("53200", "the gateway has no memory left for large messages", hint="try again later")
