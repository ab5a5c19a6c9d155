"""The contents of the messages that a client sends. Each function raises 08P01 for a malformed one."""

import struct
from collections.abc import Callable
from functools import wraps
from typing import Final

from argosy.node.base.codec import FastStruct
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.encodings import Encoding, decode_text

SSL_REQUEST: Final = 80877103
GSSENC_REQUEST: Final = 80877104
CANCEL_REQUEST: Final = 80877102
PROTOCOL_3_0: Final = 3 << 16

UNNAMED_PORTAL: Final = b"P\0"  # the usual Describe
ALL_OF_UNNAMED: Final = bytes(5)  # the usual Execute, for all rows of the unnamed portal

_CODES: Final = "!2x%dH"  # the layout of format codes, which follow their number
_UINT16, _INT32 = struct.Struct("!H").unpack_from, struct.Struct("!i").unpack_from


class Bind(FastStruct):
    """A Bind message. The formats are as sent: none for all text, one for all, or one for each."""

    portal: str
    statement: str
    parameter_formats: tuple[int, ...]
    values: list[bytes | None]
    result_formats: tuple[int, ...]


def _malformed() -> SqlError:
    return SqlError("08P01", "invalid message format")


def _checked[T](read: Callable[[bytes], T]) -> Callable[[bytes], T]:
    @wraps(read)
    def checked(body: bytes) -> T:
        try:
            return read(body)
        except ValueError, struct.error:
            raise _malformed() from None

    return checked


def read_string(body: bytes, encoding: Encoding) -> str:
    """Return a string that fills `body`, such as the text of a Query or a CopyFail."""
    text, end, rest = body.partition(b"\0")
    if rest or not end:
        raise _malformed()
    return decode_text(text, encoding)


@_checked
def read_parse(body: bytes) -> tuple[bytes, bytes, tuple[int, ...]]:
    """Return the name, the text and the parameters' type OIDs of a Parse."""
    name, text, rest = body.split(b"\0", 2)
    return name, text, struct.unpack(f"!{_UINT16(rest)[0]}I", rest[2:])


def read_bind(body: bytes, encoding: Encoding) -> Bind:
    """Decode a Bind."""
    values: list[bytes | None] = []
    try:
        portal, statement, rest = body.split(b"\0", 2)
        parameter_formats = struct.unpack_from(_CODES % _UINT16(rest), rest)
        position = 4 + 2 * len(parameter_formats)
        for _ in range(*_UINT16(rest, position - 2)):
            (size,) = _INT32(rest, position)
            position += 4
            if size >= 0:
                values.append(rest[position : position + size])
                position += size
            elif size == -1:
                values.append(None)
            else:
                raise _malformed()
        result_formats = struct.unpack(_CODES % _UINT16(rest, position), rest[position:])
    except ValueError, struct.error:
        raise _malformed() from None
    portal_name = portal.decode() if portal.isascii() else decode_text(portal, encoding)
    statement_name = statement.decode() if statement.isascii() else decode_text(statement, encoding)
    return Bind(portal_name, statement_name, parameter_formats, values, result_formats)


def read_target(body: bytes, encoding: Encoding) -> tuple[bool, str]:
    """Return whether a Describe or a Close is for a portal rather than a statement, and its name."""
    if body[:1] not in (b"P", b"S"):
        raise _malformed()
    return body[:1] == b"P", read_string(body[1:], encoding)


def read_execute(body: bytes, encoding: Encoding) -> tuple[str, int]:
    """Return the portal of an Execute, and its row limit, which is 0 for none."""
    name = read_string(body[:-4], encoding)
    return name, max(_INT32(body, -4)[0], 0)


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
