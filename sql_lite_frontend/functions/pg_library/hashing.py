"""PostgreSQL's `hashtext`, from which applications derive the keys of advisory locks.

It is Bob Jenkins's public-domain hash lookup3, with PostgreSQL's initial value, as a little-endian server computes it.
"""

import struct

from argosy.sql.base.pausing import paced
from argosy.sql.functions.registry import in_postgres

_MASK = (1 << 32) - 1
_BLOCK = struct.Struct("<3I")
_INITIAL = 0x9E3779B9 + 3_923_095


def _rotate(word: int, bits: int) -> int:
    return (word << bits | word >> 32 - bits) & _MASK


def _hash_text(text: str) -> int:
    data = text.encode()
    a = b = c = (_INITIAL + len(data)) & _MASK
    whole = len(data) - len(data) % _BLOCK.size
    for x, y, z in paced(_BLOCK.iter_unpack(data[:whole])):
        a, b, c = (a + x) & _MASK, (b + y) & _MASK, (c + z) & _MASK
        for bits in (4, 6, 8, 16, 19, 4):
            a, b, c = b, (c + b) & _MASK, (a - c) & _MASK ^ _rotate(c, bits)
    x, y, z = _BLOCK.unpack(data[whole:].ljust(_BLOCK.size, b"\0"))
    a, b, c = (a + x) & _MASK, (b + y) & _MASK, (c + (z << 8)) & _MASK
    for bits in (14, 11, 25, 16, 4, 14, 24):
        a, b, c = b, ((c ^ b) - _rotate(b, bits)) & _MASK, a
    return int(b - (b >> 31 << 32))


FUNCTIONS = (in_postgres("hashtext", "text", "int4", _hash_text),)
