"""The messages that the server sends."""

import struct
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from argosy.gateway.postgres.frontend_messages import PROTOCOL_3_0
from argosy.sql.base.datatypes.pg_types import pg_type_of, type_modifier
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.encodings import UTF8, Encoding
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.system.origins import COMPUTED, Origin
from argosy.sql.postgres.errors import Notice

AUTHENTICATION_OK, SASL, SASL_CONTINUE, SASL_FINAL = 0, 10, 11, 12
_FIELD_CODES: Final = {
    "detail": b"D",
    "context": b"W",
    "schema": b"s",
    "table": b"t",
    "column": b"c",
    "datatype": b"d",
    "constraint": b"n",
    "routine": b"R",
}
_HEADER, _COLUMN = struct.Struct("!ci"), struct.Struct("!IhIhih")


def message(kind: bytes, body: bytes = b"") -> bytes:
    """Return a message with its type and length."""
    return _HEADER.pack(kind, len(body) + 4) + body


PARSE_COMPLETE: Final = message(b"1")
BIND_COMPLETE: Final = message(b"2")
CLOSE_COMPLETE: Final = message(b"3")
NO_DATA: Final = message(b"n")
PORTAL_SUSPENDED: Final = message(b"s")
EMPTY_QUERY: Final = message(b"I")
COPY_DONE: Final = message(b"c")
READY_FOR_QUERY: Final = {status: message(b"Z", status.encode()) for status in "ITE"}


def _string(text: str, encoding: Encoding = UTF8) -> bytes:
    """Encode a string, which ends with NUL. Names and values from the other dialect may contain one."""
    return text.replace("\0", "\ufffd").encode(encoding.codec, "replace") + b"\0"


def authentication(code: int, data: bytes = b"") -> bytes:
    """Return a step of the login."""
    return message(b"R", code.to_bytes(4) + data)


def negotiate_protocol_version(unknown_options: Sequence[str]) -> bytes:
    """Return the answer to a client that asks for more than version 3.0."""
    names = b"".join(map(_string, unknown_options))
    return message(b"v", struct.pack("!ii", PROTOCOL_3_0, len(unknown_options)) + names)


def parameter_status(parameters: Mapping[str, str], encoding: Encoding) -> bytes:
    """Return a ParameterStatus for each setting."""
    return b"".join([message(b"S", _string(name) + _string(value, encoding)) for name, value in parameters.items()])


def command_complete(tag: str) -> bytes:
    """Return a CommandComplete."""
    body = tag.encode() + b"\0"
    return _HEADER.pack(b"C", len(body) + 4) + body


def parameter_description(oids: Sequence[int]) -> bytes:
    """Return a ParameterDescription."""
    return message(b"t", struct.pack(f"!H{len(oids)}I", len(oids), *oids))


def row_description(
    names: Sequence[str],
    types: Sequence[TypeInfo],
    origins: Sequence[Origin],
    formats: Sequence[int],
    encoding: Encoding,
) -> bytes:
    """Return a RowDescription. `origins` is empty if no column comes from a table."""
    parts = [len(names).to_bytes(2)]
    for name, info, origin, code in zip(names, types, origins or [COMPUTED] * len(names), formats, strict=True):
        pg_type = pg_type_of(info)
        parts += _string(name, encoding), _COLUMN.pack(*origin, pg_type.oid, pg_type.length, type_modifier(info), code)
    return message(b"T", b"".join(parts))


def copy_response(kind: bytes, is_binary: bool, column_count: int) -> bytes:
    """Return a CopyInResponse (`G`) or a CopyOutResponse (`H`)."""
    return message(kind, struct.pack(f"!bh{column_count}h", is_binary, column_count, *[is_binary] * column_count))


def _report(kind: bytes, severity: str, fields: Iterable[tuple[bytes, str]], encoding: Encoding) -> bytes:
    fields = (b"S", severity), (b"V", severity), *fields
    parts = [code + _string(text, encoding) for code, text in fields if text or code == b"M"]  # M is required.
    return message(kind, b"".join(parts) + b"\0")


def notice_response(notice: Notice, encoding: Encoding) -> bytes:
    """Return a NoticeResponse."""
    fields = (b"C", notice.state), (b"M", notice.message), (b"D", notice.detail), (b"H", notice.hint)
    return _report(b"N", notice.severity, fields, encoding)


def notification_response(process_id: int, channel: str, payload: str, encoding: Encoding) -> bytes:
    """Return a NotificationResponse."""
    return message(b"A", process_id.to_bytes(4) + _string(channel, encoding) + _string(payload, encoding))


def error_response(error: SqlError, severity: str = "ERROR", encoding: Encoding = UTF8) -> bytes:
    """Return an ErrorResponse. Its position counts characters from 1."""
    position = "" if error.offset is None else str(error.offset + 1)
    fields = [(b"C", error.state), (b"M", error.message), (b"H", error.hint), (b"P", position)]
    fields += [(code, error.fields.get(name, "")) for name, code in _FIELD_CODES.items()]
    return _report(b"E", severity, fields, encoding)


# Most statements end with one of these.
USUAL_COMPLETIONS: Final = {
    tag: command_complete(tag)
    for tag in ("BEGIN", "COMMIT", "SELECT 0", "SELECT 1", "INSERT 0 1", "UPDATE 1", "DELETE 1")
}
