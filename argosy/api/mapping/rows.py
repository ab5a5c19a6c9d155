"""The conversion between a mapping's items and the database's rows."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from argosy.api.arguments import as_span
from argosy.api.mapping.formats import ValueFormat, shorten
from argosy.api.mapping.keys import check_bound, key_test
from argosy.api.mapping.typed import Upgrade
from argosy.api.mapping.values import CodecChoice
from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.client.codec_records import BUILT_IN_CODECS, CodecRecord
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import LARGE_TRANSACTION_BYTES_MAX, LARGE_TRANSACTION_KEYS_MAX
from argosy.txn.protocol.errors import BadInput, BadType, DecodeError
from argosy.txn.protocol.mapping_keys import MARKER as MARKER
from argosy.txn.protocol.mapping_keys import Key, pack, pack_prefix, unpack

NAME_BYTES_MAX = 100
FORMATS_MAX = 1_024  # for each connection
MISSING: Any = sentinel("<no default>")  # the default of an optional argument for which None is a value


def mapping_names(transaction: KvTransaction) -> Coro[list[str]]:
    """Return the names of the mappings that have rows. This reads one row of each."""
    names: list[str] = []
    start = MARKER + pack_prefix("")
    end = after_prefix(start)
    while rows := (yield from transaction.scan(start, end, limit=1)):
        head, terminator, _ = rows[0][0].partition(b"\x00")
        with suppress(DecodeError, BadInput):  # A program's own binary key can lie here too.
            names.append(RowFormat(unpack(head.removeprefix(MARKER) + terminator), "cbor").name)
        start = head + (b"\x01" if terminator else b"\x00")
    return names


def mapping_prefix(name: str) -> bytes:
    """Return the prefix of a mapping's rows. The packed name is terminated, so no prefix begins with another."""
    if not isinstance(name, str):
        raise BadType(f"the name of a mapping must be a str, not {type(name).__name__}")
    if not 0 < len(name.encode("utf-8", "surrogatepass")) <= NAME_BYTES_MAX:
        raise BadInput(f"the name of a mapping must have 1 to {NAME_BYTES_MAX} bytes, not {shorten(repr(name))}")
    return MARKER + pack(name)


class RowFormat(ValueFormat):
    """The key prefix and the format of the values of one mapping."""

    def __init__(
        self,
        name: str,
        codec: CodecChoice | None,
        value_type: object = Any,
        key_type: object = Any,
        upgrade: Upgrade | None = None,
    ) -> None:
        self.prefix = mapping_prefix(name)
        super().__init__(CodecRecord("mapping", name, USER_SPACE + self.prefix), codec, value_type, upgrade)
        self._key_type, self._is_key = key_type, None if key_type is Any else key_test(key_type)
        self._takes_any_int = value_type in (Any, int) and upgrade is None

    @property
    def has_counters(self) -> bool:
        """Whether the ranges can add to the values. Ask after a check."""
        return self._takes_any_int and self.codec_name in BUILT_IN_CODECS

    def encode_key(self, key: Key, is_bound: bool = False) -> bytes:
        """Return the row key of an item. Raises BadInput."""
        row_key = self.prefix + pack(key)
        if self._is_key is not None and not self._is_key(key, is_bound):
            raise BadType(f"{self.describe(key)} does not have the declared type {self._key_type}")
        if len(row_key) > KEY_BYTES_MAX:
            raise BadInput(
                f"{self.describe(key)} is too long: packed with the name, it has {len(row_key)} bytes (the limit is "
                f"{KEY_BYTES_MAX})"
            )
        return row_key

    def encode_bound(self, key: Key) -> bytes | None:
        """Return the row key for the bound of a scan, where None is no bound."""
        return None if key is None else self.encode_key(key, is_bound=True)

    def decode_key(self, row_key: bytes) -> Any:
        """Return the key of a row. Raises DecodeError."""
        try:
            key = unpack(row_key[len(self.prefix) :])
        except DecodeError:
            raise DecodeError(
                f"the key {row_key!r} has the prefix of mapping {self.name!r}, but was not written through it; "
                "remove it with db.delete"
            ) from None
        if self._is_key is not None and not self._is_key(key, False):
            raise DecodeError(f"{self.describe(key)} is stored, but lacks the declared type {self._key_type}", key)
        return key

    def decode_item(self, row: tuple[bytes, bytes]) -> tuple[Any, Any]:
        """Return the key and the value of a row. Raises DecodeError."""
        key = self.decode_key(row[0])
        return key, self.decode_value(key, row[1])

    def span(self, start: Key | None, end: Key | None, prefix: Key | None) -> tuple[bytes, bytes | None]:
        """Return the bounds of the rows with start <= key < end whose keys begin with `prefix`. None is unbounded."""
        within = self.prefix if prefix is None else self.prefix + pack_prefix(prefix)
        return as_span(self.encode_bound(start) or b"", self.encode_bound(end), within)

    def check_bounds(self, snapshot: KvTransaction, start: Key | None, end: Key | None) -> Coro[None]:
        """Raise BadType if the type of a bound fits no stored key."""
        for bound in filter(None, map(self.encode_bound, (start, end))):
            yield from check_bound(snapshot, self.prefix, unpack(bound[len(self.prefix) :]))

    def encode_after(self, key: Key) -> bytes | None:
        """Return the row key behind which a scan continues. It may be one that `decode_key` has refused."""
        return None if key is None else self.prefix + pack(key)

    def encode_update(self, items: Any, named: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Return the rows for the arguments of `update`. Raises BadInput as soon as they exceed one transaction."""
        rows: dict[bytes, bytes] = {}
        size = 0
        for key, value in pairs(items, named):
            row_key, data = self.encode_key(key), self.encode_value(key, value)
            size += len(data) - len(rows.get(row_key) or b"")
            rows[row_key] = data
            if len(rows) > LARGE_TRANSACTION_KEYS_MAX or size > LARGE_TRANSACTION_BYTES_MAX:
                raise BadInput(
                    f"update too large: one transaction can write at most {LARGE_TRANSACTION_KEYS_MAX} keys and "
                    f"{LARGE_TRANSACTION_BYTES_MAX >> 30} GiB; nothing was written, so split the items over several "
                    "transactions"
                )
        return rows


def row_format_of(database: KvDatabase, *arguments: Any) -> RowFormat:
    """Return `RowFormat(*arguments)`. A connection keeps it, because each transaction asks for its mappings again."""
    formats: dict[tuple[object, ...], RowFormat] = database.context.row_formats
    try:
        found = formats.get(arguments)
    except TypeError:  # An annotation or a codec need not be hashable.
        return RowFormat(*arguments)
    if found is None:
        if len(formats) >= FORMATS_MAX:
            formats.clear()
        found = formats[arguments] = RowFormat(*arguments)
    return found


def pairs(items: Any, named: Mapping[str, Any]) -> Iterator[tuple[Any, Any]]:
    """Yield the items that `dict.update` would take from these arguments."""
    if isinstance(items, Mapping):
        yield from items.items()
    elif hasattr(items, "keys"):
        yield from ((key, items[key]) for key in items.keys())  # noqa: SIM118 - the object may not be iterable
    elif isinstance(items, Iterable):
        yield from items
    else:
        raise BadType(f"expected a mapping or an iterable of (key, value) pairs, not {type(items).__name__}")
    yield from named.items()
