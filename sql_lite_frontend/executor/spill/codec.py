"""The encoding of a block of rows in a temporary file. Only the process that wrote a block reads it.

A block is MessagePack, column by column. A column usually has a single type, so it needs one tag, and C code does most
of the work. MessagePack cannot hold a lone surrogate or an integer beyond 64 bits, so such a block is JSON instead.
"""

import json
from collections.abc import Sequence
from datetime import time
from decimal import Decimal

from msgspec import msgpack

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.text import PaddedText, hide_spaces, with_padding
from argosy.sql.base.datatypes.definition import Converter, DataType
from argosy.sql.base.datatypes.registry import PLAIN_TYPES, SQL_TYPES
from argosy.sql.base.rows import Rows, Value

__dir__ = hide_date_classes(globals())


def _as_text(kind: DataType) -> tuple[Converter, Converter]:
    """Return the functions that convert a value to and from its stored form, with text in place of bytes."""
    encode, decode = kind.encode or bytes, kind.decode or bytes
    if kind.struct_code:
        return encode, decode
    return lambda value: encode(value).decode("latin-1"), lambda text: decode(text.encode("latin-1"))


NATIVE_TYPES = frozenset((type(None), bool, int, float, str))
CONVERTERS: dict[type, tuple[Converter, Converter]] = {
    **{each: _as_text(PLAIN_TYPES[kind]) for each, kind in SQL_TYPES.items() if each not in NATIVE_TYPES},
    PaddedText: (with_padding, hide_spaces),
    Decimal: (str, Decimal),
    date: (date.toordinal, date.fromordinal),
    datetime: (datetime.isoformat, datetime.fromisoformat),
    time: (time.isoformat, time.fromisoformat),
}
DECODERS = {kind.__name__: decode for kind, (_, decode) in CONVERTERS.items()}
NATIVE, MIXED, ARRAY, RETAINED = "native", "mixed", "array", "retained"


class BlockCodec:
    """The codec of one file. A value without an encoding, such as the deferred error of a subquery, stays in memory."""

    def __init__(self) -> None:
        self._retained: dict[int, object] = {}

    def encode(self, rows: Rows) -> bytes:
        """Encode rows of equal width."""
        columns = [self._encode_column(column) for column in zip(*rows, strict=True)]
        try:
            return msgpack.encode((len(rows), columns))
        except OverflowError, UnicodeEncodeError:
            return json.dumps((len(rows), columns), ensure_ascii=False).encode(errors="surrogatepass")

    def decode(self, block: bytes) -> Rows:
        """Decode the result of `encode`."""
        is_json = block.startswith(b"[")
        count, columns = json.loads(block.decode(errors="surrogatepass")) if is_json else msgpack.decode(block)
        return list(zip(*(self._decode_column(*each) for each in columns), strict=True)) or [()] * count

    def _encode_column(self, column: Sequence[Value]) -> tuple[str, Sequence[Value]]:
        types = set(map(type, column))
        if types <= NATIVE_TYPES:
            return NATIVE, column
        kind, *others = types - {type(None)}
        if others:
            return MIXED, [self._encode_column((each,)) for each in column]
        if kind is Array:
            return ARRAY, [each and (self._encode_column(each.items), each.shape) for each in column]
        if kind in CONVERTERS:
            encode = CONVERTERS[kind][0]
            return kind.__name__, [None if each is None else encode(each) for each in column]
        self._retained.update((id(each), each) for each in column)
        return RETAINED, list(map(id, column))

    def _decode_column(self, tag: str, values: list[Value]) -> list[Value]:
        if tag == NATIVE:
            return values
        if tag == MIXED:
            return [self._decode_column(*each)[0] for each in values]
        if tag == ARRAY:
            return [each and Array(self._decode_column(*each[0]), tuple(map(tuple, each[1]))) for each in values]
        decode = self._retained.__getitem__ if tag == RETAINED else DECODERS[tag]
        return [None if each is None else decode(each) for each in values]
