"""Random valid values, and mutations of bytes and of value trees."""

from collections.abc import Callable
from random import Random
from typing import Any

from msgspec import inspect

BOUNDARIES = (0, 1, 2, 3, 127, 128, 255, 256, 65535, 2**31, 2**32 - 1, 2**63 - 1)
# Headers of MessagePack and CBOR that announce huge sizes, extensions, tags, floats and invalid UTF-8.
HEADERS = (
    *(bytes([first]) + b"\xff" * 4 for first in (0xC6, 0xC9, 0xDB, 0xDD, 0xDF, 0x5A, 0x7A, 0x9A, 0xBA)),
    *(bytes([first]) + b"\x7f" + b"\xff" * 7 for first in (0xCB, 0xCF, 0xD3, 0x1B, 0x3B, 0x5B, 0x9B, 0xDB, 0xFB)),
    *(
        b"\xa2\xc3\x28",
        b"\x62\xc3\x28",
        b"\xd6\xff\xff\xff\xff\xff",
        b"\xd4\x01\x00",
        b"\xc2\x41\x01",
        b"\x9f",
        b"\xf7",
    ),
    *(b"\x91" * 5000, b"\x81" * 5000),
)


def natural(rng: Random) -> int:
    return rng.choice(BOUNDARIES) if rng.random() < 0.4 else rng.getrandbits(rng.choice((2, 4, 16, 63)))


def blob(rng: Random, limit: int = 40) -> bytes:
    """Return random bytes, with many of the bytes that escapes and terminators use."""
    size = rng.choice((0, 1, 2, 16, rng.randrange(limit)))
    return rng.randbytes(size) if rng.random() < 0.5 else bytes(rng.choices(b"\x00\x01\x02\x03\x10a\xfe\xff", k=size))


def text(rng: Random) -> str:
    if rng.random() < 0.4:
        return rng.choice(("", "127.0.0.1:1", "[::1]:65536", "up", "drain", "host:²", "x" * 300))
    return "".join(rng.choices("ab:.[]09 \0\x01\x1b\né٣🚢", k=rng.randrange(12)))


def several(rng: Random, make: Callable[[], Any], limit: int = 4) -> tuple[Any, ...]:
    return tuple(make() for _ in range(rng.randint(0, limit)))


def plain(rng: Random, depth: int = 3) -> Any:
    """Return a tree of the values that `encode_plain` accepts."""
    if depth and rng.random() < 0.35:
        return several(rng, lambda: plain(rng, depth - 1))
    return rng.choice((natural(rng), -natural(rng), blob(rng), text(rng), None, True, False))


def typed(rng: Random, kind: inspect.Type) -> Any:
    """Return a value of a type that msgspec describes."""
    match kind:
        case inspect.IntType():
            value = natural(rng) * (-1 if kind.ge is None and rng.random() < 0.1 else 1)
            return min(max(value, kind.ge or value), value if kind.le is None else kind.le)
        case inspect.FloatType():
            return rng.choice((0.0, -1.0, rng.random(), 1e308, float("inf"), float("nan")))
        case inspect.BoolType():
            return rng.random() < 0.5
        case inspect.BytesType():
            return blob(rng)
        case inspect.StrType():
            return text(rng)
        case inspect.NoneType():
            return None
        case inspect.AnyType():
            return natural(rng)
        case inspect.LiteralType():
            return rng.choice(kind.values)
        case inspect.EnumType():
            return rng.choice(list(kind.cls))
        case inspect.UnionType():
            return typed(rng, rng.choice(kind.types))
        case inspect.VarTupleType():
            return several(rng, lambda: typed(rng, kind.item_type), 3)
        case inspect.ListType():
            return list(several(rng, lambda: typed(rng, kind.item_type), 3))
        case inspect.DictType():
            return dict(several(rng, lambda: (typed(rng, kind.key_type), typed(rng, kind.value_type)), 3))
        case inspect.TupleType():
            return tuple(typed(rng, each) for each in kind.item_types)
        case inspect.StructType() | inspect.NamedTupleType() | inspect.DataclassType():
            return kind.cls(**{field.name: typed(rng, field.type) for field in kind.fields})
    raise NotImplementedError(f"add a generator for {kind}")


def mutate(rng: Random, original: bytes) -> bytes:
    """Return `original` with a few random edits."""
    edited = bytearray(original)
    for _ in range(rng.choice((1, 1, 1, 2, 5))):
        at = rng.randrange(len(edited) + 1)
        match rng.randrange(7):
            case 0 | 1 if at < len(edited):
                edited[at] ^= 1 << rng.randrange(8)
            case 2:
                edited[at : at + 1] = rng.randbytes(1)
            case 3:
                del edited[at : at + rng.choice((1, 4, len(edited)))]
            case 4:
                edited[at : at + rng.choice((0, 1, 9))] = rng.choice(HEADERS)
            case 5:
                edited[at:at] = edited[rng.randint(0, at) : at]
            case _:
                edited[at:at] = blob(rng)
    return bytes(edited)


def mutate_tree(rng: Random, value: Any) -> Any:
    """Return `value` with one element of its nested tuples replaced, removed or repeated."""
    if not isinstance(value, tuple | list) or not value or rng.random() < 0.1:
        if type(value) is bytes and rng.random() < 0.5:
            return mutate(rng, value)
        return natural(rng) if type(value) is int and rng.random() < 0.5 else plain(rng)
    items, at = list(value), rng.randrange(len(value))
    items[at : at + 1] = rng.choices(([mutate_tree(rng, items[at])], [], [items[at]] * 2), (8, 1, 1))[0]
    return tuple(items)
