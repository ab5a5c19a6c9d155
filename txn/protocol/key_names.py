"""The names that errors give to keys, in the terms in which a program has used them."""

from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE, LOCK_MARKS, USER_SPACE
lazy from argosy.txn.protocol.key_notation import KeyNotation

MAPPINGS = USER_SPACE + b"\xfe\x20"  # argosy/api/mapping/rows.py defines this format, which never changes.
SHOWN_CHARACTERS_MAX = 300
MARK_KEY_BYTES = 160  # A mark's key has this much of the user's key, so that a role's prefix covers both.
MARK_DIGEST_BYTES = 16  # They end a mark's key (txn/client/locks/user_keys.py).


def name_key(range_key: bytes) -> str:
    """Return a phrase such as `queue 'jobs'`, `key mapping:stock[7]` or `key b'a'`."""
    if range_key.startswith(LOCK_MARKS):
        key = range_key[len(LOCK_MARKS) : -MARK_DIGEST_BYTES]
        return name_key(USER_SPACE + key) + ("..." if len(key) == MARK_KEY_BYTES else "")
    if range_key.startswith(COORDINATION_SPACE) and (phrase := _name_recipe(range_key[1:])):
        return phrase
    if range_key.startswith((MAPPINGS, ETCD_SPACE)):
        text = KeyNotation().format(range_key)
        return f"key {text[:SHOWN_CHARACTERS_MAX]}{'...' if text[SHOWN_CHARACTERS_MAX:] else ''}"
    return f"key {range_key[1:]!r}"


def _name_recipe(key: bytes) -> str:
    """Name the queue, lock or other object of a key (txn/recipes/names.py)."""
    head, end, _ = key.partition(b"\x00")
    kind, _, name = head.decode(errors="replace").partition("/")
    return f"{kind} {name!r}" if end and kind.isalpha() else ""
