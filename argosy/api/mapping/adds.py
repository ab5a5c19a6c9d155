"""The additions to the items of mappings, whose errors name the item as a program knows it."""

from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.protocol.counters import Addition, CborAddition
from argosy.txn.protocol.key_notation import KeyNotation


class JsonItemAddition(Addition):
    """An addition to an integer in JSON, which is in decimal like a plain counter."""

    def describe(self, key: bytes) -> str:
        """Name the item."""
        return KeyNotation().format(USER_SPACE + key)


class CborItemAddition(CborAddition):
    """An addition to an integer in CBOR."""

    def describe(self, key: bytes) -> str:
        """Name the item."""
        return KeyNotation().format(USER_SPACE + key)
