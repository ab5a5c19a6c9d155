"""The names that errors give to keys, in the terms in which a program has used them."""

from collections.abc import Callable

from argosy.ranges.base.keys import COORDINATION_SPACE

# Higher layers add a function for the prefix of their range keys. It gets the rest of a key, and may return "".
KEY_NAMERS: dict[bytes, Callable[[bytes], str]] = {}


def name_key(range_key: bytes) -> str:
    """Return a phrase such as `queue 'jobs'`, `key 7 of mapping 'stock'` or `key b'a'`."""
    for prefix, namer in KEY_NAMERS.items():
        if range_key.startswith(prefix) and (phrase := namer(range_key.removeprefix(prefix))):
            return phrase
    return f"key {range_key[1:]!r}"


def _name_recipe(key: bytes) -> str:
    """Name the queue, lock or other object of a key (txn/recipes/names.py)."""
    head, end, _ = key.partition(b"\x00")
    kind, _, name = head.decode(errors="replace").partition("/")
    return f"{kind} {name!r}" if end and kind.isalpha() else ""


KEY_NAMERS[COORDINATION_SPACE] = _name_recipe
