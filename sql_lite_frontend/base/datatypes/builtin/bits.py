"""BIT(n), whose values are texts of 0 and 1. It serves casts, such as those from hexadecimal digits to an integer."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from argosy.sql.base.datatypes.builtin.text import Text
from argosy.sql.base.datatypes.definition import (
    CatalogEntry,
    Conversion,
    Conversions,
    Converter,
    DataType,
    Mode,
    single_modifier,
)
from argosy.sql.base.errors import SqlError

BITS_MAX = 1 << 20
_NOT_BINARY, _NOT_HEXADECIMAL = re.compile("[^01]"), re.compile("[^0-9a-fA-F]")


@dataclass(frozen=True)
class Bit(Text):
    """BIT(length). A literal has no `length`."""

    length: int | None = None

    catalog = CatalogEntry(1560, "bit", 1561, -1, "Vix")
    names = ""

    def __str__(self) -> str:
        return "BIT" if self.length is None else f"BIT({self.length})"

    def with_modifiers(self, modifiers: Sequence[int], location: int) -> DataType:
        if not 1 <= single_modifier(modifiers, location) <= BITS_MAX:
            raise SqlError("22023", f"length for type bit must be between 1 and {BITS_MAX}", location)
        return replace(self, length=modifiers[0])

    def typmod(self) -> int:
        return -1 if self.length is None else self.length

    def read(self, text: str) -> str:
        is_hex, digits = text[:1] in ("x", "X"), text[1:] if text[:1] in "xXbB" else text
        if invalid := (_NOT_HEXADECIMAL if is_hex else _NOT_BINARY).search(digits):
            raise SqlError("22P02", f'"{invalid[0]}" is not a valid {"hexadecimal" if is_hex else "binary"} digit')
        if (length := len(digits) * (4 if is_hex else 1)) > BITS_MAX:
            raise SqlError("54000", f"a bit string can have at most {BITS_MAX} bits")
        return f"{int(digits, 16):0{length}b}" if is_hex and digits else digits

    def postgres_fit(self, explicit: bool = False) -> Converter | None:
        return None if self.length is None else partial(_fit, self.length, explicit)

    def from_integer(self, value: int) -> str:
        """Return the lowest bits of an integer's two's complement."""
        length = self.length or 1
        return f"{value % (1 << length):0{length}b}"

    def conversions(self) -> Conversions:
        return {
            ("bit", "int4"): Conversion(Mode.EXPLICIT, partial(_to_integer, 32, "integer")),
            ("bit", "int8"): Conversion(Mode.EXPLICIT, partial(_to_integer, 64, "bigint")),
        }

    @staticmethod
    def send(bits: str) -> bytes:
        size = (len(bits) + 7) // 8
        return len(bits).to_bytes(4) + int(bits.ljust(8 * size, "0") or "0", 2).to_bytes(size)

    @staticmethod
    def receive(data: bytes) -> str:
        length = int.from_bytes(data[:4])
        if length > BITS_MAX or len(data) != 4 + (length + 7) // 8:
            raise ValueError
        return "".join(f"{each:08b}" for each in data[4:])[:length]


def _fit(length: int, explicit: bool, bits: str) -> str:
    if len(bits) != length and not explicit:
        raise SqlError("22026", f"bit string length {len(bits)} does not match type bit({length})")
    return bits[:length].ljust(length, "0")


def _to_integer(width: int, type_name: str, bits: str) -> int:
    """Read the bits as two's complement of `width` bits."""
    if len(bits) > width:
        raise SqlError("22003", f"{type_name} out of range")
    value = int(bits or "0", 2)
    return value - (value >> (width - 1) << width)
