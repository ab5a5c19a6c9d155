"""The format of the values of one mapping or queue: their conversion, and its check against the description."""

from contextlib import suppress
from functools import partial
from typing import Any

from argosy.api.arguments import as_bytes
from argosy.api.mapping.typed import TypedCodec, Upgrade, schema_of
from argosy.api.mapping.values import CodecChoice, choose_codec
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import PermissionDenied
from argosy.node.base.interrupts import deferred_errors, is_from_handler, raise_deferred
from argosy.txn.client.codec_records import BUILT_IN_CODECS, UNKNOWN_CODEC, CodecRecord, Description
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.keyspace import check_value
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadInput, BadType, DecodeError, OutcomeUnknown, Unavailable

SHOWN_CHARACTERS_MAX = 200  # of a key or a codec's message, in an error message
CHECKS_MAX = 100_000  # A connection that has passed this many checks forgets them, and repeats those that it needs.


class ValueFormat:
    """The codec and the type of the values. A connection checks them once for reading, and once for writing.

    Without a `codec`, the format has the recorded one from its check on, and otherwise CBOR.
    """

    def __init__(
        self, record: CodecRecord, codec: CodecChoice | None, value_type: object, upgrade: Upgrade | None = None
    ) -> None:
        if upgrade is not None and (value_type is Any or not callable(upgrade)):
            raise BadType("upgrade must be a function, and needs the type of the values after the name")
        self.name, self.record, self._items = record.name, record, record.items
        self._schema, self._upgrade = None if value_type is Any else schema_of(value_type), upgrade
        self._shapes = self._schema and self._schema.shapes
        self._use_codec("cbor" if codec is None else codec)
        self._expect(UNKNOWN_CODEC if codec is None else self.codec_name)
        self._extended: set[bytes] = set()  # The check replaces it with the connection's set.

    def _expect(self, codec: str) -> None:
        self._wanted = Description(codec, self._schema.positions if self._schema else ())
        reading = repr((self._items, *self._wanted))  # A str is hashed only once.
        self._checks = reading, f"{reading} writing"

    def _use_codec(self, choice: Any) -> None:
        name, self._codec = choose_codec(choice)
        self._typed = self._schema and TypedCodec(self._schema, self._codec, self._upgrade)
        self.codec_name = name  # This comes last, because other threads use the codec once its name is right.

    @property
    def must_merge(self) -> bool:
        """Whether the connection has read an item with a field that its type does not know. Ask after a check."""
        return self._shapes is not None and self._items in self._extended

    def encode_value(self, key: object, value: object) -> bytes:
        """Return the stored form of a value. Raises BadInput."""
        try:
            data = as_bytes((self._typed or self._codec).dumps(value))
            check_value(data)
        except Exception as error:  # A caller's codec may raise anything.
            if is_from_handler(error):
                raise
            error_class = BadType if isinstance(error, TypeError) else BadInput
            raise error_class(f"cannot store the value for {self.describe(key)}: {_reason(error)}") from error
        return data

    def merge_value(self, key: object, stored: bytes | None, data: bytes) -> bytes:
        """Return the result of `encode_value` with the unknown fields of the stored value. Raises BadInput."""
        try:
            return data if stored is None or self._typed is None else self._typed.merge(stored, data)
        except Exception as error:
            if is_from_handler(error):
                raise
            advice = "write it with the newer type, or drop those fields with `upgrade`"
            raise BadInput(f"cannot store the value for {self.describe(key)}: {_reason(error)}; {advice}") from error

    def decode_value(self, key: object, data: bytes) -> Any:
        """Return the value that is stored as `data`. Raises DecodeError."""
        try:
            typed = self._typed
            return self._codec.loads(data) if typed is None else typed.loads(data, self._extended, self._items)
        except Exception as error:
            if is_from_handler(error):
                raise
            raise DecodeError(
                f"cannot decode the value of {self.describe(key)}: {_reason(error)}; open the {self.record.kind} with "
                "the type and the codec that wrote it, or overwrite or delete the item",
                key,
            ) from error
        finally:
            if deferred_errors:
                raise_deferred()

    def describe(self, key: object) -> str:
        """Name an item for an error message."""
        return f"key {shorten(repr(key))} of mapping {self.name!r}"

    def is_checked(self, database: KvDatabase, writing: bool = False) -> bool:
        """Return whether the connection has passed `check`. If so, adopt its result."""
        context = database.context
        self._extended = context.extended_mappings
        if (codec := context.codec_checks.get(self._checks[writing])) is None:
            return False
        if codec != self.codec_name:
            self._use_codec(codec)
        return True

    def check(self, reader: KvDatabase | KvTransaction, writing: bool = False) -> Coro[None]:
        """Raise BadInput if the description conflicts. Run this before writing a value, and after reading one.

        A writer adds to the description. That is no part of its transaction, with which other first writers would
        otherwise conflict.
        """
        database = reader if isinstance(reader, KvDatabase) else reader.database
        if writing and isinstance(reader, KvTransaction):
            reader.state.require_writable()
        try:
            found = yield from self._describe(reader, database, writing)
        except OutcomeUnknown as error:  # Its ticket is not that of the caller's write.
            raise Unavailable(f"timed out recording the codec of {self.record.kind} {self.name!r}") from error
        if found is None:
            return
        codec = self._wanted.codec or (found.codec if found.codec in BUILT_IN_CODECS else "cbor")
        if conflict := found.conflict(self._wanted._replace(codec=codec)):
            raise (BadInput if writing else DecodeError)(
                f"{self.record.kind} {self.name!r} {conflict}; open it with the type and the codec that wrote it, or "
                "replace the record with db.set_codec"
            )
        checks = database.context.codec_checks
        if len(checks) >= CHECKS_MAX:
            checks.clear()
        checks.update(dict.fromkeys(self._checks[: 1 + writing], codec if not self._wanted.codec else self.codec_name))
        self.is_checked(database)

    def _describe(
        self, reader: KvDatabase | KvTransaction, database: KvDatabase, writing: bool
    ) -> Coro[Description | None]:
        """Return the description. A role whose prefix covers only the items can read it, but not add to it."""
        if writing:
            with suppress(PermissionDenied):
                return (yield from database.run(self._extend))
        with suppress(PermissionDenied):
            found = yield from self.record.read(_snapshot_for(reader))
            if found is not None or not writing:
                return found
        return Description(UNKNOWN_CODEC)

    def _extend(self, transaction: KvTransaction) -> Coro[Description | None]:
        return self.record.extend(self._wanted, transaction, default_codec="cbor")


def _snapshot_for(reader: KvDatabase | KvTransaction) -> KvTransaction:
    if isinstance(reader, KvDatabase):
        return reader.begin()
    if reader.state.read_only and not reader.state.activity.is_historical:
        return reader  # It may have to do without a leader.
    return reader.database.begin()  # The record may be newer than a snapshot that still sees its own items.


def replace_record(database: KvDatabase, record: CodecRecord, codec: str | None) -> Coro[None]:
    """Overwrite or delete a record, and let this connection check it again."""
    try:
        yield from database.run(partial(record.replace, codec))
    finally:
        database.context.codec_checks.clear()


def _reason(error: Exception) -> str:
    """Return a codec's message, which may quote stored data, without control characters."""
    text = shorten(repr(error) if isinstance(error, KeyError) else str(error) or type(error).__name__)
    return text if text.isprintable() else repr(text)


def shorten(text: str) -> str:
    """Cut a text for an error message."""
    return text if len(text) <= SHOWN_CHARACTERS_MAX else f"{text[:SHOWN_CHARACTERS_MAX]}..."
