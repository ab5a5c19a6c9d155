"""The contents of the messages that a client sends. Each function raises 08P01 for a malformed one."""

import struct
from collections.abc import Callable
from functools import wraps
from typing import Final, NamedTuple, TypeVar

from argosy.sql.base.errors import SqlError

T = TypeVar("T")

SSL_REQUEST: Final = 80877103
GSSENC_REQUEST: Final = 80877104
CANCEL_REQUEST: Final = 80877102
PROTOCOL_3_0: Final = 3 << 16

_UINT16, _INT32 = struct.Struct("!H").unpack_from, struct.Struct("!i").unpack_from


class Bind(NamedTuple):
    """A Bind message. The formats are as sent: none for all text, one for all, or one for each."""

    portal: bytes
    statement: bytes
    parameter_formats: tuple[int, ...]
    values: list[bytes | None]
    result_formats: tuple[int, ...]


def _checked(read: Callable[[bytes], T]) -> Callable[[bytes], T]:
    @wraps(read)
    def checked(body: bytes) -> T:
        try:
            return read(body)
        except (ValueError, struct.error):
            raise SqlError("08P01", "invalid message format") from None

    return checked


@_checked
def read_string(body: bytes) -> bytes:
    """Return the text of a Query or a CopyFail."""
    if body.index(0) != len(body) - 1:
        raise ValueError
    return body[:-1]


@_checked
def read_parse(body: bytes) -> tuple[bytes, bytes, tuple[int, ...]]:
    """Return the name, the text and the parameters' type OIDs of a Parse."""
    name, text, rest = body.split(b"\0", 2)
    return name, text, struct.unpack(f"!{_UINT16(rest)[0]}I", rest[2:])


def _read_formats(data: bytes, position: int) -> tuple[int, ...]:
    (count,) = _UINT16(data, position)
    if count < 2:
        return _UINT16(data, position + 2) if count else ()
    return struct.unpack_from(f"!{count}H", data, position + 2)


@_checked
def read_bind(body: bytes) -> Bind:
    """Decode a Bind."""
    portal, statement, rest = body.split(b"\0", 2)
    parameter_formats = _read_formats(rest, 0)
    position = 4 + 2 * len(parameter_formats)
    values: list[bytes | None] = []
    for _ in range(_UINT16(rest, position - 2)[0]):
        (size,) = _INT32(rest, position)
        position += 4
        if size >= 0:
            values.append(rest[position : position + size])
            position += size
        elif size == -1:
            values.append(None)
        else:
            raise ValueError
    result_formats = _read_formats(rest, position)
    if position + 2 + 2 * len(result_formats) != len(rest):
        raise ValueError
    return Bind(portal, statement, parameter_formats, values, result_formats)


@_checked
def read_target(body: bytes) -> tuple[bool, bytes]:
    """Return whether a Describe or a Close is for a portal rather than a statement, and its name."""
    if body[:1] not in (b"P", b"S") or body.index(0) != len(body) - 1:
        raise ValueError
    return body[:1] == b"P", body[1:-1]


@_checked
def read_execute(body: bytes) -> tuple[bytes, int]:
    """Return the portal of an Execute, and its row limit, which is 0 for none."""
    end = body.index(0)
    if end + 5 != len(body):
        raise ValueError
    return body[:end], max(_INT32(body, end + 1)[0], 0)


@_checked
def read_startup(body: bytes) -> dict[str, str]:
    """Return the parameters that follow the protocol version in a startup packet."""
    *words, last, rest = body.split(b"\0") if body != b"\0" else (b"", b"")
    if last or rest or not all(words[::2]):
        raise ValueError
    return {name.decode(): _startup_value(name, value) for name, value in zip(words[::2], words[1::2], strict=True)}


def _startup_value(name: bytes, value: bytes) -> str:
    """Decode a parameter. A program's name is often in the encoding of its machine, and only its ASCII is kept."""
    try:
        return value.decode(errors="replace" if name in (b"application_name", b"options") else "strict")
    except UnicodeDecodeError:
        raise SqlError("22021", f'the startup parameter "{name.decode()}" is not valid UTF-8') from None


@_checked
def read_sasl_initial(body: bytes) -> tuple[bytes, bytes]:
    """Return the mechanism and the data of a SASLInitialResponse."""
    mechanism, rest = body.split(b"\0", 1)
    if max(_INT32(rest)[0], 0) != len(rest) - 4:
        raise ValueError
    return mechanism, rest[4:]
