"""A space of keys, and what a caller's keys and values may be.

Owns the way from a caller's key to the range key, and the errors that name a limit. Read next: txn/client/transaction.py.
"""

from argosy.ranges.base.config import KEY_BYTES_MAX, VALUE_BYTES_MAX
from argosy.txn.protocol.errors import BadInput, BadType


class Keyspace:
    """A space of keys: between a caller's key and the range key."""

    __slots__ = ("end", "prefix")

    def __init__(self, prefix: bytes) -> None:
        self.prefix = prefix
        self.end = bytes((prefix[0] + 1,))

    def range_key(self, key: bytes) -> bytes:
        """The range key. Raises BadInput."""
        if type(key) is not bytes:
            raise BadType(f"a key is bytes, not {type(key).__name__}")
        if len(key) + key.count(0) > KEY_BYTES_MAX:
            raise BadInput(f"a key has at most {KEY_BYTES_MAX} bytes, zero bytes counted twice; this has {len(key)}")
        return self.prefix + key

    def range_bound(self, key: bytes | None) -> bytes:
        """The range key of a span's start or end; None: the end of the space."""
        if key is None:
            return self.end
        return self.range_key(key[:-1]) + b"\x00" if key[-1:] == b"\x00" else self.range_key(key)


def check_value(value: bytes) -> None:
    """Raises BadInput."""
    if type(value) is not bytes:
        raise BadType(f"a value is bytes, not {type(value).__name__}")
    if len(value) > VALUE_BYTES_MAX:
        raise BadInput(f"a value has at most {VALUE_BYTES_MAX} bytes; this has {len(value)}")
