"""The conversion between a mapping's items and the database's rows."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from argosy.api.arguments import as_span
from argosy.api.mapping.formats import ValueFormat, shorten
from argosy.api.mapping.values import CodecChoice
from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.client.codec_records import CodecRecord
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import LARGE_TRANSACTION_BYTES_MAX, LARGE_TRANSACTION_KEYS_MAX
from argosy.txn.protocol.errors import BadInput, BadType, DecodeError
from argosy.txn.protocol.mapping_keys import MARKER as MARKER
from argosy.txn.protocol.mapping_keys import Key, pack, pack_prefix, unpack

NAME_BYTES_MAX = 100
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

    def __init__(self, name: str, codec: CodecChoice, value_type: object = Any) -> None:
        self.prefix = mapping_prefix(name)
        super().__init__(CodecRecord("mapping", name, USER_SPACE + self.prefix), codec, value_type)

    def encode_key(self, key: Key) -> bytes:
        """Return the row key of an item. Raises BadInput."""
        row_key = self.prefix + pack(key)
        if len(row_key) > KEY_BYTES_MAX:
            raise BadInput(
                f"{self.describe(key)} is too long: packed with the name, it has {len(row_key)} bytes (the limit is "
                f"{KEY_BYTES_MAX})"
            )
        return row_key

    def encode_bound(self, key: Key) -> bytes | None:
        """Return the row key for the bound of a scan, where None is no bound."""
        return None if key is None else self.encode_key(key)

    def decode_key(self, row_key: bytes) -> Any:
        """Return the key of a row. Raises DecodeError."""
        try:
            return unpack(row_key[len(self.prefix) :])
        except DecodeError:
            raise DecodeError(
                f"the key {row_key!r} has the prefix of mapping {self.name!r}, but was not written through it; "
                "remove it with db.delete"
            ) from None

    def decode_item(self, row: tuple[bytes, bytes]) -> tuple[Any, Any]:
        """Return the key and the value of a row. Raises DecodeError."""
        key = self.decode_key(row[0])
        return key, self.decode_value(key, row[1])

    def span(self, start: Key | None, end: Key | None, prefix: Key | None) -> tuple[bytes, bytes | None]:
        """Return the bounds of the rows with start <= key < end whose keys begin with `prefix`. None is unbounded."""
        within = self.prefix if prefix is None else self.prefix + pack_prefix(prefix)
        return as_span(self.encode_bound(start) or b"", self.encode_bound(end), within)

    def encode_update(self, items: Any, named: Mapping[str, Any]) -> dict[bytes, bytes | None]:
        """Return the rows for the arguments of `update`. Raises BadInput as soon as they exceed one transaction."""
        rows: dict[bytes, bytes | None] = {}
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
