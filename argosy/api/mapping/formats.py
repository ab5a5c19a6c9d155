"""The format of the values of one mapping or queue: their conversion, and its check against the recorded codec."""

from functools import partial
from typing import Any

from argosy.api.arguments import as_bytes
from argosy.api.mapping.values import CodecChoice, choose_codec
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import PermissionDenied
from argosy.node.base.interrupts import deferred_errors, is_from_handler, raise_deferred
from argosy.txn.client.codec_records import UNKNOWN_CODEC, CodecRecord
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.keyspace import check_value
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadInput, BadType, DecodeError, OutcomeUnknown, Unavailable

SHOWN_CHARACTERS_MAX = 200  # of a key or a codec's message, in an error message
CHECKS_MAX = 100_000  # A connection that has passed this many checks forgets them, and repeats those that it needs.


class ValueFormat:
    """The codec and the type of the values. A connection checks the codec once for reading, and once for writing."""

    def __init__(self, record: CodecRecord, codec: CodecChoice, value_type: object) -> None:
        self.name = record.name
        self.record = record
        self.codec_name, self._codec = choose_codec(codec, value_type)
        # The ranges can add to decimal numbers, which is how JSON writes integers.
        self.has_counters = self.codec_name == "json" and value_type in (Any, int)
        reading = (record.kind, self.name, self.codec_name)
        self._checks = reading, (*reading, "writing")

    def encode_value(self, key: object, value: object) -> bytes:
        """Return the stored form of a value. Raises BadInput."""
        try:
            data = as_bytes(self._codec.dumps(value))
            check_value(data)
        except Exception as error:  # A caller's codec may raise anything.
            if is_from_handler(error):
                raise
            error_class = BadType if isinstance(error, TypeError) else BadInput
            raise error_class(f"cannot store the value for {self.describe(key)}: {_reason(error)}") from error
        return data

    def decode_value(self, key: object, data: bytes) -> Any:
        """Return the value that is stored as `data`. Raises DecodeError."""
        try:
            return self._codec.loads(data)
        except Exception as error:
            if is_from_handler(error):
                raise
            raise DecodeError(
                f"cannot decode the value of {self.describe(key)}: {_reason(error)}; open the {self.record.kind} with "
                "the type and the codec that wrote it, or overwrite or delete the item"
            ) from error
        finally:
            if deferred_errors:
                raise_deferred()

    def describe(self, key: object) -> str:
        """Name an item for an error message."""
        return f"key {shorten(repr(key))} of mapping {self.name!r}"

    def is_checked(self, database: KvDatabase, writing: bool = False) -> bool:
        """Return whether the connection has passed `check`."""
        return self._checks[writing] in database.context.codec_checks

    def check(self, reader: KvDatabase | KvTransaction, writing: bool = False) -> Coro[None]:
        """Raise BadInput if another codec is recorded. Run this before writing a value, and after reading one.

        A writer records the codec of an empty mapping or queue. That is no part of its transaction, with which other
        first writers would otherwise conflict.
        """
        database = reader if isinstance(reader, KvDatabase) else reader.database
        if writing and isinstance(reader, KvTransaction):
            reader.state.require_writable()
        try:
            if writing:
                found: bytes | None = yield from database.run(partial(self.record.create, self.codec_name.encode()))
            elif (
                isinstance(reader, KvTransaction) and reader.state.read_only and not reader.state.activity.is_historical
            ):
                found = yield from self.record.read(reader)  # It may have to do without a leader.
            else:  # The record may be newer than the snapshot of a transaction, which would still see its own items.
                found = yield from self.record.read(database.begin())
        except PermissionDenied:  # A role's prefix may cover the items alone. If not, their own access is refused.
            found = UNKNOWN_CODEC
        except OutcomeUnknown as error:  # Its ticket is not that of the caller's write.
            raise Unavailable(f"timed out recording the codec of {self.record.kind} {self.name!r}") from error
        if found not in (None, UNKNOWN_CODEC, self.codec_name.encode()):
            raise (BadInput if writing else DecodeError)(
                f"{self.record.kind} {self.name!r} was written with the codec {_reason(found.decode('latin-1'))!r}, "
                f"not {self.codec_name!r}; pass that codec, or replace the record with db.set_codec"
            )
        if found is not None:
            if len(database.context.codec_checks) >= CHECKS_MAX:
                database.context.codec_checks.clear()
            database.context.codec_checks.update(self._checks[: 1 + writing])


def replace_record(database: KvDatabase, record: CodecRecord, codec: str | None) -> Coro[None]:
    """Overwrite or delete a record, and let this connection check it again."""
    try:
        yield from database.run(partial(record.replace, None if codec is None else codec.encode()))
    finally:
        database.context.codec_checks.clear()


def _reason(error: Exception | str) -> str:
    """Return a codec's message, which may quote stored data, without control characters."""
    text = shorten(str(error) or type(error).__name__)
    return text if text.isprintable() else repr(text)


def shorten(text: str) -> str:
    """Cut a text for an error message."""
    return text if len(text) <= SHOWN_CHARACTERS_MAX else f"{text[:SHOWN_CHARACTERS_MAX]}..."
